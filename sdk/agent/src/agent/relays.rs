//! Acts on the results of the node's allocations, and takes the checks that arrive through them.

use std::net::SocketAddr;
use std::time::Instant;

use meetpoint_proto::{Mapping, NodeId};

use super::{Agent, Peer};
use crate::api::{CandidatePair, Output, Socket, StreamId};
use crate::path::{self, PathAgent};
use crate::relay::{self, Demand, News, RelaySet, Relays, Use};
use crate::requests::Purpose;
use crate::small::SmallMap;
use crate::stun::{Class, Datagram, Method};

impl Agent {
    /// Runs `act` on the relay machine, and acts on the results.
    fn relays(&mut self, now: Instant, act: impl FnOnce(&mut RelaySet, &mut relay::Context<'_>)) {
        let mut cx = relay::Context {
            env: &mut self.env,
            network: &self.network,
            challenged: &|server| self.nat.challenged(server),
        };
        act(&mut self.relays, &mut cx);
        self.drain_relays(now);
    }

    /// Acts on changes of allocations.
    fn drain_relays(&mut self, now: Instant) {
        while let Some(news) = self.relays.poll_news() {
            match news {
                News::Granted(id) => {
                    self.send_candidates();
                    self.feed_paths(now, || path::Input::Allocated(id));
                    self.replace_relays(now);
                }
                News::Restored => self.repeat_repairs(now),
                News::Moved(id) => self.feed_paths(now, || path::Input::AllocationMoved(id)),
                News::Lost(id) => self.feed_paths(now, || path::Input::AllocationLost(id)),
                News::Channel { pair, channel } => {
                    self.env.push(Output::Channel { pair, channel });
                    self.feed_paths(now, || path::Input::Channel { pair, is_there: channel.is_some() });
                }
                News::Unreachable => {
                    if self.relays.home.server().is_some_and(|relay| self.sites.give_up(relay)) {
                        self.choose_relay();
                        self.want_home_relay(now);
                    }
                }
                News::Refused => self.try_next_relay(now),
                News::Candidates => self.send_candidates(),
                News::Leave { id, all: false } => {
                    let peers = self.peers_with(|path| path.depends_on(id));
                    peers.into_iter().for_each(|peer| self.ask_anew(now, peer));
                }
                News::Leave { id, all: true } => {
                    let peers = self.peers_with(|path| path.uses(id));
                    self.feed_paths(now, || path::Input::AllocationLost(id));
                    peers.into_iter().for_each(|peer| self.ask_anew(now, peer));
                }
            }
        }
    }

    /// Asks the next relay after a refusal. The server closes a relay only if it is full for everybody, and with a delay.
    fn try_next_relay(&mut self, now: Instant) {
        let Some(key) = self.relays.home.key() else { return };
        if self.sites.note_refusal(now, key, &self.relay_list.closed) {
            self.choose_relay();
            self.want_home_relay(now);
        }
    }

    /// Requests an allocation at a relay that has just become the home relay.
    fn want_home_relay(&mut self, now: Instant) {
        if self.is_idle() {
            self.relays(now, |relays, cx| relays.home.want(now, cx));
        } else {
            self.want_relay(now);
        }
    }

    /// Requests new tickets for the paths that are being repaired.
    fn repeat_repairs(&mut self, now: Instant) {
        let repairs =
            self.requests.detach(|request| matches!(request.purpose, Purpose::Repair(_) | Purpose::Roam(_)));
        for number in repairs {
            self.send_request(now, number);
        }
    }

    fn is_idle(&self) -> bool {
        self.peers.is_empty()
            && self.requests.is_empty()
            && self.repairs.is_empty()
            && self.stranded.is_empty()
    }

    fn peers_with(&self, is_so: impl Fn(&PathAgent) -> bool) -> Vec<NodeId> {
        self.peers.iter().filter(|(_, peer)| is_so(&peer.path)).map(|(peer, _)| *peer).collect()
    }

    fn needs_relay(&self) -> bool {
        self.relay_demand(&self.relays.home).is_any
    }

    /// How paths and requests depend on the allocations at one relay.
    fn relay_demand(&self, relays: &Relays) -> Demand {
        let mut uses = SmallMap::default();
        for id in relays.ids() {
            for Peer { path, .. } in self.peers.values().filter(|peer| peer.path.uses(id)) {
                let used = if path.depends_on(id) { Use::Needed } else { Use::Replaceable };
                let most = uses.get_or_insert(id, used);
                *most = used.max(*most);
            }
        }
        let is_chosen =
            |path: &PathAgent| relays.key().is_some_and(|key| path.chosen_relays().contains(&key));
        let mut paths =
            self.peers.values().map(|peer| &peer.path).filter(|path| relays.is_home() || is_chosen(path));
        let needs_stream = paths.clone().any(PathAgent::needs_stream);
        let is_asked = relays.is_home() && !(self.requests.is_empty() && self.stranded.is_empty());
        let is_sought = |path: &PathAgent| {
            (relays.is_home() && path.needs_allocation()) || relays.key().is_some_and(|key| path.seeks(key))
        };
        let is_any = needs_stream || is_asked || paths.any(is_sought);
        let is_idle = self.is_idle();
        Demand { is_any: is_any || (!relays.is_home() && !uses.is_empty()), is_idle, needs_stream, uses }
    }

    /// Runs `act` on each relay, with the demand for it.
    fn each_relay(&mut self, now: Instant, act: &dyn Fn(&mut Relays, &mut relay::Context<'_>, &Demand)) {
        let demands: Vec<Demand> = self.relays.all().map(|relays| self.relay_demand(relays)).collect();
        self.relays(now, |set, cx| {
            set.all_mut().zip(&demands).for_each(|(relays, demand)| act(relays, cx, demand));
            set.sweep(now, cx.env, &demands);
        });
    }

    /// Makes sure that there is a working allocation, because a path may have to be relayed.
    pub(super) fn want_relay(&mut self, now: Instant) {
        self.relays.home.need();
        self.relays(now, |relays, cx| {
            relays.all_mut().for_each(|relays| relays.verify(now, cx.env));
            relays.home.want(now, cx);
        });
    }

    /// Prepares the fallback for a path that may have broken. An idle path only waits for the STUN
    /// server's response, which the node has requested anyway.
    pub(super) fn path_in_doubt(&mut self, now: Instant, peer: NodeId) {
        if self.peers.get(&peer).is_some_and(|peer| peer.path.is_busy(now)) {
            self.want_relay(now);
            self.control.probe(&mut self.env, now);
        } else if self.nat.is_asking(now) {
            self.relays.home.suspect_udp(now);
        }
    }

    /// Asks for allocations at the relays that were chosen for a peer.
    pub(super) fn want_chosen_relays(&mut self, now: Instant, peer: NodeId) {
        let chosen = self.peers.get(&peer).into_iter().flat_map(|peer| peer.path.chosen_relays());
        let servers =
            chosen.filter_map(|key| self.sites.relays.iter().find(|relay| relay.key() == Some(*key)));
        for server in servers.cloned().collect::<Vec<relay::Server>>() {
            self.relays(now, |relays, cx| relays.want(now, cx, &server));
            // The control connection may have died with the relay on the same machine.
            if self.is_at_control_address(&server) && self.lacks_pair_through(peer, &server) {
                self.control.probe(&mut self.env, now);
            }
        }
    }

    fn is_at_control_address(&self, relay: &relay::Server) -> bool {
        let control = self.membership.as_ref().map(|membership| membership.server);
        control.is_some_and(|ip| ip == relay.ip || relay.access.relay.contains(&ip))
    }

    fn lacks_pair_through(&self, peer: NodeId, relay: &relay::Server) -> bool {
        let mut sought = self.peers.get(&peer).into_iter().flat_map(|peer| peer.path.sought_relays());
        sought.any(|key| Some(key) == relay.key())
    }

    pub(super) fn run_relays(&mut self, now: Instant) {
        self.each_relay(now, &|relays, cx, demand| relays.handle_timeout(now, cx, demand));
    }

    /// Goes on with allocations that are to be replaced.
    pub(super) fn replace_relays(&mut self, now: Instant) {
        self.each_relay(now, &|relays, cx, demand| relays.replace(now, cx, demand));
    }

    /// Sets the relay for new pairs.
    pub(super) fn choose_relay(&mut self) {
        let home = self.sites.relay(self.nat.server(), &self.relay_list.closed, &self.survey);
        self.relays.set_servers(home, &self.sites.relays);
    }

    /// Notes that a STUN server has answered. Ignored while the relay's own STUN server does not answer.
    pub(super) fn udp_works(&mut self, now: Instant) {
        let beside_relay = self.relays.home.server().into_iter().flat_map(|relay| &relay.stun);
        if beside_relay.filter_map(|server| self.nat.answers(server.primary)).max() == Some(false) {
            return;
        }
        let is_needed = self.needs_relay();
        let was_blocked = self.relays.is_udp_blocked();
        self.relays(now, |relays, cx| relays.udp_works(now, cx, is_needed));
        if was_blocked && is_needed {
            self.replace_relays(now);
        }
    }

    pub(super) fn mapping_found(&mut self, now: Instant, mapping: Mapping) {
        self.relays(now, |relays, cx| relays.home.mapping_found(now, cx, mapping));
    }

    /// The NAT has given the node another mapping: allocations follow if some path is relayed.
    pub(super) fn follow_with_relays(&mut self, now: Instant) {
        let is_relayed = self.peers.values().any(|peer| peer.path.is_relayed());
        self.each_relay(now, &|relays, cx, _| relays.follow(now, cx, is_relayed));
    }

    /// Releases all allocations.
    pub(super) fn end_relays(&mut self, now: Instant) {
        self.survey.reset(&mut self.env);
        self.each_relay(now, &|relays, cx, _| relays.end_all(now, cx.env));
    }

    /// A stream to the relay is open, or could not be opened, or has ended.
    pub(super) fn stream_changed(&mut self, now: Instant, stream: StreamId, is_open: bool) {
        self.survey.stream_changed(now, &mut self.env, stream, is_open);
        self.each_relay(now, &|relays, cx, _| match is_open {
            true => relays.stream_opened(now, cx.env, stream),
            false => relays.stream_closed(now, cx.env, stream),
        });
    }

    /// A relay's answer or indication.
    pub(super) fn turn_message(&mut self, now: Instant, from: (Socket, SocketAddr), datagram: &Datagram<'_>) {
        let carried = self.relays.at(from.0, from.1).handle(now, &mut self.env, from, datagram);
        self.drain_relays(now);
        if let Some((pair, data)) = carried {
            self.relayed(now, pair, data);
        }
    }

    /// A check that came through an allocation, or the answer to one. Data that comes before its channel is lost, as any
    /// may be.
    pub(super) fn relayed(&mut self, now: Instant, pair: CandidatePair, data: &[u8]) {
        let datagram = Datagram::parse(data).filter(|datagram| datagram.method() == Some(Method::Binding));
        let Some(datagram) = datagram else {
            self.env.counters.malformed += 1;
            return;
        };
        match datagram.class() {
            Class::Request => self.check(now, pair, &datagram),
            Class::Success | Class::Error => self.check_answered(now, pair, &datagram),
            Class::Indication => {}
        }
    }
}
