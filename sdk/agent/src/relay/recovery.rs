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
use super::{Context, RelayEvent, Relays, Udp};
use crate::api::AllocationId;
use crate::env::Env;

/// How long the node hurries after it last needed the relay. This covers a reboot.
const HURRY_TIME: Duration = Duration::from_secs(120);
/// How long a relay may take to respond, in addition to two round trips. A request over UDP is
/// sent three times within it.
const RESPONSE_MARGIN: Duration = Duration::from_millis(750);
/// The time between two races of streams, in addition to four round trips. Every transport has
/// started by then.
const REDIAL_MARGIN: Duration = Duration::from_secs(2);
/// Retry delay after the relay could not be reached.
const HURRIED_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The state of the recovery at one relay.
#[derive(Debug, Default)]
pub(super) struct Recovery {
    hurry_until: Option<Instant>,
    /// When the last attempt failed, unless the relay rejected it.
    failed_at: Option<Instant>,
    dialled_at: Option<Instant>,
    /// The relay has been unreachable or has lost an allocation since the last one was granted.
    pub(super) is_interrupted: bool,
    /// UDP counts as blocked unless the STUN server responds by then.
    pub(super) udp_until: Option<Instant>,
    /// Whether the node is already opening trial connections to the relay's host.
    is_host_probed: bool,
}

impl Recovery {
    pub(super) fn hurry(&mut self, now: Instant) {
        self.hurry_until = Some(now + HURRY_TIME);
    }

    pub(super) fn dialled(&mut self, now: Instant) {
        self.dialled_at = Some(now);
    }

    /// The time of the next attempt. `delay` applies if the relay has rejected the last one, or if
    /// the node is not in a hurry.
    pub(super) fn retry_at(&mut self, now: Instant, delay: Duration, is_rejected: bool) -> Instant {
        self.failed_at = (!is_rejected).then_some(now);
        self.is_interrupted = true;
        let is_shortened = !is_rejected && self.hurry_until.is_some();
        now + if is_shortened { delay.min(HURRIED_RETRY_DELAY) } else { delay }
    }
}

impl Relays {
    /// Checks that the allocations work, because an application needs one now.
    pub(crate) fn verify(&mut self, now: Instant, env: &mut Env) {
        self.recovery.hurry(now);
        if let Some(failed_at) = self.recovery.failed_at {
            self.next_retry = self.next_retry.map(|at| at.min(failed_at + HURRIED_RETRY_DELAY));
        }

        self.watch_clients(now, env);
    }

    /// Sets a short deadline for each client's next response, if the node is in a hurry.
    pub(super) fn watch_clients(&mut self, now: Instant, env: &mut Env) {
        if self.recovery.hurry_until.is_none() {
            return;
        }

        let control_trip = self.control_trip();
        for client in self.clients.values_mut() {
            let trip = client.round_trip().unwrap_or(control_trip).max(client.delay.get());

            // The STUN server's silence has already taken as long to detect.
            let is_blocked = self.udp == Udp::Blocked && client.is_granted() && !client.is_stream();
            let timeout = if is_blocked { Duration::ZERO } else { RESPONSE_MARGIN + 2 * trip };
            client.verify(env, now, timeout);
        }
    }

    /// Handles a peer's response to a check that was sent through this allocation.
    pub(crate) fn on_check_response(&mut self, now: Instant, env: &mut Env, id: AllocationId, rtt: Duration) {
        let Some(client) = self.clients.get_mut(&id).filter(|client| client.is_stream()) else { return };

        let was_silent = client.is_silent();
        client.delay.record(rtt);
        client.record_progress(now);
        if was_silent {
            self.process_client_events(now, env);
        }
    }

    /// A path has gone silent, and the STUN server is being asked. Streams are opened if it does
    /// not respond.
    pub(crate) fn suspect_udp(&mut self, now: Instant) {
        if self.server.is_some() && self.udp == Udp::Works {
            self.recovery.hurry(now);
            let until = now + RESPONSE_MARGIN + 2 * self.control_trip();
            self.recovery.udp_until.get_or_insert(until);
        }
    }

    /// The server has listed its relays again, so a relay that rejected this node while it was
    /// shutting down may be back.
    pub(crate) fn retry_if_hurried(&mut self, now: Instant) {
        if self.recovery.hurry_until.is_some() {
            self.next_retry = self.next_retry.map(|at| at.min(now));
        }
    }

    /// Sets the server to which the node is repeatedly opening trial connections, if any. They
    /// reveal the end of an outage, so a relay on the same host is not redialed meanwhile.
    pub(crate) fn set_probed_host(&mut self, host: Option<IpAddr>) {
        self.recovery.is_host_probed = host.zip(self.server()).is_some_and(|(host, relay)| relay.is_at(host));
    }

    fn control_trip(&self) -> Duration {
        self.server.as_ref().and_then(|server| server.round_trip).unwrap_or_default()
    }

    pub(super) fn recovery_timeout(&self) -> Option<Instant> {
        self.redial_at().into_iter().chain(self.recovery.udp_until).min()
    }

    fn redial_at(&self) -> Option<Instant> {
        let is_usable = |client: &Client| self.is_lasting_stream(client) && !self.is_outdated(client);
        let is_waiting = self.dial.is_running() && !self.clients.values().any(is_usable);

        let is_due = self.recovery.hurry_until.is_some() && is_waiting && !self.recovery.is_host_probed;
        let dialled_at = self.recovery.dialled_at.filter(|_| is_due)?;
        Some(dialled_at + REDIAL_MARGIN + 4 * self.control_trip())
    }

    /// Handles expired timers. The hurry ends as soon as the node is idle.
    pub(super) fn run_recovery(&mut self, now: Instant, cx: &mut Context<'_>, is_idle: bool) {
        self.recovery.hurry_until.take_if(|until| is_idle || *until <= now);

        if self.recovery.udp_until.take_if(|until| *until <= now).is_some() && !is_idle {
            self.mark_udp_blocked(now, cx);
            self.verify(now, cx.env);
        }

        if self.redial_at().is_some_and(|at| at <= now) {
            self.is_port_suspect = false;
            self.recovery.is_interrupted = true;
            self.open_streams(now, cx.env);
            if self.udp == Udp::Blocked || self.clients.values().any(Client::is_silent) {
                self.events.push_back(RelayEvent::Unreachable);
            }
        }
    }

    /// Requests another allocation in place of one that does not respond.
    pub(super) fn on_unresponsive(&mut self, now: Instant, id: AllocationId) {
        if self.clients.get(&id).is_some_and(|client| !client.is_stream()) {
            self.udp = Udp::Blocked;
        }
        self.next_retry = Some(now);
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
