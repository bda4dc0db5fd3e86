//! Binds the listeners for STUN and TURN over TCP and TLS.

use std::io;
use std::net::{SocketAddr, TcpListener};

use socket2::{Domain, Protocol, Socket, Type};

use super::{BindError, ListenerKind, StreamKind};

/// The most connections that wait for accept. The kernel has a limit of its own.
const BACKLOG: i32 = 1024;

/// A bound TCP listener.
pub(crate) struct StreamSocket {
    pub(crate) socket: TcpListener,
    pub(crate) kind: StreamKind,
    /// The bound address.
    pub(crate) addr: SocketAddr,
}

pub(crate) fn bind_stream(kind: StreamKind, addr: SocketAddr) -> Result<StreamSocket, BindError> {
    match bind(addr) {
        Ok((socket, addr)) => Ok(StreamSocket { socket, kind, addr }),
        Err(source) => Err(BindError { kind: ListenerKind::Stream(kind), addr, source }),
    }
}

fn bind(addr: SocketAddr) -> io::Result<(TcpListener, SocketAddr)> {
    let socket = Socket::new(Domain::for_address(addr), Type::STREAM, Some(Protocol::TCP))?;
    if addr.is_ipv6() {
        // Each family has its own socket, as for UDP.
        socket.set_only_v6(true)?;
    }
    // Otherwise a restarted server could not bind while old connections are in TIME-WAIT. Windows allows that anyway, and there
    // the option would let two servers bind one port.
    socket.set_reuse_address(cfg!(unix))?;
    socket.set_nonblocking(true)?;
    socket.bind(&addr.into())?;
    socket.listen(BACKLOG)?;
    let socket = TcpListener::from(socket);
    let bound = socket.local_addr()?;
    Ok((socket, bound))
}
