//! Retries a stalled connection attempt with another strategy.
//!
//! Two kinds of attempt can fail in a way that more checks cannot repair:
//!
//! * The target counts as reachable and waits for the requester's checks, but a firewall drops
//!   them. In the retry, both nodes send checks.
//! * A check has reached a NAT before the node behind it sent its own, and the NAT has reacted by
//!   moving the mapping. This is a race that the nodes cannot avoid before they know their NATs. In
//!   the retry, the peer guesses the port. If both NATs behave like this, each gets one retry.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::wire::{MAX_BURST_SKEW, burst_skew};
use meetpoint_proto::{Filtering, Mapping, NatBehavior, TicketId};

use crate::Broker;
use crate::classification::Trigger;
use crate::introductions::introduce::Cause;
use crate::state::{Presence, Timer};

/// The time after which an attempt counts as stalled, in addition to [`RETRY_ROUND_TRIPS`]. Each
/// node has sent at least six checks by then.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The round trips that the introduction, the checks and the report may take.
const RETRY_ROUND_TRIPS: u32 = 4;
/// The additional time that an attempt needs to send one round of port guesses.
const GUESSING_TIME: Duration = Duration::from_secs(2);
/// How long a declaration is not tested again after a failure, since each test delays a connection.
const DECLARATION_BACKOFF: Duration = Duration::from_secs(60 * 60);

impl Broker {
    /// Schedules a retry if the ticket could need one.
    pub(crate) fn schedule_retry(&mut self, now: Instant, ticket: TicketId) {
        if let Some((at, _)) = self.plan_retry(ticket) {
            self.timers.set(Timer::Retry(ticket), Some(at.max(now)));
        }
    }

    /// Reintroduces the nodes of a stalled ticket.
    pub(crate) fn retry(&mut self, now: Instant, ticket: TicketId) {
        let Some((at, cause)) = self.plan_retry(ticket) else { return };
        if now < at {
            return self.timers.set(Timer::Retry(ticket), Some(at));
        }

        // If a node is merely slow, another attempt would only add to its load.
        let has_lagged = |conn| self.has_lagged(now, conn, RETRY_DELAY);
        if self
            .tickets
            .get(&ticket)
            .is_some_and(|record| has_lagged(record.asker) || has_lagged(record.target))
        {
            return self.timers.set(Timer::Retry(ticket), Some(now + RETRY_DELAY));
        }

        let Some(record) = self.tickets.get_mut(&ticket) else { return };
        record.retry_from = None;
        let requester = record.asker;
        let target = record.target;

        if record.is_target_passive {
            self.classify(now, target, Trigger::NotReachedByPeer);
            if let Some(presence) =
                self.presence_mut(target).filter(|node| node.classification.is_declared_public())
            {
                presence.classification.schedule_retest(Some(now + DECLARATION_BACKOFF));
            }
        }

        let presences = self.presence(requester).zip(self.presence(target));
        if presences.is_some_and(|(requester, target)| self.has_ticket_capacity(requester, target)) {
            self.introduce(now, requester, target, cause);
        }
    }

    /// Returns when and why to retry a ticket, or `None` if no other strategy would help.
    fn plan_retry(&self, ticket: TicketId) -> Option<(Instant, Cause)> {
        let record = self.tickets.get(&ticket).filter(|record| record.direct_after.is_none())?;
        let requester = self.presence(record.asker)?;
        let target = self.presence(record.target)?;

        let rtt = requester.liveness.rtt().max(target.liveness.rtt()).unwrap_or_default();
        let at = record.retry_from? + RETRY_DELAY + rtt * RETRY_ROUND_TRIPS;
        if record.is_target_passive {
            return has_common_family(requester, target).then_some((at, Cause::Unreached(target.node)));
        }

        let mut sides = [(requester, target), (target, requester)].into_iter();
        let (moved, _) =
            sides.find(|(node, peer)| record.moved != Some(node.node) && may_have_moved(node, peer))?;

        // During a burst, the nodes deliberately wait longer before they send their first checks.
        let attempts = requester.introductions.ticket_count().max(target.introductions.ticket_count());
        let at = if burst_skew(attempts).is_zero() { at } else { at + MAX_BURST_SKEW };

        let is_last = record.moved.is_some();
        let at = if is_last { at + GUESSING_TIME } else { at };
        Some((at, Cause::MovedPort { node: moved.node, is_last }))
    }
}

/// Returns whether an early packet can move the mapping of `node`, and `peer` would then have to
/// guess the new port.
fn may_have_moved(node: &Presence, peer: &Presence) -> bool {
    let can_guess = |nat: NatBehavior| {
        nat.filtering == Some(Filtering::AddressAndPortDependent)
            && !nat.mapping.is_some_and(Mapping::is_symmetric)
    };

    node.addresses.behavior().is_some_and(|nat| nat.early_inbound == Some(true))
        && peer.addresses.behavior().is_some_and(can_guess)
}

/// Returns whether the requester can send UDP to the target, were it not for a firewall.
fn has_common_family(requester: &Presence, target: &Presence) -> bool {
    let is_shared = |from: SocketAddr| target.addresses.observed().any(|to| to.is_ipv4() == from.is_ipv4());
    !requester.addresses.is_udp_blocked() && requester.addresses.observed_or_claimed().any(is_shared)
}
