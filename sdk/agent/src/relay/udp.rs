//! Tracks whether UDP reaches the relay, and falls back to a stream if it does not.
//!
//! If the STUN server does not respond to the node's Binding request within one and a half round
//! trips, UDP is considered blocked and the allocation is requested over a
//! [stream](super::streams). If an outgoing or incoming connection attempt starts before this
//! timeout expires, the node opens the stream right away. The stream is closed again if UDP turns
//! out to work.

use web_time::{Duration, Instant};

use super::{Context, RelayEvent, Relays};
use crate::env::Env;
use crate::health::response_timeout;

/// How long to wait for a Binding response before trying a stream, as a multiple of the control
/// connection's round-trip time. The response normally takes one round trip. If UDP works and the
/// response was merely delayed or lost, the stream is closed as soon as a response arrives.
const UDP_TIMEOUT_ROUND_TRIPS: f64 = 1.5;
/// Lower bound on the UDP timeout.
const MIN_UDP_TIMEOUT: Duration = Duration::from_millis(50);
/// Upper bound on the UDP timeout. A lost datagram is retransmitted twice within this time.
const MAX_UDP_TIMEOUT: Duration = Duration::from_millis(500);

/// Whether UDP is known to reach the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Udp {
    /// UDP has not been tried yet.
    #[default]
    Unknown,
    /// The first request is in flight. UDP is blocked unless a response arrives by `until`.
    Waiting {
        until: Instant,
    },
    Works,
    /// UDP has worked, but a path has gone silent. It is blocked unless a response arrives by
    /// `until`.
    Doubted {
        until: Instant,
    },
    Blocked,
}

impl Udp {
    pub(super) const fn is_usable(self) -> bool {
        matches!(self, Self::Works | Self::Doubted { .. })
    }

    pub(super) const fn deadline(self) -> Option<Instant> {
        match self {
            Self::Waiting { until } | Self::Doubted { until } => Some(until),
            Self::Unknown | Self::Works | Self::Blocked => None,
        }
    }
}

impl Relays {
    /// Uses streams without trying UDP first, because either the node or the relay has no socket.
    pub(crate) fn skip_udp(&mut self) {
        self.udp = Udp::Blocked;
    }

    /// Starts the UDP timeout after a request was sent to the server.
    pub(crate) fn await_udp(&mut self, now: Instant) {
        let Some(server) = &self.server else { return };
        if matches!(self.udp, Udp::Blocked | Udp::Doubted { .. }) {
            return;
        }

        let timeout = server.round_trip.map_or(MAX_UDP_TIMEOUT, |rtt| rtt.mul_f64(UDP_TIMEOUT_ROUND_TRIPS));
        self.udp = Udp::Waiting { until: now + timeout.clamp(MIN_UDP_TIMEOUT, MAX_UDP_TIMEOUT) };
    }

    /// Sets a deadline for the STUN request that is pending because a path has gone silent.
    pub(crate) fn suspect_udp(&mut self, now: Instant) {
        if self.server.is_none() || !self.udp.is_usable() {
            return;
        }

        self.hurry(now);
        if self.udp == Udp::Works {
            self.udp = Udp::Doubted { until: now + response_timeout(self.control_trip()) };
        }
    }

    /// Handles a UDP response from the server. Streams that do not carry an allocation yet are no
    /// longer needed, so they are closed.
    pub(crate) fn on_udp_response(&mut self, now: Instant, cx: &mut Context<'_>, is_needed: bool) {
        if std::mem::replace(&mut self.udp, Udp::Works).is_usable() {
            return;
        }

        if !self.is_socket_replaced() && !self.prefers_stream() {
            self.dial.cancel(cx.env);
            self.end_ungranted_streams(now, cx.env);
        }

        if is_needed || self.expects_relaying(cx.network) {
            self.ensure_allocation(now, cx);
        }
    }

    /// Handles a network change by checking that the allocations are still valid. If UDP was
    /// blocked, it is tried again.
    pub(crate) fn probe(&mut self, now: Instant, env: &mut Env) {
        if self.udp == Udp::Blocked {
            self.udp = Udp::Unknown;
            if self.is_home() {
                // Restart the UDP timeout. If UDP is still blocked and the node failed to notice,
                // it would release its allocation and become unreachable.
                self.await_udp(now);
            }
        }

        self.probe_allocations(now, env);
    }

    pub(crate) fn blocked_udp_port(&self) -> Option<u16> {
        let server = self.server.as_ref().filter(|_| self.udp == Udp::Blocked)?;
        Some(server.stun.first()?.primary.port())
    }

    /// Handles the expiry of the UDP timeout.
    pub(super) fn run_udp(&mut self, now: Instant, cx: &mut Context<'_>, is_idle: bool) {
        match self.udp {
            Udp::Waiting { until } if until <= now => self.mark_udp_blocked(now, cx),
            Udp::Doubted { until } if until <= now && is_idle => self.udp = Udp::Works,
            Udp::Doubted { until } if until <= now => {
                self.mark_udp_blocked(now, cx);
                self.verify(now, cx.env);
            }
            _ => {}
        }
    }

    /// Marks UDP as blocked, cancels pending UDP allocations and falls back to a stream.
    fn mark_udp_blocked(&mut self, now: Instant, cx: &mut Context<'_>) {
        self.udp = Udp::Blocked;
        for client in self.clients.values_mut() {
            if !client.is_stream() && !client.is_granted() {
                client.end(cx.env, now);
            }
        }

        if !self.has_allocation() && !self.retry.is_allowed(now) {
            // Streams have already failed, so no transport is left to try.
            self.events.push_back(RelayEvent::Unreachable);
        }
        self.ensure_allocation(now, cx);
    }
}
