//! Keeps the packets that complete a client's handshake, so that they can be sent again.
//!
//! The client counts as connected as soon as it has sent these packets, but the peer ignores all
//! data until they arrive. QUIC only retransmits them on a timer that doubles during an outage, and
//! no probe can speed that up, because the peer ignores those too.
//!
//! This module only relies on the protocol. The flight consists of the client's Handshake packets
//! that contain `CRYPTO` frames (RFC 9001, section 4.1.5). A packet is complete once its header is
//! protected (section 5.4), and the peer discards duplicates (RFC 9000, section 12.3).

use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use quinn::AsyncUdpSocket;
use quinn::crypto::HeaderKey;
use quinn::udp::Transmit;

use super::flow::contains_crypto;

/// The flight contains a raw public key, its signature and `Finished`. That is less than 200 bytes,
/// but it may start at the end of a datagram. Any further packets are retransmissions.
const MAX_PACKETS: usize = 2;

/// The last flight of one connection.
#[derive(Debug, Default)]
pub(super) struct LastFlight(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    packets: Vec<Vec<u8>>,
    /// Whether the packet that is being protected belongs to the flight.
    is_recording: bool,
}

impl LastFlight {
    /// Inspects the frames of a Handshake packet before they are encrypted.
    pub(super) fn on_send(&self, frames: &[u8]) {
        let mut state = self.0.lock();
        state.is_recording = state.packets.len() < MAX_PACKETS && contains_crypto(frames);
    }

    /// Wraps the key that protects the headers of outgoing Handshake packets.
    pub(super) fn observe(self: &Arc<Self>, key: Box<dyn HeaderKey>) -> Box<dyn HeaderKey> {
        Box::new(RecordingKey { key, flight: Arc::clone(self) })
    }

    /// Sends a copy of the flight.
    pub(super) fn repeat(&self, socket: &impl AsyncUdpSocket, destination: SocketAddr) {
        for contents in &self.0.lock().packets {
            let transmit = Transmit { destination, ecn: None, contents, segment_size: None, src_ip: None };
            // A full socket is one more loss.
            let _ = socket.try_send(&transmit);
        }
    }

    /// Frees the flight after the peer has confirmed the handshake.
    pub(super) fn discard(&self) {
        *self.0.lock() = State::default();
    }
}

struct RecordingKey {
    key: Box<dyn HeaderKey>,
    flight: Arc<LastFlight>,
}

impl HeaderKey for RecordingKey {
    fn decrypt(&self, number_offset: usize, packet: &mut [u8]) {
        self.key.decrypt(number_offset, packet);
    }

    fn encrypt(&self, number_offset: usize, packet: &mut [u8]) {
        self.key.encrypt(number_offset, packet);

        let mut state = self.flight.0.lock();
        if state.is_recording {
            state.packets.push(packet.to_vec());
        }
    }

    fn sample_size(&self) -> usize {
        self.key.sample_size()
    }
}
