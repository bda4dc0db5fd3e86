//! The reasons why a channel cannot be created, or has closed.

use thiserror::Error;

/// The error returned when an identity or a channel cannot be created.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SetupError {
    /// The page's username fragment or password is not valid (RFC 8839, section 5.4).
    #[error("the page sent invalid ICE credentials; it must use those of the browser's offer")]
    InvalidCredentials,
    /// The system's random source or the cryptography library failed.
    #[error("cannot set up encryption for the data channel: {0}")]
    Crypto(String),
}

impl SetupError {
    pub(crate) fn crypto(error: impl std::fmt::Display) -> Self {
        Self::Crypto(error.to_string())
    }
}

/// The reason why a channel has closed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CloseReason {
    /// [`Channel::close`](crate::Channel::close) was called.
    #[error("this node closed the data channel")]
    Local,
    /// The page closed the channel or its peer connection.
    #[error("the page closed the data channel")]
    Remote,
    /// The handshakes did not complete in time.
    #[error("the data channel did not open in time; a NAT or firewall probably blocks it")]
    OpenTimeout,
    /// The page stopped responding to checks (RFC 7675).
    #[error("the page stopped responding on the data channel")]
    ConsentExpired,
    /// The DTLS peer is not the one that the page announced.
    #[error("the page's DTLS certificate does not match the fingerprint that it sent")]
    WrongCertificate,
    /// DTLS reported a fatal error.
    #[error("DTLS failed on the data channel: {0}")]
    Dtls(String),
}
