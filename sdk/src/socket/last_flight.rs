//! Keeps the packet that completes a client's handshake, so that it can be sent again.
//!
//! The client counts as connected as soon as it has sent this packet, but the peer ignores all data
//! until the packet arrives. QUIC only retransmits it on a timer that doubles during an outage, and
//! no probe can speed that up, because the peer ignores those too. Sending a copy is harmless,
//! because the peer discards duplicates (RFC 9000, section 12.3).

use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use quinn::AsyncUdpSocket;
use quinn::udp::Transmit;

use super::long_header::{HANDSHAKE, packet_type, split_first};

/// The length of the TLS messages in the flight: a raw public key, its signature and `Finished`.
/// Shorter packets only contain acknowledgments or probes.
const MIN_FLIGHT_LEN: usize = 165;

tokio::task_local! {
    static CURRENT: Option<Arc<LastFlight>>;
}

/// The last flight of one connection.
#[derive(Debug, Default)]
pub(crate) struct LastFlight(Mutex<Vec<u8>>);

impl LastFlight {
    /// Records the last flight of the connection that `connect` starts.
    pub(crate) fn record<T>(connect: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(Some(Arc::default()), connect)
    }

    /// Returns the recording, if the caller is [`Self::record`]'s closure or its connection's task.
    pub(crate) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(Clone::clone).ok().flatten()
    }

    /// Sends a copy of the flight.
    pub(crate) fn repeat(&self, socket: &impl AsyncUdpSocket, destination: SocketAddr) {
        let packet = self.0.lock().clone();
        let transmit =
            Transmit { destination, ecn: None, contents: &packet, segment_size: None, src_ip: None };

        if !packet.is_empty() {
            // A full socket is one more loss.
            let _ = socket.try_send(&transmit);
        }
    }

    /// Frees the flight after the peer has confirmed the handshake.
    pub(crate) fn discard(&self) {
        *self.0.lock() = Vec::new();
    }
}

/// Continues the caller's recording in a new task.
pub(super) fn inherit(task: impl Future<Output = ()>) -> impl Future<Output = ()> {
    CURRENT.scope(LastFlight::current(), task)
}

/// Keeps the flight if it is part of a transmit of the current task.
pub(super) fn note(transmit: &Transmit<'_>) {
    let mut rest = transmit.contents;

    while let Some((packet, next)) = split_first(rest) {
        if packet_type(packet) == Some(HANDSHAKE)
            && packet.len() >= MIN_FLIGHT_LEN
            && let Some(flight) = LastFlight::current()
        {
            *flight.0.lock() = packet.to_vec();
        }
        rest = next;
    }
}
