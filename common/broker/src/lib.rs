//! The sans-I/O state machine at the core of a rendezvous server.
//!
//! The broker tracks which nodes are online and their observed addresses. It introduces nodes to
//! each other by issuing tickets.
//!
//! # Concepts
//!
//! * A **connection** goes through the phases `Greeting`, `Challenged`, `Admitting` and `Member`,
//!   and is closed if the handshake takes too long. Each join makes one request to the registry
//!   ([`Output::Admit`]), and the node is sent `welcome` only after the join has been stored.
//! * A **session** (called a presence in the code) lasts for as long as an admitted node stays on
//!   the same connection. If the node reconnects, the new connection replaces the old one. A second
//!   process with the same key is rejected as long as the first is still responding.
//! * With replicated servers, a node may be connected through a follower. If the leader changes,
//!   the new leader's broker can **resume** the session, so the node does not have to rejoin.
//! * A public address is only shared with peers after it has been **observed**, meaning that the
//!   STUN server has received an authenticated Binding request from that address during the current
//!   session. A node can also report its own local addresses. These are shared with peers on the
//!   same network, or with all peers if the cluster is effectively PRIVATE.
//! * A node without a control connection counts as online for as long as it sends
//!   **announcements**. It has no session and is never introduced to peers.
//! * A change to the cluster or to a member's network can cause the member to fail the admission
//!   rules. The member is then put on **probation**: it stays connected and has one minute to pass
//!   the rules again.
//! * A **lease** is a named, expiring lock that at most one node in a cluster can hold. The
//!   registry records the holder, and the broker tracks the expiry.
//! * A **permit** specifies which actions two nodes may perform on each other. Nodes that a member
//!   is not allowed to reach are hidden from it.
//! * A **ticket** authorizes one connection attempt between two online members and expires after a
//!   short time. Without a ticket, nodes do not send packets to each other.
//!
//! # Modules
//!
//! Most modules add methods to [`Broker`] for one task. `ARCHITECTURE.md` contains a map of them.
//!
//! # Scope
//!
//! The broker has no sockets or storage and takes the current time as an argument. Rate limiting by
//! address is left to the I/O layer, which knows about proxies.
//!
//! The broker is a separate crate because nodes use it too: during a server outage, a publicly
//! reachable node can introduce its peers to each other (see [`Introducer`]).

mod access;
mod admission;
mod api;
mod classification;
mod clusters;
mod connection;
mod introducer;
mod introductions;
mod keepalive;
mod leases;
mod limits;
mod membership;
mod recovery;
mod relays;
mod rooms;
mod source;
mod state;
mod views;

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub use api::origin::{MAX_ORIGIN_LEN, OriginError, OriginPattern};
pub use api::{
    AdmissionProof, AdmitRequest, AnnouncedNode, Author, BanTarget, Census, ClusterConfig, ConnId, Departure,
    Disconnect, Event, Forecast, HolderOrder, HolderReport, Input, LeaseAct, LeaseChange, LeaseChanged,
    LeaseHolder, LeaseTaker, Limit, LinkedSeed, MemberState, MemberView, NotAnnounced, Output, PairAttempt,
    PathView, PeerView, PresenceView, RefusedView, RelayAccess, RelayRoundTrip, RemovalPreview, RoomBan,
    RoomBanKey, RoomChange, SecretProof, Seeds, Site, Stamp, StunCredential, StunHost, Suspicion, Symptom,
    TicketSide, TokenProof, seed_relay_id, server_relay_id,
};
pub use introducer::{Introducer, IntroducerConfig, IntroducerCounters, IntroducerInput, IntroducerOutput};
pub use keepalive::{Keepalive, KeepaliveAction, KeepaliveTiming};
pub use limits::Limits;
pub use membership::announcements::ANNOUNCED_FOR;
pub use membership::health_reports::MemberReports;
pub use recovery::reconnects::CUT_OFF_TIMEOUT;

use meetpoint_proto::wire::{Refusal, RelayState, ServerMessage};
use meetpoint_proto::{ClusterName, Code, EffectiveNetwork, PresenceId, TicketId, Timers, addr};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use classification::Trigger;
use classification::nat_hints::Hints;
use introductions::history::Pairs;
use introductions::queues::Turns;
use recovery::reconnects::Returns;
use relays::round_trips::RoundTrips;
use source::Sources;
use state::{ClassCounts, Cluster, Conn, Phase, Presence, SilentJoin, Ticket, Timer};

/// The state machine of a rendezvous server. The [crate] documentation describes its model.
#[derive(Debug)]
pub struct Broker {
    limits: Limits,
    private_networks: Vec<RangeInclusive<IpAddr>>,
    is_leaderless: bool,
    rng: ChaCha20Rng,
    /// An instant, and the wall clock's time then.
    wall: Option<(Instant, u64)>,
    /// An instant and the wall clock's time, when all members last renewed because the clock was
    /// set.
    renewed_at: Option<(Instant, u64)>,
    /// `None` until the wall time is known, which is a server's first input.
    returns: Option<Returns>,
    /// The relay's access, shared by all clusters.
    relay: RelayAccess,
    /// The other servers that are up.
    servers: Vec<Arc<Site>>,
    /// The servers' relays that are not open, by their keys.
    closed_relays: BTreeMap<IpAddr, RelayState>,
    /// This server will shut down.
    is_draining: bool,
    round_trips: RoundTrips,
    clusters: BTreeMap<ClusterName, Cluster>,
    conns: BTreeMap<ConnId, Conn>,
    presences: BTreeMap<PresenceId, ConnId>,
    class_counts: ClassCounts,
    tickets: BTreeMap<TicketId, Ticket>,
    /// Tickets that wait a moment for a late report.
    expired_tickets: BTreeMap<TicketId, Ticket>,
    turns: Turns,
    /// The number of pending connect requests of all members.
    request_count: usize,
    /// The unused part of [`Limits::path_reports`].
    report_budget: usize,
    /// How many members each address has.
    sources: Sources,
    /// How the last introductions ended.
    pairs: Pairs,
    /// The behavior of NATs, for the next nodes behind them.
    hints: Hints,
    /// The most recent rejections of nodes that were never observed, newest first.
    silent_joins: VecDeque<SilentJoin>,
    timers: Timers<Timer>,
    outputs: VecDeque<Output>,
}

impl Broker {
    /// A broker without clusters. All its nonces and keys follow from `seed`.
    #[must_use]
    pub fn new(limits: Limits, seed: [u8; 32]) -> Self {
        Self {
            limits,
            private_networks: Vec::new(),
            is_leaderless: false,
            rng: ChaCha20Rng::from_seed(seed),
            wall: None,
            renewed_at: None,
            returns: None,
            relay: RelayAccess::default(),
            servers: Vec::new(),
            closed_relays: BTreeMap::new(),
            is_draining: false,
            round_trips: RoundTrips::default(),
            clusters: BTreeMap::new(),
            conns: BTreeMap::new(),
            presences: BTreeMap::new(),
            class_counts: ClassCounts::default(),
            tickets: BTreeMap::new(),
            expired_tickets: BTreeMap::new(),
            turns: Turns::default(),
            request_count: 0,
            report_budget: limits.path_reports,
            sources: Sources::default(),
            pairs: Pairs::default(),
            hints: Hints::default(),
            silent_joins: VecDeque::new(),
            timers: Timers::new(),
            outputs: VecDeque::new(),
        }
    }

    /// Takes an input. Then poll the outputs.
    pub fn handle(&mut self, now: Instant, input: Input) {
        self.dispatch(now, input);
        self.serve_turns(now);
    }

    fn dispatch(&mut self, now: Instant, input: Input) {
        match input {
            Input::Opened { conn, source } => self.opened(now, conn, addr::unmap(source)),
            Input::Site { conn, site } => self.set_site(conn, site),
            Input::LongPolling { conn } => self.update_conn(conn, |state| state.polls = true),
            Input::Resumable { conn } => self.update_conn(conn, |state| state.is_resumable = true),
            Input::Holder { conn, report } => self.holder_reported(now, conn, report),
            Input::Resume { conn, record } => self.resume(now, conn, *record),
            Input::EarlyJoin { conn, join, binding } => self.handle_early_join(now, conn, *join, binding),
            Input::Message { conn, message } => self.message(now, conn, message),
            Input::Malformed { conn, error } => self.refuse(now, conn, error.refusal()),
            Input::Closed { conn, cause } => self.closed(now, conn, cause),
            Input::Admitted { conn, credential, .. } if self.is_resuming(conn) => {
                self.resumed(now, conn, credential);
            }
            Input::Admitted { conn, not_after_unix_s, credential, resume_token, given_name } => {
                self.assign_name(conn, given_name);
                self.complete_join(now, conn, not_after_unix_s, credential, resume_token);
            }
            Input::Refused { conn, code, detail } => self.handle_registry_rejection(now, conn, code, detail),
            Input::Held { conn, wait } => self.hold_join(now, conn, wait),
            Input::Absent { conn, request, registered, refusal } => {
                self.handle_absent_peer(now, conn, request, registered, refusal);
            }
            Input::Credential { conn, credential } => self.handle_stun_credential(now, conn, credential),
            Input::Observed { presence, source } => {
                self.handle_observation(now, presence, addr::unmap(source));
            }
            Input::Claimed { presence, source } => self.handle_claim(now, presence, addr::unmap(source)),
            Input::ObservedBySeed { seed, cluster, presence, source } => {
                self.handle_seed_observation(now, &cluster, seed, presence, addr::unmap(source));
            }
            Input::Seeds { cluster, seeds } => self.set_seeds(now, &cluster, *seeds),
            Input::Allocated { presence, relayed } => self.allocated(now, presence, relayed),
            Input::Proven { conn, source, member, certificate } => {
                self.proven(now, conn, addr::unmap(source), *member, *certificate);
            }
            Input::Wall { unix_ms } => self.set_wall_clock(now, unix_ms),
            Input::Relay(access) => self.relay = access,
            Input::Servers(servers) => self.set_servers(now, servers),
            Input::ServerRelayStates(states) => self.set_server_relay_states(now, states),
            Input::ServerNumbers { own, others } => self.round_trips.number_servers(own, others),
            Input::Moved(site) => self.handle_server_address_change(now, site),
            Input::Cluster(config) => self.set_cluster(now, config),
            Input::EarlierNodes { cluster, nodes } => self.expect_returns(now, cluster, nodes),
            Input::ClusterGone { cluster } => self.remove_cluster(now, &cluster),
            Input::Renewed { conn, not_after_unix_s, credential } => {
                self.complete_renewal(now, conn, not_after_unix_s, credential);
            }
            Input::NotRenewed { conn, code } => self.handle_renewal_failure(now, conn, code),
            Input::Revoke { cluster, node, until_unix_s } => self.revoke(now, &cluster, node, until_unix_s),
            Input::ForeignRevocation { cluster, text } => self.handle_home_revocation(now, &cluster, text),
            Input::Restore { cluster, node } => self.lift_revocation(&cluster, &node),
            Input::EndPresence { cluster, node } => self.end_presence(now, &cluster, &node),
            Input::Renamed { cluster, node } => self.handle_rename(now, &cluster, &node),
            Input::Announced(node) => self.announced(now, *node),
            Input::Departed { cluster, node, stamp } => self.departed(now, &cluster, &node, stamp),
            Input::Lease { cluster, name, holder } => self.handle_lease_holder(now, cluster, name, holder),
            Input::LeaseChanged { change, result } => self.lease_changed(now, *change, result),
            Input::Attested { conn, attributes, pass } => self.attested(now, conn, attributes, pass),
            Input::PassRefused { conn, refusal } => self.pass_refused(conn, refusal),
            Input::Rules { cluster, rules } => self.set_rules(now, &cluster, rules),
            Input::Attributes { cluster, node, attributes } => {
                self.set_attributes(now, &cluster, node, attributes);
            }
            Input::LockOut { cluster, owner } => self.lock_out(now, &cluster, &owner),
            Input::RoomBan { cluster, key, ban } => self.set_room_ban(now, &cluster, key, ban),
            Input::PassesFound { conn, expiries } => self.passes_found(now, conn, expiries),
            Input::NameFromPass { conn, name } => self.assign_name(conn, Some(name)),
            Input::RelayQuota { presence, exhausted } => self.set_relay_quota(presence, exhausted),
            Input::EndPass { cluster, node } => self.expel(now, &cluster, node, Code::BadPass),
            Input::Drain { until } => self.drain(now, until),
            Input::Shutdown => self.shutdown(now),
        }
    }

    fn hold_join(&mut self, now: Instant, conn: ConnId, wait: Duration) {
        self.refuse(now, conn, Refusal::new(Code::RateLimited).retry_after_ms(millis(wait).max(1)));
    }

    fn set_wall_clock(&mut self, now: Instant, unix_ms: u64) {
        self.time_returns(now);
        self.wall(now, unix_ms);
    }

    /// Handles expired timers.
    pub fn handle_timeout(&mut self, now: Instant) {
        while let Some(timer) = self.timers.pop_due(now) {
            match timer {
                Timer::Handshake(conn) => self.refuse(now, conn, Refusal::new(Code::HandshakeTimeout)),
                Timer::DeferredJoins => self.release_joins(now),
                Timer::Challenge(conn) => self.challenge_due(conn),
                Timer::Keepalive(conn) => self.keepalive_due(now, conn),
                Timer::Liveness(conn) => self.close(now, conn, Refusal::new(Code::TooSlow)),
                Timer::Certificate(conn) => self.membership_due(now, conn),
                Timer::Backlog(conn) => self.backlog_due(now, conn),
                Timer::Grace(key) => self.grace_due(now, &key.0, key.1),
                Timer::Removals(cluster) => self.removals_due(now, cluster),
                Timer::Lagging(cluster) => self.search_lagging(now, &cluster),
                Timer::Recovery(cluster) => self.review_permits(now, &cluster),
                Timer::RoomsComplete(cluster) => self.confirm_rooms(now, &cluster),
                Timer::UnknownPeers(conn) => self.review_unknown_peers(now, conn),
                Timer::Listings(cluster) => self.update_listings(now, &cluster),
                Timer::Discovery(conn) => self.classify(now, conn, Trigger::DiscoveryTimeout),
                Timer::Retest(conn) => self.classify(now, conn, Trigger::RoutineTest),
                Timer::Probation(conn) => self.classify(now, conn, Trigger::ProbationTimeout),
                Timer::Request(conn, request) => self.request_timeout(now, conn, request),
                Timer::Ticket(ticket) => self.ticket_timeout(now, ticket),
                Timer::Started(ticket) => self.end_turn(ticket),
                Timer::Expiring(ticket) => self.defer_if_target_lags(now, ticket),
                Timer::Pace(conn) => self.measure_lag(now, conn),
                Timer::Review(conn, review) => self.run_review(now, conn, review),
                Timer::Retry(ticket) => self.retry(now, ticket),
                Timer::Lease(key) => self.lease_due(now, key.0, key.1),
                Timer::Forget(key) => self.outputs.push_back(Output::Forget { cluster: key.0, node: key.1 }),
                Timer::Return(_) => {}
                Timer::Announcement(key) => self.announcement_due(now, &key.0, &key.1),
            }
        }

        self.serve_turns(now);
    }

    /// When [`Broker::handle_timeout`] is next due.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next()
    }

    /// The next output.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    fn update_conn(&mut self, conn: ConnId, change: fn(&mut Conn)) {
        if let Some(state) = self.conns.get_mut(&conn) {
            change(state);
        }
    }

    fn presence(&self, conn: ConnId) -> Option<&Presence> {
        match &self.conns.get(&conn)?.phase {
            Phase::Member(presence) => Some(presence),
            _ => None,
        }
    }

    fn presence_mut(&mut self, conn: ConnId) -> Option<&mut Presence> {
        match &mut self.conns.get_mut(&conn)?.phase {
            Phase::Member(presence) => Some(presence),
            _ => None,
        }
    }

    fn with_cluster(&self, conn: ConnId) -> Option<(&Presence, &Cluster)> {
        let presence = self.presence(conn)?;
        Some((presence, self.clusters.get(&presence.cluster)?))
    }

    fn with_cluster_mut(&mut self, conn: ConnId) -> Option<(&mut Presence, &mut Cluster)> {
        let Phase::Member(presence) = &mut self.conns.get_mut(&conn)?.phase else { return None };
        let cluster = self.clusters.get_mut(&presence.cluster)?;
        Some((presence.as_mut(), cluster))
    }

    /// Returns the effective network of a member's cluster.
    fn effective_of(&self, conn: ConnId) -> Option<EffectiveNetwork> {
        Some(self.clusters.get(&self.presence(conn)?.cluster)?.config.effective)
    }

    /// The STUN server and the relay of another server, if the node has come by way of that.
    fn site(&self, conn: ConnId) -> Option<&Site> {
        self.conns.get(&conn)?.site.as_deref()
    }

    fn send(&mut self, conn: ConnId, message: ServerMessage) {
        if matches!(message, ServerMessage::Cluster { .. }) {
            // The node has its address observed anew.
            self.unmute(conn);
        }
        self.outputs.push_back(Output::Send { conn, message });
    }

    fn report_limit(&mut self, conn: ConnId, limit: Limit) {
        if let Some(node) = self.member(conn) {
            self.outputs.push_back(Output::Event(Event::LimitReached { node, limit }));
        }
    }

    fn random<const N: usize>(&mut self) -> [u8; N] {
        let mut bytes = [0; N];
        self.rng.fill_bytes(&mut bytes);
        bytes
    }

    fn unix_ms(&self, now: Instant) -> u64 {
        let (at, unix_ms) = self.wall.unwrap_or((now, 0));
        unix_ms.saturating_add(millis(now.saturating_duration_since(at)))
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
