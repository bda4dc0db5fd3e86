//! A public address with the offer behind it, and the limits on its visitors.

use std::future::ready;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, SystemTime};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use crate::address::Address;
use crate::guard::Guard;
use crate::protocol::{Ends, Publication, Visit};
use crate::tunnel::Tunnel;
use crate::wire::{Wire, boxed};

/// The requests and connections of one address at a time, unless its owner says otherwise.
const DEFAULT_MAX_CONNECTIONS: u32 = 2_048;
/// How long visitors wait after a tunnel has lost its link. After that the node is considered away.
const AWAY_AFTER: Duration = Duration::from_secs(3);

/// The place where a route's connections end.
pub trait Origin: Send + Sync {
    /// Connects to the offer.
    fn connect(&self, visit: Visit) -> BoxFuture<'_, io::Result<Wire>>;

    /// Since when the offer's node is away; `None` while it is present.
    fn away_since(&self) -> Option<SystemTime> {
        None
    }

    /// Breaks off the connections for an address.
    fn cut_off(&self, _address: &Address) {}
}

impl Origin for Tunnel {
    fn connect(&self, visit: Visit) -> BoxFuture<'_, io::Result<Wire>> {
        ready(self.open(visit).map(boxed)).boxed()
    }

    fn away_since(&self) -> Option<SystemTime> {
        let unlinked_for = self.unlinked_for().unwrap_or_default();
        (unlinked_for >= AWAY_AFTER || self.is_closed()).then(|| SystemTime::now() - unlinked_for)
    }

    fn cut_off(&self, address: &Address) {
        self.reset_all(|visit| visit.address == *address);
    }
}

/// The origin of a node that has had no tunnel since this time.
pub struct Absent(pub SystemTime);

impl Origin for Absent {
    fn connect(&self, _: Visit) -> BoxFuture<'_, io::Result<Wire>> {
        ready(Err(io::ErrorKind::NotConnected.into())).boxed()
    }

    fn away_since(&self) -> Option<SystemTime> {
        Some(self.0)
    }
}

/// The limit on the requests and connections of all routes of one node.
#[derive(Default)]
pub struct NodeLimit {
    max: AtomicU32,
    open: AtomicU32,
}

impl NodeLimit {
    /// Sets the limit. Open connections are not affected.
    pub fn set(&self, max: u32) {
        self.max.store(max, Relaxed);
    }
}

/// A public address, and the offer behind it.
pub struct Route {
    pub(crate) address: Address,
    publication: Publication,
    pub(crate) origin: Arc<dyn Origin>,
    pub(crate) guard: Option<Guard>,
    open: AtomicU32,
    node: Arc<NodeLimit>,
}

/// The limit that leaves no room for a visitor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Full {
    Visitor,
    Offer,
    Node,
    Ingress,
}

/// The place of one request or connection in the limits of its route and node.
pub(crate) struct RoutePermit(Arc<Route>);

impl Route {
    /// The route of a publication at its full address.
    #[must_use]
    pub fn new(
        address: Address,
        publication: Publication,
        origin: Arc<dyn Origin>,
        node: Arc<NodeLimit>,
    ) -> Arc<Self> {
        let guard = publication.access.clone().map(Guard::new);
        Arc::new(Self { address, publication, origin, guard, open: AtomicU32::new(0), node })
    }

    /// The publication that this route serves.
    #[must_use]
    pub fn publication(&self) -> &Publication {
        &self.publication
    }

    /// The requests and connections that are open.
    #[must_use]
    pub fn connections(&self) -> u32 {
        self.open.load(Relaxed)
    }

    /// Since when the route's node is away; `None` while it is present.
    #[must_use]
    pub fn away_since(&self) -> Option<SystemTime> {
        self.origin.away_since()
    }

    pub(crate) fn acquire(self: &Arc<Self>) -> Result<RoutePermit, Full> {
        let (of_offer, of_node) = (self.open.fetch_add(1, Relaxed), self.node.open.fetch_add(1, Relaxed));
        let permit = RoutePermit(Arc::clone(self));
        if of_offer >= self.publication.max_connections.unwrap_or(DEFAULT_MAX_CONNECTIONS) {
            Err(Full::Offer)
        } else if of_node >= self.node.max.load(Relaxed) {
            Err(Full::Node)
        } else {
            Ok(permit)
        }
    }

    pub(crate) async fn connect(&self, ends: Ends, is_http2: bool) -> io::Result<Wire> {
        let (offer, address) = (self.publication.offer.clone(), self.address.clone());
        self.origin.connect(Visit { offer, address, ends, is_http2 }).await
    }
}

impl Drop for RoutePermit {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Relaxed);
        self.0.node.open.fetch_sub(1, Relaxed);
    }
}
