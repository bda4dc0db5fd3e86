//! Decides when a QUIC handshake may begin on a pair that is not verified yet.

use meetpoint_proto::wire::TAKES_HYBRID_HELLO;
use meetpoint_proto::{NodeId, addr};
use web_time::{Duration, Instant};

use super::Agent;
use crate::api::{Base, CandidatePair, Output};

/// The shortest round-trip time to the server at which a handshake is started early. On faster
/// networks, the saving is negligible.
const MIN_HEAD_START_RTT: Duration = Duration::from_millis(20);

impl Agent {
    /// Returns an estimate of the round-trip time if this node may start a handshake on `pair`.
    ///
    /// This only applies to direct pairs across the internet, and to pairs through this node's
    /// allocation on a stream.
    #[must_use]
    pub fn head_start_rtt(&self, peer: &NodeId, pair: CandidatePair) -> Option<Duration> {
        let rtt = self.rtt_before_path(peer, pair)?;

        if self.relays.allocations().is_stream(pair.base) {
            // A relayed path also includes the leg between the relay and the peer.
            Some(rtt * 2)
        } else {
            (pair.base == Base::Main && !self.relays.allocations().is_relay(pair.remote)).then_some(rtt)
        }
    }

    /// Returns whether a ClientHello of two packets on `pair` would cost a round trip, because the
    /// peer is not known to process more than one packet from an unverified relay address.
    #[must_use]
    pub fn needs_short_hello(&self, peer: &NodeId, pair: CandidatePair) -> bool {
        self.relays.allocations().is_stream(pair.base)
            && self.peers.get(peer).is_none_or(|peer| peer.revision < TAKES_HYBRID_HELLO)
    }

    /// Returns whether this node may respond to a handshake on a pair from [`Output::Hear`].
    ///
    /// This only applies if the peer uses a relay, because only then can its first packet arrive a
    /// whole round trip before the pair is verified.
    #[must_use]
    pub fn may_respond_early(&self, peer: &NodeId, pair: CandidatePair) -> bool {
        self.relays.allocations().is_relay(pair.remote) && self.rtt_before_path(peer, pair).is_some()
    }

    /// Returns the round-trip time to the server, if a head start on `pair` could save any time.
    fn rtt_before_path(&self, peer: &NodeId, pair: CandidatePair) -> Option<Duration> {
        let is_public = addr::is_public(pair.remote.ip()) && !self.network.reach()?.private_only;
        if !is_public || self.peers.get(peer)?.path.is_open() {
            return None;
        }

        self.membership.as_ref()?.round_trip.filter(|rtt| *rtt >= MIN_HEAD_START_RTT)
    }

    /// Requests a channel for a pair to `peer`, and reports it if a handshake can already use it.
    pub(super) fn bind_channel(
        &mut self,
        now: Instant,
        peer: NodeId,
        pair: CandidatePair,
        allows_head_start: bool,
    ) {
        let requested = self.relays.bind(now, &mut self.env, peer, pair);

        if let Some(channel) = requested
            && allows_head_start
            && self.head_start_rtt(&peer, pair).is_some()
        {
            self.env.push(Output::ChannelRequested { peer, pair, channel });
        }
    }
}
