//! Keeps the path to a peer open for a short time after the peer's last connection closes.
//!
//! QUIC still needs the path to send the closing packet and, if necessary, retransmit it. An
//! application that reconnects right away can also reuse the path. This saves asking the server to
//! introduce the two nodes again, which is a rate-limited request.

use std::collections::BTreeMap;

use meetpoint_proto::{NodeId, Timers};
use web_time::{Duration, Instant};

use crate::api::shared::Unused;

/// How long a path stays after its last connection was closed.
const IDLE_PATH_LIFETIME: Duration = Duration::from_secs(3);
/// How long this side connects again over an idle path. The rest of the lifetime is for the handshake to reach the peer
/// before that gives the path up.
const REUSE_TIMEOUT: Duration = Duration::from_secs(2);

/// A path that may be given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Idle {
    pub(super) peer: NodeId,
    /// Since its last connection was closed.
    pub(super) since: Instant,
}

/// The paths to peers without a connection, until they are given up.
#[derive(Debug)]
pub(super) struct IdlePaths {
    /// Since when each is idle, and for how long this side may use it again.
    peers: BTreeMap<NodeId, (Instant, Duration)>,
    ends: Timers<NodeId>,
}

impl IdlePaths {
    pub(super) fn new() -> Self {
        Self { peers: BTreeMap::new(), ends: Timers::new() }
    }

    pub(super) fn add(&mut self, now: Instant, unused: &Unused) {
        let reuse = if unused.is_reusable { REUSE_TIMEOUT } else { Duration::ZERO };
        self.peers.insert(unused.peer, (now, reuse));
        self.ends.set(unused.peer, Some(now + IDLE_PATH_LIFETIME));
    }

    /// Keeps the idle path to a peer from being used again.
    pub(super) fn outdate(&mut self, peer: &NodeId) {
        if let Some((_, reuse)) = self.peers.get_mut(peer) {
            *reuse = Duration::ZERO;
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.ends.next()
    }

    /// Takes a path that has stayed long enough.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<Idle> {
        let peer = self.ends.pop_due(now)?;
        let (since, _) = self.peers.remove(&peer)?;
        Some(Idle { peer, since })
    }

    /// Takes the path to the peer that is wanted now, if it must not be used again.
    pub(super) fn pop_outdated(&mut self, now: Instant, is_wanted: impl Fn(&NodeId) -> bool) -> Option<Idle> {
        let (&peer, &(since, reuse)) = self.peers.iter().find(|(peer, _)| is_wanted(peer))?;
        if now < since + reuse {
            return None;
        }
        self.ends.set(peer, None);
        self.peers.remove(&peer);
        Some(Idle { peer, since })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId::from_bytes([1; 32]);

    fn idle(now: Instant, is_reusable: bool) -> IdlePaths {
        let mut idle = IdlePaths::new();
        idle.add(now, &Unused { peer: PEER, is_reusable });
        idle
    }

    #[test]
    fn idle_path_is_reused_only_briefly() {
        let now = Instant::now();
        let outdated = Some(Idle { peer: PEER, since: now });
        assert_eq!(idle(now, true).pop_outdated(now, |_| true), None);
        assert_eq!(idle(now, true).pop_outdated(now + REUSE_TIMEOUT, |_| true), outdated);
        assert_eq!(idle(now, true).pop_outdated(now + REUSE_TIMEOUT, |_| false), None);
        assert_eq!(idle(now, false).pop_outdated(now, |_| true), outdated, "the peer may be gone");
    }

    #[test]
    fn idle_time_starts_at_the_last_closed_connection() {
        let now = Instant::now();
        let mut idle = idle(now, true);
        idle.add(now + REUSE_TIMEOUT, &Unused { peer: PEER, is_reusable: true });
        assert_eq!(idle.pop_due(now + IDLE_PATH_LIFETIME), None);
        assert_eq!(
            idle.pop_due(now + IDLE_PATH_LIFETIME + REUSE_TIMEOUT),
            Some(Idle { peer: PEER, since: now + REUSE_TIMEOUT })
        );
        assert_eq!(idle.poll_timeout(), None);
    }
}
