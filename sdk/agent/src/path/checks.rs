//! Sends checks, answers the peer's, and verifies answers. Everything else that arrives is counted and dropped.

use std::net::SocketAddr;
use std::time::Instant;

use meetpoint_proto::TicketId;
use meetpoint_proto::wire::TicketOutcome;
use rand_chacha::rand_core::Rng;

use super::black_hole::PROBE_LEN;
use super::context::{Context, SentCheck};
use super::guesses::Flow;
use super::pairs::CheckResponse;
use super::punch::Punch;
use super::{Output, PathAgent, Timer};
use crate::api::{AllocationId, Base, CandidatePair, PathKind};
use crate::stun::{self, Class, Datagram, TransactionId};

/// Channels asked for before it is known which candidate answers, for each list of candidates: a peer's mapping, and its relayed
/// addresses of either family.
const EARLY_CHANNELS: usize = 3;

impl PathAgent {
    /// Sends a check under a ticket.
    ///
    /// # Errors
    /// The earliest time at which the check may be sent.
    pub(super) fn send_check(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        ticket: TicketId,
        to: CandidatePair,
    ) -> Result<(), Instant> {
        let pacer = match to.base {
            Base::Main | Base::Extra(_) => &mut cx.budget.direct,
            Base::Relay(_) | Base::Carrier(_) => &mut cx.budget.relayed,
        };
        // A paced check would count against a relay that works. The peer has consented to these.
        let is_exempt = self.pairs.is_valid(to) && self.pairs.is_chosen(cx.allocations.via(to));
        if !is_exempt && let Err(again) = pacer.take(now, to.remote) {
            cx.counters.checks_paced += 1;
            return Err(again);
        }
        self.send_unpaced(now, cx, ticket, to, None);
        Ok(())
    }

    /// Sends a check that has a pace of its own.
    pub(super) fn send_unpaced(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        ticket: TicketId,
        to: CandidatePair,
        ttl: Option<u8>,
    ) {
        self.transmit_check(cx, SentCheck { peer: self.peer, ticket, to, at: now, is_padded: false }, ttl);
    }

    pub(super) fn transmit_check(&mut self, cx: &mut Context<'_>, check: SentCheck, ttl: Option<u8>) {
        let Some(keys) = self.keys.get(check.ticket) else { return };
        let id = TransactionId::random(cx.rng);
        let avoidance = self.pairs.avoidance(check.to, cx.allocations.is_stream(check.to.base));
        let payload = match check.is_padded {
            true => stun::padded_check(id, self.keys.check_name(), &keys.send, avoidance, PROBE_LEN),
            false => stun::check(id, self.keys.check_name(), &keys.send, avoidance),
        };
        cx.budget.sent.insert(id, check);
        cx.counters.checks_sent += 1;
        self.push(Output::Transmit { pair: check.to, payload, ttl });
    }

    pub(super) fn send_guess(&mut self, now: Instant, cx: &mut Context<'_>, ticket: TicketId, flow: Flow) {
        if cx.network.may_probe(flow.pair.remote) {
            cx.counters.guesses_sent += 1;
            let ttl = flow.is_opener.then(|| cx.budget.sockets.opener_ttl(&self.peer));
            self.send_unpaced(now, cx, ticket, flow.pair, ttl);
        }
    }

    /// Sends a check that opens this node's NAT and does not reach the peer's.
    pub(super) fn send_opener(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        ticket: TicketId,
        to: CandidatePair,
    ) {
        if cx.budget.direct.take(now, to.remote).is_ok() {
            let ttl = cx.budget.sockets.opener_ttl(&self.peer);
            self.send_unpaced(now, cx, ticket, to, Some(ttl));
        }
    }

    /// Answers a check of the peer, and checks back.
    pub(super) fn checked(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        pair: CandidatePair,
        ticket: TicketId,
        check: &Datagram<'_>,
    ) {
        self.keys.note_names(check);
        if cx.allocations.is_retiring(pair.base) {
            // Without an answer the peer leaves the retiring allocation.
            return;
        }
        if !self.keys.is_new(check.id()) {
            cx.counters.checks_repeated += 1;
            return;
        }
        if let Base::Carrier(_) = pair.base {
            // This side decides by itself whether it takes the same detour.
            if self.pairs.accept_from(pair) {
                self.push(Output::Hear(pair));
            }
            return self.answer_check(cx, pair, ticket, check);
        }
        let punch = self.tickets.get(&ticket);
        // A passive side has sent nothing under this ticket. Only the path's owner knows whether it had before.
        let is_passive = punch.is_some_and(Punch::is_passive);
        if pair.base == Base::Main && cx.allocations.is_relay(pair.remote) {
            self.pairs.presume_relay(pair.remote);
        }
        let is_direct = self.pairs.kind_of(pair) == PathKind::Direct;
        let change = self.pairs.set_peer_avoidance(pair, check.avoidance());
        self.changed(cx, change);
        let is_wanted =
            self.pairs.wants(now, pair) && (is_direct || !self.pairs.has_left(cx.allocations.via(pair)));
        let is_selected = self.pairs.selected() == Some(pair);
        if is_passive && is_direct {
            self.push(Output::Unsolicited { ticket, from: pair.remote.ip() });
        }
        if self.pairs.accept_from(pair) && cx.is_ready(pair) {
            self.push(Output::Hear(pair));
        }
        self.push(Output::Bind(pair));
        // This side's own check leaves before the answer: where order is kept, the peer's first data comes
        // behind the answer to it, when data is already accepted from there.
        if let Some(punch) = self.tickets.get_mut(&ticket) {
            punch.trigger(now, pair);
            self.run_ticket(now, cx, ticket);
        } else if is_wanted {
            // The peer checks again if this one is too early or gets lost.
            let _ = self.send_check(now, cx, ticket, pair);
            self.validate_having_heard(now, cx, pair);
        } else if is_direct && !is_selected && self.black_hole().is_none() {
            // The peer may have moved back to where it has been before. Through a relay it sends now and then anyway.
            self.validate_all(now, cx);
        }
        self.pairs.kept_by_peer(now, pair, cx.keepalive);
        self.push(Output::KeptAlive);
        self.answer_check(cx, pair, ticket, check);
    }

    fn answer_check(
        &mut self,
        cx: &mut Context<'_>,
        pair: CandidatePair,
        ticket: TicketId,
        check: &Datagram<'_>,
    ) {
        let Some(keys) = self.keys.get(ticket) else { return };
        cx.counters.checks_answered += 1;
        let avoidance = self.pairs.avoidance(pair, cx.allocations.is_stream(pair.base));
        let payload = stun::check_answer(check, pair.remote, &keys.send, avoidance);
        self.push(Output::Transmit { pair, payload, ttl: None });
    }

    /// An answer to a check of this node. It counts only on the pair that the check was sent on.
    pub(super) fn answered(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        pair: CandidatePair,
        answer: &Datagram<'_>,
    ) {
        let sent = cx.budget.sent.get(&answer.id());
        let sent = sent.filter(|sent| sent.to == pair && answer.class() == Class::Success);
        let keys = sent.and_then(|sent| self.keys.get(sent.ticket));
        let (Some(sent), true) = (sent, keys.is_some_and(|keys| answer.verify(&keys.recv))) else {
            cx.counters.unsolicited += 1;
            return;
        };
        cx.budget.sent.remove(&answer.id());
        if let Base::Carrier(carrier) = pair.base {
            return self.carrier_answered(now, carrier, now.saturating_duration_since(sent.at));
        }
        self.push(Output::Bind(pair));
        let since = self.ticket_verified(now, cx, &sent);
        self.keys.note_names(answer);
        let confirmation = CheckResponse {
            pair,
            is_ready: cx.is_ready(pair),
            is_stream: cx.allocations.is_stream(pair.base),
            via: cx.allocations.via(pair),
            peer_avoidance: answer.avoidance(),
            rtt: now.saturating_duration_since(sent.at),
            keepalive: cx.keepalive,
            random: cx.rng.next_u32(),
        };
        if self.pairs.is_suspect(pair) && !sent.is_padded {
            self.send_probe(now, cx, pair);
        }
        let change = self.pairs.answered(now, &confirmation, now.saturating_duration_since(since));
        if self.pairs.is_valid(pair) {
            self.keys.set_proven(sent.ticket);
        }
        let is_seen_elsewhere = self.pairs.is_seen_elsewhere(pair, answer.mapped());
        self.changed(cx, change);
        self.pair_answered(cx, pair);
        self.push(Output::KeptAlive);
        if is_seen_elsewhere {
            // This node's NAT has changed the mapping, and the peer's NAT let the check in anyway. The rest of the agent does not
            // know that yet.
            self.push(Output::Observe { since: Some(now) });
        }
        self.push(Output::Reached);
        self.judge_size(now, cx, &sent);
    }

    /// Notes a ticket's success, and returns the start of the time that is reported to the application.
    fn ticket_verified(&mut self, now: Instant, cx: &mut Context<'_>, sent: &SentCheck) -> Instant {
        let kind = self.pairs.kind_of(sent.to);
        let Some(punch) = self.tickets.get_mut(&sent.ticket) else { return now };
        let (since, elapsed) = (punch.since, now.saturating_duration_since(punch.introduced));
        let is_first = punch.verified(now, sent.to, kind);
        let is_told_elsewhere = punch.is_told_elsewhere;
        self.timers.set(Timer::Ticket(sent.ticket), Some(punch.deadline()));
        if is_first {
            cx.counters.tickets_direct += 1;
        }
        if is_first && !is_told_elsewhere {
            let elapsed_ms = u32::try_from(elapsed.as_millis()).unwrap_or(u32::MAX);
            let rtt = Some(now.saturating_duration_since(sent.at));
            let outcome = TicketOutcome::Direct { elapsed_ms };
            self.push(Output::Outcome { ticket: sent.ticket, outcome, rtt });
        }
        since
    }

    /// Creates TURN permissions for the remote addresses of these pairs, with one request for each allocation.
    pub(super) fn permit(&mut self, pairs: &[CandidatePair]) {
        for (allocation, remotes) in by_allocation(pairs) {
            self.push(Output::Permit { allocation, remotes });
        }
    }

    /// Binds TURN channels for the first few of these pairs.
    pub(super) fn bind_early(&mut self, pairs: &[CandidatePair]) {
        for (allocation, remotes) in by_allocation(pairs) {
            for remote in remotes.into_iter().take(EARLY_CHANNELS) {
                self.push(Output::Bind(CandidatePair { base: Base::Relay(allocation), remote }));
            }
        }
    }
}

/// The pairs through this node's allocations, or through one of them, to these addresses.
pub(super) fn relayed_pairs(
    cx: &Context<'_>,
    remotes: &[SocketAddr],
    only: Option<AllocationId>,
) -> Vec<CandidatePair> {
    let fits = |pair: &CandidatePair| only.is_none_or(|id| pair.base == Base::Relay(id));
    remotes.iter().flat_map(|remote| cx.allocations.pairs(*remote)).filter(fits).collect()
}

fn by_allocation(pairs: &[CandidatePair]) -> Vec<(AllocationId, Vec<SocketAddr>)> {
    let mut found: Vec<(AllocationId, Vec<SocketAddr>)> = Vec::new();
    for pair in pairs {
        let Base::Relay(id) = pair.base else { continue };
        match found.iter_mut().find(|(known, _)| *known == id) {
            Some((_, remotes)) => remotes.push(pair.remote),
            None => found.push((id, vec![pair.remote])),
        }
    }
    found
}
