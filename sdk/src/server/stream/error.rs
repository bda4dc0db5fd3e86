//! Errors that can occur while connecting to a server.

use std::io;
use std::net::SocketAddr;

use meetpoint_proto::id::Fingerprint;
use thiserror::Error;
#[cfg(not(target_family = "wasm"))]
use tokio_tungstenite::tungstenite;

use super::OPEN_TIMEOUT;
use crate::network::egress::Blocked;
use crate::server::tls::Pins;
use crate::server::url::ServerUrl;

/// Where the server's control channel is.
pub(crate) const CONTROL_PATH: &str = "/v1/control";

/// The stage at which an attempt to connect to a server timed out.
///
/// See [`OpenError::TimedOut`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum OpenStage {
    /// Resolving the host name.
    Resolve,
    /// Establishing the TCP connection.
    Connect,
    /// Performing the TLS handshake.
    Tls,
    /// Upgrading the connection to a WebSocket.
    Upgrade,
}

impl std::fmt::Display for OpenStage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Resolve => {
                "the DNS lookup did not complete; check the host name and this machine's DNS settings"
            }
            Self::Connect => {
                "could not establish a TCP connection; check the address, port and firewall, and \
                 set HTTPS_PROXY if this network requires a proxy"
            }
            Self::Tls => {
                "the server accepted the connection, but the TLS handshake did not complete; check \
                 the port. If you are connecting through a seed, make sure the cluster's home \
                 server is running"
            }
            Self::Upgrade => {
                "the server accepted the connection, but the WebSocket upgrade did not complete; \
                 check the port and any proxy in front of the server"
            }
        })
    }
}

/// An error that occurred while connecting to a server.
///
/// A failed attempt leaves no connection open.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The server's host name could not be resolved.
    #[error("failed to resolve {host}: {source}; check the host name and this machine's DNS settings")]
    Resolve {
        /// The host name that was looked up.
        host: String,
        /// The error returned by the resolver.
        r#source: io::Error,
    },
    /// The node requires a PRIVATE cluster, but the server is outside the private network.
    ///
    /// This is also returned if resolving the server's host name would require a name server
    /// outside the private network. In both cases, nothing was sent.
    #[error("refusing to connect to {server}: {source}")]
    Sealed {
        /// The URL of the server.
        server: ServerUrl,
        /// The reason why the traffic was blocked.
        r#source: Blocked,
    },
    /// The connection would have used plain HTTP to another machine, which was not allowed.
    #[error(
        "refusing plain HTTP to {remote} because it is a remote host; use an https:// URL, specify \
         the server's fingerprint (with --fingerprint or a join token), or explicitly allow plain HTTP"
    )]
    PlainRefused {
        /// The server address that is not on this machine.
        remote: SocketAddr,
    },
    /// A TCP connection could not be established to any of the server's addresses.
    #[error("failed to connect to {server}: {source}; {}", connect_advice(server))]
    Connect {
        /// The URL of the server.
        server: ServerUrl,
        /// The error for the last address that was tried.
        r#source: io::Error,
    },
    /// A tunnel to the server could not be established through the proxy.
    #[error("failed to connect to {server}: {source}")]
    Proxy {
        /// The URL of the server.
        server: ServerUrl,
        /// The underlying error, which identifies the proxy and describes the failure.
        r#source: io::Error,
    },
    /// The server is IPv4-only, this machine is IPv6-only, and the server could not be reached
    /// through NAT64.
    #[error(
        "failed to connect to {server}: this machine has no IPv4 connectivity and could not reach the server \
         through NAT64; give the server an IPv6 address"
    )]
    NoIpv4 {
        /// The URL of the server.
        server: ServerUrl,
    },
    /// A captive portal is intercepting connections until the user signs in to the network.
    #[error(
        "a captive portal appears to be intercepting connections to {server}; open {page} in a browser to \
         sign in"
    )]
    CaptivePortal {
        /// The URL of the server.
        server: ServerUrl,
        /// The URL of the portal's sign-in page, as reported by the network.
        page: String,
    },
    /// The server is a seed that cannot forward the connection, because it is not connected to its
    /// home server.
    #[error(
        "the seed {server} is running but is not connected to its home server. The home server is \
         either offline or unable to reach the seed; run `meetpoint seeds list` on the home \
         server"
    )]
    HomeOffline {
        /// The URL of the seed.
        server: ServerUrl,
    },
    /// The connection was not established within 10 seconds.
    #[error("connection to {server} timed out after {} s: {stage}", OPEN_TIMEOUT.as_secs())]
    TimedOut {
        /// The URL of the server.
        server: ServerUrl,
        /// The stage that was in progress when the timeout expired.
        stage: OpenStage,
    },
    /// The host's key does not match any pinned fingerprint. Either its certificate is not trusted,
    /// or the pinned server has not confirmed that the host belongs to it.
    #[error(
        "the server's certificate does not match the token's fingerprint (expected {expected}, found \
         {found}): {}",
        mismatch_hint(expected)
    )]
    PinMismatch {
        /// The pinned fingerprints, from the join token and any other configuration.
        expected: Pins,
        /// The fingerprint of the key that the server presented.
        found: Fingerprint,
    },
    /// The server's certificate is not trusted by the system's root certificates, and no
    /// fingerprint was pinned.
    #[error(
        "the certificate of {server} is not trusted: {}; specify the fingerprint that `meetpoint \
         status` shows on the server (--fingerprint, or `fingerprint` in the SDK), use a join token \
         that includes it, or install a valid certificate for that name on the server",
        certificate_fault(.source)
    )]
    Untrusted {
        /// The URL of the server.
        server: ServerUrl,
        /// The reason why the certificate was rejected.
        r#source: rustls::Error,
    },
    /// The node authenticates servers using the cluster secret, and the server's secret does not
    /// match the node's.
    #[error(
        "cluster secret mismatch: {server} could not prove that it knows the cluster secret. Check \
         that the node and the server use the same secret and cluster name (case-sensitive). If \
         both match, a TLS-terminating proxy or an attacker is intercepting the connection. No \
         credentials were disclosed"
    )]
    SecretDiffers {
        /// The URL of the server.
        server: ServerUrl,
    },
    /// The node authenticates servers using the cluster secret, and the server did not provide a
    /// proof that it knows the secret.
    ///
    /// The server may be running an older Meetpoint version, or may not be the intended server.
    #[error(
        "{server} did not prove that it knows the cluster secret, and its certificate is not \
         trusted. Either it is running an older version of Meetpoint or it is not the server you \
         intended to reach. For an older version, upgrade the server or use a join token, which \
         includes the server's fingerprint. No credentials were disclosed"
    )]
    SecretUnproven {
        /// The URL of the server.
        server: ServerUrl,
    },
    /// The TLS handshake failed for a reason other than an untrusted certificate.
    #[error("TLS handshake with {server} failed: {source}; {}", tls_hint(.source))]
    Tls {
        /// The URL of the server.
        server: ServerUrl,
        /// The underlying TLS or I/O error.
        r#source: io::Error,
    },
    /// The server responded with an unexpected HTTP status instead of opening the control channel.
    #[error("{server} returned HTTP {status} for {CONTROL_PATH}: {}", status_hint(*status))]
    Status {
        /// The URL of the server.
        server: ServerUrl,
        /// The HTTP status code of the response.
        status: u16,
    },
    /// The WebSocket handshake failed, for example because the response was not valid HTTP.
    #[cfg(not(target_family = "wasm"))]
    #[error(
        "failed to open a WebSocket to {server}: {source}; check that a Meetpoint server is running at that \
         address"
    )]
    Upgrade {
        /// The URL of the server.
        server: ServerUrl,
        /// The underlying WebSocket error.
        r#source: Box<tungstenite::Error>,
    },
    /// A page's WebSocket did not open. Browsers do not reveal the cause.
    #[cfg(target_family = "wasm")]
    #[error("failed to open a WebSocket to {server}: {hint}")]
    Upgrade {
        /// The URL of the server.
        server: ServerUrl,
        /// The likely causes, and how to find the actual one.
        hint: String,
    },
    /// A page is not allowed to connect to this URL.
    #[error("cannot connect to {server}: {reason}")]
    Forbidden {
        /// The URL of the server.
        server: ServerUrl,
        /// The rule that prevents the connection, and how to satisfy it.
        reason: String,
    },
}

fn connect_advice(server: &ServerUrl) -> &'static str {
    if server.is_loopback() {
        "check that the server is running, or start one for development with `meetpoint serve --dev`"
    } else {
        "check that the server is running and that no firewall blocks it"
    }
}

impl OpenError {
    /// Waiting does not help: the user has to do something.
    pub(crate) fn is_permanent(&self) -> bool {
        matches!(
            self,
            Self::Sealed { .. }
                | Self::PlainRefused { .. }
                | Self::Forbidden { .. }
                | Self::PinMismatch { .. }
                | Self::Untrusted { .. }
                | Self::SecretDiffers { .. }
                | Self::SecretUnproven { .. }
        )
    }

    /// Returns whether the server is overloaded, and relies on the node to back off.
    pub(crate) fn is_overload(&self) -> bool {
        let Self::Tls { source, .. } = self else { return false };
        matches!(
            source.get_ref().and_then(|inner| inner.downcast_ref()),
            Some(rustls::Error::AlertReceived(rustls::AlertDescription::UserCanceled))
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
            | Self::HomeOffline { .. } => true,
            Self::Tls { .. } => !self.is_overload(),
            // A page cannot tell whether anything has responded.
            Self::Upgrade { .. } => !cfg!(target_family = "wasm"),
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
            _ => self.is_permanent(),
        }
    }
}

fn mismatch_hint(pins: &Pins) -> String {
    const HINT: &str = "the token may be for a different server, the server's key may have \
                        changed, or the connection may have been intercepted; get a new token from \
                        the operator. If you specified a fingerprint, compare it with the one that \
                        `meetpoint status` shows on the server";
    if let Some(reason) = pins.unproven {
        return reason.to_string();
    }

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
            "the response is not TLS; check that TLS is enabled on this port"
        }
        Some(rustls::Error::AlertReceived(rustls::AlertDescription::UserCanceled)) => {
            "the server is overloaded, or a seed has reached its connection limit; try again later, or \
             ask the operator to add servers or seeds"
        }
        Some(_) => "the handshake was rejected; check the logs of the server and any proxy in front of it",
        None => {
            "the connection was closed during the handshake; check the server and any proxy or seed in front of it"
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
