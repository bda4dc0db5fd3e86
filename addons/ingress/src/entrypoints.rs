//! Accepts the connections of visitors, and dispatches each to its route.

use std::io;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_acme::ACME_PROTOCOL;
use rustls::AlertDescription;
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;
use tokio_rustls::server::StartHandshake;
use tracing::{debug, trace};

use crate::address::Address;
use crate::copy::copy;
use crate::front::Entrypoint;
use crate::hello::{self, Hello};
use crate::ingress::{HTTP2, Ingress, Permit};
use crate::protocol::{Ends, Mode};
use crate::route::Route;
use crate::web::{self, Peer};
use crate::wire::{Wire, abort};

/// Timeout for each half of the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

impl Ingress {
    /// Serves a visitor's connection in a task of its own. A connection beyond the limits is reset.
    pub fn admit(self: &Arc<Self>, entrypoint: Entrypoint, wire: Wire, ends: Ends) {
        let source = self.front.source(entrypoint, ends);
        let Ok(permit) = self.connections.acquire(source) else {
            debug!(visitor = %ends.visitor, "too many visitor connections; resetting new connection");
            return abort(wire);
        };
        let ingress = Arc::clone(self);
        self.tasks.spawn("visitor", async move {
            let served = match entrypoint {
                Entrypoint::Https => ingress.serve_tls(wire, ends).await,
                Entrypoint::Http if source.is_none() => {
                    web::serve_http1(&ingress, wire, Peer::Proxy(ends)).await
                }
                Entrypoint::Http => web::serve_plain(&ingress, wire).await,
                Entrypoint::Port(port) => ingress.serve_port(port, wire, ends).await,
            };
            if let Err(error) = served {
                trace!(visitor = %ends.visitor, %error, "visitor connection failed");
            }
            drop(permit);
        });
    }

    async fn serve_port(&self, port: NonZeroU16, wire: Wire, ends: Ends) -> io::Result<()> {
        let Some((route, _permit)) =
            self.route(&Address::Port(port)).and_then(|route| self.enter(route, ends))
        else {
            abort(wire);
            return Ok(());
        };
        pass_on(&route, wire, ends, &[]).await
    }

    /// The permit for a connection that is passed on; `None` if the node is away or a limit is reached.
    fn enter(&self, route: Arc<Route>, ends: Ends) -> Option<(Arc<Route>, Permit)> {
        let permit = self.acquire(&route, ends);
        let permit = permit.inspect_err(
            |limit| debug!(address = %route.address, ?limit, "visitor rejected: connection limit reached"),
        );
        permit.ok().filter(|_| route.away_since().is_none()).map(|permit| (route, permit))
    }

    async fn serve_tls(self: &Arc<Self>, mut wire: Wire, ends: Ends) -> io::Result<()> {
        let hello = timeout(HANDSHAKE_TIMEOUT, Hello::read(&mut wire)).await??;
        let name = hello.name();
        let route = name.clone().and_then(|name| self.route(&Address::Host(name)));
        if let Some(route) = route.filter(|route| route.publication().mode != Mode::Https) {
            return match self.enter(route, ends) {
                Some((route, _permit)) => pass_on(&route, wire, ends, &hello.bytes).await,
                None => hello::refuse(wire, AlertDescription::InternalError).await,
            };
        }
        let has_certificate = match name {
            Some(name) => hello.offers(ACME_PROTOCOL) || self.certificates.wait_for(&name).await,
            None => self.front.is_proxy(ends) && self.certificates.unnamed().is_some(),
        };
        if !has_certificate {
            return hello::refuse(wire, AlertDescription::UnrecognisedName).await;
        }
        let start = StartHandshake::from_parts(hello.accepted, wire);
        let handshake = async { start.into_stream(Arc::clone(&self.tls)).await };
        let mut tls = timeout(HANDSHAKE_TIMEOUT, self.handshakes.run(handshake)).await??;
        match tls.get_ref().1.alpn_protocol() {
            // The handshake's certificate has already answered the TLS-ALPN-01 challenge (RFC 8737, section
            // 3).
            Some(ACME_PROTOCOL) => tls.shutdown().await,
            Some(HTTP2) => web::serve_http2(self, tls, ends).await,
            _ => web::serve_http1(self, tls, Peer::Visitor(ends)).await,
        }
    }
}

/// Connects a visitor with an offer, byte by byte. `read` has the bytes that were taken from the visitor already.
async fn pass_on(route: &Route, mut visitor: Wire, ends: Ends, read: &[u8]) -> io::Result<()> {
    let copied = async {
        let mut offer = route.connect(ends, false).await?;
        offer.write_all(read).await?;
        copy(&mut visitor, offer).await
    };
    copied.await.inspect_err(|_| abort(visitor))
}
