//! Tracks the reverse proxies that are trusted to report client addresses (`--trusted-proxy`).
//!
//! Forgetting to list a proxy is a common mistake that makes all of its clients appear to come from
//! the proxy's address. To catch this, the server logs a warning the first time it sees an unlisted
//! proxy on a private network. There is no warning for public addresses, since anyone on the
//! internet could pose as a proxy.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use meetpoint_proto::{AddressClass, addr};
use meetpoint_relay::proxy_protocol;
use meetpoint_turn::Cidr;
use tokio::net::TcpStream;
use tracing::warn;

use crate::net::hop::{Hop, Hops};
use crate::types::warning::Warning;
use crate::util::last_seen::LastSeen;

/// The networks of the trusted proxies.
pub(crate) struct TrustedProxies {
    blocks: Vec<Cidr>,
    /// The most recent proxy that was seen and is not trusted.
    unnamed: LastSeen<IpAddr>,
    hops: Hops,
}

impl TrustedProxies {
    pub(crate) fn new(blocks: Vec<Cidr>) -> Self {
        Self { blocks, unnamed: LastSeen::default(), hops: Hops::default() }
    }

    /// Whether this address belongs to a trusted proxy.
    pub(crate) fn has(&self, ip: IpAddr) -> bool {
        let ip = ip.to_canonical();
        self.blocks.iter().any(|block| block.contains(ip))
    }

    /// Returns the hop for a new connection from `ip`, if that is a trusted proxy.
    pub(crate) fn hop(&self, ip: IpAddr) -> Option<Hop> {
        self.has(ip).then(|| self.hops.get(ip.to_canonical()))
    }

    /// The client's address of a connection from `peer`, from its header of the PROXY protocol if it has one. Such a header from anybody
    /// but a trusted proxy is an error.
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

    /// Records that a peer at this address acts as a proxy, but is not trusted.
    pub(crate) fn note_unnamed(&self, ip: IpAddr) {
        let ip = ip.to_canonical();
        let is_near = matches!(addr::classify(ip), AddressClass::Loopback | AddressClass::Private);
        if is_near && self.unnamed.record(Instant::now(), ip) {
            let warning = Warning::UnnamedProxy(ip);
            warn!(code = warning.code(), "{warning}");
        }
    }

    /// The warning about an untrusted proxy, if one was seen recently.
    pub(crate) fn warning(&self) -> Option<Warning> {
        self.unnamed.get(Instant::now()).map(Warning::UnnamedProxy)
    }
}
