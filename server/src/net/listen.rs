//! Binds the HTTP and metrics listeners.
//!
//! The listeners are bound before anything is written to disk, so an invalid address does not leave
//! a data directory behind.
//!
//! For every listener, `[::]:PORT` means all IPv4 and IPv6 addresses, or only the IPv4 addresses if
//! the system does not support IPv6. HTTP uses a single dual-stack TCP socket. STUN and TURN need a
//! separate socket for each address family. If no IPv4 address is configured for them, an IPv4
//! socket is added automatically.
//!
//! `[::]:PORT` is also the default. If a default port is free on IPv4 but already in use on IPv6,
//! the server listens only on IPv4, as earlier Meetpoint versions did.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use meetpoint_relay::has_ipv6;
use socket2::{Domain, Protocol, Socket, Type};

use crate::config::{ConfigError, ServeConfig};
use crate::types::warning::Warning;

/// The most connections that wait for accept. The kernel has a limit of its own.
const BACKLOG: i32 = 1024;

/// The addresses of this machine that a listener answers on.
pub(crate) fn listening_ips(listener: SocketAddr, machine: &[IpAddr]) -> Vec<IpAddr> {
    match listener.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => machine.iter().copied().filter(IpAddr::is_ipv4).collect(),
        // A listener on `[::]` serves both families.
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => machine.to_vec(),
        ip => vec![ip],
    }
}

/// Returns true if two TCP listeners cannot be bound to these addresses at the same time.
pub(crate) fn overlaps(a: SocketAddr, b: SocketAddr) -> bool {
    let covers = |a: SocketAddr, b: SocketAddr| listening_ips(a, &[b.ip()]).contains(&b.ip());
    a.port() != 0 && a.port() == b.port() && (covers(a, b) || covers(b, a))
}

/// Binds `--http`. If the default port is in use in IPv6, binds IPv4 alone and returns a warning.
pub(crate) fn bind_http_of(config: &ServeConfig) -> Result<(TcpListener, Option<Warning>), ConfigError> {
    let (flag, addr) = ("--http", config.http);
    let ipv4 = SocketAddr::from((Ipv4Addr::UNSPECIFIED, addr.port()));
    let wrong = |addr| move |source| ConfigError::Bind { flag, addr, source };
    let is_any = addr.is_ipv6() && addr.ip().is_unspecified();
    if is_any && !has_ipv6() {
        return Ok((bind_http(ipv4).map_err(wrong(ipv4))?, None));
    }
    match bind_http(addr) {
        Err(error) if config.listens_by_default.http => {
            let http = bind_http(ipv4).map_err(wrong(ipv4))?;
            Ok((http, Some(Warning::NoIpv6 { flag, addr, reason: error.to_string() })))
        }
        http => Ok((http.map_err(wrong(addr))?, None)),
    }
}

/// A listener's address as it is printed. Scripts read it, so a default listener is shown with its IPv4 address, as in earlier releases.
pub(crate) fn shown(bound: SocketAddr, is_default: bool) -> SocketAddr {
    if is_default { SocketAddr::from((Ipv4Addr::UNSPECIFIED, bound.port())) } else { bound }
}

/// The listener of `--metrics`.
pub(crate) fn bind_metrics(config: &ServeConfig) -> Result<Option<TcpListener>, ConfigError> {
    let bind = |addr| bind_http(addr).map_err(|source| ConfigError::Bind { flag: "--metrics", addr, source });
    config.metrics.map(bind).transpose()
}

pub(crate) fn bind_http(addr: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(addr), Type::STREAM, Some(Protocol::TCP))?;
    if addr.is_ipv6() && addr.ip().is_unspecified() {
        // Accept both IPv4 and IPv6, regardless of the system's default.
        socket.set_only_v6(false)?;
    }
    // Otherwise a restarted server could not bind while old connections are in TIME-WAIT. Windows allows that anyway, and there
    // the option would let two servers bind one port.
    socket.set_reuse_address(cfg!(unix))?;
    socket.set_nonblocking(true)?;
    socket.bind(&addr.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unspecified_ipv6_listener_accepts_ipv4() {
        let http = bind_http("[::]:0".parse().unwrap()).unwrap();
        let port = http.local_addr().unwrap().port();
        assert!(std::net::TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok());
    }
}
