//! Congestion control for links with random loss, and for paths that change.
//!
//! The controller is quinn's CUBIC with these changes:
//!
//! * It ignores losses that are [probably random](loss_cause).
//! * It uses a less aggressive [`slow_start`].
//! * It starts over when the connection moves to a different path (RFC 9000, section 9.4).
//! * It lets a connection resume immediately after an outage.
//! * It uses a smaller window on a [crowded](crowding) link.
//! * It starts over from the smallest window if the queue lasts several seconds ([`overload`]).
//! * It leaves room to retransmit the last packet of the [`handshake`].
//!
//! When a path fails during a transfer, the congestion window is full of packets that will never be
//! acknowledged. QUIC then sends nothing until its probe timeout fires, and that timeout keeps
//! doubling during the outage. To avoid this wait, a new path opens the window for a few packets,
//! until one of them is acknowledged. [`stale_rtt`] compensates for acknowledgments that were
//! delayed by the outage.

mod crowding;
mod delivery;
mod handshake;
#[cfg(test)]
mod link_tests;
mod loss;
mod loss_cause;
mod overload;
#[cfg(test)]
mod simulation;
mod slow_start;
mod stale_rtt;
mod stall;

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering::Relaxed};

use quinn::congestion::{Controller, ControllerFactory, ControllerMetrics, CubicConfig};
use quinn::{Connection, VarInt};
use quinn_proto::RttEstimator;
use tokio::sync::{Notify, watch};
use web_time::Instant;

use crate::socket::jumbo::BASE_PACKET_LEN;
use crate::socket::paths::Symptom;
use crowding::Crowding;
pub(crate) use delivery::Delivery;
use handshake::HandshakeWindow;
use loss::LossMeter;
use loss_cause::LossClassifier;
use overload::Overload;
use slow_start::{Exit, MAX_RESUMPTIONS, SlowStart};
use stale_rtt::StaleRtt;
use stall::StallDetector;

/// How much data a connection may send on a new path before the losses on the old one are known.
const REOPENED_BYTES: u64 = 64 << 10;
/// The room for a probe, in packets. Stream data fills it too, and probes are repeated while a
/// queue delays them, so more room would make that queue grow.
const PROBE_PACKETS: u64 = 3;
/// The least window with long packets, until one is lost. CUBIC's first window has room for one, whose acknowledgement the peer would delay by 25 ms.
const MIN_JUMBO_PACKETS: u64 = 4;
/// The unit in which CUBIC's window grows. A packet of 1,200 bytes carries four fifths of a TCP segment's data, so a connection would both grow
/// more slowly than TCP and meet more losses for each byte. This unit makes up for both: 1,200 by the square of 1,448 / 1,170.
const GROWTH_UNIT: u16 = 1_840;

/// Makes the controllers.
#[derive(Debug)]
pub(super) struct Factory;

impl ControllerFactory for Factory {
    fn build(self: Arc<Self>, now: Instant, current_mtu: u16) -> Box<dyn Controller> {
        Box::new(PathController {
            cubic: new_cubic(now, current_mtu),
            mtu: current_mtu,
            path_start: now,
            min_window: 0,
            handshake: HandshakeWindow::default(),
            crowding: Crowding::default(),
            loss: LossMeter::default(),
            stall: StallDetector::default(),
            classifier: LossClassifier::default(),
            overload: Overload::default(),
            slow_start: Some(SlowStart::default()),
            slow_start_exit: None,
            resumptions: 0,
            stale_rtt: StaleRtt::default(),
            signals: Arc::new(Signals { mtu: current_mtu.into(), ..Signals::default() }),
        })
    }
}

fn new_cubic(now: Instant, mtu: u16) -> Box<dyn Controller> {
    Arc::new(CubicConfig::default()).build(now, mtu.max(GROWTH_UNIT))
}

/// The state that a connection's controller shares with the node. quinn has no other report of single packets.
#[derive(Debug, Default)]
pub(super) struct Signals {
    pub(super) delivery: Arc<Delivery>,
    /// An upper bound for the bytes in flight, which exceed the window if a loss has reduced it.
    in_flight: AtomicU64,
    mtu: AtomicU16,
    /// The least window until the next acknowledgement, or 0.
    forced_window: AtomicU64,
    is_rtt_inflated: AtomicBool,
    is_closing: AtomicBool,
    is_path_new: AtomicBool,
    sent: Notify,
    activity: Notify,
    heavy_loss: Notify,
    stall: Notify,
    rtt_inflated: Notify,
    acknowledged: watch::Sender<Option<Instant>>,
}

impl Signals {
    pub(super) fn of(connection: &Connection) -> Arc<Self> {
        let controller = connection.congestion_state().into_any().downcast::<PathController>();
        controller.expect("all connections have this controller").signals
    }

    /// Makes the controller forget what it has learned about the previous path.
    pub(super) fn reset_for_new_path(&self) {
        self.is_path_new.store(true, Relaxed);
    }

    /// Lets a few packets out over a path that has just changed.
    pub(super) fn reopen(&self) {
        self.make_room(REOPENED_BYTES);
    }

    fn make_room(&self, bytes: u64) {
        self.forced_window.fetch_max(self.in_flight.load(Relaxed) + bytes, Relaxed);
    }

    /// Makes room for the packet that closes the connection.
    pub(super) fn allow_closing_packet(&self) {
        self.is_closing.store(true, Relaxed);
    }

    /// Makes room for a probe, even if the window is full.
    pub(super) fn allow_probe(&self) {
        self.make_room(PROBE_PACKETS * u64::from(self.mtu.load(Relaxed)));
    }

    /// Returns whether QUIC's round-trip estimate needs more samples after an outage or overload.
    pub(super) fn is_rtt_inflated(&self) -> bool {
        self.is_rtt_inflated.load(Relaxed)
    }

    /// Waits until the round-trip estimate is inflated. For one task only.
    pub(super) async fn rtt_inflated(&self) {
        loop {
            self.rtt_inflated.notified().await;
            if self.is_rtt_inflated() {
                return;
            }
        }
    }

    /// Waits until a packet has been sent since this last returned. For one task only.
    pub(super) async fn sent(&self) {
        self.sent.notified().await;
    }

    /// Like [`Signals::sent`], for a second task.
    pub(super) async fn activity(&self) {
        self.activity.notified().await;
    }

    /// Waits for a sign that the path is losing data. For one task only.
    pub(super) async fn symptom(&self) -> Symptom {
        tokio::select! {
            () = self.heavy_loss.notified() => Symptom::HeavyLoss,
            () = self.stall.notified() => Symptom::Stall,
        }
    }

    /// The time at which the newest acknowledged packet was sent. It is updated from now on.
    pub(super) fn acknowledged(&self) -> watch::Receiver<Option<Instant>> {
        self.acknowledged.subscribe()
    }
}

/// Closes a connection. While stream data waits, quinn would hold back the closing packet until a full window opens, which it never does.
pub(crate) fn close(connection: &Connection, code: VarInt, reason: &str) {
    Signals::of(connection).allow_closing_packet();
    connection.close(code, reason.as_bytes());
}

/// Returns the delivery counters of a connection.
pub(crate) fn delivery(connection: &Connection) -> Arc<Delivery> {
    Arc::clone(&Signals::of(connection).delivery)
}

struct PathController {
    cubic: Box<dyn Controller>,
    /// quinn keeps the MTU on a new path, and stops sending if the window is smaller than a packet.
    mtu: u16,
    /// Packets that were sent before this time say nothing about the current path.
    path_start: Instant,
    min_window: u64,
    handshake: HandshakeWindow,
    crowding: Crowding,
    loss: LossMeter,
    stall: StallDetector,
    classifier: LossClassifier,
    overload: Overload,
    /// `None` after the first congestion event.
    slow_start: Option<SlowStart>,
    /// Set until it is known whether slow start should be resumed.
    slow_start_exit: Option<Exit>,
    resumptions: u32,
    stale_rtt: StaleRtt,
    /// Shared with the copies that [`Connection::congestion_state`] gives.
    signals: Arc<Signals>,
}

impl PathController {
    fn cubic_window(&self) -> u64 {
        let window = self.cubic.window();

        // quinn only sends a packet if that leaves room in the window.
        if self.crowding.is_limiting(window) { 2 * u64::from(self.mtu) } else { window }
    }

    fn reset(&mut self, now: Instant) {
        self.cubic = new_cubic(now, self.mtu);
        self.path_start = now;
        self.min_window = 0;
        self.crowding = Crowding::default();
        self.classifier = LossClassifier::default();
        self.overload = Overload::default();
        self.slow_start = Some(SlowStart::default());
        self.slow_start_exit = None;
        self.resumptions = 0;
    }

    fn restart_slow_start(&mut self, now: Instant, window: u64) {
        let mut config = CubicConfig::default();
        config.initial_window(window);
        self.cubic = Arc::new(config).build(now, self.mtu.max(GROWTH_UNIT));
        self.slow_start = Some(SlowStart::default());
        self.slow_start_exit = None;
    }

    /// Returns to slow start, with the current window, if it has ended although the link was not full.
    fn review_slow_start_exit(&mut self, now: Instant, sent: Instant) {
        let Some(exit) = self.slow_start_exit.take_if(|exit| exit.is_complete(now, sent)) else { return };
        if !exit.was_premature() || self.classifier.has_standing_queue() {
            return;
        }

        self.restart_slow_start(now, self.cubic.window());
        self.resumptions += 1;
    }
}

impl Controller for PathController {
    fn on_sent(&mut self, now: Instant, bytes: u64, last_packet_number: u64) {
        if self.signals.is_path_new.swap(false, Relaxed) {
            self.reset(now);
        }

        if self.stall.on_sent(now, bytes) {
            self.signals.stall.notify_one();
        }

        self.signals.in_flight.fetch_add(bytes, Relaxed);
        self.handshake.on_sent(bytes);
        self.signals.delivery.on_sent();
        self.signals.sent.notify_one();
        self.signals.activity.notify_one();
        self.cubic.on_sent(now, bytes, last_packet_number);
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, app_limited: bool, rtt: &RttEstimator) {
        if self.signals.forced_window.load(Relaxed) > 0 {
            self.signals.forced_window.store(0, Relaxed);
            self.slow_start = self.slow_start.map(|_| SlowStart::default());
        }
        self.stale_rtt.on_ack(sent, rtt.get());
        self.handshake.on_ack(bytes);
        self.stall.on_ack(bytes);
        self.loss.acknowledged += bytes;
        self.signals.delivery.on_ack(bytes);
        if !self.signals.acknowledged.is_closed() {
            self.signals.acknowledged.send_modify(|newest| *newest = Some(sent).max(*newest));
        }
        if sent < self.path_start {
            return;
        }

        self.crowding.on_ack(bytes);
        self.classifier.on_ack(now, sent, bytes);
        if self.overload.on_ack(now, now - sent) {
            self.min_window = 0;
            return self.restart_slow_start(now, 2 * u64::from(self.mtu.max(GROWTH_UNIT)));
        }
        self.review_slow_start_exit(now, sent);

        let shortest = self.classifier.base_rtt().unwrap_or_default();
        let is_paused = self
            .slow_start
            .as_mut()
            .is_some_and(|slow_start| slow_start.is_paused(now, now - sent, shortest));
        let is_crowded = self.crowding.is_limiting(self.cubic.window());
        self.cubic.on_ack(now, sent, bytes, app_limited || is_paused || is_crowded, rtt);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, app_limited: bool, largest: Option<u64>) {
        let is_idle = in_flight == 0 && app_limited;
        if is_idle {
            self.signals.delivery.on_idle();
        }

        self.signals.in_flight.store(in_flight, Relaxed);
        self.handshake.on_end_acks(in_flight);
        self.stale_rtt.on_end_acks(now);

        // A transfer gets enough samples without probes, so only an idle connection starts probing.
        let may_probe = is_idle || self.signals.is_rtt_inflated();
        let is_inflated = self.stale_rtt.is_inflated() || (may_probe && self.stale_rtt.is_outdated());
        if !self.signals.is_rtt_inflated.swap(is_inflated, Relaxed) && is_inflated {
            self.signals.rtt_inflated.notify_one();
        }
        if self.loss.review(now) {
            self.signals.heavy_loss.notify_one();
        }
        self.cubic.on_end_acks(now, in_flight, app_limited, largest);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost_bytes: u64) {
        self.handshake.on_loss(lost_bytes);
        self.loss.lost += lost_bytes;
        self.signals.delivery.on_loss();
        if sent < self.path_start {
            return;
        }

        self.min_window = 0;
        if let Some(exit) = &mut self.slow_start_exit {
            exit.on_loss(lost_bytes);
        }

        // Without lost bytes, the event is an explicit congestion notification.
        let is_random = lost_bytes > 0 && self.classifier.on_loss(now, sent, lost_bytes, self.cubic.window());
        if is_random && !is_persistent {
            return;
        }

        self.crowding.on_loss(lost_bytes);
        let was_in_slow_start = self.slow_start.take().is_some();
        if lost_bytes == 0 || is_persistent {
            self.slow_start_exit = None;
        } else if was_in_slow_start && self.resumptions < MAX_RESUMPTIONS {
            self.slow_start_exit = Some(Exit::new(now, self.cubic.window(), lost_bytes));
        }

        self.cubic.on_congestion_event(now, sent, is_persistent, lost_bytes);
    }

    fn on_mtu_update(&mut self, new_mtu: u16) {
        self.mtu = new_mtu;
        self.signals.mtu.store(new_mtu, Relaxed);
        self.min_window = if new_mtu > BASE_PACKET_LEN { MIN_JUMBO_PACKETS * u64::from(new_mtu) } else { 0 };
        self.cubic.on_mtu_update(new_mtu.max(GROWTH_UNIT));
    }

    fn window(&self) -> u64 {
        let window = self
            .stale_rtt
            .scale(self.cubic_window().max(self.min_window))
            .max(self.handshake.window(self.mtu));

        if self.signals.is_closing.load(Relaxed) {
            self.signals.make_room(REOPENED_BYTES);
        }
        window.max(self.signals.forced_window.load(Relaxed))
    }

    fn metrics(&self) -> ControllerMetrics {
        self.cubic.metrics()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self { cubic: self.cubic.clone_box(), signals: Arc::clone(&self.signals), ..*self })
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::socket::jumbo::JUMBO_PACKET_LEN;

    #[test]
    fn a_new_path_opens_a_window_that_is_smaller_than_the_bytes_in_flight() {
        const IN_FLIGHT: u64 = 1 << 20;
        let now = crate::clock::now();
        let mut controller = Arc::new(Factory).build(now, BASE_PACKET_LEN);
        controller.on_end_acks(now, IN_FLIGHT, false, Some(1));
        controller.on_congestion_event(now, now, false, 1);
        controller.on_sent(now, 1, 2);
        assert!(controller.window() < IN_FLIGHT);
        controller.clone_box().into_any().downcast::<PathController>().unwrap().signals.reopen();
        assert_eq!(controller.window(), IN_FLIGHT + 1 + REOPENED_BYTES);
    }

    #[test]
    fn repeated_probes_only_let_out_a_few_packets_each() {
        const IN_FLIGHT: u64 = 1 << 20;
        let now = crate::clock::now();
        let mut controller = Arc::new(Factory).build(now, BASE_PACKET_LEN);
        let signals = controller.clone_box().into_any().downcast::<PathController>().unwrap().signals;
        controller.on_sent(now, IN_FLIGHT, 1);

        for _ in 0..10 {
            signals.allow_probe();
        }
        assert_eq!(controller.window(), IN_FLIGHT + PROBE_PACKETS * u64::from(BASE_PACKET_LEN));
    }

    #[test]
    fn a_new_path_opens_a_window_that_was_filled_before_a_timer_declared_a_loss() {
        let now = crate::clock::now();
        let mut controller = Arc::new(Factory).build(now, BASE_PACKET_LEN);
        controller.on_end_acks(now, 0, false, Some(1));
        let filled = controller.window();
        controller.on_sent(now, filled, 2);

        controller.on_congestion_event(now, now, false, filled);
        assert!(controller.window() < filled);

        controller.clone_box().into_any().downcast::<PathController>().unwrap().signals.reopen();
        assert_eq!(controller.window(), filled + REOPENED_BYTES);
    }

    #[test]
    fn the_window_on_a_new_path_always_has_room_for_a_long_packet() {
        let now = crate::clock::now();
        let mut controller = Arc::new(Factory).build(now, BASE_PACKET_LEN);
        controller.on_mtu_update(JUMBO_PACKET_LEN);

        controller.clone_box().into_any().downcast::<PathController>().unwrap().signals.reset_for_new_path();
        controller.on_sent(now, 1, 1);
        assert!(controller.window() > u64::from(JUMBO_PACKET_LEN));

        controller.on_congestion_event(now, now, true, 1);
        assert!(controller.window() > u64::from(JUMBO_PACKET_LEN));
    }

    #[test]
    fn long_packets_widen_the_first_window_until_one_is_lost() {
        let (now, least) = (crate::clock::now(), MIN_JUMBO_PACKETS * u64::from(JUMBO_PACKET_LEN));
        let mut controller = Arc::new(Factory).build(now, BASE_PACKET_LEN);
        assert!(controller.window() < least);
        controller.on_mtu_update(JUMBO_PACKET_LEN);
        assert_eq!(controller.window(), least);
        controller.on_congestion_event(now, now, false, 1);
        assert!(controller.window() < least);
    }
}
