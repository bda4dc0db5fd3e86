//! The reverse proxies that the operator trusts (`--trusted-proxy`) to name their clients.
//!
//! A proxy that nobody has named is the usual mistake: all its clients seem to be at its address. So the operator is told of the first
//! one that shows itself from a private network; from elsewhere anybody could pretend to be one.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;

use meetpoint_proto::{AddressClass, addr};
use meetpoint_relay::proxy_protocol;
use meetpoint_turn::Cidr;
use tokio::net::TcpStream;
use tracing::warn;

use crate::warning::Warning;

/// The trusted proxies.
pub(crate) struct TrustedProxies {
    blocks: Vec<Cidr>,
    /// The first proxy that is none of them.
    unnamed: OnceLock<IpAddr>,
}

impl TrustedProxies {
    pub(crate) fn new(blocks: Vec<Cidr>) -> Self {
        Self { blocks, unnamed: OnceLock::new() }
    }

    /// Whether it is one of them.
    pub(crate) fn has(&self, ip: IpAddr) -> bool {
        let ip = ip.to_canonical();
        self.blocks.iter().any(|block| block.contains(ip))
    }

    /// The client of a connection from `peer`, as a header of the PROXY protocol names it. Such a header from anybody but a trusted proxy is
    /// an error.
    pub(crate) async fn read_client_addr(
        &self,
        stream: &mut TcpStream,
        peer: SocketAddr,
    ) -> io::Result<SocketAddr> {
        let is_trusted = self.has(peer.ip());
        let client = proxy_protocol::read_client_addr(stream, peer, is_trusted).await;
        if !is_trusted && client.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
        {
            self.note_unnamed(peer.ip());
        }
        client
    }

    /// Notes that a client at this address passes on others, and is no trusted proxy.
    pub(crate) fn note_unnamed(&self, ip: IpAddr) {
        let ip = ip.to_canonical();
        let is_near = matches!(addr::classify(ip), AddressClass::Loopback | AddressClass::Private);
        if is_near && self.unnamed.set(ip).is_ok() {
            let warning = Warning::UnnamedProxy(ip);
            warn!(code = warning.code(), "{warning}");
        }
    }

    /// What the operator has to know.
    pub(crate) fn warning(&self) -> Option<Warning> {
        self.unnamed.get().copied().map(Warning::UnnamedProxy)
    }
}
