//! Replaces a relay allocation without interrupting the traffic that uses it.
//!
//! An allocation is tied to the session in which it was created. The server treats each session of
//! a node as a different TURN user, so it rejects a Refresh from a later session with error 441
//! (RFC 8656, section 8.2). The relay only forwards between two of its allocations if their
//! sessions have been introduced. After a node rejoins, peers on the same relay therefore cannot
//! reach its old address. The old allocation expires no later than its credential. While it exists,
//! any request for a second allocation from the same socket fails with error 437 (section 7.2).
//!
//! If no path uses the old allocation, it is released and a new one is created from the same
//! socket. Otherwise, it is replaced as follows:
//!
//! 1. A second allocation is created over TCP or TLS.
//! 2. The peers are introduced again so they can also reach the node at its new address.
//! 3. Once no path depends on the old allocation, this node stops using it to send data or respond
//!    to connectivity checks. The node then exchanges candidates again so that its peers stop using
//!    it too.
//! 4. The old allocation is released. Until then, the node still accepts data through it.
//!
//! While the old allocation works, these introductions are not urgent. They share the
//! [budget for repairs](crate::health), so a hub moves its peers a few at a time.
//!
//! A replacement may use TCP or TLS only because the old allocation still held the UDP socket. The
//! same procedure later moves it back to UDP.

use meetpoint_proto::SortedMap;
use web_time::{Duration, Instant};

use super::client::Client;
use super::{Context, RelayEvent, Relays};
use crate::api::{AllocationId, Socket};
use crate::env::Env;

/// How often the state of a replacement is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How often it is checked where no replacement could be had: no stream leads to the server, or it has no room.
const FAILED_POLL_INTERVAL: Duration = Duration::from_secs(10);
/// How often peers that did not reach the node at its new addresses are introduced again.
const REINTRODUCE_INTERVAL: Duration = Duration::from_secs(10);
/// Time after an introduction in which no peer is asked to leave. Peers validate all pairs to the node for a third of
/// a second, and begin no second validation meanwhile: until that is over, silence would tell them nothing.
const VALIDATION_TIME: Duration = Duration::from_secs(1);
/// How long the old allocation accepts data after the peers were asked to leave it: an introduction, and the third of a second
/// after which a silent pair is given up.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);

/// How a node's paths and requests depend on allocations.
#[derive(Debug, Default)]
pub(crate) struct Demand {
    /// A path or a request needs one, or may soon.
    pub(crate) is_any: bool,
    /// The node has no connection, and is not making one.
    pub(crate) is_idle: bool,
    /// A path needs an allocation over a stream, because UDP drops its data.
    pub(crate) needs_stream: bool,
    /// Some peers have yet to be introduced because of a replacement.
    pub(crate) has_queued_handovers: bool,
    /// The allocations that paths use.
    pub(crate) uses: SortedMap<AllocationId, Use>,
}

/// How paths use an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Use {
    /// All paths could go on without the allocation.
    Replaceable,
    /// For some path no other pair could take its place.
    Needed,
}

/// The progress of moving the paths off outgoing allocations.
#[derive(Debug, Default)]
pub(super) struct Replacement {
    /// When to take the next step.
    step_at: Option<Instant>,
    /// When the peers were last introduced to the newest allocation.
    introduced_at: Option<Instant>,
    /// The allocations that the paths have left, and when each stops accepting packets.
    draining: SortedMap<AllocationId, Instant>,
}

impl Replacement {
    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.step_at
    }

    pub(super) fn step_now(&mut self, now: Instant) {
        self.step_at = Some(now);
    }

    pub(super) fn is_draining(&self, id: AllocationId) -> bool {
        self.draining.contains_key(&id)
    }

    pub(super) fn on_granted(&mut self) {
        self.introduced_at = None;
    }
}

impl Relays {
    /// Whether the current presence has an allocation, or is requesting one.
    pub(super) fn has_allocation(&self) -> bool {
        let is_its = |client: &Client| client.is_alive() && !self.is_outdated(client);
        self.dial.is_running() || self.clients.values().any(is_its)
    }

    /// The main socket has an allocation, so it can't have a second one.
    pub(super) fn is_socket_taken(&self) -> bool {
        let is_there = |client: &Client| client.access().socket == Socket::Main && !client.is_ending();
        self.clients.values().any(is_there)
    }

    /// The main socket has one of an earlier presence, in whose place a stream is to carry another.
    pub(super) fn is_socket_replaced(&self) -> bool {
        let is_old = |client: &Client| client.access().socket == Socket::Main && self.is_outdated(client);
        self.clients.values().any(|client| client.is_granted() && is_old(client))
    }

    /// Whether the allocation was made in a presence that is over, or at another relay.
    pub(super) fn is_outdated(&self, client: &Client) -> bool {
        self.server.as_ref().is_some_and(|server| !client.matches_user(&server.access))
    }

    /// Whether the allocation is on a stream, although the main socket could carry it.
    fn is_substitute(&self, client: &Client) -> bool {
        client.is_stream() && self.udp.is_usable() && !self.prefers_stream()
    }

    /// The allocations that are to be replaced.
    pub(super) fn outgoing(&self) -> Vec<AllocationId> {
        let is_good =
            |client: &&Client| client.is_granted() && client.is_alive() && !self.is_outdated(client);
        let good = self.clients.values().filter(is_good);
        let has_better = good.clone().any(|client| !client.is_stream());
        let streams = good.filter(|client| client.is_stream()).map(|client| client.id);
        let best_stream = streams.max();
        let is_outranked = |client: &Client| {
            best_stream.is_some_and(|best| client.id < best || (client.id > best && client.is_granted()))
        };

        let alive = self.clients.values().filter(|client| !client.is_ending());
        let outgoing = alive.filter(|client| {
            self.replacement.is_draining(client.id)
                || self.is_outdated(client)
                || (client.is_granted() && client.is_silent())
                || (client.is_stream() && is_outranked(client))
                || (has_better && self.is_substitute(client))
        });
        outgoing.map(|client| client.id).collect()
    }

    /// Advances the replacement of allocations.
    pub(crate) fn replace(&mut self, now: Instant, cx: &mut Context<'_>, demand: &Demand) {
        self.keep_stream(now, cx.env, demand.needs_stream);
        let outgoing = self.outgoing();
        let stays = |client: &Client| client.is_granted() && !outgoing.contains(&client.id);
        let has_other = self.clients.values().any(stays);
        for id in outgoing {
            if self.is_left(now, id, demand, has_other) {
                self.end(now, cx.env, id);
            }
        }
        let could_be_better = !self.is_socket_taken()
            && self.clients.values().any(|client| client.is_granted() && self.is_substitute(client));
        let is_needed = demand.is_any || self.expects_relaying(cx.network);
        if is_needed && self.retry.is_allowed(now) && could_be_better {
            self.allocate(now, cx);
        } else if is_needed && !self.has_allocation() {
            self.ensure_allocation(now, cx);
        }
        let is_over = self.outgoing().is_empty() && !could_be_better;
        let look = if has_other && !is_over { POLL_INTERVAL } else { FAILED_POLL_INTERVAL };
        self.replacement.step_at = (!is_over || self.keeps_stream).then(|| now + look);
    }

    /// Returns `true` if no path needs the allocation any more. Otherwise moves the paths off it.
    fn is_left(&mut self, now: Instant, id: AllocationId, demand: &Demand, has_other: bool) -> bool {
        if let Some(until) = self.replacement.draining.get_mut(&id) {
            if demand.has_queued_handovers {
                *until = now + DRAIN_TIMEOUT;
            }
            return *until <= now;
        }

        let used = demand.uses.get(&id).copied();
        let Some(used) = used.filter(|_| has_other) else { return used.is_none() };
        let asked = self.replacement.introduced_at;
        match used {
            Use::Replaceable if asked.is_some_and(|at| now < at + VALIDATION_TIME) => {}
            Use::Replaceable => {
                self.replacement.draining.insert(id, now + DRAIN_TIMEOUT);
                self.update_allocations();
                self.events.push_back(RelayEvent::Leave { id, all: true });
            }
            Use::Needed if asked.is_none_or(|at| now >= at + REINTRODUCE_INTERVAL) => {
                self.replacement.introduced_at = Some(now);
                self.events.push_back(RelayEvent::Leave { id, all: false });
            }
            Use::Needed => {}
        }
        false
    }

    fn end(&mut self, now: Instant, env: &mut Env, id: AllocationId) {
        if let Some(client) = self.clients.get_mut(&id) {
            client.end(env, now);
        }
        self.replacement.draining.remove(&id);
        self.report_lost(id);
        self.process_client_events(now, env);
        self.events.push_back(RelayEvent::Candidates);
    }
}
