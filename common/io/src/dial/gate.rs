//! The trait that controls the dialer's network access, and an implementation that allows everything.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::Pin;
use std::sync::LazyLock;

use tokio::net::{TcpStream, lookup_host};

use crate::nat64::Nat64;
use crate::proxy::{Proxy, Variables};

/// The future of an operation of a [`Gate`].
pub type GateFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + Sync + 'a>>;

/// Performs every look-up and opens every socket of a [`Dial`](super::Dial), and may block them.
pub trait Gate: Sync {
    /// Resolves a host name or parses an IP address.
    fn addresses<'a>(&'a self, host: &'a str, port: u16) -> GateFuture<'a, Vec<SocketAddr>>;

    /// Connects to an address as it appears on the wire.
    fn open(&self, to: SocketAddr) -> GateFuture<'_, TcpStream>;

    /// Returns the proxy for a host, if there is one.
    ///
    /// # Errors
    /// The proxy's URL is invalid.
    fn proxy_for(&self, host: &str, is_tls: bool) -> io::Result<Option<Proxy>>;

    /// Whether a direct connection must not be tried when the proxy fails.
    fn requires_proxy(&self) -> bool;

    /// Returns the NAT64 state, or `None` if addresses must not be translated.
    fn nat64(&self) -> Option<&Nat64>;
}

/// The gate of servers and commands. It blocks nothing, and uses the environment's proxy.
pub(super) struct System;

#[allow(clippy::disallowed_methods, reason = "the SDK must not use this gate")]
impl Gate for System {
    fn addresses<'a>(&'a self, host: &'a str, port: u16) -> GateFuture<'a, Vec<SocketAddr>> {
        Box::pin(async move {
            // `localhost` does not depend on the hosts file (RFC 6761, section 6.3).
            if host.eq_ignore_ascii_case("localhost") {
                return Ok(vec![(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()]);
            }
            Ok(lookup_host((host, port)).await?.collect())
        })
    }

    fn open(&self, to: SocketAddr) -> GateFuture<'_, TcpStream> {
        Box::pin(TcpStream::connect(to))
    }

    fn proxy_for(&self, host: &str, is_tls: bool) -> io::Result<Option<Proxy>> {
        Variables::of_process().proxy_for(host, is_tls)
    }

    fn requires_proxy(&self) -> bool {
        false
    }

    fn nat64(&self) -> Option<&Nat64> {
        static NAT64: LazyLock<Nat64> = LazyLock::new(Nat64::default);
        Some(&NAT64)
    }
}
