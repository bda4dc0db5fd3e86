//! Tracks the application's `connect` calls while they wait for a path.
//!
//! Concurrent calls for the same peer share a single request to the agent, so the server only has
//! to introduce the two nodes once.
//!
//! A request is kept for a short time after all of its callers have canceled. This matters when
//! `connect` is called in a `select!` loop and is canceled on every iteration. If each call
//! requested a new introduction, the node would quickly hit the server's rate limit. Every
//! introduction also generates new keys for connectivity checks, and the peer only stores a few
//! keys at a time.

use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{Code, NodeId, SortedMap, Timers};
use web_time::{Duration, Instant};

use crate::api::command::ConnectReply;

/// How often to check whether a request still has any callers. Each new caller restarts the
/// interval.
const ABANDON_CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// The peer that a `connect` call refers to.
#[derive(Debug, Clone)]
pub(super) struct Target {
    /// The peer's name or ID, exactly as the application passed it.
    pub(super) name_or_id: String,
    /// The ID that the name resolves to, if the peer is online.
    pub(super) id: Option<NodeId>,
    /// Whether to wait for the peer if it is offline.
    pub(super) wait: bool,
}

/// A request to the agent, together with the callers that are waiting for its result.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) target: Target,
    /// The callers that were already waiting when the request was sent.
    initial_callers: Vec<ConnectReply>,
    /// The callers that were added after the request was sent.
    late_callers: Vec<ConnectReply>,
}

impl Request {
    /// Consumes the request and returns all of its callers.
    pub(super) fn into_callers(self) -> impl Iterator<Item = ConnectReply> {
        self.initial_callers.into_iter().chain(self.late_callers)
    }

    /// Removes and returns the callers that should be retried instead of receiving this error.
    ///
    /// A "peer is offline" error may be stale for a late caller, because the peer could have joined
    /// between the server's response and the late `connect` call.
    pub(super) fn take_retryable_callers(&mut self, refusal: &Refusal) -> Vec<ConnectReply> {
        if refusal.code == Code::PeerOffline { std::mem::take(&mut self.late_callers) } else { Vec::new() }
    }

    /// Returns whether all callers have canceled.
    fn is_abandoned(&self) -> bool {
        self.initial_callers.iter().chain(&self.late_callers).all(ConnectReply::is_closed)
    }
}

/// The pending requests, indexed by request number.
#[derive(Debug)]
pub(super) struct Connects {
    requests: SortedMap<u32, Request>,
    /// The requests that new callers can share, by [`Target::name_or_id`] and [`Target::wait`].
    by_text: SortedMap<(String, bool), u32>,
    /// The same requests by [`Target::id`], if it is known.
    by_id: SortedMap<(NodeId, bool), u32>,
    last_number: u32,
    abandon_checks: Timers<u32>,
}

impl Connects {
    pub(super) fn new() -> Self {
        Self {
            requests: SortedMap::new(),
            by_text: SortedMap::new(),
            by_id: SortedMap::new(),
            last_number: 0,
            abandon_checks: Timers::new(),
        }
    }

    /// Adds callers to the pending request for `target`, or creates a request if there is none.
    ///
    /// Returns the request's number if it is new and has to be sent to the agent.
    pub(super) fn add(&mut self, now: Instant, target: &Target, callers: Vec<ConnectReply>) -> Option<u32> {
        let check_at = now + ABANDON_CHECK_INTERVAL;

        let text = (target.name_or_id.clone(), target.wait);
        let id = target.id.map(|id| (id, target.wait));
        let existing = self.by_text.get(&text).or_else(|| self.by_id.get(&id?)).copied();
        if let Some(number) = existing
            && let Some(request) = self.requests.get_mut(&number)
        {
            // Prune canceled callers so that repeated calls do not grow the list without bound.
            request.late_callers.retain(|caller| !caller.is_closed());
            request.late_callers.extend(callers);
            self.abandon_checks.set(number, Some(check_at));
            return None;
        }

        self.last_number = self.last_number.wrapping_add(1);
        let request = Request { target: target.clone(), initial_callers: callers, late_callers: Vec::new() };
        self.requests.insert(self.last_number, request);
        self.by_text.insert(text, self.last_number);
        if let Some(id) = id {
            self.by_id.insert(id, self.last_number);
        }
        self.abandon_checks.set(self.last_number, Some(check_at));

        Some(self.last_number)
    }

    /// Marks the pending requests for a peer as outdated, so that new callers do not share them.
    pub(super) fn mark_outdated(&mut self, peer: &NodeId) {
        for wait in [false, true] {
            if let Some(&number) = self.by_id.get(&(*peer, wait)) {
                self.stop_sharing(number);
            }
        }
    }

    fn stop_sharing(&mut self, number: u32) {
        let Some(Request { target, .. }) = self.requests.get(&number) else { return };

        // If the request is outdated, its keys may already belong to a newer one.
        let text = (target.name_or_id.clone(), target.wait);
        if self.by_text.get(&text) == Some(&number) {
            self.by_text.remove(&text);
            if let Some(id) = target.id {
                self.by_id.remove(&(id, target.wait));
            }
        }
    }

    /// Removes and returns the request with this number.
    pub(super) fn take(&mut self, number: u32) -> Option<Request> {
        self.abandon_checks.set(number, None);
        self.stop_sharing(number);
        self.requests.remove(&number)
    }

    /// Returns the next time at which [`Self::pop_abandoned`] should be called.
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.abandon_checks.next()
    }

    /// Removes the next request that has no callers left and returns its number.
    pub(super) fn pop_abandoned(&mut self, now: Instant) -> Option<u32> {
        loop {
            let number = self.abandon_checks.pop_due(now)?;
            if self.requests.get(&number)?.is_abandoned() {
                self.take(number);
                return Some(number);
            }

            self.abandon_checks.set(number, Some(now + ABANDON_CHECK_INTERVAL));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    const BOB: NodeId = NodeId::from_bytes([1; 32]);

    fn bob(name_or_id: &str) -> Target {
        Target { name_or_id: name_or_id.to_owned(), id: Some(BOB), wait: false }
    }

    fn canceled_caller() -> Vec<ConnectReply> {
        vec![oneshot::channel().0]
    }

    #[test]
    fn callers_share_a_request_until_the_peer_restarts() {
        let now = crate::clock::now();
        let mut connects = Connects::new();

        assert_eq!(connects.add(now, &bob("bob"), canceled_caller()), Some(1));
        assert_eq!(connects.add(now, &bob(&BOB.to_string()), canceled_caller()), None);
        assert_eq!(connects.add(now, &Target { id: None, ..bob("carol") }, canceled_caller()), Some(2));

        connects.mark_outdated(&BOB);
        assert_eq!(connects.add(now, &bob("bob"), canceled_caller()), Some(3));

        let mut request = connects.take(1).unwrap();
        assert_eq!(request.take_retryable_callers(&Refusal::new(Code::NoPath)).len(), 0);
        assert_eq!(request.take_retryable_callers(&Refusal::new(Code::PeerOffline)).len(), 1);
        assert_eq!(connects.add(now, &bob("bob"), canceled_caller()), None);
    }

    #[test]
    fn request_is_abandoned_some_time_after_its_last_caller_cancels() {
        let now = crate::clock::now();
        let mut connects = Connects::new();
        let (caller, receiver) = oneshot::channel();

        connects.add(now, &bob("bob"), canceled_caller());
        assert_eq!(connects.pop_abandoned(now), None);

        connects.add(now, &bob("bob"), vec![caller]);
        assert_eq!(connects.pop_abandoned(now + ABANDON_CHECK_INTERVAL), None);

        drop(receiver);
        assert_eq!(connects.pop_abandoned(now + 2 * ABANDON_CHECK_INTERVAL), Some(1));
        assert_eq!(connects.poll_timeout(), None);
        assert!(connects.by_text.is_empty() && connects.by_id.is_empty());
    }
}
