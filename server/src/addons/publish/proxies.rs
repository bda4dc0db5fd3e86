//! The server's trusted proxies, as the ingress uses them.

use std::net::{IpAddr, SocketAddr};

use axum::http::HeaderMap;

use crate::http::middleware::forwarded::by_forwarded_for;
use crate::net::trusted_proxies::TrustedProxies;

/// Only X-Forwarded-For is trusted for visitors of published names, because they can forge `Forwarded`.
impl meetpoint_ingress::Proxies for TrustedProxies {
    fn is_trusted(&self, ip: IpAddr) -> bool {
        self.has(ip)
    }

    fn visitor(&self, proxy: SocketAddr, headers: &HeaderMap) -> Option<SocketAddr> {
        by_forwarded_for(self, proxy, headers)
    }
}
