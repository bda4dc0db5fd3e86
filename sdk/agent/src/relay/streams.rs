//! Streams to the relay over TCP, TLS or the control port: when one is opened, and the allocation on it.
//!
//! The first request on a stream is not challenged: the welcome brings a nonce for it. So where UDP is blocked a
//! node has a relayed address two round trips after it has begun to open a stream over TCP, and three over TLS.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::addr;

use super::client::{Access, Client};
use super::{MAX_ALLOCATIONS, News, Relays, Server, UNUSED_LIFETIME, Udp};
use crate::api::{AllocationId, Output, Socket, StreamId, UNKNOWN_SERVER_IP};
use crate::env::Env;
use crate::stun::{Credential, MAX_ECHO_LEN};

/// Stands for the control port in a relay's address. Only the shell knows its number.
const CONTROL_PORT: u16 = 0;
/// Timeout for opening a stream to the control port, perhaps through a proxy.
const CONTROL_PORT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a port of TURN may leave the first request unanswered while there is the control port.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Each transport starts this much later than the cheaper one before it.
const FALLBACK_DELAY: Duration = Duration::from_millis(250);
/// Timeout for opening a stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// Retry delay after no stream could be opened.
const STREAM_RETRY_DELAY: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Copy)]
pub(super) struct Opening {
    pub(super) stream: StreamId,
    to: SocketAddr,
    pub(super) until: Instant,
}

/// A way to the relay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Transport {
    Tcp(u16),
    Tls(u16),
    ControlPort,
}

/// The transports that are still to be tried.
#[derive(Debug, Default)]
pub(super) struct Fallbacks {
    pub(super) has_control_port: bool,
    /// The last stream to a port of TURN has opened and brought no allocation. Some firewalls accept each connection and pass only HTTPS.
    pub(super) is_port_suspect: bool,
    untried: VecDeque<Transport>,
    next_at: Option<Instant>,
    /// When a suspect port is given up for the control port.
    suspect_until: Option<Instant>,
}

impl Fallbacks {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.next_at.into_iter().chain(self.suspect_until).min()
    }
}

impl Relays {
    pub(crate) fn allow_control_port(&mut self) {
        self.fallbacks.has_control_port = true;
    }

    pub(super) fn open_streams(&mut self, now: Instant, env: &mut Env) {
        let Some(Server { access, .. }) = &self.server else { return };
        let control_port = self.fallbacks.has_control_port.then_some(Transport::ControlPort);
        let mut transports = [access.tcp.map(Transport::Tcp), access.tls.map(Transport::Tls), control_port];
        if self.fallbacks.is_port_suspect {
            transports.rotate_right(1);
        }
        self.fallbacks.untried = transports.into_iter().flatten().collect();
        self.open_next(now, env);
    }

    /// Sets whether an allocation over a stream is kept beside the one over UDP.
    pub(super) fn keep_stream(&mut self, now: Instant, env: &mut Env, is_needed: bool) {
        self.keeps_stream = is_needed;
        let lasts = |client: &Client| {
            client.is_stream() && !client.is_ending() && !self.retiring.contains_key(&client.id)
        };
        let has_one = !self.opening.is_empty() || self.clients.values().any(lasts);
        if is_needed && !has_one && self.may_try(now) && self.clients.len() < MAX_ALLOCATIONS {
            self.open_streams(now, env);
            self.review = Some(now + UNUSED_LIFETIME);
        }
    }

    pub(crate) fn blocked_udp_port(&self) -> Option<u16> {
        let server = self.server.as_ref().filter(|_| self.udp == Udp::Blocked)?;
        Some(server.stun.first()?.primary.port())
    }

    fn open_next(&mut self, now: Instant, env: &mut Env) {
        let transport = self.fallbacks.untried.pop_front();
        // The control port takes more round trips to open, so it is not raced when it comes first.
        let delay = if transport == Some(Transport::ControlPort) { OPEN_TIMEOUT } else { FALLBACK_DELAY };
        self.fallbacks.next_at = self.fallbacks.untried.front().map(|_| now + delay);
        match (transport, &self.server) {
            (Some(Transport::Tcp(port)), _) => self.open_stream(now, env, port, false),
            (Some(Transport::Tls(port)), _) => self.open_stream(now, env, port, true),
            (Some(Transport::ControlPort), Some(server)) => {
                let relay = SocketAddr::new(server.ip, CONTROL_PORT);
                let stream = self.begin_opening(env, relay, now + CONTROL_PORT_TIMEOUT);
                env.push(Output::OpenControlPortStream { stream, relay });
            }
            (Some(Transport::ControlPort), None) | (None, _) => {}
        }
    }

    fn begin_opening(&mut self, env: &mut Env, to: SocketAddr, until: Instant) -> StreamId {
        let stream = env.stream_id();
        self.opening.push(Opening { stream, to, until });
        stream
    }

    /// The address of the control connection may be a proxy's, so a server that names another public one is dialled at both.
    fn open_stream(&mut self, now: Instant, env: &mut Env, port: u16, tls: bool) {
        let Some(server) = &self.server else { return };
        let named =
            server.stun.iter().map(|stun| stun.primary.ip()).find(|ip| ip.is_ipv4() == server.ip.is_ipv4());
        let other = named.filter(|ip| *ip != server.ip && addr::is_public(*ip));
        for ip in [server.ip].into_iter().chain(other).filter(|ip| *ip != UNKNOWN_SERVER_IP) {
            let to = SocketAddr::new(ip, port);
            let stream = self.begin_opening(env, to, now + OPEN_TIMEOUT);
            env.push(Output::OpenStream { stream, to, tls });
        }
    }

    /// Tries the next transport, and gives up streams that don't open in time.
    pub(super) fn run_streams(&mut self, now: Instant, env: &mut Env) {
        if self.fallbacks.next_at.is_some_and(|at| at <= now) {
            self.open_next(now, env);
        }
        if self.fallbacks.suspect_until.take_if(|at| *at <= now).is_some() && self.fallbacks.is_port_suspect {
            self.leave_suspect_port(now, env);
        }
        let is_late = |opening: &&Opening| opening.until <= now;
        let late: Vec<StreamId> = self.opening.iter().filter(is_late).map(|opening| opening.stream).collect();
        for stream in late {
            env.push(Output::CloseStream { stream });
            self.stream_closed(now, env, stream);
        }
    }

    fn leave_suspect_port(&mut self, now: Instant, env: &mut Env) {
        self.end_ungranted_streams(now, env);
        if self.keeps_stream || (!self.has_allocation() && self.udp == Udp::Blocked) {
            self.open_streams(now, env);
        }
    }

    pub(super) fn end_ungranted_streams(&mut self, now: Instant, env: &mut Env) {
        for client in self.clients.values_mut() {
            if client.is_stream() && !client.is_granted() {
                client.end(env, now);
            }
        }
        self.take_news(now, env);
    }

    /// Counts UDP as blocked if an allocation over it has ended in silence, as when a firewall or a VPN is switched on.
    pub(super) fn fall_back_from_udp(&mut self, id: AllocationId) -> bool {
        let is_silent = self
            .clients
            .get(&id)
            .is_some_and(|client| client.is_unanswered && client.access().socket == Socket::Main);
        if is_silent {
            self.udp = Udp::Blocked;
        }
        is_silent
    }

    /// Closes all streams that are being opened.
    pub(super) fn close_opening(&mut self, env: &mut Env) {
        for opening in std::mem::take(&mut self.opening) {
            env.push(Output::CloseStream { stream: opening.stream });
        }
        self.fallbacks.next_at = None;
    }

    /// A peer asks for this node, and the server can't tell where it is. If that is because UDP has not answered,
    /// a stream is opened as well, as on the side that asks.
    pub(crate) fn wanted(&mut self, now: Instant, env: &mut Env) {
        self.need();
        if matches!(self.udp, Udp::Waiting { .. } | Udp::Blocked) && self.may_try(now) && !self.has_stream() {
            self.open_streams(now, env);
            self.review = Some(now + UNUSED_LIFETIME);
        }
    }

    /// The relay is being asked over a stream, or will be as soon as one is open.
    pub(crate) fn has_stream(&self) -> bool {
        !self.opening.is_empty() || self.clients.values().any(Client::is_stream)
    }

    pub(crate) fn is_opening(&self, stream: StreamId) -> bool {
        self.opening.iter().any(|opening| opening.stream == stream)
    }

    /// The first stream that opens carries the allocation; the others are not needed.
    pub(crate) fn stream_opened(&mut self, now: Instant, env: &mut Env, stream: StreamId) {
        let found = self.opening.iter().position(|opening| opening.stream == stream);
        let Some(Opening { to: server, .. }) = found.map(|at| self.opening.remove(at)) else { return };
        self.close_opening(env);
        self.fallbacks.is_port_suspect = server.port() != CONTROL_PORT;
        self.fallbacks.suspect_until = self.fallbacks.has_control_port.then_some(now + FIRST_ANSWER_TIMEOUT);
        let Some(Server { access, .. }) = &self.server else {
            return env.push(Output::CloseStream { stream });
        };
        let (username, password) = (access.username.clone(), access.password.clone());
        let nonce = access.stream_nonce.as_deref().filter(|nonce| nonce.len() <= MAX_ECHO_LEN);
        let credential = nonce.map(|nonce| Credential::unchallenged(&username, &password, nonce));
        let others = Vec::new();
        let access = Access {
            socket: Socket::Stream(stream),
            server,
            relay: access.relay.clone(),
            username,
            password,
            others,
        };
        self.add_client(now, env, access, credential);
    }

    /// A stream could not be opened, or it has ended.
    pub(crate) fn stream_closed(&mut self, now: Instant, env: &mut Env, stream: StreamId) {
        let was_opening = self.is_opening(stream);
        self.opening.retain(|opening| opening.stream != stream);
        if was_opening && self.fallbacks.next_at.is_some() {
            // The transport was refused: nothing is gained by waiting.
            self.open_next(now, env);
        } else if was_opening && !self.has_allocation() {
            self.retry = Some(now + STREAM_RETRY_DELAY);
            self.news.extend((self.udp == Udp::Blocked).then_some(News::Unreachable));
        }
        for client in self.clients.values_mut() {
            if client.access().socket == Socket::Stream(stream) {
                client.broke();
            }
        }
        self.take_news(now, env);
    }
}
