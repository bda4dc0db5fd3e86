//! Requests of local commands to `meetpoint up` itself: list the machines, change or publish offers, make links, or restart.

use std::io;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use meetpoint::{Node, Offer};
use meetpoint_io::local;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::Notify;

use super::local::Client;
use super::offer_table::OfferTable;
use super::publish::{Flags, Publisher, Report};
use super::service;
use crate::args::{JoinArgs, LinkArgs, OfferArgs, UpArgs};
use crate::exit::Failure;
use crate::join;
use crate::join::stored_login::Login;
use crate::output;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Question {
    /// Answered by [`Machines`].
    Machines,
    /// Answered by [`Changed`], or by the reason for a refusal.
    Change(Change),
    /// Answered by whether `up` is a service. If so it ends, and its service manager starts it again.
    Restart,
    /// Answered like [`Question::Change`].
    Publish(Publishing),
    /// Answered by a [`Report`] on each public address.
    Published,
    /// Answered by the links, or by the reason for a refusal.
    Link { offer: String, lifetime: Duration },
    /// Answered like [`Question::Link`], without links.
    RevokeLinks,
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

/// Offers whose public addresses are withdrawn, and the flags for others.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Publishing {
    unpublished: Vec<String>,
    published: Vec<String>,
    options: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Changed {
    summary: String,
    /// Whether the change survives a restart.
    is_kept: bool,
}

/// Changes the offers of this machine's `meetpoint up`.
pub(crate) async fn offer(args: OfferArgs) -> Result<(), Failure> {
    let OfferArgs { join, offers, allowed, remove, published, published_with, unpublish } = args;
    let client = running(&join).await?;
    let change = Change { removed: remove, added: texts(&offers), allowed: texts(&allowed) };
    let mut changed: Result<Changed, String> =
        client.ask(Question::Change(change)).await.map_err(Failure::failed)?;
    // Publishing is a separate request, so that an older `up` refuses it instead of ignoring unknown fields.
    let publishes = !published.is_empty() || !published_with.is_empty();
    if changed.is_ok() && (publishes || !unpublish.is_empty()) {
        let publishing = Publishing {
            unpublished: unpublish,
            published: texts(&published),
            options: texts(&published_with),
        };
        changed = client.ask(Question::Publish(publishing)).await.map_err(Failure::failed)?;
    }
    let Changed { summary, is_kept } = changed.map_err(refused)?;
    output::print(format_args!("{summary}{}", if is_kept { "" } else { ", until `meetpoint up` ends" }))?;
    if publishes && !print_reports(&client).await {
        return Err(Failure::failed("not all offers are published yet; `meetpoint up` keeps trying"));
    }
    Ok(())
}

/// Prints links to a published offer of this machine's `meetpoint up`, or ends all links.
pub(crate) async fn link(args: LinkArgs) -> Result<(), Failure> {
    let LinkArgs { join, offer, lifetime, revoke_all } = args;
    let question = offer.map_or(Question::RevokeLinks, |offer| Question::Link { offer, lifetime });
    let links: Result<Vec<String>, String> =
        running(&join).await?.ask(question).await.map_err(Failure::failed)?;
    let links = links.map_err(Failure::failed)?;
    output::print(if revoke_all { "all links have ended".to_owned() } else { links.join("\n") })
}

/// Prints the public addresses of this machine's `meetpoint up`, if that runs.
pub(super) async fn print_published(login: &Login) {
    if let Some(client) = Client::running(login).await {
        print_reports(&client).await;
    }
}

/// Prints the state of each public address. False unless all are published.
async fn print_reports(client: &Client) -> bool {
    let Ok(reports) = client.ask::<Vec<Report>>(Question::Published).await else { return false };
    reports.iter().for_each(Report::print);
    reports.iter().all(|report| matches!(report, Report::Published(_)))
}

async fn running(join: &JoinArgs) -> Result<Client, Failure> {
    Client::running(&join::resolve(join)?).await.ok_or_else(|| {
        Failure::failed(
            "`meetpoint up` does not run on this machine for this user: start it with --offer. If it is a service of the system, run this \
             command as root",
        )
    })
}

fn texts(values: &[impl ToString]) -> Vec<String> {
    values.iter().map(ToString::to_string).collect()
}

fn parsed<T: FromStr<Err = String>>(texts: &[String]) -> Result<Vec<T>, String> {
    texts.iter().map(|text| text.parse()).collect()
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
    pub(super) publisher: Arc<Publisher>,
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
            Question::Publish(publishing) => serde_json::to_vec(&self.publish(&publishing))?,
            Question::Published => serde_json::to_vec(&self.publisher.settled().await)?,
            Question::Link { offer, lifetime } => {
                serde_json::to_vec(&self.publisher.links(&offer, lifetime).await)?
            }
            Question::RevokeLinks => {
                serde_json::to_vec(&self.publisher.revoke_links().await.map(|()| [(); 0]))?
            }
        };
        socket.write_all(&text).await?;
        if restarts {
            self.restart.notify_one();
        }
        Ok(())
    }

    fn machines(&self) -> Machines {
        Machines {
            own: self.node.current_name(),
            offers: self.table.offers(),
            others: self.node.peers().into_iter().map(|peer| peer.name).collect(),
        }
    }

    fn change(&self, change: &Change) -> Result<Changed, String> {
        let before = self.flags();
        self.table.change(&change.removed, &parsed(&change.added)?, &parsed(&change.allowed)?)?;
        self.publisher.follow_offers()?;
        Ok(self.keep(&before))
    }

    fn publish(&self, publishing: &Publishing) -> Result<Changed, String> {
        let added =
            Flags { published: parsed(&publishing.published)?, options: parsed(&publishing.options)? };
        let before = self.flags();
        self.publisher.change(&publishing.unpublished, added)?;
        Ok(self.keep(&before))
    }

    /// Makes the service keep the present state for its next start.
    fn keep(&self, before: &UpArgs) -> Changed {
        let is_kept = service::update(before, &self.flags()).unwrap_or_else(|failure| {
            tracing::warn!(
                error = failure.message(),
                "the service does not keep its offers for the next start"
            );
            false
        });
        Changed { summary: self.table.summary(), is_kept }
    }

    /// The flags that reproduce the current state of `meetpoint up`.
    fn flags(&self) -> UpArgs {
        let (offers, allowed) = self.table.flags();
        let Flags { published, options: published_with } = self.publisher.flags();
        UpArgs { offers, allowed, published, published_with, ..self.args.clone() }
    }
}
