//! Closes a connection in such a way that the errors of its streams contain the reason.
//!
//! The public API exposes quinn's stream types. After `quinn::Connection::close`, they all fail
//! with `LocallyClosed`, so an application could not tell a lost path from a revoked permission.
//! The only custom error that quinn passes on to streams is one that the TLS session returns. An
//! abort therefore has three steps, which use the wrappers in [`session`]:
//!
//! 1. The node hands quinn a *trigger*: a packet with a `CRYPTO` frame, protected as if the peer
//!    had sent it. The trigger never leaves the process.
//! 2. quinn passes the frame to the session, which fails with the reason.
//! 3. quinn's closing packet would acknowledge the trigger. Before it is encrypted, its content is
//!    replaced with the frame that `close` would have sent, so the peer sees no difference.
//!
//! This relies only on quinn's public traits and on the packet format (RFC 9000, section 17.3.1).
//! If it does not work, the connection is closed normally.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use meetpoint_io::time::timeout;
use parking_lot::Mutex;
use quinn::crypto::{HeaderKey, PacketKey};
use quinn::{Connection, ConnectionId, VarInt};
use quinn_proto::TransportError;
use quinn_proto::coding::Codec as _;

use super::close_reason::transport_code;
use super::congestion::Signals;
use super::{CLOSE_LOST, Quic, close, session};
use crate::socket::paths::SyntheticAddr;

/// A trigger is discarded if a key update overtakes it, so it is repeated.
const ATTEMPTS: usize = 5;
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(200);

/// The bits of a packet's first byte that encode the length of its number.
const NUMBER_LEN: u8 = 0x03;
/// The trigger's packet number is this far ahead, so that it is not a duplicate of a queued packet.
const NUMBER_GAP: u64 = 1 << 20;

/// A `CRYPTO` frame with one byte at offset zero (RFC 9000, section 19.6). Nodes send no TLS
/// messages after the handshake, so that offset is unused.
const CRYPTO_FRAME: [u8; 4] = [0x06, 0, 1, 0];
/// The type of an application's `CONNECTION_CLOSE` frame (RFC 9000, section 19.19).
const CLOSE_FRAME_TYPE: u8 = 0x1d;

impl Quic {
    /// Closes a connection as lost. Its streams fail with a transport error that contains `reason`.
    pub(crate) async fn abort(&self, connection: &Connection, reason: &str) {
        let peer = SyntheticAddr::from_socket_addr(connection.remote_address());
        if let Some((peer, session)) = peer.zip(session::SessionInfo::of(connection)) {
            let error = TransportError { reason: reason.to_owned(), ..transport_code(reason).into() };
            session.abort.error.get_or_init(|| error);
            Signals::of(connection).allow_closing_packet();

            for _ in 0..ATTEMPTS {
                if let Some(trigger) = session.abort.trigger() {
                    self.mux.deliver(peer, &trigger);
                }
                if timeout(ATTEMPT_TIMEOUT, connection.closed()).await.is_ok() {
                    return;
                }
            }
        }

        close(connection, CLOSE_LOST, reason);
    }
}

/// The state that the session and the keys of one connection share.
#[derive(Default)]
pub(super) struct Abort {
    /// The latest key that protects the headers of incoming packets.
    pub(super) header_key: Mutex<Option<Arc<dyn HeaderKey>>>,
    newest: Mutex<Option<Received>>,
    /// Set when the abort begins.
    error: OnceLock<TransportError>,
    /// Whether quinn has received the error. From then on, it only sends closing packets.
    is_closed: AtomicBool,
}

/// The header fields and the key of an authenticated 1-RTT packet.
struct Received {
    first_byte: u8,
    connection_id: ConnectionId,
    number: u64,
    key: Arc<dyn PacketKey>,
}

impl Abort {
    pub(super) fn on_received(&self, number: u64, header: &[u8], key: &Arc<dyn PacketKey>) {
        let Some((&first_byte, rest)) = header.split_first() else { return };
        let mut newest = self.newest.lock();
        if newest.as_ref().is_some_and(|newest| newest.number > number) {
            return;
        }

        let number_len = usize::from(first_byte & NUMBER_LEN) + 1;
        let connection_id = ConnectionId::new(&rest[..rest.len().saturating_sub(number_len)]);
        *newest = Some(Received { first_byte, connection_id, number, key: Arc::clone(key) });
    }

    /// Builds the trigger, or returns `None` if the peer has not sent a 1-RTT packet yet.
    fn trigger(&self) -> Option<Vec<u8>> {
        let newest = self.newest.lock();
        let Received { first_byte, connection_id, number, key } = newest.as_ref()?;
        let number = number + NUMBER_GAP;

        let mut packet = vec![first_byte | NUMBER_LEN];
        packet.extend_from_slice(connection_id);
        let number_offset = packet.len();
        packet.extend_from_slice(&number.to_be_bytes()[4..]);
        let header_len = packet.len();
        packet.extend_from_slice(&CRYPTO_FRAME);
        packet.resize(packet.len() + key.tag_len(), 0);

        key.encrypt(number, &mut packet, header_len);
        self.header_key.lock().as_ref()?.encrypt(number_offset, &mut packet);
        Some(packet)
    }

    /// Fails if the abort has begun.
    pub(super) fn on_crypto_frame(&self) -> Result<(), TransportError> {
        let Some(error) = self.error.get() else { return Ok(()) };
        self.is_closed.store(true, Relaxed);
        Err(error.clone())
    }

    /// Replaces the frames of a 1-RTT packet if it closes an aborted connection.
    pub(super) fn on_send(&self, frames: &mut [u8]) {
        let Some(TransportError { reason, .. }) = self.error.get() else { return };
        if !self.is_closed.load(Relaxed) {
            return;
        }

        let mut close = vec![CLOSE_FRAME_TYPE];
        CLOSE_LOST.encode(&mut close);
        VarInt::try_from(reason.len()).unwrap_or(VarInt::MAX).encode(&mut close);
        close.extend_from_slice(reason.as_bytes());

        // quinn's frame contains the same reason and is longer, unless the peer has closed too.
        if let Some((frame, padding)) = frames.split_at_mut_checked(close.len()) {
            frame.copy_from_slice(&close);
            padding.fill(0);
        }
    }
}
