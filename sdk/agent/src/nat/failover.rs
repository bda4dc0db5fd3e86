//! Chooses the STUN server that observes the main socket in one address family.
//!
//! The servers are asked in their order, each a short time after the one before, until one names a public mapping. Those after it
//! are then left alone, so an idle node refreshes one mapping, however many seeds there are. Those before it are tried again from
//! time to time. A private mapping is used only while there is no public one.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::addr;
use meetpoint_proto::wire::StunServer;

use super::observer::{Handled, Observer};
use crate::env::Env;
use crate::stun::Datagram;

/// How long a server may take before the next one is asked too: a challenge and its answer, on all but the slowest lines.
const NEXT_SERVER_DELAY: Duration = Duration::from_millis(500);

/// A STUN server, with the node's credential for it.
#[derive(Clone)]
pub(crate) struct Endpoint {
    pub(crate) server: StunServer,
    pub(crate) username: String,
    pub(crate) password: String,
}

impl std::fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.server.fmt(f)
    }
}

/// The observers of one address family.
#[derive(Debug)]
pub(super) struct Failover {
    /// The preferred one first.
    endpoints: Vec<Endpoint>,
    /// One for each of the first endpoints; never empty.
    observers: Vec<Observer>,
    /// The earliest time at which the next endpoint is asked.
    next_at: Instant,
}

impl Failover {
    /// `None` if there is no endpoint.
    pub(super) fn new(now: Instant, endpoints: Vec<Endpoint>) -> Option<Self> {
        let observers = vec![observer(now, endpoints.first()?)];
        Some(Self { endpoints, observers, next_at: now + NEXT_SERVER_DELAY })
    }

    pub(super) fn observers(&self) -> &[Observer] {
        &self.observers
    }

    pub(super) fn observers_mut(&mut self) -> &mut [Observer] {
        &mut self.observers
    }

    /// The observer whose mapping counts.
    pub(super) fn current(&self) -> &Observer {
        &self.observers[self.current_index()]
    }

    /// The server of [`Self::current`].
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

    /// The next endpoint, if it may know more than those that are asked already.
    fn next(&self) -> Option<&Endpoint> {
        let next = self.endpoints.get(self.observers.len())?;
        let known = if addr::is_public(next.server.primary.ip()) {
            self.first_public()
        } else {
            self.first_observed()
        };
        known.is_none().then_some(next)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.observers.iter().map(Observer::deadline).chain(self.next().map(|_| self.next_at)).min()
    }

    /// Asks again at once, after a change of the network.
    pub(super) fn refresh(&mut self, now: Instant) {
        self.observers.iter_mut().for_each(|observer| observer.refresh(now));
        self.next_at = now + NEXT_SERVER_DELAY;
    }

    /// `has_answer` says that some server answers the node, in either family.
    pub(super) fn handle_timeout(&mut self, env: &mut Env, now: Instant, has_answer: bool) {
        if let Some(next) = self.next().filter(|_| self.next_at <= now) {
            self.observers.push(observer(now, next));
            self.next_at = now + NEXT_SERVER_DELAY;
        }
        self.next_at = self.next_at.max(now);
        for observer in &mut self.observers {
            observer.handle_timeout(env, now, has_answer);
        }
    }

    /// Takes a datagram, if it is for one of the observers.
    pub(super) fn handle(
        &mut self,
        env: &mut Env,
        now: Instant,
        source: SocketAddr,
        datagram: &Datagram<'_>,
    ) -> Handled {
        let observer = self.observers.iter_mut().find(|observer| observer.server() == source);
        let handled = observer.map_or(Handled::Foreign, |observer| observer.handle(env, now, datagram));
        if let Some(index) = self.first_public() {
            self.observers.truncate(index + 1);
        }
        handled
    }
}

fn observer(now: Instant, endpoint: &Endpoint) -> Observer {
    Observer::new(now, endpoint.server.primary, endpoint.username.clone(), endpoint.password.clone())
}
