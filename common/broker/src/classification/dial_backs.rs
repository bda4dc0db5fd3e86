//! Runs the dial-back tests of the classification state machine, from `Observed` to `Testing` and
//! back.
//!
//! A new address is always tested. Opening or closing a firewall changes no address, so the tests
//! of a member that could be reachable are also repeated periodically.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::id::DialBackNonce;
use meetpoint_proto::wire::RETRIES_CHECKS;

use super::witnesses::Delivery;
use crate::Broker;
use crate::api::ConnId;
use crate::state::{DialBack, Occasion, Stage, TestResult, Timer};

/// The round-trip time that is assumed until it has been measured. It is that of a slow path.
const UNKNOWN_RTT: Duration = Duration::from_millis(400);
/// The time between two routine tests of a member.
const ROUTINE_TEST_INTERVAL: Duration = Duration::from_secs(120);

impl Broker {
    /// Moves from `Observed` to `Testing` by sending a dial-back, unless the last was too recent.
    pub(super) fn begin_test(&mut self, now: Instant, conn: ConnId, to: SocketAddr, occasion: Occasion) {
        let nonce = DialBackNonce::from_bytes(self.random());
        let dial_back = DialBack { nonce, to, occasion, is_conclusive: true, has_arrived: false };
        let interval = self.limits.dial_back_interval;

        let Some(presence) = self.presence_mut(conn) else { return };
        if !matches!(presence.classification.stage(), Stage::Observed(_)) {
            return;
        }

        let is_port_mapped = presence.addresses.mapped().any(|addr| addr == to);
        if let Err(earliest) = presence.classification.begin_test(now, dial_back, interval, is_port_mapped) {
            return self.timers.set(Timer::Discovery(conn), Some(earliest));
        }

        // The dial-back has to reach the node, and the node's confirmation has to reach the server.
        let round_trips = presence.liveness.rtt().unwrap_or(UNKNOWN_RTT) * 2;
        let deadline = now + self.limits.dial_back_timeout + round_trips;

        let delivery = self.send_dial_back(conn, dial_back);
        let Some(presence) = self.presence_mut(conn) else { return };
        if delivery != Delivery::Conclusive {
            presence.classification.mark_inconclusive(nonce);
        }

        if delivery != Delivery::NoSender {
            self.timers.set(Timer::Discovery(conn), Some(deadline));
        } else if occasion == Occasion::Routine {
            presence.classification.end_test(nonce);
        } else {
            self.fail_test(now, conn);
        }
    }

    /// Moves from `Testing` to `Observed` after the dial-back has arrived. This upgrades the member
    /// if it still has the tested address.
    pub(super) fn pass_test(&mut self, now: Instant, conn: ConnId, nonce: DialBackNonce) {
        let retest_at = now + self.limits.proof_review;
        let Some(presence) = self.presence_mut(conn) else { return };

        // A busy machine can confirm a dial-back too late, which says nothing against its network.
        if presence.classification.overdue_nonce.take_if(|overdue| *overdue == nonce).is_some() {
            return self.repeat_missing_proof(now, conn);
        }
        let Some(dial_back) = presence.classification.end_test(nonce) else { return };

        let is_first_proof = presence.addresses.is_unproven(dial_back.to);
        presence.classification.schedule_retest(is_first_proof.then_some(retest_at));
        presence.addresses.record_test(dial_back.to, TestResult::Passed);
        self.timers.set(Timer::Discovery(conn), None);

        if is_first_proof || dial_back.occasion == Occasion::Change {
            self.conclude(now, conn);
        }
        self.advance(now, conn);
    }

    /// Moves from `Testing` to `Observed` without a proof. This downgrades the member if the tested
    /// address was its only proven one.
    pub(super) fn fail_test(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let Stage::Testing(_, dial_back) = presence.classification.stage() else { return };
        let DialBack { nonce, to, occasion, is_conclusive, has_arrived } = **dial_back;
        presence.classification.end_test(nonce);
        presence.classification.overdue_nonce = Some(nonce);
        presence.addresses.drop_claim();

        // A routine test only matters if a proven address has stopped receiving packets.
        if occasion == Occasion::Change || !(has_arrived || presence.addresses.is_unproven(to)) {
            let result = if is_conclusive { TestResult::Failed } else { TestResult::Inconclusive };
            presence.addresses.record_test(to, result);
            self.conclude(now, conn);
        }
        self.advance(now, conn);
    }

    /// Tests the member's addresses again, unless one of them is proven to be reachable.
    pub(super) fn repeat_missing_proof(&mut self, now: Instant, conn: ConnId) {
        if let Some(presence) = self.presence_mut(conn).filter(|presence| !presence.addresses.has_proof()) {
            presence.addresses.reset_tests();
            self.advance(now, conn);
        }
    }

    /// Schedules the member's next routine test, if it needs any.
    pub(super) fn plan_routine_test(&mut self, now: Instant, conn: ConnId) {
        // A failed test can get a member of a PUBLIC cluster rejected, which stops an older node.
        let is_needed = self.presence(conn).is_some_and(|presence| {
            presence.supports(RETRIES_CHECKS) && presence.addresses.likely_reachable().is_some()
        });

        self.timers.set(Timer::Retest(conn), is_needed.then(|| now + ROUTINE_TEST_INTERVAL));
    }

    pub(super) fn begin_routine_test(&mut self, now: Instant, conn: ConnId) {
        self.plan_routine_test(now, conn);

        let Some(presence) = self.presence(conn) else { return };
        if !presence.classification.is_complete() || presence.liveness.is_dormant() {
            return;
        }

        if let Some(to) = presence.addresses.likely_reachable() {
            self.begin_test(now, conn, to, Occasion::Routine);
        }
    }
}
