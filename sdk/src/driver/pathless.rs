//! Frees the state of peers that have no path.
//!
//! The validated pairs of such a peer are kept for a while, because it may still respond on one of
//! them after a new introduction.

use meetpoint_proto::NodeId;
use web_time::{Duration, Instant};

use super::Driver;

/// How long a peer without a path is remembered.
const RETENTION: Duration = Duration::from_secs(60);

impl Driver {
    /// Schedules the removal of a peer that has no path. A new path cancels it.
    pub(super) fn forget_later(&mut self, now: Instant, peer: NodeId) {
        self.pathless.set(peer, Some(now + RETENTION));
    }

    /// Forgets the peers that are due, except those whose connections wait for a new path.
    pub(super) fn forget_pathless_peers(&mut self, now: Instant) {
        while let Some(peer) = self.pathless.pop_due(now) {
            if !self.postpone_if_watched(now, peer) {
                self.forget(&peer);
            }
        }
    }

    /// If the path table is full, forgets the peer that has had no path for the longest time.
    pub(super) fn make_room_for_peer(&mut self, now: Instant) {
        while self.parts.mux.paths().is_full()
            && let Some(due) = self.pathless.next().filter(|due| *due < now + RETENTION)
            && let Some(peer) = self.pathless.pop_due(due)
        {
            self.postpone_if_watched(now, peer);
            self.forget(&peer);
        }
    }

    /// Returns whether a connection still watches the peer's path, and if so, checks again later.
    fn postpone_if_watched(&mut self, now: Instant, peer: NodeId) -> bool {
        self.parts.shared.forget_path(&peer);

        let is_watched = self.parts.shared.last_path(&peer).is_some();
        if is_watched {
            self.forget_later(now, peer);
        }
        is_watched
    }

    fn forget(&self, peer: &NodeId) {
        self.parts.allowlist.revoke(peer);
        self.parts.mux.paths().forget(peer);

        if !self.parts.shared.is_listed(peer) {
            self.parts.mux.paths().forget_process(peer);
        }
    }
}
