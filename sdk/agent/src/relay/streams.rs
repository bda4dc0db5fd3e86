//! Streams to the relay over TCP or TLS: when one is opened, and the allocation on it.
//!
//! The first request on a stream is not challenged: the welcome brings a nonce for it. So where UDP is blocked a
//! node has a relayed address two round trips after it has begun to open a stream over TCP, and three over TLS.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::addr;

use super::client::{Access, Client};
use super::{News, Relays, Server, UNUSED_LIFETIME, Udp};
use crate::api::{Output, Socket, StreamId};
use crate::env::Env;
use crate::stun::{Credential, MAX_ECHO_LEN};

/// TLS starts this much later than TCP, which is cheaper and almost always there.
const TLS_DELAY: Duration = Duration::from_millis(250);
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

impl Relays {
    pub(super) fn open_streams(&mut self, now: Instant, env: &mut Env) {
        let Some(Server { access, .. }) = &self.server else { return };
        let (tcp, tls) = (access.tcp, access.tls);
        match (tcp, tls) {
            (Some(port), _) => self.open_stream(now, env, port, false),
            (None, Some(port)) => return self.open_stream(now, env, port, true),
            (None, None) => return,
        }
        self.tls_at = tls.map(|_| now + TLS_DELAY);
    }

    /// The address of the control connection may be a proxy's, so a server that names another public one is dialled at both.
    fn open_stream(&mut self, now: Instant, env: &mut Env, port: u16, tls: bool) {
        let Some(server) = &self.server else { return };
        let named =
            server.stun.iter().map(|stun| stun.primary.ip()).find(|ip| ip.is_ipv4() == server.ip.is_ipv4());
        let other = named.filter(|ip| *ip != server.ip && addr::is_public(*ip));
        for ip in [server.ip].into_iter().chain(other) {
            let to = SocketAddr::new(ip, port);
            self.last_stream = self.last_stream.wrapping_add(1);
            let stream = StreamId(self.last_stream);
            self.opening.push(Opening { stream, to, until: now + OPEN_TIMEOUT });
            env.push(Output::OpenStream { stream, to, tls });
        }
    }

    /// Tries TLS, and gives up streams that don't open in time.
    pub(super) fn run_streams(&mut self, now: Instant, env: &mut Env) {
        let tls = self.server.as_ref().and_then(|server| server.access.tls);
        if self.tls_at.take_if(|at| *at <= now).is_some()
            && let Some(port) = tls
        {
            self.open_stream(now, env, port, true);
        }
        let is_late = |opening: &&Opening| opening.until <= now;
        let late: Vec<StreamId> = self.opening.iter().filter(is_late).map(|opening| opening.stream).collect();
        for stream in late {
            env.push(Output::CloseStream { stream });
            self.stream_closed(now, env, stream);
        }
    }

    /// Closes all streams that are being opened.
    pub(super) fn close_opening(&mut self, env: &mut Env) {
        for opening in std::mem::take(&mut self.opening) {
            env.push(Output::CloseStream { stream: opening.stream });
        }
        self.tls_at = None;
    }

    /// A peer asks for this node, and the server can't tell where it is. If that is because UDP has not answered yet,
    /// a stream is opened as well, as on the side that asks.
    pub(crate) fn wanted(&mut self, now: Instant, env: &mut Env) {
        if matches!(self.udp, Udp::Waiting { .. }) && self.may_try(now) && !self.has_stream() {
            self.open_streams(now, env);
            self.review = Some(now + UNUSED_LIFETIME);
        }
    }

    /// The relay is being asked over a stream, or will be as soon as one is open.
    fn has_stream(&self) -> bool {
        let is_stream = |client: &Client| matches!(client.access().socket, Socket::Stream(_));
        !self.opening.is_empty() || self.clients.values().any(is_stream)
    }

    /// The first stream that opens carries the allocation; the others are not needed.
    pub(crate) fn stream_opened(&mut self, now: Instant, env: &mut Env, stream: StreamId) {
        let found = self.opening.iter().position(|opening| opening.stream == stream);
        let Some(Opening { to: server, .. }) = found.map(|at| self.opening.remove(at)) else { return };
        self.close_opening(env);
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
        let was_opening = self.opening.iter().any(|opening| opening.stream == stream);
        self.opening.retain(|opening| opening.stream != stream);
        if was_opening && self.tls_at.take().is_some() {
            // TCP was refused: nothing is gained by waiting.
            if let Some(port) = self.server.as_ref().and_then(|server| server.access.tls) {
                self.open_stream(now, env, port, true);
            }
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
