//! Whether a member is awake and still responds.

use std::time::{Duration, Instant};

use crate::api::ConnId;
use crate::keepalive::{Keepalive, KeepaliveAction, KeepaliveTiming};

/// The limit on a member's muted addresses: a private and a public one for each family.
const MAX_MUTED: u8 = 4;

/// A member's keepalive, and what is waiting for its next sign of life.
#[derive(Debug)]
pub(crate) struct Liveness {
    keepalive: Keepalive,
    monitor: Monitor,
    is_dormant: bool,
    is_unconfirmed: bool,
    /// When the node was last sent `wanted` since it fell asleep or woke up.
    wanted_at: Option<Instant>,
    /// The joining nodes that want the member's key or name.
    contenders: Vec<ConnId>,
}

/// Who runs a member's keepalive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Monitor {
    Broker,
    /// The server that holds the connection. It also drops the observations of `muted` addresses.
    Holder {
        muted: u8,
    },
}

impl Liveness {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            keepalive: Keepalive::new(now, KeepaliveTiming::default(), 0, None),
            monitor: Monitor::Broker,
            is_dormant: false,
            is_unconfirmed: false,
            wanted_at: None,
            contenders: Vec::new(),
        }
    }

    /// Creates the state of a resumed session, which the node has yet to confirm.
    pub(crate) fn resumed(now: Instant) -> Self {
        Self { is_unconfirmed: true, ..Self::new(now) }
    }

    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.is_unconfirmed
    }

    pub(crate) fn confirm_resumption(&mut self) {
        self.is_unconfirmed = false;
    }

    /// Restarts the keepalive with new intervals.
    pub(crate) fn restart(&mut self, now: Instant, timing: KeepaliveTiming) {
        self.keepalive.timing = timing;
        self.keepalive.heard_at = now;
    }

    /// Returns `false` for the guests of an introducer, which are never pinged.
    pub(crate) fn has_keepalive(&self) -> bool {
        self.keepalive.timing != KeepaliveTiming::default()
    }

    /// Records a message from the node. Returns the number of a ping to send, if one is due.
    pub(crate) fn note_message(&mut self, now: Instant) -> Option<u64> {
        if self.is_delegated() || !self.has_keepalive() { None } else { self.keepalive.heard(now) }
    }

    pub(crate) fn heard_at(&self) -> Instant {
        self.keepalive.heard_at
    }

    pub(crate) fn due_at(&self) -> Instant {
        self.keepalive.due_at()
    }

    pub(crate) fn poll(&mut self, now: Instant) -> Option<KeepaliveAction> {
        self.keepalive.poll(now)
    }

    /// Starts a ping and returns its number.
    pub(crate) fn ping(&mut self, now: Instant) -> u64 {
        self.keepalive.ping(now)
    }

    /// Records a pong, and returns whether it responds to the last ping.
    pub(crate) fn pong(&mut self, now: Instant, seq: u64) -> bool {
        self.keepalive.pong(now, seq).is_some()
    }

    pub(crate) fn rtt(&self) -> Option<Duration> {
        self.keepalive.rtt
    }

    /// Adopts the round-trip time that the server holding the connection has measured.
    pub(crate) fn adopt_rtt(&mut self, rtt: Duration) {
        self.keepalive.rtt = Some(rtt);
    }

    /// Returns whether the server that holds the connection runs the keepalive.
    pub(crate) fn is_delegated(&self) -> bool {
        self.monitor != Monitor::Broker
    }

    /// Hands the keepalive to the server that holds the connection. Returns whether that is new.
    pub(crate) fn delegate(&mut self) -> bool {
        let is_new = !self.is_delegated();
        if is_new {
            self.monitor = Monitor::Holder { muted: 0 };
        }

        is_new
    }

    /// Counts one more muted address. Returns `false` if the address cannot be muted.
    pub(crate) fn mute(&mut self) -> bool {
        match &mut self.monitor {
            Monitor::Holder { muted } if !self.is_dormant && *muted < MAX_MUTED => {
                *muted += 1;
                true
            }
            _ => false,
        }
    }

    /// Unmutes all addresses, and returns whether any were muted.
    pub(crate) fn unmute(&mut self) -> bool {
        match &mut self.monitor {
            Monitor::Holder { muted } => std::mem::take(muted) > 0,
            Monitor::Broker => false,
        }
    }

    pub(crate) fn is_dormant(&self) -> bool {
        self.is_dormant
    }

    /// Records that the node has fallen asleep or woken up. Returns whether that is a change.
    pub(crate) fn set_dormant(&mut self, is_dormant: bool) -> bool {
        if self.is_dormant == is_dormant {
            return false;
        }

        self.is_dormant = is_dormant;
        self.wanted_at = None;
        true
    }

    /// Returns whether the node must be sent `wanted` to wake it, which happens once per dormancy.
    pub(crate) fn wake(&mut self, now: Instant) -> bool {
        self.is_dormant && self.wanted_at.replace(now).is_none()
    }

    pub(crate) fn note_wanted(&mut self, now: Instant) {
        self.wanted_at = Some(now);
    }

    pub(crate) fn was_wanted_within(&self, now: Instant, period: Duration) -> bool {
        self.wanted_at.is_some_and(|at| now < at + period)
    }

    /// Returns whether the node was sent `wanted` and has not responded to the last ping.
    pub(crate) fn is_unresponsive(&self) -> bool {
        self.wanted_at.is_some() && self.keepalive.is_unanswered
    }

    /// Makes a joining node wait for the member's response. Returns whether it is the first.
    pub(crate) fn add_contender(&mut self, conn: ConnId) -> bool {
        self.contenders.push(conn);
        self.contenders.len() == 1
    }

    pub(crate) fn take_contenders(&mut self) -> Vec<ConnId> {
        std::mem::take(&mut self.contenders)
    }
}
