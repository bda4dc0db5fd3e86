//! Binds the TCP sockets, before anything is stored.

use std::io;
use std::net::{SocketAddr, TcpListener};

use socket2::{Domain, Protocol, Socket, Type};

use super::StreamKind;
use crate::config::{ConfigError, StreamAddrs};
use crate::listen::both_families;
use crate::warning::Warning;

/// The most connections that wait for accept. The kernel has a limit of its own.
const BACKLOG: i32 = 1024;

/// A bound socket.
pub(crate) struct StreamSocket {
    pub(crate) socket: TcpListener,
    pub(crate) kind: StreamKind,
    /// The bound address.
    pub(crate) addr: SocketAddr,
}

/// The bound sockets, and those that could not be bound.
#[derive(Default)]
pub(crate) struct StreamSockets {
    pub(crate) bound: Vec<StreamSocket>,
    pub(crate) missing: Vec<Warning>,
}

impl StreamSockets {
    /// Binds all addresses. If one that the operator gave can't be bound, this fails. A default address may be missing: if
    /// another program has port 5349, the server must start all the same.
    pub(crate) fn bind(tcp: &StreamAddrs, tls: &StreamAddrs) -> Result<Self, ConfigError> {
        let mut sockets = Self::default();
        sockets.bind_all("--stun-tcp", StreamKind::Tcp, tcp)?;
        sockets.bind_all("--stun-tls", StreamKind::Tls, tls)?;
        Ok(sockets)
    }

    /// The bound addresses of one kind.
    pub(crate) fn addrs(&self, kind: StreamKind) -> Vec<SocketAddr> {
        let of_it = self.bound.iter().filter(|socket| socket.kind == kind);
        of_it.map(|socket| socket.addr).collect()
    }

    fn bind_all(
        &mut self,
        flag: &'static str,
        kind: StreamKind,
        wanted: &StreamAddrs,
    ) -> Result<(), ConfigError> {
        for addr in both_families(&wanted.addrs) {
            match bind(addr) {
                Ok((socket, addr)) => self.bound.push(StreamSocket { socket, kind, addr }),
                Err(source) if wanted.is_given => return Err(ConfigError::Bind { flag, addr, source }),
                Err(error) => {
                    self.missing.push(Warning::NoStream { flag, addr, reason: error.to_string() });
                }
            }
        }
        Ok(())
    }
}

fn bind(addr: SocketAddr) -> io::Result<(TcpListener, SocketAddr)> {
    let socket = Socket::new(Domain::for_address(addr), Type::STREAM, Some(Protocol::TCP))?;
    if addr.is_ipv6() {
        // Each family has its own socket, as for UDP.
        socket.set_only_v6(true)?;
    }
    // Otherwise a restarted server could not bind while old connections are in TIME-WAIT.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&addr.into())?;
    socket.listen(BACKLOG)?;
    let socket = TcpListener::from(socket);
    let bound = socket.local_addr()?;
    Ok((socket, bound))
}
