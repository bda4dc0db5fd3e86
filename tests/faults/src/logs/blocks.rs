//! Numbered blocks that one node reports in turn, while all servers are asked for them.
//!
//! Each block is written once. So the directory is linearizable if no look-up misses a block that was acknowledged or seen before.

use std::net::SocketAddr;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;

use meetpoint::Node;
use meetpoint::directory::Metadata;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::users::Users;
use crate::client::has_block;
use crate::group::Group;
use meetpoint_test_support::harness::HarnessError;

#[derive(Debug, Default)]
pub(super) struct Blocks {
    servers: Vec<SocketAddr>,
    token: String,
    /// The highest number that was acknowledged or seen.
    known: AtomicU64,
    checked: AtomicU64,
    /// Blocks up to this number may be missing, because a backup has no directory.
    dropped: AtomicU64,
}

impl Blocks {
    pub(super) fn new(group: &Group) -> Self {
        Self { servers: group.addresses(), token: group.token().to_owned(), ..Self::default() }
    }

    pub(super) async fn report(&self, users: &Users, node: &Node) -> Result<(), HarnessError> {
        let directory = node.directory();
        loop {
            sleep(users.interval).await;
            let _turn = users.gate.read().await;
            let number = self.known.load(SeqCst) + 1;
            let metadata = Metadata { size: Some(number), ..Metadata::default() };
            loop {
                directory.announce(&number.to_string(), metadata.clone()).await?;
                // A server with a wrong clock refuses the signature.
                if directory.flush().await.is_ok() {
                    break;
                }
                sleep(users.interval).await;
            }
            self.known.fetch_max(number, SeqCst);
        }
    }

    /// Asks one server for the newest block, and for the one that is being reported.
    pub(super) async fn watch(&self, users: &Users, server: usize) -> Result<(), HarnessError> {
        loop {
            sleep(users.interval).await;
            let _turn = users.gate.read().await;
            let known = self.known.load(SeqCst);
            if self.look_up(server, known).await?.is_some() {
                self.look_up(server, known + 1).await?;
            }
        }
    }

    /// Looks up the blocks since the last check, and returns the number of all. `None` if a server does not answer.
    pub(super) async fn check(&self) -> Result<Option<u64>, HarnessError> {
        let known = self.known.load(SeqCst);
        for number in self.checked.load(SeqCst)..=known {
            if self.look_up(number as usize % self.servers.len(), number).await?.is_none() {
                return Ok(None);
            }
            self.checked.store(number, SeqCst);
        }
        Ok(Some(known))
    }

    /// Makes the next check look up all blocks.
    pub(super) fn rewind(&self) {
        self.checked.store(self.dropped.load(SeqCst), SeqCst);
    }

    pub(super) fn expect_restore(&self) {
        self.dropped.store(self.known.load(SeqCst), SeqCst);
    }

    /// Like [`has_block`], but fails if a known block is missing.
    async fn look_up(&self, server: usize, number: u64) -> Result<Option<bool>, HarnessError> {
        let is_due = number > self.dropped.load(SeqCst) && number <= self.known.load(SeqCst);
        let addr = self.servers[server];
        let token = self.token.clone();
        let answer = spawn_blocking(move || has_block(addr, &token, &number.to_string())).await?;
        if answer == Some(true) {
            self.known.fetch_max(number, SeqCst);
        } else if answer.is_some() && is_due {
            let what = format!("server {server} lacks block {number}, which was acknowledged or seen");
            return Err(HarnessError::Unexpected(what));
        }
        Ok(answer)
    }
}
