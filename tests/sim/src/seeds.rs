//! Relays on other machines: linked seeds, and other servers of the service.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_broker::{Broker, Input as BrokerInput, LinkedSeed, RelayAccess, Seeds, Site};
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::wire::{RelayState, ServerMessage, StunAccess, StunServer};
use meetpoint_turn::{Config, Input, ListenerId, Output, RelayId, StunServer as StunMachine};

use super::relays::{relay_config, stream_listeners};
use super::shells::stun_config;
use super::transport::{SERVER, STUN_PORTS, listeners};
use super::world::{Arrival, World};

/// From a seed to any other relay.
const BETWEEN_RELAYS: Duration = Duration::from_millis(75);

/// A failure that the server does not notice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    Silent,
    /// The seed answers its clients' requests, and relays nothing.
    DropsData,
    /// The seed can open no relay socket.
    NoPorts,
}

/// A machine with a relay.
pub struct Seed {
    /// The delay to each site.
    pub one_way: Vec<Duration>,
    pub fault: Option<Fault>,
    /// The loss of datagrams from and to the seed.
    pub loss_permille: u64,
    /// The allocations that [`Fault::NoPorts`] has prevented.
    pub refusals: usize,
    pub(super) ip: IpAddr,
    pub(super) machine: StunMachine,
    /// `None` for a server.
    state: Option<RelayState>,
    sockets: BTreeMap<RelayId, SocketAddr>,
}

impl Seed {
    pub fn allocations(&self) -> usize {
        self.sockets.len()
    }

    fn site(&self) -> Site {
        let primary = SocketAddr::new(self.ip, STUN_PORTS[0]);
        let relay = RelayAccess { ips: vec![self.ip], tcp: Some(STUN_PORTS[0]), tls: None };
        Site { stun: vec![StunServer { primary, alternate: None, alternate_port: None }], relay }
    }
}

impl World {
    /// Links a seed that is so far from each site. Without a state it is another server.
    pub fn add_seed(&mut self, one_way_ms: &[u64], state: Option<RelayState>) -> usize {
        let ip = IpAddr::from([20, 0, 1, 1 + self.seeds.len() as u8]);
        let machine = self.seed_machine(ip);
        let one_way = one_way_ms.iter().copied().map(Duration::from_millis).collect();
        self.seeds.push(Seed {
            one_way,
            fault: None,
            loss_permille: 0,
            refusals: 0,
            ip,
            machine,
            state,
            sockets: BTreeMap::new(),
        });
        self.tell_seeds();
        self.seeds.len() - 1
    }

    fn seed_machine(&mut self, ip: IpAddr) -> StunMachine {
        // The listeners have the ids of the server's. Only the first one is announced.
        let mut listeners = listeners().to_vec();
        listeners[..2].iter_mut().for_each(|listener| listener.addr.set_ip(ip));
        let config = Config {
            listeners,
            streams: stream_listeners(ip),
            relay: Some(relay_config(ip)),
            ..stun_config(self.secrets.clone(), false)
        };
        let mut machine = StunMachine::new(config, self.rng.seed()).expect("a good configuration");
        machine.handle(self.start + self.now, Input::Wall { unix_ms: self.unix_s() * 1000 });
        machine
    }

    /// Ends a seed's allocations without a word to its clients.
    pub fn restart_seed(&mut self, seed: usize) {
        self.seeds[seed].machine = self.seed_machine(self.seeds[seed].ip);
        self.seeds[seed].sockets.clear();
    }

    pub fn set_seed_state(&mut self, seed: usize, state: RelayState) {
        self.seeds[seed].state = Some(state);
        self.tell_seeds();
    }

    /// Sets the state of the relay of the server that the nodes have joined.
    pub fn set_server_state(&mut self, state: RelayState) {
        let states = self.relay_access().ips.into_iter().map(|ip| (ip, state)).collect();
        self.broker.handle(self.start + self.now, BrokerInput::ServerRelayStates(states));
        self.drain_broker();
    }

    /// Has the server begin to drain, as after SIGTERM.
    pub fn drain_server(&mut self, timeout: Duration) {
        let now = self.start + self.now;
        self.broker.handle(now, BrokerInput::Drain { until: now + timeout });
        self.drain_broker();
    }

    /// Leaves relaying to the seeds. Call it before any node joins.
    pub fn relay_by_seeds_only(&mut self) {
        self.broker.handle(self.start + self.now, BrokerInput::Relay(RelayAccess::default()));
    }

    pub fn broker(&self) -> &Broker {
        &self.broker
    }

    /// The seed through which a node sends to a peer.
    pub fn seed_between(&self, node: usize, peer: usize) -> Option<usize> {
        let pair = self.nodes[node].paths.get(&self.nodes[peer].id)?.pair;
        self.seed_at(self.nodes[node].channels.get(&pair).map_or(pair.remote, |channel| channel.server))
    }

    pub(super) fn seed_at(&self, addr: SocketAddr) -> Option<usize> {
        self.seeds.iter().position(|seed| seed.ip == addr.ip())
    }

    pub(super) fn tell_seeds(&mut self) {
        let linked = self.seeds.iter().enumerate().filter_map(|(number, seed)| {
            Some(LinkedSeed {
                name: format!("seed-{number}").parse().expect("a name"),
                site: seed.site(),
                fingerprint: Fingerprint::from_bytes([0; 32]),
                since: self.start,
                state: seed.state?,
            })
        });
        let lans =
            self.server_on_lan().map(|_| Ipv4Addr::UNSPECIFIED..=Ipv4Addr::BROADCAST).into_iter().collect();
        let seeds =
            Box::new(Seeds { linked: linked.collect(), own: self.own_ips(), lans, ..Seeds::default() });
        let servers = self.seeds.iter().filter(|seed| seed.state.is_none()).map(|seed| Arc::new(seed.site()));
        for input in [
            BrokerInput::Seeds { cluster: self.cluster.name.clone(), seeds },
            BrokerInput::Servers(servers.collect()),
        ] {
            self.broker.handle(self.start + self.now, input);
        }
        self.drain_broker();
    }

    fn own_ips(&self) -> Vec<IpAddr> {
        if self.server_on_lan().is_some() {
            return vec![SERVER[0].into()];
        }

        if self.seeds.is_empty() { Vec::new() } else { self.relay_access().ips }
    }

    /// Adds the passwords for seeds, as the server's shell does.
    pub(super) fn authorize(&self, message: &mut ServerMessage) {
        let access = match message {
            ServerMessage::Welcome(welcome) => &mut welcome.stun,
            ServerMessage::Certificate(renewal) => &mut renewal.stun,
            ServerMessage::Cluster { stun, .. } => stun,
            _ => return,
        };
        for StunAccess { username, password, .. } in access.iter_mut().flat_map(|access| &mut access.others) {
            *password = self.secrets.password(username);
        }
    }

    /// Carries a datagram from or to a seed.
    pub(super) fn cross_by_seed(&mut self, seed: usize, from: SocketAddr, to: SocketAddr, payload: Vec<u8>) {
        let loss_permille = self.seeds[seed].loss_permille;
        if loss_permille > 0 && self.rng.chance(loss_permille) {
            return;
        }
        let is_at = |site: &usize| [from, to].iter().any(|end| self.external(*site) == Some(end.ip()));
        let site = (0..self.sites.len()).find(is_at);
        let delay = site.map_or(BETWEEN_RELAYS, |site| self.seeds[seed].one_way[site]) + self.jitter();
        let arrival = match (self.seed_at(to), site) {
            (Some(seed), _) => Arrival::AtSeed { seed, listener: 0, from, port: to.port(), payload },
            (None, Some(site)) if !self.sites[site].passes(&payload) => return,
            (None, Some(site)) => Arrival::AtMiddlebox { site, from, to, payload },
            (None, None) => Arrival::AtRelay { from, to, payload },
        };
        self.push(delay, arrival);
    }

    pub(super) fn at_seed(
        &mut self,
        seed: usize,
        listener: u8,
        source: SocketAddr,
        port: u16,
        payload: &[u8],
    ) {
        let Seed { sockets, fault, .. } = &self.seeds[seed];
        // The bits of STUN's class are zero in a request, and ChannelData begins with 0x40.
        let is_request = port == STUN_PORTS[0] && payload[0] == 0 && payload[1] & 0x10 == 0;
        if fault.is_some_and(|fault| fault == Fault::Silent || !is_request) {
            return;
        }
        let input = match sockets.iter().find(|(_, addr)| addr.port() == port) {
            Some((&at, _)) => Input::Relayed { at, peer: source, payload },
            None if port == STUN_PORTS[0] => {
                Input::Datagram { listener: ListenerId(listener), local: None, source, payload }
            }
            None => return,
        };
        self.feed_seed(seed, input);
    }

    pub(super) fn feed_seeds(&mut self, input: impl Fn() -> Input<'static>) {
        (0..self.seeds.len()).for_each(|seed| self.feed_seed(seed, input()));
    }

    /// A seed's timers only end what has expired, so it is enough to run them before each input.
    fn feed_seed(&mut self, index: usize, input: Input<'_>) {
        let now = self.start + self.now;
        self.seeds[index].machine.handle_timeout(now);
        self.seeds[index].machine.handle(now, input);
        while let Some(output) = self.seeds[index].machine.poll_output() {
            let seed = &mut self.seeds[index];
            match output {
                Output::Transmit { listener, to, payload, .. } => {
                    let from = SocketAddr::new(seed.ip, STUN_PORTS[0]);
                    if !self.frame_to_node(listener, to, &payload) {
                        self.cross(Duration::ZERO, from, to, payload.to_vec());
                    }
                }
                Output::TransmitRelayed { from, to, payload, .. } => {
                    let from = seed.sockets[&from];
                    self.cross(Duration::ZERO, from, to, payload.to_vec());
                }
                Output::OpenRelay { id, .. } if seed.fault == Some(Fault::NoPorts) => {
                    seed.refusals += 1;
                    seed.machine.handle(now, Input::RelayFailed { id, is_port_taken: false });
                }
                Output::OpenRelay { id, bind } => {
                    seed.sockets.insert(id, bind);
                    seed.machine.handle(now, Input::RelayOpened { id });
                }
                Output::CloseRelay { id } => {
                    seed.sockets.remove(&id);
                }
                _ => {}
            }
        }
    }
}
