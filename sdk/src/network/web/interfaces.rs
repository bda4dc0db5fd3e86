//! A stub for pages, which cannot see the machine's addresses or routes.

use std::future::pending;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use meetpoint_agent::Interface;

/// Stands in for the local address of every connection.
pub(crate) const UNKNOWN_SOURCE: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Gateway {}

pub(crate) fn list() -> io::Result<Vec<Interface>> {
    Ok(Vec::new())
}

pub(crate) fn tunnels() -> Vec<IpAddr> {
    Vec::new()
}

pub(crate) fn default_gateway() -> Option<Gateway> {
    None
}

pub(crate) fn source_towards(_remote: SocketAddr) -> Option<IpAddr> {
    Some(UNKNOWN_SOURCE)
}

pub(crate) fn ipv6_only_source() -> Option<IpAddr> {
    None
}

/// Never reports a change. The browser's `online` and `offline` events arrive as commands instead.
pub(crate) struct Watch;

impl Watch {
    pub(crate) fn new() -> Self {
        Self
    }

    pub(crate) async fn changed(&mut self) {
        pending::<()>().await;
    }
}
