//! The node's allocations on one relay ([`set`] has several): when one is made, over which transport, and the data that goes through it.
//!
//! A node that is likely to be relayed has an allocation before it connects to anybody, and keeps it: a node behind a symmetric
//! NAT, one that UDP does not reach, one without IPv4. A pair with one such node has relayed addresses in its very
//! introduction, and channels are asked for with the first checks. So its relayed path works one and a half
//! relayed round trips after the connect call: half a one to be introduced, one for a check and its answer. For all
//! others an allocation is asked for with the first reason to need one (a connect call, an introduction), beside the
//! punch and without waiting for it, and given back a while after the last: the server's ports are limited.
//!
//! Where UDP does not reach the server (no answer to the observation's Binding for one and a half round trips), the
//! allocation is made over a [stream](streams). A node that connects before that is
//! known, or hears that a peer wants it, does not wait for it: the stream is opened as well, and closed again if UDP
//! answers.
//!
//! An allocation outlives the control connection: it ends with its own credential, not with the presence. A fresh credential of the
//! same presence continues the allocation. A credential of another presence can't: see [`replace`].
//!
//! Deliberately absent: which path is used ([`crate::path`]), and the bytes of QUIC, which the shell puts into channels
//! by itself.

mod client;
mod dial;
mod recovery;
mod replace;
mod set;
mod streams;
mod survey;

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_proto::wire::{StunAccess, StunServer, relay_key};
use meetpoint_proto::{Mapping, addr};

use crate::api::{AllocationId, Base, CandidatePair, Channel, Output, Socket};
use crate::env::Env;
use crate::network::Network;
use crate::path::{Allocation, Allocations};
use crate::small::SmallMap;
use crate::stun::{Credential, Datagram, Method};
use client::{Access, Client};
use dial::Dial;
use recovery::Recovery;
pub(crate) use replace::{Demand, Use};
pub(crate) use set::RelaySet;
pub(crate) use survey::Survey;

/// Allocations at once: one in use, and those that are ending.
const MAX_ALLOCATIONS: usize = 4;
/// Addresses to which a relay may redirect this node.
const MAX_ALTERNATES: usize = 8;
/// How long an allocation is kept after it was last needed: the next connect call finds it there.
const UNUSED_LIFETIME: Duration = Duration::from_secs(60);
/// Round trips of the control connection that the Binding may stay unanswered until the server is tried over a
/// stream. The answer takes one. If it was only late or lost, the stream is not needed, and is closed at once.
const UDP_TIMEOUT_TRIPS: f64 = 1.5;
/// Bounds on that time. Within the upper one, a lost datagram has been repeated twice.
const UDP_TIMEOUT_RANGE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(500));

/// A relay, as the newest welcome names it.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    /// The address to which streams go.
    pub(crate) ip: IpAddr,
    /// The server's STUN servers, with their addresses resolved.
    pub(crate) stun: Vec<StunServer>,
    pub(crate) access: StunAccess,
    /// Whether an HTTP port is known at which the relay may be reached.
    pub(crate) has_http_port: bool,
    /// The control connection's round trip.
    pub(crate) round_trip: Option<Duration>,
}

impl Server {
    pub(crate) fn key(&self) -> Option<IpAddr> {
        relay_key(&self.access.relay)
    }
}

/// The state of the rest of the node that relays need.
pub(crate) struct Context<'a> {
    pub(crate) env: &'a mut Env,
    pub(crate) network: &'a Network,
    /// A server's newest challenge to the main socket.
    pub(crate) challenged: &'a dyn Fn(SocketAddr) -> Option<&'a Credential>,
}

/// Changes of the allocations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum News {
    /// There are relayed addresses.
    Granted(AllocationId),
    /// The relay works again after a failure. It may have restarted and forgotten the running tickets.
    Restored,
    /// An allocation has followed this node to another mapping.
    Moved(AllocationId),
    /// An allocation is gone, or peers are to leave it.
    Lost(AllocationId),
    /// Data can go on this pair in this channel, or no longer.
    Channel { pair: CandidatePair, channel: Option<Channel> },
    /// Neither UDP nor a stream reaches the relay.
    Unreachable,
    /// The relay for new pairs has no room for this node.
    Refused,
    /// The relayed addresses to offer may be other ones.
    Candidates,
    /// Peers that are reached through this allocation should be introduced anew: all, or the ones that no other pair reaches.
    Leave { id: AllocationId, all: bool },
}

/// The known state of UDP towards the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Udp {
    /// Not tried yet.
    #[default]
    Unknown,
    /// UDP counts as blocked if nothing comes by then.
    Waiting {
        until: Instant,
    },
    Works,
    Blocked,
}

/// The node's allocations.
#[derive(Debug, Default)]
pub(crate) struct Relays {
    server: Option<Server>,
    /// The relay is not the one for new pairs, so no allocation is made here in advance.
    is_reserved: bool,
    /// A path or a request has needed an allocation lately.
    is_needed: bool,
    /// The relay has refused or ended an allocation that nothing needed. No other is made in advance.
    is_displaced: bool,
    clients: SmallMap<AllocationId, Client>,
    /// The allocations, as paths know them.
    allocations: Allocations,
    /// While there is an allocation: when to see whether anything still needs it.
    review: Option<Instant>,
    /// An allocation is wanted, and is requested again at this time.
    retry: Option<Instant>,
    udp: Udp,
    dial: Dial,
    recovery: Recovery,
    /// The last stream to a TURN port opened but produced no allocation. Some firewalls accept
    /// every connection and forward only HTTPS.
    is_port_suspect: bool,
    /// When a suspect port is abandoned for the HTTP port.
    suspect_until: Option<Instant>,
    /// As [`Demand::needs_stream`].
    keeps_stream: bool,
    /// Allocations that were given up, and until when they still take packets.
    retiring: SmallMap<AllocationId, Instant>,
    /// When to go on with replacing.
    replace_at: Option<Instant>,
    /// When peers were last to be introduced anew because of a new allocation.
    asked_at: Option<Instant>,
    /// The node's NAT shows another address to each destination, as far as was found out.
    is_symmetric: bool,
    news: VecDeque<News>,
}

impl Relays {
    /// The relay that may be used from now on; `None`: none may, since the cluster is private or its server has none.
    fn set_server(&mut self, server: Option<Server>) {
        let is_same = self.server().zip(server.as_ref()).is_some_and(|(known, new)| {
            known.access.relay == new.access.relay && known.access.username == new.access.username
        });
        if !is_same {
            // Failures with another relay or another credential are no reason to wait.
            self.retry = None;
            self.is_displaced = false;
        }
        self.server = server;
    }

    pub(crate) fn server(&self) -> Option<&Server> {
        self.server.as_ref()
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let clients = self.clients.values().map(Client::deadline);
        let udp = match self.udp {
            Udp::Waiting { until } => Some(until),
            Udp::Unknown | Udp::Works | Udp::Blocked => None,
        };
        let own =
            [self.review, self.retry, udp, self.dial.poll_timeout(), self.suspect_until, self.replace_at];
        clients.chain(own).chain([self.recovery_timeout()]).flatten().min()
    }

    /// The next change, oldest first.
    pub(crate) fn poll_news(&mut self) -> Option<News> {
        self.news.pop_front()
    }

    /// Notes that a path or a request needs an allocation. The refusal of one that was asked for in advance is no reason to wait.
    pub(crate) fn need(&mut self) {
        self.is_needed = true;
        if std::mem::take(&mut self.is_displaced) {
            self.retry = None;
        }
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = AllocationId> + '_ {
        self.clients.keys().copied()
    }

    /// Something may have to be relayed: has an allocation made, if there is none.
    pub(crate) fn want(&mut self, now: Instant, cx: &mut Context<'_>) {
        if self.server.is_none() {
            return;
        }
        if !self.has_allocation() && self.may_try(now) {
            self.retry = None;
            self.allocate(now, cx);
        }
        self.review = Some(now + UNUSED_LIFETIME);
    }

    fn may_try(&self, now: Instant) -> bool {
        self.retry.is_none_or(|at| at <= now)
    }

    fn allocate(&mut self, now: Instant, cx: &mut Context<'_>) {
        if self.clients.len() >= MAX_ALLOCATIONS {
            return;
        }
        if self.udp == Udp::Blocked || self.is_socket_taken() {
            return self.open_streams(now, cx.env);
        }
        let Some(Server { access, stun, .. }) = &self.server else { return };
        let mut primaries = stun.iter().map(|server| server.primary);
        let server = primaries.find(|server| cx.network.has_uplink(server.is_ipv6()));
        let Some(server) = server else { return self.open_streams(now, cx.env) };
        let credential = (cx.challenged)(server).cloned();
        let (username, password) = (access.username.clone(), access.password.clone());
        let others = alternates(access, stun);
        let access =
            Access { socket: Socket::Main, server, relay: access.relay.clone(), username, password, others };
        self.add_client(now, cx.env, access, credential);
        self.watch_clients(now, cx.env);
        if matches!(self.udp, Udp::Waiting { .. }) {
            // Both at once, in the spirit of RFC 8305.
            self.open_streams(now, cx.env);
        }
    }

    fn add_client(&mut self, now: Instant, env: &mut Env, access: Access, credential: Option<Credential>) {
        let id = env.allocation_id();
        self.clients.insert(id, Client::new(env, now, id, access, credential));
    }

    /// The server was asked over UDP, and is expected to answer.
    pub(crate) fn await_udp(&mut self, now: Instant) {
        if let Some(server) = self.server.as_ref().filter(|_| self.udp != Udp::Blocked) {
            let timeout =
                server.round_trip.map_or(UDP_TIMEOUT_RANGE.1, |trip| trip.mul_f64(UDP_TIMEOUT_TRIPS));
            self.udp = Udp::Waiting { until: now + timeout.clamp(UDP_TIMEOUT_RANGE.0, UDP_TIMEOUT_RANGE.1) };
        }
    }

    /// The server has answered over UDP. A stream that carries no allocation yet is not needed then.
    pub(crate) fn udp_works(&mut self, now: Instant, cx: &mut Context<'_>, is_needed: bool) {
        self.recovery.udp_until = None;
        let before = std::mem::replace(&mut self.udp, Udp::Works);
        if before == Udp::Works {
            return;
        }
        if !self.is_socket_replaced() && !self.keeps_stream {
            self.dial.cancel(cx.env);
            self.end_ungranted_streams(now, cx.env);
        }
        if is_needed || self.is_likely(cx.network) {
            self.want(now, cx);
        }
    }

    /// The discovery has found the kind of the NAT's mappings.
    pub(crate) fn mapping_found(&mut self, now: Instant, cx: &mut Context<'_>, mapping: Mapping) {
        let is_symmetric = match mapping {
            Mapping::AddressDependent | Mapping::AddressAndPortDependent => true,
            Mapping::None | Mapping::EndpointIndependent => false,
        };
        if !std::mem::replace(&mut self.is_symmetric, is_symmetric) && is_symmetric {
            self.want(now, cx);
        }
    }

    /// Handles expired timers.
    pub(crate) fn handle_timeout(&mut self, now: Instant, cx: &mut Context<'_>, demand: &Demand) {
        for client in self.clients.values_mut() {
            client.handle_timeout(cx.env, now);
        }
        if matches!(self.udp, Udp::Waiting { until } if until <= now) {
            self.give_up_udp(now, cx);
        }
        self.run_recovery(now, cx, demand.is_idle);
        self.run_streams(now, cx.env);
        self.is_needed = demand.is_any;
        let is_needed = demand.is_any || self.is_likely(cx.network);
        if self.retry.take_if(|at| *at <= now).is_some() && is_needed {
            self.want(now, cx);
            self.keep_stream(now, cx.env, demand.needs_stream);
        }
        if self.review.take_if(|at| *at <= now).is_some() {
            if is_needed {
                self.review = Some(now + UNUSED_LIFETIME);
                self.replace(now, cx, demand);
            } else {
                self.end_all(now, cx.env);
            }
        }
        self.take_news(now, cx.env);
        if self.replace_at.take_if(|at| *at <= now).is_some() {
            self.replace(now, cx, demand);
        }
    }

    /// Gives up requests over UDP, and tries the server over a stream instead.
    fn give_up_udp(&mut self, now: Instant, cx: &mut Context<'_>) {
        self.udp = Udp::Blocked;
        for client in self.clients.values_mut() {
            if client.access().socket == Socket::Main && !client.is_granted() {
                client.end(cx.env, now);
            }
        }
        if !self.has_allocation() && !self.may_try(now) {
            // The streams have failed already.
            self.news.push_back(News::Unreachable);
        }
        self.want(now, cx);
    }

    /// Most paths of this node will be relayed, or relayed at first.
    fn is_likely(&self, network: &Network) -> bool {
        let is_likely = self.udp == Udp::Blocked || self.is_symmetric || !network.has_uplink(false);
        // The server sends `wanted` only if the relay has a port for streams.
        let can_be_wanted =
            self.server().is_some_and(|server| server.access.tcp.or(server.access.tls).is_some());
        is_likely && !self.is_reserved && !(self.is_displaced && can_be_wanted)
    }

    /// Releases all allocations.
    pub(crate) fn end_all(&mut self, now: Instant, env: &mut Env) {
        for client in self.clients.values_mut() {
            client.end(env, now);
        }
        self.dial.cancel(env);
        (self.retry, self.review, self.replace_at, self.asked_at) = (None, None, None, None);
        self.retiring.clear();
        self.recovery = Recovery::default();
        self.take_news(now, env);
        for id in self.ids().collect::<Vec<AllocationId>>() {
            self.lost(id);
        }
        self.news.push_back(News::Candidates);
    }

    /// The network has changed: the server tells whether the allocation is still this node's.
    pub(crate) fn probe(&mut self, now: Instant, env: &mut Env) {
        if self.udp == Udp::Blocked {
            self.udp = Udp::Unknown;
            if self.is_home() {
                // Without a new verdict the node would give up its allocation, and no peer could reach it.
                self.await_udp(now);
            }
        }
        self.probe_allocations(now, env);
    }

    /// Asks whether the relay still has the allocations.
    pub(crate) fn probe_allocations(&mut self, now: Instant, env: &mut Env) {
        for client in self.clients.values_mut() {
            client.probe(env, now);
        }
    }

    /// The NAT has given this node another mapping: allocations that something depends on are to follow. The server's
    /// challenge to the new one is known from the observation.
    pub(crate) fn follow(&mut self, now: Instant, cx: &mut Context<'_>, is_relayed: bool) {
        let is_needed = is_relayed || self.is_likely(cx.network);
        for client in self.clients.values_mut() {
            let challenged = (cx.challenged)(client.access().server);
            client.moved(cx.env, now, challenged, is_needed);
        }
        self.settle();
    }

    /// A fresh credential of the same presence continues the allocation.
    pub(crate) fn renew(&mut self) {
        let Some(Server { access, .. }) = &self.server else { return };
        for client in self.clients.values_mut() {
            if client.is_of(access) {
                client.renew(&access.username, &access.password);
            }
        }
    }

    fn find(&self, socket: Socket, source: SocketAddr) -> Vec<AllocationId> {
        let is_its = |client: &&Client| client.access().socket == socket && client.access().server == source;
        self.clients.values().filter(is_its).map(|client| client.id).collect()
    }

    /// The content of ChannelData, and its pair, if a relay of this node has sent it.
    pub(crate) fn read_channel<'a>(
        &self,
        socket: Socket,
        source: SocketAddr,
        frame: &'a [u8],
    ) -> Option<(CandidatePair, &'a [u8])> {
        self.find(socket, source).into_iter().find_map(|id| {
            // A newer allocation numbers its channels from the start again.
            let client = self.clients.get(&id).filter(|client| !client.is_ending())?;
            let (remote, data) = client.read_channel(frame)?;
            Some((CandidatePair { base: Base::Relay(id), remote }, data))
        })
    }

    /// Takes a relay's response or indication, and returns the peer's data in it, with its pair. Messages from other senders are
    /// ignored.
    pub(crate) fn handle<'a>(
        &mut self,
        now: Instant,
        env: &mut Env,
        (socket, source): (Socket, SocketAddr),
        datagram: &Datagram<'a>,
    ) -> Option<(CandidatePair, &'a [u8])> {
        for id in self.find(socket, source) {
            let Some(client) = self.clients.get_mut(&id) else { continue };
            if datagram.method() == Some(Method::Turn) {
                if client.handle(env, now, datagram) {
                    self.take_news(now, env);
                    return None;
                }
            } else if let Some((remote, data)) = datagram.data().filter(|(to, _)| client.reaches_to(*to)) {
                return Some((CandidatePair { base: Base::Relay(id), remote: addr::unmap(remote) }, data));
            }
        }
        env.counters.unsolicited += 1;
        None
    }

    /// Sends a check, or the answer to one. An allocation that is gone carries nothing: the pair dies of silence.
    pub(crate) fn send(
        &mut self,
        now: Instant,
        env: &mut Env,
        id: AllocationId,
        to: SocketAddr,
        payload: &[u8],
    ) {
        if let Some(client) = self.clients.get_mut(&id) {
            client.send(env, now, to, payload);
        }
    }

    /// Lets addresses of a peer in.
    pub(crate) fn permit(&mut self, now: Instant, env: &mut Env, id: AllocationId, remotes: &[SocketAddr]) {
        if let Some(client) = self.clients.get_mut(&id) {
            client.permit(env, now, remotes);
        }
    }

    /// Has a channel made for a pair that will carry data, if it goes through an allocation.
    pub(crate) fn bind(&mut self, now: Instant, env: &mut Env, pair: CandidatePair) {
        if let Base::Relay(id) = pair.base
            && let Some(client) = self.clients.get_mut(&id)
        {
            client.bind(env, now, pair.remote);
        }
    }

    /// Takes the clients' changes, and drops the clients that have ended.
    fn take_news(&mut self, now: Instant, env: &mut Env) {
        for id in self.ids().collect::<Vec<AllocationId>>() {
            while let Some(news) = self.clients.get_mut(&id).and_then(Client::poll_news) {
                let pair = |remote| CandidatePair { base: Base::Relay(id), remote };
                match news {
                    client::News::Granted => {
                        env.counters.allocations += 1;
                        self.asked_at = None;
                        self.is_port_suspect = false;
                        self.news.push_back(News::Granted(id));
                        if std::mem::take(&mut self.recovery.is_interrupted) {
                            self.news.push_back(News::Restored);
                        }
                    }
                    client::News::Followed => {
                        env.counters.allocations_moved += 1;
                        self.news.push_back(News::Moved(id));
                    }
                    client::News::Bound { remote } => {
                        let channel = self.channel(id, remote);
                        self.allocations.channels.insert(pair(remote));
                        self.news.push_back(News::Channel { pair: pair(remote), channel });
                    }
                    client::News::Forgotten { remote } => {
                        self.allocations.channels.remove(&pair(remote));
                        self.news.push_back(News::Channel { pair: pair(remote), channel: None });
                    }
                    client::News::Silent => self.fell_silent(now, id),
                    client::News::Recovered => self.recovered(env, id),
                    client::News::Over { retry } => self.ended(now, env, id, retry),
                }
            }
            if self.clients.get(&id).is_some_and(Client::is_over)
                && let Some(client) = self.clients.remove(&id)
                && let Socket::Stream(stream) = client.access().socket
            {
                env.push(Output::CloseStream { stream });
            }
        }
        self.settle();
    }

    /// An allocation has failed, and the relay may be asked again after `retry`.
    fn ended(&mut self, now: Instant, env: &mut Env, id: AllocationId, retry: Duration) {
        self.lost(id);
        self.is_displaced = !self.is_needed && self.clients.get(&id).is_some_and(Client::is_displaced);
        let is_rejected = self.clients.get(&id).is_some_and(Client::is_rejected);
        if self.is_needed && self.clients.get(&id).is_some_and(Client::was_granted) {
            self.recovery.hurry(now);
        }
        let delay = if self.fall_back_from_udp(id) { Duration::ZERO } else { retry };
        self.retry = Some(self.recovery.retry_at(now, delay, is_rejected));
        self.news.push_back(News::Candidates);
        let is_refused = self.clients.get(&id).is_some_and(Client::is_refused);
        // A refusal shows that the stream carries TURN.
        self.is_port_suspect &= !is_refused;
        if is_refused && self.is_home() && !self.has_allocation() {
            self.news.push_back(News::Refused);
        }

        // An allocation that was abandoned during an outage blocks the socket until it expires.
        if self.clients.get(&id).is_some_and(Client::is_socket_occupied) && !self.has_allocation() {
            self.open_streams(now, env);
        }
    }

    /// Updates the paths' view of the allocations.
    fn settle(&mut self) {
        let allocation = |client: &Client| Allocation {
            reaches: client.reaches(),
            is_mobile: client.is_mobile(),
            is_stream: client.is_stream(),
            is_retiring: self.retiring.contains_key(&client.id),
        };
        let granted = self.clients.values().filter(|client| client.is_granted());
        self.allocations.granted = granted.map(|client| (client.id, allocation(client))).collect();
    }

    fn channel(&self, id: AllocationId, remote: SocketAddr) -> Option<Channel> {
        let client = self.clients.get(&id)?;
        let Access { socket, server, .. } = *client.access();
        Some(Channel { socket, server, number: client.channel(remote)? })
    }

    /// An allocation is gone, and with it all channels.
    fn lost(&mut self, id: AllocationId) {
        let remotes = self.clients.get(&id).map(|client| client.remotes().collect()).unwrap_or_default();
        let remotes: Vec<SocketAddr> = remotes;
        for remote in remotes {
            let pair = CandidatePair { base: Base::Relay(id), remote };
            self.allocations.channels.remove(&pair);
            self.news.push_back(News::Channel { pair, channel: None });
        }
        self.settle();
        self.news.push_back(News::Lost(id));
    }

    /// The relayed addresses to offer: those of an allocation that is being replaced only while there are no others.
    pub(crate) fn candidates(&self) -> Vec<SocketAddr> {
        let outgoing = self.outgoing();
        let granted = || self.clients.values().filter(|client| client.is_granted());
        let lasting: Vec<SocketAddr> =
            granted().filter(|client| !outgoing.contains(&client.id)).flat_map(Client::relayed).collect();
        if lasting.is_empty() { granted().flat_map(Client::relayed).collect() } else { lasting }
    }
}

/// The addresses to which a relay may redirect this node: those at which its servers answer and relay. Addresses from which they
/// send dial-backs are excluded, because the main socket must send nothing there.
fn alternates(access: &StunAccess, servers: &[StunServer]) -> Vec<IpAddr> {
    let relays = access.relay.iter().map(|ip| ip.to_canonical());
    let known = relays.chain(servers.iter().map(|server| server.primary.ip()));
    let is_silent = |ip: &IpAddr| servers.iter().any(|server| server.alternate == Some(*ip));
    known.filter(|ip| !is_silent(ip)).take(MAX_ALTERNATES).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternate_servers_exclude_dial_back_addresses() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let server = |primary: &str, alternate: Option<&str>| StunServer {
            primary: primary.parse().unwrap(),
            alternate: alternate.map(ip),
            alternate_port: None,
        };
        let (plain, proving) = (server("20.0.0.1:3478", None), server("20.0.0.1:3478", Some("20.0.0.2")));
        for (relay, servers, expect) in [
            (vec![], vec![], vec![]),
            (vec![], vec![plain], vec!["20.0.0.1"]),
            (vec!["20.0.0.3"], vec![plain], vec!["20.0.0.3", "20.0.0.1"]),
            (vec!["::ffff:20.0.0.3"], vec![], vec!["20.0.0.3"]),
            // From there the server proves that the main socket can be reached.
            (vec!["20.0.0.2", "20.0.0.3"], vec![proving], vec!["20.0.0.3", "20.0.0.1"]),
            (vec!["20.0.0.9"; 100], vec![plain], vec!["20.0.0.9"; MAX_ALTERNATES]),
        ] {
            let access = StunAccess {
                servers: servers.clone(),
                username: String::new(),
                password: String::new(),
                relay: relay.iter().map(|text| ip(text)).collect(),
                tcp: None,
                tls: None,
                ..StunAccess::default()
            };
            let expect: Vec<IpAddr> = expect.into_iter().map(ip).collect();
            assert_eq!(alternates(&access, &servers), expect, "{relay:?}");
        }
    }
}
