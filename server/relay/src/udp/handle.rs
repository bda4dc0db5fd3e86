//! A handle for listing and deleting allocations, reading counters and changing quotas while the
//! relay is running.
//!
//! Each query is sent through the shards' inboxes and handled on their threads.

use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_turn::{
    AllocationId, FailedLogins, Load, Refusals, RelayPolicy, Restrictions, Secret, SecretId, Usage,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, oneshot};

use super::inbox::{Inbox, Inboxes, Message};
use super::query::{AllocationSnapshot, Query, ShardState};
use crate::adopted::Adopted;
use crate::sockets::StreamKind;

/// Sends queries and commands to the shards of a running server. Clones refer to the same server.
#[derive(Debug, Clone)]
pub struct RelayHandle {
    inboxes: Inboxes,
    /// `None` if the relay is disabled on the HTTP port.
    adopted: Option<mpsc::Sender<Adopted>>,
    guest: Option<SecretId>,
}

impl RelayHandle {
    pub(crate) fn new(inboxes: Inboxes, adopted: Option<mpsc::Sender<Adopted>>) -> Self {
        Self { inboxes, adopted, guest: None }
    }

    /// A handle whose allocations, usage, refusals and load are only those of one guest.
    #[must_use]
    pub fn for_guest(&self, guest: SecretId) -> Self {
        Self { guest: Some(guest), ..self.clone() }
    }

    /// Replaces the restrictions of this handle's guest, if it has one.
    pub async fn restrict_guest(&self, restrictions: Arc<Restrictions>) {
        let Some(guest) = self.guest else { return };
        for inbox in self.inboxes.iter() {
            let restrictions = Arc::clone(&restrictions);
            ask(inbox, |reply| Query::Restrict { guest, restrictions, reply }).await;
        }
    }

    /// The load of all shards together. `None` if the server is ending.
    pub async fn load(&self) -> Option<Load> {
        let mut all = Load::default();
        for inbox in self.inboxes.iter() {
            let load = ask(inbox, |reply| Query::Load { guest: self.guest, reply }).await?;
            all.allocations += load.allocations;
            all.idle_allocations += load.idle_allocations;
            all.other_allocations += load.other_allocations;
            all.relayed_bytes += load.relayed_bytes;
            all.limit = load.limit;
        }
        Some(all)
    }

    /// Returns whether the relay serves the HTTP port. If not, [`Self::adopt`] closes connections.
    #[must_use]
    pub const fn serves_http(&self) -> bool {
        self.adopted.is_some()
    }

    /// Takes over the connection of a STUN or TURN client that arrived on the HTTP port.
    ///
    /// The relay's connection limits apply. The returned channel reports whether the connection was
    /// admitted. You can drop it if there is no way to notify the client.
    pub async fn adopt(
        &self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        source: SocketAddr,
        kind: StreamKind,
    ) -> oneshot::Receiver<std::io::Result<()>> {
        let (admitted, admission) = oneshot::channel();
        let Some(adopted) = &self.adopted else { return admission };

        // If the server is ending the connection is dropped.
        let _ = adopted.send(Adopted { stream: Box::new(stream), source, kind, admitted }).await;
        admission
    }

    /// At most `limit` allocations whose numbers are greater than `after`, in the order of their numbers. `None` if the server is ending.
    pub async fn allocations(&self, after: Option<u64>, limit: usize) -> Option<Vec<AllocationSnapshot>> {
        let mut all = Vec::new();
        for inbox in self.inboxes.iter() {
            let query = |reply| Query::Allocations { guest: self.guest, after, limit, reply };
            all.extend(ask(inbox, query).await?);
        }
        all.sort_unstable_by_key(|allocation: &AllocationSnapshot| allocation.id);
        all.truncate(limit);
        Some(all)
    }

    /// The state of each shard. `None` if the server is ending.
    pub async fn states(&self) -> Option<Vec<ShardState>> {
        let mut all = Vec::new();
        for inbox in self.inboxes.iter() {
            all.push(ask(inbox, |reply| Query::State { reply }).await?);
        }
        Some(all)
    }

    /// The bytes that were relayed for each user since the last call.
    pub async fn take_usage(&self) -> Usage {
        let mut all = Usage::new();
        for inbox in self.inboxes.iter() {
            let usage = ask(inbox, |reply| Query::Usage { guest: self.guest, reply }).await;
            for (user, [to_peer, to_client]) in usage.unwrap_or_default() {
                let sums = all.entry(user).or_default();
                sums[0] += to_peer;
                sums[1] += to_client;
            }
        }
        all
    }

    /// Returns the refusals of all shards, or `None` if the server is shutting down.
    pub async fn refusals(&self) -> Option<Refusals> {
        let mut all = Refusals::default();
        for inbox in self.inboxes.iter() {
            all.merge(&ask(inbox, |reply| Query::Refusals { guest: self.guest, reply }).await?);
        }
        Some(all)
    }

    /// Returns the failed logins since the last call.
    pub async fn take_failed_logins(&self) -> FailedLogins {
        let mut all = FailedLogins::default();
        for inbox in self.inboxes.iter() {
            all.merge(ask(inbox, |reply| Query::FailedLogins { reply }).await.unwrap_or_default());
        }
        all
    }

    /// Replaces the secrets of applications that generate their own credentials. This does not wait
    /// for the shards, so it can be called before the server runs.
    pub async fn set_application_secrets(&self, secrets: &[Secret]) {
        for inbox in self.inboxes.iter() {
            // Sending fails only if the shard's thread has exited, which also stops the server.
            let _ = inbox.send(Message::Query(Query::ApplicationSecrets(secrets.to_vec()))).await;
        }
    }

    /// Replaces the quotas and peer rules of all shards.
    pub async fn set_policy(&self, policy: &RelayPolicy) {
        for inbox in self.inboxes.iter() {
            // Sending fails only if the shard's thread has ended, and then the server ends too.
            let _ = inbox.send(Message::Policy(Box::new(policy.clone()))).await;
        }
    }

    /// Ends an allocation, and returns whether it existed. `None` if the server is ending.
    pub async fn end(&self, id: u64) -> Option<bool> {
        match self.inboxes.at(AllocationId::from_number(id).shard()) {
            Some(inbox) => ask(inbox, |reply| Query::End { guest: self.guest, id, reply }).await,
            None => Some(false),
        }
    }
}

async fn ask<T>(inbox: &Inbox, query: impl FnOnce(oneshot::Sender<T>) -> Query) -> Option<T> {
    let (reply, answer) = oneshot::channel();
    inbox.send(Message::Query(query(reply))).await.ok()?;
    answer.await.ok()
}
