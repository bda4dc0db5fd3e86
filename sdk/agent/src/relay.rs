//! Manages the node's TURN allocations at one relay.
//!
//! This module decides when to request an allocation and over which transport, and passes
//! connectivity checks through it. [`set`] combines the allocations at several relays. Path
//! selection happens in [`crate::path`]. QUIC packets never pass through here, because the driver
//! wraps them in ChannelData itself.
//!
//! # When allocations are requested
//!
//! A node that is likely to be relayed requests an allocation before it connects to any peer, and
//! keeps the allocation open. This applies to nodes behind a symmetric NAT, nodes that cannot use
//! UDP, and nodes without IPv4. An introduction that involves such a node already contains relayed
//! addresses, and channels are requested along with the first checks. As a result, the relayed path
//! is usable 1.5 relayed round trips after the connect call: half a round trip for the
//! introduction, plus one for a check and its response.
//!
//! Because the server has a limited number of ports, all other nodes allocate on demand, when they
//! make a connect call or receive an introduction. The request runs in parallel with hole punching,
//! and the allocation is released after it has been unused for a while.
//!
//! # States
//!
//! The state at one relay consists of several small state machines:
//!
//! | Type | Tracks |
//! |---|---|
//! | [`Need`] | whether the node has a use for an allocation |
//! | [`Udp`] | whether UDP reaches the relay |
//! | [`TurnPort`] | whether streams to the TURN ports carry TURN |
//! | [`Retry`] | when the node may request another allocation |
//! | [`Replacement`] | how far the paths have moved off outdated allocations |
//! | [`Client`] | the lifecycle of one allocation, and whether the relay responds to it |
//!
//! # Lifetime
//!
//! An allocation outlives the control connection, because its lifetime is tied to its credential
//! rather than to the session. A fresh credential from the same session extends the allocation. A
//! credential from a different session cannot extend it, so the allocation has to be replaced (see
//! [`replace`]).

mod client;
mod dial;
mod events;
mod packets;
mod recovery;
mod replace;
mod retry;
mod server;
mod set;
mod streams;
mod survey;
mod udp;
mod users;

use std::collections::VecDeque;
use std::net::SocketAddr;

use meetpoint_proto::{Mapping, SortedMap};
use web_time::{Duration, Instant};

use crate::api::{AllocationId, Socket};
use crate::env::Env;
use crate::network::Network;
use crate::path::Allocations;
use crate::stun::Credential;
use client::{Access, Client};
use dial::Dial;
pub(crate) use events::RelayEvent;
use replace::Replacement;
pub(crate) use replace::{Demand, Use};
use retry::Retry;
pub(crate) use server::Server;
use server::redirect_targets;
pub(crate) use set::RelaySet;
use streams::TurnPort;
pub(crate) use survey::Survey;
use udp::Udp;

/// Maximum number of concurrent allocations: the one in use, plus any that are being released.
const MAX_ALLOCATIONS: usize = 4;
/// How long an unused allocation is kept, so that the next connect call can reuse it.
const UNUSED_LIFETIME: Duration = Duration::from_secs(60);

/// The parts of the node's state that [`Relays`] needs.
pub(crate) struct Context<'a> {
    pub(crate) env: &'a mut Env,
    pub(crate) network: &'a Network,
    /// Looks up the credential from a server's most recent challenge to the main socket.
    pub(crate) cached_credential: &'a dyn Fn(SocketAddr) -> Option<&'a Credential>,
}

/// Whether the node has a use for an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Need {
    /// The node only allocates if it [expects](Relays::expects_relaying) to be relayed.
    #[default]
    Unneeded,
    /// The relay has rejected or evicted an unneeded allocation, so the node no longer allocates in
    /// advance.
    Displaced,
    /// A path or a request has recently needed an allocation.
    Needed,
}

/// The node's allocations at one relay.
#[derive(Debug, Default)]
pub(crate) struct Relays {
    server: Option<Server>,
    /// Whether this relay is reserved for the paths it was chosen for. Only the home relay gets an
    /// allocation in advance.
    is_reserved: bool,

    need: Need,
    udp: Udp,
    turn_port: TurnPort,
    retry: Retry,
    replacement: Replacement,
    clients: SortedMap<AllocationId, Client>,
    dial: Dial,

    /// When to check whether the allocations are still needed.
    review_at: Option<Instant>,
    /// Until when the node uses the short timeouts of [`recovery`].
    hurry_until: Option<Instant>,
    /// Whether the relay has been unreachable or has lost an allocation since it last granted one.
    is_interrupted: bool,

    /// The most recent value of [`Demand::needs_stream`].
    keeps_stream: bool,
    /// Whether the node's NAT is known to use a different mapping for each destination.
    is_symmetric: bool,
    /// Whether the node is already opening trial connections to the relay's host.
    is_host_probed: bool,

    /// The allocation state exposed to the paths.
    allocations: Allocations,
    events: VecDeque<RelayEvent>,
}

impl Relays {
    /// Sets the relay to use from now on. `None` disables relaying, either because the cluster is
    /// private or because its server has no relay.
    fn set_server(&mut self, server: Option<Server>) {
        let is_same = self.server().zip(server.as_ref()).is_some_and(|(known, new)| {
            known.access.relay == new.access.relay && known.access.username == new.access.username
        });
        if !is_same {
            // Earlier failures involved a different relay or credential, so do not back off.
            self.retry = Retry::Allowed;
            if self.need == Need::Displaced {
                self.need = Need::Unneeded;
            }
        }

        if self.is_member_relay() && !server.as_ref().is_some_and(Server::is_member_relay) {
            // UDP was skipped rather than found to be blocked.
            self.udp = Udp::Unknown;
        }
        self.server = server;
    }

    fn is_member_relay(&self) -> bool {
        self.server().is_some_and(Server::is_member_relay)
    }

    /// Returns whether a stream is needed even if UDP works. Some relays have no UDP address.
    fn prefers_stream(&self) -> bool {
        self.keeps_stream || self.server().is_some_and(|server| server.stun.is_empty())
    }

    pub(crate) fn server(&self) -> Option<&Server> {
        self.server.as_ref()
    }

    /// Returns the time at which [`Self::handle_timeout`] should next be called.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.clients.values().filter_map(Client::deadline).chain(self.next_decision()).min()
    }

    /// Returns the earliest timer that depends on the [`Demand`].
    fn next_decision(&self) -> Option<Instant> {
        let timers = [
            self.review_at,
            self.retry.deadline(),
            self.udp.deadline(),
            self.turn_port.deadline(),
            self.replacement.deadline(),
            self.dial.poll_timeout(),
            self.redial_at(),
        ];

        timers.into_iter().flatten().min()
    }

    /// Returns the oldest pending event.
    pub(crate) fn poll_event(&mut self) -> Option<RelayEvent> {
        self.events.pop_front()
    }

    /// Records that a path or a request needs an allocation.
    ///
    /// The relay may have rejected an earlier allocation that was requested before it was needed.
    /// The retry delay from such a rejection is canceled.
    pub(crate) fn mark_needed(&mut self) {
        if std::mem::replace(&mut self.need, Need::Needed) == Need::Displaced {
            self.retry = Retry::Allowed;
        }
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = AllocationId> + '_ {
        self.clients.keys().copied()
    }

    /// Requests an allocation if there is none. Called when traffic may need to be relayed soon.
    pub(crate) fn ensure_allocation(&mut self, now: Instant, cx: &mut Context<'_>) {
        if self.server.is_none() {
            return;
        }

        if !self.has_allocation() && self.retry.is_allowed(now) {
            self.retry = Retry::Allowed;
            self.allocate(now, cx);
        }
        self.review_at = Some(now + UNUSED_LIFETIME);
    }

    /// Requests an allocation over UDP if possible, and over a stream otherwise.
    fn allocate(&mut self, now: Instant, cx: &mut Context<'_>) {
        if self.clients.len() >= MAX_ALLOCATIONS || cx.env.is_over_relay_quota {
            return;
        }
        if self.udp == Udp::Blocked || self.is_socket_taken() {
            self.open_streams(now, cx.env);
            return;
        }

        let Some(Server { access, stun, .. }) = &self.server else { return };
        let mut primaries = stun.iter().map(|server| server.primary);
        let server = primaries.find(|server| cx.network.has_uplink(server.is_ipv6()));
        let Some(server) = server else {
            self.open_streams(now, cx.env);
            return;
        };

        let credential = (cx.cached_credential)(server).cloned();
        let access = Access {
            socket: Socket::Main,
            server,
            relay: access.relay.clone(),
            username: access.username.clone(),
            password: access.password.clone(),
            others: redirect_targets(access, stun),
        };
        self.add_client(now, cx.env, access, credential);
        self.watch_clients(now, cx.env);

        if matches!(self.udp, Udp::Waiting { .. }) {
            // UDP is still unconfirmed, so race a stream against it, in the spirit of RFC 8305.
            self.open_streams(now, cx.env);
        }
    }

    fn add_client(&mut self, now: Instant, env: &mut Env, access: Access, credential: Option<Credential>) {
        let id = env.allocation_id();
        self.clients.insert(id, Client::new(env, now, id, access, credential));
    }

    /// Handles the result of NAT discovery. A node behind a symmetric NAT allocates in advance.
    pub(crate) fn on_mapping_discovered(&mut self, now: Instant, cx: &mut Context<'_>, mapping: Mapping) {
        let is_symmetric = mapping.is_symmetric();
        let was_symmetric = std::mem::replace(&mut self.is_symmetric, is_symmetric);
        if is_symmetric && !was_symmetric {
            self.ensure_allocation(now, cx);
        }
    }

    /// Handles expired timers.
    pub(crate) fn handle_timeout(&mut self, now: Instant, cx: &mut Context<'_>, demand: &Demand) {
        for client in self.clients.values_mut() {
            client.handle_timeout(cx.env, now);
        }

        self.hurry_until.take_if(|until| demand.is_idle || *until <= now);
        self.run_udp(now, cx, demand.is_idle);
        self.redial_if_due(now, cx.env);
        self.run_streams(now, cx.env);

        if demand.is_any {
            self.need = Need::Needed;
        } else if self.need == Need::Needed {
            self.need = Need::Unneeded;
        }

        let is_needed = demand.is_any || self.expects_relaying(cx.network);
        if self.retry.expire(now) && is_needed {
            self.ensure_allocation(now, cx);
            self.keep_stream(now, cx.env, demand.needs_stream);
        }

        if self.review_at.take_if(|at| *at <= now).is_some() {
            if is_needed {
                self.review_at = Some(now + UNUSED_LIFETIME);
                self.replace(now, cx, demand);
            } else {
                self.end_all(now, cx.env);
            }
        }

        self.process_client_events(now, cx.env);
        if self.replacement.deadline().is_some_and(|at| at <= now) {
            self.replace(now, cx, demand);
        }
    }

    /// Returns whether to keep an allocation in advance, because most of this node's paths are
    /// likely to be relayed, at least initially.
    fn expects_relaying(&self, network: &Network) -> bool {
        let is_restricted = !self.is_member_relay() && (self.udp == Udp::Blocked || self.is_symmetric);
        let expects_relaying = is_restricted || !network.has_uplink(false);
        // If the relay rejected or evicted an allocation requested in advance, the node can instead
        // wait for the server's `Wanted` message, which announces that a peer wants to connect.
        // However, the server only sends that message if the relay has a TCP or TLS port.
        let can_be_notified =
            self.server().is_some_and(|server| server.access.tcp.or(server.access.tls).is_some());

        expects_relaying && !self.is_reserved && !(self.need == Need::Displaced && can_be_notified)
    }

    /// Releases all allocations.
    pub(crate) fn end_all(&mut self, now: Instant, env: &mut Env) {
        for client in self.clients.values_mut() {
            client.end(env, now);
        }
        self.dial.cancel(env);

        self.retry = Retry::Allowed;
        self.replacement = Replacement::default();
        self.review_at = None;
        self.hurry_until = None;
        self.is_interrupted = false;
        if self.udp.is_usable() {
            self.udp = Udp::Works;
        }

        for id in self.ids().collect::<Vec<AllocationId>>() {
            self.report_lost(id);
        }
        self.process_client_events(now, env);
        self.events.push_back(RelayEvent::Candidates);
    }

    /// Checks that the allocations still exist on the relay.
    pub(crate) fn probe_allocations(&mut self, now: Instant, env: &mut Env) {
        for client in self.clients.values_mut() {
            client.probe(env, now);
        }
    }

    /// Moves the allocations that are still needed to the node's new NAT mapping.
    ///
    /// The Binding exchange that revealed the mapping also provided a challenge for it, so no
    /// additional round trip is needed.
    pub(crate) fn migrate(&mut self, now: Instant, cx: &mut Context<'_>, is_relayed: bool) {
        let is_needed = is_relayed || self.expects_relaying(cx.network);
        for client in self.clients.values_mut() {
            let cached_credential = (cx.cached_credential)(client.access().server);
            client.on_mapping_changed(cx.env, now, cached_credential, is_needed);
        }

        self.update_allocations();
    }

    /// Switches the current session's allocations to the latest credential.
    pub(crate) fn renew(&mut self) {
        let Some(Server { access, .. }) = &self.server else { return };

        for client in self.clients.values_mut() {
            if client.matches_user(access) {
                client.renew(&access.username, &access.password);
            }
        }
    }

    /// Returns the relayed addresses to advertise. The addresses of an allocation that is being
    /// replaced are only included if there are no others.
    pub(crate) fn candidates(&self) -> Vec<SocketAddr> {
        let outgoing = self.outgoing();
        let granted = || self.clients.values().filter(|client| client.is_granted());
        let current: Vec<SocketAddr> =
            granted().filter(|client| !outgoing.contains(&client.id)).flat_map(Client::relayed).collect();

        if current.is_empty() { granted().flat_map(Client::relayed).collect() } else { current }
    }
}
