//! Measures how long the NAT keeps an idle mapping (RFC 5780, section 4.6).
//!
//! A dedicated socket creates a mapping and then stays idle. After the idle period, the main socket
//! asks the server to send a response to that mapping's port, using RESPONSE-PORT. If the response
//! arrives, the mapping still exists. Each trial narrows the bounds on the lifetime, until they are
//! close enough or the maximum number of trials is reached.
//!
//! A missing response could also be caused by packet loss. To rule that out, the request is
//! immediately repeated with a fresh mapping. If this second request succeeds, the old mapping is
//! considered expired. If the server or the NAT does not support the test at all, there is no
//! result.
//!
//! A NAT can also lose a mapping for other reasons, for example because it restarted or reassigns
//! mappings periodically. If the main socket's mapping also changed during the idle period, the
//! trial is repeated.
//!
//! Many NATs, including Linux, use a longer timeout for mappings that have carried traffic in both
//! directions for a few seconds. A node's real mappings get this longer timeout, so the test socket
//! mimics them by completing two exchanges a few seconds apart before going idle.

use std::net::SocketAddr;

use meetpoint_proto::{Filtering, Mapping, NatBehavior};
use web_time::{Duration, Instant};

use crate::api::Output;
use crate::env::Env;
use crate::stun::{self, Class, Datagram, TransactionId};

/// Delay from the end of the discovery to the first question: the node's other work at its start comes first.
const START_DELAY: Duration = Duration::from_secs(30);
/// Timeout for the shell to open the socket.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// The bounds at the start. A shorter lifetime can't be kept alive anyway, and a longer one needs no more packets.
const LIFETIME_RANGE: (Duration, Duration) = (Duration::from_secs(15), Duration::from_secs(240));
/// The measurement ends when the bounds' ratio is below this.
const TARGET_RATIO: f64 = 1.25;
/// Silences, at most: six halvings of the bounds' logarithms are more than is needed.
const MAX_TRIALS: u32 = 6;
/// How often a silence is tried again during which the NAT has changed the node's mapping. A NAT that does so this often is as bad
/// as one that forgets the mapping.
const MAX_REPEATS: u32 = 2;
/// Delay between the two exchanges before a silence; Linux takes a mapping that is in use after 2 s for a lasting one.
const PRIMING_DELAY: Duration = Duration::from_secs(3);
/// When copies of a question are sent, counted from the first, and until when an answer counts.
const SEND_SCHEDULE_MS: [u64; 3] = [0, 300, 800];
const ANSWER_TIMEOUT: Duration = Duration::from_millis(2_500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Waiting {
        until: Instant,
    },
    Opening {
        give_up: Instant,
    },
    /// The silent socket creates its mapping, by the first exchange or the second.
    Priming {
        is_second: bool,
    },
    /// Waiting for the second exchange.
    Pausing {
        until: Instant,
    },
    /// The socket sends nothing until then.
    Silent {
        until: Instant,
        port: u16,
    },
    /// The main socket has the server answer to this port.
    Asking {
        port: u16,
    },
    Done,
}

/// A question of which copies are sent.
#[derive(Debug, Clone, Copy)]
struct Question {
    id: TransactionId,
    requested: Instant,
    sent: usize,
}

impl Question {
    fn deadline(&self) -> Instant {
        let next = SEND_SCHEDULE_MS.get(self.sent).map(|ms| Duration::from_millis(*ms));
        self.requested + next.unwrap_or(ANSWER_TIMEOUT)
    }
}

/// One measurement of the mapping's lifetime.
#[derive(Debug)]
pub(crate) struct Lifetime {
    server: SocketAddr,
    hint: Option<Duration>,
    phase: Phase,
    question: Option<Question>,
    /// The idle time under test; `None` for the control request, which checks that answers arrive at all.
    silence: Option<Duration>,
    /// An idle time after which no answer came, until the control request shows whether that result counts.
    doubted: Option<Duration>,
    remembered: Option<Duration>,
    forgotten: Duration,
    trials: u32,
    /// How often this node had been moved when the silence began.
    rebound: u64,
    /// How often the silence on trial was tried again.
    repeats: u32,
    /// A copy of the question after a silence was needed: the NAT may have moved the node.
    is_suspicious: bool,
}

impl Lifetime {
    /// Begins after a while. `server`'s address is resolved, and UDP reaches it. What another node has measured is
    /// tried first, and then a little more than that: if it is right, two silences are enough.
    pub(crate) fn new(now: Instant, server: SocketAddr, hint: Option<Duration>) -> Self {
        Self {
            hint: hint.filter(|hint| (LIFETIME_RANGE.0..=LIFETIME_RANGE.1).contains(hint)),
            server,
            phase: Phase::Waiting { until: now + START_DELAY },
            question: None,
            silence: None,
            doubted: None,
            remembered: None,
            forgotten: LIFETIME_RANGE.1,
            trials: 0,
            rebound: 0,
            repeats: 0,
            is_suspicious: false,
        }
    }

    /// Returns `true`, once, when the node should check whether the NAT has changed its mapping.
    pub(crate) fn take_suspicion(&mut self) -> bool {
        std::mem::take(&mut self.is_suspicious)
    }

    pub(crate) fn is_done(&self) -> bool {
        self.phase == Phase::Done
    }

    /// The longest idle time that the mapping has survived.
    pub(crate) fn remembered(&self) -> Option<Duration> {
        self.remembered
    }

    /// The shortest idle time after which the mapping had expired; `None` if it never has.
    pub(crate) fn forgotten(&self) -> Option<Duration> {
        (self.forgotten < LIFETIME_RANGE.1).then_some(self.forgotten)
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        match self.phase {
            Phase::Waiting { until } | Phase::Pausing { until } | Phase::Silent { until, .. } => Some(until),
            Phase::Opening { give_up } => Some(give_up),
            Phase::Priming { .. } | Phase::Asking { .. } => self.question.map(|question| question.deadline()),
            Phase::Done => None,
        }
    }

    /// The socket is there, or there is none.
    pub(crate) fn opened(&mut self, env: &mut Env, now: Instant, is_there: bool) {
        if !matches!(self.phase, Phase::Opening { .. }) {
            return;
        }
        if is_there { self.prime(env, now, false) } else { self.stop(env) }
    }

    pub(crate) fn handle_timeout(&mut self, env: &mut Env, now: Instant) {
        if self.deadline().is_none_or(|deadline| now < deadline) {
            return;
        }
        match self.phase {
            Phase::Waiting { .. } => {
                env.push(Output::OpenProbe { ipv6: self.server.is_ipv6() });
                self.phase = Phase::Opening { give_up: now + OPEN_TIMEOUT };
            }
            Phase::Pausing { .. } => self.prime(env, now, true),
            Phase::Silent { port, .. } => self.ask(env, now, port),
            Phase::Priming { .. } | Phase::Asking { .. } => self.repeat(env, now),
            Phase::Opening { .. } | Phase::Done => self.stop(env),
        }
    }

    /// Takes a datagram of the silent socket.
    pub(crate) fn handle(
        &mut self,
        env: &mut Env,
        now: Instant,
        source: SocketAddr,
        datagram: &Datagram<'_>,
    ) {
        let is_answer = self.question.is_some_and(|question| question.id == datagram.id());
        if !is_answer || source != self.server || datagram.class() != Class::Success {
            env.counters.unsolicited += 1;
            return;
        }
        match (self.phase, datagram.mapped()) {
            (Phase::Priming { is_second: false }, Some(_)) if self.silence.is_some() => {
                self.question = None;
                self.phase = Phase::Pausing { until: now + PRIMING_DELAY };
            }
            (Phase::Priming { .. }, Some(mapped)) => {
                self.question = None;
                match self.silence {
                    Some(silence) => {
                        self.rebound = env.counters.rebound;
                        self.phase = Phase::Silent { until: now + silence, port: mapped.port() };
                    }
                    None => self.ask(env, now, mapped.port()),
                }
            }
            (Phase::Asking { .. }, _) => self.answered(env, now),
            _ => {}
        }
    }

    fn prime(&mut self, env: &mut Env, now: Instant, is_second: bool) {
        self.phase = Phase::Priming { is_second };
        self.begin(env, now);
    }

    fn ask(&mut self, env: &mut Env, now: Instant, port: u16) {
        self.phase = Phase::Asking { port };
        self.begin(env, now);
    }

    fn begin(&mut self, env: &mut Env, now: Instant) {
        self.question = Some(Question { id: env.transaction_id(), requested: now, sent: 0 });
        self.repeat(env, now);
    }

    /// Sends the next copy, or takes silence for an answer.
    fn repeat(&mut self, env: &mut Env, now: Instant) {
        let Some(question) = &mut self.question else { return };
        if question.sent == SEND_SCHEDULE_MS.len() {
            return self.unanswered(env, now);
        }
        question.sent += 1;
        let id = question.id;
        let is_asking = matches!(self.phase, Phase::Asking { .. });
        self.is_suspicious |= is_asking && self.silence.is_some() && question.sent == 2;
        match self.phase {
            Phase::Asking { port } => {
                env.transmit_main(now, self.server, stun::binding_answered_at(id, port));
            }
            _ => env.transmit_probe(self.server, stun::binding(id)),
        }
    }

    fn answered(&mut self, env: &mut Env, now: Instant) {
        if let Some(silence) = self.silence {
            self.remembered = Some(silence);
        } else if let Some(doubted) = self.doubted.take() {
            if env.counters.rebound > self.rebound && self.repeats < MAX_REPEATS {
                self.repeats += 1;
                self.silence = Some(doubted);
                return self.prime(env, now, false);
            }
            self.forgotten = doubted;
        }
        self.next_trial(env, now);
    }

    /// Handles an unanswered request. After a silence that counts only if the control request is answered; in any other case
    /// nothing can be learnt.
    fn unanswered(&mut self, env: &mut Env, now: Instant) {
        match (self.phase, self.silence.take()) {
            (Phase::Asking { .. }, Some(silence)) => {
                self.doubted = Some(silence);
                self.prime(env, now, false);
            }
            _ => self.stop(env),
        }
    }

    fn next_trial(&mut self, env: &mut Env, now: Instant) {
        let low = self.remembered.unwrap_or(LIFETIME_RANGE.0).as_secs_f64();
        let high = self.forgotten.as_secs_f64();
        // The bounds are rounded to nanoseconds.
        if high <= low * TARGET_RATIO + 1e-3 || self.trials >= MAX_TRIALS {
            return self.stop(env);
        }
        self.trials += 1;
        self.repeats = 0;
        let middle = Duration::from_secs_f64((low * high).sqrt());
        self.silence = Some(match self.hint {
            Some(hint) if self.remembered.is_none() && self.forgotten > hint => hint,
            Some(hint) if self.remembered == Some(hint) && self.trials == 2 => hint.mul_f64(TARGET_RATIO),
            Some(_) | None => middle,
        });
        self.prime(env, now, false);
    }

    pub(crate) fn stop(&mut self, env: &mut Env) {
        if !matches!(self.phase, Phase::Waiting { .. } | Phase::Done) {
            env.push(Output::CloseProbe);
        }
        self.phase = Phase::Done;
        self.question = None;
    }
}

/// Whether the node is behind a NAT or firewall that lets packets in only while it has state for them.
pub(crate) fn can_forget(behavior: &NatBehavior) -> bool {
    match behavior.mapping {
        None => behavior.is_mapping_assumed(),
        Some(Mapping::None) => {
            behavior.filtering.is_some_and(|filtering| filtering != Filtering::EndpointIndependent)
        }
        Some(Mapping::EndpointIndependent | Mapping::AddressDependent | Mapping::AddressAndPortDependent) => {
            true
        }
    }
}
