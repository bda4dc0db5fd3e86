//! Rechecks all of a path's valid candidate pairs when either node's address may have changed.
//!
//! A node gets no notification when a pair breaks, for example because an uplink went down. Consent
//! checks ([`super::pairs`]) take several seconds to notice. Validation is faster: it sends a few
//! checks in quick succession on every valid pair. Unresponsive pairs are dropped, but only once
//! another pair has responded. If none responds, the consent checks decide whether the peer is
//! gone.
//!
//! Validation starts when:
//!
//! * This machine's source address or router changes.
//! * The server observes a new NAT mapping for this node.
//! * An authenticated check from the peer arrives on a pair other than the selected one.
//! * A new introduction arrives for a peer that already has an open path. This indicates that the
//!   peer has started validation on its side.
//! * The application opens a new connection over an existing path. If no pair responds, the nodes
//!   are introduced again.
//!
//! An idle path skips checks that cannot succeed. If this node's mapping has changed and the peer's
//! NAT only accepts packets from the old one, direct checks are skipped. Likewise, if an
//! introduction shows that the peer has a new address, the old address is not checked. If the
//! peer's address is unchanged, this node rechecks its own mapping instead.
//!
//! If two nodes can only communicate through a relay, a new mapping does not trigger another
//! introduction. No introduction is needed because an allocation follows its client to the new
//! address (RFC 8016), and the relay's permissions are based on the IP address alone.

use meetpoint_proto::{SortedSet, TicketId};
use web_time::{Duration, Instant};

use super::context::Context;
use super::pairs::{FAILOVER_THRESHOLD, MAPPING_CHECK_THRESHOLD};
use super::{Output, PathAgent, Reason, Timer};
use crate::api::{Base, CandidatePair, PathKind};

/// Checks of each pair while data flows. A good pair survives with 25 % loss each way in 98 of 100 cases, and if not,
/// it comes back with the peer's next check.
const BUSY_CHECKS: u32 = 5;
/// Checks of each pair where no data flows: a pair that is given up for want of an answer has a better one beside it.
const IDLE_CHECKS: u32 = 1;
/// Time between two checks of a pair: a lost one costs little time, and a slow answer is not taken for none.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Time from the last check to the verdict. With the checks before it, answers take as long as this and 200 ms.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(100);
/// How long after the verdict a new pair still replaces those that were silent: consent has decided by then.
const REPLACEMENT_WINDOW: Duration = Duration::from_secs(10);
/// How long a new ticket for an idle path may go unanswered before the node checks its own mapping.
const UNREACHED_TIMEOUT: Duration = Duration::from_millis(500);
/// Least time between two validations for new connections. More would use up the checks that [pacing](super::pace) allows.
const MIN_REUSE_INTERVAL: Duration = Duration::from_secs(1);

/// A running validation, or one whose silent pairs may still be replaced.
#[derive(Debug)]
pub(super) struct PathValidation {
    /// Pairs that have not answered since.
    silent: SortedSet<CandidatePair>,
    cause: Cause,
    since: Instant,
    ticket: TicketId,
    checks: u32,
    most_checks: u32,
    /// From the last check to the verdict: all checks together have the same time for their answers.
    grace: Duration,
    /// The time for answers is over.
    is_over: bool,
}

/// Why the pairs are validated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// This node's NAT has changed its mapping.
    Moved,
    /// The peer was introduced anew; that ticket checks all its named addresses.
    Introduced,
    /// The application waits for a new connection.
    Reused,
    /// Any other cause.
    Other,
}

impl PathAgent {
    /// This node's NAT has given it another mapping: the peer does not reach it where it was, and its own packets come from
    /// where no strict NAT of the peer lets them in.
    pub(super) fn rebound(&mut self, now: Instant, cx: &mut Context<'_>) {
        self.detector.on_disturbance(now);
        self.start_validation(now, cx, Cause::Moved);
        if !self.is_kept_by_relay(cx) {
            self.push(Output::Introduce(Reason::Roam));
        }
    }

    /// Whether only a relay connects the two nodes, and the selected pair survives a NAT rebinding: this node's allocation moves
    /// with it, and the peer's permission covers all ports of its IP address. If that fails, unanswered checks reveal it.
    fn is_kept_by_relay(&self, cx: &Context<'_>) -> bool {
        let is_relayed = self.is_relay_only && self.kind() == Some(PathKind::Relayed);
        let selected = self.pairs.selected().filter(|_| is_relayed);
        selected.is_some_and(|pair| cx.allocations.outlives_mapping(pair.base))
    }

    /// Handles unanswered checks on the selected pair. First the node checks whether its own NAT has changed the mapping. Then, if
    /// there is no other pair, it asks for a new introduction, which makes the peer check too. Either side does so, because either
    /// side's NAT may be the cause, and an introduction costs less than further checks.
    pub(super) fn on_unanswered_checks(&mut self, now: Instant, unanswered: u32, is_alone: bool) {
        // Other pairs usually share the cause of the silence, so they are not tried one by one.
        let is_alone = is_alone || self.pairs.selected().is_some_and(|pair| self.pairs.is_silent(pair));

        // If the peer is still heard, neither address has changed, and congestion is the likely
        // cause. If only one direction works, the peer requests an introduction first.
        let doubt_threshold = FAILOVER_THRESHOLD * if self.pairs.is_selected_heard() { 2 } else { 1 };

        if unanswered == MAPPING_CHECK_THRESHOLD {
            self.pairs.check_responsive_pairs(now);
            self.push(Output::Observe { since: None });
        } else if unanswered == doubt_threshold && is_alone {
            self.doubt(now);
        }
    }

    /// An open path is introduced anew, by this ticket.
    pub(super) fn on_reintroduced(&mut self, now: Instant, cx: &mut Context<'_>, ticket: TicketId) {
        let Some(punch) = self.tickets.get(&ticket) else { return };
        if !punch.is_path_idle || !punch.is_active {
            return self.validate_all(now, cx);
        }
        let shows_nothing_new = self.pairs.selected().is_some_and(|pair| punch.has_target(&pair));
        self.start_validation(now, cx, Cause::Introduced);
        if shows_nothing_new {
            self.push(Output::Observe { since: Some(now) });
        } else {
            self.timers.set(Timer::Reachability, Some(now + UNREACHED_TIMEOUT));
        }
    }

    /// No pair has answered since the peer was introduced anew, so this node's own UDP may be at fault.
    pub(super) fn on_reachability_timeout(&mut self) {
        if let Some(validation) = &self.validation {
            self.push(Output::Observe { since: Some(validation.since) });
        }
    }

    /// Validates all valid pairs anew. A running validation goes on as it is.
    pub(super) fn validate_all(&mut self, now: Instant, cx: &mut Context<'_>) {
        self.start_validation(now, cx, Cause::Other);
    }

    /// Validates the pairs for a new connection. If that is too early it is postponed and not dropped, because the peer may have been killed
    /// just after its last answer.
    pub(super) fn validate_reused(&mut self, now: Instant, cx: &mut Context<'_>) {
        let after_running = self.is_validating().then_some(now + CHECK_INTERVAL);
        let postponed = self.next_reuse_validation.filter(|at| *at > now).or(after_running);
        self.timers.set(Timer::Reuse, postponed);
        if postponed.is_none() {
            self.next_reuse_validation = Some(now + MIN_REUSE_INTERVAL);
            self.start_validation(now, cx, Cause::Reused);
        }
    }

    pub(super) fn start_validation(&mut self, now: Instant, cx: &mut Context<'_>, cause: Cause) {
        if self.is_validating() {
            return;
        }
        let Some(ticket) = self.keys.proven() else { return };
        let silent: SortedSet<CandidatePair> = self.pairs.valid().collect();
        let is_busy = self.pairs.is_busy(now);
        if silent.is_empty() {
            return;
        }
        let lag = self.pairs.response_lag();
        let most_checks = if is_busy && lag.is_zero() { BUSY_CHECKS } else { IDLE_CHECKS };
        let mut grace = ANSWER_TIMEOUT
            + CHECK_INTERVAL * (BUSY_CHECKS - most_checks)
            + self.pairs.standby_trip().max(lag);
        if cause == Cause::Reused {
            // A slow path is no reason for an introduction.
            grace += self.pairs.smoothed_rtt().unwrap_or_default();
        }
        self.validation = Some(PathValidation {
            silent,
            cause,
            since: now,
            ticket,
            checks: 0,
            most_checks,
            grace,
            is_over: false,
        });
        self.run_validation(now, cx);
    }

    fn is_validating(&self) -> bool {
        self.validation.as_ref().is_some_and(|validation| !validation.is_over)
    }

    /// Checks the silent pairs, or ends the validation.
    pub(super) fn run_validation(&mut self, now: Instant, cx: &mut Context<'_>) {
        let Some(validation) = &mut self.validation else { return };
        if validation.is_over {
            self.validation = None;
            return;
        }
        let wait = if validation.checks < validation.most_checks {
            validation.checks += 1;
            let wait =
                if validation.checks < validation.most_checks { CHECK_INTERVAL } else { validation.grace };
            let (ticket, cause, silent) = (validation.ticket, validation.cause, validation.silent.clone());
            let is_asked = |pair: &CandidatePair| {
                !self.pairs.is_silent(*pair) && self.is_worth_checking(now, *pair, cause)
            };
            let pairs: Vec<CandidatePair> = silent.iter().copied().filter(is_asked).collect();
            if pairs.is_empty() && matches!(cause, Cause::Moved | Cause::Introduced) {
                // No answer is waited for.
                self.pass_verdict(cx);
                REPLACEMENT_WINDOW
            } else {
                for pair in pairs {
                    // A paced check is as good as a lost one.
                    let _ = self.send_check(now, cx, ticket, pair);
                }
                wait
            }
        } else {
            let (since, cause) = (validation.since, validation.cause);
            self.pass_verdict(cx);
            if self.validation.is_some() {
                // The peer may have had a reason: if it is this node's NAT, only the server can tell.
                self.push(Output::Observe { since: Some(since) });
                if cause == Cause::Reused {
                    // Earlier congestion must not delay a new connection to a peer that has since
                    // released the path.
                    self.doubts.allow_next(now);
                    self.doubt(now);
                }
            }
            REPLACEMENT_WINDOW
        };
        self.timers.set(Timer::Validation, self.validation.is_some().then_some(now + wait));
    }

    /// Returns `false` for a pair on which no answer can come whether it works or not, for example from a new mapping through a
    /// strict filter.
    fn is_worth_checking(&self, now: Instant, pair: CandidatePair, cause: Cause) -> bool {
        let is_direct = pair.base == Base::Main && self.pairs.kind_of(pair) == PathKind::Direct;
        match cause {
            Cause::Moved => !is_direct || !self.is_strict || self.pairs.is_busy(now),
            Cause::Introduced => !is_direct,
            Cause::Reused | Cause::Other => true,
        }
    }

    /// A pair has answered.
    pub(super) fn on_pair_response(&mut self, cx: &mut Context<'_>, pair: CandidatePair) {
        let Some(validation) = &mut self.validation else { return };
        validation.silent.remove(&pair);
        if validation.silent.is_empty() {
            self.validation = None;
            self.timers.set(Timer::Validation, None);
        } else if validation.is_over {
            self.judge(cx);
        }
    }

    fn pass_verdict(&mut self, cx: &mut Context<'_>) {
        if let Some(validation) = &mut self.validation {
            validation.is_over = true;
        }
        self.judge(cx);
    }

    /// Gives the silent pairs up, if another one has answered.
    fn judge(&mut self, cx: &mut Context<'_>) {
        let Some(validation) = self.validation.take_if(|validation| {
            self.pairs
                .valid()
                .any(|pair| !validation.silent.contains(&pair) && self.pairs.can_replace_selected(pair))
        }) else {
            return;
        };
        self.timers.set(Timer::Validation, None);
        self.retain(cx, |pair| !validation.silent.contains(&pair));
    }
}
