//! A page's access to the network.
//!
//! The browser resolves names and selects proxies without telling the page, so there is nothing to
//! filter. The builder rejects the settings that would need a filter.

use std::io;
use std::net::SocketAddr;
use std::sync::Weak;

use meetpoint_io::proxy::{InvalidProxy, Proxy};
use parking_lot::Mutex;

use super::nat64::NodeNat64;
use super::server_socket::ServerSocket;
use super::udp::{SockRef, UdpSocket};

/// The reason why outgoing traffic was blocked, which never happens in a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Blocked {}

pub(crate) fn fresh_socket(_ipv6: bool) -> io::Result<UdpSocket> {
    Err(io::ErrorKind::Unsupported.into())
}

#[derive(Debug, Default)]
pub(crate) struct Egress {
    /// This is never active, because the browser handles NAT64.
    pub(crate) nat64: NodeNat64,
    /// The socket of the current control channel.
    pub(crate) server_socket: Mutex<Weak<ServerSocket>>,
}

impl Egress {
    pub(crate) fn new(_sealed: bool) -> Self {
        Self::default()
    }

    pub(crate) fn set_proxy(&mut self, _url: &str) -> Result<(), InvalidProxy> {
        Err(InvalidProxy)
    }

    /// Returns `false`, because the browser chooses among a host's addresses.
    pub(crate) fn prefer_private(&self) -> bool {
        false
    }

    pub(crate) fn proxy_to(&self, _host: &str) -> Option<Proxy> {
        None
    }

    pub(crate) fn blocked(&self) -> u64 {
        0
    }

    pub(crate) fn check(&self, _to: SocketAddr) -> Result<(), Blocked> {
        Ok(())
    }

    pub(crate) fn send_with_ttl(
        &self,
        socket: &SockRef<'_>,
        _: SocketAddr,
        _: &[u8],
        _: Option<u8>,
    ) -> io::Result<()> {
        match **socket {}
    }
}
