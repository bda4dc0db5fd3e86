//! Restores a relay allocation quickly while the application is waiting for it.
//!
//! The regular timeouts are long to minimize traffic from nodes that have no connections. When a
//! path or a connect request needs the relay, the node switches to more aggressive timing, which
//! the code calls *hurrying*:
//!
//! * If the relay does not confirm an allocation within about a second, the allocation is
//!   considered unresponsive and a new stream is opened. An allocation on a stream moves there if
//!   the relay supports that. Any other stays in use until it recovers or has been
//!   [replaced](super::replace). On a stream, the response of any peer counts as a confirmation, and
//!   the deadline follows the delay of recent responses.
//! * Streams that have not connected are redialed every few seconds rather than waiting for TCP's
//!   retransmission timers. The agent also tries the next relay, if there is one.
//! * If the relay cannot be reached, the node retries after one second. If the relay rejects the
//!   request, the regular delay still applies.

use std::net::IpAddr;

use web_time::{Duration, Instant};

use super::client::Client;
use super::streams::TurnPort;
use super::{RelayEvent, Relays, Retry, Udp};
use crate::api::AllocationId;
use crate::env::Env;
use crate::health::response_timeout;

/// How long the node hurries after it last needed the relay. This covers a reboot.
const HURRY_TIME: Duration = Duration::from_secs(120);
/// The time between two races of streams, in addition to four round trips. Every transport has
/// started by then.
const REDIAL_MARGIN: Duration = Duration::from_secs(2);

impl Relays {
    /// Checks that the allocations work, because an application needs one now.
    pub(crate) fn verify(&mut self, now: Instant, env: &mut Env) {
        self.hurry(now);
        self.retry.hurry();
        self.watch_clients(now, env);
    }

    pub(super) fn hurry(&mut self, now: Instant) {
        self.hurry_until = Some(now + HURRY_TIME);
    }

    /// Schedules the next attempt to allocate, normally after `delay`.
    pub(super) fn schedule_retry(&mut self, now: Instant, delay: Duration, is_rejected: bool) {
        let until = now + delay;
        self.retry = if is_rejected {
            Retry::AfterRejection { until }
        } else {
            Retry::AfterSilence { failed_at: now, until }
        };
        self.is_interrupted = true;

        if self.hurry_until.is_some() {
            self.retry.hurry();
        }
    }

    /// Sets a short deadline for each client's next response, if the node is in a hurry.
    pub(super) fn watch_clients(&mut self, now: Instant, env: &mut Env) {
        if self.hurry_until.is_none() {
            return;
        }

        let control_trip = self.control_trip();
        let stream_delay = env.health.stream_delay(now).peak();
        for client in self.clients.values_mut() {
            let delay = if client.is_stream() { stream_delay } else { Duration::ZERO };
            let trip = client.round_trip().unwrap_or(control_trip).max(delay);

            // The STUN server's silence has already taken as long to detect.
            let is_blocked = self.udp == Udp::Blocked && client.is_granted() && !client.is_stream();
            let timeout = if is_blocked { Duration::ZERO } else { response_timeout(trip) };
            client.verify(env, now, timeout);
        }
    }

    /// Handles a peer's response to a check that was sent through this allocation.
    pub(crate) fn on_check_response(&mut self, now: Instant, env: &mut Env, id: AllocationId, rtt: Duration) {
        let Some(client) = self.clients.get_mut(&id).filter(|client| client.is_stream()) else { return };

        let was_silent = client.is_silent();
        env.health.record_stream_response(now, rtt);
        client.record_progress(now);
        if was_silent {
            self.process_client_events(now, env);
        }
    }

    /// The server has listed its relays again, so a relay that rejected this node while it was
    /// shutting down may be back.
    pub(crate) fn retry_if_hurried(&mut self, now: Instant) {
        if self.hurry_until.is_some() {
            self.retry.cut_short(now);
        }
    }

    /// Sets the server to which the node is repeatedly opening trial connections, if any. They
    /// reveal the end of an outage, so a relay on the same host is not redialed meanwhile.
    pub(crate) fn set_probed_host(&mut self, host: Option<IpAddr>) {
        self.is_host_probed = host.zip(self.server()).is_some_and(|(host, relay)| relay.is_at(host));
    }

    pub(super) fn control_trip(&self) -> Duration {
        self.server.as_ref().and_then(|server| server.round_trip).unwrap_or_default()
    }

    pub(super) fn redial_at(&self) -> Option<Instant> {
        let is_usable = |client: &Client| self.is_lasting_stream(client) && !self.is_outdated(client);
        let is_waiting = self.dial.is_running() && !self.clients.values().any(is_usable);

        let is_due =
            self.server.is_some() && self.hurry_until.is_some() && is_waiting && !self.is_host_probed;
        let started_at = self.dial.started_at().filter(|_| is_due)?;
        Some(started_at + REDIAL_MARGIN + 4 * self.control_trip())
    }

    /// Starts another race of streams if the previous one is overdue.
    pub(super) fn redial_if_due(&mut self, now: Instant, env: &mut Env) {
        if self.redial_at().is_none_or(|at| now < at) {
            return;
        }

        self.turn_port = TurnPort::Trusted;
        self.is_interrupted = true;
        self.open_streams(now, env);

        if self.udp == Udp::Blocked || self.clients.values().any(Client::is_silent) {
            self.events.push_back(RelayEvent::Unreachable);
        }
    }

    /// Requests another allocation in place of one that does not respond.
    pub(super) fn on_unresponsive(&mut self, now: Instant, id: AllocationId) {
        if self.clients.get(&id).is_some_and(|client| !client.is_stream()) {
            self.udp = Udp::Blocked;
        }
        self.retry = Retry::AfterSilence { failed_at: now, until: now };
    }

    /// Stops replacing a silent allocation that has responded, unless it is too late for that.
    pub(super) fn recovered(&mut self, now: Instant, env: &mut Env, id: AllocationId) {
        let Some(client) = self.clients.get(&id) else { return };
        let is_enough = !self.is_outdated(client) && (client.is_stream() || !self.keeps_stream);

        if !client.is_stream() {
            self.udp = Udp::Works;
        }

        if is_enough && !self.outgoing().contains(&id) {
            self.dial.cancel(env);
            self.end_ungranted_streams(now, env);
            self.events.push_back(RelayEvent::Kept(id));
        }
        self.events.push_back(RelayEvent::Candidates);
    }
}
