//! Dispatches TURN requests and handles Refresh, CreatePermission and ChannelBind.
//!
//! Requests have already been authenticated when they reach this module
//! ([`StunServer::authenticated`]).

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use meetpoint_stun::{Writer, read_xor_address};
use rand_chacha::ChaCha20Rng;

use crate::attr;
use crate::auth::{Credential, Login, LoginFault, Refusal};
use crate::io::Output;
use crate::message::{ALLOCATE, CHANNEL_BIND, CREATE_PERMISSION, Class, Message, REFRESH, TransactionId};
use crate::refusals::RefusalReason;
use crate::relay::allocation::Allocation;
use crate::relay::mobility::{Follow, TicketLocation};
use crate::relay::peers::Peer;
use crate::relay::quota::{Denial, Quota};
use crate::relay::shard_messages::{Message as ToShard, ShardMessage};
use crate::relay::shared_ports::RouteError;
use crate::relay::slab::Key;
use crate::relay::table::AllocationTable;
use crate::relay::{DEFAULT_LIFETIME, Family, MAX_LIFETIME, RelayLimits};
use crate::response::{Failure, MAX_UNKNOWN, Request, TurnError, protect, unknown_attributes};
use crate::server::StunServer;
use crate::shared::ShardId;

/// The channel numbers. RFC 8656, section 12 ends them at 0x4FFF, so that a client can use its socket for other protocols
/// too. RFC 5766, section 11 had them up to 0x7FFF, and clients in use, coturn's among them, still choose from all of
/// these. No other protocol uses the relay's own port, so all of them are accepted.
const CHANNELS: RangeInclusive<u16> = 0x4000..=0x7FFF;
/// The most peers in one CreatePermission: more than fit a usual datagram.
const MAX_PEERS: usize = 128;

/// True for the methods that the relay has.
pub(crate) const fn is_turn_request(method: u16) -> bool {
    matches!(method, ALLOCATE | REFRESH | CREATE_PERMISSION | CHANNEL_BIND)
}

/// The port in CreatePermission has no meaning (RFC 8656, section 10.1). Clients that do not know
/// the peer's port send 0, 1 or the discard port, 9.
const fn has_placeholder_port(peer: SocketAddr) -> bool {
    peer.port() <= 9
}

/// How an accepted request is answered.
pub(super) enum Outcome {
    Response(Writer),
    /// The response is sent when the sockets are open.
    Later,
    /// The response is sent when the other shard has handed over the port or the allocation.
    AskShard(ShardId, ShardMessage),
    /// The request must be handled again at this time.
    Postponed(Instant),
}

/// The credentials of a Refresh.
#[derive(Debug)]
pub(super) struct Refresher {
    pub(super) credential: Credential,
    /// For how long the credentials have been expired; `None` if they are valid.
    pub(super) expired_for: Option<Duration>,
}

impl StunServer {
    /// Rejects an Allocate request to a server that only provides STUN.
    pub(crate) fn reject_without_relay(&mut self, request: &Request<'_>) {
        if self.take_source(request, request.payer_without_nonce()) {
            self.counters.relay.refused.count(Quota::Disabled);
            self.refusals.record(request.now, RefusalReason::Quota(Quota::Disabled), request.sender(), None);
            self.fail(request, None, Failure::Turn(Quota::Disabled.error()));
        }
    }

    /// Handles a TURN request that was parsed from `bytes`.
    pub(crate) fn turn(&mut self, request: &Request<'_>, bytes: &[u8]) {
        let Some(login) = self.authenticated(request) else { return };
        let credential = login.credential();
        let unix_s = self.unix_s(request.now).unwrap_or_default();
        let of_guest = self.guests.refusal(&credential, unix_s);
        if let Some(error) = self.restrictions.refusal(&credential, unix_s).or(of_guest) {
            return self.deny(request, &login, error.into());
        }
        let Some(relay) = &mut self.relay else { return };
        let message = &request.message;
        let claims_allocation =
            message.method() == ALLOCATE || message.attribute(attr::MOBILITY_TICKET).is_some();
        if login.has_stream_nonce && claims_allocation && relay.has_allocation(credential.user()) {
            // This may be a replay by an attacker who has read the user's first request in transit.
            return self.fail(request, None, Failure::Refused(Refusal::StaleNonce));
        }
        let supports_dont_fragment = relay.supports_dont_fragment;
        let mut list = [0; MAX_UNKNOWN];
        let is_known = |kind| attr::is_known_in_turn(kind, supports_dont_fragment);
        let unknown = unknown_attributes(message, is_known, &mut list);
        if !unknown.is_empty() {
            let requester = credential.requester(request.source);
            self.refusals.record(request.now, RefusalReason::InvalidRequest, requester, None);
            return self.fail(request, Some(&login), Failure::UnknownAttributes(unknown));
        }
        let counters = &mut self.counters.relay;
        let (outcome, counter) = match message.method() {
            ALLOCATE => (relay.allocate(request, credential, &mut self.random), &mut counters.allocate),
            REFRESH => {
                let refresher = Refresher { credential, expired_for: login.expired_for };
                let outcome = relay.refresh(request, refresher, &mut counters.ended, &mut self.random);
                (outcome, &mut counters.refresh)
            }
            CREATE_PERMISSION => {
                (relay.create_permission(request, credential.user()), &mut counters.create_permission)
            }
            _ => (relay.channel_bind(request, credential.user()), &mut counters.channel_bind),
        };
        match outcome {
            Ok(Outcome::Later) => {}
            Ok(Outcome::Postponed(deadline)) => {
                if !self.postponed.push(deadline, request.tuple, bytes) {
                    self.deny(request, &login, Quota::SharedPorts.into());
                }
            }
            Ok(Outcome::AskShard(shard, message)) => self.push(Output::ToShard { shard, message }),
            Ok(Outcome::Response(mut writer)) => {
                *counter += 1;
                protect(&mut writer, Some(&login.key), message.has_fingerprint());
                self.transmit(request.tuple, writer.finish());
            }
            Err(denial) => self.deny(request, &login, denial),
        }
    }

    fn deny(&mut self, request: &Request<'_>, login: &Login<'_>, denial: Denial) {
        let peer = request.message.attribute(attr::XOR_PEER_ADDRESS);
        let peer = peer.and_then(|value| read_xor_address(value, request.message.transaction_id()));

        let (reason, peer, error) = match denial {
            Denial::Expired => {
                return self.fail(request, None, Failure::Refused(Refusal::BadLogin(LoginFault::Expired)));
            }
            Denial::Error(error) => (error.into(), peer, error),
            Denial::Peer(peer, rule) => (RefusalReason::Peer(rule), Some(peer), TurnError::Forbidden),
            Denial::Quota(quota) => {
                self.counters.relay.refused.count(quota);
                (RefusalReason::Quota(quota), peer, quota.error())
            }
        };

        self.refusals.record(request.now, reason, login.credential().requester(request.source), peer);
        self.fail(request, Some(login), Failure::Turn(error));
    }
}

impl Refresher {
    /// True if these credentials can refresh the allocation, as far as time is concerned. Valid credentials can, and for a
    /// while after their expiry those that it was made with.
    pub(super) fn is_in_time(&self, allocation: &Allocation, limits: &RelayLimits) -> bool {
        self.expired_for.is_none_or(|time| {
            time < limits.credential_grace && allocation.credential.is_same(&self.credential)
        })
    }
}

impl AllocationTable {
    /// Charges a node's request for a permission or a channel to its allocation. Returns `false` if
    /// the request must be charged to its source instead.
    pub(crate) fn take_request(&mut self, request: &Request<'_>) -> bool {
        if !matches!(request.message.method(), CREATE_PERMISSION | CHANNEL_BIND) {
            return false;
        }

        let now_ns = self.shared.nanos(request.now);
        let allocation = self.find(&request.tuple).and_then(|key| self.slab.get_mut(key));
        allocation.is_some_and(|allocation| allocation.take_request(now_ns))
    }

    /// The allocation that a request is about, if its user is the one who made it. Credentials with another expiry are the
    /// same user's (RFC 8656, section 5).
    fn allocation_of(&self, request: &Request<'_>, user: &str) -> Result<Key, TurnError> {
        let key = self.find(&request.tuple).ok_or(TurnError::AllocationMismatch)?;
        let allocation = self.slab.get(key).filter(|allocation| allocation.opening.is_none());
        let allocation = allocation.ok_or(TurnError::AllocationMismatch)?;
        if allocation.credential.user() == user { Ok(key) } else { Err(TurnError::WrongCredentials) }
    }

    /// Refresh (RFC 8656, section 8.2). With a mobility ticket from another 5-tuple the allocation moves there first
    /// (RFC 8016, section 3.2).
    fn refresh(
        &mut self,
        request: &Request<'_>,
        refresher: Refresher,
        ended: &mut u64,
        random: &mut ChaCha20Rng,
    ) -> Result<Outcome, Denial> {
        let message = &request.message;
        let refresh = Refresh::read(message)?;
        let ticket = message.attribute(attr::MOBILITY_TICKET);
        let key = match (self.find(&request.tuple), ticket) {
            (None, Some(ticket)) => match self.follow(request, &refresher, ticket, random)? {
                TicketLocation::Here(key) => key,
                TicketLocation::AtShard(shard, bearer) => {
                    let follow = Follow { bearer, refresh, refresher, by: self.shard };
                    let message = ShardMessage(ToShard::Follow(Box::new(follow)));
                    return Ok(Outcome::AskShard(shard, message));
                }
            },
            (_, _) => {
                let key = self.allocation_of(request, refresher.credential.user())?;
                let allocation = self.slab.get(key).ok_or(TurnError::AllocationMismatch)?;
                if !refresher.is_in_time(allocation, &self.limits) {
                    return Err(Denial::Expired);
                }
                key
            }
        };
        let granted = self.apply_refresh(request.now, key, refresh, refresher.credential, ended)?;
        let mut writer = refresh_response(message.transaction_id(), granted);
        if ticket.is_some() {
            self.write_ticket(&mut writer, key);
        }
        Ok(Outcome::Response(writer))
    }

    /// Extends an allocation, or ends it or one of its address families.
    pub(super) fn apply_refresh(
        &mut self,
        now: Instant,
        key: Key,
        refresh: Refresh,
        credential: Credential,
        ended: &mut u64,
    ) -> Result<Duration, TurnError> {
        let allocation = self.slab.get_mut(key).ok_or(TurnError::AllocationMismatch)?;
        let socket = match refresh.family {
            None => None,
            Some(family) => {
                let socket = family.and_then(|family| allocation.sockets[family.index()]);
                Some(socket.ok_or(TurnError::PeerFamilyMismatch)?)
            }
        };
        if !refresh.lifetime.is_zero() {
            let granted = refresh.lifetime.clamp(DEFAULT_LIFETIME, MAX_LIFETIME);
            allocation.expires = now + granted;
            allocation.credential = credential;
            self.reschedule(key);
            return Ok(granted);
        }
        // A dual-stack allocation can release one address family and keep the other.
        match socket.filter(|_| allocation.sockets.iter().all(Option::is_some)) {
            Some(socket) => {
                allocation.sockets = allocation.sockets.map(|id| id.filter(|id| *id != socket));
                self.stop_offloads(key);
                self.close(socket);
                self.update_idle(key);
            }
            None => *ended += u64::from(self.remove(key).is_some()),
        }
        Ok(Duration::ZERO)
    }

    /// CreatePermission (RFC 8656, section 10.2): for all of its peers or for none.
    fn create_permission(&mut self, request: &Request<'_>, user: &str) -> Result<Outcome, Denial> {
        let message = &request.message;
        let key = self.allocation_of(request, user)?;
        let mut peers = Vec::new();
        for attribute in message.attributes().filter(|a| a.kind == attr::XOR_PEER_ADDRESS) {
            let peer = read_xor_address(attribute.value, message.transaction_id());
            let peer = peer.ok_or(TurnError::BadRequest)?;
            let ip = self.permitted(request.now, key, peer)?;
            if peers.len() == MAX_PEERS {
                return Err(TurnError::InsufficientCapacity.into());
            }
            if let Some(deadline) = self.request_route(request.now, key, peer)? {
                return Ok(Outcome::Postponed(deadline));
            }
            peers.push(ip);
        }
        if peers.is_empty() {
            return Err(TurnError::BadRequest.into());
        }
        peers.sort_unstable();
        peers.dedup();
        let allocation = self.slab.get_mut(key).ok_or(TurnError::AllocationMismatch)?;
        allocation.permit(request.now, &peers, &self.limits)?;
        self.reschedule(key);
        Ok(Outcome::Response(Writer::new(Class::Success, CREATE_PERMISSION, message.transaction_id())))
    }

    /// The IP address to permit for a peer. A permission is for all ports of an address (RFC 8656, section 9), so the port
    /// matters only where some ports are allowed and others are not, which is at this machine. There a permission is refused
    /// if the client names a port that it can't send to, and has none for the address yet: so it learns why nothing would
    /// arrive. A permission that exists is renewed whatever the port.
    fn permitted(&self, now: Instant, key: Key, peer: SocketAddr) -> Result<IpAddr, Denial> {
        let allocation = self.with_family(key, peer)?;
        let ip = peer.ip();
        let is_allowed = self.rules.judge(allocation.holder, peer) != Peer::Forbidden
            || (self.rules.has_peers(ip) && (has_placeholder_port(peer) || allocation.permits(now, ip)));
        if is_allowed { Ok(ip) } else { Err(Denial::Peer(peer, self.rules.restriction(peer))) }
    }

    /// ChannelBind (RFC 8656, section 12.2), which also installs a permission.
    fn channel_bind(&mut self, request: &Request<'_>, user: &str) -> Result<Outcome, Denial> {
        let message = &request.message;
        let key = self.allocation_of(request, user)?;
        let number = match message.attribute(attr::CHANNEL_NUMBER) {
            Some([high, low, _, _]) => u16::from_be_bytes([*high, *low]),
            _ => return Err(TurnError::BadRequest.into()),
        };
        let peer = message.attribute(attr::XOR_PEER_ADDRESS);
        let peer = peer.and_then(|value| read_xor_address(value, message.transaction_id()));
        let peer = peer.filter(|_| CHANNELS.contains(&number)).ok_or(TurnError::BadRequest)?;
        let holder = self.with_family(key, peer)?.holder;
        if peer.port() == 0 {
            return Err(TurnError::BadRequest.into());
        }
        if self.rules.judge(holder, peer) == Peer::Forbidden {
            return Err(Denial::Peer(peer, self.rules.restriction(peer)));
        }
        if let Some(deadline) = self.request_route(request.now, key, peer)? {
            return Ok(Outcome::Postponed(deadline));
        }

        let allocation = self.slab.get_mut(key).ok_or(TurnError::AllocationMismatch)?;
        let old_peer = allocation.peer_of(request.now, number);
        allocation.bind(request.now, number, peer, &self.limits)?;
        if old_peer != Some(peer) {
            for rebound in old_peer.into_iter().chain([peer]) {
                self.stop_offload_to(key, rebound);
            }
        }

        self.reschedule(key);
        Ok(Outcome::Response(Writer::new(Class::Success, CHANNEL_BIND, message.transaction_id())))
    }

    /// Requests a route to `peer` if the allocation uses a shared port. Returns a deadline if the
    /// request must be postponed.
    fn request_route(&self, now: Instant, key: Key, peer: SocketAddr) -> Result<Option<Instant>, Denial> {
        let allocation = self.with_family(key, peer)?;
        let port = allocation.sockets[Family::of(peer.ip()).index()].and_then(|id| self.ports.get(id));
        let Some(tenancy) = port.and_then(|port| port.lease.tenancy.as_ref()) else { return Ok(None) };
        if has_placeholder_port(peer) {
            return Ok(None);
        }

        match tenancy.request(now, peer, self.rules.is_relayed(allocation.holder, peer)) {
            Ok(()) | Err(RouteError::NoRoute) => Ok(None),
            Err(RouteError::Contested(deadline)) => Ok(Some(deadline)),
            // Some ICE agents refresh all permissions in one request, including unused ones. An
            // error would end a call that works.
            Err(RouteError::Limit(_)) if allocation.permits(now, peer.ip()) && tenancy.uses_ice() => Ok(None),
            Err(RouteError::Limit(quota)) => Err(quota.into()),
        }
    }

    /// The allocation, if it has a relayed address of the peer's family.
    fn with_family(&self, key: Key, peer: SocketAddr) -> Result<&Allocation, TurnError> {
        let allocation = self.slab.get(key).ok_or(TurnError::AllocationMismatch)?;
        let socket = allocation.sockets[Family::of(peer.ip()).index()];
        socket.map(|_| allocation).ok_or(TurnError::PeerFamilyMismatch)
    }
}

/// The parameters of a Refresh request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Refresh {
    lifetime: Duration,
    /// The address family that the request names, if any. The inner `None` is a family that does not exist.
    family: Option<Option<Family>>,
}

impl Refresh {
    fn read(message: &Message<'_>) -> Result<Self, TurnError> {
        let lifetime = read_lifetime(message)?.unwrap_or(DEFAULT_LIFETIME);
        let family = message.attribute(attr::REQUESTED_ADDRESS_FAMILY).map(read_family).transpose()?;
        Ok(Self { lifetime, family })
    }
}

/// The success response to Refresh, without integrity and fingerprint.
pub(super) fn refresh_response(id: TransactionId, granted: Duration) -> Writer {
    let mut writer = Writer::new(Class::Success, REFRESH, id);
    writer.attribute(attr::LIFETIME, &(granted.as_secs() as u32).to_be_bytes());
    writer
}

pub(super) fn read_lifetime(message: &Message<'_>) -> Result<Option<Duration>, TurnError> {
    let Some(value) = message.attribute(attr::LIFETIME) else { return Ok(None) };
    let seconds = value.try_into().map_err(|_| TurnError::BadRequest)?;
    Ok(Some(Duration::from_secs(u32::from_be_bytes(seconds).into())))
}

/// An address family, or `None` if the number stands for none.
pub(super) fn read_family(value: &[u8]) -> Result<Option<Family>, TurnError> {
    match value {
        [number, _, _, _] => Ok(Family::from_number(*number)),
        _ => Err(TurnError::BadRequest),
    }
}
