//! State shared by all of a node's paths, including information about the node itself.
//!
//! The agent owns this context and passes it in on each call.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::addr::{self, AddressClass};
use meetpoint_proto::wire::MEMBER_RELAY_IP;
use meetpoint_proto::{NodeId, SortedMap, SortedSet, TicketId};
use rand_chacha::ChaCha20Rng;
use web_time::{Duration, Instant};

use super::guess_pace::GuessPace;
use super::history::History;
use super::pace::Pacer;
use super::pairs::Via;
use super::sockets::Sockets;
use crate::api::{AllocationId, Base, CandidatePair};
use crate::counters::Counters;
use crate::network::Network;
use crate::stun::TransactionId;

/// The number of unanswered checks to remember, in addition to [`ENTRIES_PER_PEER`].
const MAX_SENT_CHECKS: usize = 8_192;
/// How much each peer raises the limits on unanswered checks and paced addresses.
const ENTRIES_PER_PEER: usize = 16;
/// How long an unanswered check is remembered. Consent expires after this time (RFC 7675).
const CHECK_LIFETIME: Duration = Duration::from_secs(30);

/// The environment that the node's paths share.
pub(crate) struct Context<'a> {
    pub(crate) rng: &'a mut ChaCha20Rng,
    pub(crate) counters: &'a mut Counters,
    pub(crate) budget: &'a mut Budget,
    /// This node's addresses, and where it may send.
    pub(crate) network: &'a Network,
    pub(crate) allocations: &'a Allocations,
    /// The longest silence after which this node's NAT still has a mapping.
    pub(crate) keepalive: Duration,
    /// The server has seen this node by IPv4, and by IPv6.
    pub(crate) is_observed: [bool; 2],
    /// The server is there, and has several relays to choose from.
    pub(crate) has_choice: bool,
    /// The number of attempts that this node is making or has just requested, with any peer.
    pub(crate) concurrent_attempts: usize,
    /// Whether a connection is waiting for this path.
    pub(crate) is_awaited: bool,
    /// Whether a new introduction for this path is delayed because either node is busy.
    pub(crate) is_repair_queued: bool,
    /// The [lag](crate::health::RecentDelay::lag) of this node's streams to relays.
    pub(crate) stream_lag: Duration,
}

impl Context<'_> {
    /// True if the shell can send and take data on this pair.
    pub(super) fn is_ready(&self, pair: CandidatePair) -> bool {
        match pair.base {
            Base::Main | Base::Extra(_) | Base::Carrier(_) | Base::DataChannel(_) => true,
            Base::Relay(_) => self.allocations.channels.contains(&pair),
        }
    }
}

/// Limits that hold over all paths together.
#[derive(Debug, Default)]
pub(crate) struct Budget {
    pub(super) direct: Pacer,
    /// As `direct`, for checks through a relay, which the receiver sees as another sender.
    pub(super) relayed: Pacer,
    pub(crate) sent: SentChecks,
    pub(super) guesses: GuessPace,
    pub(crate) sockets: Sockets,
    pub(crate) history: History,
    /// The number in the most recent data channel ID.
    pub(super) last_data_channel: u32,
}

impl Budget {
    /// Returns whether any ticket is guessing ports.
    pub(crate) fn is_guessing(&self, now: Instant) -> bool {
        self.guesses.is_busy(now) || self.sockets.is_in_use()
    }

    /// Scales the tables to the current number of peers.
    pub(crate) fn scale(&mut self, peers: usize) {
        let entries = peers * ENTRIES_PER_PEER;
        self.direct.extra_capacity = entries;
        self.relayed.extra_capacity = entries;
        self.sent.extra_capacity = entries;
    }
}

/// A check that may still be answered.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SentCheck {
    pub(crate) peer: NodeId,
    pub(super) ticket: TicketId,
    pub(crate) to: CandidatePair,
    pub(crate) at: Instant,
    /// The check is a probe for a [black hole](super::black_hole).
    pub(super) is_padded: bool,
}

/// The checks that may still be answered.
#[derive(Debug, Default)]
pub(crate) struct SentChecks {
    checks: SortedMap<TransactionId, SentCheck>,
    order: VecDeque<TransactionId>,
    extra_capacity: usize,
}

impl SentChecks {
    pub(super) fn insert(&mut self, id: TransactionId, check: SentCheck) {
        self.checks.insert(id, check);
        self.order.push_back(id);

        while let Some(oldest) = self.order.front() {
            let is_pending = self.checks.get(oldest).is_some_and(|sent| check.at < sent.at + CHECK_LIFETIME);
            if is_pending && self.order.len() <= MAX_SENT_CHECKS + self.extra_capacity {
                break;
            }

            self.checks.remove(oldest);
            self.order.pop_front();
        }
    }

    pub(crate) fn get(&self, id: &TransactionId) -> Option<SentCheck> {
        self.checks.get(id).copied()
    }

    pub(super) fn remove(&mut self, id: &TransactionId) {
        self.checks.remove(id);
    }
}

/// The relayed addresses that this node has, as far as paths use them.
#[derive(Debug, Default)]
pub(crate) struct Allocations {
    pub(crate) granted: SortedMap<AllocationId, Allocation>,
    /// Pairs with a channel, in which data can go.
    pub(crate) channels: SortedSet<CandidatePair>,
    /// Where the server relays; none if it does not, or not for this cluster.
    pub(crate) servers: Vec<IpAddr>,
    /// The keys of the relays, by each of their addresses.
    pub(crate) keys: SortedMap<IpAddr, IpAddr>,
    /// The key of the relay for new pairs.
    pub(crate) home: Option<IpAddr>,
    /// The relay of each allocation.
    pub(crate) relays: SortedMap<AllocationId, IpAddr>,
    /// The allocations that are not at the relay for new pairs.
    pub(crate) reserved: SortedSet<AllocationId>,
}

/// One allocation, as paths see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Allocation {
    /// Whether the allocation reaches IPv4 addresses, and IPv6 addresses.
    pub(crate) reaches: [bool; 2],
    /// Whether the allocation follows this node to another mapping.
    pub(crate) is_mobile: bool,
    /// The node reaches the allocation over a stream.
    pub(crate) is_stream: bool,
    /// Another allocation replaces this one: peers have to leave it.
    pub(crate) is_retiring: bool,
}

impl Allocations {
    /// The server relays for this node, whether there is an allocation now or not.
    pub(super) fn can_relay(&self) -> bool {
        !self.servers.is_empty()
    }

    /// True for an address at which the server relays: a datagram from there, unless the address was named as the peer's own, was
    /// relayed for the peer.
    pub(crate) fn is_relay(&self, remote: SocketAddr) -> bool {
        self.servers.contains(&remote.ip())
    }

    /// The pairs through allocations by which a peer's candidate can be reached.
    pub(super) fn pairs(&self, remote: SocketAddr) -> impl Iterator<Item = CandidatePair> + '_ {
        let is_routable = match addr::classify(remote.ip()) {
            AddressClass::Public => true,
            // A test server's relay forwards between its own loopback addresses.
            AddressClass::Loopback => self.is_relay(remote),
            AddressClass::Special => remote.ip() == MEMBER_RELAY_IP && self.is_relay(remote),
            AddressClass::Private => false,
        };
        let reaches = move |allocation: &Allocation| {
            is_routable && !allocation.is_retiring && allocation.reaches[usize::from(remote.is_ipv6())]
        };
        let reaching = self.granted.iter().filter(move |(_, allocation)| reaches(allocation));
        reaching.map(move |(id, _)| CandidatePair { base: Base::Relay(*id), remote })
    }

    /// The relays that a pair goes through: this node's, and the peer's.
    pub(super) fn via(&self, pair: CandidatePair) -> Via {
        let own = match pair.base {
            Base::Relay(id) => self.relays.get(&id).copied(),
            Base::Main | Base::Extra(_) | Base::Carrier(_) | Base::DataChannel(_) => None,
        };
        Via([own, self.keys.get(&pair.remote.ip()).copied()])
    }

    pub(crate) fn is_stream(&self, base: Base) -> bool {
        self.get(base).is_some_and(|allocation| allocation.is_stream)
    }

    pub(super) fn is_retiring(&self, base: Base) -> bool {
        self.get(base).is_some_and(|allocation| allocation.is_retiring)
    }

    /// The pair works on when this node's NAT gives it another mapping.
    pub(super) fn outlives_mapping(&self, base: Base) -> bool {
        match base {
            Base::Relay(_) => self.get(base).is_some_and(|allocation| allocation.is_mobile),
            Base::Main | Base::Extra(_) | Base::Carrier(_) | Base::DataChannel(_) => true,
        }
    }

    fn get(&self, base: Base) -> Option<&Allocation> {
        let Base::Relay(id) = base else { return None };
        self.granted.get(&id)
    }
}
