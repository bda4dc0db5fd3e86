//! The state of one visitor's HTTP connection: its running requests, and its idle connections to services.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use hyper::HeaderMap;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::upstream::Upstream;
use crate::ingress::{Ingress, Permit};
use crate::protocol::Ends;
use crate::route::{Full, Route};
use crate::wire::Wire;

/// How long an idle connection to a service is used again. Services close theirs after 2 seconds or more, and a request that meets the
/// close can't always be repeated. A new connection costs no round trip.
const REUSE_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_IDLE_UPSTREAMS: usize = 16;

/// The other end of an HTTP connection.
#[derive(Clone, Copy)]
pub(crate) enum Peer {
    Visitor(Ends),
    /// A trusted proxy that has ended TLS, and names a visitor in each request.
    Proxy(Ends),
}

pub(super) struct Visitor {
    pub(super) ingress: Arc<Ingress>,
    pub(super) peer: Peer,
    running: AtomicUsize,
    finished: Notify,
    idle: Mutex<Vec<Idle>>,
}

struct Idle {
    ends: Ends,
    route: Arc<Route>,
    upstream: Upstream,
    since: Instant,
}

/// A running request, with its place in the limits.
pub(super) struct Exchange {
    pub(super) visitor: Arc<Visitor>,
    pub(super) route: Arc<Route>,
    ends: Ends,
    _permit: Permit,
}

impl Visitor {
    pub(super) fn new(ingress: &Arc<Ingress>, peer: Peer) -> Arc<Self> {
        let (running, finished, idle) = Default::default();
        Arc::new(Self { ingress: Arc::clone(ingress), peer, running, finished, idle })
    }

    /// The addresses of a request with these headers; `None` if a proxy names an invalid one.
    pub(super) fn ends(&self, headers: &HeaderMap) -> Option<Ends> {
        match self.peer {
            Peer::Visitor(ends) => Some(ends),
            Peer::Proxy(ends) => Some(Ends::new(
                self.ingress.front.proxies.as_ref()?.visitor(ends.visitor, headers)?,
                ends.ingress,
            )),
        }
    }

    pub(super) fn begin(self: &Arc<Self>, route: Arc<Route>, ends: Ends) -> Result<Exchange, Full> {
        let permit = self.ingress.acquire(&route, ends)?;
        self.running.fetch_add(1, Relaxed);
        Ok(Exchange { visitor: Arc::clone(self), route, ends, _permit: permit })
    }

    /// Returns when no request has run for this time. Meanwhile it closes idle connections to services.
    pub(super) async fn idle_for(&self, time: Duration) {
        while timeout(time, self.finished.notified()).await.is_ok() || self.running.load(Relaxed) > 0 {
            sleep(REUSE_TIMEOUT).await;
            self.idle.lock().retain(|idle| idle.since.elapsed() < REUSE_TIMEOUT);
        }
    }
}

impl Exchange {
    pub(super) async fn connect(&self, is_http2: bool) -> io::Result<Wire> {
        self.route.connect(self.ends, is_http2).await
    }

    /// An idle connection to the service that is still open.
    pub(super) fn reuse(&self) -> Option<Upstream> {
        let mut idle = self.visitor.idle.lock();
        let at =
            idle.iter().rposition(|idle| idle.ends == self.ends && Arc::ptr_eq(&idle.route, &self.route))?;
        let Idle { mut upstream, since, .. } = idle.remove(at);
        (since.elapsed() < REUSE_TIMEOUT && upstream.is_idle()).then_some(upstream)
    }

    /// Keeps a connection to the service for the next request, if it can take one.
    pub(super) fn keep(&self, mut upstream: Upstream) {
        let mut idle = self.visitor.idle.lock();
        if idle.len() < MAX_IDLE_UPSTREAMS && upstream.is_idle() {
            idle.push(Idle {
                ends: self.ends,
                route: Arc::clone(&self.route),
                upstream,
                since: Instant::now(),
            });
        }
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        self.visitor.running.fetch_sub(1, Relaxed);
        self.visitor.finished.notify_one();
    }
}
