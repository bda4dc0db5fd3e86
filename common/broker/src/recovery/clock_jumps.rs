//! Detects jumps in the wall clock and renews all certificates when one occurs.
//!
//! Certificates, STUN credentials and resume tokens expire according to the server's wall clock,
//! and a node validates its peers' certificates against the time that it received from the server.
//! The clock can jump while nodes are online, for example when a machine wakes from sleep, or when
//! a board without a battery-backed clock synchronizes a minute after booting. Nodes that joined
//! before the jump and nodes that joined after it would then reject each other's certificates.
//!
//! To prevent this, the broker issues every member a new certificate, which also carries the new
//! time. This does not work for nodes that use protocol revision 0 or that got their certificate
//! from another server. Those nodes have to rejoin instead.

use std::time::Instant;

use meetpoint_proto::Code;
use meetpoint_proto::wire::Refusal;

use crate::api::{ConnId, Event, Output};
use crate::{Broker, millis};

/// The clock was set if it differs by this much from the last known time, advanced by the monotonic
/// clock. NTP corrects less than a second by slewing, which changes both clocks. The value is far
/// less than [`meetpoint_proto::certificate::MAX_SKEW_S`].
const MIN_CLOCK_STEP_MS: u64 = 10_000;

impl Broker {
    /// Updates the wall time. Small steps add up, because the reference only changes when the
    /// members renew.
    pub(crate) fn wall(&mut self, now: Instant, unix_ms: u64) {
        self.wall = Some((now, unix_ms));
        let (at, from_ms) = *self.renewed_at.get_or_insert((now, unix_ms));
        let expected_ms = from_ms.saturating_add(millis(now.saturating_duration_since(at)));
        if expected_ms.abs_diff(unix_ms) < MIN_CLOCK_STEP_MS {
            return;
        }

        self.renewed_at = Some((now, unix_ms));
        let members: Vec<ConnId> = self.presences.values().copied().collect();
        self.outputs.push_back(Output::Event(Event::ClockSet { from_ms: expected_ms, to_ms: unix_ms }));
        for conn in members {
            self.renew_outdated(now, conn);
        }
    }

    fn renew_outdated(&mut self, now: Instant, conn: ConnId) {
        if let Some(presence) = self.presence_mut(conn) {
            presence.certificate.note_clock_jump();
        }

        self.renew(conn);
        if self.presence(conn).is_some_and(|presence| !presence.certificate.is_renewing()) {
            self.rejoin(now, conn);
        }
    }

    /// Closes the connection of a member whose clock is wrong. It rejoins within a second, and
    /// receives the time in `welcome`.
    pub(crate) fn rejoin(&mut self, now: Instant, conn: ConnId) {
        self.force_rejoin(now, conn, "the server's clock changed, so the node must rejoin");
    }

    /// Closes the connection of a member so that it rejoins within a second.
    pub(crate) fn force_rejoin(&mut self, now: Instant, conn: ConnId, why: &str) {
        let refusal = Refusal::new(Code::CertificateExpired).detail(why);
        self.close(now, conn, refusal);
    }
}
