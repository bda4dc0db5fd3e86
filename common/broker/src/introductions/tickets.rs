//! Tracks each ticket (the authorization for one connection attempt) until the attempt succeeds or
//! the ticket expires.
//!
//! The broker introduces nodes as early as possible, so it may only learn a node's NAT behavior or
//! another address after the attempt has started. If the attempt is still in progress at that
//! point, the broker reintroduces the nodes with a new ticket.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use meetpoint_proto::wire::TicketOutcome;
use meetpoint_proto::{Mapping, NatBehavior, TicketId};

use crate::Broker;
use crate::api::{ConnId, Event, Output};
use crate::classification::Trigger;
use crate::introductions::candidates::window;
use crate::introductions::introduce::Cause;
use crate::state::{Presence, Ticket, Timer};

impl Broker {
    /// Handles a member's report of its NAT behavior.
    ///
    /// Port prediction requires knowing the behavior of both NATs. If this report supplies the
    /// missing information for an active ticket or corrects an assumption, and either NAT is
    /// symmetric, the nodes are reintroduced.
    pub(crate) fn handle_nat_behavior(&mut self, now: Instant, conn: ConnId, behavior: NatBehavior) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let previous = presence.addresses.replace_behavior(behavior);
        let is_correction = previous.is_some_and(|previous| previous.mapping.is_none())
            && behavior.mapping.is_some_and(Mapping::is_symmetric);

        let cluster = presence.cluster.clone();
        if let Some(source) = self.conns.get(&conn).map(|conn| conn.source.ip()) {
            self.hints.note(now, &cluster, source, behavior);
        }

        if behavior.udp_blocked != previous.is_some_and(|previous| previous.udp_blocked) {
            self.classify(now, conn, Trigger::UdpChanged);
        }

        let Some(presence) = self.presence(conn) else { return };
        let tickets: Vec<TicketId> = presence.introductions.tickets().copied().collect();
        for ticket in tickets {
            self.schedule_retry(now, ticket);

            let Some(record) = self.tickets.get(&ticket) else { continue };
            if !(record.is_nat_unknown || is_correction) || record.direct_after.is_some() {
                continue;
            }

            let requester_conn = record.asker;
            let target_conn = record.target;
            let Some(requester) = self.presence(requester_conn) else { continue };
            let Some(target) = self.presence(target_conn) else { continue };

            let are_both_known =
                requester.addresses.behavior().is_some() && target.addresses.behavior().is_some();
            let has_capacity = self.has_ticket_capacity(requester, target);
            let is_either_symmetric = self.clusters.get(&requester.cluster).is_some_and(|cluster| {
                let effective = cluster.config.effective;
                [requester, target]
                    .iter()
                    .any(|node| window(effective, node, node.addresses.behavior()).is_some())
            });

            if let Some(record) = self.tickets.get_mut(&ticket) {
                record.is_nat_unknown = !are_both_known;
            }
            if are_both_known && has_capacity && is_either_symmetric {
                self.introduce(now, requester_conn, target_conn, Cause::NewInformation);
            }
        }
    }

    /// Handles a member's first observed address in an address family.
    ///
    /// The member's active tickets do not include the new address, so the member is reintroduced to
    /// peers that also have an address in this family. If the member had claimed this address
    /// (`was_claimed`), peers that accept claims already have it.
    pub(crate) fn handle_first_observation(
        &mut self,
        now: Instant,
        conn: ConnId,
        is_ipv4: bool,
        was_claimed: bool,
    ) {
        let Some(presence) = self.presence(conn) else { return };

        let tickets = presence.introductions.tickets();
        let pairs: BTreeSet<(ConnId, ConnId)> = tickets
            .filter_map(|ticket| self.tickets.get(ticket))
            .filter(|record| record.direct_after.is_none())
            .map(|record| (record.asker, record.target))
            .collect();

        for (requester_conn, target_conn) in pairs {
            let Some(requester) = self.presence(requester_conn) else { continue };
            let Some(target) = self.presence(target_conn) else { continue };

            let peer = if requester_conn == conn { target } else { requester };
            let shares_family = peer.addresses.observed_or_claimed().any(|addr| addr.is_ipv4() == is_ipv4);
            let has_address = was_claimed && peer.addresses.accepts_claims();
            if shares_family && !has_address && self.has_ticket_capacity(requester, target) {
                self.introduce(now, requester_conn, target_conn, Cause::NewInformation);
            }
        }
    }

    /// Handles a change to a member's observed address.
    ///
    /// Tickets that the member requested just before the change still list its old address, so the
    /// member is reintroduced to those peers.
    pub(crate) fn handle_address_change(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence(conn) else { return };

        let targets: BTreeSet<ConnId> = presence
            .introductions
            .outgoing()
            .iter()
            .filter_map(|ticket| self.tickets.get(ticket))
            .filter(|record| record.direct_after.is_none())
            .map(|record| record.target)
            .collect();

        for target_conn in targets {
            let Some(requester) = self.presence(conn) else { continue };
            let Some(target) = self.presence(target_conn) else { continue };

            if self.has_ticket_capacity(requester, target) {
                self.introduce(now, conn, target_conn, Cause::NewInformation);
            }
        }
    }

    /// Returns whether both nodes are below their limits on active tickets.
    pub(crate) fn has_ticket_capacity(&self, requester: &Presence, target: &Presence) -> bool {
        requester.introductions.outgoing().len() < self.limits.tickets_per_asker
            && target.introductions.incoming().len() < self.limits.tickets_per_target
            && requester.introductions.tickets_to(&target.introductions).count()
                < self.limits.tickets_per_pair
    }

    /// Handles one node's report of a ticket's outcome.
    ///
    /// A direct path normally completes the ticket for both nodes. After any other outcome, the
    /// ticket stays active because the other node may still succeed.
    ///
    /// If the target is passive (it waits for the requester to send first), only the requester's
    /// report completes the ticket. The broker needs that report to confirm that the target accepts
    /// unsolicited packets.
    pub(crate) fn handle_ticket_result(
        &mut self,
        now: Instant,
        conn: ConnId,
        ticket: TicketId,
        (outcome, rtt): (TicketOutcome, Option<Duration>),
    ) {
        // After expiry, only a relayed outcome is accepted. A late failure is not meaningful,
        // because a newer ticket may have found a path since.
        let expired = match outcome {
            TicketOutcome::Relayed => self.expired_tickets.get(&ticket),
            _ => None,
        };
        let is_late = expired.is_some();
        let Some(record) = self.tickets.get(&ticket).or(expired) else { return };

        let conns = [record.asker, record.target];
        let Some(side) = conns.into_iter().position(|party| party == conn) else { return };
        let is_from_requester = side == 0;
        let target = record.target;
        let is_target_passive = record.is_target_passive;

        self.pairs.record_outcome(&record.cluster, record.nodes, ticket, (side, outcome));
        self.note_path(now, conns, ticket, (outcome, rtt));
        if is_late {
            return self.end_ticket(ticket);
        }

        let TicketOutcome::Direct { elapsed_ms } = outcome else {
            // The requester could not reach a target that is considered reachable.
            if is_target_passive && is_from_requester {
                self.classify(now, target, Trigger::NotReachedByPeer);
            }
            return;
        };

        let Some(record) = self.tickets.get_mut(&ticket) else { return };
        record.direct_after.get_or_insert(Duration::from_millis(u64::from(elapsed_ms)));
        if is_target_passive && conn == target {
            return;
        }

        self.end_ticket(ticket);
        if is_target_passive {
            self.classify(now, target, Trigger::ReachedByPeer(ticket));
        }
    }

    /// Handles a ticket's timer, which fires when the ticket expires and again when the grace
    /// period for late reports has elapsed.
    pub(crate) fn ticket_timeout(&mut self, now: Instant, ticket: TicketId) {
        let Some(record) = self.remove_active_ticket(ticket) else { return self.end_ticket(ticket) };

        let sides = self.pairs.ended(&record.cluster, record.nodes, ticket);
        let has_report = sides.iter().any(|side| side.said.is_some());
        self.expired_tickets.insert(ticket, record);

        if has_report || self.limits.late_report_timeout.is_zero() {
            self.end_ticket(ticket);
        } else {
            self.timers.set(Timer::Ticket(ticket), Some(now + self.limits.late_report_timeout));
        }
    }

    /// Removes an active ticket, so that it no longer counts toward either node's limit.
    fn remove_active_ticket(&mut self, ticket: TicketId) -> Option<Ticket> {
        self.end_turn(ticket);
        let record = self.tickets.remove(&ticket)?;
        self.timers.set(Timer::Retry(ticket), None);
        self.timers.set(Timer::Expiring(ticket), None);

        for conn in [record.asker, record.target] {
            if let Some(presence) = self.presence_mut(conn) {
                presence.introductions.remove_ticket(ticket);
            }
        }

        Some(record)
    }

    /// Removes an active or expired ticket and emits an event with its outcome.
    pub(crate) fn end_ticket(&mut self, ticket: TicketId) {
        let record = self.remove_active_ticket(ticket).or_else(|| self.expired_tickets.remove(&ticket));
        let Some(record) = record else { return };
        self.timers.set(Timer::Ticket(ticket), None);

        let sides = self.pairs.ended(&record.cluster, record.nodes, ticket);
        let direct_after = record.direct_after;
        let event = Event::TicketEnded { cluster: record.cluster, ticket, direct_after, sides };
        self.outputs.push_back(Output::Event(event));
    }
}
