//! Wrappers that connect a TLS session and its keys to its [`Abort`], its [`Flow`] and its
//! [`LastFlight`].
//!
//! All cryptography is left to the wrapped types.

use std::any::Any;
use std::sync::Arc;

use bytes::BytesMut;
use quinn::crypto::rustls::{HandshakeData, QuicClientConfig, QuicServerConfig};
use quinn::crypto::{
    ClientConfig, CryptoError, ExportKeyingMaterialError, HeaderKey, KeyPair, Keys, PacketKey, ServerConfig,
    Session, UnsupportedVersion,
};
use quinn::{ConnectError, Connection, ConnectionId, Side};
use quinn_proto::TransportError;
use quinn_proto::transport_parameters::TransportParameters;

use super::abort::Abort;
use super::flow::{BASE_STREAM_WINDOW, Flow, lower_stream_windows};
use super::last_flight::LastFlight;
use super::transport::StreamLimits;

/// The bit of a packet's first byte that marks a long header. Only the handshake uses those.
const LONG_HEADER: u8 = 0x80;

/// A TLS configuration for connections whose packets the node observes.
pub(super) struct Observed<C> {
    pub(super) tls: Arc<C>,
    pub(super) streams: StreamLimits,
}

/// The handshake data of such a connection.
pub(crate) struct SessionInfo {
    /// The negotiated ALPN identifier.
    pub(crate) protocol: Vec<u8>,
    pub(super) abort: Arc<Abort>,
    pub(super) flow: Arc<Flow>,
    /// Set on the side that has opened the connection.
    pub(super) last_flight: Option<Arc<LastFlight>>,
}

impl SessionInfo {
    pub(crate) fn of(connection: &Connection) -> Option<Box<Self>> {
        connection.handshake_data()?.downcast().ok()
    }
}

impl ClientConfig for Observed<QuicClientConfig> {
    fn start_session(
        self: Arc<Self>,
        version: u32,
        server_name: &str,
        params: &TransportParameters,
    ) -> Result<Box<dyn Session>, ConnectError> {
        let tls =
            Arc::clone(&self.tls).start_session(version, server_name, &announced(params, Side::Client))?;
        Ok(Box::new(ObservedSession::new(tls, self.streams, Side::Client)))
    }
}

impl ServerConfig for Observed<QuicServerConfig> {
    fn initial_keys(&self, version: u32, id: &ConnectionId) -> Result<Keys, UnsupportedVersion> {
        self.tls.initial_keys(version, id)
    }

    fn retry_tag(&self, version: u32, id: &ConnectionId, packet: &[u8]) -> [u8; 16] {
        self.tls.retry_tag(version, id, packet)
    }

    fn start_session(self: Arc<Self>, version: u32, params: &TransportParameters) -> Box<dyn Session> {
        let tls = Arc::clone(&self.tls).start_session(version, &announced(params, Side::Server));
        Box::new(ObservedSession::new(tls, self.streams, Side::Server))
    }
}

/// Returns the transport parameters that the peer receives.
fn announced(params: &TransportParameters, side: Side) -> TransportParameters {
    lower_stream_windows(params, side, BASE_STREAM_WINDOW).unwrap_or(*params)
}

struct ObservedSession {
    tls: Box<dyn Session>,
    abort: Arc<Abort>,
    flow: Arc<Flow>,
    last_flight: Option<Arc<LastFlight>>,
}

impl ObservedSession {
    fn new(tls: Box<dyn Session>, streams: StreamLimits, side: Side) -> Self {
        Self {
            tls,
            abort: Arc::default(),
            flow: Arc::new(Flow::new(streams.window, streams.count)),
            last_flight: side.is_client().then(Arc::default),
        }
    }

    fn observe(&self, keys: KeyPair<Box<dyn PacketKey>>) -> KeyPair<Box<dyn PacketKey>> {
        let wrap = |key| {
            Box::new(ObservedKey {
                key: Arc::from(key),
                abort: Arc::clone(&self.abort),
                flow: Arc::clone(&self.flow),
                last_flight: self.last_flight.clone(),
            })
        };
        KeyPair { local: wrap(keys.local), remote: wrap(keys.remote) }
    }
}

impl Session for ObservedSession {
    fn handshake_data(&self) -> Option<Box<dyn Any>> {
        let protocol = self.tls.handshake_data()?.downcast::<HandshakeData>().ok()?.protocol;
        Some(Box::new(SessionInfo {
            protocol: protocol.unwrap_or_default(),
            abort: Arc::clone(&self.abort),
            flow: Arc::clone(&self.flow),
            last_flight: self.last_flight.clone(),
        }))
    }

    fn read_handshake(&mut self, buf: &[u8]) -> Result<bool, TransportError> {
        self.abort.on_crypto_frame()?;
        self.tls.read_handshake(buf)
    }

    fn write_handshake(&mut self, buf: &mut Vec<u8>) -> Option<Keys> {
        let Keys { header, packet } = self.tls.write_handshake(buf)?;
        let remote = Arc::from(header.remote);
        let earlier_key = self.abort.header_key.lock().replace(Arc::clone(&remote));

        // The first keys are those of the Handshake packets.
        let local = match &self.last_flight {
            Some(flight) if earlier_key.is_none() => flight.observe(header.local),
            _ => header.local,
        };

        let header = KeyPair { local, remote: Box::new(SharedHeaderKey(remote)) };
        Some(Keys { header, packet: self.observe(packet) })
    }

    fn next_1rtt_keys(&mut self) -> Option<KeyPair<Box<dyn PacketKey>>> {
        self.tls.next_1rtt_keys().map(|keys| self.observe(keys))
    }

    fn initial_keys(&self, id: &ConnectionId, side: Side) -> Keys {
        self.tls.initial_keys(id, side)
    }

    fn peer_identity(&self) -> Option<Box<dyn Any>> {
        self.tls.peer_identity()
    }

    fn early_crypto(&self) -> Option<(Box<dyn HeaderKey>, Box<dyn PacketKey>)> {
        self.tls.early_crypto()
    }

    fn early_data_accepted(&self) -> Option<bool> {
        self.tls.early_data_accepted()
    }

    fn is_handshaking(&self) -> bool {
        self.tls.is_handshaking()
    }

    fn transport_parameters(&self) -> Result<Option<TransportParameters>, TransportError> {
        self.tls.transport_parameters()
    }

    fn is_valid_retry(&self, id: &ConnectionId, header: &[u8], payload: &[u8]) -> bool {
        self.tls.is_valid_retry(id, header, payload)
    }

    fn export_keying_material(
        &self,
        output: &mut [u8],
        label: &[u8],
        context: &[u8],
    ) -> Result<(), ExportKeyingMaterialError> {
        self.tls.export_keying_material(output, label, context)
    }
}

struct ObservedKey {
    key: Arc<dyn PacketKey>,
    abort: Arc<Abort>,
    flow: Arc<Flow>,
    last_flight: Option<Arc<LastFlight>>,
}

impl PacketKey for ObservedKey {
    fn encrypt(&self, number: u64, packet: &mut [u8], header_len: usize) {
        let tag_offset = packet.len() - self.tag_len();
        let (header, frames) = packet[..tag_offset].split_at_mut(header_len);
        if is_short(header) {
            self.flow.on_send(frames);
            self.abort.on_send(frames);
        } else if let Some(flight) = &self.last_flight {
            flight.on_send(frames);
        }

        self.key.encrypt(number, packet, header_len);
    }

    fn decrypt(&self, number: u64, header: &[u8], payload: &mut BytesMut) -> Result<(), CryptoError> {
        self.key.decrypt(number, header, payload)?;
        if !is_short(header) {
            return Ok(());
        }

        // quinn does not acknowledge a packet that it cannot decrypt.
        if !self.flow.on_received(payload) {
            return Err(CryptoError);
        }

        self.abort.on_received(number, header, &self.key);
        Ok(())
    }

    fn tag_len(&self) -> usize {
        self.key.tag_len()
    }

    fn confidentiality_limit(&self) -> u64 {
        self.key.confidentiality_limit()
    }

    fn integrity_limit(&self) -> u64 {
        self.key.integrity_limit()
    }
}

fn is_short(header: &[u8]) -> bool {
    header.first().is_some_and(|first| first & LONG_HEADER == 0)
}

struct SharedHeaderKey(Arc<dyn HeaderKey>);

impl HeaderKey for SharedHeaderKey {
    fn decrypt(&self, number_offset: usize, packet: &mut [u8]) {
        self.0.decrypt(number_offset, packet);
    }

    fn encrypt(&self, number_offset: usize, packet: &mut [u8]) {
        self.0.encrypt(number_offset, packet);
    }

    fn sample_size(&self) -> usize {
        self.0.sample_size()
    }
}
