//! Sends connect requests and reports their outcome. Requests go to the server or, while it is
//! offline, to peers that can make the introduction instead.
//!
//! Requests come from the application, or from the agent itself when it repairs or upgrades a path.

use meetpoint_proto::wire::{ClientMessage, Refusal};
use meetpoint_proto::{Code, NodeId};
use web_time::{Duration, Instant};

use super::{Agent, Timer};
use crate::api::{Limit, Output};
use crate::backoff::Backoff;
use crate::path;
use crate::requests::{MAX_IN_FLIGHT, Purpose};

/// How often the server may defer a request before the application is told.
const MAX_DEFERRALS: u32 = 3;
/// How long a request is retried while a node is busy, if no other request makes progress either.
const BUSY_TIMEOUT: Duration = Duration::from_secs(30);
/// The minimum delay before such a retry.
const MIN_BUSY_DELAY: Duration = Duration::from_millis(100);
/// Longest time for which the server may defer a request.
const MAX_DEFERRAL: Duration = Duration::from_secs(60);
/// Longest delay before the first attempt to get a lost path back: the application waits.
const MAX_FIRST_REPAIR_DELAY: Duration = Duration::from_millis(250);
/// Longest delay before a further attempt. A path that becomes usable is found within this time.
const MAX_REPAIR_DELAY: Duration = Duration::from_secs(2);

impl Agent {
    pub(super) fn connect(&mut self, now: Instant, request: u32, peer: String, wait: bool) {
        self.cancel_connect(request);
        let peer = self.resolve_pinned(peer);

        if let Some(id) = self.find_open_path(&peer) {
            self.feed_path(now, id, path::Input::Hold);
            self.feed_path(now, id, path::Input::Reused);
            self.env.push(Output::ConnectEnded { request, result: Ok(id) });
        } else if !self.admit_request() {
            let hint = "this node has reached its `connection_attempts` limit; wait for other connect calls \
                        to finish, or raise `max_peers`";
            let refusal = Refusal { hint: hint.to_owned(), ..Refusal::new(Code::TooManyIntroductions) };
            self.env.push(Output::ConnectEnded { request, result: Err(refusal) });
        } else {
            let number = self.requests.open(now, Purpose::Application(request), peer, wait);
            self.send_request(now, number);
            self.control.skip_optional_wait(now);
            self.ensure_relay(now);
        }
    }

    /// Returns whether there is room for another request, and reports the limit if there is not.
    fn admit_request(&mut self) -> bool {
        let is_full = self.requests.is_full(self.env.max_peers);
        if is_full {
            self.env.push(Output::LimitReached(Limit::ConnectionAttempts));
        }
        !is_full
    }

    pub(super) fn cancel_connect(&mut self, request: u32) {
        if let Some(number) = self.requests.of_application(request) {
            self.drop_request(number);
        }
    }

    /// Forgets a request, and has the server forget it too.
    pub(super) fn drop_request(&mut self, number: u32) -> Option<Purpose> {
        let request = self.requests.take(number)?;
        self.timers.set(Timer::Request(number), None);
        if request.awaits_introduction() {
            self.cancel_request(number);
        }
        Some(request.purpose)
    }

    /// Cancels a request at the server, or at the introducers that were asked instead.
    pub(super) fn cancel_request(&mut self, number: u32) {
        if self.control.is_member() {
            self.env.send(ClientMessage::CancelConnect { request: number });
        } else {
            self.withdraw_request(number);
        }
    }

    /// Sends a request to the server; while it is away, to peers that may introduce this node instead.
    pub(super) fn send_request(&mut self, now: Instant, number: u32) {
        self.timers.set(Timer::Request(number), None);
        if self.control.is_member() {
            self.requests.enqueue(number);
            self.send_queued_requests(now);
        } else {
            self.ask_introducers(number);
        }
    }

    /// Sends the queued requests for which there is room.
    pub(super) fn send_queued_requests(&mut self, now: Instant) {
        if !self.control.is_member() {
            self.requests.clear_queue();
        }

        let budget = self.env.health.repair_budget(now, MAX_IN_FLIGHT);
        while let Some(message) = self.requests.poll_message(now, budget, self.tickets.active_count()) {
            self.env.send(message);
            self.control.expect_response(now);
        }
        self.timers.set(Timer::RequestQueue, self.requests.poll_timeout());
    }

    /// Retries or fails a request that the server, the peer or this node has rejected.
    pub(super) fn connect_failed(&mut self, now: Instant, number: u32, refusal: Refusal) {
        let is_busy = refusal.code == Code::TooManyIntroductions;
        if (is_busy || matches!(refusal.code, Code::MaxPeers | Code::UntrustedPeer))
            && let Some(ticket) = self.requests.take_ticket(number)
            && let Some(peer) = self.tickets.peer(&ticket)
        {
            self.feed_path(now, peer, path::Input::Declined(ticket));
        }

        let answered_at = self.requests.answered_at;
        let Some(request) = self.requests.get_mut(number) else { return };
        let progress_at = answered_at.map_or(request.since, |at| at.max(request.since));
        let may_retry = request.deferrals < MAX_DEFERRALS || (is_busy && now < progress_at + BUSY_TIMEOUT);

        // On a slow line an allocation over a stream takes longer than the server waits for candidates.
        let is_early =
            refusal.code == Code::NoCandidates && request.deferrals == 0 && self.relays.has_stream();
        if may_retry && let Some(ms) = refusal.retry_after_ms.or(is_early.then_some(0)) {
            request.deferrals = request.deferrals.saturating_add(1);
            let min_wait = if is_busy { MIN_BUSY_DELAY } else { Duration::ZERO };
            let wait = Duration::from_millis(ms).clamp(min_wait, MAX_DEFERRAL);
            self.timers.set(Timer::Request(number), Some(now + wait));
        } else {
            self.fail_request(now, number, refusal);
        }
    }

    /// Ends a request without a path.
    pub(super) fn fail_request(&mut self, now: Instant, number: u32, refusal: Refusal) {
        self.timers.set(Timer::Request(number), None);
        let Some(request) = self.requests.take(number) else { return };
        match request.purpose {
            Purpose::Application(request) => {
                let refusal = self.explain_relay_quota(now, refusal);
                self.env.push(Output::ConnectEnded { request, result: Err(refusal) });
            }
            Purpose::Repair(peer) => self.schedule_repair(now, peer),
            // The path may still work. If it is lost, a repair follows.
            Purpose::Roam(_) | Purpose::Handover(_) => {}
            Purpose::Upgrade(peer) => self.feed_path(now, peer, path::Input::IntroductionFailed),
        }
    }

    /// Ends all requests for a peer that has a path now.
    pub(super) fn finish_requests(&mut self, now: Instant, id: NodeId) {
        let Some(peer) = self.peers.get(&id).filter(|peer| peer.path.is_open()) else { return };
        let mut is_held = false;
        let mut open = Vec::new();
        for number in self.requests.for_peer(&id, &peer.name, peer.is_direct()) {
            self.timers.set(Timer::Request(number), None);
            let Some(request) = self.requests.take(number) else { continue };
            is_held |= !matches!(request.purpose, Purpose::Roam(_) | Purpose::Handover(_));
            if request.awaits_introduction() {
                open.push(number);
            }
            if let Purpose::Application(request) = request.purpose {
                self.env.push(Output::ConnectEnded { request, result: Ok(id) });
            }
        }
        if self.repairs.remove(&id).is_some() {
            is_held = true;
            self.timers.set(Timer::Repair(id), None);
        }
        if is_held {
            self.feed_path(now, id, path::Input::Hold);
        }
        for number in open {
            self.cancel_request(number);
        }
    }

    /// Sets the timer for the next attempt to restore a lost path.
    pub(super) fn schedule_repair(&mut self, now: Instant, peer: NodeId) {
        if self.repairs.len() >= self.env.max_peers && !self.repairs.contains_key(&peer) {
            return self.env.push(Output::LimitReached(Limit::Peers));
        }
        let is_first = !self.repairs.contains_key(&peer);
        let backoff = self.repairs.get_or_insert_with(peer, || Backoff::new(self.env.config.backoff));
        let delay = backoff.next_delay(&mut self.env.rng);
        let delay = delay.min(if is_first { MAX_FIRST_REPAIR_DELAY } else { MAX_REPAIR_DELAY });
        self.timers.set(Timer::Repair(peer), Some(now + delay));
    }

    /// Asks for an introduction to a peer whose path was lost.
    pub(super) fn repair(&mut self, now: Instant, peer: NodeId) {
        if !self.repairs.contains_key(&peer) {
            return;
        }
        if !self.admit_request() {
            return self.schedule_repair(now, peer);
        }
        let number = self.requests.open(now, Purpose::Repair(peer), peer.to_string(), true);
        self.send_request(now, number);
        self.ensure_relay(now);
    }

    /// Asks for an introduction to a peer that is only relayed.
    pub(super) fn upgrade(&mut self, now: Instant, peer: NodeId) {
        if !self.control.is_member() || !self.admit_request() {
            self.feed_path(now, peer, path::Input::IntroductionFailed);
        } else if self.requests.of_agent(peer).is_empty() {
            let number = self.requests.open(now, Purpose::Upgrade(peer), peer.to_string(), false);
            self.send_request(now, number);
        }
    }

    /// Cancels the requests for a new introduction to a peer whose path is, or was, open.
    pub(super) fn cancel_reintroduction(&mut self, peer: NodeId) {
        for number in self.requests.of_purposes(peer, &[Purpose::Roam(peer), Purpose::Handover(peer)]) {
            self.drop_request(number);
        }
    }

    /// Asks for an introduction, unless one is asked for already.
    pub(super) fn request_reintroduction(&mut self, now: Instant, peer: NodeId) {
        // An optional request would keep waiting in the queue, or on a control connection that has
        // stalled.
        if let Some(number) = self.requests.unanswered_optional(peer)
            && self.drop_request(number) == Some(Purpose::Upgrade(peer))
        {
            self.feed_path(now, peer, path::Input::IntroductionFailed);
        }

        self.request_in_background(now, Purpose::Roam(peer));
    }

    /// Opens one of the agent's own requests, unless it already has one for that peer.
    pub(super) fn request_in_background(&mut self, now: Instant, purpose: Purpose) {
        let Some(peer) = purpose.peer() else { return };

        if self.admit_request() && self.requests.of_agent(peer).is_empty() {
            let number = self.requests.open(now, purpose, peer.to_string(), true);
            self.send_request(now, number);
        }
    }
}
