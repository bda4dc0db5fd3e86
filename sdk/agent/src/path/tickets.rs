//! A ticket's life: from the introduction to its outcome.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::wire::TicketOutcome;
use meetpoint_proto::{Filtering, TicketId, addr};

use super::context::Context;
use super::punch::{MAX_CANDIDATES, Punch};
use super::{Introduced, Output, PathAgent, Plan, Timer, checks};
use crate::api::{AllocationId, CandidatePair, PathKind};

/// Longest life of a ticket, whatever the server says.
const MAX_LIFETIME: Duration = Duration::from_secs(30);
/// Longest head start: the server has no reason for a longer one.
const MAX_START_DELAY: Duration = Duration::from_secs(2);
/// How long a relayed check waits for one of the peer, whose NAT an early packet would confuse.
const PEER_FIRST_TIMEOUT: Duration = Duration::from_secs(1);

impl PathAgent {
    pub(super) fn introduced(&mut self, now: Instant, cx: &mut Context<'_>, introduced: Introduced) {
        let ticket = introduced.keys.ticket;
        let start = now + introduced.start_in.min(MAX_START_DELAY);
        let expires = now + introduced.expires_in.min(MAX_LIFETIME);
        let mut punch = Punch::new(now, introduced.since, start, expires);
        punch.is_active = introduced.is_active;
        punch.is_unhurried = self.is_open() && !self.pairs.is_busy(now);
        // A side that loses a direct path without data on it asks again if no other is found, and for a relay then.
        let is_well_off = punch.is_unhurried && self.kind() == Some(PathKind::Direct);
        punch.probe = introduced.is_probe;
        if !punch.probe {
            self.relay_choice.await_pair(now);
        }
        punch.is_told_elsewhere =
            is_well_off && self.tickets.is_empty() && !introduced.is_asked && !introduced.is_probe;
        let all = introduced.candidates.iter().take(MAX_CANDIDATES);
        let named: Vec<SocketAddr> = all.map(|candidate| addr::unmap(candidate.addr)).collect();
        self.pairs
            .set_beside_relay(named.iter().copied().filter(|own| cx.allocations.is_relay(*own)).collect());
        if introduced.is_active {
            let mut candidates = Self::usable_candidates(cx, &introduced);
            self.skip_failed_private(&mut candidates, punch.is_unhurried);
            punch.add_candidates(start, &candidates);
            self.make_plan(cx, &mut punch, start, &introduced);
            named.iter().for_each(|remote| punch.name(*remote));
        }
        self.settles_for_relay = punch.settles_for_relay;
        self.is_cheap_to_punch = matches!(punch.plan, Plan::Checks);
        self.is_strict =
            introduced.peer.and_then(|nat| nat.filtering) == Some(Filtering::AddressAndPortDependent);
        self.keys.add(introduced.keys);
        cx.counters.tickets += 1;
        if introduced.is_active {
            self.supersede();
        }
        self.tickets.insert(ticket, punch);
        self.run_ticket(now, cx, ticket);
        if introduced.is_active && !is_well_off {
            self.push(Output::Allocate);
            self.add_relayed_pairs(now, cx, ticket, &named, None);
        }
        if self.is_open() {
            self.introduced_anew(now, cx, ticket);
            self.push(Output::Reached);
        }
    }

    /// Where no data waits, a new ticket makes the older ones passive: they name the peer's old addresses, and the new one names
    /// its current ones.
    pub(super) fn supersede(&mut self) {
        for (ticket, punch) in self.tickets.iter_mut().filter(|(_, punch)| punch.is_unhurried) {
            punch.fall_silent();
            self.timers.set(Timer::Ticket(*ticket), Some(punch.deadline()));
        }
    }

    /// The peer of a running ticket has relayed addresses that it did not have before.
    pub(super) fn more_candidates(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        ticket: TicketId,
        remotes: &[SocketAddr],
    ) {
        if !self.tickets.contains_key(&ticket) {
            return;
        }
        for &to in remotes {
            self.pairs.add_relay(to);
            let may_probe = cx.network.may_probe(to);
            cx.counters.candidates_refused += u64::from(!may_probe);
            let may_relay = self.may_relay(cx, CandidatePair::main(to));
            if let Some(punch) = self.tickets.get_mut(&ticket) {
                punch.name(to);
                if may_probe && may_relay {
                    punch.add_relayed(now, CandidatePair::main(to));
                }
            }
        }
        let is_active = self.tickets.get(&ticket).is_some_and(|punch| punch.is_active);
        self.run_ticket(now, cx, ticket);
        if is_active {
            self.add_relayed_pairs(now, cx, ticket, remotes, None);
        }
    }

    /// Sends the due checks of a ticket, or ends it.
    pub(super) fn run_ticket(&mut self, now: Instant, cx: &mut Context<'_>, ticket: TicketId) {
        let Some(punch) = self.tickets.get_mut(&ticket) else { return };
        if punch.is_over(now) {
            return self.end_ticket(now, cx, ticket);
        }
        while let Some(to) = self.tickets.get_mut(&ticket).and_then(|punch| punch.next_opener(now)) {
            self.send_opener(now, cx, ticket, to);
        }
        while let Some(flow) = self.tickets.get_mut(&ticket).and_then(|punch| punch.next_guess(now)) {
            self.send_guess(now, cx, ticket, flow);
        }
        while let Some(to) = self.tickets.get_mut(&ticket).and_then(|punch| punch.next_due(now)) {
            if self.is_left_to_newer(cx, ticket, to) {
                continue;
            }
            let sent = self.send_check(now, cx, ticket, to);
            if let Some(punch) = self.tickets.get_mut(&ticket) {
                match sent {
                    Ok(()) => punch.sent(now, to),
                    Err(again) => punch.postpone(to, again),
                }
            }
        }
        let deadline = self.tickets.get(&ticket).map(Punch::deadline);
        self.timers.set(Timer::Ticket(ticket), deadline);
    }

    pub(super) fn end_ticket(&mut self, now: Instant, cx: &mut Context<'_>, ticket: TicketId) {
        self.timers.set(Timer::Ticket(ticket), None);
        let Some(punch) = self.tickets.remove(&ticket) else { return };
        if !punch.is_direct() {
            let (outcome, rtt) = if self.kind() == Some(PathKind::Relayed) {
                cx.counters.tickets_relayed += 1;
                (TicketOutcome::Relayed, self.pairs.rtt())
            } else {
                cx.counters.tickets_failed += 1;
                (TicketOutcome::Failed, None)
            };
            if !punch.is_told_elsewhere {
                self.push(Output::Outcome { ticket, outcome, rtt });
            }
        }
        self.push(Output::Over { ticket, plan: punch.plan });
        cx.budget.sockets.end(now, self.peer, ticket, punch.is_direct());
        if !matches!(punch.plan, Plan::Checks | Plan::Relay(_)) {
            // The peer keeps only the sockets at which checks came last, and many guesses may have come after the selected one.
            self.pairs.check_selected(now);
        }
        if punch.counts_on {
            self.push(Output::PortsUsed);
        }
        // An older server's test is done, and an unused path costs a check every few seconds.
        if punch.probe && !self.is_held && self.keys.len() <= 1 {
            return self.push(Output::Unused);
        }
        self.schedule_upgrade(now, cx);
    }

    /// Lets the peer's addresses in at the relay, and checks them through this node's allocations.
    pub(super) fn add_relayed_pairs(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        ticket: TicketId,
        remotes: &[SocketAddr],
        only: Option<AllocationId>,
    ) {
        let mut pairs = checks::relayed_pairs(cx, remotes, only);
        pairs.retain(|pair| self.may_relay(cx, *pair));
        self.permit(&pairs);
        if let Some(punch) = self.tickets.get_mut(&ticket).filter(|_| !pairs.is_empty()) {
            let waits = |pair: &CandidatePair| punch.is_peer_first && !cx.allocations.is_relay(pair.remote);
            let (waiting, others): (Vec<CandidatePair>, Vec<CandidatePair>) =
                pairs.iter().partition(|pair| waits(pair));
            punch.add_late(now, &others);
            punch.add_late(now + PEER_FIRST_TIMEOUT, &waiting);
            self.run_ticket(now, cx, ticket);
        }
        // After the checks, so that the channel is there when the first of them is answered.
        self.bind_early(&pairs);
    }
}
