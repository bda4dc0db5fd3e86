//! The control connection: joins a server, keeps the presence there, and reconnects.
//!
//! The node proves itself by two signatures over the join's transcript, and asks the same of the
//! server: the welcome must carry the cluster key's signature over that transcript. The key of the
//! first welcome is pinned for the process's life. A server that shows another one is not joined,
//! but tried again: an attacker that can only impersonate the server must not be able to end the node.
//!
//! [`servers`] chooses the next server. A final refusal from any server ends the node, except for refusals that concern only that
//! server (`LOCAL_REFUSALS`): then the other servers are tried, and the node ends when all have refused in one round.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_proto::addr;
use meetpoint_proto::id::ResumeToken;
use meetpoint_proto::wire::{
    CertificateText, ClientMessage, Refusal, Renewal, Resumption, RevocationText, ServerMessage, StunAccess,
};
use meetpoint_proto::{ClusterNetwork, Code, EffectiveNetwork, NatBehavior, PublicKey};
use rand_chacha::rand_core::Rng;

use crate::api::{Ended, Event, Output, ServerRank};
use crate::backoff::{Backoff, scale};
use crate::env::{Env, ServerClock};

mod handshake;
mod passes;
mod power;
mod presence;
mod recovery;
mod refusals;
mod servers;
mod trials;

use handshake::Handshake;
use passes::Passes;
use power::DormantPings;
use presence::{Presence, RenewalPlan, publish_membership};
use recovery::URGENT_TRIAL_INTERVAL;
pub(crate) use recovery::Urgency;
use servers::Servers;

/// Timeout for opening the connection: a TCP and a TLS handshake over a bad link.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a server may take to open before the others are tried too (RFC 8305, section 5, has the same for
/// addresses): more than two lost packets cost.
const CONNECTION_ATTEMPT_DELAY: Duration = Duration::from_secs(3);
/// Timeout from the open connection to the welcome. The server gives a handshake 10 s as well.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(12);
/// Timeout for the server's answer to `leave`. It is short because the process wants to exit.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);
/// The backoff is reset once the node has been connected for this long. The time is short, so that
/// a node that has just recovered from a long outage also recovers quickly from the next failure.
const STABLE_PRESENCE_TIME: Duration = Duration::from_secs(5);
/// Bounds on the idle timeout that the server announces.
const IDLE_TIMEOUT_RANGE: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(600));
/// Delay between two attempts behind a captive portal. The attempts load the portal, not the server.
const PORTAL_RETRY_DELAY: Duration = Duration::from_secs(3);
/// Time for the user to log in at the portal. A server that was set up anew, with other keys, looks the same to its former nodes,
/// and must not have so many attempts for ever.
const PORTAL_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// The jitter on a delay that the server has ordered is the backoff's first delay divided by this.
const ORDERED_JITTER_DIVISOR: u32 = 4;
/// A node that a busy server tells to come back sooner than this tries no other one meanwhile. Those that share its registry would refuse it
/// too, and each refusal lengthens the queue of all.
const MAX_BUSY_WAIT: Duration = Duration::from_secs(5);
/// Longest delay a server can order.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(600);

/// The content of a welcome that the rest of the agent needs.
#[derive(Debug, Clone)]
pub(crate) struct Welcomed {
    pub(crate) kind: ClusterNetwork,
    pub(crate) effective: EffectiveNetwork,
    pub(crate) cluster_key: PublicKey,
    pub(crate) clock: ServerClock,
    /// The source address the node uses towards the server.
    pub(crate) local: IpAddr,
    /// The address at which the node reached the server.
    pub(crate) server: IpAddr,
    /// From hello to challenge: a round trip of the control connection, and what the server took for it.
    pub(crate) round_trip: Option<Duration>,
    /// The node's address as the server observed it.
    pub(crate) observed: IpAddr,
    /// `None` if the cluster is effectively PRIVATE or the node is private-only.
    pub(crate) stun: Option<StunAccess>,
    /// How long the certificate and the STUN credential are valid.
    pub(crate) lifetime: Duration,
    /// The node's certificate.
    pub(crate) certificate: CertificateText,
    /// Nodes that are no members any more; not yet verified.
    pub(crate) revoked: Vec<RevocationText>,
    /// The behavior of this node's NAT, as other nodes behind it have reported it to the server.
    pub(crate) hint: Option<NatBehavior>,
    /// The protocol's revision that the server has.
    pub(crate) revision: u16,
    /// The server keeps leases.
    pub(crate) leases: bool,
    /// The server serves alone.
    pub(crate) leaderless: bool,
    /// The cluster had access rules when the presence began.
    pub(crate) has_rules: bool,
    /// Not the first welcome.
    pub(crate) again: bool,
}

/// The result of a step of the control machine, for the rest of the agent.
#[derive(Debug)]
pub(crate) enum Step {
    /// Nothing to act on.
    Quiet,
    /// The node is a member now.
    Joined(Box<Welcomed>),
    /// The membership was renewed.
    Renewed(Box<Renewal>),
    /// Another server leads, and a new presence has begun on the same connection.
    Resumed(Box<Resumption>),
    /// An attempt to replace the pass has failed.
    NoPass,
    /// The node was a member and lost the connection.
    Lost,
    /// A message for the rest of the agent.
    Deliver(Box<ServerMessage>),
}

#[derive(Debug)]
enum State {
    /// At `race_at` the other servers are tried too.
    Opening {
        give_up: Option<Instant>,
        race_at: Option<Instant>,
        /// A trial connection to this server has just opened, so further trials to it are ignored.
        is_confirmed: bool,
    },
    Handshake {
        give_up: Instant,
        handshake: Box<Handshake>,
    },
    Member(Presence),
    Waiting {
        until: Instant,
        /// The wait only spreads the nodes of a lost server over time, and other servers are known.
        is_optional: bool,
        /// The server has rejected the node, so urgency does not shorten the wait.
        is_ordered: bool,
    },
    Suspended {
        /// The end of the wait that the suspension has interrupted.
        retry_at: Option<Instant>,
    },
    Leaving {
        give_up: Instant,
    },
    Ended,
}

/// The state of the control connection.
#[derive(Debug)]
pub(crate) struct Control {
    state: State,
    backoff: Backoff,
    pinned: Option<PublicKey>,
    /// The server has welcomed this node before.
    was_member: bool,
    servers: Servers,
    passes: Passes,
    dormant_pings: DormantPings,
    give_up_after: Option<Duration>,
    urgency: Urgency,
    /// Something else has answered the newest attempt in the server's place.
    is_intercepted: bool,
    /// Since when the node is no member; from its first input on.
    away_since: Option<Instant>,
}

impl Control {
    /// Creates the machine, and asks the shell for the first connection.
    pub(crate) fn new(env: &mut Env, ranks: Vec<ServerRank>) -> Self {
        let mut servers = Servers::new(ranks, env.config.backoff);
        let server = servers.begin(None, &mut env.rng);
        env.push(Output::OpenControl { server });
        let backoff = Backoff::new(env.config.backoff);
        let give_up_after = env.config.backoff.give_up_after;
        let pinned = env.config.membership.as_ref().map(|membership| membership.cluster_key);
        let state = State::Opening { give_up: None, race_at: None, is_confirmed: false };
        Self {
            state,
            backoff,
            pinned,
            was_member: false,
            servers,
            passes: Passes::new(env.config.backoff),
            dormant_pings: DormantPings::default(),
            give_up_after,
            urgency: Urgency::default(),
            is_intercepted: false,
            away_since: None,
        }
    }

    pub(crate) fn is_member(&self) -> bool {
        matches!(self.state, State::Member(_))
    }

    /// Whether the node is present at its cluster's home server, which alone renews memberships.
    pub(crate) fn is_at_home(&self) -> bool {
        matches!(&self.state, State::Member(presence) if presence.renewal.is_some())
    }

    pub(crate) fn has_ended(&self) -> bool {
        matches!(self.state, State::Ended)
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let next = self.next_step()?;
        Some(self.give_up_at().map_or(next, |at| at.min(next)))
    }

    /// When the node gives up because no server admits it.
    fn give_up_at(&self) -> Option<Instant> {
        match self.state {
            State::Opening { .. } | State::Handshake { .. } | State::Waiting { .. } => {
                Some(self.away_since? + self.give_up_after?)
            }
            State::Member(_) | State::Leaving { .. } | State::Suspended { .. } | State::Ended => None,
        }
    }

    fn next_step(&self) -> Option<Instant> {
        match &self.state {
            State::Opening { give_up, race_at, .. } => [*race_at, *give_up].into_iter().flatten().min(),
            State::Handshake { give_up, .. } | State::Leaving { give_up } => Some(*give_up),
            State::Member(presence) => {
                let next = presence.lost_at().min(presence.next_ping());
                let renewal = presence.renewal.as_ref().map_or(next, |plan| plan.ask_at.min(plan.rejoin_at));
                let overdue_at = presence.outstanding.trial_at(self.urgency, self.servers.others());
                [Some(next.min(renewal)), presence.trial_at, overdue_at].into_iter().flatten().min()
            }
            State::Waiting { until, .. } => Some(*until),
            State::Suspended { .. } | State::Ended => None,
        }
    }

    /// Starts the timer of the first attempt at the first input, because the agent is created without a time.
    pub(crate) fn start_clock(&mut self, now: Instant) {
        if let State::Opening { give_up: give_up @ None, race_at, .. } = &mut self.state {
            (*give_up, *race_at) = (Some(now + OPEN_TIMEOUT), Some(now + CONNECTION_ATTEMPT_DELAY));
            self.away_since = Some(now);
        }
    }

    /// Handles a changed route to the server. A connection from a former address dies silently, so a new one is opened at once. A
    /// pending retry also starts at once, because another uplink may work.
    pub(crate) fn rerouted(&mut self, env: &mut Env, now: Instant, has_moved: bool) -> Step {
        match &mut self.state {
            State::Member(_) if has_moved => {
                self.open(env, now, self.servers.current());
                return Step::Lost;
            }
            State::Opening { .. } | State::Handshake { .. } if has_moved => {
                self.open(env, now, self.servers.current());
            }
            // The answer, or the lack of one, tells whether the connection has survived.
            State::Member(presence) => presence.ping(env, now),
            State::Waiting { .. } => self.retry_now(now),
            _ => {}
        }
        Step::Quiet
    }

    /// The machine has a network again, or one more. An attempt that began without it would go on only when TCP repeats its first packet,
    /// which takes ever longer.
    pub(crate) fn network_gained(&mut self, env: &mut Env, now: Instant) -> Step {
        // Failures without a network say nothing about the servers.
        self.backoff.reset();
        self.dormant_pings = DormantPings::default();
        match &mut self.state {
            State::Opening { .. } | State::Handshake { .. } => self.open(env, now, self.servers.current()),
            State::Waiting { .. } => self.retry_now(now),
            State::Member(presence) => presence.ping(env, now),
            State::Leaving { .. } | State::Suspended { .. } | State::Ended => {}
        }
        Step::Quiet
    }

    /// A connect request waits for a server, so this node goes before the idle ones that have lost the same server.
    pub(crate) fn skip_optional_wait(&mut self, now: Instant) {
        if let State::Waiting { until, is_optional: true, .. } = &mut self.state {
            *until = now;
        }
    }

    /// Starts a scheduled attempt at once.
    fn retry_now(&mut self, now: Instant) {
        if let State::Waiting { until, .. } = &mut self.state
            && self.servers.is_any_free(now)
        {
            self.backoff.reset();
            *until = now;
        }
    }

    fn open(&mut self, env: &mut Env, now: Instant, server: usize) {
        env.push(Output::OpenControl { server });
        self.state = State::Opening {
            give_up: Some(now + OPEN_TIMEOUT),
            race_at: Some(now + CONNECTION_ATTEMPT_DELAY),
            is_confirmed: false,
        };
        self.is_intercepted = false;
        self.away_since.get_or_insert(now);
    }

    pub(crate) fn opened(&mut self, env: &mut Env, now: Instant, local: SocketAddr, server: SocketAddr) {
        if !matches!(self.state, State::Opening { .. }) {
            return;
        }
        let (local, server) = (addr::unmap(local).ip(), addr::unmap(server).ip());
        let handshake = Box::new(Handshake::open(env, now, local, server, self.servers.resume()));
        self.state = State::Handshake { give_up: now + HANDSHAKE_TIMEOUT, handshake };
    }

    pub(crate) fn closed(&mut self, env: &mut Env, now: Instant) -> Step {
        match self.state {
            State::Opening { .. } | State::Handshake { .. } | State::Member(_) => self.lose(env, now, None),
            State::Leaving { .. } => self.end(env, Ended::Left),
            State::Waiting { .. } | State::Suspended { .. } | State::Ended => Step::Quiet,
        }
    }

    /// The connection did not open, since something else has answered in the server's place. If that has been this node's server
    /// before, it is a captive portal, behind which the server is there as soon as the user has logged in.
    pub(crate) fn intercepted(&mut self, env: &mut Env, now: Instant) -> Step {
        self.is_intercepted = self.was_member;
        self.closed(env, now)
    }

    pub(crate) fn leave(&mut self, env: &mut Env, now: Instant) -> Step {
        match self.state {
            State::Member(_) => {
                env.send(ClientMessage::Leave);
                self.state = State::Leaving { give_up: now + LEAVE_TIMEOUT };
                Step::Quiet
            }
            State::Opening { .. }
            | State::Handshake { .. }
            | State::Waiting { .. }
            | State::Suspended { .. } => self.end(env, Ended::Left),
            State::Leaving { .. } | State::Ended => Step::Quiet,
        }
    }

    pub(crate) fn handle_timeout(&mut self, env: &mut Env, now: Instant) -> Step {
        if self.give_up_at().is_some_and(|at| at <= now) {
            return self.end(env, Ended::NoServer);
        }
        let is_urgent = self.urgency == Urgency::Urgent;
        let others = self.servers.others();
        match &mut self.state {
            State::Opening { race_at, is_confirmed: false, .. }
                if is_urgent && race_at.is_some_and(|at| at <= now) =>
            {
                *race_at = Some(now + URGENT_TRIAL_INTERVAL);
                self.try_all_servers(env, now);
            }
            State::Opening { race_at, .. } if race_at.is_some_and(|at| at <= now) => {
                *race_at = None;
                for &server in self.servers.left() {
                    env.push(Output::TryServer { server });
                }
            }
            State::Opening { give_up: Some(give_up), .. } | State::Handshake { give_up, .. }
                if *give_up <= now =>
            {
                return self.lose(env, now, None);
            }
            State::Member(presence) if presence.lost_at() <= now => {
                return self.lose(env, now, Some(Refusal::new(Code::TooSlow)));
            }
            State::Member(presence)
                if presence.outstanding.trial_at(self.urgency, others).is_some_and(|at| at <= now) =>
            {
                self.look_for_server(env, now);
            }
            State::Member(Presence { renewal: Some(plan), .. }) if plan.rejoin_at <= now => {
                self.backoff.reset();
                self.open(env, now, self.servers.current());
                return Step::Lost;
            }
            State::Member(presence) if presence.trial_at.is_some_and(|at| at <= now) => {
                let (server, again) = self.servers.next_to_try(now);
                presence.trial_at = Some(again);
                if let Some(server) = server {
                    env.push(Output::TryServer { server });
                }
            }
            State::Member(Presence { renewal: Some(plan), .. }) if plan.ask_at <= now => {
                plan.ask_at = now + plan.retry;
                env.send(ClientMessage::Renew);
            }
            State::Member(presence) if presence.next_ping() <= now => {
                presence.ping(env, now);
            }
            State::Waiting { until, .. } if *until <= now => {
                let server = self.servers.begin(Some(now), &mut env.rng);
                self.open(env, now, server);
            }
            State::Leaving { give_up } if *give_up <= now => return self.end(env, Ended::Left),
            _ => {}
        }
        Step::Quiet
    }

    pub(crate) fn message(&mut self, env: &mut Env, now: Instant, message: ServerMessage) -> Step {
        match (&mut self.state, message) {
            (State::Ended | State::Suspended { .. } | State::Waiting { .. } | State::Opening { .. }, _) => {
                env.counters.control_refused += 1;
                Step::Quiet
            }
            (State::Leaving { .. }, ServerMessage::Left) => self.end(env, Ended::Left),
            (State::Leaving { .. }, _) => Step::Quiet,
            (_, ServerMessage::Rejected(refusal) | ServerMessage::Closing(refusal)) => {
                self.refused(env, now, refusal)
            }
            (State::Handshake { handshake, .. }, ServerMessage::Challenge(challenge)) => {
                match handshake.challenged(env, now, self.pinned, &challenge) {
                    Ok(()) => Step::Quiet,
                    Err(refusal) if refusal.code == Code::ProtocolVersion => self.refused(env, now, refusal),
                    Err(refusal) => self.distrust(env, now, refusal),
                }
            }
            (State::Handshake { handshake, .. }, ServerMessage::Welcome(welcome)) => {
                let token = welcome.session_token;
                let is_visitor = handshake.is_visitor();
                let checked = handshake.welcomed(env, now, *welcome);
                self.welcomed(env, now, checked, is_visitor, token)
            }
            (State::Member(presence), ServerMessage::Certificate(renewal)) => {
                presence.hear(now);
                self.renewed(env, now, *renewal)
            }
            (State::Member(_), ServerMessage::PassRefused(refusal)) => {
                self.passes.refused(env, now, &refusal)
            }
            (State::Member(_), ServerMessage::Draining { in_ms }) => {
                self.change_server(env, now, Duration::from_millis(in_ms).min(MAX_RETRY_AFTER))
            }
            (State::Member(presence), ServerMessage::Resumed(resumption)) => {
                presence.hear(now);
                presence.outstanding.settle();
                presence.is_leaderless = resumption.leaderless;
                env.send(ClientMessage::Resumed { session: resumption.session });
                if presence.dormant_interval.take().is_some() {
                    env.send(ClientMessage::Dormant { is_dormant: false });
                }
                self.plan_trial(env, now);
                Step::Resumed(resumption)
            }
            (State::Member(presence), message) => {
                presence.hear(now);
                presence.message(env, message)
            }
            // The shell keeps the list of servers, so a redirect is for it.
            (State::Handshake { .. }, ServerMessage::Redirect { .. } | ServerMessage::Unknown) => Step::Quiet,
            (State::Handshake { .. }, _) => self.distrust(env, now, Refusal::new(Code::OutOfOrder)),
        }
    }

    /// The server will be gone soon. A node that knows another one goes there now, while its paths are as they were, and
    /// comes back when the server may be there again; a node that knows none stays to the end.
    fn change_server(&mut self, env: &mut Env, now: Instant, pause: Duration) -> Step {
        let Some(server) = self.servers.leave(now, now + pause, &mut env.rng) else { return Step::Quiet };
        self.backoff.reset();
        self.open(env, now, server);
        Step::Lost
    }

    fn welcomed(
        &mut self,
        env: &mut Env,
        now: Instant,
        checked: Result<(Welcomed, Duration), Refusal>,
        is_visitor: bool,
        token: Option<ResumeToken>,
    ) -> Step {
        let (mut membership, idle) = match checked {
            Ok(checked) => checked,
            Err(refusal) if refusal.code == Code::ClusterTypeMismatch => {
                return self.refused(env, now, refusal);
            }
            Err(refusal) => return self.distrust(env, now, refusal),
        };
        membership.again = std::mem::replace(&mut self.was_member, true);
        self.pinned = Some(membership.cluster_key);
        self.servers.welcomed(is_visitor, token);
        self.away_since = None;
        let renewal = (!is_visitor).then(|| RenewalPlan::new(env, now, membership.lifetime));
        publish_membership(env, membership.cluster_key, &membership.certificate);
        self.state = State::Member(Presence {
            since: now,
            renewal,
            clock_checked: None,
            is_leaderless: membership.leaderless,
            is_misplaced: false,
            trial_at: None,
            heard: now,
            requested: now,
            outstanding: Box::default(),
            doubted: None,
            dormant_interval: None,
            idle,
            pings: 0,
        });
        self.plan_trial(env, now);
        Step::Joined(Box::new(membership))
    }

    /// Another cluster of the same name may take the place of the one that this node was in.
    pub(crate) fn forget_cluster(&mut self, now: Instant) {
        if self.is_member() {
            return;
        }
        self.pinned = None;
        if let State::Waiting { until, .. } = &mut self.state {
            self.backoff.reset();
            *until = now;
        }
    }

    fn lose(&mut self, env: &mut Env, now: Instant, refusal: Option<Refusal>) -> Step {
        let spent = match &self.state {
            State::Opening { give_up: Some(give_up), .. } => {
                OPEN_TIMEOUT.saturating_sub(give_up.saturating_duration_since(now))
            }
            _ => Duration::ZERO,
        };
        let was_member = match &self.state {
            State::Member(presence) => {
                if now.saturating_duration_since(presence.since) >= STABLE_PRESENCE_TIME {
                    self.backoff.reset();
                }
                if presence.dormant_interval.is_some() {
                    self.dormant_pings.lost_after(now.saturating_duration_since(presence.heard));
                }
                true
            }
            _ => false,
        };
        let ordered = refusal.as_ref().and_then(|refusal| refusal.retry_after_ms).unwrap_or(0);
        let ordered = Duration::from_millis(ordered).min(MAX_RETRY_AFTER);
        let base = env.config.backoff.base;
        if ordered >= base {
            // The server assigned a time for the retry. This is no failure, and more than a small jitter would miss that time.
            self.servers.order(now + ordered + scale(base / ORDERED_JITTER_DIVISOR, env.rng.next_u32()));
            if ordered < MAX_BUSY_WAIT
                && refusal.as_ref().is_some_and(|refusal| refusal.code == Code::ServerFull)
            {
                self.servers.wait_for_current();
            }
        } else {
            self.servers.note_pause(ordered);
        }
        if was_member {
            self.servers.end_round();
        } else if let Some(server) = self.servers.next() {
            env.push(Output::CloseControl);
            env.event(Event::Disconnected { refusal, retry_in: Duration::ZERO });
            self.open(env, now, server);
            return Step::Quiet;
        }
        if let Some(refusal) = refusal.as_ref().filter(|_| self.servers.are_all_unfit()) {
            return self.end(env, Ended::Rejected(refusal.clone()));
        }
        let is_recent = self.away_since.is_some_and(|since| now < since + PORTAL_TIMEOUT);
        let longest = if self.is_intercepted && is_recent { PORTAL_RETRY_DELAY } else { Duration::MAX };
        let is_optional =
            was_member && refusal.is_none() && self.servers.others() > 0 && !self.backoff.has_failed();
        let mut retry_in = self.servers.wait(now, spent, &mut self.backoff, &mut env.rng).min(longest);
        // A server that shuts down or drops a silent connection has no objection to this node.
        let is_ordered =
            refusal.as_ref().is_some_and(|refusal| !matches!(refusal.code, Code::Shutdown | Code::TooSlow));
        if !is_ordered && let Some(limit) = self.retry_limit(env, now) {
            retry_in = retry_in.min(limit);
        }

        env.push(Output::CloseControl);
        env.event(Event::Disconnected { refusal, retry_in });
        self.state = State::Waiting { until: now + retry_in, is_optional, is_ordered };
        self.away_since.get_or_insert(now);
        if was_member { Step::Lost } else { Step::Quiet }
    }

    /// There is one more server of the cluster, or one has another rank, or was withdrawn.
    pub(crate) fn set_server(
        &mut self,
        env: &mut Env,
        now: Instant,
        server: usize,
        rank: Option<ServerRank>,
    ) {
        if !self.servers.set(server, rank) {
            return;
        }
        match &mut self.state {
            State::Opening { .. } | State::Waiting { .. } => env.push(Output::TryServer { server }),
            // The node may have had no other server to try.
            State::Member(Presence { trial_at: None, .. }) => self.plan_trial(env, now),
            State::Handshake { .. }
            | State::Member(_)
            | State::Leaving { .. }
            | State::Suspended { .. }
            | State::Ended => {}
        }
    }

    fn end(&mut self, env: &mut Env, ended: Ended) -> Step {
        env.push(Output::CloseControl);
        self.state = State::Ended;
        env.push(Output::Ended(ended));
        Step::Quiet
    }
}
