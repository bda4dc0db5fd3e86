//! The node's presence at a server: signs of life, and the renewal of the membership.

use std::time::{Duration, Instant};

use meetpoint_proto::PublicKey;
use meetpoint_proto::wire::{CertificateText, ClientMessage, Renewal, ServerMessage};
use rand_chacha::rand_core::Rng;

use super::handshake::{MAX_CERTIFICATE_LIFETIME_S, own_certificate};
use super::recovery::Outstanding;
use super::{Control, State, Step};
use crate::api::Output;
use crate::env::Env;

/// A node asks for a sign of life after half of the allowed silence; a server that lives asks more often. TCP has the
/// other half to repeat what was lost.
const PINGS_PER_IDLE: u32 = 2;
/// The fraction of a certificate's lifetime after which it is renewed. It is varied by [`RENEW_JITTER_FRACTION`], so that nodes that joined
/// together do not ask together.
const RENEW_AFTER_FRACTION: f64 = 0.6;
const RENEW_JITTER_FRACTION: f64 = 0.1;
/// The fraction of the lifetime after which an unanswered renewal is repeated.
const RENEW_RETRY_FRACTION: f64 = 0.05;
/// The fraction of the lifetime after which the node joins anew, if no renewal was answered.
const REJOIN_AFTER_FRACTION: f64 = 0.9;
/// Shortest time between two requests for a new certificate of a node that suspects its clock.
const MIN_CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Shortest delay before a renewal, however short a membership the server gives.
const MIN_RENEWAL_DELAY: Duration = Duration::from_secs(60);
/// The time for an answer on a connection that a long silence or another network may have ended.
const DOUBT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Presence {
    pub(super) since: Instant,
    pub(super) renewal: Option<RenewalPlan>,
    /// When the node last asked for a certificate because clocks may be wrong.
    pub(super) clock_checked: Option<Instant>,
    /// The server serves alone, so the node's peers may be at the others.
    pub(super) is_leaderless: bool,
    /// The cluster has changed, and no longer admits nodes by the way that this one has come.
    pub(super) is_misplaced: bool,
    /// When another server is tried next.
    pub(super) trial_at: Option<Instant>,
    pub(super) heard: Instant,
    pub(super) requested: Instant,
    pub(super) outstanding: Box<Outstanding>,
    /// Since when the connection has to show that it works.
    pub(super) doubted: Option<Instant>,
    /// The ping interval, while the node is dormant.
    pub(super) dormant_interval: Option<Duration>,
    pub(super) idle: Duration,
    pub(super) pings: u64,
}

/// When to ask for a fresh certificate. A visitor asks for none: only its home server makes them.
#[derive(Debug)]
pub(super) struct RenewalPlan {
    pub(super) ask_at: Instant,
    pub(super) retry: Duration,
    pub(super) rejoin_at: Instant,
}

impl Control {
    /// Asks for a new certificate at once, which also tells the server's time: this machine has slept, its clock was set, or
    /// a peer's certificate is from another time. Only the cluster's home server answers.
    pub(crate) fn check_clock(&mut self, env: &mut Env, now: Instant) {
        if let State::Member(presence) = &mut self.state
            && presence.renewal.is_some()
            && presence.clock_checked.is_none_or(|at| at + MIN_CLOCK_CHECK_INTERVAL <= now)
        {
            presence.clock_checked = Some(now);
            env.send(ClientMessage::Renew);
        }
    }

    /// Takes a renewed certificate, if it is valid.
    pub(super) fn renewed(&mut self, env: &mut Env, now: Instant, renewal: Renewal) -> Step {
        let (State::Member(presence), Some(cluster_key)) = (&mut self.state, self.pinned) else {
            return Step::Quiet;
        };
        // A certificate begins when it is made: that is the server's time now.
        let made_s = renewal.certificate.not_before_unix_s;
        let Ok(certificate) = own_certificate(env, &cluster_key, &renewal.certificate, made_s) else {
            env.counters.control_refused += 1;
            return Step::Quiet;
        };
        let lifetime_s = certificate.not_after_unix_s.saturating_sub(made_s).min(MAX_CERTIFICATE_LIFETIME_S);
        presence.renewal = Some(RenewalPlan::new(env, now, Duration::from_secs(lifetime_s)));
        publish_membership(env, cluster_key, &renewal.certificate);
        Step::Renewed(Box::new(renewal))
    }
}

impl Presence {
    /// Records a message from the server.
    pub(super) fn hear(&mut self, now: Instant) {
        self.heard = now;
        self.outstanding.postpone(now);
    }

    fn open_doubt(&self) -> Option<Instant> {
        self.doubted.filter(|at| self.heard < *at)
    }

    pub(super) fn doubt(&mut self, now: Instant) {
        self.doubted = self.open_doubt().or(Some(now));
    }

    /// When the connection counts as lost, unless the server is heard.
    pub(super) fn lost_at(&self) -> Instant {
        let usual = self.heard + self.dormant_interval.unwrap_or_default() + self.idle;
        self.open_doubt().map_or(usual, |at| at + DOUBT_TIMEOUT)
    }

    pub(super) fn ping(&mut self, env: &mut Env, now: Instant) {
        if self.dormant_interval.is_some() {
            self.doubt(now);
        }
        self.pings += 1;
        self.requested = now;
        self.outstanding.pinged(now);
        env.send(ClientMessage::Ping { seq: self.pings });
    }

    pub(super) fn next_ping(&self) -> Instant {
        let keepalive = match self.dormant_interval {
            Some(interval) => self.requested + interval,
            None => self.heard.max(self.requested) + self.idle / PINGS_PER_IDLE,
        };

        self.outstanding.ping_at().map_or(keepalive, |at| at.min(keepalive))
    }

    pub(super) fn message(&mut self, env: &mut Env, message: ServerMessage) -> Step {
        match message {
            ServerMessage::Ping { seq } => {
                env.send(ClientMessage::Pong { seq });
                Step::Quiet
            }
            ServerMessage::Pong { .. } => {
                self.outstanding.settle();
                Step::Quiet
            }
            ServerMessage::Unknown => Step::Quiet,
            ServerMessage::Challenge(_)
            | ServerMessage::Welcome(_)
            | ServerMessage::Certificate(_)
            | ServerMessage::Left
            | ServerMessage::Redirect { .. }
            | ServerMessage::Draining { .. } => {
                env.counters.control_refused += 1;
                Step::Quiet
            }
            message => Step::Deliver(Box::new(message)),
        }
    }
}

impl RenewalPlan {
    pub(super) fn new(env: &mut Env, now: Instant, lifetime: Duration) -> Self {
        if env.pass.is_some() {
            // The next pass renews the certificate. Without one, the node joins anew: its pass may outlast the certificate.
            let end = now + lifetime.max(MIN_RENEWAL_DELAY);
            return Self { ask_at: end, retry: MIN_RENEWAL_DELAY, rejoin_at: end };
        }
        Self {
            ask_at: now + renewal_delay(env, lifetime).max(MIN_RENEWAL_DELAY),
            retry: lifetime.mul_f64(RENEW_RETRY_FRACTION).max(MIN_RENEWAL_DELAY),
            rejoin_at: now + lifetime.mul_f64(REJOIN_AFTER_FRACTION).max(MIN_RENEWAL_DELAY),
        }
    }
}

pub(super) fn renewal_delay(env: &mut Env, lifetime: Duration) -> Duration {
    let jitter = RENEW_JITTER_FRACTION * f64::from(env.rng.next_u32()) / f64::from(u32::MAX);
    lifetime.mul_f64(RENEW_AFTER_FRACTION + jitter)
}

pub(super) fn publish_membership(env: &mut Env, cluster_key: PublicKey, certificate: &CertificateText) {
    let membership = meetpoint_proto::MembershipCertificate { cluster_key, certificate: certificate.clone() };
    // The node shows it to servers that are not the cluster's home.
    env.config.membership = Some(membership.clone());
    env.push(Output::Membership(Box::new(membership)));
}
