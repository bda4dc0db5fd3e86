//! The data of the classification state machine.
//!
//! The states and transitions are documented and implemented in `classification/machine.rs`.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::id::DialBackNonce;
use meetpoint_proto::rules::{Discovery, Found};
use meetpoint_proto::{Code, Evidence, NetworkClass, Reachability, TicketId};

/// A member's class, and the progress of determining it.
#[derive(Debug, Default)]
pub(crate) struct Classification {
    stage: Stage,
    /// The last classification that the member was sent.
    assigned: Option<(Found, Reachability)>,
    probation: Option<Probation>,
    openness: Openness,
    /// The last ticket whose first check arrived unsolicited, according to the member.
    unsolicited: Option<TicketId>,
    last_dial_back: Option<Instant>,
    /// The nonce of the last dial-back that was not confirmed in time.
    pub(crate) overdue_nonce: Option<DialBackNonce>,
    /// When the member's proof, or the test of its declaration, is repeated.
    retest_at: Option<Instant>,
    /// Whether a port-mapped address has been tested before the interval had elapsed.
    has_skipped_interval: bool,
}

/// The state of STUN discovery. [`Discovery`] holds the terms from the row of the admission table.
#[derive(Debug, Default)]
pub(crate) enum Stage {
    /// The admission table alone decides, so there is nothing to discover.
    #[default]
    Inactive,
    /// No address has been observed yet.
    AwaitingAddress(Discovery),
    /// An address has been observed, and no dial-back is in flight.
    Observed(Discovery),
    /// A dial-back is in flight.
    Testing(Discovery, Box<DialBack>),
}

/// A dial-back that the member has not confirmed yet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DialBack {
    pub(crate) nonce: DialBackNonce,
    pub(crate) to: SocketAddr,
    /// Whether its loss would show that the address is unreachable.
    pub(crate) is_conclusive: bool,
    /// Whether it has arrived from an address that the member had contacted, which proves nothing.
    pub(crate) has_arrived: bool,
    pub(crate) occasion: Occasion,
}

/// Why an address is tested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// The address is new, or there is a reason to doubt its last result.
    Change,
    /// The last test was long ago.
    Routine,
}

/// When a member's probation period starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProbationStart {
    /// The probation period starts over. Used when the cluster's configuration has changed.
    Now,
    /// A member that is already on probation keeps its existing deadline, so it cannot extend the
    /// period by changing its address.
    FirstFailure,
}

/// The period in which a member has to satisfy the rules again.
#[derive(Debug, Clone, Copy)]
struct Probation {
    until: Instant,
    /// Why the member fails the rules, or `None` until that is known.
    failing: Option<Code>,
}

/// The evidence from peers that the member accepts unsolicited packets at its current addresses.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Openness {
    #[default]
    Unknown,
    /// A peer has reported a direct path for this ticket, in which the member was passive.
    Reached(TicketId),
    /// The member has reported an unsolicited check for the same ticket.
    Confirmed,
}

impl Classification {
    pub(crate) fn found(&self) -> Option<Found> {
        self.assigned.map(|(found, _)| found)
    }

    pub(crate) fn class(&self) -> Option<NetworkClass> {
        self.found().map(|found| found.class)
    }

    pub(crate) fn is_relayed(&self) -> bool {
        self.found().is_some_and(|found| found.relayed)
    }

    /// Returns whether the class rests on a dial-back that has arrived.
    pub(crate) fn is_proven(&self) -> bool {
        self.found().is_some_and(|found| found.evidence == Evidence::Proven)
    }

    /// Returns whether the node counts as reachable because it has declared itself PUBLIC.
    pub(crate) fn is_declared_public(&self) -> bool {
        self.found().is_some_and(|found| found.evidence == Evidence::Declared)
    }

    /// Returns whether the member has a class, and is neither on probation nor being tested.
    pub(crate) fn is_complete(&self) -> bool {
        self.assigned.is_some() && !self.is_on_probation() && !self.is_testing()
    }

    /// Returns whether discovery is running and has not produced a class yet.
    pub(crate) fn awaits_first_class(&self) -> bool {
        self.discovery().is_some() && self.assigned.is_none()
    }

    /// Returns whether the member was last sent a different reachability.
    pub(crate) fn differs_from(&self, current: Reachability) -> bool {
        self.assigned.is_some_and(|(_, sent)| sent.as_str() != current.as_str())
    }

    /// Records the classification that the member is sent, and returns the previous one.
    pub(crate) fn assign(&mut self, found: Found, reachability: Reachability) -> Option<Found> {
        self.assigned.replace((found, reachability)).map(|(previous, _)| previous)
    }

    pub(crate) fn stage(&self) -> &Stage {
        &self.stage
    }

    pub(crate) fn discovery(&self) -> Option<Discovery> {
        match self.stage {
            Stage::Inactive => None,
            Stage::AwaitingAddress(discovery) | Stage::Observed(discovery) | Stage::Testing(discovery, _) => {
                Some(discovery)
            }
        }
    }

    pub(crate) fn is_testing(&self) -> bool {
        matches!(self.stage, Stage::Testing(..))
    }

    /// Starts or continues discovery. A dial-back that is in flight is only kept if the terms are
    /// unchanged. Returns whether they are new.
    pub(crate) fn discover(&mut self, discovery: Discovery, is_observed: bool) -> bool {
        let is_new = self.discovery() != Some(discovery);
        if is_new || !self.is_testing() {
            self.stage =
                if is_observed { Stage::Observed(discovery) } else { Stage::AwaitingAddress(discovery) };
        }

        is_new
    }

    pub(crate) fn stop_discovery(&mut self) {
        self.stage = Stage::Inactive;
    }

    /// Enters [`Stage::Testing`] from [`Stage::Observed`], and does nothing in any other stage.
    ///
    /// Dial-backs must be `interval` apart, so this fails with the earliest time for the next one.
    /// A port-mapped address is exempt once per session, because it usually becomes known just
    /// after the first dial-back and is more likely to be reachable.
    pub(crate) fn begin_test(
        &mut self,
        now: Instant,
        dial_back: DialBack,
        interval: Duration,
        is_port_mapped: bool,
    ) -> Result<(), Instant> {
        let Stage::Observed(discovery) = self.stage else { return Ok(()) };

        let earliest = self.last_dial_back.map_or(now, |last| last + interval);
        if earliest > now {
            if !is_port_mapped || self.has_skipped_interval {
                return Err(earliest);
            }
            self.has_skipped_interval = true;
        }

        self.stage = Stage::Testing(discovery, Box::new(dial_back));
        self.last_dial_back = Some(now);
        self.retest_at = None;
        Ok(())
    }

    /// Records that the loss of this dial-back must not count against the member.
    pub(crate) fn mark_inconclusive(&mut self, nonce: DialBackNonce) {
        if let Some(dial_back) = self.dial_back_mut(nonce) {
            dial_back.is_conclusive = false;
        }
    }

    /// Records that this dial-back has arrived from an address that the member had contacted.
    pub(crate) fn note_inconclusive_arrival(&mut self, nonce: DialBackNonce) {
        if let Some(dial_back) = self.dial_back_mut(nonce) {
            dial_back.is_conclusive = false;
            dial_back.has_arrived = true;
        }
    }

    fn dial_back_mut(&mut self, nonce: DialBackNonce) -> Option<&mut DialBack> {
        match &mut self.stage {
            Stage::Testing(_, dial_back) if dial_back.nonce == nonce => Some(dial_back),
            _ => None,
        }
    }

    /// Returns to [`Stage::Observed`] if the dial-back with this nonce is in flight.
    pub(crate) fn end_test(&mut self, nonce: DialBackNonce) -> Option<DialBack> {
        let Stage::Testing(discovery, dial_back) = &self.stage else { return None };
        let dial_back = **dial_back;
        if dial_back.nonce != nonce {
            return None;
        }

        self.stage = Stage::Observed(*discovery);
        Some(dial_back)
    }

    /// Allows the next dial-back to be sent immediately.
    pub(crate) fn reset_test_interval(&mut self) {
        self.last_dial_back = None;
    }

    pub(crate) fn retest_at(&self) -> Option<Instant> {
        self.retest_at
    }

    pub(crate) fn schedule_retest(&mut self, at: Option<Instant>) {
        self.retest_at = at;
    }

    pub(crate) fn is_on_probation(&self) -> bool {
        self.probation.is_some()
    }

    /// Returns whether the member is on probation and is known to fail the rules.
    pub(crate) fn is_failing(&self) -> bool {
        self.probation.is_some_and(|probation| probation.failing.is_some())
    }

    /// Puts the member on probation, and returns the deadline that applies.
    pub(crate) fn begin_probation(&mut self, until: Instant, start: ProbationStart) -> Instant {
        if start == ProbationStart::Now {
            self.probation = None;
        }

        self.probation.get_or_insert(Probation { until, failing: None }).until
    }

    /// Records why a member on probation fails the rules. Returns whether the reason is new.
    pub(crate) fn note_failure(&mut self, code: Code) -> bool {
        self.probation.as_mut().is_some_and(|probation| probation.failing.replace(code) != Some(code))
    }

    pub(crate) fn end_probation(&mut self) {
        self.probation = None;
    }

    /// Returns whether the member is known to accept unsolicited packets.
    pub(crate) fn is_open(&self) -> bool {
        self.openness == Openness::Confirmed
    }

    pub(crate) fn note_unsolicited_check(&mut self, ticket: TicketId) {
        self.unsolicited = Some(ticket);
    }

    pub(crate) fn note_reached(&mut self, ticket: TicketId) {
        if !self.is_open() {
            self.openness = Openness::Reached(ticket);
        }
    }

    /// Marks the member as open if it and its peer have reported the same ticket. Returns whether
    /// that is a change.
    pub(crate) fn confirm_openness(&mut self) -> bool {
        let is_agreed = self.unsolicited.is_some_and(|ticket| self.openness == Openness::Reached(ticket));
        if is_agreed {
            self.openness = Openness::Confirmed;
        }

        is_agreed
    }

    /// Discards the evidence from peers, because it applies to the member's previous addresses.
    pub(crate) fn forget_openness(&mut self) {
        self.openness = Openness::Unknown;
    }
}
