//! The addresses that a server or seed listens on.

use std::net::SocketAddr;

use meetpoint_proto::wire::StunServer;

use super::Info;
use crate::net::addresses::AddressWatch;
use crate::relay::ListenAddrs;

/// The bound addresses of a single server, a replicated server or a seed.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Listening {
    /// The address for control connections and REST.
    pub http: SocketAddr,
    /// The address for other servers, if this one is replicated.
    pub raft: Option<String>,
    /// The STUN servers, as they are announced to nodes.
    pub stun: Vec<StunServer>,
    /// The addresses of STUN and TURN over TCP.
    pub stun_tcp: Vec<SocketAddr>,
    /// The addresses of STUN and TURN over TLS.
    pub stun_tls: Vec<SocketAddr>,
    /// The HTTPS address for published names.
    pub public_https: Option<SocketAddr>,
    /// The plain HTTP address for published names.
    pub public_http: Option<SocketAddr>,
}

impl Listening {
    pub(crate) fn new(http: SocketAddr, relay: &ListenAddrs, addresses: &AddressWatch) -> Self {
        Self {
            http,
            raft: None,
            stun: relay.stun_servers(addresses.now().external),
            stun_tcp: relay.tcp.clone(),
            stun_tls: relay.tls.clone(),
            public_https: None,
            public_http: None,
        }
    }
}

impl From<&Info> for Listening {
    fn from(info: &Info) -> Self {
        Self {
            http: info.http,
            raft: None,
            stun: info.stun.clone(),
            stun_tcp: info.stun_tcp.clone(),
            stun_tls: info.stun_tls.clone(),
            public_https: info.public_https,
            public_http: info.public_http,
        }
    }
}
