//! Renews the node's pass (JWT) before it expires.
//!
//! The agent never parses the JWT. The membership certificate that the server issues expires at the
//! same time as the pass, so the agent schedules the renewal based on the certificate's expiry time
//! and the server's clock.

use meetpoint_proto::Code;
use meetpoint_proto::wire::{ClientMessage, Pass, Refusal};
use web_time::{Duration, Instant};

use super::handshake::MAX_CERTIFICATE_LIFETIME_S;
use super::presence::renewal_delay;
use super::{Control, MAX_RETRY_AFTER, State, Step};
use crate::api::{BackoffConfig, Output};
use crate::backoff::Backoff;
use crate::env::Env;

/// The shortest delay between two renewals. A backend with a cache gives the same pass until its end.
const MIN_DELAY: Duration = Duration::from_millis(500);
/// A pass without an answer is sent again after this time.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest delay between two fetches while the source keeps returning the same expired pass.
const MAX_STALE_DELAY: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Passes {
    is_fetching: bool,
    /// The next pass, until the server has answered.
    offered: Option<Pass>,
    /// The end of the pass in [`Env`], if a server has accepted it.
    accepted_until: Option<Instant>,
    /// The pass that a server has most recently rejected as expired.
    expired: Option<Pass>,
    /// Whether to reconnect as soon as a different pass arrives. This is not done every time,
    /// because a backend with a wrong clock returns a new expired pass for each request.
    skips_backoff: bool,
    due: Option<Instant>,
    backoff: Backoff,
}

impl Passes {
    pub(super) fn new(backoff: BackoffConfig) -> Self {
        Self {
            is_fetching: false,
            offered: None,
            accepted_until: None,
            expired: None,
            skips_backoff: false,
            due: None,
            backoff: Backoff::new(backoff),
        }
    }

    /// Records that a server has rejected the current pass as expired.
    pub(super) fn note_expired(&mut self, env: &Env) {
        self.skips_backoff |= self.expired.is_none();
        self.expired.clone_from(&env.pass);
    }

    fn offer(&mut self, env: &mut Env, now: Instant, pass: Pass) {
        env.send(ClientMessage::Pass { pass: pass.clone() });
        self.offered = Some(pass);
        self.due = Some(now + ANSWER_TIMEOUT);
    }

    /// Plans another attempt. The backoff does not skip the rest of a valid pass.
    fn retry(&mut self, env: &mut Env, now: Instant) {
        let rest = self.accepted_until.and_then(|until| until.checked_duration_since(now));
        let longest = rest.map_or(Duration::MAX, |rest| (rest / 2).max(MIN_DELAY));
        self.offered = None;
        self.due = Some(now + self.backoff.next_delay(&mut env.rng).min(longest));
    }

    /// Handles the refusal of the next pass.
    pub(super) fn refused(&mut self, env: &mut Env, now: Instant, refusal: &Refusal) -> Step {
        if self.offered.is_none() {
            return Step::None;
        }
        if let Some(ms) = refusal.retry_after_ms.filter(|_| refusal.code != Code::PassExpired) {
            self.due = Some(now + Duration::from_millis(ms).clamp(MIN_DELAY, MAX_RETRY_AFTER));
            return Step::None;
        }
        self.retry(env, now);
        Step::PassFailed
    }
}

impl Control {
    pub(crate) fn pass_due(&self) -> Option<Instant> {
        self.passes.due.filter(|_| !self.is_suspended())
    }

    pub(crate) fn renew_pass(&mut self, env: &mut Env, now: Instant) {
        self.passes.due = None;
        match self.passes.offered.take() {
            Some(pass) if self.is_member() => self.passes.offer(env, now, pass),
            _ => {
                self.fetch_pass(env);
            }
        }
    }

    /// Asks for the next pass. Returns `false` if one is under way already.
    pub(crate) fn fetch_pass(&mut self, env: &mut Env) -> bool {
        let is_idle = !self.passes.is_fetching && self.passes.offered.is_none();
        if is_idle {
            self.passes.is_fetching = true;
            self.passes.due = None;
            env.push(Output::FetchPass);
        }
        is_idle
    }

    pub(crate) fn pass_fetched(&mut self, env: &mut Env, now: Instant, pass: Option<Pass>) -> Step {
        self.passes.is_fetching = false;
        let Some(pass) = pass else {
            self.passes.retry(env, now);
            return Step::PassFailed;
        };
        if self.is_member() {
            self.passes.offer(env, now, pass);
            return Step::None;
        }

        let is_stale = self.passes.expired.as_ref() == Some(&pass);
        let skips_backoff = std::mem::replace(&mut self.passes.skips_backoff, is_stale);
        if is_stale {
            self.passes.due = Some(now + self.passes.backoff.next_delay(&mut env.rng).min(MAX_STALE_DELAY));
            return Step::None;
        }

        env.pass = Some(pass);
        // Only the first replacement resets the backoff: a backend may give expired passes for
        // ever.
        if self.passes.accepted_until.take().is_some() {
            self.retry_now(now);
        } else if skips_backoff
            && self.servers.is_any_free(now)
            && let State::Waiting { until, .. } = &mut self.state
        {
            *until = now;
        }
        if matches!(self.state, State::Handshake { .. }) {
            // The server's verdict would concern the former pass.
            self.open(env, now, self.servers.current());
        }
        Step::None
    }

    /// Plans the next pass after a certificate that is valid for so many more seconds.
    pub(crate) fn pass_accepted(&mut self, env: &mut Env, now: Instant, rest_s: u64) {
        if env.pass.is_none() {
            return;
        }
        if let Some(pass) = self.passes.offered.take() {
            env.pass = Some(pass);
        }
        let rest = Duration::from_secs(rest_s.min(MAX_CERTIFICATE_LIFETIME_S));
        self.passes.accepted_until = Some(now + rest);
        self.passes.due = Some(now + renewal_delay(env, rest).max(MIN_DELAY));
        self.passes.expired = None;
        self.passes.skips_backoff = false;
        self.passes.backoff.reset();
    }

    /// Forgets a pass whose answer can't come any more.
    pub(crate) fn withdraw_pass(&mut self) {
        self.passes.offered = None;
    }

    /// Whether another pass may help. One that was valid turns bad when its issuer replaces a key.
    pub(super) fn needs_other_pass(&self, refusal: &Refusal) -> bool {
        let was_accepted = self.passes.accepted_until.is_some();
        match refusal.code {
            Code::PassExpired => true,
            Code::BadPass => was_accepted || refusal.retry_after_ms.is_some(),
            Code::KeysUnavailable => was_accepted,
            _ => false,
        }
    }
}

pub(super) fn unsupported() -> Refusal {
    let hint = "the server is too old to support passes (JWTs); upgrade the server".to_owned();
    Refusal { hint, ..Refusal::new(Code::ProtocolVersion) }
}
