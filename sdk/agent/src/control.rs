//! The state machine that joins a server, keeps the session alive and reconnects.
//!
//! Authentication is mutual. The node signs the handshake transcript with its own key and its join
//! token. The home server (the one that holds the cluster key) signs the same transcript with that
//! key and returns the signature in `welcome`. The cluster key seen in the first successful
//! handshake is pinned for the lifetime of the process. If a server presents a different key, the
//! node refuses to join. The node keeps retrying rather than stopping, so an attacker cannot shut
//! it down just by impersonating the server.
//!
//! [`servers`] chooses which server to try next, and [`refusals`] decides which rejections stop the
//! node.

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::addr;
use meetpoint_proto::id::ResumeToken;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{
    CertificateText, ClientMessage, EarlyJoin, Refusal, Renewal, Resumption, RevocationText, ServerMessage,
    StunAccess,
};
use meetpoint_proto::{ClusterNetwork, Code, EffectiveNetwork, NatBehavior, PublicKey};
use rand_chacha::rand_core::Rng;
use web_time::{Duration, Instant};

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

/// The timeout for opening a connection. It allows for the TCP and TLS handshakes on a poor link.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);
/// How long to wait for a connection to open before trying the other servers in parallel, as Happy
/// Eyeballs does for addresses (RFC 8305, section 5). The delay is long enough to recover from two
/// lost packets.
const CONNECTION_ATTEMPT_DELAY: Duration = Duration::from_secs(3);
/// The same delay for the first attempt of a process, which a user or a program is waiting for.
const FIRST_ATTEMPT_DELAY: Duration = Duration::from_secs(1);
/// The timeout for receiving `welcome` after the connection has opened. The server applies its own
/// timeout of 10 seconds.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(12);
/// The timeout for the response to `leave`. It is short because the process is about to exit.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a session must last before the backoff is reset. It is kept short so that a node coming
/// out of a long outage can still recover quickly from the next failure.
const STABLE_SESSION_TIME: Duration = Duration::from_secs(5);
/// The range to which the server's idle timeout is clamped.
const IDLE_TIMEOUT_RANGE: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(600));
/// The delay between attempts behind a captive portal. It can be short because the attempts never
/// reach the server.
const PORTAL_RETRY_DELAY: Duration = Duration::from_secs(3);
/// How long to keep retrying quickly while the user signs in to a captive portal. A server that was
/// reinstalled with new keys also looks like a captive portal. Without this limit, its former nodes
/// would hammer it forever.
const PORTAL_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// Limits the jitter added to a server-requested retry delay. The maximum is the backoff's base
/// delay divided by this value.
const RETRY_AFTER_JITTER_DIVISOR: u32 = 4;
/// If a busy server asks for a retry delay shorter than this, the node waits instead of trying
/// other servers. Servers that share the same registry would reject the node too, and each
/// rejection makes the queue longer for everyone.
const MAX_BUSY_WAIT: Duration = Duration::from_secs(5);
/// The upper limit on a retry delay requested by the server.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(600);

/// What the rest of the agent needs from a verified `welcome` message.
#[derive(Debug, Clone)]
pub(crate) struct WelcomeInfo {
    pub(crate) kind: ClusterNetwork,
    pub(crate) effective: EffectiveNetwork,
    pub(crate) cluster_key: PublicKey,
    pub(crate) clock: ServerClock,
    /// The local address of the control connection.
    pub(crate) local: IpAddr,
    /// The remote address of the control connection.
    pub(crate) server: IpAddr,
    /// The time between sending `hello` and receiving `challenge`, which is one round trip plus the
    /// server's processing time.
    pub(crate) round_trip: Option<Duration>,
    /// The node's address as observed by the server.
    pub(crate) observed: IpAddr,
    /// The STUN servers and credential. This is `None` if the cluster is effectively PRIVATE or the
    /// node is configured to require a PRIVATE cluster.
    pub(crate) stun: Option<StunAccess>,
    /// How long the certificate and the STUN credential are valid.
    pub(crate) lifetime: Duration,
    /// The node's membership certificate.
    pub(crate) certificate: CertificateText,
    /// The revocations of removed nodes. Their signatures have not been verified yet.
    pub(crate) revoked: Vec<RevocationText>,
    /// The behavior of this node's NAT, as reported to the server by other nodes behind the same
    /// NAT.
    pub(crate) hint: Option<NatBehavior>,
    /// The protocol revision that the server supports.
    pub(crate) revision: u16,
    /// Whether the server supports leases.
    pub(crate) leases: bool,
    /// Whether the server currently has no Raft leader.
    pub(crate) leaderless: bool,
    /// Whether the cluster had access rules when the session started.
    pub(crate) has_rules: bool,
    /// Whether the node has joined before.
    pub(crate) is_rejoin: bool,
    /// Whether the server accepted the node's early proof. Such a server also accepts a claim of
    /// the node's address.
    pub(crate) is_early: bool,
}

/// Tells the rest of the agent what to do after [`Control`] has handled an input.
#[derive(Debug)]
pub(crate) enum Step {
    /// No action is needed.
    None,
    /// The node has joined the cluster.
    Joined(Box<WelcomeInfo>),
    /// The membership certificate was renewed.
    Renewed(Box<Renewal>),
    /// A new leader has taken over and started a new session on the same connection.
    Resumed(Box<Resumption>),
    /// An attempt to replace the node's pass (JWT) has failed.
    PassFailed,
    /// The session was lost.
    Lost,
    /// A message has arrived for the rest of the agent to handle.
    Deliver(Box<ServerMessage>),
}

#[derive(Debug)]
enum State {
    /// The connection is being opened.
    Opening {
        /// When the attempt times out. This is `None` until the agent receives its first input.
        deadline: Option<Instant>,
        /// When to start trying the other servers in parallel.
        race_at: Option<Instant>,
        /// Whether a trial connection (a reachability probe) to this server has just succeeded. If
        /// so, further trial connections to the same server are ignored.
        is_confirmed: bool,
    },
    /// The node has sent `hello` and is waiting for `challenge` or `welcome`.
    Handshake {
        deadline: Instant,
        /// When to check whether a new connection is faster, because this one may have failed.
        race_at: Option<Instant>,
        handshake: Box<Handshake>,
    },
    /// The node has joined and has an active session.
    Member(Presence),
    /// The node is waiting before its next attempt.
    Waiting {
        until: Instant,
        /// Whether the delay can be skipped. This is set when other servers are available and the
        /// delay's only purpose is to stagger reconnects after a server failure.
        is_optional: bool,
        /// Whether the server rejected the node, in which case the full delay applies even if the
        /// application is waiting for a connection.
        was_rejected: bool,
    },
    /// The node is suspended and makes no attempts to connect.
    Suspended {
        /// When the next attempt was due, if the node was waiting when it was suspended.
        retry_at: Option<Instant>,
    },
    /// The node has sent `leave` and is waiting for confirmation.
    Leaving { deadline: Instant },
    /// The node has stopped permanently.
    Ended,
}

/// The state machine for the control connection.
#[derive(Debug)]
pub(crate) struct Control {
    state: State,
    /// The handshake of an early join, until its connection has opened.
    early: Option<Box<Handshake>>,
    backoff: Backoff,
    /// The cluster key that servers must present, once it is known.
    pinned_key: Option<PublicKey>,
    /// Whether the node has joined at least once.
    was_member: bool,
    /// Whether a stalled handshake may be restarted. This is allowed once after each session,
    /// because the server may merely be busy.
    may_restart_handshake: bool,
    /// Whether the node has ever satisfied the admission rules of an effectively PUBLIC cluster.
    has_passed_public: bool,
    /// Whether the node has rejoined an upgraded cluster. The server then grants no probation.
    may_have_missed_upgrade: bool,
    /// When the node began to fail the admission rules. A node without UDP still gets a short
    /// session from each attempt.
    failing_since: Option<Instant>,
    /// Whether the node has given up its session for a new one, and has not reported that yet.
    is_moving: bool,
    servers: Servers,
    passes: Passes,
    dormant_pings: DormantPings,
    /// How long the node may be offline before it stops. If this is `None`, it retries forever.
    give_up_after: Option<Duration>,
    urgency: Urgency,
    /// Whether the latest attempt appears to have been intercepted by a captive portal.
    is_intercepted: bool,
    /// When the node went offline. Before the first join, this is the time of the first input.
    offline_since: Option<Instant>,
}

impl Control {
    /// Creates the state machine and asks the driver to open the first connection.
    pub(crate) fn new(env: &mut Env, ranks: Vec<ServerRank>) -> Self {
        let mut servers = Servers::new(ranks, env.config.backoff);
        let server = servers.begin(None, &mut env.rng);
        env.push(Output::OpenControl { server });

        let backoff = Backoff::new(env.config.backoff);
        let give_up_after = env.config.backoff.give_up_after;
        let pinned_key = env.config.membership.as_ref().map(|membership| membership.cluster_key);
        let state = State::Opening { deadline: None, race_at: None, is_confirmed: false };

        Self {
            state,
            early: None,
            backoff,
            pinned_key,
            was_member: false,
            may_restart_handshake: false,
            has_passed_public: false,
            may_have_missed_upgrade: false,
            failing_since: None,
            is_moving: false,
            servers,
            passes: Passes::new(env.config.backoff),
            dormant_pings: DormantPings::default(),
            give_up_after,
            urgency: Urgency::default(),
            is_intercepted: false,
            offline_since: None,
        }
    }

    /// Returns whether the node has an active session.
    pub(crate) fn is_member(&self) -> bool {
        matches!(self.state, State::Member(_))
    }

    /// Returns whether the node has a session with its home server, which is the only server that
    /// can renew its certificate.
    pub(crate) fn is_at_home(&self) -> bool {
        matches!(&self.state, State::Member(presence) if presence.renewal.is_some())
    }

    /// Returns whether the node has stopped permanently.
    pub(crate) fn has_ended(&self) -> bool {
        matches!(self.state, State::Ended)
    }

    /// Returns the next time [`Self::handle_timeout`] should be called.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let next = self.next_state_timeout()?;
        Some(self.give_up_at().map_or(next, |at| at.min(next)))
    }

    /// Returns the deadline for joining a server, after which the node gives up.
    fn give_up_at(&self) -> Option<Instant> {
        match self.state {
            State::Opening { .. } | State::Handshake { .. } | State::Waiting { .. } => {
                Some(self.offline_since? + self.give_up_after?)
            }
            State::Member(_) | State::Leaving { .. } | State::Suspended { .. } | State::Ended => None,
        }
    }

    /// Returns the current state's earliest deadline.
    fn next_state_timeout(&self) -> Option<Instant> {
        match &self.state {
            State::Opening { deadline, race_at, .. } => [*race_at, *deadline].into_iter().flatten().min(),
            State::Handshake { deadline, race_at, .. } => {
                Some(race_at.filter(|_| self.urgency == Urgency::Urgent).unwrap_or(*deadline))
            }
            State::Leaving { deadline } => Some(*deadline),
            State::Member(presence) => {
                let next = presence.lost_at().min(presence.next_ping(self.urgency));
                let renewal =
                    presence.renewal.as_ref().map_or(next, |plan| plan.renew_at.min(plan.rejoin_at));
                let overdue_at = presence.outstanding.trial_at(self.urgency, self.servers.others());
                [Some(next.min(renewal)), presence.trial_at, overdue_at].into_iter().flatten().min()
            }
            State::Waiting { until, .. } => Some(*until),
            State::Suspended { .. } | State::Ended => None,
        }
    }

    /// Starts the timers for the first attempt. This happens on the first input, because the
    /// current time is not known when the agent is created.
    pub(crate) fn start_clock(&mut self, now: Instant) {
        if let State::Opening { deadline: deadline @ None, race_at, .. } = &mut self.state {
            *deadline = Some(now + OPEN_TIMEOUT);
            *race_at = Some(now + FIRST_ATTEMPT_DELAY);
            self.offline_since = Some(now);
        }
    }

    /// Handles a change in the route to the server.
    ///
    /// If the source address has changed (`has_moved`), the old connection would fail silently, so
    /// the node reconnects immediately. A pending retry also starts immediately, because the new
    /// route may work.
    pub(crate) fn on_route_changed(&mut self, env: &mut Env, now: Instant, has_moved: bool) -> Step {
        match &mut self.state {
            State::Member(_) if has_moved => {
                self.open(env, now, self.servers.current());
                return Step::Lost;
            }
            State::Opening { .. } | State::Handshake { .. } if has_moved => {
                self.open(env, now, self.servers.current());
            }
            // Check whether the connection has survived.
            State::Member(presence) => presence.ping(env, now),
            State::Waiting { .. } => self.retry_now(now),
            _ => {}
        }

        Step::None
    }

    /// Handles a network becoming available.
    ///
    /// Any attempt in progress is restarted rather than left waiting for TCP to retransmit its SYN,
    /// which takes longer with each retry.
    pub(crate) fn on_network_available(&mut self, env: &mut Env, now: Instant) -> Step {
        // The earlier failures may have been caused by the missing network rather than by the
        // servers.
        self.backoff.reset();
        self.dormant_pings = DormantPings::default();

        match &mut self.state {
            State::Opening { .. } | State::Handshake { .. } => self.open(env, now, self.servers.current()),
            State::Waiting { .. } => self.retry_now(now),
            State::Member(presence) => presence.ping(env, now),
            State::Leaving { .. } | State::Suspended { .. } | State::Ended => {}
        }

        Step::None
    }

    /// Skips an optional delay because a connect request is waiting. This lets the node reconnect
    /// ahead of idle nodes that have lost the same server.
    pub(crate) fn skip_optional_wait(&mut self, now: Instant) {
        if let State::Waiting { until, is_optional: true, .. } = &mut self.state {
            *until = now;
        }
    }

    /// Starts the scheduled attempt immediately, unless every server has requested a delay.
    fn retry_now(&mut self, now: Instant) {
        if let State::Waiting { until, .. } = &mut self.state
            && self.servers.is_any_free(now)
        {
            self.backoff.reset();
            *until = now;
        }
    }

    /// Starts a connection attempt to `server`.
    fn open(&mut self, env: &mut Env, now: Instant, server: usize) {
        env.push(Output::OpenControl { server });
        self.is_moving |= self.is_member();
        self.state = State::Opening {
            deadline: Some(now + OPEN_TIMEOUT),
            race_at: Some(now + CONNECTION_ATTEMPT_DELAY),
            is_confirmed: false,
        };
        self.early = None;
        self.is_intercepted = false;
        self.offline_since.get_or_insert(now);
    }

    /// Starts the handshake before the connection has opened. See [`crate::Agent::early_join`].
    pub(crate) fn early_join(
        &mut self,
        env: &mut Env,
        now: Instant,
        local: SocketAddr,
        binding: Option<ChannelBinding>,
    ) -> Option<EarlyJoin> {
        if !matches!(self.state, State::Opening { .. }) {
            return None;
        }

        let mut handshake = Handshake::new(env, now, addr::unmap(local).ip(), self.servers.resume());
        let join = handshake.early_join(env, self.pinned_key, binding)?;
        self.early = Some(Box::new(handshake));
        Some(join)
    }

    /// Discards the handshake of an early join.
    pub(crate) fn cancel_early_join(&mut self) {
        self.early = None;
    }

    /// Handles a newly opened connection by starting the handshake.
    pub(crate) fn on_opened(&mut self, env: &mut Env, now: Instant, local: SocketAddr, server: SocketAddr) {
        if !matches!(self.state, State::Opening { .. }) {
            return;
        }

        let local = addr::unmap(local).ip();
        let resume = self.servers.resume();
        let mut handshake =
            self.early.take().unwrap_or_else(|| Box::new(Handshake::new(env, now, local, resume)));

        handshake.start(env, now, addr::unmap(server).ip());
        self.state = State::Handshake {
            deadline: now + HANDSHAKE_TIMEOUT,
            race_at: self.may_restart_handshake.then_some(now + CONNECTION_ATTEMPT_DELAY),
            handshake,
        };
    }

    /// Handles a connection that has closed or failed to open.
    pub(crate) fn on_closed(&mut self, env: &mut Env, now: Instant) -> Step {
        match self.state {
            State::Opening { .. } | State::Handshake { .. } | State::Member(_) => {
                self.handle_disconnect(env, now, None)
            }
            State::Leaving { .. } => self.terminate(env, Ended::Left),
            State::Waiting { .. } | State::Suspended { .. } | State::Ended => Step::None,
        }
    }

    /// Handles an attempt that failed because something other than the server responded.
    ///
    /// If the node has joined before, this is assumed to be a captive portal. The server should
    /// become reachable as soon as the user signs in.
    pub(crate) fn on_intercepted(&mut self, env: &mut Env, now: Instant) -> Step {
        self.is_intercepted = self.was_member;
        self.on_closed(env, now)
    }

    /// Leaves the cluster, notifying the server if there is a session.
    pub(crate) fn leave(&mut self, env: &mut Env, now: Instant) -> Step {
        match self.state {
            State::Member(_) => {
                env.send(ClientMessage::Leave);
                self.state = State::Leaving { deadline: now + LEAVE_TIMEOUT };
                Step::None
            }
            State::Opening { .. }
            | State::Handshake { .. }
            | State::Waiting { .. }
            | State::Suspended { .. } => self.terminate(env, Ended::Left),
            State::Leaving { .. } | State::Ended => Step::None,
        }
    }

    /// Handles one expired timer. If several have expired, the order of the match arms determines
    /// which one is handled.
    pub(crate) fn handle_timeout(&mut self, env: &mut Env, now: Instant) -> Step {
        if self.give_up_at().is_some_and(|at| at <= now) {
            return self.terminate(env, Ended::NoServer);
        }

        // A move to a new session is only reported as an outage if it is slow.
        if !self.is_member() && std::mem::take(&mut self.is_moving) {
            env.event(Event::Disconnected { refusal: None, retry_in: Duration::ZERO });
        }

        let is_urgent = self.urgency == Urgency::Urgent;
        let others = self.servers.others();
        match &mut self.state {
            // The application is waiting, so keep probing all servers.
            State::Opening { race_at, is_confirmed: false, .. }
                if is_urgent && race_at.is_some_and(|at| at <= now) =>
            {
                *race_at = Some(now + URGENT_TRIAL_INTERVAL);
                self.try_all_servers(env, now);
            }
            // The connection is slow to open, so try the remaining servers in parallel.
            State::Opening { race_at, .. } if race_at.is_some_and(|at| at <= now) => {
                *race_at = None;
                for &server in self.servers.left() {
                    env.push(Output::TryServer { server });
                }
            }
            State::Opening { deadline: Some(deadline), .. } | State::Handshake { deadline, .. }
                if *deadline <= now =>
            {
                return self.handle_disconnect(env, now, None);
            }
            // The application is waiting, and a NAT may have forgotten the new connection.
            State::Handshake { race_at, .. } if is_urgent && race_at.is_some_and(|at| at <= now) => {
                *race_at = None;
                env.push(Output::TryServer { server: self.servers.current() });
            }
            // The server has been silent for too long.
            State::Member(presence) if presence.lost_at() <= now => {
                let hint = "the server stopped responding, or the network is down; the node will reconnect";
                let refusal = Refusal { hint: hint.to_owned(), ..Refusal::new(Code::TooSlow) };
                return self.handle_disconnect(env, now, Some(refusal));
            }
            // A pong is overdue.
            State::Member(presence)
                if presence.outstanding.trial_at(self.urgency, others).is_some_and(|at| at <= now) =>
            {
                self.look_for_server(env, now);
            }
            // The certificate was not renewed in time, so rejoin to get a new one.
            State::Member(Presence { renewal: Some(plan), .. }) if plan.rejoin_at <= now => {
                self.backoff.reset();
                self.open(env, now, self.servers.current());
                return Step::Lost;
            }
            // The session works, but another server may be more suitable.
            State::Member(presence) if presence.trial_at.is_some_and(|at| at <= now) => {
                let (server, next_trial_at) = self.servers.next_to_try(now);
                presence.trial_at = Some(next_trial_at);
                if let Some(server) = server {
                    env.push(Output::TryServer { server });
                }
            }
            State::Member(Presence { renewal: Some(plan), .. }) if plan.renew_at <= now => {
                plan.renew_at = now + plan.retry_interval;
                env.send(ClientMessage::Renew);
            }
            State::Member(presence) if presence.next_ping(self.urgency) <= now => {
                presence.ping(env, now);
            }
            State::Waiting { until, .. } if *until <= now => {
                let server = self.servers.begin(Some(now), &mut env.rng);
                self.open(env, now, server);
            }
            State::Leaving { deadline } if *deadline <= now => return self.terminate(env, Ended::Left),
            _ => {}
        }

        Step::None
    }

    /// Handles a message from the server.
    pub(crate) fn handle_message(&mut self, env: &mut Env, now: Instant, message: ServerMessage) -> Step {
        match (&mut self.state, message) {
            (State::Ended | State::Suspended { .. } | State::Waiting { .. } | State::Opening { .. }, _) => {
                env.counters.control_refused += 1;
                Step::None
            }
            (State::Leaving { .. }, ServerMessage::Left) => self.terminate(env, Ended::Left),
            (State::Leaving { .. }, _) => Step::None,
            (_, ServerMessage::Rejected(refusal) | ServerMessage::Closing(refusal)) => {
                self.handle_refusal(env, now, refusal)
            }
            (State::Handshake { handshake, .. }, ServerMessage::Challenge(challenge)) => {
                match handshake.handle_challenge(env, now, self.pinned_key, &challenge) {
                    Ok(()) => Step::None,
                    Err(refusal) if refusal.code == Code::ProtocolVersion => {
                        self.handle_refusal(env, now, refusal)
                    }
                    Err(refusal) => self.reject_server(env, now, refusal),
                }
            }
            (State::Handshake { handshake, .. }, ServerMessage::Welcome(welcome)) => {
                let token = welcome.session_token;
                let is_visitor = handshake.is_visitor();
                let verified = handshake.verify_welcome(env, now, *welcome);
                self.handle_welcome(env, now, verified, is_visitor, token)
            }
            (State::Member(presence), ServerMessage::Certificate(renewal)) => {
                presence.record_activity(now);
                self.handle_renewal(env, now, *renewal)
            }
            (State::Member(_), ServerMessage::PassRefused(refusal)) => {
                self.passes.refused(env, now, &refusal)
            }
            (State::Member(_), ServerMessage::Draining { in_ms }) => {
                self.handle_draining(env, now, Duration::from_millis(in_ms).min(MAX_RETRY_AFTER))
            }
            (State::Member(presence), ServerMessage::Resumed(resumption)) => {
                presence.record_activity(now);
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
                presence.record_activity(now);
                presence.handle_message(env, message)
            }
            // The driver manages the list of servers, so it also handles redirects.
            (State::Handshake { .. }, ServerMessage::Redirect { .. } | ServerMessage::Unknown) => Step::None,
            (State::Handshake { .. }, _) => self.reject_server(env, now, Refusal::new(Code::OutOfOrder)),
        }
    }

    /// Handles the announcement that the server is draining.
    ///
    /// If another server is available, the node switches to it now, while its paths are still
    /// intact, and avoids the draining server for `pause`. Otherwise, the node stays connected for
    /// as long as possible.
    fn handle_draining(&mut self, env: &mut Env, now: Instant, pause: Duration) -> Step {
        let Some(server) = self.servers.leave(now, now + pause, &mut env.rng) else { return Step::None };

        self.backoff.reset();
        self.open(env, now, server);
        Step::Lost
    }

    /// Starts the session if the `welcome` message is valid, and disconnects otherwise.
    fn handle_welcome(
        &mut self,
        env: &mut Env,
        now: Instant,
        verified: Result<(WelcomeInfo, Duration), Refusal>,
        is_visitor: bool,
        token: Option<ResumeToken>,
    ) -> Step {
        let (mut membership, idle_timeout) = match verified {
            Ok(verified) => verified,
            Err(refusal) if refusal.code == Code::ClusterTypeMismatch => {
                return self.handle_refusal(env, now, refusal);
            }
            Err(refusal) => return self.reject_server(env, now, refusal),
        };

        membership.is_rejoin = self.was_member;
        self.may_have_missed_upgrade = self.was_member
            && membership.kind == ClusterNetwork::Dynamic
            && membership.effective == EffectiveNetwork::Public;
        self.was_member = true;
        self.may_restart_handshake = true;
        self.is_moving = false;
        self.pinned_key = Some(membership.cluster_key);
        self.servers.welcomed(is_visitor, token);
        self.offline_since = None;

        // Only the home server can renew the certificate.
        let renewal = if is_visitor { None } else { Some(RenewalPlan::new(env, now, membership.lifetime)) };
        publish_membership(env, membership.cluster_key, &membership.certificate);
        self.state = State::Member(Presence {
            since: now,
            renewal,
            last_clock_check: None,
            is_leaderless: membership.leaderless,
            needs_new_address: false,
            trial_at: None,
            last_received: now,
            last_ping: now,
            outstanding: Box::default(),
            marked_suspect_at: None,
            dormant_interval: None,
            idle_timeout,
            ping_seq: 0,
        });
        self.plan_trial(env, now);

        Step::Joined(Box::new(membership))
    }

    /// Unpins the cluster key, so that the node can join a new cluster with the same name. Does
    /// nothing while there is a session.
    pub(crate) fn forget_cluster(&mut self, now: Instant) {
        if self.is_member() {
            return;
        }

        self.pinned_key = None;
        if let State::Waiting { until, .. } = &mut self.state {
            self.backoff.reset();
            *until = now;
        }
    }

    /// Handles a failed attempt or a lost session.
    ///
    /// After a failed attempt, the node moves on to the next server in the current round. At the
    /// end of a round, or after a lost session, it waits before starting a new round.
    fn handle_disconnect(&mut self, env: &mut Env, now: Instant, refusal: Option<Refusal>) -> Step {
        self.is_moving = false;

        // Time spent waiting for the connection to open counts toward the backoff delay.
        let spent = match &self.state {
            State::Opening { deadline: Some(deadline), .. } => {
                OPEN_TIMEOUT.saturating_sub(deadline.saturating_duration_since(now))
            }
            _ => Duration::ZERO,
        };
        let was_member = match &self.state {
            State::Member(presence) => {
                let is_failing = self.failing_since.is_some_and(|since| since < presence.since);
                if now.saturating_duration_since(presence.since) >= STABLE_SESSION_TIME && !is_failing {
                    self.backoff.reset();
                }
                if presence.dormant_interval.is_some() {
                    self.dormant_pings.lost_after(now.saturating_duration_since(presence.last_received));
                }
                true
            }
            _ => false,
        };

        let retry_after_ms = refusal.as_ref().and_then(|refusal| refusal.retry_after_ms).unwrap_or(0);
        let retry_after = Duration::from_millis(retry_after_ms).min(MAX_RETRY_AFTER);
        let base = env.config.backoff.base;
        if retry_after >= base {
            // The server has assigned a time slot for the retry. This does not count as a failure,
            // and the jitter is kept small so that the node does not miss the slot.
            self.servers
                .order(now + retry_after + scale(base / RETRY_AFTER_JITTER_DIVISOR, env.rng.next_u32()));
            if retry_after < MAX_BUSY_WAIT
                && refusal.as_ref().is_some_and(|refusal| refusal.code == Code::ServerFull)
            {
                self.servers.wait_for_current();
            }
        } else {
            self.servers.record_pause(retry_after);
        }

        if was_member {
            self.servers.end_round();
        } else if let Some(server) = self.servers.next() {
            env.push(Output::CloseControl);
            env.event(Event::Disconnected { refusal, retry_in: Duration::ZERO });
            self.open(env, now, server);
            return Step::None;
        }

        if self.servers.are_all_unfit()
            && let Some(refusal) = &refusal
        {
            return self.terminate(env, Ended::Rejected(refusal.clone()));
        }

        let is_recent_outage = self.offline_since.is_some_and(|since| now < since + PORTAL_TIMEOUT);
        let max_delay =
            if self.is_intercepted && is_recent_outage { PORTAL_RETRY_DELAY } else { Duration::MAX };
        let is_optional =
            was_member && refusal.is_none() && self.servers.others() > 0 && !self.backoff.has_failed();
        let mut retry_in = self.servers.wait(now, spent, &mut self.backoff, &mut env.rng).min(max_delay);

        // A server shutdown, an idle timeout and a failed check count as outages.
        let is_outage = |code| matches!(code, Code::Shutdown | Code::TooSlow) || refusals::is_check(code);
        let was_rejected = refusal.as_ref().is_some_and(|refusal| !is_outage(refusal.code));
        if !was_rejected && let Some(limit) = self.retry_limit(env, now) {
            retry_in = retry_in.min(limit);
        }

        env.push(Output::CloseControl);
        env.event(Event::Disconnected { refusal, retry_in });
        self.state = State::Waiting { until: now + retry_in, is_optional, was_rejected };
        self.offline_since.get_or_insert(self.failing_since.unwrap_or(now));

        if was_member { Step::Lost } else { Step::None }
    }

    /// Adds a server or changes its rank. If `rank` is `None`, the server is removed.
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
            // This may be the first alternative server, so schedule a trial connection.
            State::Member(Presence { trial_at: None, .. }) => self.plan_trial(env, now),
            State::Handshake { .. }
            | State::Member(_)
            | State::Leaving { .. }
            | State::Suspended { .. }
            | State::Ended => {}
        }
    }

    /// Closes the connection and stops the node permanently.
    fn terminate(&mut self, env: &mut Env, ended: Ended) -> Step {
        env.push(Output::CloseControl);
        self.state = State::Ended;
        env.push(Output::Ended(ended));
        Step::None
    }
}
