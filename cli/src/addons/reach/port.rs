//! Local ports, and the destinations that their connections are forwarded to.

use std::fmt::Display;
use std::io;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use tokio::net::{TcpListener, UdpSocket};

use super::udp;
use crate::args::Target;
use crate::exit::Failure;

/// A port of this machine.
pub(super) enum Listener {
    Tcp(TcpListener),
    Udp(UdpSocket),
}

impl Listener {
    pub(super) async fn bind(addr: SocketAddr, is_udp: bool) -> io::Result<Self> {
        if is_udp {
            udp::bind(addr).await.map(Self::Udp)
        } else {
            TcpListener::bind(addr).await.map(Self::Tcp)
        }
    }

    pub(super) fn addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Tcp(listener) => listener.local_addr(),
            Self::Udp(socket) => socket.local_addr(),
        }
    }

    /// The listener's address, as the user writes it.
    pub(super) fn label(&self) -> io::Result<String> {
        let prefix = if matches!(self, Self::Udp(_)) { "udp:" } else { "" };
        Ok(format!("{prefix}{}", self.addr()?))
    }
}

/// The failure for a port that can't be bound, with a remedy.
pub(super) fn unavailable(port: impl Display, error: &io::Error) -> Failure {
    let remedy = match error.kind() {
        io::ErrorKind::AddrInUse => "; stop the process that is using this port or choose a different port",
        io::ErrorKind::PermissionDenied => "; ports below 1024 require root privileges; choose a higher port",
        io::ErrorKind::AddrNotAvailable => "; this address is not assigned to this machine",
        _ => "",
    };
    Failure::usage(format!("failed to listen on {port}: {error}{remedy}"))
}

/// The destination of a listener's connections.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Destination {
    /// One offer.
    Offer(Target),
    /// The offer that each connection requests.
    Proxy,
    /// Like `Proxy`, but other hosts are reached through this exit. It is a separate variant so that an older
    /// `up` refuses it instead of ignoring the exit.
    ProxyVia(String),
}
