//! The transport settings of a connection, which depend on the path on which it starts.

use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::NodeId;
use quinn::{MtuDiscoveryConfig, TransportConfig, VarInt};

use super::flow::{BASE_STREAM_WINDOW, INITIAL_STREAMS, INITIAL_WINDOW};
use super::{DATAGRAM_BUFFER_LEN, QuicLimits, congestion};
use crate::socket::jumbo::{BASE_PACKET_LEN, JUMBO_PACKET_LEN};
use crate::socket::paths::PathTable;

/// The widest window of a stream on a long path.
const LONG_PATH_STREAM_WINDOW: u32 = 8 << 20;
/// Up to this round-trip time, the base window allows more than 700 Mbit/s.
const MAX_SHORT_PATH_RTT: Duration = Duration::from_millis(20);

/// A packet counts as lost when a later one is acknowledged and it is this many round trips old, within RACK's range (RFC 8985, section 3.3.2). QUIC's
/// other rule, three later packets, takes the reordering of mobile and bonded lines for congestion.
pub(super) const LOSS_TIME_THRESHOLD: f32 = 1.5;
const LOSS_PACKET_THRESHOLD: u32 = 256;

/// The unacknowledged bytes that a connection may hold in addition to one stream's window, so that
/// a single transfer does not block writes to other streams.
const EXTRA_SEND_WINDOW: u32 = 6 << 20;

/// The properties of a path that determine the settings of connections that start on it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct PathProfile {
    is_jumbo: bool,
    is_short: bool,
}

impl PathProfile {
    pub(super) fn of(paths: &PathTable, peer: &NodeId) -> Self {
        let is_short = paths.rtt(peer).is_some_and(|rtt| rtt <= MAX_SHORT_PATH_RTT);
        Self { is_jumbo: paths.is_jumbo(peer), is_short }
    }

    const fn stream_window(self) -> u32 {
        if self.is_short { BASE_STREAM_WINDOW } else { LONG_PATH_STREAM_WINDOW }
    }
}

/// The limits on the streams that a peer sends.
#[derive(Debug, Clone, Copy)]
pub(super) struct StreamLimits {
    pub(super) window: u32,
    pub(super) count: u32,
}

impl StreamLimits {
    pub(super) fn new(limits: QuicLimits, path: PathProfile) -> Self {
        Self {
            window: path.stream_window().min(limits.receive.max_stream_window()),
            // quinn returns the credit for closed streams in batches of an eighth of the limit.
            // Without this margin, a peer could be blocked forever with fewer streams open.
            count: limits.max_streams + limits.max_streams / 7,
        }
    }
}

/// The shorter idle timeout of both sides counts (RFC 9000, section 10.1).
pub(super) fn transport_config(
    idle_timeout: Duration,
    streams: StreamLimits,
    path: PathProfile,
) -> TransportConfig {
    // quinn only announces a higher limit if the difference is large.
    let max_streams = if streams.count > 2 * INITIAL_STREAMS { INITIAL_STREAMS } else { streams.count };

    let mut config = TransportConfig::default();
    let idle_ms = u32::try_from(idle_timeout.as_millis()).unwrap_or(u32::MAX);
    config
        .initial_mtu(BASE_PACKET_LEN)
        .min_mtu(BASE_PACKET_LEN)
        .mtu_discovery_config(path.is_jumbo.then(jumbo_discovery))
        .max_idle_timeout(Some(VarInt::from_u32(idle_ms).into()))
        .congestion_controller_factory(Arc::new(congestion::Factory))
        .time_threshold(LOSS_TIME_THRESHOLD)
        .packet_threshold(LOSS_PACKET_THRESHOLD)
        .max_concurrent_bidi_streams(max_streams.into())
        .max_concurrent_uni_streams(max_streams.into())
        .stream_receive_window(streams.window.into())
        .receive_window(VarInt::from_u64(INITIAL_WINDOW).unwrap_or(VarInt::MAX))
        .send_window((path.stream_window() + EXTRA_SEND_WINDOW).into())
        .datagram_receive_buffer_size(Some(DATAGRAM_BUFFER_LEN))
        .datagram_send_buffer_size(DATAGRAM_BUFFER_LEN);
    config
}

/// Probes for one length only. Peers of earlier releases announce a lower limit, so they get no probe.
fn jumbo_discovery() -> MtuDiscoveryConfig {
    let mut config = MtuDiscoveryConfig::default();
    config.upper_bound(JUMBO_PACKET_LEN).minimum_change(JUMBO_PACKET_LEN - BASE_PACKET_LEN);
    config
}
