//! Lets commands join on the machine of a public server.
//!
//! A public cluster rejects nodes that connect over loopback, because no peer could use their
//! address. The node then tries the same server at an address of this machine.

use std::net::{IpAddr, SocketAddr, TcpStream};

use meetpoint::ServerUrl;
use meetpoint_io::route::{DEFAULT_ROUTE_ADDRS, source_towards};

use super::LOCAL_TIMEOUT;

/// If `url` is a loopback address, returns another address of this machine at which its port is open.
pub(super) fn alternative(url: &str) -> Option<ServerUrl> {
    let url: ServerUrl = url.parse().ok()?;
    let authority = url.authority();
    let (host, port) = authority.rsplit_once(':')?;
    let is_loopback = host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    if !is_loopback && !host.eq_ignore_ascii_case("localhost") {
        return None;
    }

    let port = port.parse().ok()?;
    let uplinks = DEFAULT_ROUTE_ADDRS.into_iter().filter_map(|ip| source_towards(SocketAddr::new(ip, 1)));
    let mut addresses = uplinks.chain(meetpoint_server::machine_ips()).map(|ip| SocketAddr::new(ip, port));
    let address = addresses.find(|address| {
        !address.ip().is_loopback() && TcpStream::connect_timeout(address, LOCAL_TIMEOUT).is_ok()
    })?;
    url.to_string().replace(&authority, &address.to_string()).parse().ok()
}
