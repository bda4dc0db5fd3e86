//! Messages that the servers keep for a node's name. Public only for `meetpoint-cluster`.

use std::collections::VecDeque;

use meetpoint_proto::logs::{Change, Entry, Keep, Source};

use super::client::Client;
use super::reader::Pages;
use super::{LogError, Logs};

impl Logs {
    /// Has the servers keep a message.
    #[doc(hidden)]
    pub async fn keep(&self, keep: Keep) -> Result<(), LogError> {
        self.0.change(Change::Keep(keep)).await.map(drop)
    }

    /// The messages of this name that are kept for this node, and those that follow.
    #[doc(hidden)]
    #[must_use]
    pub fn kept(&self, name: &str) -> Kept {
        let (created_ms, last) = self.0.last_taken(name).unzip();
        let pages = Pages::new(
            self.0.clone(),
            Source::Mailbox(name.to_owned()),
            created_ms,
            last.map_or(0, |last| last + 1),
        );
        Kept { name: name.to_owned(), pages, created_ms: 0, entries: VecDeque::new() }
    }
}

/// Reads each kept message of one name once.
#[derive(Debug)]
pub struct Kept {
    name: String,
    pages: Pages,
    /// The mailbox that `entries` came from.
    created_ms: u64,
    entries: VecDeque<Entry>,
}

impl Kept {
    /// Waits for the next message. Cancelling loses nothing.
    ///
    /// # Errors
    /// [`LogError`]; the next call tries again.
    pub async fn next(&mut self) -> Result<Entry, LogError> {
        loop {
            if let Some(entry) = self.entries.pop_front() {
                return Ok(entry);
            }
            let page = self.pages.next(true).await?;
            (self.created_ms, self.entries) = (page.created_ms, page.entries.into());
        }
    }

    /// Whether a message has expired since it was read.
    #[must_use]
    pub fn has_expired(&self, entry: &Entry) -> bool {
        entry.envelope.as_ref().is_some_and(|envelope| envelope.until_ms < self.pages.client.server_ms())
    }

    /// The removal of the message that was read last, which has this number.
    pub fn removal(&self, number: u64) -> Removal {
        Removal {
            client: self.pages.client.clone(),
            name: self.name.clone(),
            created_ms: self.created_ms,
            number,
        }
    }
}

/// The means to remove one kept message.
#[derive(Debug)]
#[must_use]
pub struct Removal {
    client: Client,
    name: String,
    created_ms: u64,
    number: u64,
}

impl Removal {
    /// Has the servers remove the message. The node tells them before it leaves.
    pub fn send(self) {
        self.client.taken(&self.name, self.created_ms, self.number);
    }
}
