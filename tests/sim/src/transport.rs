//! The transport of datagrams and control messages, and the rules about sending that every case must keep.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use meetpoint_agent::Socket;
use meetpoint_proto::EffectiveNetwork;
use meetpoint_turn::{Listener, ListenerId, ListenerRole};

use super::middlebox::Middlebox;
use super::relays::is_relayed;
use super::world::{Arrival, Node, ServerLocation, World};

/// The server's public address, and the one from [`World::add_second_address`].
pub(super) const SERVER: [Ipv4Addr; 2] = [Ipv4Addr::new(20, 0, 0, 1), Ipv4Addr::new(20, 0, 0, 2)];
/// The server's IPv6 address. No middlebox affects IPv6.
pub(super) const SERVER_V6: Ipv6Addr = Ipv6Addr::new(0x2a00, 0, 0, 0, 0, 0, 0, 1);
pub(super) const STUN_PORTS: [u16; 2] = [3478, 3479];
/// The site that the server is on, if it is on one.
pub(super) const SERVER_SITE: usize = 0;
/// From the server to the middle of the internet, unless a world says otherwise.
pub(super) const SERVER_ONE_WAY: Duration = Duration::from_millis(1);
/// The most jitter within a site.
const LAN_JITTER: Duration = Duration::from_micros(300);
/// The first router of the internet on the way to the server.
const FIRST_ROUTER: [u8; 4] = [20, 255, 0, 1];
/// Routers of the internet between two sites, at the least.
const ROUTERS: usize = 3;
/// The one-way delay within a site.
pub(super) const LAN_ONE_WAY: Duration = Duration::from_micros(200);

impl World {
    /// Checks a node's datagram against the rules about sending, and then delivers it.
    pub(super) fn transmit(
        &mut self,
        index: usize,
        socket: Socket,
        to: SocketAddr,
        payload: Vec<u8>,
        ttl: Option<u8>,
    ) {
        if let Socket::Carrier(carrier) = socket {
            return self.carry(index, carrier, to, payload);
        }
        self.watch(index, socket, to);
        if let Socket::Stream(stream) = socket {
            return self.send_frame(index, stream, payload);
        }
        let node = &mut self.nodes[index];
        let (port, count) = match socket {
            Socket::Main => (node.main_port, &mut node.sent[0]),
            Socket::Probe | Socket::Stream(_) | Socket::Carrier(_) | Socket::DataChannel(_) => {
                (node.probe.unwrap_or(0), &mut node.sent[1])
            }
            Socket::Survey => (node.survey.unwrap_or(0), &mut node.sent[1]),
            Socket::Extra(number) => (node.extras.get(&number).copied().unwrap_or(0), &mut node.sent[2]),
        };
        *count += 1;
        node.traffic.note_udp(0, &payload);
        let (site, from) = (node.site, SocketAddr::new(node.source_ip(to.ip()), port));
        if node.is_unplugged {
            return;
        }
        if let Some((from, ttl)) = self.leave_container(index, from, to, ttl) {
            self.send_on_site(site, from, to, payload, ttl);
        }
    }

    /// Routes a datagram that a machine has sent on its site's network.
    pub(super) fn send_on_site(
        &mut self,
        site: usize,
        from: SocketAddr,
        to: SocketAddr,
        payload: Vec<u8>,
        ttl: Option<u8>,
    ) {
        if self.send_to_server_on_lan(site, from, to, &payload) {
            return;
        }
        if self.nodes.iter().any(|other| other.site == site && other.has_ip(to.ip()))
            || self.live.has_machine(site, to.ip())
        {
            // Which of a site's two networks is quicker is random for each datagram.
            let delay = LAN_ONE_WAY + self.conditions.jitter.min(LAN_JITTER) * (self.rng.below(5) as u32);
            return self.push(delay, Arrival::AtHost { site, from, to, payload });
        }
        if is_private(to.ip()) {
            return;
        }
        if to.is_ipv6() {
            if ttl.is_none_or(|ttl| usize::from(ttl) > ROUTERS) {
                self.cross(self.sites[site].one_way, from, to, payload);
            }
            return;
        }
        if !self.sites[site].passes(&payload) {
            return;
        }
        let (now, rng) = (self.now, &mut self.rng);
        let depth = self.sites[site].middleboxes.len();
        // A router drops a packet whose time to live is one.
        let passed = depth.min(ttl.map_or(depth, |ttl| usize::from(ttl.saturating_sub(1))));
        let mut middleboxes = self.sites[site].middleboxes.iter_mut().take(passed);
        let Some(seen) = middleboxes.try_fold(from, |from, middlebox| middlebox.outbound(now, rng, from, to))
        else {
            return;
        };
        if ttl.is_some_and(|ttl| usize::from(ttl) <= depth + ROUTERS) {
            return;
        }
        let outermost = self.sites[site].middleboxes.last();
        if let Some(middlebox) = outermost.filter(|middlebox| middlebox.public() == Some(to.ip())) {
            if middlebox.has_hairpin() {
                self.push(LAN_ONE_WAY, Arrival::AtMiddlebox { site, from: seen, to, payload });
            }
            return;
        }
        if let Some(queued) = self.sites[site].uplink.send_datagram(now, payload.len()) {
            self.cross(queued + self.sites[site].one_way, seen, to, payload);
        }
    }

    /// Answers a node's traceroute: each router responds from its address on the near side.
    pub(super) fn trace_route(&mut self, index: usize, number: u32, to: SocketAddr) {
        let primary = SocketAddr::new(IpAddr::V4(SERVER[0]), STUN_PORTS[0]);
        let nearby = SocketAddr::new(self.control_ip(index), STUN_PORTS[0]);
        if (to != primary && to != nearby) || self.nodes[index].effective != Some(EffectiveNetwork::Public) {
            self.violations.push(format!("node {index} asked for the way to {to} without cause"));
        }
        let Node { site, ip: IpAddr::V4(ip), ref container, .. } = self.nodes[index] else { return };
        let hops = self.routers(site, ip, container.is_some());
        self.push(self.sites[site].one_way * 2, Arrival::RouteTold { node: index, number, hops });
    }

    /// Returns the routers from an address to the internet.
    pub(super) fn routers(&self, site: usize, ip: Ipv4Addr, is_in_container: bool) -> Vec<Option<IpAddr>> {
        let [a, b, c, _] = ip.octets();
        let carriers = (1..self.sites[site].middleboxes.len()).map(|at| [100, 64, site as u8, at as u8]);
        let beyond_host = is_in_container.then_some([10, 0, site as u8, 1]);

        let near = std::iter::once([a, b, c, 1]).chain(beyond_host).chain(carriers);
        near.chain([FIRST_ROUTER]).map(|ip| Some(IpAddr::from(ip))).collect()
    }

    /// Checks the rules about sending that hold in every case.
    fn watch(&mut self, index: usize, socket: Socket, to: SocketAddr) {
        let primaries =
            [IpAddr::V4(SERVER[0]), IpAddr::V6(SERVER_V6)].map(|ip| SocketAddr::new(ip, STUN_PORTS[0]));
        let is_server = match self.server_on_lan() {
            // The other ports of both addresses belong to nodes.
            Some(lan_ip) => [lan_ip, SERVER[0].into()].contains(&to.ip()) && STUN_PORTS.contains(&to.port()),
            None => to.ip() == SERVER_V6 || SERVER.iter().any(|ip| to.ip() == IpAddr::V4(*ip)),
        };
        // The address by which the node has joined is its last resort for STUN.
        let nearby = SocketAddr::new(self.control_ip(index), STUN_PORTS[0]);
        let is_own = self.external(self.nodes[index].site) == Some(to.ip());
        let node = &self.nodes[index];
        let is_inside = match self.server_location {
            ServerLocation::Inside(_) => true,
            ServerLocation::Internet => false,
            // The rule holds once the node is told of a private network, and before it is told anything.
            ServerLocation::Both(_) | ServerLocation::BehindNat(_) => {
                node.effective != Some(EffectiveNetwork::Public)
            }
        };
        let is_seed = self.seed_at(to).is_some() && to.port() == STUN_PORTS[0];
        let is_fine = match socket {
            _ if to.ip() == SERVER[1] && self.cluster.stun[0].alternate.is_none() => false,
            Socket::Survey => {
                (is_seed || to == nearby || primaries.contains(&to) || node.may_send.contains(&to))
                    && node.survey.is_some()
                    && !is_inside
            }
            Socket::Probe => (is_server || is_own) && node.probe.is_some() && !is_inside,
            Socket::Stream(_) | Socket::Carrier(_) | Socket::DataChannel(_) => !is_inside,
            Socket::Main if is_server && self.server_on_lan().is_some() => !is_inside,
            Socket::Main if is_relayed(to) && is_server => node.may_send.contains(&to) && !is_inside,
            Socket::Main if to == nearby || to == (SERVER[0], STUN_PORTS[1]).into() || is_seed => !is_inside,
            Socket::Main if is_server => primaries.contains(&to) && !is_inside,
            Socket::Extra(number) if is_server || !node.extras.contains_key(&number) => false,
            Socket::Main | Socket::Extra(_) => {
                let is_ticketed = node.may_send.contains(&to) || node.may_guess(to);
                is_ticketed && (!is_inside || is_private(to.ip()))
            }
        };
        if !is_fine {
            self.violations.push(format!("node {index} sent to {to} from {socket:?} without cause"));
        }
    }

    /// Carries a datagram over the internet, or loses it.
    pub(super) fn cross(&mut self, first_leg: Duration, from: SocketAddr, to: SocketAddr, payload: Vec<u8>) {
        let delay = first_leg + self.jitter() + self.extra_delay(from, to);
        if self.rng.chance(self.conditions.loss_permille) || self.is_apart(from, to) {
            return;
        }
        let is_server_away = self.is_server_offline || self.live.is_server_frozen();
        if is_server_away && [from, to].iter().any(|end| end.ip() == SERVER[0]) {
            return;
        }
        if let Some(seed) = self.seed_at(from).or(self.seed_at(to)) {
            return self.cross_by_seed(seed, from, to, payload);
        }
        if let Some(listener) = listeners().iter().position(|listener| listener.addr == to) {
            let arrival = Arrival::AtServer { listener: listener as u8, from, payload };
            return self.push(delay + self.server_one_way, arrival);
        }
        let is_shared = self.server_on_lan().is_some() && to.ip() == SERVER[0];
        if is_relayed(to) && !is_shared {
            return self.push(delay + self.server_one_way, Arrival::AtRelay { from, to, payload });
        }
        let IpAddr::V4(ip) = to.ip() else {
            let site = self.nodes.iter().find(|node| node.has_ip(to.ip())).map(|node| node.site);
            let Some(site) = site else { return };
            let delay = delay + self.sites[site].one_way;
            return self.push(delay, Arrival::AtHost { site, from, to, payload });
        };
        let site = if is_shared { SERVER_SITE } else { usize::from(ip.octets()[2]).wrapping_sub(10) };
        if let Some(one_way) =
            self.sites.get(site).filter(|site| site.passes(&payload)).map(|site| site.one_way)
        {
            self.push(delay + one_way, Arrival::AtMiddlebox { site, from, to, payload });
        }
    }

    pub(super) fn jitter(&mut self) -> Duration {
        let most = self.conditions.jitter.as_micros() as u64;
        Duration::from_micros(self.rng.below(most + 1))
    }

    pub(super) fn control_one_way(&self, node: usize) -> Duration {
        match self.server_location {
            ServerLocation::Inside(_) => LAN_ONE_WAY,
            ServerLocation::Both(_) | ServerLocation::BehindNat(_)
                if self.nodes[node].site == SERVER_SITE =>
            {
                LAN_ONE_WAY
            }
            _ => self.sites[self.nodes[node].site].one_way + self.server_one_way,
        }
    }

    pub(super) fn control_delay(&mut self, node: usize) -> Duration {
        self.control_one_way(node) + self.jitter()
    }

    /// The address at which a node reaches the server.
    pub(super) fn control_ip(&self, node: usize) -> IpAddr {
        let node = &self.nodes[node];
        match self.server_location {
            ServerLocation::Inside(ip) => ip,
            ServerLocation::Both(_) if node.ip.is_loopback() => node.ip,
            ServerLocation::Both(ip) | ServerLocation::BehindNat(ip) if node.site == SERVER_SITE => ip,
            _ => IpAddr::V4(SERVER[0]),
        }
    }

    /// The source address of a node's control connection, as the server sees it.
    pub(super) fn control_source(&self, node: usize) -> IpAddr {
        let site_ip = self.site_ip(node, self.control_ip(node));
        let node = &self.nodes[node];
        let is_beside = match self.server_location {
            ServerLocation::Inside(_) => true,
            ServerLocation::Both(_) | ServerLocation::BehindNat(_) => node.site == SERVER_SITE,
            ServerLocation::Internet => false,
        };
        let external = self.sites[node.site].middleboxes.last().and_then(Middlebox::public);
        external.filter(|_| !is_beside).unwrap_or(site_ip)
    }
}

pub(super) fn is_private(ip: IpAddr) -> bool {
    meetpoint_proto::addr::classify(ip) != meetpoint_proto::AddressClass::Public
}

pub(super) fn listeners() -> [Listener; 5] {
    use ListenerRole::{AlternateAlt, AlternateMain, PrimaryAlt, PrimaryMain};
    let [first, second] = SERVER.map(IpAddr::V4);
    let places = [
        (PrimaryMain, first, STUN_PORTS[0]),
        (PrimaryAlt, first, STUN_PORTS[1]),
        (AlternateMain, second, STUN_PORTS[0]),
        (AlternateAlt, second, STUN_PORTS[1]),
        (PrimaryMain, IpAddr::V6(SERVER_V6), STUN_PORTS[0]),
    ];
    std::array::from_fn(|index| {
        let (role, ip, port) = places[index];
        Listener { id: ListenerId(index as u8), role, addr: SocketAddr::new(ip, port) }
    })
}
