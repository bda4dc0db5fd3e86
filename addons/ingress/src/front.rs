//! The entry points of an ingress: its listeners, and the reverse proxies in front of them.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;

use hyper::HeaderMap;
use serde::{Deserialize, Serialize};

use crate::protocol::Ends;

/// The listener at which a visitor has arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entrypoint {
    /// The port for TLS, which all names share.
    Https,
    /// The port for plain HTTP, which redirects to HTTPS and answers ACME, or takes the requests of a proxy that has ended TLS.
    Http,
    /// A TCP port that is an address itself.
    Port(NonZeroU16),
}

/// The proxies that the operator trusts.
pub trait Proxies: Send + Sync {
    /// Whether this address belongs to one of them.
    fn is_trusted(&self, ip: IpAddr) -> bool;

    /// The visitor that a proxy names in a request, or else the proxy itself; `None` if the header is invalid.
    fn visitor(&self, proxy: SocketAddr, headers: &HeaderMap) -> Option<SocketAddr>;
}

/// How visitors reach an ingress. By default they connect directly, at port 443.
#[derive(Default)]
pub struct Front {
    /// The port in URLs; `None` for 443.
    pub https_port: Option<u16>,
    /// The trusted proxies.
    pub proxies: Option<Box<dyn Proxies>>,
    /// The trusted proxies end TLS, and send the requests to the port for plain HTTP.
    pub ends_tls: bool,
}

impl Front {
    /// The visitor whose limit a connection counts against; `None` for a proxy's connection, which has the requests of many.
    #[must_use]
    pub fn source(&self, entrypoint: Entrypoint, ends: Ends) -> Option<IpAddr> {
        let is_shared = self.ends_tls && entrypoint == Entrypoint::Http && self.is_proxy(ends);
        (!is_shared).then_some(ends.visitor.ip())
    }

    pub(crate) fn is_proxy(&self, ends: Ends) -> bool {
        self.proxies.as_ref().is_some_and(|proxies| proxies.is_trusted(ends.visitor.ip()))
    }
}
