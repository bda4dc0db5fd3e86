//! Running tickets: when the two nodes are introduced once more, and how a ticket ends.
//!
//! An introduction does not wait until everything is known. If a NAT's behavior or a node's address becomes known while a
//! ticket runs and no direct path is there, the two nodes get another ticket.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use meetpoint_proto::wire::TicketOutcome;
use meetpoint_proto::{NatBehavior, TicketId};

use crate::Broker;
use crate::api::{ConnId, Event, Output};
use crate::candidates::window;
use crate::introduce::Cause;
use crate::state::{Presence, Ticket, Timer};

impl Broker {
    /// A member has told its NAT's behavior. If one of the two NATs is symmetric, a ticket that was minted before both were
    /// known is followed by another one.
    pub(crate) fn behavior_told(&mut self, now: Instant, conn: ConnId, behavior: NatBehavior) {
        let Some(presence) = self.presence_mut(conn) else { return };
        presence.behavior = Some(behavior);
        let cluster = presence.cluster.clone();
        if let Some(source) = self.conns.get(&conn).map(|conn| conn.source.ip()) {
            self.hints.note(now, &cluster, source, behavior);
        }
        let Some(presence) = self.presence(conn) else { return };
        let tickets: Vec<TicketId> = presence.requested.iter().chain(&presence.targeted).copied().collect();
        for ticket in tickets {
            let Some(record) = self.tickets.get(&ticket) else { continue };
            let (asker_conn, target_conn) = (record.asker, record.target);
            if !record.is_blind || record.direct_after.is_some() {
                continue;
            }
            let (Some(asker), Some(target)) = (self.presence(asker_conn), self.presence(target_conn)) else {
                continue;
            };
            let both = asker.behavior.is_some() && target.behavior.is_some();
            let has_room = self.has_room(asker, target);
            let effective = self.clusters.get(&asker.cluster).map(|cluster| cluster.config.effective);
            let is_symmetric = effective.is_some_and(|effective| {
                window(effective, asker).is_some() || window(effective, target).is_some()
            });
            if let Some(record) = self.tickets.get_mut(&ticket) {
                record.is_blind = !both;
            }
            if both && has_room && is_symmetric {
                self.introduce(now, asker_conn, target_conn, Cause::Known);
            }
        }
    }

    /// A member was observed by IPv4, or by IPv6, for the first time. Running tickets were minted without this address, and
    /// are followed by others, if the peer has an address of that family too.
    pub(crate) fn first_seen(&mut self, now: Instant, conn: ConnId, is_ipv4: bool) {
        let Some(presence) = self.presence(conn) else { return };
        let running =
            presence.requested.iter().chain(&presence.targeted).filter_map(|ticket| self.tickets.get(ticket));
        let unmet = running.filter(|record| record.direct_after.is_none());
        let pairs: BTreeSet<(ConnId, ConnId)> = unmet.map(|record| (record.asker, record.target)).collect();
        for (asker_conn, target_conn) in pairs {
            let (Some(asker), Some(target)) = (self.presence(asker_conn), self.presence(target_conn)) else {
                continue;
            };
            let other = if asker_conn == conn { target } else { asker };
            if self.has_room(asker, target) && other.mappings().any(|addr| addr.is_ipv4() == is_ipv4) {
                self.introduce(now, asker_conn, target_conn, Cause::Known);
            }
        }
    }

    /// A member is observed at another address. Tickets for which it has asked just before still name the old one, and are
    /// followed by others.
    pub(crate) fn seen_elsewhere(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence(conn) else { return };
        let running = presence.requested.iter().filter_map(|ticket| self.tickets.get(ticket));
        let unmet = running.filter(|record| record.direct_after.is_none());
        let targets: BTreeSet<ConnId> = unmet.map(|record| record.target).collect();
        for target_conn in targets {
            let (Some(asker), Some(target)) = (self.presence(conn), self.presence(target_conn)) else {
                continue;
            };
            if self.has_room(asker, target) {
                self.introduce(now, conn, target_conn, Cause::Known);
            }
        }
    }

    /// Both nodes may have one more ticket.
    pub(crate) fn has_room(&self, asker: &Presence, target: &Presence) -> bool {
        asker.requested.len() < self.limits.tickets_per_asker
            && target.targeted.len() < self.limits.tickets_per_target
    }

    /// One side says how its ticket ended. A direct path ends the ticket for both; after a failure the other side may still
    /// succeed. If the target only answers, the ticket waits for the asker's report, which may show that the target is open.
    pub(crate) fn ticket_result(
        &mut self,
        now: Instant,
        conn: ConnId,
        ticket: TicketId,
        (outcome, rtt): (TicketOutcome, Option<Duration>),
    ) {
        // A late failure says nothing, because a later ticket may have found a path.
        let expired = self.expired_tickets.get(&ticket).filter(|_| outcome == TicketOutcome::Relayed);
        let is_late = expired.is_some();
        let Some(record) = self.tickets.get(&ticket).or(expired) else { return };
        let both = [record.asker, record.target];
        let Some(side) = both.into_iter().position(|side| side == conn) else { return };
        let passive_target = record.is_target_passive.then_some(record.target);
        self.pairs.record_outcome(&record.cluster, record.nodes, ticket, (side, outcome));
        self.note_path(now, both, ticket, (outcome, rtt));
        if is_late {
            return self.end_ticket(ticket);
        }
        let TicketOutcome::Direct { elapsed_ms } = outcome else {
            if let Some(target) = passive_target.filter(|_| side == 0) {
                self.doubt_proof(now, target);
            }
            return;
        };
        let Some(record) = self.tickets.get_mut(&ticket) else { return };
        record.direct_after.get_or_insert(Duration::from_millis(u64::from(elapsed_ms)));
        let (target, is_passive) = (record.target, record.is_target_passive);
        if is_passive && conn == target {
            return;
        }
        self.end_ticket(ticket);
        if is_passive && let Some(presence) = self.presence_mut(target) {
            presence.reached_by = Some(ticket);
            self.review_openness(now, target);
        }
    }

    /// A ticket expires, or has waited for a late report in vain.
    pub(crate) fn ticket_timeout(&mut self, now: Instant, ticket: TicketId) {
        let Some(record) = self.take_running(ticket) else { return self.end_ticket(ticket) };
        let sides = self.pairs.ended(&record.cluster, record.nodes, ticket);
        self.expired_tickets.insert(ticket, record);
        if self.limits.late_report_timeout.is_zero() || sides.iter().any(|side| side.said.is_some()) {
            return self.end_ticket(ticket);
        }
        self.timers.set(Timer::Ticket(ticket), Some(now + self.limits.late_report_timeout));
    }

    /// Removes a running ticket, which makes room for another at both nodes.
    fn take_running(&mut self, ticket: TicketId) -> Option<Ticket> {
        let record = self.tickets.remove(&ticket)?;
        if let Some(asker) = self.presence_mut(record.asker) {
            asker.requested.remove(&ticket);
            asker.shrink();
        }
        if let Some(target) = self.presence_mut(record.target) {
            target.targeted.remove(&ticket);
            target.shrink();
        }
        Some(record)
    }

    pub(crate) fn end_ticket(&mut self, ticket: TicketId) {
        let Some(record) = self.take_running(ticket).or_else(|| self.expired_tickets.remove(&ticket)) else {
            return;
        };
        self.timers.set(Timer::Ticket(ticket), None);
        let sides = self.pairs.ended(&record.cluster, record.nodes, ticket);
        let direct_after = record.direct_after;
        let event = Event::TicketEnded { cluster: record.cluster, ticket, direct_after, sides };
        self.outputs.push_back(Output::Event(event));
    }
}
