//! The messages in a tunnel, as JSON. A node sends all its [`Publication`]s whenever they change; the server sends an [`Outcome`] for each
//! whenever one changes.

use std::net::SocketAddr;
use std::str::FromStr;

use meetpoint_acme::CertificateStatus;
use serde::{Deserialize, Serialize};

use crate::address::Address;
use crate::guard::AccessKeys;

/// The protocol to which a node's request is upgraded (RFC 9110, section 7.8).
pub const TUNNEL_PROTOCOL: &str = "meetpoint-tunnel/1";
/// The most publications of one node.
pub const MAX_PUBLICATIONS: usize = 64;

/// The path of a node's request for its tunnel.
#[must_use]
pub fn tunnel_path(cluster: &str) -> String {
    format!("/v1/clusters/{cluster}/tunnel")
}

/// How visitors' connections reach an offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// The server ends TLS, and passes HTTP requests on.
    Https,
    /// The node ends TLS.
    Sealed,
    /// The service ends TLS.
    Passthrough,
    /// The bytes of a TCP port are passed on.
    Tcp,
}

impl Mode {
    /// The mode's word in REST and in the registry.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Https => "https",
            Self::Sealed => "sealed",
            Self::Passthrough => "passthrough",
            Self::Tcp => "tcp",
        }
    }
}

impl FromStr for Mode {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut all = [Self::Https, Self::Sealed, Self::Passthrough, Self::Tcp].into_iter();
        all.find(|mode| mode.as_str() == text)
            .ok_or("unknown publication mode: expected https, sealed, passthrough or tcp")
    }
}

/// A node's request to give one of its offers a public address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publication {
    /// The offer's name.
    pub offer: String,
    /// The address asked for; `None` for `OFFER-NODE` below the public domain.
    pub address: Option<Address>,
    /// How connections are passed on.
    pub mode: Mode,
    /// The keys for passwords and links; `None` if anybody may visit.
    pub access: Option<AccessKeys>,
    /// The `Host` that the service gets instead of the public name.
    pub host: Option<String>,
    /// The service's `HOST:PORT` at its node, by which its redirects to itself are recognized.
    pub service: Option<String>,
    /// The most requests and connections at a time; `None` for the default.
    pub max_connections: Option<u32>,
}

impl Publication {
    /// A publication that anybody may visit.
    #[must_use]
    pub fn new(offer: String, address: Option<Address>, mode: Mode) -> Self {
        Self { offer, address, mode, access: None, host: None, service: None, max_connections: None }
    }
}

/// The server's decision about a [`Publication`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// The offer's name.
    pub offer: String,
    /// The full address; `None` if the publication is refused.
    pub address: Option<Address>,
    /// The URL for visitors; `None` for a port.
    pub url: Option<String>,
    /// Whether visitors can use the address now.
    pub is_ready: bool,
    /// Why the publication is refused, or its certificate is missing.
    pub problem: Option<String>,
}

impl Outcome {
    /// This outcome of a granted address, which is ready only with its certificate.
    #[must_use]
    pub fn with_certificate(self, certificate: CertificateStatus) -> Self {
        let problem =
            certificate.error.map(|error| format!("its certificate could not be obtained: {error}"));
        Self { is_ready: certificate.is_ready, problem, ..self }
    }
}

/// The two addresses of a visitor's connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ends {
    /// The visitor's address.
    pub visitor: SocketAddr,
    /// The server's address that the visitor has connected to.
    #[serde(rename = "door")]
    pub ingress: SocketAddr,
}

impl Ends {
    /// The addresses of a connection. IPv4 addresses are unmapped, as a socket for both families reports them in IPv6 form.
    #[must_use]
    pub fn new(visitor: SocketAddr, ingress: SocketAddr) -> Self {
        let canonical = |addr: SocketAddr| SocketAddr::new(addr.ip().to_canonical(), addr.port());
        Self { visitor: canonical(visitor), ingress: canonical(ingress) }
    }
}

/// The purpose of a stream in a tunnel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Visit {
    pub(crate) offer: String,
    pub(crate) address: Address,
    pub(crate) ends: Ends,
    /// The ingress speaks HTTP/2 to the service.
    pub(crate) is_http2: bool,
}
