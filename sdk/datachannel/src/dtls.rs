//! A DTLS session that authenticates its peer by the fingerprint of its certificate.
//!
//! The node is the client. It prefers DTLS 1.3, and falls back to DTLS 1.2 for older browsers.

mod provider;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use dimpl::{Config, Dtls, DtlsCertificate, Output, UnexpectedMessageError};

use crate::error::{CloseReason, SetupError};
use crate::identity::fingerprint;

/// Longer datagrams are dropped. Browsers stay well below the size of an Ethernet frame.
const MAX_DATAGRAM_LEN: usize = 1_500;
/// The most that a peer may send before its certificate is complete. Browsers need about 1 KiB.
const MAX_HANDSHAKE_LEN: usize = 64 << 10;
/// The first retransmission timeout. Flights are small, so a needless repetition costs little.
const FIRST_RETRANSMISSION: Duration = Duration::from_millis(200);
/// With exponential backoff, this many retransmissions outlast the channel's own timeout.
const MAX_RETRANSMISSIONS: usize = 10;
/// ChaCha20-Poly1305 needs no key update before record numbers run out (RFC 8446, section 5.5).
const RECORDS_PER_KEY: u64 = 1 << 47;

/// Returns whether a datagram starts with a DTLS record (RFC 7983).
#[must_use]
pub const fn is_dtls(datagram: &[u8]) -> bool {
    matches!(datagram, [20..=63, ..])
}

/// Returns the configuration, which is shared because building it runs dimpl's self-tests.
pub(crate) fn config() -> Result<Arc<Config>, SetupError> {
    static CONFIG: LazyLock<Result<Arc<Config>, SetupError>> = LazyLock::new(|| {
        let builder = Config::builder()
            .with_crypto_provider(provider::PROVIDER.clone())
            .use_server_cookie(false)
            .flight_start_rto(FIRST_RETRANSMISSION)
            .flight_retries(MAX_RETRANSMISSIONS)
            .aead_encryption_limit(RECORDS_PER_KEY);
        builder.build().map(Arc::new).map_err(SetupError::crypto)
    });
    CONFIG.clone()
}

pub(crate) enum Event {
    /// A datagram for the peer.
    Transmit(Vec<u8>),
    /// Application data from the authenticated peer.
    Plaintext(Vec<u8>),
}

pub(crate) struct Session {
    dtls: Dtls,
    peer_fingerprint: [u8; 32],
    is_peer_verified: bool,
    buffer: Vec<u8>,
    deadline: Option<Instant>,
}

impl Session {
    /// Creates a client. Its handshake starts with the first call of [`Self::handle_timeout`].
    pub(crate) fn client(
        now: Instant,
        certificate: DtlsCertificate,
        peer_fingerprint: [u8; 32],
    ) -> Result<Self, SetupError> {
        let mut dtls = Dtls::new_auto(config()?, certificate, now);
        dtls.set_active(true);
        Ok(Self::new(dtls, peer_fingerprint))
    }

    pub(crate) fn new(dtls: Dtls, peer_fingerprint: [u8; 32]) -> Self {
        Self {
            dtls,
            peer_fingerprint,
            is_peer_verified: false,
            buffer: vec![0; MAX_DATAGRAM_LEN],
            deadline: None,
        }
    }

    pub(crate) fn handle(&mut self, now: Instant, datagram: &[u8]) -> Result<(), CloseReason> {
        if datagram.len() > MAX_DATAGRAM_LEN {
            return Ok(());
        }

        // dimpl panics if the peer's certificate does not fit into the output buffer. A certificate
        // cannot be longer than the datagrams that have carried it.
        if !self.is_peer_verified {
            let len = self.buffer.len() + datagram.len();
            if len > MAX_HANDSHAKE_LEN {
                return Err(failure("the page's handshake is too long"));
            }
            self.buffer.resize(len, 0);
        }

        self.handle_timeout(now)?;

        // A bug in the handshake parser must not take down the task that reads the node's socket.
        // The session is not used again after an error.
        let handled = catch_unwind(AssertUnwindSafe(|| self.dtls.handle_packet(datagram)));
        match handled.map_err(|_| failure("the DTLS library panicked"))? {
            // The datagram with the ServerHello was lost or overtaken, and will be retransmitted.
            Err(dimpl::Error::UnexpectedMessage(UnexpectedMessageError::UnrecognizedAutoServerResponse)) => {
                Ok(())
            }
            result => result.map_err(failure),
        }
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) -> Result<(), CloseReason> {
        self.dtls.handle_timeout(now).map_err(failure)
    }

    pub(crate) const fn poll_timeout(&self) -> Option<Instant> {
        self.deadline
    }

    pub(crate) fn send(&mut self, plaintext: &[u8]) -> Result<(), CloseReason> {
        self.dtls.send_application_data(plaintext).map_err(failure)?;
        Ok(())
    }

    /// Queues `close_notify` if the handshake is complete.
    pub(crate) fn close(&mut self) -> Result<(), CloseReason> {
        self.dtls.close().map_err(failure)
    }

    pub(crate) fn poll_event(&mut self) -> Result<Option<Event>, CloseReason> {
        loop {
            match self.dtls.poll_output(&mut self.buffer) {
                Output::Packet(datagram) => return Ok(Some(Event::Transmit(datagram.to_vec()))),
                Output::PeerCert(certificate) if fingerprint(certificate) == self.peer_fingerprint => {
                    self.is_peer_verified = true;
                }
                Output::ApplicationData(data) if self.is_peer_verified => {
                    return Ok(Some(Event::Plaintext(data.to_vec())));
                }
                Output::PeerCert(_) | Output::ApplicationData(_) => {
                    return Err(CloseReason::WrongCertificate);
                }
                Output::BufferTooSmall { needed } => self.buffer.resize(needed, 0),
                Output::CloseNotify => return Err(CloseReason::Remote),
                Output::Timeout(deadline) => {
                    self.deadline = Some(deadline);
                    return Ok(None);
                }
                _ => {}
            }
        }
    }
}

fn failure(error: impl std::fmt::Display) -> CloseReason {
    CloseReason::Dtls(error.to_string())
}
