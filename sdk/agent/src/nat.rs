//! Tracks the node's NAT mappings and discovers how its NATs behave.
//!
//! * [`observer`] learns the main socket's mapping from a STUN server and keeps the mapping alive.
//!   [`failover`] chooses which server to use.
//! * [`dial_back`] verifies that the node can receive unsolicited traffic.
//! * [`discovery`] runs the RFC 5780 tests from separate sockets, and [`allocator`] uses the
//!   responses to infer how the NAT allocates ports.
//! * [`observations`] checks the assumptions that discovery makes if the server has one address.
//! * [`moved_mapping`] finds the port that new flows use after an early inbound packet.
//! * [`lifetime`] measures how long the NAT keeps an idle mapping. [`crate::keepalive`] derives the
//!   keepalive interval from the result.
//! * [`crate::route`] estimates the number of NATs.
//!
//! [`Nat`] runs these steps in order and reports each result to the rest of the agent as a
//! [`NatEvent`]. It also tracks the port mappings that the driver has obtained from the router.

pub(crate) mod allocator;
mod dial_back;
pub(crate) mod discovery;
mod failover;
mod lifetime;
mod moved_mapping;
mod observations;
mod observer;

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::addr::{self, AddressClass};
use meetpoint_proto::id::DialBackNonce;
use meetpoint_proto::wire::{MAX_MAPPED_CANDIDATES, StunServer};
use meetpoint_proto::{Allocator, Filtering, Mapping, NatBehavior, SortedMap};
use web_time::{Duration, Instant};

use crate::api::{Event, Output};
use crate::env::{Env, whole_seconds};
use crate::network::Network;
use crate::stun::{Credential, Datagram};
use dial_back::DialBacks;
use discovery::Discovery;
pub(crate) use failover::Endpoint;
use failover::Failover;
use lifetime::{Lifetime, can_forget};
use moved_mapping::NewFlows;
use observations::Observations;
use observer::{Disposition, Observer};

/// Delay before a discovery is repeated that lost packets or got no answer. It doubles each time, up to [`MAX_DISCOVERIES`] runs in
/// all.
const REDISCOVERY_DELAY: Duration = Duration::from_secs(10);
const MAX_DISCOVERIES: u32 = 4;
/// The delay between further runs if only the server's alternate port does not respond, because the
/// operator may open that port at any time.
const PARTIAL_REDISCOVERY_DELAY: Duration = Duration::from_secs(600);
/// Age up to which an observation of the node's mapping is new enough when a peer validates its path: both have the
/// same cause.
const MAX_OBSERVATION_AGE: Duration = Duration::from_secs(2);
/// The fraction of the keepalive interval after which the node observes its mapping when a peer has checked: the next check comes
/// after nine tenths of it at the earliest.
const OBSERVE_AFTER_FRACTION: f64 = 0.85;

/// The STUN servers of the newest welcome.
#[derive(Debug, Clone)]
pub(crate) struct Servers {
    /// The servers, with their addresses resolved; the preferred one first.
    pub(crate) list: Vec<Endpoint>,
    /// The behavior of this node's NAT, as other nodes behind it have reported it to the server.
    pub(crate) hint: Option<NatBehavior>,
}

/// Results that the rest of the agent acts on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NatEvent {
    /// The server was asked over UDP, and is expected to answer.
    Asked,
    /// The server has answered.
    Answered,
    /// Another server observes the node now.
    Switched,
    /// UDP reaches the server again, which it did not before.
    Unblocked,
    /// The NAT has given the main socket another mapping.
    Rebound,
    /// The kind of mappings that the NAT makes.
    Mapping(Mapping),
    /// The known behavior of the NAT has changed.
    Behavior(NatBehavior),
}

/// The known behavior of the node's NATs, and the running tests.
#[derive(Debug, Default)]
pub(crate) struct Nat {
    /// None while the node is no member, and in a private cluster: nothing is asked then.
    servers: Option<Servers>,
    /// By family: IPv6 or not.
    observers: SortedMap<bool, Failover>,
    /// The server that observes the node: by IPv4, unless only IPv6 gets answers.
    current: Option<SocketAddr>,
    /// What earlier observers saw last, by family.
    formerly_observed: SortedMap<bool, SocketAddr>,
    dial_backs: DialBacks,
    discovery: Option<Discovery>,
    /// Discoveries started since the network was last another one.
    discoveries: u32,
    discover_at: Option<Instant>,
    lifetime: Option<Lifetime>,
    behavior: Option<NatBehavior>,
    observations: Observations,
    new_flows: NewFlows,
    /// The local port that the user has chosen, and may have forwarded on the router.
    pub(crate) fixed_port: Option<u16>,
    /// Ports that the router has mapped to the main socket.
    mapped: Vec<SocketAddr>,
    wants_mapping: bool,
    events: VecDeque<NatEvent>,
}

impl Nat {
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let observers = self.observers.values().map(Failover::deadline);
        let discovery = self.discovery.as_ref().and_then(Discovery::deadline);
        let lifetime = self.lifetime.as_ref().and_then(Lifetime::deadline);
        observers.chain([discovery, self.discover_at, lifetime]).flatten().min()
    }

    /// The next result, oldest first.
    pub(crate) fn poll_event(&mut self) -> Option<NatEvent> {
        self.events.pop_front()
    }

    fn all_observers(&self) -> impl Iterator<Item = &Observer> {
        self.observers.values().flat_map(Failover::observers)
    }

    fn all_observers_mut(&mut self) -> impl Iterator<Item = &mut Observer> {
        self.observers.values_mut().flat_map(Failover::observers_mut)
    }

    fn observer(&self, server: SocketAddr) -> Option<&Observer> {
        self.all_observers().find(|observer| observer.server() == server)
    }

    /// A server's challenge to the main socket; other requests from that socket can use it too.
    pub(crate) fn cached_credential(&self, server: SocketAddr) -> Option<&Credential> {
        self.observer(server)?.credential()
    }

    /// Whether a server answers over UDP; `None` if it is not asked.
    pub(crate) fn is_responsive(&self, server: SocketAddr) -> Option<bool> {
        self.observer(server).map(Observer::is_responsive)
    }

    /// Returns the servers to which the main socket's requests are timing out.
    pub(crate) fn silent_servers(&self) -> impl Iterator<Item = SocketAddr> {
        self.all_observers().filter(|observer| observer.is_unresponsive()).map(Observer::server)
    }

    /// Whether a request to a STUN server is due or under way.
    pub(crate) fn has_pending_request(&self, now: Instant) -> bool {
        self.all_observers().any(|observer| observer.has_pending_request(now))
    }

    /// The server that observes the node, or is expected to.
    pub(crate) fn server(&self) -> Option<SocketAddr> {
        self.current
    }

    /// Whether the node is being observed, and no discovery counts the NAT's ports.
    pub(crate) fn is_settled(&self) -> bool {
        self.servers.is_some() && self.discovery.is_none()
    }

    /// Whether each new mapping outdates the port from which peers predict the next.
    pub(crate) fn is_sequential(&self) -> bool {
        matches!(self.behavior.and_then(|behavior| behavior.allocator), Some(Allocator::Sequential { .. }))
    }

    pub(crate) fn mapping(&self, ipv6: bool) -> Option<SocketAddr> {
        self.observers.get(&ipv6)?.current().mapped()
    }

    /// The server has seen the main socket's mapping of this family.
    pub(crate) fn is_observed(&self, ipv6: bool) -> bool {
        self.mapping(ipv6).is_some()
    }

    /// The last mapping of the main socket that a server has seen, by family.
    pub(crate) fn observed(&self) -> SortedMap<bool, SocketAddr> {
        let present =
            self.observers.iter().filter_map(|(ipv6, observer)| Some((*ipv6, observer.current().mapped()?)));
        self.formerly_observed.iter().map(|(ipv6, addr)| (*ipv6, *addr)).chain(present).collect()
    }

    /// Returns the addresses that the router may forward to the main socket: those that it has
    /// mapped on request, and the fixed port at the IP address that the server has observed.
    pub(crate) fn forwarded(&self) -> impl Iterator<Item = SocketAddr> {
        let observed = self.mapping(false).or_else(|| self.formerly_observed.get(&false).copied());
        let manual = observed.zip(self.fixed_port).and_then(|(observed, port)| {
            let forwarded = SocketAddr::new(observed.ip(), port);
            let is_new = forwarded != observed && !self.mapped.contains(&forwarded);
            (is_new && addr::is_public(observed.ip())).then_some(forwarded)
        });

        self.mapped.iter().copied().chain(manual)
    }

    /// Starts, with these servers, an observation for each family and the discovery, unless they are running.
    pub(crate) fn start_with(&mut self, env: &mut Env, network: &Network, now: Instant, servers: Servers) {
        self.servers = Some(servers);
        self.start(env, network, now);

        // Discovery repeats any other report for the new session.
        if self.is_udp_blocked() {
            self.report_behavior();
        }
    }

    /// Starts observation and discovery with the servers that are known.
    pub(crate) fn start(&mut self, env: &mut Env, network: &Network, now: Instant) {
        self.observe(network, now);
        let Some(servers) = &self.servers else { return };
        let reachable = self.observers.values().map(Failover::server);
        let reachable = reachable.filter(|server| network.has_uplink(server.primary.is_ipv6()));
        // NATs mostly concern IPv4, so IPv6 is tested only if there is no IPv4 server.
        let tells = |server: &StunServer| server.alternate.is_some() || server.alternate_port.is_some();
        let server = reachable.filter(tells).min_by_key(|server| server.primary.is_ipv6());
        if let Some(server) = server.filter(|_| self.discovery.is_none()) {
            let hint = servers.hint;
            self.stop_lifetime(env);
            self.discoveries += 1;
            self.discover_at = None;
            let discovery = self.discovery.insert(Discovery::new(env, now, server, hint));
            discovery.observed = self.observations.verdict;
            self.advance(now);
        }
    }

    /// The server gave a fresh credential: the mappings stay observed.
    pub(crate) fn renew(&mut self, network: &Network, now: Instant, servers: Servers) {
        self.servers = Some(servers);
        self.stop_observers();
        self.observe(network, now);
    }

    fn observe(&mut self, network: &Network, now: Instant) {
        let Some(Servers { list, .. }) = &self.servers else { return };
        let before = self.observers.len();
        for ipv6 in [false, true].into_iter().filter(|ipv6| network.has_uplink(*ipv6)) {
            let endpoints = list.iter().filter(|endpoint| endpoint.server.primary.is_ipv6() == ipv6);
            if let Some(failover) = Failover::new(now, endpoints.cloned().collect()) {
                self.current.get_or_insert(failover.server().primary);
                self.observers.get_or_insert(ipv6, failover);
            }
        }
        if self.observers.len() > before {
            self.events.push_back(NatEvent::Asked);
        }
    }

    /// The credential ends with the presence.
    pub(crate) fn stop(&mut self, env: &mut Env) {
        (self.servers, self.discover_at) = (None, None);
        self.current = None;
        self.stop_observers();
        self.stop_discovery(env);
        self.stop_lifetime(env);
    }

    fn stop_discovery(&mut self, env: &mut Env) {
        if let Some(mut discovery) = self.discovery.take() {
            discovery.stop(env);
        }
    }

    fn stop_observers(&mut self) {
        self.formerly_observed = self.observed();
        self.observers.clear();
    }

    fn stop_lifetime(&mut self, env: &mut Env) {
        if let Some(mut lifetime) = self.lifetime.take() {
            lifetime.stop(env);
        }
    }

    /// Forgets all results, after a change of the network. UDP counts as blocked until it works.
    pub(crate) fn forget(&mut self, env: &mut Env) {
        self.discoveries = 0;
        if self.behavior.take_if(|behavior| !behavior.udp_blocked).is_some() {
            env.event(Event::Behavior(NatBehavior::default()));
        }
        self.observations = Observations::default();
        self.new_flows = NewFlows::default();
        env.keepalive.reset();
        env.double_nat = None;
        env.route.forget();
    }

    /// Handles expired timers.
    pub(crate) fn handle_timeout(&mut self, env: &mut Env, network: &Network, now: Instant) {
        let has_answer = self.all_observers().any(Observer::is_responsive);
        for failover in self.observers.values_mut() {
            failover.handle_timeout(env, now, has_answer);
        }
        self.review_server(env, network, now);
        self.review_udp(env, network, now);
        if let Some(discovery) = &mut self.discovery {
            if discovery.deadline().is_some_and(|at| at <= now) {
                discovery.handle_timeout(env, network, now);
                self.advance(now);
            }
        } else if self.discover_at.take_if(|at| *at <= now).is_some() {
            self.start(env, network, now);
        }
        if let Some(lifetime) = &mut self.lifetime {
            lifetime.handle_timeout(env, now);
            if lifetime.take_suspicion() {
                self.suspect(now);
            }
        }
        self.end_lifetime(env);
    }

    /// The probe socket is there, on this port, or there is none.
    pub(crate) fn probe_opened(&mut self, env: &mut Env, now: Instant, port: Option<u16>) {
        if let Some(discovery) = &mut self.discovery {
            discovery.opened(env, now, port);
            self.advance(now);
        } else if let Some(lifetime) = &mut self.lifetime {
            lifetime.opened(env, now, port.is_some());
        }
        self.end_lifetime(env);
    }

    /// Takes a datagram of the probe socket.
    pub(crate) fn probe_heard(
        &mut self,
        env: &mut Env,
        network: &Network,
        now: Instant,
        source: SocketAddr,
        datagram: &Datagram<'_>,
    ) {
        if let Some(discovery) = &mut self.discovery {
            discovery.handle(env, network, now, source, datagram);
            self.advance(now);
        } else if let Some(lifetime) = &mut self.lifetime {
            lifetime.handle(env, now, source, datagram);
        }
        self.end_lifetime(env);
    }

    /// Takes a datagram of the main socket, if it answers an observation.
    pub(crate) fn heard(
        &mut self,
        env: &mut Env,
        network: &Network,
        now: Instant,
        source: SocketAddr,
        datagram: &Datagram<'_>,
    ) -> bool {
        let Some(observer) = self.observers.get_mut(&source.is_ipv6()) else { return false };
        let seen = observer.handle(env, now, source, datagram);
        if seen == Disposition::Ignored {
            return false;
        }
        self.review_server(env, network, now);
        self.events.push_back(NatEvent::Answered);
        self.review_udp(env, network, now);
        self.compare_mappings(env);
        if seen == Disposition::MappingChanged {
            env.counters.rebound += 1;
            self.events.push_back(NatEvent::Rebound);
        }
        true
    }

    /// Takes a dial-back. One from an address to which the node has sent proves nothing, since the NAT takes it for an answer.
    pub(crate) fn dialled_back(
        &mut self,
        env: &mut Env,
        now: Instant,
        from: IpAddr,
        datagram: &Datagram<'_>,
        reports_inconclusive: bool,
    ) {
        let mut endpoints = self.servers.iter().flat_map(|servers| &servers.list);
        let is_alternate = endpoints.any(|endpoint| endpoint.server.alternate == Some(from));
        let is_proof = is_alternate || !env.may_have_sent(now, from);
        if !self.observers.is_empty() && (is_proof || reports_inconclusive) {
            self.dial_backs.handle(env, now, datagram, is_proof);
        }
    }

    /// Sends another node a dial-back from the survey socket, which must be open.
    pub(crate) fn witness(&mut self, env: &mut Env, now: Instant, to: SocketAddr, nonce: DialBackNonce) {
        self.dial_backs.send(env, now, to, nonce);
    }

    /// The NAT may have moved the mappings: has them observed now rather than at the next refresh.
    pub(crate) fn suspect(&mut self, now: Instant) {
        self.all_observers_mut().for_each(|observer| observer.refresh_by(now));
    }

    /// Observes the mappings whose last observation is older than `since`, with a small tolerance.
    pub(crate) fn refresh_if_older_than(&mut self, now: Instant, since: Instant) {
        let current = || self.observers.values().map(Failover::current);
        if !current().all(|observer| observer.is_confirmed_since(since, MAX_OBSERVATION_AGE)) {
            self.suspect(now);
        }
    }

    /// Observes the mappings now, after a change of the network.
    pub(crate) fn refresh(&mut self, now: Instant) {
        self.observers.values_mut().for_each(|observer| observer.refresh(now));
    }

    /// Schedules an observation shortly before a peer's next check. If this node's NAT has changed the mapping by then, the node
    /// should know first: handling that costs less than unanswered checks, after which neither side knows whose NAT was the cause.
    pub(crate) fn refresh_before_next_check(&mut self, now: Instant, interval: Duration) {
        for observer in self.all_observers_mut().filter(|observer| !observer.is_unresponsive()) {
            observer.schedule_refresh_at(now, now + interval.mul_f64(OBSERVE_AFTER_FRACTION), interval);
        }
    }

    /// Notes the discovery's result; an incomplete one is made again later.
    fn advance(&mut self, now: Instant) {
        if let Some(mapping) = self.discovery.as_ref().and_then(Discovery::mapping_found) {
            self.events.push_back(NatEvent::Mapping(mapping));
        }
        let Some(done) = self.discovery.take_if(|discovery| discovery.is_done()) else { return };
        if done.is_complete() {
            self.discovered(now, &done);
        } else if self.discoveries < MAX_DISCOVERIES {
            self.discover_at = Some(now + REDISCOVERY_DELAY * 2u32.pow(self.discoveries.saturating_sub(1)));
        } else if done.found().0.is_mapping_assumed() {
            self.discover_at = Some(now + PARTIAL_REDISCOVERY_DELAY);
        }
    }

    /// Has the lifetime of the NAT's or firewall's mappings measured, once in each network.
    fn discovered(&mut self, now: Instant, discovery: &Discovery) {
        let (found, server) = discovery.found();
        self.behavior = Some(found);
        let Some(servers) = self.servers.as_ref().filter(|_| !self.observers.is_empty()) else { return };
        if found.lifetime_s.is_none() && can_forget(&found) {
            let hint = servers.hint.and_then(|hint| hint.lifetime_s);
            let hint = hint.map(|seconds| Duration::from_secs(seconds.into()));
            self.lifetime = Some(Lifetime::new(now, server, hint));
        }
    }

    /// When the measurement is over, notes its result.
    fn end_lifetime(&mut self, env: &mut Env) {
        let Some(done) = self.lifetime.take_if(|lifetime| lifetime.is_done()) else { return };
        match (done.remembered(), done.forgotten()) {
            (Some(life), _) => env.keepalive.measured(life),
            (None, Some(silence)) => env.keepalive.on_mapping_changed(silence),
            (None, None) => {}
        }
        if let (Some(behavior), Some(life)) = (&mut self.behavior, done.remembered()) {
            behavior.lifetime_s = Some(whole_seconds(life));
            self.report_behavior();
        }
    }

    /// Notes which server observes the node. The way to another one may lead through other NATs, so the discovery begins again.
    fn review_server(&mut self, env: &mut Env, network: &Network, now: Instant) {
        let observers = || self.observers.values().map(Failover::current);
        let Some(server) = observers().find(|observer| !observer.is_unresponsive()).map(Observer::server)
        else {
            return;
        };
        if self.current.replace(server).is_some_and(|former| former != server) {
            self.events.push_back(NatEvent::Switched);
            self.stop_discovery(env);
            self.discoveries = 0;
            self.start(env, network, now);
        }
    }

    /// Returns whether the measured filtering contradicts the result of a dial-back. A forwarded
    /// port is reachable regardless of the filter.
    pub(crate) fn contradicts_proof(&self, is_proven: bool) -> bool {
        let Some(behavior) = self.behavior.filter(|behavior| !behavior.udp_blocked) else { return false };
        let is_strict = behavior.filtering == Some(Filtering::AddressAndPortDependent);

        is_strict == is_proven && self.mapped.is_empty()
    }

    /// Returns whether no STUN server responds, although the control connection works.
    pub(crate) fn is_udp_blocked(&self) -> bool {
        self.behavior.is_some_and(|behavior| behavior.udp_blocked)
    }

    /// Notes whether UDP reaches the server at all: while the control connection is there, silence of all families
    /// has no other cause.
    fn review_udp(&mut self, env: &mut Env, network: &Network, now: Instant) {
        // Until a new observer has a result, the previous one holds.
        let is_blocked = if self.is_udp_blocked() {
            !self.all_observers().any(Observer::is_responsive)
        } else {
            !self.observers.is_empty() && self.all_observers().all(Observer::seems_blocked)
        };
        if is_blocked == self.is_udp_blocked() {
            return;
        }

        self.behavior = Some(NatBehavior { udp_blocked: is_blocked, ..NatBehavior::default() });
        self.report_behavior();
        if !is_blocked {
            // The server answers now.
            self.discoveries = 0;
            self.start(env, network, now);
            self.events.push_back(NatEvent::Unblocked);
        }
    }

    fn report_behavior(&mut self) {
        if let Some(behavior) = self.behavior.filter(|_| self.servers.is_some()) {
            self.events.push_back(NatEvent::Behavior(behavior));
        }
    }

    /// Sets the addresses that the router has mapped to the node.
    pub(crate) fn set_mapped(&mut self, env: &mut Env, addrs: Vec<SocketAddr>) {
        self.mapped = addrs.into_iter().map(addr::unmap).take(MAX_MAPPED_CANDIDATES).collect();
        self.compare_mappings(env);
    }

    /// Detects a double NAT from the router's port mapping: there is no other NAT if its address is the one that the server
    /// observes, and there is one if the address is not public.
    fn compare_mappings(&mut self, env: &mut Env) {
        let observed = self.mapping(false).map(|mapped| mapped.ip());
        let (Some(observed), Some(router)) = (observed, self.mapped.first().map(SocketAddr::ip)) else {
            return;
        };
        let is_double = match addr::classify(router) {
            AddressClass::Public => (router == observed).then_some(false),
            AddressClass::Private => Some(true),
            AddressClass::Loopback | AddressClass::Special => None,
        };
        if is_double.is_some() && is_double != env.double_nat {
            env.double_nat = is_double;
            if let Some(behavior) = &mut self.behavior {
                behavior.double_nat = is_double;
                self.report_behavior();
            }
        }
    }

    /// Decides whether to ask the router for a port mapping: it helps if the cluster allows connections from outside and the node
    /// is not reachable without it.
    pub(crate) fn review_mapping(&mut self, env: &mut Env, network: &Network) {
        let Some(reach) = network.reach() else { return };
        let wanted = !env.is_resting && !reach.private_only && !reach.loopback && network.is_behind_nat();
        if wanted != self.wants_mapping {
            self.wants_mapping = wanted;
            env.push(Output::MapPort { wanted });
        }
    }

    /// The routers on the way out have answered.
    pub(crate) fn route_told(&mut self, env: &mut Env, number: u32, hops: &[Option<IpAddr>]) {
        if !env.route.is_asked_by(number) {
            return;
        }
        env.route.set_hops(hops);
        let depth = env.route.depth();
        if let Some(behavior) = self.behavior.as_mut().filter(|behavior| behavior.depth != depth) {
            behavior.depth = depth;
            self.report_behavior();
        }
    }
}
