//! Selects which STUN server to query for the main socket's NAT mapping. Each address family is
//! handled separately.
//!
//! The servers are queried in order of preference, with a short delay between them, until one
//! reports a public address. From then on, servers further down the list are not contacted, so an
//! idle node only refreshes one mapping no matter how many servers there are. Servers higher up the
//! list are retried periodically. A private address is used as a fallback until a server reports a
//! public one.

use std::net::SocketAddr;

use meetpoint_proto::addr;
use meetpoint_proto::wire::StunServer;
use web_time::{Duration, Instant};

use super::observer::{Disposition, Observer};
use crate::env::Env;
use crate::stun::Datagram;

/// How long to wait for a server before also querying the next one. This is enough for the
/// challenge and the authenticated request on all but the slowest links.
const NEXT_SERVER_DELAY: Duration = Duration::from_millis(500);

/// A STUN server and the node's credential for it.
#[derive(Clone)]
pub(crate) struct Endpoint {
    pub(crate) server: StunServer,
    pub(crate) username: String,
    pub(crate) password: String,
}

// Implemented by hand to keep the credential out of logs.
impl std::fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.server.fmt(f)
    }
}

/// The STUN servers for one address family, and the observers for those in use.
#[derive(Debug)]
pub(super) struct Failover {
    /// All servers, in order of preference.
    endpoints: Vec<Endpoint>,
    /// One observer for each endpoint in use. These are always the first entries of `endpoints`, in
    /// the same order. Never empty.
    observers: Vec<Observer>,
    /// The earliest time at which the next endpoint may be queried.
    next_at: Instant,
}

impl Failover {
    /// Starts with the most preferred endpoint. Returns `None` if `endpoints` is empty.
    pub(super) fn new(now: Instant, endpoints: Vec<Endpoint>) -> Option<Self> {
        let observers = vec![new_observer(now, endpoints.first()?)];
        Some(Self { endpoints, observers, next_at: now + NEXT_SERVER_DELAY })
    }

    pub(super) fn observers(&self) -> &[Observer] {
        &self.observers
    }

    pub(super) fn observers_mut(&mut self) -> &mut [Observer] {
        &mut self.observers
    }

    /// Returns the first observer with a public mapping. Falls back to the first one with any
    /// mapping, and then to the most preferred one.
    pub(super) fn current(&self) -> &Observer {
        &self.observers[self.current_index()]
    }

    /// Returns the server that [`Self::current`] queries.
    pub(super) fn server(&self) -> StunServer {
        self.endpoints[self.current_index()].server
    }

    fn current_index(&self) -> usize {
        self.first_public().or_else(|| self.first_observed()).unwrap_or(0)
    }

    fn first_public(&self) -> Option<usize> {
        let is_public = |mapped: SocketAddr| addr::is_public(mapped.ip());
        self.observers.iter().position(|observer| observer.live_mapping().is_some_and(is_public))
    }

    fn first_observed(&self) -> Option<usize> {
        self.observers.iter().position(|observer| observer.live_mapping().is_some())
    }

    /// Returns the next endpoint to query, if it could report a better mapping than the current
    /// one.
    fn next_endpoint(&self) -> Option<&Endpoint> {
        let next = self.endpoints.get(self.observers.len())?;

        // A server at a private address is only worth querying if there is no mapping at all.
        let is_needed = if addr::is_public(next.server.primary.ip()) {
            self.first_public().is_none()
        } else {
            self.first_observed().is_none()
        };

        is_needed.then_some(next)
    }

    /// Returns the next time [`Self::handle_timeout`] should be called.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let failover_at = self.next_endpoint().map(|_| self.next_at);
        self.observers.iter().map(Observer::deadline).chain(failover_at).min()
    }

    /// Schedules an immediate request to every server in use. Called after a network change.
    pub(super) fn refresh(&mut self, now: Instant) {
        for observer in &mut self.observers {
            observer.refresh(now);
        }
        self.next_at = now + NEXT_SERVER_DELAY;
    }

    /// Starts querying the next endpoint if it is due and runs every observer's timers.
    ///
    /// `any_server_responds` indicates whether any STUN server is responding to the node, in either
    /// address family.
    pub(super) fn handle_timeout(&mut self, env: &mut Env, now: Instant, any_server_responds: bool) {
        if self.next_at <= now
            && let Some(next) = self.next_endpoint()
        {
            self.observers.push(new_observer(now, next));
            self.next_at = now + NEXT_SERVER_DELAY;
        }
        self.next_at = self.next_at.max(now);

        for observer in &mut self.observers {
            observer.handle_timeout(env, now, any_server_responds);
        }
    }

    /// Passes a datagram to the observer for `source`, if there is one.
    pub(super) fn handle(
        &mut self,
        env: &mut Env,
        now: Instant,
        source: SocketAddr,
        datagram: &Datagram<'_>,
    ) -> Disposition {
        let observer = self.observers.iter_mut().find(|observer| observer.server() == source);
        let disposition = match observer {
            Some(observer) => observer.handle(env, now, datagram),
            None => Disposition::Ignored,
        };

        // Once a server reports a public mapping, stop querying the less preferred ones.
        if let Some(index) = self.first_public() {
            self.observers.truncate(index + 1);
        }

        disposition
    }
}

fn new_observer(now: Instant, endpoint: &Endpoint) -> Observer {
    Observer::new(now, endpoint.server.primary, endpoint.username.clone(), endpoint.password.clone())
}
