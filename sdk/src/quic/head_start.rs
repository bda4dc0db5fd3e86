//! Starts a handshake while the path to the peer is still being verified.
//!
//! Until the path is verified, the socket only sends the first Initial packets, and does not
//! deliver the response. The handshake therefore cannot complete on an unverified path.

use std::sync::{Arc, Weak};

use meetpoint_proto::NodeId;
use parking_lot::Mutex;
use quinn::Connecting;
use web_time::{Duration, Instant};

use super::{Liveness, PostQuantum, Quic};
use crate::clock;

/// The number of round trips within which the path must be verified. After that, QUIC would soon
/// back off its retransmissions, so a new handshake is faster.
const MAX_ROUND_TRIPS: u32 = 2;

/// A handshake that was started before its path was verified. Dropping it cancels the handshake.
#[derive(Debug)]
pub(crate) struct EarlyHandshake(Arc<Attempt>);

/// The early handshakes that are waiting for their paths.
#[derive(Debug, Default)]
pub(super) struct EarlyHandshakes(Mutex<Vec<Weak<Attempt>>>);

#[derive(Debug)]
struct Attempt {
    peer: NodeId,
    usable_until: Instant,
    connecting: Mutex<Option<Connecting>>,
}

impl EarlyHandshake {
    /// Returns the handshake, unless it is with another peer or has been canceled.
    pub(super) fn adopt(self, peer: &NodeId) -> Option<Connecting> {
        self.0.connecting.lock().take_if(|_| self.0.peer == *peer)
    }
}

impl Quic {
    /// Starts a handshake with a peer that has no path yet. `rtt` is an estimate.
    ///
    /// A hybrid key share takes two packets. If `needs_one_packet` is set, it is only offered if the
    /// application requires it.
    pub(crate) fn start_early(
        &self,
        peer: NodeId,
        rtt: Duration,
        protocol: &[u8],
        needs_one_packet: bool,
    ) -> Option<EarlyHandshake> {
        let post_quantum = match self.limits.post_quantum {
            PostQuantum::Prefer if needs_one_packet => PostQuantum::Off,
            configured => configured,
        };
        let config = self.client_config(&peer, rtt, protocol, Liveness::WATCHED, post_quantum).ok()?;

        let connecting = Mutex::new(Some(self.start_handshake(config, &peer).ok()?));
        let attempt =
            Arc::new(Attempt { peer, usable_until: clock::now() + rtt * MAX_ROUND_TRIPS, connecting });

        let mut waiting = self.early.0.lock();
        waiting.retain(|attempt| attempt.strong_count() > 0);
        waiting.push(Arc::downgrade(&attempt));
        Some(EarlyHandshake(attempt))
    }

    /// Cancels an early handshake with `peer` if it does not suit the path that was just verified.
    ///
    /// This must happen before the peer's response is delivered. Otherwise, the handshake could
    /// complete first, and the peer would accept a connection that is never used.
    pub(crate) fn review_early_handshake(&self, now: Instant, peer: &NodeId) {
        self.early.0.lock().retain(|attempt| {
            let Some(attempt) = attempt.upgrade() else { return false };
            if attempt.peer != *peer {
                return true;
            }

            // A connection only uses jumbo packets if they were enabled when it started.
            if now >= attempt.usable_until || self.paths.is_jumbo(peer) {
                *attempt.connecting.lock() = None;
            }
            false
        });
    }
}
