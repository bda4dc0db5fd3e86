//! The Allocate request (RFC 8656, section 7.2).

use std::net::SocketAddr;
use std::time::Instant;

use meetpoint_stun::Writer;
use rand_chacha::ChaCha20Rng;

use crate::attr;
use crate::auth::Credential;
use crate::holder::Holder;
use crate::io::Output;
use crate::message::{ALLOCATE, Class, Message};
use crate::relay::allocation::{Allocation, NewAllocation};
use crate::relay::mobility::MobilitySecret;
use crate::relay::opening::{Opening, WantedPorts};
use crate::relay::port_pool::Parity;
use crate::relay::quota::Denial;
use crate::relay::request::{Outcome, read_family, read_lifetime};
use crate::relay::shard_messages::{Message as ToShard, ShardMessage};
use crate::relay::slab::Key;
use crate::relay::table::AllocationTable;
use crate::relay::{DEFAULT_LIFETIME, Family, MAX_LIFETIME, Quota, QuotaRefusal, RelayId};
use crate::response::{Request, TurnError, protect};
use crate::server::StunServer;
use crate::shared::ShardId;

/// UDP's protocol number, the only transport towards peers (RFC 8656, section 18.8).
const UDP: u8 = 17;
/// The reserve bit of EVEN-PORT (RFC 8656, section 18.7).
const RESERVE: u8 = 0x80;

impl StunServer {
    /// A relay socket is open. If its allocation has all of its sockets now, the Allocate gets its response.
    pub(crate) fn relay_opened(&mut self, now: Instant, id: RelayId) {
        let Some(relay) = &mut self.relay else { return };
        if let Some(key) = relay.opened(now, id, &mut self.random) {
            self.answer_allocate(key);
        }
    }

    /// A relay socket could not be opened. If there is no other port to try, the Allocate is refused.
    pub(crate) fn relay_failed(&mut self, now: Instant, id: RelayId, is_port_taken: bool) {
        let Some(relay) = &mut self.relay else { return };
        let refused = relay.failed(now, id, is_port_taken, &mut self.random);
        self.refuse_for_ports(refused);
    }

    /// No file descriptor was left for a relay socket. If no allocation can be evicted, the Allocate is refused.
    pub(crate) fn out_of_descriptors(&mut self, now: Instant, id: RelayId) {
        let refused = self.relay.as_mut().and_then(|relay| relay.out_of_descriptors(now, id));
        self.refuse_for_ports(refused);
    }

    /// Goes on opening sockets for an allocation.
    pub(crate) fn open_sockets(&mut self, now: Instant, key: Key) {
        let Some(relay) = &mut self.relay else { return };
        let refused = relay.try_again(now, key, &mut self.random);
        self.refuse_for_ports(refused);
    }

    fn refuse_for_ports(&mut self, refused: Option<Allocation>) {
        if let Some(allocation) = refused {
            self.refused(Quota::Ports, allocation.credential.user(), allocation.tuple.client);
            self.refuse_allocate(&allocation, Quota::Ports.error());
        }
    }

    /// Counts a request that a quota does not allow, and remembers its user and source.
    pub(super) fn refused(&mut self, quota: Quota, user: &str, source: SocketAddr) {
        self.counters.relay.refused.count(quota);
        self.last_refusal = Some(QuotaRefusal { quota, user: user.to_owned(), source });
    }

    /// Sends the response to an Allocate that waited for its sockets.
    pub(crate) fn answer_allocate(&mut self, key: Key) {
        let Some(relay) = &self.relay else { return };
        let (Some(mut writer), Some(allocation)) = (relay.allocate_response(key), relay.slab.get(key)) else {
            return;
        };
        self.counters.relay.allocate += 1;
        protect(&mut writer, Some(allocation.credential.key()), allocation.has_fingerprint);
        let (tuple, holder) = (allocation.tuple, allocation.holder);
        let relayed = relay.relayed_addresses(allocation);
        self.transmit(tuple, writer.finish());
        if let Holder::Node(presence) = holder {
            self.push(Output::Allocated { presence, relayed });
        }
    }

    /// Sends an error response to an Allocate that waited for its sockets.
    pub(crate) fn refuse_allocate(&mut self, allocation: &Allocation, error: TurnError) {
        let mut writer = Writer::new(Class::Error, ALLOCATE, allocation.transaction_id);
        writer.error_code(error.code());
        protect(&mut writer, Some(allocation.credential.key()), allocation.has_fingerprint);
        self.counters.errors.count(error.code());
        self.counters.errors_by_method.allocate.count(error.code());
        self.transmit(allocation.tuple, writer.finish());
    }
}

/// The ports that an Allocate requests.
enum Requested {
    NewPorts { wanted: WantedPorts, address_error: Option<(Family, TurnError)> },
    ReservedPort([u8; 8]),
}

/// The shard at which a reserved port is: this one or another.
enum Reserved {
    Here(RelayId),
    AtShard(ShardId),
}

impl AllocationTable {
    /// Makes an allocation. The response follows when its sockets are open.
    pub(super) fn allocate(
        &mut self,
        request: &Request<'_>,
        credential: Credential,
        random: &mut ChaCha20Rng,
    ) -> Result<Outcome, Denial> {
        let message = &request.message;
        if let Some(key) = self.find(&request.tuple) {
            return Ok(self.allocate_again(key, message, &credential)?);
        }
        let lifetime = read_lifetime(message)?.unwrap_or(DEFAULT_LIFETIME);
        let mobility = MobilitySecret::requested(message, request.listener.transport, random)?;
        let requested = self.read_allocate(message)?;
        let holder = Holder::of(credential.user())
            .filter(|holder| !self.is_removed(*holder))
            .ok_or(TurnError::Forbidden)?;
        let reserved = match requested {
            Requested::ReservedPort(token) => Some(self.find_reserved(token, credential.user())?),
            Requested::NewPorts { .. } => None,
        };
        let share = self.take_share(request, credential.named_user())?;
        let new = NewAllocation {
            tuple: request.tuple,
            transport: request.listener.transport,
            credential,
            holder,
            created: request.now,
            transaction_id: message.transaction_id(),
            has_fingerprint: message.has_fingerprint(),
            lifetime_s: lifetime.clamp(DEFAULT_LIFETIME, MAX_LIFETIME).as_secs() as u32,
            mobility,
        };
        let mut allocation = Allocation::new(new, share, Self::opening_ends(request.now));
        match (requested, reserved) {
            (Requested::NewPorts { wanted, address_error }, _) => {
                allocation.address_error = address_error;
                let key = self.insert(allocation);
                if let Err(quota) = self.open(request.now, key, wanted, random) {
                    self.remove(key);
                    return Err(quota.into());
                }
                Ok(Outcome::Later)
            }
            (Requested::ReservedPort(token), Some(Reserved::Here(socket))) => {
                let key = self.insert(allocation);
                self.redeem(token, socket, key);
                self.activate(request.now, key);
                Ok(self.allocate_response(key).map_or(Outcome::Later, Outcome::Response))
            }
            (Requested::ReservedPort(token), Some(Reserved::AtShard(shard))) => {
                let user = allocation.credential.user().into();
                allocation.opening = Some(Opening::Claim);
                let claim = self.insert(allocation);
                let message = ToShard::Claim { by: self.shard, claim, token, user };
                Ok(Outcome::AskShard(shard, ShardMessage(message)))
            }
            (Requested::ReservedPort(_), None) => Err(TurnError::InsufficientCapacity.into()),
        }
    }

    /// Finds the port that was reserved under a token. If it is at another shard, only that shard knows whether it exists.
    fn find_reserved(&self, token: [u8; 8], user: &str) -> Result<Reserved, TurnError> {
        let shard = ShardId(token[0]);
        if shard == self.shard {
            let socket = self.reserved(token, user);
            return socket.map(Reserved::Here).ok_or(TurnError::InsufficientCapacity);
        }
        let exists = shard.0 < self.shared.shards();
        exists.then_some(Reserved::AtShard(shard)).ok_or(TurnError::InsufficientCapacity)
    }

    /// An Allocate at a 5-tuple that has an allocation. A retransmission gets the same response again, once there is one.
    /// Everything else is a mismatch.
    fn allocate_again(
        &self,
        key: Key,
        message: &Message<'_>,
        credential: &Credential,
    ) -> Result<Outcome, TurnError> {
        let allocation = self.slab.get(key).ok_or(TurnError::AllocationMismatch)?;
        let is_repeated = allocation.transaction_id == message.transaction_id()
            && allocation.credential.user() == credential.user();
        if !is_repeated {
            return Err(TurnError::AllocationMismatch);
        }
        match self.allocate_response(key) {
            Some(response) if allocation.opening.is_none() => Ok(Outcome::Response(response)),
            _ => Ok(Outcome::Later),
        }
    }

    fn read_allocate(&self, message: &Message<'_>) -> Result<Requested, TurnError> {
        match message.attribute(attr::REQUESTED_TRANSPORT) {
            Some([UDP, _, _, _]) => {}
            Some([_, _, _, _]) => return Err(TurnError::UnsupportedTransport),
            _ => return Err(TurnError::BadRequest),
        }
        let family = message.attribute(attr::REQUESTED_ADDRESS_FAMILY);
        let additional = message.attribute(attr::ADDITIONAL_ADDRESS_FAMILY);
        let parity = match message.attribute(attr::EVEN_PORT) {
            None => Parity::Any,
            Some([flags]) if flags & RESERVE != 0 => Parity::EvenWithNext,
            Some([_]) => Parity::Even,
            Some(_) => return Err(TurnError::BadRequest),
        };
        if let Some(token) = message.attribute(attr::RESERVATION_TOKEN) {
            let is_alone = family.is_none() && additional.is_none() && parity == Parity::Any;
            let token = token.try_into().ok().filter(|_| is_alone);
            return token.map(Requested::ReservedPort).ok_or(TurnError::BadRequest);
        }
        match (family, additional) {
            (Some(_), Some(_)) => Err(TurnError::BadRequest),
            (None, Some(value)) => {
                // Only IPv6 can be requested in addition, and not together with a reserved port.
                let is_good = read_family(value)? == Some(Family::V6) && parity != Parity::EvenWithNext;
                if is_good { Ok(self.both_families(parity)) } else { Err(TurnError::BadRequest) }
            }
            (family, None) => {
                let family = family.map_or(Ok(Some(Family::V4)), read_family)?;
                let family = family
                    .filter(|family| self.ports.has(*family))
                    .ok_or(TurnError::AddressFamilyNotSupported)?;
                let families = Family::BOTH.map(|each| each == family);
                let wanted = WantedPorts { families, parity };
                Ok(Requested::NewPorts { wanted, address_error: None })
            }
        }
    }

    /// Both address families, or the one that the relay has and an error for the other.
    fn both_families(&self, parity: Parity) -> Requested {
        let families = Family::BOTH.map(|family| self.ports.has(family));
        let missing = Family::BOTH.into_iter().find(|family| !self.ports.has(*family));
        let address_error = missing.map(|family| (family, TurnError::AddressFamilyNotSupported));
        Requested::NewPorts { wanted: WantedPorts { families, parity }, address_error }
    }

    /// The success response to Allocate, without integrity and fingerprint.
    fn allocate_response(&self, key: Key) -> Option<Writer> {
        let allocation = self.slab.get(key)?;
        let mut writer = Writer::new(Class::Success, ALLOCATE, allocation.transaction_id);
        for id in allocation.sockets.into_iter().flatten() {
            writer.xor_address(attr::XOR_RELAYED_ADDRESS, self.ports.get(id)?.lease.seen());
        }
        if let Some((family, error)) = allocation.address_error {
            writer.address_error_code(family, error.code());
        }
        writer.attribute(attr::LIFETIME, &allocation.lifetime_s.to_be_bytes());
        if let Some(token) = allocation.reservation_token {
            writer.attribute(attr::RESERVATION_TOKEN, &token);
        }
        self.write_ticket(&mut writer, key);
        let client = allocation.tuple.client;
        let seen = SocketAddr::new(client.ip().to_canonical(), client.port());
        writer.xor_address(attr::XOR_MAPPED_ADDRESS, seen);
        Some(writer)
    }
}
