//! Drives each ticket (one hole punching attempt) from introduction to outcome.
//!
//! An introduction creates a [`Punch`], which decides when each packet is due. This module supplies
//! the peer's candidates, sends the packets on schedule, and reports the result when the ticket
//! finishes.

use std::net::SocketAddr;

use meetpoint_proto::wire::{TicketOutcome, burst_skew};
use meetpoint_proto::{Filtering, TicketId, addr};
use web_time::{Duration, Instant};

use super::context::Context;
use super::punch::{MAX_CANDIDATES, Punch};
use super::{Output, PathAgent, Plan, TicketParams, Timer, checks};
use crate::api::{AllocationId, CandidatePair, PathKind};

/// The maximum lifetime of a ticket, even if the server specifies a longer one.
const MAX_LIFETIME: Duration = Duration::from_secs(30);
/// The maximum delay before the first check. A server has no reason to request a longer one.
const MAX_START_DELAY: Duration = Duration::from_secs(2);
/// How long to delay a relayed check to a peer that has not measured its NAT yet, so that it can
/// send first. If an early packet is known to move the peer's mapping, only the peer starts such a
/// pair.
const PEER_FIRST_TIMEOUT: Duration = Duration::from_secs(1);

impl PathAgent {
    /// Starts hole punching with a new ticket.
    pub(super) fn on_introduced(&mut self, now: Instant, cx: &mut Context<'_>, introduced: TicketParams) {
        let ticket = introduced.keys.ticket;
        let start = now + introduced.start_in.min(MAX_START_DELAY);
        let expires_at = now + introduced.expires_in.min(MAX_LIFETIME);

        // An idle direct path does not need a relay yet. If the path fails and this ticket finds no
        // replacement, the node will request another introduction and create an allocation then.
        let is_idle = self.is_open() && !self.pairs.is_busy(now);
        let is_idle_direct = is_idle && self.kind() == Some(PathKind::Direct) && !self.uses_data_channel();

        // A ticket that the server issues during an unfinished attempt continues that attempt.
        let unfinished = self.tickets.values().filter(|punch| !introduced.is_requested && !punch.is_direct());
        let since = unfinished.map(|punch| punch.since).fold(introduced.since, Instant::min);

        let mut punch = Punch::new(now, since, start, expires_at);
        punch.is_active = introduced.is_active;
        punch.is_path_idle = is_idle;
        punch.is_probe = introduced.is_probe;
        punch.opener_ttl = cx.budget.history.opener_ttl(&self.peer, introduced.own.and_then(|nat| nat.depth));
        punch.skip_report =
            is_idle_direct && self.tickets.is_empty() && !introduced.is_requested && !introduced.is_probe;

        if !introduced.is_probe {
            self.relay_choice.await_pair(now);
        }

        let advertised: Vec<SocketAddr> = introduced
            .candidates
            .iter()
            .take(MAX_CANDIDATES)
            .map(|candidate| addr::unmap(candidate.addr))
            .collect();
        let at_relay_ip = advertised.iter().copied().filter(|remote| cx.allocations.is_relay(*remote));
        self.pairs.set_direct_at_relay_ip(at_relay_ip.collect());

        if introduced.is_active {
            let mut candidates = Self::usable_candidates(cx, &introduced);
            self.skip_failed_private(&mut candidates, is_idle);
            punch.add_candidates(start, &candidates);
            self.make_plan(cx, &mut punch, start, &introduced);
            for &remote in &advertised {
                punch.add_advertised(remote);
            }
        }

        self.is_relay_only = punch.is_relay_only;
        self.expects_relay = punch.expects_relay;
        self.is_cheap_to_punch = punch.plan == Plan::Checks && !punch.expects_relay;
        self.is_strict =
            introduced.peer.and_then(|nat| nat.filtering) == Some(Filtering::AddressAndPortDependent);

        self.keys.add(introduced.keys);
        cx.counters.tickets += 1;
        if introduced.is_active {
            self.supersede_idle_tickets();
        }
        self.tickets.insert(ticket, punch);
        self.tickets.shrink_to_fit();
        self.run_ticket(now, cx, ticket);

        if introduced.is_active && !is_idle_direct {
            self.push(Output::Allocate);
            self.add_relayed_pairs(now, cx, ticket, &advertised, None);
        }

        if self.is_open() {
            self.on_reintroduced(now, cx, ticket);
            self.push(Output::Reached);
        }
    }

    /// Cancels the scheduled checks for older tickets that arrived while the path was idle. Those
    /// tickets list the peer's previous addresses; the new ticket has its current ones.
    fn supersede_idle_tickets(&mut self) {
        for (ticket, punch) in self.tickets.iter_mut().filter(|(_, punch)| punch.is_path_idle) {
            punch.supersede();
            self.timers.set(Timer::Ticket(*ticket), Some(punch.deadline()));
        }
    }

    /// Adds the peer's new relayed addresses to an active ticket and checks them.
    pub(super) fn on_relayed_candidates(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        ticket: TicketId,
        remotes: &[SocketAddr],
    ) {
        if !self.tickets.contains_key(&ticket) {
            return;
        }

        for &remote in remotes {
            self.pairs.add_relay(remote);

            let may_probe = cx.network.may_probe(remote);
            if !may_probe {
                cx.counters.candidates_refused += 1;
            }

            let pair = CandidatePair::main(remote);
            let may_relay = self.may_relay(cx, pair);
            if let Some(punch) = self.tickets.get_mut(&ticket) {
                punch.add_advertised(remote);
                if may_probe && may_relay {
                    punch.add_relayed(now, pair);
                }
            }
        }

        let is_active = self.tickets.get(&ticket).is_some_and(|punch| punch.is_active);
        self.run_ticket(now, cx, ticket);
        if is_active {
            self.add_relayed_pairs(now, cx, ticket, remotes, None);
        }
    }

    /// Sends the openers, port guesses and checks that are due for a ticket, or removes the ticket
    /// if it has finished.
    pub(super) fn run_ticket(&mut self, now: Instant, cx: &mut Context<'_>, ticket: TicketId) {
        let Some(punch) = self.tickets.get_mut(&ticket) else { return };
        // Hole punching depends on its timing, so a slow stream only delays attempts that need it.
        let stream_lag = if punch.expects_relay { cx.stream_lag } else { Duration::ZERO };
        punch.min_interval = self.pairs.response_lag().max(stream_lag);
        if punch.is_finished(now) {
            return self.end_ticket(now, cx, ticket);
        }

        self.start_guesses(now, cx, ticket);
        if self.tickets.get_mut(&ticket).is_some_and(|punch| punch.take_expiry_notice(now))
            && self.is_starved(cx)
        {
            self.push(Output::Starved(ticket));
        }

        while let Some(pair) = self.tickets.get_mut(&ticket).and_then(|punch| punch.next_opener(now)) {
            self.send_opener(now, cx, ticket, pair);
        }

        while let Some(flow) =
            self.tickets.get_mut(&ticket).and_then(|punch| punch.next_guess(now, &mut cx.budget.guesses))
        {
            self.send_guess(now, cx, ticket, flow);
        }

        while let Some(pair) = self.tickets.get_mut(&ticket).and_then(|punch| punch.next_check(now)) {
            if self.is_checked_by_newer_ticket(ticket, pair) {
                continue;
            }

            let skew = burst_skew(cx.concurrent_attempts);
            let result = match self.tickets.get(&ticket).and_then(|punch| punch.held_until(pair, skew)) {
                Some(until) if now < until => Err(until),
                _ => self.send_check(now, cx, ticket, pair),
            };
            if let Some(punch) = self.tickets.get_mut(&ticket) {
                match result {
                    Ok(()) => punch.on_check_sent(now, pair),
                    Err(retry_at) => punch.postpone(pair, retry_at),
                }
            }
        }

        let deadline = self.tickets.get(&ticket).map(Punch::deadline);
        self.timers.set(Timer::Ticket(ticket), deadline);
    }

    /// Removes a ticket, reports its outcome, and schedules an upgrade if the path is relayed.
    pub(super) fn end_ticket(&mut self, now: Instant, cx: &mut Context<'_>, ticket: TicketId) {
        self.timers.set(Timer::Ticket(ticket), None);
        let Some(punch) = self.tickets.remove(&ticket) else { return };
        self.tickets.shrink_to_fit();
        self.pairs.shrink_to_fit();

        // A direct outcome is reported as soon as the pair is verified, so only relayed and failed
        // outcomes are reported here.
        if !punch.is_direct() {
            let (outcome, rtt) = if self.kind() == Some(PathKind::Relayed) {
                cx.counters.tickets_relayed += 1;
                (TicketOutcome::Relayed, self.pairs.rtt())
            } else {
                cx.counters.tickets_failed += 1;
                (TicketOutcome::Failed, None)
            };
            if !punch.skip_report {
                self.push(Output::Outcome { ticket, outcome, rtt });
            }
        }

        self.push(Output::TicketEnded { ticket, plan: punch.plan });
        self.record_attempt(now, cx, ticket, &punch);

        if !matches!(punch.plan, Plan::Checks | Plan::Relay(_)) {
            // After port guessing, the peer only keeps the sockets that received checks most
            // recently. Many guesses may have arrived since the selected pair was last checked, so
            // check it again to keep its socket open.
            self.pairs.check_selected(now);
        }
        if punch.has_sequential_ports {
            self.push(Output::PortsUsed);
        }

        // Release a path that only existed for an older server's connectivity test. Keeping it open
        // would cost a check every few seconds.
        if punch.is_probe && !self.is_held && self.keys.len() <= 1 {
            return self.push(Output::Unused);
        }

        self.schedule_upgrade(now, cx);
    }

    /// Creates TURN permissions for the peer's addresses and checks them through this node's
    /// allocations. If `only` is set, all other allocations are ignored.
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
        self.request_permissions(&pairs);

        let mut checked = Vec::new();
        if !pairs.is_empty()
            && let Some(punch) = self.tickets.get_mut(&ticket)
        {
            // Checks to the peer's relayed addresses cannot disturb its NAT, so they never wait.
            let (delayed, immediate): (Vec<CandidatePair>, Vec<CandidatePair>) =
                pairs.iter().partition(|pair| punch.is_peer_first && !cx.allocations.is_relay(pair.remote));
            punch.add_late(now, &immediate);
            if !punch.is_peer_sensitive {
                punch.add_late(now + PEER_FIRST_TIMEOUT, &delayed);
            }
            self.run_ticket(now, cx, ticket);
            checked = immediate;
        }

        // Bind the channels right after sending the checks, so that they are ready by the time the
        // first response arrives.
        self.bind_early(&pairs, &checked);
    }
}
