//! The queries that can be sent to a shard's thread, and their results.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_turn::{
    AllocationId, AllocationInfo, Counters, FailedLogins, Input, Load, Refusals, Restrictions, Secret,
    SecretId, StunServer, Traffic, Transport, Usage,
};
use tokio::sync::oneshot;

/// The counters and refusals of a shard.
#[derive(Debug, Clone)]
pub struct ShardState {
    /// The counters since the start.
    pub counters: Counters,
    /// The current number of allocations.
    pub allocations: usize,
    /// The refusals since the start, including those of guests.
    pub refusals: Refusals,
}

/// A snapshot of an allocation.
#[derive(Debug)]
pub struct AllocationSnapshot {
    /// The allocation's number, which is unique among all shards.
    pub id: u64,
    /// The user that its credentials name.
    pub user: String,
    /// The client's address.
    pub client: SocketAddr,
    /// The transport between client and server.
    pub transport: Transport,
    /// The relayed addresses, at most one of each family.
    pub relayed: Vec<SocketAddr>,
    /// The time until the allocation expires, unless it is refreshed.
    pub lifetime_left: Duration,
    /// The traffic from the client to its peers.
    pub to_peer: Traffic,
    /// The traffic from peers to the client.
    pub to_client: Traffic,
}

impl From<AllocationInfo<'_>> for AllocationSnapshot {
    fn from(allocation: AllocationInfo<'_>) -> Self {
        Self {
            id: allocation.id.number(),
            user: allocation.user.to_owned(),
            client: allocation.client,
            transport: allocation.transport,
            relayed: allocation.relayed.into_iter().flatten().collect(),
            lifetime_left: allocation.lifetime_left,
            to_peer: allocation.to_peer,
            to_client: allocation.to_client,
        }
    }
}

/// A query to a shard, with the channel for its answer. With a `guest` it concerns only that one's allocations.
#[derive(Debug)]
pub(crate) enum Query {
    /// List at most `limit` allocations whose numbers are greater than `after`.
    Allocations {
        guest: Option<SecretId>,
        after: Option<u64>,
        limit: usize,
        reply: oneshot::Sender<Vec<AllocationSnapshot>>,
    },
    /// End an allocation. The answer says whether it existed.
    End { guest: Option<SecretId>, id: u64, reply: oneshot::Sender<bool> },
    /// Take the bytes that were relayed since the last such query.
    Usage { guest: Option<SecretId>, reply: oneshot::Sender<Usage> },
    /// Read the load.
    Load { guest: Option<SecretId>, reply: oneshot::Sender<Load> },
    /// Replace the restrictions of a guest.
    Restrict { guest: SecretId, restrictions: Arc<Restrictions>, reply: oneshot::Sender<()> },
    /// Replace the secrets of applications.
    ApplicationSecrets(Vec<Secret>),
    /// Take the failed logins since the last such query.
    FailedLogins { reply: oneshot::Sender<FailedLogins> },
    /// Read the refusals.
    Refusals { guest: Option<SecretId>, reply: oneshot::Sender<Refusals> },
    /// Read the counters.
    State { reply: oneshot::Sender<ShardState> },
}

impl Query {
    /// Answers the query. If nobody waits for the answer any more, it is dropped.
    pub(super) fn answer(self, machine: &mut StunServer) {
        let now = Instant::now();
        match self {
            Self::Allocations { guest, after, limit, reply } => {
                let is_behind = |allocation: &AllocationInfo<'_>| {
                    after.is_none_or(|after| allocation.id.number() > after)
                        && is_visible(machine, guest, allocation.id)
                };
                let mut ids: Vec<_> =
                    machine.allocations(now).filter(is_behind).map(|allocation| allocation.id).collect();
                ids.sort_unstable_by_key(|id| id.number());
                ids.truncate(limit);
                let is_listed = |allocation: &AllocationInfo<'_>| {
                    ids.binary_search_by_key(&allocation.id.number(), |id| id.number()).is_ok()
                };
                let mut page: Vec<_> =
                    machine.allocations(now).filter(is_listed).map(AllocationSnapshot::from).collect();
                page.sort_unstable_by_key(|allocation| allocation.id);
                let _ = reply.send(page);
            }
            Self::End { guest, id, reply } => {
                let id = AllocationId::from_number(id);
                let before = machine.counters().relay.ended;
                if is_visible(machine, guest, id) {
                    machine.handle(now, Input::EndAllocation(id));
                }
                let _ = reply.send(machine.counters().relay.ended > before);
            }
            Self::Usage { guest, reply } => {
                let _ = reply.send(machine.take_usage_of(now, guest));
            }
            Self::Load { guest, reply } => {
                let _ = reply.send(machine.load(guest));
            }
            Self::Restrict { guest, restrictions, reply } => {
                machine.restrict_guest(now, guest, restrictions);
                let _ = reply.send(());
            }
            Self::ApplicationSecrets(secrets) => machine.set_application_secrets(secrets),
            Self::FailedLogins { reply } => {
                let _ = reply.send(machine.take_failed_logins());
            }
            Self::Refusals { guest, reply } => {
                let _ = reply.send(machine.refusals(guest));
            }
            Self::State { reply } => {
                let [allocations, ..] = machine.relay_sizes();
                let refusals = machine.refusals(None);
                let _ = reply.send(ShardState { counters: *machine.counters(), allocations, refusals });
            }
        }
    }
}

fn is_visible(machine: &StunServer, guest: Option<SecretId>, id: AllocationId) -> bool {
    guest.is_none() || machine.guest_of(id) == guest
}
