//! Handles the TURN Allocate request (RFC 8656, section 7.2).
//!
//! The request is validated and counted against the quotas, and the allocation is inserted into the
//! table. The response is usually deferred until the I/O layer has opened the relay sockets or
//! another shard has handed over a reserved port. If the port is already reserved on this shard
//! (worker thread), the response is sent immediately.

use std::net::SocketAddr;
use std::time::Instant;

use meetpoint_stun::Writer;
use rand_chacha::ChaCha20Rng;

use crate::attr;
use crate::auth::Credential;
use crate::holder::Holder;
use crate::io::Output;
use crate::message::{ALLOCATE, Class, Message};
use crate::refusals::RefusalReason;
use crate::relay::allocation::{Allocation, NewAllocation};
use crate::relay::mobility::MobilitySecret;
use crate::relay::opening::{Opening, WantedPorts};
use crate::relay::port_pool::Parity;
use crate::relay::quota::Denial;
use crate::relay::request::{Outcome, read_family, read_lifetime};
use crate::relay::shard_messages::{Message as ToShard, ShardMessage};
use crate::relay::slab::Key;
use crate::relay::table::AllocationTable;
use crate::relay::{DEFAULT_LIFETIME, Family, MAX_LIFETIME, Quota, RelayId};
use crate::response::{Request, TurnError, protect};
use crate::server::StunServer;
use crate::shared::ShardId;

/// The protocol number of UDP, the only supported transport to peers (RFC 8656, section 18.8).
const PROTOCOL_UDP: u8 = 17;
/// The bit in EVEN-PORT that also reserves the next port (RFC 8656, section 18.7).
const RESERVE_BIT: u8 = 0x80;

impl StunServer {
    /// Called when a relay socket has been opened. Sends the Allocate response once all of the
    /// allocation's sockets are open.
    pub(crate) fn handle_relay_opened(&mut self, now: Instant, id: RelayId) {
        let Some(relay) = &mut self.relay else { return };
        if let Some(key) = relay.opened(now, id, &mut self.random) {
            self.respond_to_allocate(key);
        }
    }

    /// Called when a relay socket could not be opened. Rejects the Allocate request if there is no
    /// other port to try.
    pub(crate) fn handle_relay_failed(&mut self, now: Instant, id: RelayId, is_port_taken: bool) {
        let Some(relay) = &mut self.relay else { return };
        if let Some(allocation) = relay.failed(now, id, is_port_taken, &mut self.random) {
            self.reject_out_of_ports(now, &allocation);
        }
    }

    /// Called when the process runs out of file descriptors while opening a relay socket. Rejects
    /// the Allocate request if no other allocation can be evicted.
    pub(crate) fn handle_out_of_descriptors(&mut self, now: Instant, id: RelayId) {
        let Some(relay) = &mut self.relay else { return };
        if let Some(allocation) = relay.out_of_descriptors(now, id) {
            self.reject_out_of_ports(now, &allocation);
        }
    }

    /// Resumes opening the sockets of a pending allocation.
    pub(crate) fn open_sockets(&mut self, now: Instant, key: Key) {
        let Some(relay) = &mut self.relay else { return };
        if let Some(allocation) = relay.try_again(now, key, &mut self.random) {
            self.reject_out_of_ports(now, &allocation);
        }
    }

    /// Rejects a pending Allocate request because no port is available.
    fn reject_out_of_ports(&mut self, now: Instant, allocation: &Allocation) {
        let requester = allocation.credential.requester(allocation.tuple.client);
        self.refusals.record(now, RefusalReason::Quota(Quota::Ports), requester, None);
        self.counters.relay.refused.count(Quota::Ports);

        self.reject_allocate(allocation, Quota::Ports.error());
    }

    /// Sends the deferred success response to an Allocate request.
    pub(crate) fn respond_to_allocate(&mut self, key: Key) {
        let Some(relay) = &self.relay else { return };
        let Some(mut writer) = relay.allocate_response(key) else { return };
        let Some(allocation) = relay.slab.get(key) else { return };

        self.counters.relay.allocate += 1;
        protect(&mut writer, Some(allocation.credential.key()), allocation.has_fingerprint);

        let tuple = allocation.tuple;
        let holder = allocation.holder;
        let relayed = relay.relayed_addresses(allocation);
        self.transmit(tuple, writer.finish());

        if let Holder::Node(presence) = holder {
            self.push(Output::Allocated { presence, relayed });
        }
    }

    /// Sends a deferred error response to an Allocate request.
    pub(crate) fn reject_allocate(&mut self, allocation: &Allocation, error: TurnError) {
        let mut writer = Writer::new(Class::Error, ALLOCATE, allocation.transaction_id);
        writer.error_code(error.code());
        protect(&mut writer, Some(allocation.credential.key()), allocation.has_fingerprint);

        self.counters.errors.count(error.code());
        self.counters.errors_by_method.allocate.count(error.code());
        self.transmit(allocation.tuple, writer.finish());
    }
}

/// The ports that an Allocate request asks for.
enum RequestedPorts {
    /// New ports from the pool. `address_error` is set if one of the requested address families is
    /// unavailable.
    New { wanted: WantedPorts, address_error: Option<(Family, TurnError)> },
    /// The port that was reserved under this RESERVATION-TOKEN.
    Reserved([u8; 8]),
}

/// The shard that holds a reserved port.
enum ReservationOwner {
    ThisShard(RelayId),
    OtherShard(ShardId),
}

impl AllocationTable {
    /// Handles an authenticated Allocate request. The response is deferred until the allocation's
    /// sockets are open.
    pub(super) fn allocate(
        &mut self,
        request: &Request<'_>,
        credential: Credential,
        random: &mut ChaCha20Rng,
    ) -> Result<Outcome, Denial> {
        let message = &request.message;
        if let Some(key) = self.find(&request.tuple) {
            return Ok(self.handle_duplicate_allocate(key, message, &credential)?);
        }

        let lifetime = read_lifetime(message)?.unwrap_or(DEFAULT_LIFETIME);
        let mobility = MobilitySecret::requested(message, random)?;
        let requested = self.parse_allocate(message)?;
        let holder = Holder::of(credential.user())
            .filter(|holder| !self.is_removed(*holder))
            .ok_or(TurnError::Forbidden)?;
        let reserved = match requested {
            RequestedPorts::Reserved(token) => Some(self.find_reserved(token, credential.user())?),
            RequestedPorts::New { .. } => None,
        };

        let share = self.take_share(request, holder, credential.named_user())?;
        let params = NewAllocation {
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
        let mut allocation = Allocation::new(params, share, Self::opening_ends(request.now));

        match (requested, reserved) {
            (RequestedPorts::New { wanted, address_error }, _) => {
                allocation.address_error = address_error;
                let key = self.insert(allocation);
                if let Err(quota) = self.open(request.now, key, wanted, random) {
                    self.remove(key);
                    return Err(quota.into());
                }
                Ok(Outcome::Later)
            }
            (RequestedPorts::Reserved(token), Some(ReservationOwner::ThisShard(socket))) => {
                let key = self.insert(allocation);
                self.redeem(token, socket, key);
                self.activate(request.now, key);
                Ok(self.allocate_response(key).map_or(Outcome::Later, Outcome::Response))
            }
            (RequestedPorts::Reserved(token), Some(ReservationOwner::OtherShard(shard))) => {
                let user = allocation.credential.user().into();
                allocation.opening = Some(Opening::Claim);
                let claim = self.insert(allocation);
                let message = ToShard::Claim { by: self.shard, claim, token, user };
                Ok(Outcome::AskShard(shard, ShardMessage(message)))
            }
            (RequestedPorts::Reserved(_), None) => Err(TurnError::InsufficientCapacity.into()),
        }
    }

    /// Locates the port that was reserved under `token`.
    ///
    /// The token's first byte identifies the shard. A reservation on another shard is returned
    /// unverified, because only that shard can check it.
    fn find_reserved(&self, token: [u8; 8], user: &str) -> Result<ReservationOwner, TurnError> {
        let shard = ShardId(token[0]);
        if shard == self.shard {
            let socket = self.reserved(token, user);
            return socket.map(ReservationOwner::ThisShard).ok_or(TurnError::InsufficientCapacity);
        }
        if shard.0 >= self.shared.shards() {
            return Err(TurnError::InsufficientCapacity);
        }

        Ok(ReservationOwner::OtherShard(shard))
    }

    /// Handles an Allocate request for a 5-tuple that already has an allocation.
    ///
    /// A retransmission gets the original response once it is ready. Any other request fails with
    /// 437 (Allocation Mismatch).
    fn handle_duplicate_allocate(
        &self,
        key: Key,
        message: &Message<'_>,
        credential: &Credential,
    ) -> Result<Outcome, TurnError> {
        let allocation = self.slab.get(key).ok_or(TurnError::AllocationMismatch)?;
        let is_retransmission = allocation.transaction_id == message.transaction_id()
            && allocation.credential.user() == credential.user();
        if !is_retransmission {
            return Err(TurnError::AllocationMismatch);
        }

        match self.allocate_response(key) {
            Some(response) if allocation.opening.is_none() => Ok(Outcome::Response(response)),
            _ => Ok(Outcome::Later),
        }
    }

    /// Parses and validates the attributes that select the transport, address families and ports.
    fn parse_allocate(&self, message: &Message<'_>) -> Result<RequestedPorts, TurnError> {
        match message.attribute(attr::REQUESTED_TRANSPORT) {
            Some([PROTOCOL_UDP, _, _, _]) => {}
            Some([_, _, _, _]) => return Err(TurnError::UnsupportedTransport),
            _ => return Err(TurnError::BadRequest),
        }

        let family = message.attribute(attr::REQUESTED_ADDRESS_FAMILY);
        let additional = message.attribute(attr::ADDITIONAL_ADDRESS_FAMILY);
        let parity = match message.attribute(attr::EVEN_PORT) {
            None => Parity::Any,
            Some([flags]) if flags & RESERVE_BIT != 0 => Parity::EvenWithNext,
            Some([_]) => Parity::Even,
            Some(_) => return Err(TurnError::BadRequest),
        };

        if let Some(token) = message.attribute(attr::RESERVATION_TOKEN) {
            // A reserved port already determines the address family and the parity.
            if family.is_some() || additional.is_some() || parity != Parity::Any {
                return Err(TurnError::BadRequest);
            }
            let token = token.try_into().map_err(|_| TurnError::BadRequest)?;
            return Ok(RequestedPorts::Reserved(token));
        }

        match (family, additional) {
            (Some(_), Some(_)) => Err(TurnError::BadRequest),
            (None, Some(value)) => {
                // The additional family must be IPv6 and cannot be combined with a reservation.
                if read_family(value)? != Some(Family::V6) || parity == Parity::EvenWithNext {
                    return Err(TurnError::BadRequest);
                }
                Ok(self.dual_stack_ports(parity))
            }
            (family, None) => {
                let family = match family {
                    Some(value) => read_family(value)?,
                    None => Some(Family::V4),
                };
                let family = family
                    .filter(|family| self.ports.has(*family))
                    .ok_or(TurnError::AddressFamilyNotSupported)?;

                let families = Family::BOTH.map(|each| each == family);
                let wanted = WantedPorts { families, parity };
                Ok(RequestedPorts::New { wanted, address_error: None })
            }
        }
    }

    /// Requests ports in both address families. If the relay supports only one of them, the other
    /// is reported as an address error.
    fn dual_stack_ports(&self, parity: Parity) -> RequestedPorts {
        let families = Family::BOTH.map(|family| self.ports.has(family));
        let missing = Family::BOTH.into_iter().find(|family| !self.ports.has(*family));
        let address_error = missing.map(|family| (family, TurnError::AddressFamilyNotSupported));

        RequestedPorts::New { wanted: WantedPorts { families, parity }, address_error }
    }

    /// Builds the success response to an Allocate request, without the integrity and fingerprint
    /// attributes.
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
        let mapped = SocketAddr::new(client.ip().to_canonical(), client.port());
        writer.xor_address(attr::XOR_MAPPED_ADDRESS, mapped);

        Some(writer)
    }
}
