//! The application's connects that wait for a path. Those to one peer share one request to the agent, and so one introduction.
//!
//! A request outlasts its cancelled callers for a moment. Otherwise a `connect` that loses in a `select!` would ask for an introduction in each
//! turn of the loop, and exhaust the server's rate limit and the peer's keys.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{Code, NodeId, Timers};

use crate::api::command::ConnectReply;

/// The time from a request's newest caller to the check whether any caller is left, and between further checks.
const ABANDON_CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// The peer that a connect asks for.
#[derive(Debug, Clone)]
pub(super) struct Target {
    /// The name or id, as the application has it.
    pub(super) word: String,
    /// The present peer that the word means.
    pub(super) id: Option<NodeId>,
    /// Whether to wait for an absent peer.
    pub(super) wait: bool,
}

impl Target {
    fn is_same(&self, other: &Self) -> bool {
        self.wait == other.wait && (self.word == other.word || (self.id.is_some() && self.id == other.id))
    }
}

/// One request to the agent.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) target: Target,
    /// The callers from before the request was made, and those who came later.
    first: Vec<ConnectReply>,
    later: Vec<ConnectReply>,
    /// The peer has left or restarted since, so new callers need another introduction.
    is_outdated: bool,
}

impl Request {
    pub(super) fn into_callers(self) -> impl Iterator<Item = ConnectReply> {
        self.first.into_iter().chain(self.later)
    }

    /// Takes the callers for whom a refusal does not count: the peer may have joined between the server's answer and their call.
    pub(super) fn take_unanswered(&mut self, refusal: &Refusal) -> Vec<ConnectReply> {
        if refusal.code == Code::PeerOffline { std::mem::take(&mut self.later) } else { Vec::new() }
    }
}

/// The open requests, by their number.
#[derive(Debug)]
pub(super) struct Connects {
    requests: BTreeMap<u32, Request>,
    last_number: u32,
    checks: Timers<u32>,
}

impl Connects {
    pub(super) fn new() -> Self {
        Self { requests: BTreeMap::new(), last_number: 0, checks: Timers::new() }
    }

    /// Adds callers, and returns the number of their request if that is new.
    pub(super) fn add(&mut self, now: Instant, target: &Target, callers: Vec<ConnectReply>) -> Option<u32> {
        let check = Some(now + ABANDON_CHECK_INTERVAL);
        let mut shared = self.requests.iter_mut().filter(|(_, request)| !request.is_outdated);
        if let Some((&number, request)) = shared.find(|(_, request)| request.target.is_same(target)) {
            request.later.retain(|caller| !caller.is_closed());
            request.later.extend(callers);
            self.checks.set(number, check);
            return None;
        }
        self.last_number = self.last_number.wrapping_add(1);
        let request =
            Request { target: target.clone(), first: callers, later: Vec::new(), is_outdated: false };
        self.requests.insert(self.last_number, request);
        self.checks.set(self.last_number, check);
        Some(self.last_number)
    }

    /// Lets no more callers share the present requests for a peer.
    pub(super) fn outdate(&mut self, peer: &NodeId) {
        for request in self.requests.values_mut() {
            request.is_outdated |= request.target.id == Some(*peer);
        }
    }

    pub(super) fn take(&mut self, number: u32) -> Option<Request> {
        self.checks.set(number, None);
        self.requests.remove(&number)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.checks.next()
    }

    /// Removes a request whose callers have all cancelled, and returns its number.
    pub(super) fn pop_abandoned(&mut self, now: Instant) -> Option<u32> {
        loop {
            let number = self.checks.pop_due(now)?;
            let request = self.requests.get(&number)?;
            if request.first.iter().chain(&request.later).all(ConnectReply::is_closed) {
                self.requests.remove(&number);
                return Some(number);
            }
            self.checks.set(number, Some(now + ABANDON_CHECK_INTERVAL));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    const BOB: NodeId = NodeId::from_bytes([1; 32]);

    fn bob(word: &str) -> Target {
        Target { word: word.to_owned(), id: Some(BOB), wait: false }
    }

    fn cancelled() -> Vec<ConnectReply> {
        vec![oneshot::channel().0]
    }

    #[test]
    fn callers_share_a_request_until_the_peer_restarts() {
        let now = Instant::now();
        let mut connects = Connects::new();
        assert_eq!(connects.add(now, &bob("bob"), cancelled()), Some(1));
        assert_eq!(connects.add(now, &bob(&BOB.to_string()), cancelled()), None);
        assert_eq!(connects.add(now, &Target { id: None, ..bob("carol") }, cancelled()), Some(2));
        connects.outdate(&BOB);
        assert_eq!(connects.add(now, &bob("bob"), cancelled()), Some(3));
        let mut request = connects.take(1).unwrap();
        assert_eq!(request.take_unanswered(&Refusal::new(Code::NoPath)).len(), 0);
        assert_eq!(request.take_unanswered(&Refusal::new(Code::PeerOffline)).len(), 1);
    }

    #[test]
    fn a_request_ends_some_time_after_its_last_caller() {
        let now = Instant::now();
        let mut connects = Connects::new();
        let (caller, answer) = oneshot::channel();
        connects.add(now, &bob("bob"), cancelled());
        assert_eq!(connects.pop_abandoned(now), None);
        connects.add(now, &bob("bob"), vec![caller]);
        assert_eq!(connects.pop_abandoned(now + ABANDON_CHECK_INTERVAL), None);
        drop(answer);
        assert_eq!(connects.pop_abandoned(now + 2 * ABANDON_CHECK_INTERVAL), Some(1));
        assert_eq!(connects.poll_timeout(), None);
    }
}
