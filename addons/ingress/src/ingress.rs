//! The state that all visitors share: routes, certificates and limits.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use meetpoint_acme::{ACME_PROTOCOL, Certificates};
use meetpoint_io::tasks::Tasks;
use meetpoint_io::tls::listener_provider;
use meetpoint_relay::{ConnectionLimiter, ConnectionPermit, HandshakeQueue, LimitReached};
use parking_lot::RwLock;
use rustls::ServerConfig;
use rustls::crypto::ring::Ticketer;

use crate::address::{Address, HostName};
use crate::front::Front;
use crate::protocol::Ends;
use crate::route::{Full, Route, RoutePermit};

pub(crate) const HTTP2: &[u8] = b"h2";
pub(crate) const HTTP1: &[u8] = b"http/1.1";
const DEFAULT_HTTPS_PORT: u16 = 443;

/// The routes of all public addresses, and the limits on visitors.
pub struct Ingress {
    routes: RwLock<HashMap<Address, Arc<Route>>>,
    pub(crate) certificates: Arc<Certificates>,
    pub(crate) tls: Arc<ServerConfig>,
    pub(crate) handshakes: HandshakeQueue,
    pub(crate) front: Front,
    pub(crate) connections: Arc<ConnectionLimiter>,
    requests: Arc<ConnectionLimiter>,
    pub(crate) tasks: Tasks,
}

/// The place of one request or passed-on connection in all limits.
pub(crate) struct Permit {
    _visitor: ConnectionPermit,
    _route: RoutePermit,
}

impl Ingress {
    /// The connections of all visitors at a time, and likewise their requests.
    pub const MAX_CONNECTIONS: usize = 16_384;

    /// An ingress without routes. One source may have `max_per_source` requests and passed-on connections at a time.
    ///
    /// # Errors
    /// TLS can't be set up, which is a fault of the build or of the system's random numbers.
    pub fn new(
        certificates: Arc<Certificates>,
        front: Front,
        max_per_source: usize,
        tasks: Tasks,
    ) -> io::Result<Arc<Self>> {
        let builder = ServerConfig::builder_with_provider(Arc::new(listener_provider()));
        let builder = builder.with_safe_default_protocol_versions().map_err(io::Error::other)?;
        let mut tls = builder.with_no_client_auth().with_cert_resolver(certificates.clone());
        tls.alpn_protocols = [HTTP2, HTTP1, b"http/1.0", ACME_PROTOCOL].map(<[u8]>::to_vec).into();
        tls.ticketer = Ticketer::new().map_err(io::Error::other)?;
        Ok(Arc::new(Self {
            routes: RwLock::default(),
            certificates,
            tls: Arc::new(tls),
            handshakes: HandshakeQueue::default(),
            front,
            connections: ConnectionLimiter::new(
                Self::MAX_CONNECTIONS,
                Self::max_connections_per_source(max_per_source),
            ),
            requests: ConnectionLimiter::new(Self::MAX_CONNECTIONS, max_per_source),
            tasks,
        }))
    }

    /// The connection limit for a source with this request limit. It is higher, so that the source reaches
    /// the request limit first and gets an HTTP error.
    #[must_use]
    pub fn max_connections_per_source(max_requests: usize) -> usize {
        max_requests.saturating_mul(2)
    }

    /// Replaces all routes. The visitors of a route that is not among the new ones are cut off.
    pub fn set_routes(&self, routes: impl IntoIterator<Item = Arc<Route>>) {
        let routes: HashMap<_, _> = routes.into_iter().map(|route| (route.address.clone(), route)).collect();
        let mut current = self.routes.write();
        for (address, former) in current.iter() {
            if routes.get(address).is_none_or(|route| !Arc::ptr_eq(route, former)) {
                former.origin.cut_off(address);
            }
        }
        *current = routes;
    }

    /// The route of an address.
    #[must_use]
    pub fn route(&self, address: &Address) -> Option<Arc<Route>> {
        self.routes.read().get(address).cloned()
    }

    /// The URL of a name, without a path.
    #[must_use]
    pub fn url(&self, name: &HostName) -> String {
        match self.front.https_port.unwrap_or(DEFAULT_HTTPS_PORT) {
            DEFAULT_HTTPS_PORT => format!("https://{name}"),
            port => format!("https://{name}:{port}"),
        }
    }

    pub(crate) fn acquire(&self, route: &Arc<Route>, ends: Ends) -> Result<Permit, Full> {
        let visitor = self.requests.acquire(Some(ends.visitor.ip())).map_err(|limit| match limit {
            LimitReached::PerSource => Full::Visitor,
            LimitReached::Total => Full::Ingress,
        })?;
        Ok(Permit { _visitor: visitor, _route: route.acquire()? })
    }
}
