//! Relay allocations over streams such as TCP and TLS.
//!
//! This module decides when to [dial](super::dial) a stream to the relay and reacts when a stream
//! opens or closes.
//!
//! The server's welcome message includes a nonce, so the first request on a stream skips the
//! authentication challenge. On a network that blocks UDP, this lets a node get a relayed address
//! in two round trips over TCP or three over TLS, including connection setup.

use std::net::IpAddr;

use web_time::{Duration, Instant};

use super::client::{Access, Client};
use super::{MAX_ALLOCATIONS, RelayEvent, Relays, Server, UNUSED_LIFETIME, Udp};
use crate::api::{AllocationId, Output, Socket, StreamId};
use crate::env::Env;
use crate::stun::{Credential, Datagram, MAX_ECHO_LEN};

/// How long a TURN port may leave the first request unanswered if the relay also has an HTTP port.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Retry delay after no stream could be opened.
const STREAM_RETRY_DELAY: Duration = Duration::from_secs(15);

impl Relays {
    pub(super) fn open_streams(&mut self, now: Instant, env: &mut Env) {
        self.recovery.dialled(now);
        if let Some(server) = &self.server
            && !env.is_over_relay_quota
        {
            self.dial.start(now, env, server, self.is_port_suspect);
        }
    }

    /// Sets whether an allocation over a stream is kept beside the one over UDP.
    pub(super) fn keep_stream(&mut self, now: Instant, env: &mut Env, is_needed: bool) {
        self.keeps_stream = is_needed;
        let has_one =
            self.dial.is_running() || self.clients.values().any(|client| self.is_lasting_stream(client));
        if is_needed && !has_one && self.may_try(now) && self.clients.len() < MAX_ALLOCATIONS {
            self.open_streams(now, env);
            self.review_at = Some(now + UNUSED_LIFETIME);
        }
    }

    pub(crate) fn is_stream(&self, id: AllocationId) -> bool {
        self.clients.get(&id).is_some_and(Client::is_stream)
    }

    pub(super) fn is_lasting_stream(&self, client: &Client) -> bool {
        client.is_stream() && client.is_alive() && !self.retiring.contains_key(&client.id)
    }

    pub(crate) fn blocked_udp_port(&self) -> Option<u16> {
        let server = self.server.as_ref().filter(|_| self.udp == Udp::Blocked)?;
        Some(server.stun.first()?.primary.port())
    }

    /// Advances the race of transports, and abandons a port that does not respond.
    pub(super) fn run_streams(&mut self, now: Instant, env: &mut Env) {
        let was_dialling = self.dial.is_running();
        self.dial.handle_timeout(now, env);
        if was_dialling {
            self.note_dial_failure(now);
        }

        if self.suspect_until.take_if(|at| *at <= now).is_some() && self.is_port_suspect {
            self.leave_suspect_port(now, env);
        }
    }

    /// Schedules a retry if all transports have failed.
    fn note_dial_failure(&mut self, now: Instant) {
        if !self.has_allocation() {
            self.next_retry = Some(self.recovery.retry_at(now, STREAM_RETRY_DELAY, false));
            self.events.extend((self.udp == Udp::Blocked).then_some(RelayEvent::Unreachable));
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
        self.process_client_events(now, env);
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

    /// A peer asks for this node, and the server can't tell where it is. If that is because UDP has not answered,
    /// a stream is opened as well, as on the side that asks.
    pub(crate) fn wanted(&mut self, now: Instant, env: &mut Env) {
        self.mark_needed();
        self.verify(now, env);
        if matches!(self.udp, Udp::Waiting { .. } | Udp::Blocked) && self.may_try(now) && !self.has_stream() {
            self.open_streams(now, env);
            self.review_at = Some(now + UNUSED_LIFETIME);
        }
    }

    /// The relay is being asked over a stream, or will be as soon as one is open.
    pub(crate) fn has_stream(&self) -> bool {
        self.dial.is_running() || self.clients.values().any(Client::is_stream)
    }

    pub(crate) fn is_opening(&self, stream: StreamId) -> bool {
        self.dial.is_opening(stream)
    }

    /// Requests an allocation over a newly opened stream. It replaces allocations on older streams.
    pub(crate) fn stream_opened(&mut self, now: Instant, env: &mut Env, stream: StreamId) {
        let Some(route) = self.dial.opened(stream) else { return };
        self.dial.finish(env, route);

        let Some(Server { access, has_http_port, .. }) = &self.server else {
            return env.push(Output::CloseStream { stream });
        };
        self.is_port_suspect = !route.is_http();
        self.suspect_until = has_http_port.then_some(now + FIRST_ANSWER_TIMEOUT);

        let (username, password) = (access.username.clone(), access.password.clone());
        // Only a challenge lets a stalled allocation move to this stream.
        let needs_challenge = self.stalled_allocation(&access.relay).is_some();
        let nonce =
            access.stream_nonce.as_deref().filter(|nonce| !needs_challenge && nonce.len() <= MAX_ECHO_LEN);
        let credential = nonce.map(|nonce| Credential::unchallenged(&username, &password, nonce));
        let others = Vec::new();
        let access = Access {
            socket: Socket::Stream(stream),
            server: route.to,
            relay: access.relay.clone(),
            username,
            password,
            others,
        };
        self.add_client(now, env, access, credential);
    }

    /// Moves a stalled allocation to the stream of the client `id`, which is then discarded. Returns
    /// `false` unless `response` is the relay's first challenge on that stream.
    ///
    /// A mobility ticket can only be used once, so it must not be spent on a silent stream.
    pub(super) fn move_stalled_allocation(
        &mut self,
        now: Instant,
        env: &mut Env,
        id: AllocationId,
        response: &Datagram<'_>,
    ) -> bool {
        let challenged = self.clients.get(&id).filter(|client| client.is_challenged_on_new_stream(response));

        if let Some(stalled) = challenged.and_then(|client| self.stalled_allocation(&client.access().relay))
            && let Some(new) = self.clients.remove(&id)
            && let Some(stalled) = self.clients.get_mut(&stalled)
        {
            stalled.take_over_stream(env, now, &new, response);
            self.is_port_suspect = false;
            return true;
        }
        false
    }

    /// Returns the allocation at this relay that should move to a new stream, if there is one.
    fn stalled_allocation(&self, relay: &[IpAddr]) -> Option<AllocationId> {
        let is_stalled = |client: &&Client| {
            client.needs_new_stream()
                && client.access().relay == relay
                && !self.retiring.contains_key(&client.id)
        };
        self.clients.values().find(is_stalled).map(|client| client.id)
    }

    /// A stream could not be opened, or it has ended.
    pub(crate) fn stream_closed(&mut self, now: Instant, env: &mut Env, stream: StreamId) {
        if self.dial.is_opening(stream) {
            self.dial.failed(now, env, stream);
            self.note_dial_failure(now);
        }

        for client in self.clients.values_mut() {
            if client.access().socket == Socket::Stream(stream) {
                client.on_stream_closed();
            }
        }
        self.process_client_events(now, env);
    }
}
