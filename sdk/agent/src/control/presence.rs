//! Maintains the node's session with a server once the handshake is complete.
//!
//! This module sends keepalive pings, decides when a silent connection is considered lost, and
//! renews the membership certificate before it expires.

use meetpoint_proto::PublicKey;
use meetpoint_proto::wire::{CertificateText, ClientMessage, Renewal, ServerMessage};
use rand_chacha::rand_core::Rng;
use web_time::{Duration, Instant};

use super::handshake::{MAX_CERTIFICATE_LIFETIME_S, verify_own_certificate};
use super::recovery::{Outstanding, URGENT_TRIAL_INTERVAL, Urgency};
use super::{Control, State, Step};
use crate::api::Output;
use crate::env::Env;

/// The node pings the server after half of the idle timeout, which leaves the other half for TCP
/// retransmissions. A healthy server sends its own pings more often than that.
const PINGS_PER_IDLE_TIMEOUT: u32 = 2;
/// The fraction of a certificate's lifetime after which the node requests a renewal.
const RENEW_AFTER_FRACTION: f64 = 0.6;
/// The maximum jitter added to [`RENEW_AFTER_FRACTION`]. It keeps nodes that joined together from
/// all renewing at once.
const RENEW_JITTER_FRACTION: f64 = 0.1;
/// The fraction of the lifetime after which a renewal request is repeated if there is no response.
const RENEW_RETRY_FRACTION: f64 = 0.05;
/// The fraction of the lifetime after which the node rejoins if renewal has not succeeded.
const REJOIN_AFTER_FRACTION: f64 = 0.9;
/// The minimum interval between renewal requests sent to check the clock.
const MIN_CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The minimum delay before a renewal, no matter how short the certificate's lifetime is.
const MIN_RENEWAL_DELAY: Duration = Duration::from_secs(60);
/// How long the server has to respond when the connection may have been broken by a long silence or
/// a network change.
const SUSPECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The state of an active session.
#[derive(Debug)]
pub(super) struct Presence {
    /// When the session started.
    pub(super) since: Instant,
    /// The schedule for renewing the certificate. This is `None` unless the node is connected to
    /// its home server (the one that holds the cluster key).
    pub(super) renewal: Option<RenewalPlan>,
    /// When the node last requested a renewal to check the clock.
    pub(super) last_clock_check: Option<Instant>,
    /// Whether the server currently has no Raft leader, in which case the node's peers may be
    /// connected to other servers.
    pub(super) is_leaderless: bool,
    /// Whether the node must reconnect using a different address, because the cluster has switched
    /// between PUBLIC and PRIVATE and the current address is no longer allowed.
    pub(super) needs_new_address: bool,
    /// When to open the next trial connection to another server.
    pub(super) trial_at: Option<Instant>,
    /// When the last message from the server was received.
    pub(super) last_received: Instant,
    /// When the last ping was sent.
    pub(super) last_ping: Instant,
    pub(super) outstanding: Box<Outstanding>,
    /// When the connection was marked as suspect. Any later message from the server clears the
    /// mark.
    pub(super) marked_suspect_at: Option<Instant>,
    /// The ping interval if the node is dormant.
    pub(super) dormant_interval: Option<Duration>,
    pub(super) idle_timeout: Duration,
    /// The sequence number of the last ping.
    pub(super) ping_seq: u64,
}

/// The schedule for renewing the membership certificate. Only the home server issues certificates,
/// so sessions with other servers have no schedule.
#[derive(Debug)]
pub(super) struct RenewalPlan {
    /// When to send the next renewal request.
    pub(super) renew_at: Instant,
    /// How long to wait for a response before repeating the request.
    pub(super) retry_interval: Duration,
    /// When to give up on renewing and rejoin instead.
    pub(super) rejoin_at: Instant,
}

impl Control {
    /// Requests a new certificate immediately to learn the server's current time.
    ///
    /// This is called when the machine wakes from sleep, when its clock is changed, or when a
    /// peer's certificate appears to be expired or not yet valid, which may indicate clock skew. It
    /// does nothing unless the node is connected to its home server.
    pub(crate) fn check_clock(&mut self, env: &mut Env, now: Instant) {
        if let State::Member(presence) = &mut self.state
            && presence.renewal.is_some()
            && presence.last_clock_check.is_none_or(|at| at + MIN_CLOCK_CHECK_INTERVAL <= now)
        {
            presence.last_clock_check = Some(now);
            env.send(ClientMessage::Renew);
        }
    }

    /// Verifies a renewed certificate and schedules the next renewal. An invalid certificate is
    /// ignored.
    pub(super) fn handle_renewal(&mut self, env: &mut Env, now: Instant, renewal: Renewal) -> Step {
        let (State::Member(presence), Some(cluster_key)) = (&mut self.state, self.pinned_key) else {
            return Step::None;
        };

        // A certificate is valid from the moment it is issued, so this is the server's current
        // time.
        let issued_at_s = renewal.certificate.not_before_unix_s;
        let Ok(certificate) = verify_own_certificate(env, &cluster_key, &renewal.certificate, issued_at_s)
        else {
            env.counters.control_refused += 1;
            return Step::None;
        };

        let lifetime_s =
            certificate.not_after_unix_s.saturating_sub(issued_at_s).min(MAX_CERTIFICATE_LIFETIME_S);
        presence.renewal = Some(RenewalPlan::new(env, now, Duration::from_secs(lifetime_s)));
        publish_membership(env, cluster_key, &renewal.certificate);

        Step::Renewed(Box::new(renewal))
    }
}

impl Presence {
    /// Records that a message was received from the server.
    pub(super) fn record_activity(&mut self, now: Instant) {
        self.last_received = now;
        self.outstanding.postpone(now);
    }

    /// Returns when the connection was marked as suspect, or `None` if a message has arrived since
    /// then.
    fn suspect_since(&self) -> Option<Instant> {
        self.marked_suspect_at.filter(|at| self.last_received < *at)
    }

    /// Marks the connection as suspect. It will be considered lost unless the server sends a
    /// message within [`SUSPECT_TIMEOUT`].
    pub(super) fn mark_suspect(&mut self, now: Instant) {
        self.marked_suspect_at = self.suspect_since().or(Some(now));
    }

    /// Returns the time at which the connection will be considered lost if no further messages
    /// arrive.
    pub(super) fn lost_at(&self) -> Instant {
        let idle_deadline =
            self.last_received + self.dormant_interval.unwrap_or_default() + self.idle_timeout;
        self.suspect_since().map_or(idle_deadline, |at| at + SUSPECT_TIMEOUT)
    }

    /// Sends a ping to the server.
    pub(super) fn ping(&mut self, env: &mut Env, now: Instant) {
        if self.dormant_interval.is_some() {
            self.mark_suspect(now);
        }

        self.ping_seq += 1;
        self.last_ping = now;
        self.outstanding.pinged(now);
        env.send(ClientMessage::Ping { seq: self.ping_seq });
    }

    /// Returns when the next ping is due, either as a keepalive or because a response is overdue.
    pub(super) fn next_ping(&self, urgency: Urgency) -> Instant {
        let keepalive = match self.dormant_interval {
            Some(interval) => self.last_ping + interval,
            // The peer's introduction would be lost if a NAT has forgotten the connection meanwhile.
            None if urgency == Urgency::Urgent => {
                self.last_received.max(self.last_ping) + URGENT_TRIAL_INTERVAL
            }
            None => self.last_received.max(self.last_ping) + self.idle_timeout / PINGS_PER_IDLE_TIMEOUT,
        };

        self.outstanding.ping_at().map_or(keepalive, |at| at.min(keepalive))
    }

    /// Handles pings and pongs, discards messages that are not expected here, and forwards all
    /// others to the rest of the agent.
    pub(super) fn handle_message(&mut self, env: &mut Env, message: ServerMessage) -> Step {
        match message {
            ServerMessage::Ping { seq } => {
                env.send(ClientMessage::Pong { seq });
                Step::None
            }
            ServerMessage::Pong { .. } => {
                self.outstanding.settle();
                Step::None
            }
            ServerMessage::Unknown => Step::None,
            ServerMessage::Challenge(_)
            | ServerMessage::Welcome(_)
            | ServerMessage::Certificate(_)
            | ServerMessage::Left
            | ServerMessage::Redirect { .. }
            | ServerMessage::Draining { .. } => {
                env.counters.control_refused += 1;
                Step::None
            }
            message => Step::Deliver(Box::new(message)),
        }
    }
}

impl RenewalPlan {
    /// Creates the schedule for a certificate that is valid for `lifetime`.
    pub(super) fn new(env: &mut Env, now: Instant, lifetime: Duration) -> Self {
        if env.pass.is_some() {
            // The certificate is renewed whenever the node presents a new pass. If the certificate
            // expires first, the node rejoins with its current pass, which may still be valid.
            let expires_at = now + lifetime.max(MIN_RENEWAL_DELAY);
            return Self { renew_at: expires_at, retry_interval: MIN_RENEWAL_DELAY, rejoin_at: expires_at };
        }

        Self {
            renew_at: now + renewal_delay(env, lifetime).max(MIN_RENEWAL_DELAY),
            retry_interval: lifetime.mul_f64(RENEW_RETRY_FRACTION).max(MIN_RENEWAL_DELAY),
            rejoin_at: now + lifetime.mul_f64(REJOIN_AFTER_FRACTION).max(MIN_RENEWAL_DELAY),
        }
    }
}

/// Returns the randomized delay after which a credential with this lifetime should be renewed.
pub(super) fn renewal_delay(env: &mut Env, lifetime: Duration) -> Duration {
    let jitter = RENEW_JITTER_FRACTION * f64::from(env.rng.next_u32()) / f64::from(u32::MAX);
    lifetime.mul_f64(RENEW_AFTER_FRACTION + jitter)
}

/// Stores a new membership certificate and reports it to the driver.
pub(super) fn publish_membership(env: &mut Env, cluster_key: PublicKey, certificate: &CertificateText) {
    let membership = meetpoint_proto::MembershipCertificate { cluster_key, certificate: certificate.clone() };

    // The node needs the certificate to join any server other than its home server.
    env.config.membership = Some(membership.clone());
    env.push(Output::Membership(Box::new(membership)));
}
