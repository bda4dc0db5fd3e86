//! Sends connectivity checks, responds to the peer's checks, and verifies responses.
//!
//! A connectivity check is an authenticated STUN Binding request. The key comes from the *ticket*
//! that the nodes receive when they are introduced. Replayed checks and unexpected responses are
//! counted and dropped.

use std::net::SocketAddr;

use meetpoint_proto::TicketId;
use meetpoint_proto::wire::TicketOutcome;
use rand_chacha::rand_core::Rng;
use web_time::Instant;

use super::black_hole::PROBE_LEN;
use super::context::{Context, SentCheck};
use super::guesses::Flow;
use super::pairs::CheckResponse;
use super::punch::Punch;
use super::{Output, PathAgent, Timer};
use crate::api::{AllocationId, Base, CandidatePair, PathKind};
use crate::stun::{self, Class, Datagram, Observation, TransactionId};

/// The number of TURN channels to bind per candidate list before any candidate has responded. This
/// covers the peer's NAT mapping and its relayed address in each address family.
const EARLY_CHANNELS: usize = 3;

impl PathAgent {
    /// Sends a check, subject to the per-address rate limit.
    ///
    /// # Errors
    /// If the rate limit has been reached, returns the earliest time at which to retry.
    pub(super) fn send_check(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        ticket: TicketId,
        to: CandidatePair,
    ) -> Result<(), Instant> {
        let pacer = match to.base {
            Base::Main | Base::Extra(_) | Base::DataChannel(_) => &mut cx.budget.direct,
            Base::Relay(_) | Base::Carrier(_) => &mut cx.budget.relayed,
        };

        // Valid pairs through a chosen relay are exempt, because a suppressed check would make a
        // healthy relay look lossy. The peer has already consented to traffic on these pairs.
        let is_exempt = self.pairs.is_valid(to) && self.pairs.is_chosen(cx.allocations.via(to));
        if !is_exempt && let Err(retry_at) = pacer.take(now, to.remote) {
            cx.counters.checks_paced += 1;
            return Err(retry_at);
        }

        self.send_unpaced(now, cx, ticket, to, None);
        Ok(())
    }

    /// Sends a check without applying the rate limit. The caller is responsible for pacing.
    pub(super) fn send_unpaced(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        ticket: TicketId,
        to: CandidatePair,
        ttl: Option<u8>,
    ) {
        let check = SentCheck { peer: self.peer, ticket, to, at: now, is_padded: false };
        self.transmit_check(cx, check, ttl);
    }

    /// Encodes and queues a check, recording it so that its response can be matched.
    pub(super) fn transmit_check(&mut self, cx: &mut Context<'_>, check: SentCheck, ttl: Option<u8>) {
        let Some(keys) = self.keys.get(check.ticket) else { return };

        let id = TransactionId::random(cx.rng);
        let avoidance = self.pairs.avoidance(check.to, cx.allocations.is_stream(check.to.base));
        let payload = if check.is_padded {
            stun::padded_check(id, self.keys.check_name(), &keys.send, avoidance, PROBE_LEN)
        } else {
            stun::check(id, self.keys.check_name(), &keys.send, avoidance)
        };

        cx.budget.sent.insert(id, check);
        cx.counters.checks_sent += 1;
        self.push(Output::Transmit { pair: check.to, payload, ttl });
    }

    /// Sends one packet of a port guessing schedule, which does its own pacing.
    pub(super) fn send_guess(&mut self, now: Instant, cx: &mut Context<'_>, ticket: TicketId, flow: Flow) {
        if !cx.network.may_probe(flow.pair.remote) {
            return;
        }

        cx.counters.guesses_sent += 1;
        let ttl = if flow.is_opener { self.opener_ttl(ticket) } else { None };
        self.send_unpaced(now, cx, ticket, flow.pair, ttl);
    }

    /// Sends a low-TTL check, which creates a mapping on this node's NAT but expires before
    /// reaching the peer's NAT.
    pub(super) fn send_opener(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        ticket: TicketId,
        to: CandidatePair,
    ) {
        if cx.budget.direct.take(now, to.remote).is_ok() {
            self.send_unpaced(now, cx, ticket, to, self.opener_ttl(ticket));
        }
    }

    fn opener_ttl(&self, ticket: TicketId) -> Option<u8> {
        self.tickets.get(&ticket).map(|punch| punch.opener_ttl)
    }

    /// Responds to an authenticated check from the peer and sends a triggered check if this node
    /// still has to verify the pair.
    pub(super) fn on_check(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        pair: CandidatePair,
        ticket: TicketId,
        check: &Datagram<'_>,
    ) {
        self.keys.record_username_format(check);

        if cx.allocations.is_retiring(pair.base) {
            // This allocation is being replaced. Ignore the check so that the peer stops using it.
            return;
        }
        if !self.keys.is_new(check.id()) {
            cx.counters.checks_repeated += 1;
            return;
        }
        self.keys.used_by_peer = Some(ticket);

        if let Base::Carrier(_) = pair.base {
            // This check came through a third peer. Accept data on that route, but do not start
            // sending on it: each node chooses its own outbound route.
            if self.pairs.accept_from(pair) {
                self.push(Output::AcceptFrom(pair));
            }
            return self.send_check_response(cx, pair, ticket, check);
        }

        if pair.base == Base::Main && cx.allocations.is_relay(pair.remote) {
            self.pairs.presume_relay(pair.remote);
        }
        let is_passive = self.tickets.get(&ticket).is_some_and(Punch::is_passive);
        let is_direct = self.pairs.kind_of(pair) == PathKind::Direct;
        let is_data_channel = matches!(pair.base, Base::DataChannel(_));

        let change = self.pairs.set_peer_avoidance(pair, check.avoidance());
        self.report_change(cx, change);

        let is_wanted = self.pairs.should_check(now, pair)
            && (is_direct || !self.pairs.has_left(cx.allocations.via(pair)));
        let is_selected = self.pairs.selected() == Some(pair);

        // A passive node has not sent anything with this ticket, so the check may be unsolicited.
        // Only the path's owner knows whether the node sent to this address earlier.
        if is_passive && is_direct && !is_data_channel {
            self.push(Output::Unsolicited { ticket, from: pair.remote.ip() });
        }
        if self.pairs.accept_from(pair) && cx.is_ready(pair) {
            self.push(Output::AcceptFrom(pair));
        }
        self.push(Output::Bind { pair, allows_head_start: false });

        // Send the triggered check before the response. The peer will then respond to the triggered
        // check before sending any data. Barring packet reordering, the pair is already valid on
        // this side when the data arrives.
        if let Some(punch) = self.tickets.get_mut(&ticket) {
            punch.trigger(now, pair);
            self.run_ticket(now, cx, ticket);

            // Guesses that only work in one direction can use up the rate limit. The peer must not
            // be left with a path that this node cannot verify.
            if matches!(pair.base, Base::Extra(_))
                && !self.is_open()
                && cx.budget.direct.is_exhausted(now, pair.remote)
            {
                self.send_guess(now, cx, ticket, Flow { pair, is_opener: false });
            }
        } else if is_wanted {
            // If this check is rate-limited or lost, the peer's next check triggers another one.
            let _ = self.send_check(now, cx, ticket, pair);
            if !is_data_channel {
                // If the peer has moved, any of its addresses may be dead, including relayed ones.
                self.validate_all(now, cx);
            }
        } else if is_direct && !is_selected && self.black_hole().is_none() {
            // The peer may have moved back to a previous address. Checks on relayed pairs do not
            // indicate this, because the peer sends those periodically anyway.
            self.validate_all(now, cx);
        }

        self.pairs.on_peer_check(now, pair, cx.keepalive);
        self.push(Output::MappingRefreshed);
        self.send_check_response(cx, pair, ticket, check);
    }

    fn send_check_response(
        &mut self,
        cx: &mut Context<'_>,
        pair: CandidatePair,
        ticket: TicketId,
        check: &Datagram<'_>,
    ) {
        let Some(keys) = self.keys.get(ticket) else { return };

        let avoidance = self.pairs.avoidance(pair, cx.allocations.is_stream(pair.base));
        let payload = stun::check_answer(check, pair.remote, &keys.send, avoidance);

        cx.counters.checks_answered += 1;
        self.push(Output::Transmit { pair, payload, ttl: None });
    }

    /// Handles a response to one of this node's checks. The response is only accepted if it is
    /// authenticated and arrives on the same pair as the check.
    pub(super) fn on_check_response(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        pair: CandidatePair,
        response: &Datagram<'_>,
    ) {
        let sent = cx.budget.sent.get(&response.id()).filter(|sent| {
            sent.to == pair
                && response.class() == Class::Success
                && self.keys.get(sent.ticket).is_some_and(|keys| response.verify(&keys.recv))
        });
        let Some(sent) = sent else {
            cx.counters.unsolicited += 1;
            return;
        };
        cx.budget.sent.remove(&response.id());

        let rtt = now.saturating_duration_since(sent.at);
        if let Base::Carrier(carrier) = pair.base {
            return self.on_carrier_response(now, carrier, rtt);
        }

        self.push(Output::Bind { pair, allows_head_start: false });
        let since = self.record_ticket_success(now, cx, &sent);
        self.keys.record_username_format(response);

        let confirmation = CheckResponse {
            pair,
            is_ready: cx.is_ready(pair),
            is_stream: cx.allocations.is_stream(pair.base),
            via: cx.allocations.via(pair),
            peer_avoidance: response.avoidance(),
            rtt,
            keepalive: cx.keepalive,
            random: cx.rng.next_u32(),
        };

        // If another pair is a black hole, a new direct pair must also pass a full-size probe.
        if self.pairs.is_suspect(pair) && !sent.is_padded {
            self.send_probe(now, cx, pair);
        }

        let is_new = !self.pairs.is_valid(pair);
        let has_recovered = self.pairs.is_selected_but_unresponsive(pair);
        if has_recovered {
            self.push(Output::Recovered);
        }
        if has_recovered || (!self.is_open() && self.may_revive()) {
            self.detector.on_disturbance(now);
        }

        let change = self.pairs.on_response(now, &confirmation, now.saturating_duration_since(since));
        if self.pairs.is_valid(pair) {
            self.keys.set_proven(sent.ticket);
        }
        let has_new_mapping = self.pairs.update_reflexive_addr(pair, response.mapped());

        self.report_change(cx, change);
        if self.pairs.selected() == Some(pair) {
            self.last_pairs.remember(pair, self.pairs.kind_of(pair));
        }
        self.on_pair_response(cx, pair);
        self.push(Output::MappingRefreshed);
        if has_new_mapping {
            // This node's NAT has changed its mapping, but the peer's NAT still accepted the check.
            // The rest of the agent has not noticed the change yet.
            self.push(Output::Observe { since: Some(now) });
        }
        if pair.base == Base::Main
            && let Some(mapped) = response.mapped()
        {
            self.push(Output::Observed { seen: Observation { observer: pair.remote.ip(), mapped }, is_new });
        }
        self.push(Output::Reached);

        self.advance_size_test(now, cx, &sent);
    }

    /// Records a successful check in its ticket and reports the ticket's first direct pair.
    ///
    /// Returns when connection setup began, for the setup time reported to the application.
    fn record_ticket_success(&mut self, now: Instant, cx: &mut Context<'_>, sent: &SentCheck) -> Instant {
        let kind = self.pairs.kind_of(sent.to);
        if kind == PathKind::Direct {
            self.stop_guesses();
        }

        let Some(punch) = self.tickets.get_mut(&sent.ticket) else { return now };

        let since = punch.since;
        let elapsed = now.saturating_duration_since(punch.introduced);
        let skip_report = punch.skip_report;

        let is_first_direct = punch.mark_verified(now, sent.to, kind);
        self.timers.set(Timer::Ticket(sent.ticket), Some(punch.deadline()));

        if is_first_direct {
            cx.counters.tickets_direct += 1;
        }
        if is_first_direct && !skip_report {
            let elapsed_ms = u32::try_from(elapsed.as_millis()).unwrap_or(u32::MAX);
            let rtt = Some(now.saturating_duration_since(sent.at));
            let outcome = TicketOutcome::Direct { elapsed_ms };
            self.push(Output::Outcome { ticket: sent.ticket, outcome, rtt });
        }

        since
    }

    /// Requests TURN permissions for the remote addresses of these pairs, using one request per
    /// allocation.
    pub(super) fn request_permissions(&mut self, pairs: &[CandidatePair]) {
        for (allocation, remotes) in group_by_allocation(pairs) {
            self.push(Output::Permit { allocation, remotes });
        }
    }

    /// Binds TURN channels for the first [`EARLY_CHANNELS`] pairs of each allocation. `checked`
    /// lists the pairs whose first check has already been sent.
    pub(super) fn bind_early(&mut self, pairs: &[CandidatePair], checked: &[CandidatePair]) {
        for (allocation, remotes) in group_by_allocation(pairs) {
            for remote in remotes.into_iter().take(EARLY_CHANNELS) {
                let pair = CandidatePair { base: Base::Relay(allocation), remote };
                self.push(Output::Bind { pair, allows_head_start: checked.contains(&pair) });
            }
        }
    }
}

/// Returns the pairs that reach these addresses through this node's allocations. If `only` is set,
/// all other allocations are ignored.
pub(super) fn relayed_pairs(
    cx: &Context<'_>,
    remotes: &[SocketAddr],
    only: Option<AllocationId>,
) -> Vec<CandidatePair> {
    remotes
        .iter()
        .flat_map(|remote| cx.allocations.pairs(*remote))
        .filter(|pair| only.is_none_or(|id| pair.base == Base::Relay(id)))
        .collect()
}

/// Groups the remote addresses of these pairs by allocation, preserving their order.
fn group_by_allocation(pairs: &[CandidatePair]) -> Vec<(AllocationId, Vec<SocketAddr>)> {
    let mut groups: Vec<(AllocationId, Vec<SocketAddr>)> = Vec::new();
    for pair in pairs {
        let Base::Relay(id) = pair.base else { continue };
        match groups.iter_mut().find(|(known, _)| *known == id) {
            Some((_, remotes)) => remotes.push(pair.remote),
            None => groups.push((id, vec![pair.remote])),
        }
    }

    groups
}
