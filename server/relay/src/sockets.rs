//! Binds the listeners of the STUN and TURN server.
//!
//! Binding is a separate step so that the caller can fail early on a bad address, before writing
//! anything to disk.
//!
//! Each address family uses separate sockets. If no IPv4 address is configured, listening on
//! `[::]:PORT` also binds `0.0.0.0:PORT`.

mod tcp;
mod udp;

use std::io;
use std::net::SocketAddr;
use std::num::NonZeroU8;

use meetpoint_turn::{ListenerRole, Transport};

use crate::addresses::both_families;

pub(crate) use tcp::{StreamSocket, bind_stream};
pub(crate) use udp::{StunSocket, bind_relay, bind_shared};

/// The addresses to listen on.
#[derive(Debug, Clone, Copy)]
pub struct BindConfig<'a> {
    /// UDP: IPv4 first, and in each family the primary address before the alternate one (RFC 5780). If these addresses are optional, the
    /// server does without IPv6, but never without IPv4.
    pub udp: ListenerAddrs<'a>,
    /// The second port of each UDP address (RFC 5780); 0 for any free port.
    pub udp_alt_port: u16,
    /// STUN and TURN over TCP.
    pub tcp: ListenerAddrs<'a>,
    /// STUN and TURN over TLS.
    pub tls: ListenerAddrs<'a>,
    /// The number of threads. Each has its own socket for every UDP address.
    pub shards: NonZeroU8,
}

/// The addresses of one transport.
#[derive(Debug, Clone, Copy)]
pub struct ListenerAddrs<'a> {
    /// The addresses to bind, at most two of each family. For TCP and TLS, an empty list disables the
    /// transport.
    pub addrs: &'a [SocketAddr],
    /// Whether an address that can't be bound is skipped instead of being an error.
    pub is_optional: bool,
}

/// The transport of a connection, or the one that a TCP port is meant for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamKind {
    /// Not encrypted.
    Tcp,
    /// Encrypted.
    Tls,
}

/// The field of [`BindConfig`] that a listener's port comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListenerKind {
    /// The main port of a UDP address.
    Udp,
    /// The second port of a UDP address.
    UdpAltPort,
    /// A port for TCP or TLS.
    Stream(StreamKind),
}

/// A listener can't be bound.
#[derive(Debug, thiserror::Error)]
#[error("failed to listen on {addr}: {source}")]
pub struct BindError {
    /// The listener.
    pub kind: ListenerKind,
    /// The address that was tried.
    pub addr: SocketAddr,
    /// The cause.
    pub source: io::Error,
}

/// The bound listeners of the STUN and TURN server.
///
/// The default value has none. Such a server only serves adopted connections, and only relays
/// between nodes that have been introduced to each other.
#[derive(Default)]
pub struct Sockets {
    pub(crate) udp: Vec<StunSocket>,
    pub(crate) streams: Vec<StreamSocket>,
    skipped: Vec<BindError>,
}

impl Sockets {
    /// Binds all listeners.
    ///
    /// # Errors
    /// An address that is not optional can't be bound. No socket stays open.
    pub fn bind(config: &BindConfig<'_>) -> Result<Self, BindError> {
        let bind_udp = |addrs: &[SocketAddr]| udp::bind_stun(addrs, config.udp_alt_port, config.shards);
        let addrs = both_families(config.udp.addrs);
        let (udp, skipped_ipv6) = match bind_udp(&addrs) {
            Err(error) if config.udp.is_optional && error.addr.is_ipv6() && addrs[0].is_ipv4() => {
                (bind_udp(&addrs[..1])?, Some(error))
            }
            udp => (udp?, None),
        };
        let mut sockets = Self { udp, streams: Vec::new(), skipped: Vec::new() };
        for (kind, wanted) in [(StreamKind::Tcp, config.tcp), (StreamKind::Tls, config.tls)] {
            for addr in both_families(wanted.addrs) {
                match bind_stream(kind, addr) {
                    Ok(socket) => sockets.streams.push(socket),
                    Err(error) if wanted.is_optional => sockets.skipped.push(error),
                    Err(error) => return Err(error),
                }
            }
        }
        sockets.skipped.extend(skipped_ipv6);
        Ok(sockets)
    }

    /// The UDP listeners, with the addresses that they are bound to.
    #[must_use]
    pub fn udp_addrs(&self) -> Vec<(ListenerRole, SocketAddr)> {
        self.udp.iter().map(|socket| (socket.role, socket.addr)).collect()
    }

    /// The bound addresses of the ports for TCP, or of those for TLS.
    #[must_use]
    pub fn stream_addrs(&self, kind: StreamKind) -> Vec<SocketAddr> {
        self.streams.iter().filter(|socket| socket.kind == kind).map(|socket| socket.addr).collect()
    }

    /// The optional listeners that could not be bound.
    #[must_use]
    pub fn skipped(&self) -> &[BindError] {
        &self.skipped
    }
}

impl StreamKind {
    pub(crate) const fn other(self) -> Self {
        match self {
            Self::Tcp => Self::Tls,
            Self::Tls => Self::Tcp,
        }
    }
}

impl From<StreamKind> for Transport {
    fn from(kind: StreamKind) -> Self {
        match kind {
            StreamKind::Tcp => Self::Tcp,
            StreamKind::Tls => Self::Tls,
        }
    }
}
