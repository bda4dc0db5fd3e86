//! The set of relays that a node is using.
//!
//! The set consists of the *home relay*, which new connections use initially, and any relays the
//! server has chosen for individual peers.

use std::iter::{from_fn, once};
use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::NodeId;
use web_time::{Duration, Instant};

use super::client::Access;
use super::users::ChannelUsers;
use super::{Context, Demand, RelayEvent, Relays, Server, Udp};
use crate::api::{AllocationId, Base, CandidatePair, Channel, Socket};
use crate::env::Env;
use crate::path::Allocations;

/// The most relays besides the home relay. A pair at yet another relay has only the peer's allocation, which is enough over UDP.
const MAX_OTHERS: usize = 6;
/// The time between two searches for unused relays. A relay is left when two have found it unused, so the peers have left it too.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug)]
struct Other {
    relays: Relays,
    was_unused: bool,
}

/// The node's allocations at all relays.
#[derive(Debug, Default)]
pub(crate) struct RelaySet {
    pub(crate) home: Relays,
    pub(crate) users: ChannelUsers,
    others: Vec<Other>,
    allocations: Allocations,
    sweep_at: Option<Instant>,
}

impl Relays {
    pub(crate) fn key(&self) -> Option<IpAddr> {
        self.server()?.key()
    }

    pub(crate) fn is_home(&self) -> bool {
        !self.is_reserved
    }
}

impl RelaySet {
    pub(crate) fn all(&self) -> impl Iterator<Item = &Relays> {
        once(&self.home).chain(self.others.iter().map(|other| &other.relays))
    }

    pub(crate) fn all_mut(&mut self) -> impl Iterator<Item = &mut Relays> {
        once(&mut self.home).chain(self.others.iter_mut().map(|other| &mut other.relays))
    }

    /// The relay that has this allocation, or else the home relay.
    pub(crate) fn for_allocation(&mut self, id: AllocationId) -> &mut Relays {
        self.find(|relays| relays.clients.contains_key(&id))
    }

    /// The relay that sends from there, or else the home relay.
    pub(crate) fn at(&mut self, socket: Socket, source: SocketAddr) -> &mut Relays {
        self.find(|relays| !relays.find(socket, source).is_empty())
    }

    fn find(&mut self, fits: impl Fn(&Relays) -> bool) -> &mut Relays {
        let other = self.others.iter_mut().find(|other| fits(&other.relays));
        other.map_or(&mut self.home, |other| &mut other.relays)
    }

    /// Sets the home relay and the known ones. A former home relay keeps its allocations while pairs use them.
    pub(crate) fn set_servers(&mut self, home: Option<Server>, all: &[Server]) {
        let listed = |key: Option<IpAddr>| all.iter().find(|server| key.is_some() && server.key() == key);
        let key = home.as_ref().and_then(Server::key);
        let known = self.others.iter().position(|other| key.is_some() && other.relays.key() == key);
        // Streams that are being opened lead to the former relay, so the new one must not wait for them.
        let stays = self.home.dial.is_running()
            || (listed(self.home.key()).is_some() && !self.home.clients.is_empty());
        if key != self.home.key() && (stays || known.is_some()) {
            let mut relays = known.map(|at| self.others.remove(at).relays).unwrap_or_default();
            relays.udp = self.home.udp;
            relays.is_symmetric = self.home.is_symmetric;
            relays.is_reserved = false;
            self.home.is_reserved = true;
            self.home.udp = self.udp_for_others();
            self.others.push(Other { relays: std::mem::replace(&mut self.home, relays), was_unused: false });
            self.home.events.push_back(RelayEvent::Candidates);
        }
        self.home.set_server(home);
        for Other { relays, .. } in &mut self.others {
            if let Some(server) = listed(relays.key()) {
                relays.set_server(Some(server.clone()));
            }
        }
        let ips = || all.iter().flat_map(|server| server.access.relay.iter().map(|ip| (*ip, server.key())));
        self.allocations.home = key;
        self.allocations.servers = ips().map(|(ip, _)| ip).collect();
        self.allocations.keys = ips().filter_map(|(ip, key)| Some((ip, key?))).collect();
        self.merge();
    }

    /// Only the home relay's server is asked whether UDP passes.
    fn udp_for_others(&self) -> Udp {
        if self.is_udp_blocked() { Udp::Blocked } else { Udp::Works }
    }

    pub(crate) fn is_udp_blocked(&self) -> bool {
        self.home.udp == Udp::Blocked
    }

    /// Has an allocation made at a relay that was chosen for a pair.
    pub(crate) fn ensure_allocation(&mut self, now: Instant, cx: &mut Context<'_>, server: &Server) {
        let udp = self.udp_for_others();
        if self.all().all(|relays| relays.key() != server.key()) && self.others.len() < MAX_OTHERS {
            let relays = Relays { server: Some(server.clone()), is_reserved: true, udp, ..Relays::default() };
            self.others.push(Other { relays, was_unused: false });
        }
        if let Some(relays) = self.all_mut().find(|relays| relays.key() == server.key()) {
            if udp == Udp::Blocked {
                relays.udp = udp;
            }
            relays.mark_needed();
            relays.ensure_allocation(now, cx);
            // The relay may have been restarted.
            relays.verify(now, cx.env);
        }
    }

    /// Leaves the relays that no pair needs any more. `demands` has the order of [`RelaySet::all`].
    pub(crate) fn sweep(&mut self, now: Instant, env: &mut Env, demands: &[Demand]) {
        if self.sweep_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        let mut demands = demands.iter().skip(1);
        self.others.retain_mut(|Other { relays, was_unused }| {
            let is_unused = demands.next().is_some_and(|demand| !demand.is_any);
            if !std::mem::replace(was_unused, is_unused) || !is_unused {
                return true;
            }
            let is_over = relays.clients.is_empty() && relays.events.is_empty();
            relays.end_all(now, env);
            !is_over
        });
    }

    pub(crate) fn poll_timeout(&mut self, now: Instant) -> Option<Instant> {
        self.sweep_at = self.others.first().map(|_| self.sweep_at.unwrap_or(now + SWEEP_INTERVAL));
        self.all().filter_map(Relays::poll_timeout).chain(self.sweep_at).min()
    }

    /// The next change at any relay.
    pub(crate) fn poll_event(&mut self) -> Option<RelayEvent> {
        self.merge();
        let event = self.all_mut().find_map(|relays| {
            // Paths find out themselves that a chosen relay is unreachable.
            let is_home = relays.is_home();
            from_fn(|| relays.poll_event()).find(|event| is_home || *event != RelayEvent::Unreachable)
        })?;

        if let RelayEvent::Channel { pair, channel } = event {
            match channel {
                Some(_) => self.allocations.channels.insert(pair),
                None => self.allocations.channels.remove(&pair),
            };
        }
        Some(event)
    }

    /// Returns whether a timer that depends on the [`Demand`] has expired.
    pub(crate) fn is_decision_due(&self, now: Instant) -> bool {
        self.all().filter_map(Relays::next_decision).chain(self.sweep_at).any(|at| at <= now)
    }

    /// Handles only the timers for retransmissions and refreshes.
    pub(crate) fn run_clients(&mut self, now: Instant, env: &mut Env) {
        for relays in self.all_mut() {
            for client in relays.clients.values_mut() {
                client.handle_timeout(env, now);
            }
            relays.process_client_events(now, env);
        }
    }

    /// Binds a channel to a peer that is about to exchange data. Returns the channel if this call
    /// has requested it.
    pub(crate) fn bind(
        &mut self,
        now: Instant,
        env: &mut Env,
        peer: NodeId,
        pair: CandidatePair,
    ) -> Option<Channel> {
        let Base::Relay(id) = pair.base else { return None };
        let client = self.for_allocation(id).clients.get_mut(&id)?;
        let Access { socket, server, .. } = *client.access();

        let number = client.bind(env, now, pair.remote);
        if client.has_number(pair.remote) {
            self.users.insert(peer, pair);
        }
        Some(Channel { socket, server, number: number? })
    }

    /// Releases the channels of a peer that no longer has a path.
    pub(crate) fn release(&mut self, now: Instant, peer: NodeId) {
        for pair in self.users.remove_peer(peer) {
            if let Base::Relay(id) = pair.base
                && let Some(client) = self.for_allocation(id).clients.get_mut(&id)
            {
                client.release(now, pair.remote);
            }
        }
    }

    pub(crate) fn allocations(&self) -> &Allocations {
        &self.allocations
    }

    fn merge(&mut self) {
        let granted = self.all().flat_map(|relays| relays.allocations.granted.iter());
        self.allocations.granted = granted.map(|(id, allocation)| (*id, *allocation)).collect();
        self.allocations.reserved = self.all().skip(1).flat_map(Relays::ids).collect();
        let clients = self.all().flat_map(|relays| relays.clients.values());
        let relays = clients.filter_map(|client| {
            Some((client.id, *self.allocations.keys.get(&client.relayed().next()?.ip())?))
        });
        self.allocations.relays = relays.collect();
    }

    /// The relayed addresses to offer, those of the home relay first.
    pub(crate) fn candidates(&self) -> Vec<SocketAddr> {
        self.all().flat_map(Relays::candidates).collect()
    }

    pub(crate) fn await_udp(&mut self, now: Instant) {
        self.home.await_udp(now);
    }

    pub(crate) fn has_stream(&self) -> bool {
        self.home.has_stream()
    }

    pub(crate) fn renew(&mut self) {
        self.all_mut().for_each(Relays::renew);
    }

    pub(crate) fn probe(&mut self, now: Instant, env: &mut Env) {
        self.all_mut().for_each(|relays| relays.probe(now, env));
    }

    pub(crate) fn probe_allocations(&mut self, now: Instant, env: &mut Env) {
        self.all_mut().for_each(|relays| relays.probe_allocations(now, env));
    }

    /// Notes a response over UDP, after which the other relays try UDP again too.
    pub(crate) fn on_udp_response(&mut self, now: Instant, cx: &mut Context<'_>, is_needed: bool) {
        self.all_mut().skip(1).for_each(|relays| relays.udp = Udp::Works);
        self.home.on_udp_response(now, cx, is_needed);
    }
}
