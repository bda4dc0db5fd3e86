//! A UDP socket that carries a node's own traffic, either in the system or in the simulator.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use super::egress::{Egress, fresh_socket};
use super::udp::{SockRef, UdpSocket};

#[derive(Debug)]
pub(crate) enum DatagramSocket {
    System(UdpSocket),
    #[cfg(feature = "simulation")]
    Simulated(Box<dyn crate::simulation::Socket>),
}

impl DatagramSocket {
    /// Opens a socket on a port that the system chooses.
    pub(crate) fn fresh(ipv6: bool) -> io::Result<Self> {
        #[cfg(feature = "simulation")]
        if let Some(host) = crate::simulation::current_host() {
            let any = if ipv6 { SocketAddr::from(([0; 16], 0)) } else { SocketAddr::from(([0; 4], 0)) };
            return host.bind(any).map(Self::Simulated);
        }

        fresh_socket(ipv6).map(Self::System)
    }

    /// Returns the system's socket, unless this one is simulated.
    pub(crate) fn as_system(&self) -> Option<&UdpSocket> {
        match self {
            Self::System(socket) => Some(socket),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => None,
        }
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::System(socket) => socket.local_addr(),
            #[cfg(feature = "simulation")]
            Self::Simulated(socket) => Ok(socket.local_addr()),
        }
    }

    /// Sends a datagram through the egress filter, without waiting.
    pub(crate) fn send_to(
        &self,
        egress: &Egress,
        to: SocketAddr,
        bytes: &[u8],
        ttl: Option<u8>,
    ) -> io::Result<()> {
        match self {
            Self::System(socket) => egress.send_with_ttl(&SockRef::from(socket), to, bytes, ttl),
            #[cfg(feature = "simulation")]
            Self::Simulated(socket) => {
                egress.check(to)?;
                socket.send_to(bytes, to, ttl)
            }
        }
    }

    pub(crate) fn poll_recv_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::System(socket) => socket.poll_recv_ready(cx),
            #[cfg(feature = "simulation")]
            Self::Simulated(socket) => socket.poll_recv_ready(cx).map(Ok),
        }
    }

    pub(crate) async fn recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        match self {
            Self::System(socket) => socket.recv_from(buffer).await,
            #[cfg(feature = "simulation")]
            Self::Simulated(socket) => {
                std::future::poll_fn(|cx| socket.poll_recv_ready(cx)).await;
                socket.try_recv_from(buffer)
            }
        }
    }
}
