//! Keeps the path to a peer open for a short time after the peer's last connection closes.
//!
//! QUIC still needs the path to send the closing packet and, if necessary, retransmit it. An
//! application that reconnects right away can also reuse the path. This saves asking the server to
//! introduce the two nodes again, which is a rate-limited request.

use meetpoint_proto::{NodeId, SortedMap, SortedSet, Timers};
use web_time::{Duration, Instant};

use crate::api::peer_ref::PeerKey;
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
    peers: SortedMap<NodeId, Entry>,
    /// The peers by name and by ID. A name repeats if its node has restarted with another key.
    index: SortedSet<(PeerKey, NodeId)>,
    ends: Timers<NodeId>,
}

#[derive(Debug)]
struct Entry {
    since: Instant,
    /// How long this side may use the path again.
    reuse: Duration,
    keys: Option<[PeerKey; 2]>,
}

impl IdlePaths {
    pub(super) fn new() -> Self {
        Self { peers: SortedMap::new(), index: SortedSet::new(), ends: Timers::new() }
    }

    /// Adds an idle path. `name` is `None` if the path is already gone.
    pub(super) fn add(&mut self, now: Instant, unused: &Unused, name: Option<&str>) {
        let peer = unused.peer;
        self.remove(peer);

        let reuse = if unused.is_reusable { REUSE_TIMEOUT } else { Duration::ZERO };
        let keys = name.map(|name| PeerKey::both(peer, name));
        self.index.extend(keys.iter().flatten().map(|key| (key.clone(), peer)));
        self.peers.insert(peer, Entry { since: now, reuse, keys });
        self.ends.set(peer, Some(now + IDLE_PATH_LIFETIME));
    }

    /// Keeps the idle path to a peer from being used again.
    pub(super) fn outdate(&mut self, peer: &NodeId) {
        if let Some(entry) = self.peers.get_mut(peer) {
            entry.reuse = Duration::ZERO;
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.ends.next()
    }

    /// Takes a path that has stayed long enough.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<Idle> {
        let peer = self.ends.pop_due(now)?;
        self.remove(peer)
    }

    /// Takes the path to the peer that is wanted now, if it must not be used again.
    pub(super) fn pop_outdated(&mut self, now: Instant, name_or_id: &str) -> Option<Idle> {
        let key = PeerKey::parse(name_or_id);
        let wanted = (key.clone(), NodeId::from_bytes([0; 32]))..=(key, NodeId::from_bytes([u8::MAX; 32]));
        let is_outdated =
            |peer: &NodeId| self.peers.get(peer).is_some_and(|entry| entry.since + entry.reuse <= now);

        let peer = self.index.range(wanted).map(|(_, peer)| *peer).find(is_outdated)?;
        self.remove(peer)
    }

    fn remove(&mut self, peer: NodeId) -> Option<Idle> {
        let Entry { since, keys, .. } = self.peers.remove(&peer)?;
        self.ends.set(peer, None);
        for key in keys.into_iter().flatten() {
            self.index.remove(&(key, peer));
        }

        Some(Idle { peer, since })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId::from_bytes([1; 32]);

    fn idle(now: Instant, is_reusable: bool) -> IdlePaths {
        let mut idle = IdlePaths::new();
        idle.add(now, &Unused { peer: PEER, is_reusable }, Some("bob"));
        idle
    }

    #[test]
    fn idle_path_is_reused_only_briefly() {
        let now = crate::clock::now();
        let outdated = Some(Idle { peer: PEER, since: now });
        assert_eq!(idle(now, true).pop_outdated(now, "BOB"), None);
        assert_eq!(idle(now, true).pop_outdated(now + REUSE_TIMEOUT, "BOB"), outdated);
        assert_eq!(idle(now, true).pop_outdated(now + REUSE_TIMEOUT, "carol"), None);
        assert_eq!(idle(now, false).pop_outdated(now, "BOB"), outdated, "the peer may be gone");
        assert_eq!(idle(now, false).pop_outdated(now, &PEER.to_string()), outdated);
    }

    #[test]
    fn idle_time_starts_at_the_last_closed_connection() {
        let now = crate::clock::now();
        let mut idle = idle(now, true);
        idle.add(now + REUSE_TIMEOUT, &Unused { peer: PEER, is_reusable: true }, Some("bobby"));
        assert_eq!(idle.pop_due(now + IDLE_PATH_LIFETIME), None);
        assert_eq!(
            idle.pop_due(now + IDLE_PATH_LIFETIME + REUSE_TIMEOUT),
            Some(Idle { peer: PEER, since: now + REUSE_TIMEOUT })
        );
        assert_eq!(idle.poll_timeout(), None);
        assert!(idle.index.is_empty());
    }
}
