//! Requests of local commands to `meetpoint up` itself: list the machines, change the offers, or restart.

use std::io;
use std::sync::Arc;

use meetpoint::{Node, Offer};
use meetpoint_io::local;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::Notify;

use super::local::Client;
use super::offer_table::OfferTable;
use super::service;
use crate::args::{OfferArgs, UpArgs};
use crate::exit::Failure;
use crate::join;
use crate::output;
use crate::stored_login::Login;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Question {
    /// Answered by [`Machines`].
    Machines,
    /// Answered by [`Changed`], or by the reason for a refusal.
    Change(Change),
    /// Answered by whether `up` is a service. If so it ends, and its service manager starts it again.
    Restart,
}

/// The machines that are present.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Machines {
    pub(super) own: String,
    pub(super) offers: Vec<Offer>,
    pub(super) others: Vec<String>,
}

/// Offers to withdraw and to add, in the syntax of the flags of `meetpoint up`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Change {
    removed: Vec<String>,
    added: Vec<String>,
    allowed: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Changed {
    summary: String,
    /// Whether the change survives a restart.
    is_kept: bool,
}

/// Changes the offers of this machine's `meetpoint up`.
pub(crate) async fn offer(args: OfferArgs) -> Result<(), Failure> {
    let OfferArgs { join, offers, allowed, remove } = args;
    let Some(client) = Client::running(&join::resolve(&join)?).await else {
        return Err(Failure::failed(
            "`meetpoint up` does not run on this machine for this user: start it with --offer. If it is a service of the system, run this \
             command as root",
        ));
    };
    let change = Change {
        removed: remove,
        added: offers.iter().map(ToString::to_string).collect(),
        allowed: allowed.iter().map(ToString::to_string).collect(),
    };
    let changed: Result<Changed, String> =
        client.ask(Question::Change(change)).await.map_err(Failure::failed)?;
    let Changed { summary, is_kept } = changed.map_err(refused)?;
    output::print(format_args!("{summary}{}", if is_kept { "" } else { ", until `meetpoint up` ends" }))
}

/// The failure for a refused change. This command has parsed the offers, so only an earlier release can fail to.
fn refused(reason: String) -> Failure {
    if reason.starts_with("expected NAME=ADDRESS") {
        return Failure::failed(
            "`meetpoint up` on this machine is of an earlier release, which lacks this offer: start it again",
        );
    }
    Failure::usage(reason)
}

/// Lets this machine's service restart. `false` if `meetpoint up` does not run, or is no service and so goes on.
///
/// The service manager starts it again, so the machine also comes back if the restart cuts the connection of this command.
pub(crate) async fn restart(login: &Login) -> bool {
    let Some(client) = Client::running(login).await else { return false };
    client.ask(Question::Restart).await.unwrap_or(false)
}

/// Answers these requests inside `meetpoint up`.
pub(super) struct Manager {
    pub(super) args: UpArgs,
    pub(super) table: Arc<OfferTable>,
    pub(super) node: Arc<Node>,
    /// Notified when `up` is to end for a restart.
    pub(super) restart: Notify,
}

impl Manager {
    /// Writes the answer to the socket that came with the question.
    pub(super) async fn answer(&self, question: Question, mut socket: local::Stream) -> io::Result<()> {
        let restarts = matches!(question, Question::Restart) && service::has_flags(&self.flags());
        let text = match question {
            Question::Restart => serde_json::to_vec(&restarts)?,
            Question::Machines => serde_json::to_vec(&self.machines())?,
            Question::Change(change) => serde_json::to_vec(&self.change(&change))?,
        };
        socket.write_all(&text).await?;
        if restarts {
            self.restart.notify_one();
        }
        Ok(())
    }

    fn machines(&self) -> Machines {
        Machines {
            own: self.node.name().to_owned(),
            offers: self.table.offers(),
            others: self.node.peers().into_iter().map(|peer| peer.name).collect(),
        }
    }

    fn change(&self, change: &Change) -> Result<Changed, String> {
        let added = change.added.iter().map(|text| text.parse()).collect::<Result<Vec<_>, _>>()?;
        let allowed = change.allowed.iter().map(|text| text.parse()).collect::<Result<Vec<_>, _>>()?;
        let before = self.flags();
        self.table.change(&change.removed, &added, &allowed)?;
        let is_kept = service::update(&before, &self.flags()).unwrap_or_else(|failure| {
            tracing::warn!(
                error = failure.message(),
                "the service does not keep its offers for the next start"
            );
            false
        });
        Ok(Changed { summary: self.table.summary(), is_kept })
    }

    /// The flags that reproduce the current state of `meetpoint up`.
    fn flags(&self) -> UpArgs {
        let (offers, allowed) = self.table.flags();
        UpArgs { offers, allowed, ..self.args.clone() }
    }
}
