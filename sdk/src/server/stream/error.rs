//! Why there is no connection to a server.

use std::io;
use std::net::SocketAddr;

use meetpoint_proto::id::Fingerprint;
use thiserror::Error;
use tokio_tungstenite::tungstenite;

use super::OPEN_TIMEOUT;
use crate::network::egress::Blocked;
use crate::server::tls::Pins;
use crate::server::url::ServerUrl;

/// Where the server's control channel is.
pub(crate) const CONTROL_PATH: &str = "/v1/control";

/// The stage of an attempt to connect to a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum OpenStage {
    /// Looking the host name up.
    Resolve,
    /// Connecting by TCP.
    Connect,
    /// Shaking hands in TLS.
    Tls,
    /// Upgrading to a WebSocket.
    Upgrade,
}

impl std::fmt::Display for OpenStage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Resolve => {
                "the DNS lookup did not finish; check the host name and this machine's DNS settings"
            }
            Self::Connect => {
                "the TCP connection was not established; check the address, port and firewall, and set \
                 HTTPS_PROXY if this network requires a proxy"
            }
            Self::Tls => {
                "the server accepted the connection, but the TLS handshake did not finish; check the port \
                 and, if this is a seed, its home server"
            }
            Self::Upgrade => {
                "the server accepted the connection, but the WebSocket upgrade did not finish; check the \
                 port and any proxy in between"
            }
        })
    }
}

/// Why the control channel did not open. Nothing stays open.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The host name has no address.
    #[error("failed to resolve {host}: {source}; check the host name and this machine's DNS settings")]
    Resolve {
        /// The name.
        host: String,
        /// The resolver's error.
        r#source: io::Error,
    },
    /// The node insists on a PRIVATE cluster, and the server, or the name server that would have to be asked for it,
    /// is not in the private network. Nothing was sent.
    #[error("refusing to connect to {server}: {source}")]
    Sealed {
        /// The server.
        server: ServerUrl,
        /// The address or look-up that was blocked.
        r#source: Blocked,
    },
    /// Unprotected traffic to another machine.
    #[error(
        "refusing plain HTTP to {remote} because it is not on this machine; use an https URL or a join token \
         that includes the server's fingerprint, or explicitly allow plain HTTP"
    )]
    PlainRefused {
        /// The address.
        remote: SocketAddr,
    },
    /// No address accepted a connection.
    #[error(
        "failed to connect to {server}: {source}; check that the server is running and that no firewall \
         blocks it"
    )]
    Connect {
        /// The server.
        server: ServerUrl,
        /// The last address's error.
        r#source: io::Error,
    },
    /// The proxy gave no tunnel to the server.
    #[error("failed to connect to {server}: {source}")]
    Proxy {
        /// The server.
        server: ServerUrl,
        /// The proxy's name and its fault.
        r#source: io::Error,
    },
    /// The server has only IPv4, this machine only IPv6, and nothing translates between them.
    #[error(
        "failed to connect to {server}: this machine has no IPv4 connectivity and could not reach the server \
         through NAT64; give the server an IPv6 address"
    )]
    NoIpv4 {
        /// The server.
        server: ServerUrl,
    },
    /// The network answers requests in the server's place until the user has signed in.
    #[error(
        "a captive portal appears to be intercepting connections to {server}; open {page} in a browser to \
         sign in"
    )]
    CaptivePortal {
        /// The server.
        server: ServerUrl,
        /// The portal's page, as the network names it.
        page: String,
    },
    /// The address is that of a seed, which cannot forward the connection to its home server.
    #[error(
        "the seed {server} is running but is not connected to its home server, which is offline or cannot \
         reach the seed; run `meetpoint seeds list` on the home server"
    )]
    HomeOffline {
        /// The seed.
        server: ServerUrl,
    },
    /// Nothing happened for too long.
    #[error("connection to {server} timed out after {} s: {stage}", OPEN_TIMEOUT.as_secs())]
    TimedOut {
        /// The server.
        server: ServerUrl,
        /// The stage that timed out.
        stage: OpenStage,
    },
    /// The server is not the one that the token is for.
    #[error(
        "the server's certificate does not match the token's fingerprint (expected {expected}, found \
         {found}): {}",
        mismatch_hint(expected)
    )]
    PinMismatch {
        /// The token's fingerprint, and others that were given.
        expected: Pins,
        /// The server's.
        found: Fingerprint,
    },
    /// Nobody this machine trusts vouches for the server.
    #[error(
        "the certificate of {server} is not trusted: {}; use a join token that includes the server's \
         fingerprint, or install a valid certificate for that name on the server", certificate_fault(.source)
    )]
    Untrusted {
        /// The server.
        server: ServerUrl,
        /// The certificate's fault.
        r#source: rustls::Error,
    },
    /// The node trusts servers by the cluster secret, and the server has another one.
    #[error(
        "cluster secret mismatch: {server} could not prove that it knows this node's secret. Check that both \
         sides use the same secret and the same cluster name (case-sensitive). If they do, a TLS-terminating \
         proxy or an attacker is intercepting the connection. No credentials were disclosed"
    )]
    SecretDiffers {
        /// The server.
        server: ServerUrl,
    },
    /// The node trusts servers by the cluster secret, and the server does not answer that.
    #[error(
        "{server} did not prove that it knows the cluster secret, and its certificate is not trusted. If it \
         runs an older Meetpoint version, upgrade it or give the node a join token, which includes the \
         server's fingerprint. Otherwise, a different server is responding at this address. No credentials \
         were disclosed"
    )]
    SecretUnproven {
        /// The server.
        server: ServerUrl,
    },
    /// TLS failed in another way.
    #[error("TLS handshake with {server} failed: {source}; {}", tls_hint(.source))]
    Tls {
        /// The server.
        server: ServerUrl,
        /// The TLS error.
        r#source: io::Error,
    },
    /// An HTTP server that opens no control channel.
    #[error("{server} returned HTTP {status} for {CONTROL_PATH}: {}", status_hint(*status))]
    Status {
        /// The server.
        server: ServerUrl,
        /// The HTTP status of the answer.
        status: u16,
    },
    /// Not HTTP, or not a WebSocket.
    #[error(
        "failed to open a WebSocket to {server}: {source}; check that a Meetpoint server is running at that \
         address"
    )]
    Upgrade {
        /// The server.
        server: ServerUrl,
        /// The WebSocket error.
        r#source: Box<tungstenite::Error>,
    },
}

impl OpenError {
    /// Waiting does not help: the user has to do something.
    pub(crate) fn is_hopeless(&self) -> bool {
        matches!(
            self,
            Self::Sealed { .. }
                | Self::PlainRefused { .. }
                | Self::PinMismatch { .. }
                | Self::Untrusted { .. }
                | Self::SecretDiffers { .. }
                | Self::SecretUnproven { .. }
        )
    }

    /// Something that is not this server has answered.
    pub(crate) fn is_foreign(&self) -> bool {
        match self {
            Self::Status { status, .. } => *status < 400,
            Self::PinMismatch { .. }
            | Self::Untrusted { .. }
            | Self::SecretDiffers { .. }
            | Self::SecretUnproven { .. }
            | Self::CaptivePortal { .. }
            | Self::HomeOffline { .. }
            | Self::Tls { .. }
            | Self::Upgrade { .. } => true,
            _ => false,
        }
    }

    /// There is no Meetpoint server at this address now: the connection was refused, or something else has answered.
    pub(crate) fn is_refusal(&self) -> bool {
        match self {
            Self::Status { status, .. } => !matches!(status, 429 | 500..),
            Self::Resolve { .. }
            | Self::Proxy { .. }
            | Self::NoIpv4 { .. }
            | Self::HomeOffline { .. }
            | Self::CaptivePortal { .. }
            | Self::Connect { .. }
            | Self::Tls { .. }
            | Self::Upgrade { .. } => true,
            Self::TimedOut { .. } => false,
            _ => self.is_hopeless(),
        }
    }
}

fn mismatch_hint(pins: &Pins) -> String {
    const HINT: &str = "the token was issued for a different server or an older key, or the connection is \
                        being intercepted; get a new token from the operator";
    pins.refused_issuer
        .as_ref()
        .map_or_else(|| HINT.to_owned(), |issuer| format!("{issuer}. Otherwise, {HINT}"))
}

/// rustls would print the debug form of an error that is not its own.
fn certificate_fault(error: &rustls::Error) -> String {
    match error {
        rustls::Error::InvalidCertificate(rustls::CertificateError::Other(fault)) => fault.to_string(),
        _ => error.to_string(),
    }
}

fn tls_hint(error: &io::Error) -> &'static str {
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(rustls::Error::InvalidMessage(_)) => {
            "the response is not TLS, so check that TLS is enabled on this port"
        }
        Some(_) => "the handshake was rejected, so check the logs of the server and any proxy in front of it",
        None => {
            "the connection was closed during the handshake, so check the server and any proxy or seed in front of it"
        }
    }
}

fn status_hint(status: u16) -> &'static str {
    match status {
        429 | 503 => "the server is busy; try again later",
        500.. => "the server or a proxy in front of it failed; check their logs",
        // The server itself says so if the request that reaches it has no header `Upgrade`.
        426 => "a proxy in front of the server does not forward WebSocket upgrades",
        300..400 => {
            "the server sent a redirect, possibly from http:// to https://; use the redirect target as the \
             server URL"
        }
        _ => {
            "check that a Meetpoint server is running at that address and that any proxy in front of it \
             forwards this path"
        }
    }
}
