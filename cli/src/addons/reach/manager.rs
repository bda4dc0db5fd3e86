//! Handles the requests of local commands inside `meetpoint up`.

use std::io;
use std::str::FromStr;
use std::sync::Arc;

use meetpoint::Node;
use meetpoint_io::local;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::Notify;

use super::offer_table::OfferTable;
use super::publish::{Flags, Publisher};
use super::questions::{Change, Changed, Machines, Publishing, Question};
use super::service;
use crate::args::UpArgs;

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
                "failed to save the list of offered services; this change will be lost on restart"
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

fn parsed<T: FromStr<Err = String>>(texts: &[String]) -> Result<Vec<T>, String> {
    texts.iter().map(|text| text.parse()).collect()
}
