//! Handles the periodic traffic from members: pings and repeated STUN Binding requests.
//!
//! If a member is connected through another server, that server handles its pings and Binding
//! requests after the first pong. From then on, an idle member puts no load on the broker. If that
//! server fails, its link to the broker closes, and the broker ends the sessions of all members
//! that were connected through it.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::Code;
use meetpoint_proto::wire::{Refusal, SENDS_PINGS, ServerMessage};

use crate::api::{ConnId, HolderOrder, HolderReport, Output};
use crate::keepalive::{KeepaliveAction, KeepaliveTiming};
use crate::state::{PACE_SEQ, Presence, Timer};
use crate::{Broker, Limits, millis};

/// How late a ping may be if the node sends pings itself.
const PING_MARGIN: Duration = Duration::from_secs(5);
/// A dormant node pings every 90 s.
const DORMANT: KeepaliveTiming = KeepaliveTiming { ping_after_ms: 100_000, close_after_ms: 200_000 };

impl Broker {
    /// Applies the intervals for a member's current state. A member that wakes up has to be
    /// observed again.
    pub(crate) fn keepalive_changed(&mut self, now: Instant, conn: ConnId) {
        self.unmute(conn);
        let limits = self.limits;
        let Some(presence) = self.presence_mut(conn) else { return };

        let timing = timing_of(&limits, presence);
        presence.liveness.restart(now, timing);

        let due = (!presence.liveness.is_delegated()).then(|| presence.liveness.due_at());
        if let Some(rtt) = presence.liveness.rtt().filter(|_| presence.liveness.is_delegated()) {
            self.outputs.push_back(Output::Holder { conn, order: HolderOrder::KeepAlive { timing, rtt } });
        }
        self.timers.set(Timer::Keepalive(conn), due);
    }

    /// Records that a member has sent a message.
    pub(crate) fn heard(&mut self, now: Instant, conn: ConnId) {
        self.catch_up(conn, None);
        if let Some(presence) = self.presence_mut(conn)
            && let Some(seq) = presence.liveness.note_message(now)
        {
            self.send(conn, ServerMessage::Ping { seq });
        }
    }

    /// Returns when a member was last known to be alive. If another server holds its connection, it
    /// counts as alive until that server reports otherwise.
    pub(crate) fn last_heard(&self, presence: &Presence) -> Instant {
        self.wall
            .filter(|_| presence.liveness.is_delegated())
            .map_or(presence.liveness.heard_at(), |(at, _)| at)
    }

    pub(crate) fn keepalive_due(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let action = presence.liveness.poll(now);
        let due = presence.liveness.due_at();
        self.timers.set(Timer::Keepalive(conn), Some(due));

        match action {
            Some(KeepaliveAction::Ping(seq)) => self.send(conn, ServerMessage::Ping { seq }),
            Some(KeepaliveAction::Close) => self.close(now, conn, Refusal::new(Code::TooSlow)),
            None => {}
        }
    }

    /// Pings a member immediately. If another server holds its connection, that server forwards the
    /// pong.
    pub(crate) fn send_ping(&mut self, now: Instant, conn: ConnId) {
        if let Some(seq) = self.presence_mut(conn).map(|presence| presence.liveness.ping(now)) {
            self.send(conn, ServerMessage::Ping { seq });
        }
    }

    pub(crate) fn pong(&mut self, now: Instant, conn: ConnId, seq: u64) {
        if seq == PACE_SEQ {
            return self.handle_pace_pong(now, conn);
        }

        let takes_orders = self.conns.get(&conn).is_some_and(|state| state.takes_orders);
        let Some(presence) = self.presence_mut(conn) else { return };
        if !presence.liveness.pong(now, seq) {
            return;
        }

        if takes_orders && presence.liveness.delegate() {
            self.keepalive_changed(now, conn);
        }
        self.contended_alive(now, conn);
    }

    pub(crate) fn holder_reported(&mut self, now: Instant, conn: ConnId, report: HolderReport) {
        match report {
            HolderReport::TakesOrders => self.update_conn(conn, |state| state.takes_orders = true),
            HolderReport::RoundTrip(rtt) => {
                let longest = self.limits.idle_timeout;
                if let Some(presence) = self.presence_mut(conn) {
                    presence.liveness.adopt_rtt(rtt.min(longest));
                }
                self.catch_up(conn, None);
            }
            HolderReport::Silent => self.close(now, conn, Refusal::new(Code::TooSlow)),
        }
    }

    /// Instructs the server that holds the connection to drop further observations of this address,
    /// because the last one changed nothing.
    pub(crate) fn mute(&mut self, conn: ConnId, source: SocketAddr) {
        if let Some(presence) = self.presence_mut(conn)
            && presence.liveness.mute()
        {
            let order = HolderOrder::Mute { presence: presence.id, source };
            self.outputs.push_back(Output::Holder { conn, order });
        }
    }

    /// Must be called after each change that may give a repeated observation a different effect.
    pub(crate) fn unmute(&mut self, conn: ConnId) {
        if self.presence_mut(conn).is_some_and(|presence| presence.liveness.unmute()) {
            self.outputs.push_back(Output::Holder { conn, order: HolderOrder::Unmute });
        }
    }
}

fn timing_of(limits: &Limits, presence: &Presence) -> KeepaliveTiming {
    if presence.liveness.is_dormant() {
        return DORMANT;
    }

    let margin = if presence.supports(SENDS_PINGS) { PING_MARGIN } else { Duration::ZERO };
    let ms = |duration| u32::try_from(millis(duration)).unwrap_or(u32::MAX);
    KeepaliveTiming {
        ping_after_ms: ms(limits.ping_interval + margin),
        close_after_ms: ms(limits.idle_timeout),
    }
}
