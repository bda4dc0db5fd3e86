//! Suspicions, which follow from the failure detector's findings, and their ends.

use std::time::Instant;

use meetpoint_proto::NodeId;

use super::{Membership, Timer};
use crate::detector::DetectorOutput;
use crate::record::Standing;
use crate::suspicion;
use crate::wire::Kind;

impl Membership {
    /// Detects a pause of the whole process. Its timers are late then, and answers that have arrived are still unread.
    pub(super) fn notice_sleep(&mut self, now: Instant) {
        let is_late = |due: Instant| now > due + self.config.probe_timeout;
        if self.config.max_local_health == 0 || !self.poll_timeout().is_some_and(is_late) {
            return;
        }
        self.detector.slept(now);
        let soonest = now + self.config.period;
        for node in self.view.suspects().collect::<Vec<_>>() {
            let at = self.timers.get(&Timer::Suspicion(node)).map_or(soonest, |at| at.max(soonest));
            self.timers.set(Timer::Suspicion(node), Some(at));
        }
    }

    pub(super) fn take_findings(&mut self, now: Instant) {
        while let Some(finding) = self.detector.poll_output() {
            match finding {
                DetectorOutput::Ping(node) => self.ping(node),
                DetectorOutput::AskOthers(node) => self.ask_others(node),
                DetectorOutput::Failed(node) => {
                    self.counters.failed_probes += 1;
                    self.declare(now, node, Standing::Suspect);
                }
            }
        }
    }

    /// Asks other members to probe a target that does not answer this one. The target's neighbours have paths to it.
    fn ask_others(&mut self, target: NodeId) {
        let others =
            self.overlay.neighbours_of(&target).into_iter().filter(|node| *node != self.view.own).collect();
        for node in self.some_of(others, self.config.indirect_probes) {
            self.send(node, Kind::PingRequest(target));
        }
    }

    /// Probes a member that another one gets no answer from.
    pub(super) fn probe_for(&mut self, now: Instant, asker: NodeId, target: NodeId) {
        // The asker waits for a period, and longer if it may itself be slow.
        let until = now + self.config.period * 2;
        if target == self.view.own || !self.requests.add(now, until, asker, target) {
            return;
        }
        self.detector.doubt(now, target, false);
        if !self.neighbours.contains(&target) {
            self.ping(target);
        }
    }

    /// Sets the deadline of a suspicion. The more members confirm it, the sooner that is.
    pub(super) fn time_suspicion(&mut self, now: Instant, node: NodeId) {
        let Some(member) = self.view.get(&node) else { return };
        let lasts = suspicion::lasts(&self.config, member.accusers.len(), self.view.present());
        self.timers.set(Timer::Suspicion(node), Some((member.since + lasts).max(now)));
    }

    pub(super) fn suspicion_ends(&mut self, now: Instant, node: NodeId) {
        let Some(member) = self.view.get(&node) else { return };
        let heard_lately = member.last_heard.is_some_and(|heard| now < heard + self.config.period);
        if heard_lately {
            // The member answers; its refutation is on the way.
            self.timers.set(Timer::Suspicion(node), Some(now + self.config.period));
        } else {
            self.declare(now, node, Standing::Dead);
        }
    }
}
