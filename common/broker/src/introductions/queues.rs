//! Paces the introductions of a node that has many peers.
//!
//! A ticket is *starting* until it succeeds or [`START_TIME`] has elapsed. A node with too many
//! starting tickets is *busy*, and connect requests from or to it wait in its queue. How many are
//! too many depends on the node's measured pace. The queue needs no timeout: it also advances if
//! all attempts fail or are relayed, and a node that stops responding is disconnected.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use meetpoint_proto::TicketId;
use meetpoint_proto::wire::{ServerMessage, TAKES_MANY_TICKETS};

use crate::Broker;
use crate::api::{ConnId, Limit};
use crate::state::{PACE_SEQ, Place, Timer};

/// The time in which a node does most of the work of a connection attempt.
const START_TIME: Duration = Duration::from_secs(1);
/// A node is measured once it has this many active tickets.
const MEASURED_TICKETS: usize = 8;
/// The time from an introduction to the ping, so that the ping follows the peer's first checks.
const MEASUREMENT_DELAY: Duration = Duration::from_millis(200);
/// Older nodes ignore introductions while they have this many tickets.
const OLDER_MAX_TICKETS: usize = 256;

/// The queues of all busy nodes.
#[derive(Debug, Default)]
pub(crate) struct Turns {
    /// The place, requester and number of each queued request.
    pub(crate) queued: BTreeSet<(Place, ConnId, u32)>,
    /// The nodes that may have stopped being busy during the current input.
    pub(crate) freed: Vec<ConnId>,
    last_position: u64,
}

impl Turns {
    /// Returns the first request in the queue of `busy`.
    fn first(&self, busy: ConnId) -> Option<(Place, ConnId, u32)> {
        let start = (Place { busy, position: 0 }, ConnId(0), 0);
        self.queued.range(start..).next().filter(|(place, ..)| place.busy == busy).copied()
    }
}

impl Broker {
    /// Counts a new ticket as starting.
    pub(crate) fn begin_turn(&mut self, now: Instant, ticket: TicketId, conns: [ConnId; 2]) {
        self.timers.set(Timer::Started(ticket), Some(now + START_TIME));
        for conn in conns {
            let Some(presence) = self.presence_mut(conn) else { continue };
            presence.introductions.begin_start();

            if presence.liveness.has_keepalive() && presence.introductions.ticket_count() >= MEASURED_TICKETS
            {
                presence.introductions.measure_pace(now);
            }
            if presence.introductions.pace_mut().is_some() && self.timers.get(&Timer::Pace(conn)).is_none() {
                self.timers.set(Timer::Pace(conn), Some(now + MEASUREMENT_DELAY));
            }
        }
    }

    pub(crate) fn measure_lag(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let rtt = presence.liveness.rtt().unwrap_or_default();

        if presence.introductions.pace_mut().is_some_and(|pace| pace.on_ping(now, rtt)) {
            self.send(conn, ServerMessage::Ping { seq: PACE_SEQ });
        }
    }

    pub(crate) fn handle_pace_pong(&mut self, now: Instant, conn: ConnId) {
        let has_queue = self.turns.first(conn).is_some();
        let max_window = self.limits.starting_tickets;

        if let Some(pace) = self.presence_mut(conn).and_then(|presence| presence.introductions.pace_mut()) {
            pace.on_pong(now, has_queue, max_window);
            self.turns.freed.push(conn);
        }
    }

    /// Returns whether a node has lagged at any time in the last `period`.
    pub(crate) fn has_lagged(&self, now: Instant, conn: ConnId, period: Duration) -> bool {
        self.presence(conn).is_some_and(|presence| presence.introductions.has_lagged(now, period))
    }

    /// Stops counting an active ticket as starting.
    pub(crate) fn end_turn(&mut self, ticket: TicketId) {
        let Some(record) = self.tickets.get_mut(&ticket) else { return };
        let was_starting = std::mem::take(&mut record.is_starting);
        self.timers.set(Timer::Started(ticket), None);

        for conn in [record.asker, record.target] {
            self.turns.freed.push(conn);
            if was_starting && let Some(presence) = self.presence_mut(conn) {
                presence.introductions.end_start();
            }
        }
    }

    /// Queues a request if one of its nodes is busy. Returns `false` if it can proceed.
    pub(crate) fn wait_for_turn(&mut self, now: Instant, conn: ConnId, request: u32, target: ConnId) -> bool {
        // A request only waits for its requester once, so that it cannot alternate between queues.
        let is_new = self.request(conn, request).is_some_and(|pending| !pending.has_waited);
        let busy = if is_new && self.is_busy(now, conn) { conn } else { target };
        if !self.is_busy(now, busy) {
            return false;
        }

        self.turns.last_position += 1;
        let place = Place { busy, position: self.turns.last_position };
        let Some((presence, cluster)) = self.with_cluster_mut(conn) else { return false };
        let Some(pending) = presence.introductions.enqueue(request, place) else { return false };
        cluster.stop_waiting(&pending.peer, (conn, request));

        self.timers.set(Timer::Request(conn, request), None);
        self.turns.queued.insert((place, conn, request));
        self.report_limit(busy, Limit::IntroductionPace);
        true
    }

    /// Advances the queues of the nodes that are no longer busy or have disconnected.
    pub(crate) fn serve_turns(&mut self, now: Instant) {
        while let Some(busy) = self.turns.freed.pop() {
            while let Some((place, conn, request)) = self.turns.first(busy)
                && !self.is_busy(now, busy)
            {
                self.turns.queued.remove(&(place, conn, request));
                if let Some(presence) = self.presence_mut(conn) {
                    presence.introductions.dequeue(request);
                }
                self.try_introduce(now, conn, request);
            }
        }
    }

    fn is_busy(&self, now: Instant, conn: ConnId) -> bool {
        let Some(presence) = self.presence(conn) else { return false };
        let running = presence.introductions.ticket_count();

        presence.introductions.is_window_full(now, self.limits.starting_tickets)
            || (!presence.supports(TAKES_MANY_TICKETS) && running >= OLDER_MAX_TICKETS)
    }
}
