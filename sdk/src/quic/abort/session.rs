//! Wrappers that connect a TLS session and its keys to an [`Abort`].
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

use super::Abort;

/// A TLS configuration for connections that can be aborted.
pub(in crate::quic) struct Abortable<C>(pub(in crate::quic) Arc<C>);

/// The handshake data of such a connection.
pub(crate) struct SessionInfo {
    /// The negotiated ALPN identifier.
    pub(crate) protocol: Vec<u8>,
    pub(super) abort: Arc<Abort>,
}

impl SessionInfo {
    pub(crate) fn of(connection: &Connection) -> Option<Box<Self>> {
        connection.handshake_data()?.downcast().ok()
    }
}

impl ClientConfig for Abortable<QuicClientConfig> {
    fn start_session(
        self: Arc<Self>,
        version: u32,
        server_name: &str,
        params: &TransportParameters,
    ) -> Result<Box<dyn Session>, ConnectError> {
        let tls = Arc::clone(&self.0).start_session(version, server_name, params)?;
        Ok(Box::new(AbortableSession { tls, abort: Arc::default() }))
    }
}

impl ServerConfig for Abortable<QuicServerConfig> {
    fn initial_keys(&self, version: u32, id: &ConnectionId) -> Result<Keys, UnsupportedVersion> {
        self.0.initial_keys(version, id)
    }

    fn retry_tag(&self, version: u32, id: &ConnectionId, packet: &[u8]) -> [u8; 16] {
        self.0.retry_tag(version, id, packet)
    }

    fn start_session(self: Arc<Self>, version: u32, params: &TransportParameters) -> Box<dyn Session> {
        let tls = Arc::clone(&self.0).start_session(version, params);
        Box::new(AbortableSession { tls, abort: Arc::default() })
    }
}

struct AbortableSession {
    tls: Box<dyn Session>,
    abort: Arc<Abort>,
}

impl AbortableSession {
    fn observe(&self, keys: KeyPair<Box<dyn PacketKey>>) -> KeyPair<Box<dyn PacketKey>> {
        let wrap = |key| Box::new(ObservedKey { key: Arc::from(key), abort: Arc::clone(&self.abort) });
        KeyPair { local: wrap(keys.local), remote: wrap(keys.remote) }
    }
}

impl Session for AbortableSession {
    fn handshake_data(&self) -> Option<Box<dyn Any>> {
        let protocol = self.tls.handshake_data()?.downcast::<HandshakeData>().ok()?.protocol;
        Some(Box::new(SessionInfo { protocol: protocol.unwrap_or_default(), abort: Arc::clone(&self.abort) }))
    }

    fn read_handshake(&mut self, buf: &[u8]) -> Result<bool, TransportError> {
        self.abort.on_crypto_frame()?;
        self.tls.read_handshake(buf)
    }

    fn write_handshake(&mut self, buf: &mut Vec<u8>) -> Option<Keys> {
        let Keys { header, packet } = self.tls.write_handshake(buf)?;
        let remote = Arc::from(header.remote);
        *self.abort.header_key.lock() = Some(Arc::clone(&remote));

        let header = KeyPair { local: header.local, remote: Box::new(SharedHeaderKey(remote)) };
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
}

impl PacketKey for ObservedKey {
    fn encrypt(&self, number: u64, packet: &mut [u8], header_len: usize) {
        let tag_offset = packet.len() - self.tag_len();
        let (header, frames) = packet[..tag_offset].split_at_mut(header_len);
        self.abort.on_send(header, frames);

        self.key.encrypt(number, packet, header_len);
    }

    fn decrypt(&self, number: u64, header: &[u8], payload: &mut BytesMut) -> Result<(), CryptoError> {
        self.key.decrypt(number, header, payload)?;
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
