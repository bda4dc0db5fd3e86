//! The node that uses an offer, and what the cluster's access rules allow it.

use std::collections::BTreeSet;
use std::future::pending;
use std::io::{self, Read};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use meetpoint::{Action, Connection};
use meetpoint_proto::name::{is_same_name, means_node};

use crate::args::TAG;

/// The name of the inbox in access rules.
pub(super) const INBOX: &str = "inbox";

/// The node that uses an offer.
#[derive(Clone)]
pub(super) struct OfferUser {
    pub(super) name: String,
    pub(super) id: String,
    pub(super) tags: Vec<String>,
    /// `None` for this machine itself, to which no access rule applies.
    pub(super) connection: Option<Connection>,
}

impl From<&Connection> for OfferUser {
    fn from(connection: &Connection) -> Self {
        let (name, id) = (connection.peer_name().to_owned(), connection.peer().to_string());
        Self { name, id, tags: connection.peer_capabilities().to_vec(), connection: Some(connection.clone()) }
    }
}

impl OfferUser {
    /// Whether the cluster's access rules allow the node an offer.
    pub(super) fn may_use(&self, offer: &str) -> bool {
        self.connection.as_ref().is_none_or(|connection| connection.peer_may(Action::Offer(offer)))
    }

    /// Resolves when the rules no longer allow the node one of these offers.
    pub(super) async fn denied(&self, offers: &[String]) -> io::Error {
        let Some(connection) = &self.connection else { return pending().await };
        let mut denials = FuturesUnordered::new();
        for offer in offers {
            denials.push(connection.peer_denied(Action::Offer(offer)));
        }
        denials.next().await;
        denial()
    }

    /// Whether the word is the node's name or its id.
    pub(super) fn is_called(&self, word: &str) -> bool {
        self.id.parse().is_ok_and(|id| means_node(word, &id, &self.name))
    }

    /// Whether the list has the node's name, its id, or one of its tags.
    pub(super) fn is_in(&self, list: &BTreeSet<String>) -> bool {
        let is_tag = |word: &str| {
            word.strip_prefix(TAG).is_some_and(|tag| self.tags.iter().any(|own| is_same_name(own, tag)))
        };
        list.iter().any(|word| self.is_called(word) || is_tag(word))
    }
}

/// The files that a node sends. Reading fails when the rules no longer allow it the inbox.
pub(super) struct InboxReader<R> {
    pub(super) user: OfferUser,
    pub(super) files: R,
}

impl<R: Read> Read for InboxReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.files.read(buffer)?;
        if self.user.may_use(INBOX) { Ok(len) } else { Err(denial()) }
    }
}

fn denial() -> io::Error {
    io::Error::new(
        io::ErrorKind::PermissionDenied,
        "the access rules no longer allow you to use this service",
    )
}
