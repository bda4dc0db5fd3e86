//! The state machine that classifies a member, and upgrades it from private to public.
//!
//! Every transition starts in [`Broker::classify`], and only `assign_class` changes a class. The
//! decisions come from two tables in `meetpoint_proto::rules`. The admission table either admits a
//! node with a class, rejects it, or requires *discovery*. The discovery table then derives the
//! class from the node's observed address and from a *dial-back*, which is a nonce sent to the node
//! from an address that it has never contacted.
//!
//! # States
//!
//! The states are the variants of [`Stage`]. The admission table is evaluated when the node joins,
//! and again whenever the cluster's network or the node's address changes.
//!
//! ```text
//!                 ┌──────────┐
//!  join ─────────▶│ Inactive │◀──── from any state: the table admits or rejects the node
//!                 └────┬─────┘
//!                      │ the table requires discovery
//!                      ▼
//!             ┌─────────────────┐
//!             │ AwaitingAddress │── timeout: Unreachable, or the node fails the rules
//!             └────────┬────────┘
//!                      │ an address is observed
//!                      ▼
//!                 ┌──────────┐      an address is untested, or a retest is due      ┌─────────┐
//!                 │ Observed │─────────────────────────────────────────────────────▶│ Testing │
//!                 │          │◀─────────────────────────────────────────────────────│         │
//!                 └──────────┘  the dial-back arrives or times out: assign a class  └─────────┘
//! ```
//!
//! Discovery skips `AwaitingAddress` if the node already has an observed address. It starts over if
//! the cluster's network changes, or if the table requires it on different terms.
//!
//! # Upgrades and downgrades
//!
//! When a cluster becomes effectively PUBLIC, [`Trigger::NetworkChanged`] starts discovery for its
//! members. A member keeps its class until `conclude` assigns another:
//!
//! ```text
//!                    a dial-back arrives                     unsolicited connection
//!  Private or      ──────────────────────▶                 ─────────────────────────▶
//!  PublicUndefined                         PublicReachable                            PublicOpen
//!                  ◀──────────────────────                 ◀─────────────────────────
//!        ▲            no proof remains                         an address changes          │
//!        └─────────────────────────────────────────────────────────────────────────────────┘
//!                                         no proof remains
//! ```
//!
//! A proof only applies to the address that was tested. It is lost if that address changes, or if a
//! retest does not succeed. A node that declares itself PUBLIC starts as `PublicReachable` and
//! stays `Inactive`. In any state, a member is `Unreachable` while it reports that it has lost UDP.
//!
//! # Probation
//!
//! Probation is a deadline that can run in any state. The member stays connected and keeps its
//! paths and requests, but is rejected if it does not satisfy the rules by then. Probation starts
//! if the admission table rejects an existing member, if a change to the cluster restarts its
//! discovery, or if it must prove that it is reachable. A member that fails discovery while it is
//! not on probation, and need not prove its reachability, is rejected immediately.

use std::time::Instant;

use meetpoint_proto::id::DialBackNonce;
use meetpoint_proto::rules::{self, Admission, Discovery, Found, StunOutcome};
use meetpoint_proto::wire::{Refusal, ServerMessage};
use meetpoint_proto::{Code, EffectiveNetwork, Evidence, NetworkClass, Reachability, TicketId};

use crate::Broker;
use crate::admission::rules::AdmissionResult;
use crate::api::{ConnId, Event, Output};
use crate::state::{Classification, Occasion, ProbationStart, Stage, TestResult, Timer};

/// The row that events report for a member that has lost UDP.
const UDP_LOST_ROW: &str = "stun/lost";

/// An input of the state machine.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Trigger {
    /// The session has started, with this result from the admission table.
    Joined(AdmissionResult),
    /// The cluster's effective network has changed.
    NetworkChanged,
    /// The cluster's `admit_relayed` setting has changed.
    AdmitRelayedChanged,
    /// An observed or port-mapped address has changed. If the new address `is_more_reliable` than
    /// the one that it replaces, it is tested without waiting for the dial-back interval.
    AddressChanged { is_more_reliable: bool },
    /// A dormant member that has an observed address has woken up.
    WokeUp,
    /// The member has received a dial-back.
    DialBackArrived(DialBackNonce),
    /// The member has reported that the loss of this dial-back would prove nothing.
    DialBackInconclusive(DialBackNonce),
    /// The cluster has a new sender for dial-backs.
    WitnessAvailable,
    /// The member has reported that the first check of a ticket arrived unsolicited.
    UnsolicitedCheck(TicketId),
    /// A peer has found a direct path, using a ticket in which the member was passive.
    ReachedByPeer(TicketId),
    /// A peer has failed to reach the member, although it counts as reachable.
    NotReachedByPeer,
    /// The member has reported that STUN responses have stopped or resumed.
    UdpChanged,
    /// The member's firewall may have been opened or closed since its last test.
    RoutineTest,
    /// An observation or a dial-back is overdue, or the next dial-back may be sent.
    DiscoveryTimeout,
    /// The probation period has ended.
    ProbationTimeout,
}

impl Broker {
    /// Advances the classification of a member.
    pub(crate) fn classify(&mut self, now: Instant, conn: ConnId, trigger: Trigger) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let state = &mut presence.classification;

        match trigger {
            Trigger::Joined(result) => self.apply_result(now, conn, &result),
            Trigger::NetworkChanged => {
                state.stop_discovery();
                presence.addresses.clear_observed();
                self.send_cluster(conn);
                self.refresh_member_relay(now, conn);
                self.reevaluate(now, conn, ProbationStart::Now);
            }
            Trigger::AdmitRelayedChanged => {
                // A node that must prove its reachability is never admitted as a relayed node.
                let may_relay = state.discovery().is_some_and(|discovery| !discovery.must_prove);
                let lacks_udp = state.found().is_some_and(|found| found.class == NetworkClass::Unreachable);
                if may_relay && (lacks_udp || state.is_relayed() || state.is_on_probation()) {
                    state.stop_discovery();
                    self.reevaluate(now, conn, ProbationStart::Now);
                }
            }
            Trigger::AddressChanged { is_more_reliable } => {
                state.forget_openness();
                if is_more_reliable {
                    state.reset_test_interval();
                }
                self.reevaluate(now, conn, ProbationStart::FirstFailure);
            }
            Trigger::WokeUp => self.reevaluate(now, conn, ProbationStart::FirstFailure),
            Trigger::DialBackArrived(nonce) => self.pass_test(now, conn, nonce),
            Trigger::DialBackInconclusive(nonce) => state.note_inconclusive_arrival(nonce),
            Trigger::WitnessAvailable => self.repeat_missing_proof(now, conn),
            Trigger::UnsolicitedCheck(ticket) => {
                state.note_unsolicited_check(ticket);
                self.upgrade_to_open(now, conn);
            }
            Trigger::ReachedByPeer(ticket) => {
                state.note_reached(ticket);
                self.upgrade_to_open(now, conn);
            }
            Trigger::NotReachedByPeer => {
                if presence.addresses.has_proof() {
                    state.schedule_retest(Some(now));
                    self.advance(now, conn);
                }
            }
            Trigger::UdpChanged if state.found().is_none() || state.is_on_probation() => {}
            Trigger::UdpChanged => match state.stage() {
                Stage::Inactive => self.reevaluate(now, conn, ProbationStart::FirstFailure),
                Stage::AwaitingAddress(_) => {}
                Stage::Observed(_) | Stage::Testing(..) => self.conclude(now, conn),
            },
            Trigger::RoutineTest => self.begin_routine_test(now, conn),
            Trigger::DiscoveryTimeout => self.discovery_timeout(now, conn),
            Trigger::ProbationTimeout => self.probation_timeout(now, conn),
        }
    }

    /// Applies a result from the admission table immediately, with no grace period.
    fn apply_result(&mut self, now: Instant, conn: ConnId, result: &AdmissionResult) {
        match result.verdict {
            Admission::Admit { class, evidence } => {
                self.stop_discovery(conn);
                self.end_probation(conn);

                let Some(presence) = self.presence(conn) else { return };
                let is_open = class == NetworkClass::PublicReachable && presence.classification.is_open();
                let class = if is_open { NetworkClass::PublicOpen } else { class };
                self.assign_class(conn, Found { class, evidence, relayed: presence.is_page() }, result.row);
                self.review_witness(now, conn);
            }
            Admission::Discover(discovery) => self.discover(now, conn, discovery, result.row),
            Admission::Reject(code) => self.refuse(now, conn, Refusal::new(code)),
        }
    }

    /// Evaluates the admission table for an existing member. A member that fails the rules is put
    /// on probation instead of being rejected.
    fn reevaluate(&mut self, now: Instant, conn: ConnId, start: ProbationStart) {
        let Some(result) = self.evaluate_admission(conn) else { return };

        match result.verdict {
            Admission::Reject(code) => {
                self.stop_discovery(conn);
                self.begin_probation(now, conn, start);
                self.report_failure(conn, code, result.row);
            }
            Admission::Discover(discovery) => {
                let is_new =
                    self.classification(conn).is_some_and(|state| state.discovery() != Some(discovery));
                if is_new && start == ProbationStart::Now {
                    self.begin_probation(now, conn, start);
                }
                self.apply_result(now, conn, &result);
            }
            Admission::Admit { .. } => self.apply_result(now, conn, &result),
        }

        self.resend_if_reachability_changed(conn, result.row);
    }

    /// Starts or continues discovery.
    fn discover(&mut self, now: Instant, conn: ConnId, discovery: Discovery, row: &'static str) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let is_observed = presence.addresses.is_observed();
        let is_new = presence.classification.discover(discovery, is_observed);

        if is_new && discovery.must_prove {
            self.begin_probation(now, conn, ProbationStart::FirstFailure);
            if !is_observed {
                self.assign_class(conn, Found::new(discovery.answered, Evidence::Observed), row);
            }
        }

        if is_new && !is_observed {
            self.timers.set(Timer::Discovery(conn), Some(now + self.limits.observation_timeout));
        } else {
            self.advance(now, conn);
        }
    }

    fn stop_discovery(&mut self, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };

        presence.classification.stop_discovery();
        presence.addresses.drop_claim();
        self.timers.set(Timer::Discovery(conn), None);
    }

    /// Downgrades a member that has lost its proof, and then starts or schedules its next test.
    pub(super) fn advance(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence(conn) else { return };
        if presence.liveness.is_dormant() {
            return;
        }
        if presence.classification.is_proven() && !presence.addresses.has_proof() {
            self.conclude(now, conn);
        }

        let Some(presence) = self.presence(conn) else { return };
        if let Some(untested) = presence.addresses.first_with(TestResult::Untested) {
            return self.begin_test(now, conn, untested, Occasion::Change);
        }

        if !presence.classification.is_testing()
            && let Some(proven) = presence.addresses.first_with(TestResult::Passed)
            && let Some(retest_at) = presence.classification.retest_at()
        {
            if retest_at <= now {
                self.begin_test(now, conn, proven, Occasion::Change);
            } else {
                self.timers.set(Timer::Discovery(conn), Some(retest_at));
            }
        }
    }

    fn discovery_timeout(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        presence.addresses.drop_claim();

        match presence.classification.stage() {
            Stage::AwaitingAddress(_) => self.conclude(now, conn),
            Stage::Inactive | Stage::Observed(_) => self.advance(now, conn),
            Stage::Testing(..) => self.fail_test(now, conn),
        }
    }

    /// Upgrades a reachable member to `PublicOpen` once both nodes of a ticket have reported it, in
    /// either order. Two nodes could agree on a lie, but `PublicOpen` grants no more permissions
    /// than `PublicReachable`.
    fn upgrade_to_open(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let state = &mut presence.classification;

        if state.is_declared_public() && state.confirm_openness() {
            self.reevaluate(now, conn, ProbationStart::FirstFailure);
        } else if state.is_proven() && presence.addresses.has_proof() && state.confirm_openness() {
            self.conclude(now, conn);
        }
    }

    /// Assigns the class that follows from the current evidence, which may be an upgrade or a
    /// downgrade.
    pub(super) fn conclude(&mut self, now: Instant, conn: ConnId) {
        let Some(discovery) = self.classification(conn).and_then(Classification::discovery) else { return };

        match self.evaluate_discovery(conn, discovery) {
            (row, Ok(found)) => {
                self.end_probation(conn);
                self.assign_class(conn, found, row);
            }
            (row, Err(code)) => self.fail_discovery(now, conn, discovery, (code, row)),
        }

        self.review_witness(now, conn);
        self.plan_routine_test(now, conn);
    }

    /// Evaluates the discovery table. Returns the name of the matching row and its result.
    fn evaluate_discovery(&self, conn: ConnId, discovery: Discovery) -> (&'static str, Result<Found, Code>) {
        let Some(presence) = self.presence(conn) else { return ("stun/no-answer", Err(Code::Unreachable)) };
        let addresses = &presence.addresses;

        let outcome = if !addresses.is_observed() {
            StunOutcome::NoAnswer
        } else if addresses.has_proof() && presence.classification.is_open() {
            StunOutcome::Unsolicited
        } else if addresses.has_proof() {
            StunOutcome::Proven
        } else if discovery.must_prove && addresses.first_with(TestResult::Inconclusive).is_some() {
            StunOutcome::Untested
        } else {
            StunOutcome::Answered
        };

        let admit_relayed = self.cluster_of(conn).is_some_and(|cluster| cluster.config.admit_relayed);
        let (row, found) = rules::refine(discovery, outcome, admit_relayed);
        (row.name, found)
    }

    /// Rejects a member that has failed discovery, or tests it again if it is on probation.
    fn fail_discovery(
        &mut self,
        now: Instant,
        conn: ConnId,
        discovery: Discovery,
        (code, row): (Code, &'static str),
    ) {
        if discovery.must_prove {
            self.begin_probation(now, conn, ProbationStart::FirstFailure);
        }
        if self.classification(conn).is_some_and(|state| !state.is_on_probation()) {
            return self.refuse(now, conn, self.discovery_error(conn, code));
        }
        self.report_failure(conn, code, row);

        let Some(presence) = self.presence_mut(conn) else { return };
        if !presence.addresses.is_observed() {
            return;
        }

        // Every address is tested once before any is tested again.
        if presence.addresses.first_with(TestResult::Untested).is_none() {
            presence.addresses.reset_tests();
        }
        let previous = presence.classification.found();
        self.timers.set(Timer::Discovery(conn), Some(now + self.limits.dial_back_interval));

        let unproven = Found::new(discovery.answered, Evidence::Observed);
        if previous != Some(unproven) {
            self.assign_class(conn, unproven, row);
        }
    }

    /// Sets a member's class and sends it to the member. Its peers are notified if it has changed.
    fn assign_class(&mut self, conn: ConnId, found: Found, row: &'static str) {
        let (found, row) = self.class_without_udp(conn).map_or((found, row), |found| (found, UDP_LOST_ROW));
        let Some(presence) = self.presence_mut(conn) else { return };
        let Found { class, evidence, relayed } = found;

        let reachability = Reachability::of(class, relayed, presence.addresses.observed());
        let previous = presence.classification.assign(found, reachability);
        let observed = presence.addresses.observed().next().filter(|_| class != NetworkClass::Unreachable);
        let probation = presence.classification.is_on_probation();
        let cluster = presence.cluster.clone();
        let event =
            Event::Classified { cluster, node: presence.node, class, evidence, observed, relayed, row };

        self.class_counts.replace(previous, Some(found));
        self.send(conn, ServerMessage::Classified { class, evidence, observed, relayed, probation });
        self.outputs.push_back(Output::Event(event));
        if previous != Some(found) {
            self.announce(conn);
        }
    }

    /// Updates the class of a member without UDP, which depends on whether there is a relay.
    pub(crate) fn review_class_without_udp(&mut self, now: Instant, conn: ConnId) {
        if self.class_without_udp(conn).is_some() {
            return self.classify(now, conn, Trigger::UdpChanged);
        }

        // A member that has never had UDP is not classified again while it is on probation.
        let current = Found::without_udp(self.has_relay(conn));
        let is_outdated = |found: Found| found.class == current.class && found.relayed != current.relayed;
        if self.presence(conn).is_some_and(|presence| {
            !presence.is_page() && presence.classification.found().is_some_and(is_outdated)
        }) {
            self.assign_class(conn, current, UDP_LOST_ROW);
        }
    }

    /// Returns the class of a member that has lost UDP since it was observed.
    ///
    /// The member has passed its check, so it stays in the cluster. It also keeps its addresses,
    /// because UDP may only be blocked at the server.
    fn class_without_udp(&self, conn: ConnId) -> Option<Found> {
        let (presence, cluster) = self.with_cluster(conn)?;
        let is_lost = cluster.config.effective == EffectiveNetwork::Public
            && presence.addresses.is_observed()
            && presence.addresses.is_udp_blocked();

        is_lost.then(|| Found::without_udp(self.has_relay(conn)))
    }

    /// Resends a member's class if its reachability has changed. Does nothing during a test, since
    /// the member is reclassified afterward.
    fn resend_if_reachability_changed(&mut self, conn: ConnId, row: &'static str) {
        let Some(presence) = self.presence(conn) else { return };
        let state = &presence.classification;

        if let Some((found, reachability)) = state.found().zip(presence.reachability())
            && !state.is_testing()
            && state.differs_from(reachability)
        {
            self.assign_class(conn, found, row);
        }
    }

    /// Puts a member on probation and wakes it if it is dormant.
    fn begin_probation(&mut self, now: Instant, conn: ConnId, start: ProbationStart) {
        let until = now + self.limits.probation;
        let Some(presence) = self.presence_mut(conn) else { return };

        let deadline = presence.classification.begin_probation(until, start);
        self.timers.set(Timer::Probation(conn), Some(deadline));
        self.wake(now, conn);
    }

    /// Emits an event when a member on probation first fails the rules, or when the reason changes.
    fn report_failure(&mut self, conn: ConnId, code: Code, row: &'static str) {
        let Some(presence) = self.presence_mut(conn) else { return };

        if presence.classification.note_failure(code) {
            let event =
                Event::OnProbation { cluster: presence.cluster.clone(), node: presence.node, code, row };
            self.outputs.push_back(Output::Event(event));
        }
    }

    fn end_probation(&mut self, conn: ConnId) {
        if let Some(presence) = self.presence_mut(conn) {
            presence.classification.end_probation();
            self.timers.set(Timer::Probation(conn), None);
        }
    }

    /// Accepts or rejects a member when its probation period ends.
    fn probation_timeout(&mut self, now: Instant, conn: ConnId) {
        let Some(result) = self.evaluate_admission(conn) else { return };
        let Admission::Discover(discovery) = result.verdict else {
            return self.apply_result(now, conn, &result);
        };

        match self.evaluate_discovery(conn, discovery) {
            (row, Ok(found)) => {
                self.end_probation(conn);
                self.assign_class(conn, found, row);
            }
            // A member that could not be woken has not taken the test, so it may join again.
            (_, Err(_)) if self.presence(conn).is_some_and(|presence| presence.liveness.is_dormant()) => {
                self.close(now, conn, Refusal::new(Code::TooSlow));
            }
            (_, Err(code)) => self.refuse(now, conn, self.discovery_error(conn, code)),
        }
    }

    /// Returns the error for a member that has failed discovery.
    fn discovery_error(&self, conn: ConnId, code: Code) -> Refusal {
        match self.presence(conn).and_then(|presence| presence.addresses.observed().next()) {
            Some(addr) => Refusal::new(code).detail(format!(
                "test packets sent to {addr} did not arrive; if it is open, use --node-network-type PUBLIC"
            )),
            None => self.no_response_error(conn),
        }
    }

    fn classification(&self, conn: ConnId) -> Option<&Classification> {
        Some(&self.presence(conn)?.classification)
    }
}
