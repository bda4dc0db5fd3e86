//! Detects black holes: candidate pairs on which connectivity checks succeed but data is dropped.
//!
//! Some tunnels and packet filters behave this way. An affected pair is ranked last until a large
//! packet gets through again.
//!
//! Pairs are tested with probes: connectivity checks padded to QUIC's minimum packet size. If a
//! probe gets no response, the node sends an unpadded check. If that check succeeds, the probe
//! counts as dropped. This extra step keeps a slow or dead path from being mistaken for a black
//! hole.
//!
//! Probes cannot detect a firewall that blocks QUIC specifically or throttles UDP. The driver
//! detects and reports that kind of loss. The path then avoids UDP entirely for a while, because
//! UDP traffic to the relay would be affected in the same way.

use meetpoint_proto::explain::BlackHole;
use web_time::{Duration, Instant};

use super::context::{Context, SentCheck};
use super::{Output, PathAgent, Timer};
use crate::api::{CandidatePair, DataLoss};
use crate::health::response_timeout;

/// The length of a probe: QUIC's least packet size (RFC 9000, section 14).
pub(super) const PROBE_LEN: usize = 1200;
/// A probe is as long as this many checks, so a congested path gets it that much less often.
const PROBE_COST: u32 = 16;
/// Dropped probes in a row that make a black hole. At 10 % loss each way, about one in a thousand tests ends so by chance.
const MAX_DROPPED: u32 = 4;
/// The time from a probe to its short check, beyond the round trip.
const ANSWER_MARGIN: Duration = Duration::from_millis(50);
/// The least time between two tests: if packets seem to be lost, of a black hole, and of a good pair.
const DOUBT_INTERVAL: Duration = Duration::from_secs(2);
const RECOVERY_INTERVAL: Duration = Duration::from_secs(10);
const ROUTINE_INTERVAL: Duration = Duration::from_secs(120);
/// How long a black hole without an alternative is probed after data was last lost on it. QUIC's own
/// retransmissions become too rare to notice a recovery.
const STALL_TIMEOUT: Duration = Duration::from_secs(240);
/// How long the peer's data may still be lost after the path has recovered at this end, for example
/// because the peer keeps sending to an old NAT mapping.
const PEER_FAILOVER_TIME: Duration = Duration::from_secs(5);
/// How long UDP is avoided after the first loss of data. The time doubles with each loss.
const MIN_HOLD_DOWN: Duration = Duration::from_secs(60);
const MAX_HOLD_DOWN: Duration = Duration::from_secs(16 * 60);

/// The search for a path's black holes.
#[derive(Debug, Default)]
pub(super) struct Detector {
    test: Option<SizeTest>,
    /// When the black holes may next be probed.
    recovery_at: Option<Instant>,
    /// When data last seemed to be lost.
    doubted_at: Option<Instant>,
    hold_down: Duration,
    /// When an outage, congestion or a new NAT mapping last explained lost data.
    disturbed_at: Option<Instant>,
    /// The state that the path's owner knows.
    reported: Option<BlackHole>,
    needs_stream: bool,
}

impl Detector {
    pub(super) fn on_disturbance(&mut self, now: Instant) {
        self.disturbed_at = Some(now);
    }

    fn is_settled(&self, at: Instant) -> bool {
        self.disturbed_at.is_none_or(|disturbed_at| at >= disturbed_at + PEER_FAILOVER_TIME)
    }
}

/// The newest test of the selected pair.
#[derive(Debug, Clone, Copy)]
struct SizeTest {
    pair: CandidatePair,
    probed_at: Instant,
    /// The test began because data seemed to be lost.
    is_doubted: bool,
    dropped: u32,
    has_passed: bool,
}

impl PathAgent {
    pub(crate) fn black_hole(&self) -> Option<BlackHole> {
        self.pairs.black_hole()
    }

    /// Whether the path needs an allocation over a stream, although UDP may reach the relay.
    pub(crate) fn needs_stream(&self) -> bool {
        self.pairs.needs_stream()
    }

    /// Probes the black holes and the selected pair, as far as that is due.
    pub(super) fn test_size(&mut self, now: Instant, cx: &mut Context<'_>, is_doubted: bool) {
        let black_holes = self.pairs.own_black_holes();
        if self.detector.recovery_at.is_some_and(|at| at <= now) {
            self.detector.recovery_at = Some(now + RECOVERY_INTERVAL);
            black_holes.iter().for_each(|pair| self.send_probe(now, cx, *pair));
        }
        if is_doubted && self.black_hole().is_some() && self.pairs.is_selected_avoided() {
            self.ask_for_relayed_pairs(now, cx);
        }

        let Some(pair) = self.pairs.selected() else { return };
        if is_doubted {
            self.detector.doubted_at = Some(now);
        }
        if black_holes.contains(&pair) {
            if self.timers.get(&Timer::Stall).is_none() {
                self.timers.set(Timer::Stall, Some(now + DOUBT_INTERVAL));
            }
            return;
        }
        if self.pairs.is_silent(pair) {
            // Short checks are lost too, so a probe would prove nothing.
            return;
        }

        let interval = if !is_doubted {
            ROUTINE_INTERVAL
        } else if self.pairs.is_congested() {
            self.detector.on_disturbance(now);
            self.pairs.response_lag() * PROBE_COST
        } else {
            DOUBT_INTERVAL
        };
        let is_due = |test: SizeTest| {
            test.pair != pair || (is_doubted && !test.is_doubted) || now >= test.probed_at + interval
        };
        if self.detector.test.is_none_or(is_due) {
            self.run_test(cx, SizeTest { pair, probed_at: now, is_doubted, dropped: 0, has_passed: false });
        }
    }

    /// Probes the selected pair if it is a black hole on which data is waiting.
    pub(super) fn probe_stalled_pair(&mut self, now: Instant, cx: &mut Context<'_>) {
        if let Some(pair) = self.pairs.selected()
            && self.pairs.own_black_holes().contains(&pair)
            && self.detector.doubted_at.is_some_and(|at| now < at + STALL_TIMEOUT)
        {
            self.send_probe(now, cx, pair);
            self.timers.set(Timer::Stall, Some(now + DOUBT_INTERVAL));
        }
    }

    fn run_test(&mut self, cx: &mut Context<'_>, test: SizeTest) {
        self.detector.test = Some(test);
        self.send_probe(test.probed_at, cx, test.pair);
        let wait = self.pairs.smoothed_rtt().unwrap_or_default() + ANSWER_MARGIN;
        self.timers.set(Timer::SizeTest, Some(test.probed_at + wait));
    }

    pub(super) fn send_probe(&mut self, now: Instant, cx: &mut Context<'_>, to: CandidatePair) {
        if let Some(ticket) = self.keys.proven() {
            self.transmit_check(
                cx,
                SentCheck { peer: self.peer, ticket, to, at: now, is_padded: true },
                None,
            );
        }
    }

    /// Sends the short check behind an unanswered probe.
    pub(super) fn follow_probe(&mut self, now: Instant, cx: &mut Context<'_>) {
        let running = self.detector.test.filter(|test| !test.has_passed && self.pairs.is_valid(test.pair));
        if let Some((test, ticket)) = running.zip(self.keys.proven()) {
            self.send_unpaced(now, cx, ticket, test.pair, None);
        }
    }

    /// Goes on with the test after the answer to any check.
    pub(super) fn advance_size_test(&mut self, now: Instant, cx: &mut Context<'_>, answered: &SentCheck) {
        let running = self.detector.test.filter(|test| test.pair == answered.to && !test.has_passed);
        if answered.is_padded {
            self.detector.test =
                running.map(|test| SizeTest { has_passed: true, ..test }).or(self.detector.test);

            // For QUIC, this is the end of an outage.
            if self.is_selected(answered.to) && self.pairs.own_black_holes().contains(&answered.to) {
                self.detector.on_disturbance(now);
                self.push(Output::Recovered);
            }

            let change = self.pairs.set_drops_long_packets(now, answered.to, false);
            return self.report_change(cx, change);
        }
        let Some(test) = running.filter(|test| answered.at > test.probed_at) else { return };
        if test.dropped + 1 < MAX_DROPPED {
            self.run_test(cx, SizeTest { probed_at: now, dropped: test.dropped + 1, ..test });
        } else {
            self.avoid(now, cx, test.pair);
        }
    }

    /// Avoids UDP, unless an outage, congestion, a detour or a new NAT mapping explains the loss.
    pub(super) fn data_lost(&mut self, now: Instant, cx: &mut Context<'_>, loss: DataLoss) {
        let Some(pair) = self.path().map(|path| path.pair).filter(|pair| self.pairs.is_valid(*pair)) else {
            return;
        };
        let wait = response_timeout(self.pairs.smoothed_rtt().unwrap_or_default());
        let is_proof = |test: SizeTest| {
            test.pair == pair
                && test.is_doubted
                && test.has_passed
                && test.dropped == 0
                && now >= test.probed_at + wait
                && self.detector.is_settled(test.probed_at)
        };

        // A stream would cross the same full queue, and setting it up would add to the load.
        let is_at_fault = !self.pairs.is_congested()
            && ((loss == DataLoss::Heavy && self.detector.is_settled(now))
                || (self.detector.test.is_some_and(is_proof) && !self.pairs.is_silent(pair)));
        if is_at_fault && cx.allocations.can_relay() && !self.pairs.is_udp_avoided() {
            self.detector.hold_down = (2 * self.detector.hold_down).clamp(MIN_HOLD_DOWN, MAX_HOLD_DOWN);
            self.timers.set(Timer::HoldDown, Some(now + self.detector.hold_down));
            self.set_avoids_udp(cx, true);
            self.ask_for_relayed_pairs(now, cx);
        }
    }

    pub(super) fn set_avoids_udp(&mut self, cx: &mut Context<'_>, avoids_udp: bool) {
        self.detector.test = None;
        let change = self.pairs.set_avoids_udp(avoids_udp);
        self.report_change(cx, change);
    }

    fn avoid(&mut self, now: Instant, cx: &mut Context<'_>, pair: CandidatePair) {
        self.detector.test = None;
        self.detector.recovery_at = Some(now + RECOVERY_INTERVAL);
        let change = self.pairs.set_drops_long_packets(now, pair, true);
        self.report_change(cx, change);
        self.test_size(now, cx, true);
    }

    pub(super) fn ask_for_relayed_pairs(&mut self, now: Instant, cx: &Context<'_>) {
        if cx.allocations.can_relay() {
            // A ticket checks relayed pairs only while data waits.
            self.pairs.mark_busy(now);
            self.push(Output::Allocate);
            self.doubt(now);
        }
    }

    /// Tells the owner and the peer of black holes that have come or gone.
    pub(super) fn report_black_holes(&mut self, now: Instant) {
        if self.detector.needs_stream != self.needs_stream() {
            self.detector.needs_stream = self.needs_stream();
            self.pairs.check_all(now);
            self.push(Output::StreamDemand);
        }
        if self.is_open() && self.detector.reported != self.black_hole() {
            self.detector.reported = self.black_hole();
            self.pairs.mark_busy(now);
            self.push(Output::BlackHole(self.black_hole()));
            // The shell explains the path anew, even if it stays.
            self.push(Output::Path(self.path()));
        }
    }
}
