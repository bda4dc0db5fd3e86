//! Detects when the control connection has failed silently and decides how quickly to reconnect.
//!
//! When a ping goes unanswered for too long, the node probes its servers by opening trial
//! connections. It fails over to the first server that accepts one, unless the pong arrives first.
//! A slow link does not trigger failover, because the pong arrives before a new connection can be
//! established. If the node's own link is down, the trial connections fail too, so the node keeps
//! its current server.
//!
//! An idle node sends no additional pings, so it only notices a failure at its next keepalive.

use rand_chacha::rand_core::Rng;
use web_time::{Duration, Instant};

use super::{Control, State};
use crate::api::Output;
use crate::backoff::scale;
use crate::env::Env;

/// How long the server may take to respond to a request before the node pings it.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a pong may take before the node tries another server.
const PONG_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a pong may take before the node reconnects to its only server, in case the DNS record
/// has changed. This is longer than `PONG_TIMEOUT`, because the server may only be busy.
const ONLY_SERVER_PONG_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a pong may take while the application is waiting.
const URGENT_PONG_TIMEOUT: Duration = Duration::from_secs(1);
/// The time between rounds of trials while the application is waiting. TCP retransmits with growing
/// delays, so a new connection notices the end of an outage sooner than an old one.
pub(super) const URGENT_TRIAL_INTERVAL: Duration = Duration::from_secs(2);
/// The longest delay between attempts to reconnect while the application is waiting.
const URGENT_RETRY_DELAY: Duration = Duration::from_millis(1_500);
/// The same for a node that has connections, which may need a new introduction at any time.
const ACTIVE_RETRY_DELAY: Duration = Duration::from_secs(10);

/// How much a node needs its server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// The node has no peers.
    #[default]
    Idle,
    /// The node has working paths, or is waiting for a peer to join.
    Active,
    /// A connection or a connect call cannot proceed without an introduction.
    Urgent,
}

/// The responses that the server owes.
#[derive(Debug, Default)]
pub(super) struct Outstanding {
    /// When the oldest request was sent.
    request: Option<Instant>,
    /// When the oldest ping was sent.
    ping: Option<Instant>,
    /// When the last round of trials began.
    tried_at: Option<Instant>,
    /// The number of rounds of trials so far.
    rounds: usize,
    /// The server's machine responds to STUN, so the server is probably only busy.
    is_machine_up: bool,
}

impl Outstanding {
    pub(super) fn pinged(&mut self, now: Instant) {
        self.request = None;
        self.ping.get_or_insert(now);
    }

    /// Handles any message from the server. A ping still needs its pong, because after an outage one
    /// direction of a TCP connection may resume long before the other.
    pub(super) fn postpone(&mut self, now: Instant) {
        *self = Self { ping: self.ping.map(|_| now), ..Self::default() };
    }

    /// Handles a pong, or a new leader that will not respond to earlier pings.
    pub(super) fn settle(&mut self) {
        *self = Self::default();
    }

    /// Returns whether trials are running because a ping is overdue.
    pub(super) fn is_overdue(&self) -> bool {
        self.tried_at.is_some()
    }

    /// Returns when to ping a server that has not responded to a request.
    pub(super) fn ping_at(&self) -> Option<Instant> {
        self.request.map(|sent| sent + RESPONSE_TIMEOUT)
    }

    /// Returns when the next round of trials is due, for a node that knows `others` other servers.
    pub(super) fn trial_at(&self, urgency: Urgency, others: usize) -> Option<Instant> {
        let ping = self.ping?;
        if urgency == Urgency::Urgent {
            return Some(self.tried_at.map_or(ping + URGENT_PONG_TIMEOUT, |at| at + URGENT_TRIAL_INTERVAL));
        }

        // Each server is tried once, so that idle nodes do not add to the load of a busy service.
        let has_next = self.rounds < others.max(1) && !self.is_machine_up;
        let timeout = if others == 0 { ONLY_SERVER_PONG_TIMEOUT } else { PONG_TIMEOUT };
        has_next.then(|| self.tried_at.unwrap_or(ping) + timeout)
    }
}

impl Control {
    /// Returns whether the node has a session, but the server's response to a ping is overdue.
    pub(crate) fn is_overdue(&self) -> bool {
        matches!(&self.state, State::Member(presence) if presence.outstanding.is_overdue())
    }

    /// Returns whether an overdue server gets a new trial connection every few seconds.
    pub(crate) fn is_repeating_trials(&self) -> bool {
        self.is_overdue() && self.urgency == Urgency::Urgent
    }

    /// Sets how much the node needs its server. Higher urgency shortens a running backoff.
    pub(crate) fn set_urgency(&mut self, env: &mut Env, now: Instant, urgency: Urgency) {
        let has_grown = urgency > self.urgency;
        self.urgency = urgency;
        if !has_grown {
            return;
        }

        let limit = self.retry_limit(env, now);
        match (&mut self.state, limit) {
            (State::Waiting { until, was_rejected: false, .. }, Some(limit)) => {
                *until = (*until).min(now + limit);
            }
            (State::Opening { race_at: race_at @ None, deadline: Some(_), .. }, _)
                if urgency == Urgency::Urgent =>
            {
                *race_at = Some(now);
            }
            _ => {}
        }
    }

    /// Returns the longest delay before the next attempt to connect, if the urgency limits it.
    pub(super) fn retry_limit(&self, env: &mut Env, now: Instant) -> Option<Duration> {
        let limit = match self.urgency {
            _ if !self.servers.is_any_free(now) => return None,
            Urgency::Idle => return None,
            Urgency::Active => ACTIVE_RETRY_DELAY,
            Urgency::Urgent => URGENT_RETRY_DELAY,
        };

        let half = limit.max(env.config.backoff.base) / 2;
        Some(half + scale(half, env.rng.next_u32()))
    }

    /// Returns whether the node is connected, and has received a message after `since`.
    pub(crate) fn has_heard_since(&self, since: Instant) -> bool {
        matches!(&self.state, State::Member(presence) if presence.last_received > since)
    }

    /// Checks the connection soon, unless a message from the server arrives first.
    pub(crate) fn expect_response(&mut self, now: Instant) {
        if let State::Member(presence) = &mut self.state
            && presence.outstanding.ping.is_none()
        {
            presence.outstanding.request.get_or_insert(now);
        }
    }

    /// Checks the connection immediately, because it or the server may have failed.
    pub(crate) fn probe(&mut self, env: &mut Env, now: Instant) {
        let State::Member(presence) = &mut self.state else { return };
        presence.outstanding.is_machine_up = false;

        let is_quiet = presence.last_received + URGENT_PONG_TIMEOUT <= now;
        if is_quiet && presence.outstanding.ping.is_none() {
            presence.ping(env, now);
        }
    }

    /// Requires a prompt message from the server, because the NAT may have forgotten the connection
    /// too. A response to STUN does not show that it has survived.
    pub(crate) fn on_nat_rebinding(&mut self, env: &mut Env, now: Instant) {
        self.probe(env, now);

        if let State::Member(presence) = &mut self.state
            && presence.outstanding.ping.is_some()
        {
            presence.mark_suspect(now);
        }
    }

    /// Records that the machine to which the control connection leads has responded to STUN.
    pub(crate) fn machine_responded(&mut self) {
        if let State::Member(presence) = &mut self.state {
            presence.outstanding.is_machine_up = presence.outstanding.ping.is_some();
        }
    }

    /// Starts a round of trials because a ping is overdue.
    pub(super) fn look_for_server(&mut self, env: &mut Env, now: Instant) {
        let State::Member(presence) = &mut self.state else { return };
        presence.outstanding.tried_at = Some(now);
        presence.outstanding.rounds += 1;

        if self.urgency == Urgency::Urgent || self.servers.others() == 0 {
            self.try_all_servers(env, now);
        } else if let Some(server) = self.servers.next_other(now) {
            env.push(Output::TryServer { server });
        }
    }

    /// Opens a trial connection to each server that has not told the node to wait.
    pub(super) fn try_all_servers(&self, env: &mut Env, now: Instant) {
        for server in self.servers.free(now) {
            env.push(Output::TryServer { server });
        }
    }
}
