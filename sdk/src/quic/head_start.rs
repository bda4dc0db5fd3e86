//! Starts a handshake while the path to the peer is still being verified.
//!
//! Until the path is verified, the socket only sends the first Initial packets, and does not
//! deliver the response. The handshake therefore cannot complete on an unverified path.

use std::time::{Duration, Instant};

use meetpoint_proto::NodeId;
use quinn::Connecting;

use super::{Liveness, Quic, SERVER_NAME};
use crate::socket::paths::SyntheticAddr;

/// The number of round trips within which the path must be verified. After that, QUIC would soon
/// back off its retransmissions, so a new handshake is faster.
const MAX_ROUND_TRIPS: u32 = 2;

/// A handshake that was started before its path was verified. Dropping it cancels the handshake.
#[derive(Debug)]
pub(crate) struct EarlyHandshake {
    peer: NodeId,
    usable_until: Instant,
    connecting: Connecting,
}

impl Quic {
    /// Starts a handshake with a peer that has no path yet. `rtt` is an estimate.
    pub(crate) fn start_early(&self, peer: NodeId, rtt: Duration, protocol: &[u8]) -> Option<EarlyHandshake> {
        let config = self.client_config(&peer, rtt, protocol, Liveness::WATCHED).ok()?;
        let addr = SyntheticAddr::of(&peer).socket_addr();
        let connecting = self.endpoint.connect_with(config, addr, SERVER_NAME).ok()?;

        Some(EarlyHandshake { peer, usable_until: Instant::now() + rtt * MAX_ROUND_TRIPS, connecting })
    }

    /// Returns the handshake if it suits the path that has now been verified for `peer`.
    pub(super) fn adopt_early(&self, peer: &NodeId, early: EarlyHandshake) -> Option<Connecting> {
        // A connection only uses jumbo packets if they were enabled when it started.
        let is_usable =
            early.peer == *peer && Instant::now() < early.usable_until && !self.paths.is_jumbo(peer);
        is_usable.then_some(early.connecting)
    }
}
