//! Reports that a relay's rate limit is dropping a peer's packets.
//!
//! The relay notifies only the node whose allocation exceeded the limit. That node reports it to
//! the server, which uses it to explain the path and forwards it to the peer. The reports are
//! unverified and purely informational.

use meetpoint_proto::NodeId;
use meetpoint_proto::explain::RelayLimit;
use meetpoint_proto::wire::ClientMessage;
use web_time::{Duration, Instant};

use super::Agent;
use crate::api::{CandidatePair, Output, PathKind};

/// The minimum time between two reports to the server, for all peers together.
const REPORT_INTERVAL: Duration = Duration::from_secs(3);

impl Agent {
    /// Handles a relay's notice that it has dropped a packet on this pair.
    pub(super) fn on_rate_limit_notice(&mut self, now: Instant, pair: CandidatePair, limit: RelayLimit) {
        let is_selected = |id: &&NodeId| self.peers.get(*id).is_some_and(|peer| peer.path.is_selected(pair));
        let Some(&peer) = self.relays.users.of(pair).iter().find(is_selected) else { return };
        self.env.push(Output::RateLimited { peer, limit });

        let is_due = self.rate_limit_reported_at.is_none_or(|at| now >= at + REPORT_INTERVAL);
        if is_due && self.server_accepts_new_types() {
            self.rate_limit_reported_at = Some(now);
            self.env.send(ClientMessage::RateLimited { peer, limit });
        }
    }

    /// Handles a peer's report, which the server has forwarded.
    pub(super) fn on_peer_rate_limited(&mut self, peer: NodeId, limit: RelayLimit) {
        if self.peers.get(&peer).is_some_and(|known| known.path.kind() == Some(PathKind::Relayed)) {
            self.env.push(Output::RateLimited { peer, limit });
        }
    }
}
