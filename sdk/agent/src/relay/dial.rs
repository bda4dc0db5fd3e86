//! Opens a stream to a relay by racing the available transports, starting with the cheapest.
//!
//! This module is used for both allocations and latency measurements, so the two always connect to
//! a relay the same way.

use std::collections::VecDeque;
use std::net::SocketAddr;

use meetpoint_proto::addr;
use web_time::{Duration, Instant};

use super::Server;
use crate::api::{Output, StreamId, StreamTransport, UNKNOWN_SERVER_IP};
use crate::env::Env;

/// Stands for the port of an HTTP transport in a relay's address. Only the shell knows its number.
const HTTP_PORT: u16 = 0;
/// The head start of a transport over the next one.
const FALLBACK_DELAY: Duration = Duration::from_millis(250);
/// The head start of the relay's own ports over the longer route via the server.
const VIA_SERVER_DELAY: Duration = Duration::from_millis(750);
/// Timeout for opening a stream to a TURN port.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for opening a stream over HTTP, which takes more round trips.
const HTTP_OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// One way to reach a relay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Route {
    pub(super) transport: StreamTransport,
    pub(super) to: SocketAddr,
}

impl Route {
    pub(super) fn is_http(self) -> bool {
        matches!(self.transport, StreamTransport::HttpPort | StreamTransport::ViaServer)
    }

    fn is_via_server(self) -> bool {
        self.transport == StreamTransport::ViaServer
    }

    /// How long this route is tried before `next` starts as well.
    fn head_start(self, next: Self) -> Duration {
        if next.transport == self.transport {
            Duration::ZERO
        } else if next.is_via_server() {
            VIA_SERVER_DELAY
        } else if self.is_http() {
            // HTTP only comes first if the TURN ports are suspect, and they would win the race.
            OPEN_TIMEOUT
        } else {
            FALLBACK_DELAY
        }
    }
}

#[derive(Debug)]
struct Opening {
    stream: StreamId,
    route: Route,
    until: Instant,
}

/// The streams to one relay that are being opened, and the routes that remain to be tried.
#[derive(Debug, Default)]
pub(super) struct Dial {
    opening: Vec<Opening>,
    untried: VecDeque<Route>,
    next_at: Option<Instant>,
    /// When the latest race began.
    started_at: Option<Instant>,
}

impl Dial {
    /// Starts a race over all routes to the relay. Streams of an earlier race remain part of it.
    pub(super) fn start(&mut self, now: Instant, env: &mut Env, server: &Server, prefers_http: bool) {
        self.started_at = Some(now);
        self.untried = if env.is_page || server.is_member_relay() {
            route_through_server(env, server).into_iter().collect()
        } else {
            routes(server, prefers_http)
        };
        self.open_next(now, env);
    }

    pub(super) const fn started_at(&self) -> Option<Instant> {
        self.started_at
    }

    pub(super) fn is_running(&self) -> bool {
        !self.opening.is_empty()
    }

    pub(super) fn is_opening(&self, stream: StreamId) -> bool {
        self.opening.iter().any(|opening| opening.stream == stream)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.opening.iter().map(|opening| opening.until).chain(self.next_at).min()
    }

    /// Starts the next route if it is due, and closes the streams that did not open in time.
    pub(super) fn handle_timeout(&mut self, now: Instant, env: &mut Env) {
        if self.next_at.is_some_and(|at| at <= now) {
            self.open_next(now, env);
        }

        while let Some(late) = self.opening.iter().find(|opening| opening.until <= now) {
            let stream = late.stream;
            env.push(Output::CloseStream { stream });
            self.failed(now, env, stream);
        }
    }

    /// Hands an open stream over to the caller. The race continues until it is cancelled.
    pub(super) fn opened(&mut self, stream: StreamId) -> Option<Route> {
        let at = self.opening.iter().position(|opening| opening.stream == stream)?;
        Some(self.opening.remove(at).route)
    }

    /// Handles a stream that could not be opened. The next route starts immediately.
    pub(super) fn failed(&mut self, now: Instant, env: &mut Env, stream: StreamId) {
        if self.opened(stream).is_some() {
            self.open_next(now, env);
        }
    }

    pub(super) fn cancel(&mut self, env: &mut Env) {
        self.untried.clear();
        self.next_at = None;

        for Opening { stream, .. } in std::mem::take(&mut self.opening) {
            env.push(Output::CloseStream { stream });
        }
    }

    /// Cancels the race, except for the streams that may still prove better than `winner`.
    ///
    /// When a link returns after an outage, the route via the server can win only because it
    /// started last. Direct routes do not depend on the server, so those attempts continue.
    pub(super) fn finish(&mut self, env: &mut Env, winner: Route) {
        let is_better = |opening: &mut Opening| winner.is_via_server() && !opening.route.is_via_server();
        let better = self.opening.extract_if(.., is_better).collect();

        self.cancel(env);
        self.opening = better;
    }

    fn open_next(&mut self, now: Instant, env: &mut Env) {
        self.next_at = None;
        while let Some(route) = self.untried.pop_front() {
            let stream = env.stream_id();
            let timeout = if route.is_http() { HTTP_OPEN_TIMEOUT } else { OPEN_TIMEOUT };
            self.opening.push(Opening { stream, route, until: now + timeout });
            env.push(Output::OpenStream { stream, to: route.to, transport: route.transport });

            self.next_at = self.untried.front().map(|next| now + route.head_start(*next));
            if self.next_at != Some(now) {
                return;
            }
        }
    }
}

/// Returns the route that only uses the address of the control channel.
fn route_through_server(env: &Env, server: &Server) -> Option<Route> {
    let to = SocketAddr::new(server.ip, HTTP_PORT);
    if server.access.seed.is_some() {
        return Some(Route { transport: StreamTransport::ViaServer, to });
    }

    // A page carries this stream on its control connection, so it has to join first.
    env.has_session.then_some(Route { transport: StreamTransport::HttpPort, to })
}

/// All routes to a relay, in the order in which they are tried.
fn routes(server: &Server, prefers_http: bool) -> VecDeque<Route> {
    let Server { ip, stun, access, has_http_port, .. } = server;

    // The address of the control connection may belong to a proxy, so a server that lists another
    // public address is dialled at both.
    let listed = stun.iter().map(|stun| stun.primary.ip()).find(|listed| listed.is_ipv4() == ip.is_ipv4());
    let other = listed.filter(|listed| listed != ip && addr::is_public(*listed));
    let ips = [*ip].into_iter().chain(other).filter(|ip| *ip != UNKNOWN_SERVER_IP);
    let mut turn = Vec::new();
    for (transport, port) in [(StreamTransport::Tcp, access.tcp), (StreamTransport::Tls, access.tls)] {
        let Some(port) = port else { continue };
        turn.extend(ips.clone().map(|ip| Route { transport, to: SocketAddr::new(ip, port) }));
    }

    let to = SocketAddr::new(*ip, HTTP_PORT);
    let mut http = Vec::new();
    if *has_http_port {
        http.push(Route { transport: StreamTransport::HttpPort, to });
    }
    // Servers that list the HTTP address of a seed also forward streams to it.
    if access.seed.is_some() && access.http.is_some() {
        http.push(Route { transport: StreamTransport::ViaServer, to });
    }

    let ordered = if prefers_http { [http, turn] } else { [turn, http] };
    ordered.concat().into()
}
