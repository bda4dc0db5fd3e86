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

/// Whether streams to the relay's TURN ports carry TURN. Some firewalls accept every connection, and
/// only forward HTTPS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum TurnPort {
    #[default]
    Trusted,
    /// A stream has opened. It is abandoned for the HTTP port unless the relay responds by `until`.
    OnTrial { until: Instant },
    /// The last stream has opened, but the relay has not responded on it.
    Suspect,
}

impl TurnPort {
    pub(super) const fn deadline(self) -> Option<Instant> {
        match self {
            Self::OnTrial { until } => Some(until),
            Self::Trusted | Self::Suspect => None,
        }
    }
}

impl Relays {
    pub(super) fn open_streams(&mut self, now: Instant, env: &mut Env) {
        if let Some(server) = &self.server
            && !env.is_over_relay_quota
        {
            self.dial.start(now, env, server, self.turn_port != TurnPort::Trusted);
        }
    }

    /// Sets whether an allocation over a stream is kept beside the one over UDP.
    pub(super) fn keep_stream(&mut self, now: Instant, env: &mut Env, is_needed: bool) {
        self.keeps_stream = is_needed;
        let has_one =
            self.dial.is_running() || self.clients.values().any(|client| self.is_lasting_stream(client));
        if is_needed && !has_one && self.retry.is_allowed(now) && self.clients.len() < MAX_ALLOCATIONS {
            self.open_streams(now, env);
            self.review_at = Some(now + UNUSED_LIFETIME);
        }
    }

    pub(crate) fn is_stream(&self, id: AllocationId) -> bool {
        self.clients.get(&id).is_some_and(Client::is_stream)
    }

    pub(crate) fn is_silent(&self, id: AllocationId) -> bool {
        self.clients.get(&id).is_some_and(Client::is_silent)
    }

    pub(super) fn is_lasting_stream(&self, client: &Client) -> bool {
        client.is_stream() && client.is_alive() && !self.replacement.is_draining(client.id)
    }

    /// Advances the race of transports, and abandons a port that does not respond.
    pub(super) fn run_streams(&mut self, now: Instant, env: &mut Env) {
        let was_dialling = self.dial.is_running();
        self.dial.handle_timeout(now, env);
        if was_dialling {
            self.note_dial_failure(now);
        }

        if self.turn_port.deadline().is_some_and(|until| until <= now) {
            self.turn_port = TurnPort::Suspect;
            self.leave_suspect_port(now, env);
        }
    }

    /// Schedules a retry if all transports have failed.
    fn note_dial_failure(&mut self, now: Instant) {
        if !self.has_allocation() {
            self.schedule_retry(now, STREAM_RETRY_DELAY, false);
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

    /// A peer asks for this node, and the server can't tell where it is. If that is because UDP has not answered,
    /// a stream is opened as well, as on the side that asks.
    pub(crate) fn wanted(&mut self, now: Instant, env: &mut Env) {
        self.mark_needed();
        self.verify(now, env);
        if matches!(self.udp, Udp::Waiting { .. } | Udp::Blocked)
            && self.retry.is_allowed(now)
            && !self.has_stream()
        {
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
        self.turn_port = match (route.is_http(), has_http_port) {
            (true, _) => TurnPort::Trusted,
            (false, true) => TurnPort::OnTrial { until: now + FIRST_ANSWER_TIMEOUT },
            (false, false) => TurnPort::Suspect,
        };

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
            self.turn_port = TurnPort::Trusted;

            // An allocation from an earlier session still needs a successor.
            self.replacement.step_now(now);
            return true;
        }
        false
    }

    /// Returns the allocation at this relay that should move to a new stream, if there is one.
    fn stalled_allocation(&self, relay: &[IpAddr]) -> Option<AllocationId> {
        let is_stalled = |client: &&Client| {
            client.needs_new_stream()
                && client.access().relay == relay
                && !self.replacement.is_draining(client.id)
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
