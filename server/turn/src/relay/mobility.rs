//! TURN mobility (RFC 8016), which lets a client keep its allocation when its address changes.
//!
//! A client opts in by including an empty MOBILITY-TICKET in its Allocate request and receives a
//! ticket in the response. When its NAT assigns a new port or it switches networks, it sends a
//! Refresh request with the ticket from the new address, and the allocation moves there. The
//! relayed addresses, permissions and channels are unchanged, so peers do not notice.
//!
//! A ticket identifies the allocation by its shard and key. It also contains 64 random bits known
//! only to the server and this client. Each ticket can be used once, and the response contains the
//! next one. A ticket is not a substitute for credentials. The request must be signed by the user
//! who created the allocation, using a nonce that was sent to the new address. After the move, the
//! old address is treated like any unknown source.
//!
//! If the client retransmits the request because the response was lost, the allocation has already
//! moved. The request is then handled as an ordinary Refresh, and the response contains the current
//! ticket.
//!
//! The new address may belong to a different shard. In that case, the new shard sends a [`Follow`]
//! message to the shard named in the ticket and keeps no state while it waits. The old shard either
//! hands over the allocation and its sockets or returns an error. If a message between the shards
//! is dropped, the allocation may be lost, in which case the client has to create a new one.
//!
//! An allocation can also move to or from a TCP or TLS connection. It is still deleted when its
//! connection closes, so the client must keep the old connection open until the move is complete.

use std::fmt;
use std::time::Instant;

use data_encoding::BASE64URL_NOPAD;
use meetpoint_stun::Writer;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::Rng;
use subtle::ConstantTimeEq;

use crate::attr;
use crate::auth::Refusal;
use crate::config::Transport;
use crate::five_tuple::FiveTuple;
use crate::io::Output;
use crate::message::{Class, Message, REFRESH, TransactionId};
use crate::nonce::Origin;
use crate::refusals::RefusalReason;
use crate::relay::allocation::Allocation;
use crate::relay::port_pool::PortLease;
use crate::relay::ports::Port;
use crate::relay::quota::Denial;
use crate::relay::request::{Refresh, Refresher, refresh_response};
use crate::relay::shard_messages::{Message as ToShard, ShardMessage};
use crate::relay::slab::Key;
use crate::relay::table::AllocationTable;
use crate::relay::{AllocationId, RelayId};
use crate::response::{Request, TurnError, protect};
use crate::server::StunServer;
use crate::shared::ShardId;

/// Length of the part of a ticket that names the allocation.
const NAME_LEN: usize = 8;
/// Length of the random part. An attacker would have to sign each guess as the allocation's user, and each gets a response.
const SECRET_LEN: usize = 8;
/// Length of a ticket on the wire: base64 without padding. RFC 8016 allows any bytes, but some clients (coturn's) treat a
/// ticket as text.
const TICKET_LEN: usize = 22;

/// The random part of an allocation's next ticket.
#[derive(Clone, Copy)]
pub(crate) struct MobilitySecret([u8; SECRET_LEN]);

impl MobilitySecret {
    fn random(random: &mut ChaCha20Rng) -> Self {
        let mut secret = [0; SECRET_LEN];
        random.fill_bytes(&mut secret);
        Self(secret)
    }

    /// The secret for an Allocate that asks for a ticket.
    pub(super) fn requested(
        message: &Message<'_>,
        random: &mut ChaCha20Rng,
    ) -> Result<Option<Self>, TurnError> {
        match message.attribute(attr::MOBILITY_TICKET) {
            None => Ok(None),
            Some([]) => Ok(Some(Self::random(random))),
            Some(_) => Err(TurnError::BadRequest),
        }
    }
}

/// A mobility ticket. It names an allocation, and proves that its bearer was given the ticket.
#[derive(Clone, Copy)]
struct Ticket {
    allocation: AllocationId,
    secret: MobilitySecret,
}

impl Ticket {
    fn read(text: &[u8]) -> Option<Self> {
        let mut value = [0; NAME_LEN + SECRET_LEN];
        let is_whole = text.len() == TICKET_LEN && BASE64URL_NOPAD.decode_mut(text, &mut value).is_ok();
        let (name, secret) = value.split_first_chunk::<NAME_LEN>().filter(|_| is_whole)?;
        let allocation = AllocationId::from_number(u64::from_be_bytes(*name));
        Some(Self { allocation, secret: MobilitySecret(secret.try_into().ok()?) })
    }

    fn write(self) -> [u8; TICKET_LEN] {
        let mut value = [0; NAME_LEN + SECRET_LEN];
        value[..NAME_LEN].copy_from_slice(&self.allocation.number().to_be_bytes());
        value[NAME_LEN..].copy_from_slice(&self.secret.0);
        let mut text = [0; TICKET_LEN];
        BASE64URL_NOPAD.encode_mut(&value, &mut text);
        text
    }
}

/// The parts of a Refresh with a ticket that are needed to move the allocation and respond.
#[derive(Clone, Copy)]
pub(crate) struct TicketRequest {
    /// The client's new 5-tuple.
    tuple: FiveTuple,
    transport: Transport,
    ticket: Ticket,
    transaction_id: TransactionId,
    has_fingerprint: bool,
}

/// The shard at which a ticket's allocation is.
pub(super) enum TicketLocation {
    /// At this shard. The allocation has moved to the client's new address.
    Here(Key),
    /// At another shard, which has to be asked.
    AtShard(ShardId, TicketRequest),
}

/// One shard asks another for the allocation of a client that has come to it.
pub(crate) struct Follow {
    pub(super) by: ShardId,
    pub(super) bearer: TicketRequest,
    pub(super) refresh: Refresh,
    pub(super) refresher: Refresher,
}

/// An allocation with the first of its sockets. A second socket follows.
pub(crate) struct Moved {
    follow: Follow,
    allocation: Allocation,
    lease: PortLease,
}

impl StunServer {
    /// Another shard asks for an allocation.
    pub(super) fn follow_from_shard(&mut self, now: Instant, follow: Box<Follow>) {
        let Some(relay) = &mut self.relay else { return };
        let shard = follow.by;
        if let Err((follow, denial)) = relay.hand_over_allocation(now, follow) {
            if let Denial::Quota(quota) = denial {
                let requester = follow.refresher.credential.requester(follow.bearer.tuple.client);
                self.refusals.record(now, RefusalReason::Quota(quota), requester, None);
                self.counters.relay.refused.count(quota);
            }
            self.push(Output::ToShard { shard, message: ShardMessage(ToShard::Stayed { follow, denial }) });
        }
    }

    /// Handles another shard's refusal to hand over an allocation: the client gets an error response. If the allocation is here
    /// already, the request was repeated and there is nothing to do.
    pub(super) fn stayed(&mut self, now: Instant, follow: &Follow, denial: Denial) {
        let TicketRequest { tuple, transport, transaction_id, has_fingerprint, .. } = follow.bearer;
        if self.relay.as_ref().is_some_and(|relay| relay.find(&tuple).is_some()) {
            return;
        }
        let mut writer = Writer::new(Class::Error, REFRESH, transaction_id);
        let (code, key) = match denial {
            Denial::Expired => (Refusal::Unauthenticated.code(), None),
            Denial::Error(error) => (error.code(), Some(follow.refresher.credential.key())),
            Denial::Peer(..) => (TurnError::Forbidden.code(), Some(follow.refresher.credential.key())),
            Denial::Quota(quota) => (quota.error().code(), Some(follow.refresher.credential.key())),
        };
        writer.error_code(code);
        if key.is_none() {
            let origin = Origin { is_stream: transport.is_stream(), ..Origin::of_datagram(tuple.client) };
            self.auth.write_challenge(&mut writer, None, origin, self.unix_s(now).unwrap_or_default());
        }
        protect(&mut writer, key, has_fingerprint);
        self.counters.errors.count(code);
        self.transmit(tuple, writer.finish());
    }

    /// Takes an allocation of another shard, and responds to its client.
    pub(super) fn take_in(&mut self, now: Instant, moved: Moved) -> Option<RelayId> {
        let Moved { follow: Follow { bearer, refresh, refresher, .. }, mut allocation, lease } = moved;
        let relay = self.relay.as_mut()?;
        if relay.find(&bearer.tuple).is_some() {
            return None;
        }
        allocation.tuple = bearer.tuple;
        allocation.transport = bearer.transport;
        allocation.mobility = Some(MobilitySecret::random(&mut self.random));
        let key = relay.insert(allocation);
        let id = relay.take_in_port(key, lease)?;
        let credential = refresher.credential;
        let signing_key = credential.key().clone();
        let refreshed = relay.apply_refresh(now, key, refresh, credential, &mut self.counters.relay.ended);
        let mut writer = match refreshed {
            Ok(granted) => {
                self.counters.relay.refresh += 1;
                let mut writer = refresh_response(bearer.transaction_id, granted);
                relay.write_ticket(&mut writer, key);
                writer
            }
            Err(error) => {
                self.counters.errors.count(error.code());
                let mut writer = Writer::new(Class::Error, REFRESH, bearer.transaction_id);
                writer.error_code(error.code());
                writer
            }
        };
        protect(&mut writer, Some(&signing_key), bearer.has_fingerprint);
        self.transmit(bearer.tuple, writer.finish());
        Some(id)
    }
}

impl AllocationTable {
    /// Adds the allocation's ticket to a response, if its client asked for one.
    pub(super) fn write_ticket(&self, writer: &mut Writer, key: Key) {
        if let Some(secret) = self.slab.get(key).and_then(|allocation| allocation.mobility) {
            let ticket = Ticket { allocation: AllocationId::of(self.shard, key), secret };
            writer.attribute(attr::MOBILITY_TICKET, &ticket.write());
        }
    }

    /// A client without an allocation sends a ticket: moves that ticket's allocation to it.
    pub(super) fn follow(
        &mut self,
        request: &Request<'_>,
        refresher: &Refresher,
        ticket: &[u8],
        random: &mut ChaCha20Rng,
    ) -> Result<TicketLocation, Denial> {
        let ticket = Ticket::read(ticket).ok_or(TurnError::BadRequest)?;
        let shard = ticket.allocation.shard();
        if shard != self.shard {
            let bearer = TicketRequest {
                tuple: request.tuple,
                transport: request.listener.transport,
                ticket,
                transaction_id: request.message.transaction_id(),
                has_fingerprint: request.message.has_fingerprint(),
            };
            let exists = shard.0 < self.shared.shards();
            return exists
                .then_some(TicketLocation::AtShard(shard, bearer))
                .ok_or(TurnError::AllocationMismatch.into());
        }
        let key = self.leaving(request.now, ticket, &request.tuple, refresher)?;
        self.relocate(key, request.tuple);
        if let Some(allocation) = self.slab.get_mut(key) {
            allocation.transport = request.listener.transport;
            allocation.mobility = Some(MobilitySecret::random(random));
        }
        Ok(TicketLocation::Here(key))
    }

    /// Returns the ticket's allocation if this user may move it to this 5-tuple, and charges it to the new
    /// source's quota.
    fn leaving(
        &mut self,
        now: Instant,
        ticket: Ticket,
        tuple: &FiveTuple,
        refresher: &Refresher,
    ) -> Result<Key, Denial> {
        let key = ticket.allocation.key();
        let allocation = self.slab.get_mut(key).ok_or(TurnError::AllocationMismatch)?;
        if allocation.opening.is_some() || allocation.expires <= now {
            return Err(TurnError::AllocationMismatch.into());
        }
        let secret = allocation.mobility.ok_or(TurnError::MobilityForbidden)?;
        if !bool::from(secret.0.ct_eq(&ticket.secret.0)) {
            return Err(TurnError::AllocationMismatch.into());
        }
        if allocation.credential.user() != refresher.credential.user() {
            return Err(TurnError::WrongCredentials.into());
        }
        if !refresher.is_in_time(allocation, &self.limits) {
            return Err(Denial::Expired);
        }
        allocation.move_quota(tuple.client, &self.limits)?;
        Ok(key)
    }

    /// Gives an allocation to the shard that its client has reached. If that is denied, the request is returned.
    fn hand_over_allocation(
        &mut self,
        now: Instant,
        follow: Box<Follow>,
    ) -> Result<(), (Box<Follow>, Denial)> {
        let TicketRequest { ticket, tuple, .. } = follow.bearer;
        let key = match self.leaving(now, ticket, &tuple, &follow.refresher) {
            Ok(key) => key,
            Err(denial) => return Err((follow, denial)),
        };
        let Some((allocation, ports)) = self.detach(key) else {
            return Err((follow, TurnError::AllocationMismatch.into()));
        };
        let to = follow.by;
        let mut ports = ports.into_iter();
        let Some((id, lease)) = ports.next() else { return Ok(()) };
        lease.hand_to(to);
        let moved = Moved { follow: *follow, allocation, lease };
        self.hand_over(id, to, ShardMessage(ToShard::Moved(Box::new(moved))));
        for (id, lease) in ports {
            lease.hand_to(to);
            self.hand_over(id, to, ShardMessage(ToShard::MovedToo { tuple, lease }));
        }
        Ok(())
    }

    /// Takes the second socket of an allocation that has come from another shard.
    pub(super) fn take_in_second(&mut self, tuple: FiveTuple, lease: PortLease) -> Option<RelayId> {
        let key = self.find(&tuple)?;
        self.take_in_port(key, lease)
    }

    fn take_in_port(&mut self, key: Key, lease: PortLease) -> Option<RelayId> {
        let family = lease.family();
        let allocation = self.slab.get_mut(key)?;
        if allocation.sockets[family.index()].is_some() {
            return None;
        }
        let id = self.ports.insert(Port { lease, owner: Some(key), is_open: true });
        allocation.sockets[family.index()] = Some(id);
        Some(id)
    }
}

impl PartialEq for Follow {
    fn eq(&self, other: &Self) -> bool {
        let of = |follow: &Self| (follow.by, follow.bearer.tuple, follow.bearer.transaction_id);
        of(self) == of(other)
    }
}

impl Eq for Follow {}

impl fmt::Debug for Follow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Follow({:?})", self.bearer.tuple)
    }
}

impl PartialEq for Moved {
    fn eq(&self, other: &Self) -> bool {
        self.follow == other.follow && self.lease == other.lease
    }
}

impl Eq for Moved {}

impl fmt::Debug for Moved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Moved({:?}, {:?})", self.follow, self.lease)
    }
}
