//! A route tracing stub for systems that do not expose ICMP errors to unprivileged processes.

use std::io;
use std::net::{IpAddr, SocketAddr};

use crate::network::udp::UdpSocket;

/// A socket for routers' reports, of which there is none.
pub(super) enum Reports {}

impl Reports {
    pub(super) fn open(_: SocketAddr) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn socket(&self) -> &UdpSocket {
        match *self {}
    }

    pub(super) fn server(&self) -> SocketAddr {
        match *self {}
    }

    pub(super) async fn next(&self, _: &[u8]) -> Option<IpAddr> {
        match *self {}
    }
}
