//! Finds direct pairs that pass checks and drop packets of full size, as some tunnels and filters do. Such a pair ranks behind relayed ones
//! until a long packet passes it again.
//!
//! A probe is a padded check. If it has no answer, a short check follows. Only the answer to that makes the probe count as dropped, so a path
//! that is slow or dead is not mistaken for a black hole.

use std::time::{Duration, Instant};

use super::context::{Context, SentCheck};
use super::{Output, PathAgent, Reason, Timer};
use crate::api::{CandidatePair, PathKind};

/// The length of a probe: QUIC's least packet size (RFC 9000, section 14).
pub(super) const PROBE_LEN: usize = 1200;
/// Dropped probes in a row that make a black hole. At 10 % loss each way, fewer than one in a thousand tests ends so by chance.
const MAX_DROPPED: u32 = 4;
/// The time from a probe to its short check, beyond the round trip.
const ANSWER_MARGIN: Duration = Duration::from_millis(50);
/// The least time between two tests: if packets seem to be lost, of a black hole, and of a good pair.
const DOUBT_INTERVAL: Duration = Duration::from_secs(2);
const RECOVERY_INTERVAL: Duration = Duration::from_secs(10);
const ROUTINE_INTERVAL: Duration = Duration::from_secs(120);

/// The newest test of a pair.
#[derive(Debug, Clone, Copy)]
pub(super) struct SizeTest {
    pair: CandidatePair,
    probed_at: Instant,
    /// The probes that were dropped so far; `None` once the test has ended.
    dropped: Option<u32>,
}

impl PathAgent {
    pub(crate) fn has_black_hole(&self) -> bool {
        self.pairs.black_hole().is_some()
    }

    /// Tests the selected pair if it is direct, and else a black hole.
    pub(super) fn test_size(&mut self, now: Instant, cx: &mut Context<'_>, is_doubted: bool) {
        let direct = self.pairs.selected().filter(|_| self.kind() == Some(PathKind::Direct));
        let Some(pair) = direct.or(self.pairs.black_hole()) else { return };
        let interval = match (self.pairs.black_hole() == Some(pair), is_doubted) {
            (true, _) => RECOVERY_INTERVAL,
            (false, true) => DOUBT_INTERVAL,
            (false, false) => ROUTINE_INTERVAL,
        };
        if self.size_test.is_none_or(|test| test.pair != pair || now >= test.probed_at + interval) {
            self.send_probe(now, cx, pair, 0);
        }
    }

    fn send_probe(&mut self, now: Instant, cx: &mut Context<'_>, pair: CandidatePair, dropped: u32) {
        let Some(ticket) = self.keys.proven() else { return };
        self.size_test = Some(SizeTest { pair, probed_at: now, dropped: Some(dropped) });
        self.transmit_check(
            cx,
            SentCheck { peer: self.peer, ticket, to: pair, at: now, is_padded: true },
            None,
        );
        self.timers
            .set(Timer::SizeTest, Some(now + self.pairs.usual_trip().unwrap_or_default() + ANSWER_MARGIN));
    }

    /// Sends the short check behind an unanswered probe.
    pub(super) fn follow_probe(&mut self, now: Instant, cx: &mut Context<'_>) {
        let running = self.size_test.filter(|test| test.dropped.is_some() && self.pairs.is_valid(test.pair));
        if let Some((test, ticket)) = running.zip(self.keys.proven()) {
            self.send_unpaced(now, cx, ticket, test.pair, None);
        }
    }

    /// Goes on with the test after the answer to any check.
    pub(super) fn judge_size(&mut self, now: Instant, cx: &mut Context<'_>, answered: &SentCheck) {
        let Some(test) = self.size_test.as_mut().filter(|test| test.pair == answered.to) else { return };
        if !answered.is_padded {
            let Some(dropped) = test.dropped.filter(|_| answered.at > test.probed_at) else { return };
            if dropped + 1 < MAX_DROPPED {
                return self.send_probe(now, cx, answered.to, dropped + 1);
            }
        }
        test.dropped = None;
        let change = self.pairs.set_black_hole(answered.to, !answered.is_padded);
        self.changed(cx, change);
        if !answered.is_padded && self.pairs.selected() == Some(answered.to) && cx.allocations.can_relay() {
            // There is no other pair. A ticket checks relayed ones only while data waits.
            self.pairs.busy(now);
            self.push(Output::Allocate);
            self.push(Output::Introduce(Reason::Roam));
        }
    }
}
