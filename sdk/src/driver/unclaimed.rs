//! Releases paths that no connection has claimed.
//!
//! A path is normally released when its last connection closes. However, an introduction can also
//! arrive after that, or after the caller has given up. Both nodes would then keep the path forever,
//! or keep trying to repair it.
//!
//! The wait starts when the path opens, and again with each introduction. The two nodes therefore
//! release the path together. Otherwise, the later one would take it for broken and repair it.

use meetpoint_proto::NodeId;
use web_time::{Duration, Instant};

use super::Driver;
use super::idle::Idle;

/// How long a path waits for a connection. The peer may need this long for its handshakes.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(60);

impl Driver {
    /// Schedules a check of whether the path to a peer has a connection.
    pub(super) fn expect_claim(&mut self, now: Instant, peer: NodeId) {
        self.unclaimed.set(peer, Some(now + CLAIM_TIMEOUT));
    }

    pub(super) fn release_unclaimed_paths(&mut self, now: Instant) {
        while let Some(peer) = self.unclaimed.pop_due(now) {
            if self.meet.is_linked_with(&peer) {
                self.expect_claim(now, peer);
            } else {
                self.release(Idle { peer, since: now });
            }
        }
    }
}
