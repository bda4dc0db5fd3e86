//! The node's end of a tunnel: connects the ingress's streams to the published offers, and to nothing else.

mod tls;

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use meetpoint_acme::Certificates;
use meetpoint_io::tasks::Tasks;
use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;
use tracing::{debug, warn};

use crate::address::Address;
use crate::copy::copy;
use crate::front::{Entrypoint, Front};
use crate::guard::AccessKeys;
use crate::ingress::{HTTP1, HTTP2, Ingress};
use crate::protocol::{Ends, Mode, Outcome, Publication, Visit};
use crate::route::{NodeLimit, Origin, Route};
use crate::tunnel::{Stream, Tunnel};
use crate::wire::{Wire, abort, boxed};

/// Timeout for connecting to a service.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The requests of one source to sealed offers at a time. The server can count only connections.
const MAX_SEALED_REQUESTS_PER_SOURCE: usize = 256;

/// The services behind a node's offers.
pub trait Services: Send + Sync {
    /// Connects to the service of an offer.
    fn connect<'a>(&'a self, offer: &'a str) -> BoxFuture<'a, io::Result<Wire>>;
}

/// A published offer, with all that only its node knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offered {
    /// The publication. For a sealed offer, the server gets none of `access`, `host` and `service`.
    pub publication: Publication,
    /// Each connection to the service begins with the visitor's address, in version 1 of the PROXY protocol.
    pub sends_proxy_header: bool,
    /// The service speaks TLS. Its certificate is not checked: such services mostly sign their own.
    pub is_tls: bool,
}

impl Offered {
    /// All but the addresses.
    fn options(&self) -> Self {
        Self {
            publication: Publication { address: None, service: None, ..self.publication.clone() },
            ..*self
        }
    }
}

/// Serves the visitors of a node.
pub struct TunnelClient {
    services: Arc<dyn Services>,
    offers: Mutex<Vec<Arc<Service>>>,
    /// Ends the TLS of sealed offers.
    sealed: Arc<Ingress>,
    /// The session that is served, and the server's last outcomes.
    tunnel: Mutex<Option<Tunnel>>,
    outcomes: Mutex<Vec<Outcome>>,
}

struct Service {
    offered: Offered,
    services: Arc<dyn Services>,
}

impl TunnelClient {
    /// A client without offers. `certificates` are those of sealed offers.
    ///
    /// # Errors
    /// As of [`Ingress::new`].
    pub fn new(
        services: Arc<dyn Services>,
        certificates: Arc<Certificates>,
        tasks: Tasks,
    ) -> io::Result<Self> {
        let sealed = Ingress::new(certificates, Front::default(), MAX_SEALED_REQUESTS_PER_SOURCE, tasks)?;
        let (offers, tunnel, outcomes) = Default::default();
        Ok(Self { services, offers, sealed, tunnel, outcomes })
    }

    /// Replaces the published offers. The visitors of one that is withdrawn or has other options are cut off.
    pub fn set_offers(&self, offers: Vec<Offered>) {
        let service = |offered| Arc::new(Service { offered, services: Arc::clone(&self.services) });
        let former = std::mem::replace(&mut *self.offers.lock(), offers.into_iter().map(service).collect());
        self.route_sealed();
        for former in former {
            let offer = &former.offered.publication.offer;
            if self.service(offer).is_none_or(|now| now.offered.options() != former.offered.options()) {
                self.tunnel.lock().iter().for_each(|tunnel| tunnel.reset_all(|visit| visit.offer == *offer));
            }
        }
    }

    /// The message for the server, which answers with an [`Outcome`] for each publication.
    #[must_use]
    pub fn publications(&self) -> Vec<Publication> {
        let for_server = |service: &Arc<Service>| match service.offered.publication.clone() {
            sealed if sealed.mode == Mode::Sealed => {
                Publication { access: None, host: None, service: None, ..sealed }
            }
            other => other,
        };
        self.offers.lock().iter().map(for_server).collect()
    }

    /// Serves the sealed offers at the names that the server has granted, and gets their certificates.
    pub fn set_outcomes(&self, outcomes: Vec<Outcome>) {
        *self.outcomes.lock() = outcomes;
        self.route_sealed();
    }

    fn route_sealed(&self) {
        let outcomes = self.outcomes.lock();
        let (mut routes, mut names) = (Vec::new(), BTreeSet::new());
        let limit = Arc::new(NodeLimit::default());
        limit.set(u32::MAX);
        for outcome in outcomes.iter() {
            let (Some(address @ Address::Host(name)), Some(service)) =
                (&outcome.address, self.sealed_offer(outcome))
            else {
                continue;
            };
            let publication = Publication { mode: Mode::Https, ..service.offered.publication.clone() };
            routes.push(Route::new(address.clone(), publication, service, Arc::clone(&limit)));
            names.insert(name.clone());
        }
        self.sealed.set_routes(routes);
        self.sealed.certificates.set_names(names);
    }

    /// The server's outcome, with the state of the certificate if the offer is sealed.
    #[must_use]
    pub fn complete(&self, outcome: &Outcome) -> Outcome {
        let name = self.sealed_offer(outcome).and(outcome.address.as_ref()).and_then(Address::host);
        name.map(|name| self.sealed.certificates.status(name))
            .into_iter()
            .fold(outcome.clone(), Outcome::with_certificate)
    }

    /// Whether `address_of` gives an offer another service than its publication names.
    pub fn has_moved_service(&self, address_of: impl Fn(&str) -> Option<String>) -> bool {
        let offers = self.offers.lock().clone();
        offers
            .iter()
            .map(|service| &service.offered.publication)
            .any(|one| one.service != address_of(&one.offer))
    }

    /// The keys of an offer's password and links.
    #[must_use]
    pub fn access_keys(&self, offer: &str) -> Option<AccessKeys> {
        self.service(offer)?.offered.publication.access.clone()
    }

    fn sealed_offer(&self, outcome: &Outcome) -> Option<Arc<Service>> {
        self.service(&outcome.offer).filter(|service| service.offered.publication.mode == Mode::Sealed)
    }

    fn service(&self, offer: &str) -> Option<Arc<Service>> {
        self.offers.lock().iter().find(|service| service.offered.publication.offer == offer).cloned()
    }

    /// Serves the streams of a session until it ends.
    pub async fn serve(&self, tunnel: &Tunnel) {
        *self.tunnel.lock() = Some(tunnel.clone());
        while let Some((stream, visit)) = tunnel.accept().await {
            match self.service(&visit.offer) {
                Some(service) if service.offered.publication.mode == Mode::Sealed => {
                    self.sealed.admit(Entrypoint::Https, boxed(stream), visit.ends);
                }
                Some(service) => self.sealed.tasks.spawn("visitor", async move {
                    let _ = service.serve(stream, visit).await;
                }),
                None => debug!("server requested a service that is not published"),
            }
        }
    }
}

impl Service {
    async fn serve(&self, stream: Stream, visit: Visit) {
        let Ok(mut service) = self.connect(visit).await else { return };
        // HTTP shows by itself whether a request is complete, and services log each reset as an error.
        if copy(stream, &mut service).await.is_err() && self.offered.publication.mode != Mode::Https {
            abort(service);
        }
    }

    async fn open(&self, visit: &Visit) -> io::Result<Wire> {
        let mut wire = self.services.connect(&visit.offer).await?;
        if self.offered.sends_proxy_header {
            wire.write_all(proxy_header(visit.ends).as_bytes()).await?;
        }
        if !self.offered.is_tls {
            return Ok(wire);
        }
        let name = self.offered.publication.host.clone().unwrap_or_else(|| visit.address.to_string());
        let name = name.split(':').next().and_then(|name| ServerName::try_from(name.to_owned()).ok());
        let name = name.unwrap_or_else(|| visit.ends.ingress.ip().into());
        tls::connect(wire, name, if visit.is_http2 { HTTP2 } else { HTTP1 }).await
    }
}

impl Origin for Service {
    fn connect(&self, visit: Visit) -> BoxFuture<'_, io::Result<Wire>> {
        Box::pin(async move {
            let opened =
                timeout(CONNECT_TIMEOUT, self.open(&visit)).await.unwrap_or_else(|late| Err(late.into()));
            opened.inspect_err(
                |error| warn!(offer = visit.offer, %error, "failed to connect to published service"),
            )
        })
    }
}

/// The header of the PROXY protocol, version 1, whose two addresses are of one family.
fn proxy_header(Ends { visitor, ingress }: Ends) -> String {
    let as_v6 = |addr: SocketAddr| match addr.ip() {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    };
    let addresses = match (visitor.ip(), ingress.ip()) {
        (IpAddr::V4(visitor), IpAddr::V4(ingress)) => format!("TCP4 {visitor} {ingress}"),
        _ => format!("TCP6 {} {}", as_v6(visitor), as_v6(ingress)),
    };
    format!("PROXY {addresses} {} {}\r\n", visitor.port(), ingress.port())
}
