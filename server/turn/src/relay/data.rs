//! The relay's data path, which forwards packets between clients and peers.
//!
//! A packet takes one of three paths: client to peer, peer to client, or client to client.
//! Client-to-client packets stay inside this server and bypass the relay sockets.
//!
//! Each entry point checks permissions and rate limits and returns a [`Relay`] that tells the I/O
//! layer where to send the packet. If the packet is dropped, the entry point increments the
//! matching drop counter and returns `None`.
//!
//! This code runs for every relayed packet, so it never copies the payload, and only allocates
//! memory for the occasional notice to a client, or for a new route through a shared port.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use meetpoint_stun::{CHANNEL_HEADER_LEN, Family, read_channel_data, read_xor_address};

use crate::attr;
use crate::config::Transport;
use crate::counters::RelayCounters;
use crate::five_tuple::FiveTuple;
use crate::holder::Holder;
use crate::message::{Class, DATA, HEADER_LEN, MAGIC_COOKIE, Message, message_type};
use crate::refusals::RefusalReason;
use crate::relay::offload::Sample;
use crate::relay::peers::Peer;
use crate::relay::shared_ports::{Route, RouteError};
use crate::relay::slab::Key;
use crate::relay::table::AllocationTable;
use crate::relay::{Head, MAX_HEAD_LEN, Relay, RelayId};

/// The largest payload that fits in a UDP datagram along with the largest header and padding.
const MAX_RELAYED_LEN: usize = 65_507 - MAX_HEAD_LEN - PADDING.len();
/// Padding for a DATA attribute or a ChannelData message.
static PADDING: [u8; 3] = [0; 3];

/// Counts a dropped packet and returns `None`.
fn drop_packet<T>(counter: &mut u64) -> Option<T> {
    *counter += 1;
    None
}

impl AllocationTable {
    /// Relays ChannelData from a client (RFC 8656, section 12.6).
    pub(crate) fn channel_data<'a>(
        &mut self,
        now: Instant,
        tuple: FiveTuple,
        datagram: &'a [u8],
        counters: &mut RelayCounters,
    ) -> Option<Relay<'a>> {
        let Some(key) = self.find(&tuple) else {
            return drop_packet(&mut counters.dropped.no_allocation);
        };
        let Some((number, payload)) = read_channel_data(datagram) else {
            return drop_packet(&mut counters.dropped.malformed);
        };
        let allocation = self.slab.get(key)?;
        let Some(peer) = allocation.peer_of(now, number) else {
            return drop_packet(&mut counters.dropped.no_channel);
        };

        // The peer was checked when the channel was bound, but that result can go stale. If the
        // peer was another client's relayed address and that allocation has since been deleted, the
        // address now refers to an ordinary port on this host.
        let is_still_valid =
            self.rules.is_relayed(allocation.holder, peer) || !self.rules.is_relay_ip(peer.ip());
        if !is_still_valid && self.rules.judge(allocation.holder, peer) == Peer::Forbidden {
            self.record_forbidden(now, key, peer);
            return drop_packet(&mut counters.dropped.forbidden);
        }

        self.forward(now, key, peer, payload, false, counters)
    }

    /// Relays a Send indication from a client (RFC 8656, section 11.2).
    pub(crate) fn send<'a>(
        &mut self,
        now: Instant,
        tuple: FiveTuple,
        message: &Message<'a>,
        counters: &mut RelayCounters,
    ) -> Option<Relay<'a>> {
        let Some(key) = self.find(&tuple) else {
            return drop_packet(&mut counters.dropped.no_allocation);
        };

        let mut peer = None;
        let mut payload = None;
        let mut dont_fragment = false;
        let mut is_understood = true;
        for attribute in message.attributes() {
            match attribute.kind {
                attr::XOR_PEER_ADDRESS => {
                    peer = peer.or_else(|| read_xor_address(attribute.value, message.transaction_id()));
                }
                attr::DATA => payload = payload.or(Some(attribute.value)),
                attr::DONT_FRAGMENT => dont_fragment = true,
                kind => {
                    is_understood &= !attr::is_comprehension_required(kind)
                        || attr::is_known_in_turn(kind, self.supports_dont_fragment);
                }
            }
        }

        if !is_understood || (dont_fragment && !self.supports_dont_fragment) {
            return drop_packet(&mut counters.dropped.malformed);
        }
        let (Some(peer), Some(payload)) = (peer, payload) else {
            return drop_packet(&mut counters.dropped.malformed);
        };

        // Ignore DONT-FRAGMENT if it does not apply to this peer.
        let allocation = self.slab.get(key)?;
        let dont_fragment = dont_fragment && allocation.obeys_dont_fragment(peer);

        // A permission covers every port of an IP address, but some of this host's ports are
        // forbidden.
        if self.rules.is_here(peer.ip()) && self.rules.judge(allocation.holder, peer) == Peer::Forbidden {
            self.record_forbidden(now, key, peer);
            return drop_packet(&mut counters.dropped.forbidden);
        }

        self.forward(now, key, peer, payload, dont_fragment, counters)
    }

    /// Forwards a client's payload to a peer after checking the permission and the rate limits.
    fn forward<'a>(
        &mut self,
        now: Instant,
        key: Key,
        peer: SocketAddr,
        payload: &'a [u8],
        dont_fragment: bool,
        counters: &mut RelayCounters,
    ) -> Option<Relay<'a>> {
        let now_ns = self.shared.nanos(now);
        let allocation = self.slab.get_mut(key)?;
        if !allocation.permits(now, peer.ip()) {
            return drop_packet(&mut counters.dropped.no_permission);
        }
        let Some(from) = allocation.sockets[Family::of(peer.ip()).index()] else {
            return drop_packet(&mut counters.dropped.forbidden);
        };
        if let Err(exceeded) = allocation.take(&mut self.meters, now_ns, payload.len()) {
            self.notify_rate_limited(now_ns, key, peer, exceeded);
            self.record_drop(now, key, exceeded.into(), peer);
            return drop_packet(counters.dropped.by_rate(exceeded));
        }

        let holder = allocation.holder;
        allocation.to_peer.count(payload.len());
        counters.to_peer.count(payload.len());
        if self.offloads.is_enabled() && allocation.is_sampled() {
            self.sample(now, key, Sample { peer, sender: None, len: payload.len() });
        }

        let to = match self.route(now, from, holder, peer, payload) {
            Ok(Route::Socket(from)) => return Some(Relay::ToPeer { from, to: peer, payload, dont_fragment }),
            Ok(Route::Client(to)) => to,
            Ok(Route::Trunk) => {
                return self
                    .send_on_trunk(from, peer, payload)
                    .or_else(|| drop_packet(&mut counters.dropped.no_route));
            }
            Err(error) => {
                if let RouteError::Limit(quota) = error {
                    counters.refused.count(quota);
                    self.record_drop(now, key, RefusalReason::Quota(quota), peer);
                    self.report_unreachable(now, from, peer, counters);
                }
                return drop_packet(&mut counters.dropped.no_route);
            }
        };

        // The peer is another client of this server, so the packet bypasses the relay sockets.
        if !self.rules.is_seen(peer.ip()) {
            // Behind a 1:1 NAT, relayed addresses are only valid with the external IP address.
            return drop_packet(&mut counters.dropped.no_allocation);
        }
        let from = self.ports.get(from)?.lease.seen();
        self.dispatch(now, (from, holder), to, payload, counters)
    }

    /// Records a packet to a forbidden peer, unless that may be a client that has just hung up.
    #[cold]
    fn record_forbidden(&mut self, now: Instant, key: Key, peer: SocketAddr) {
        if !self.rules.may_have_been_relayed(peer) {
            self.record_drop(now, key, RefusalReason::Peer(self.rules.restriction(peer)), peer);
        }
    }

    /// Records that a packet between an allocation's client and `peer` was dropped.
    #[cold]
    fn record_drop(&mut self, now: Instant, key: Key, reason: RefusalReason, peer: SocketAddr) {
        let Some(allocation) = self.slab.get(key) else { return };
        self.drops.record(now, reason, allocation.credential.requester(allocation.tuple.client), Some(peer));
    }

    /// Returns the next hop of a packet from the relay port `from`.
    #[inline]
    fn route(
        &self,
        now: Instant,
        from: RelayId,
        holder: Holder,
        peer: SocketAddr,
        payload: &[u8],
    ) -> Result<Route, RouteError> {
        let is_inside = self.rules.is_relayed(holder, peer);
        if self.router.is_none() {
            return Ok(if is_inside { Route::Client(peer) } else { Route::Socket(from) });
        }

        match self.ports.get(from).and_then(|port| port.lease.tenancy.as_ref()) {
            Some(tenancy) => tenancy.route(now, peer, is_inside, payload),
            None if is_inside => Ok(Route::Client(peer)),
            None => Ok(Route::Trunk),
        }
    }

    /// Passes a packet to the shard that has the relay port `to`, which may be this one.
    pub(super) fn dispatch<'a>(
        &mut self,
        now: Instant,
        (from, holder): (SocketAddr, Holder),
        to: SocketAddr,
        payload: &'a [u8],
        counters: &mut RelayCounters,
    ) -> Option<Relay<'a>> {
        match self.shared.shard_of(to) {
            Some(shard) if shard != self.shard => Some(Relay::ToShard { shard, from, holder, to, payload }),
            _ => self.relay_between_clients(now, (from, holder), to, payload, counters),
        }
    }

    /// Delivers a packet from a relayed address, a shared port or another relay. `to` must belong
    /// to this shard.
    pub(crate) fn relay_between_clients<'a>(
        &mut self,
        now: Instant,
        (from, holder): (SocketAddr, Holder),
        to: SocketAddr,
        payload: &'a [u8],
        counters: &mut RelayCounters,
    ) -> Option<Relay<'a>> {
        let Some(client) = self.ports.owner_of(to) else {
            return drop_packet(&mut counters.dropped.no_allocation);
        };

        let is_inside = match holder {
            _ if self.router.is_none() => true,
            Holder::Node(_) => self.rules.is_relay_ip(from.ip()),
            Holder::Other => self.rules.is_relayed(holder, from),
        };
        if !is_inside {
            // Shared ports only lead to tenants, and the trunk only leads to nodes.
            if (holder == Holder::Other) != (self.slab.get(client)?.holder == Holder::Other) {
                return drop_packet(&mut counters.dropped.no_route);
            }
            return self.deliver(now, client, from, None, payload, counters);
        }

        let relay = self.deliver(now, client, from, Some(holder), payload, counters)?;
        counters.inside.count(payload.len());
        Some(relay)
    }

    /// Relays a datagram that a peer sent to a relay socket (RFC 8656, section 11.4).
    pub(crate) fn relay_from_peer<'a>(
        &mut self,
        now: Instant,
        at: RelayId,
        peer: SocketAddr,
        payload: &'a [u8],
        counters: &mut RelayCounters,
    ) -> Option<Relay<'a>> {
        // Strip the flow label and scope ID, because permissions and channels are stored without
        // them.
        let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
        if !self.rules.is_outside(peer) {
            return drop_packet(&mut counters.dropped.forbidden);
        }

        if let Some(router) = &self.router {
            let Some(to) = router.recipient(now, at, peer, payload) else {
                return drop_packet(&mut counters.dropped.no_route);
            };
            return self.dispatch(now, (peer, Holder::Other), to, payload, counters);
        }

        let Some(key) = self.ports.get(at).and_then(|port| port.owner) else {
            return drop_packet(&mut counters.dropped.no_allocation);
        };
        self.deliver(now, key, peer, None, payload, counters)
    }

    /// Delivers a peer's datagram to an allocation's client.
    ///
    /// If the peer is also a client of this server, `sender` is the holder of the peer's
    /// allocation.
    fn deliver<'a>(
        &mut self,
        now: Instant,
        key: Key,
        peer: SocketAddr,
        sender: Option<Holder>,
        payload: &'a [u8],
        counters: &mut RelayCounters,
    ) -> Option<Relay<'a>> {
        let now_ns = self.shared.nanos(now);
        let Some(allocation) = self.slab.get_mut(key) else {
            return drop_packet(&mut counters.dropped.no_allocation);
        };
        if !allocation.permits(now, peer.ip()) {
            return drop_packet(&mut counters.dropped.no_permission);
        }
        if let Some(sender) = sender
            && !self.introductions.may_meet(now, sender, allocation.holder)
        {
            return drop_packet(&mut counters.dropped.not_introduced);
        }
        if payload.len() > MAX_RELAYED_LEN {
            return drop_packet(&mut counters.dropped.malformed);
        }
        if let Err(exceeded) = allocation.take(&mut self.meters, now_ns, payload.len()) {
            self.notify_rate_limited(now_ns, key, peer, exceeded);
            self.record_drop(now, key, exceeded.into(), peer);
            return drop_packet(counters.dropped.by_rate(exceeded));
        }

        allocation.to_client.count(payload.len());
        counters.to_client.count(payload.len());

        let channel = allocation.channel_of(now, peer);
        let transport = allocation.transport;
        let FiveTuple { listener, local, client } = allocation.tuple;

        // Sample the packet for offloading before building the header. Otherwise the header would
        // have to be copied to preserve it across this call.
        if self.offloads.is_enabled() && allocation.is_sampled() {
            self.sample(now, key, Sample { peer, sender, len: payload.len() });
        }

        let (head, tail) = match channel {
            Some(number) => channel_data_head(number, payload.len(), transport),
            None => {
                self.indications = self.indications.wrapping_add(1);
                data_indication_head(self.indications, peer, payload.len())
            }
        };
        Some(Relay::ToClient { listener, local, to: client, head, payload, tail })
    }
}

/// Returns the header and the padding of a ChannelData message.
///
/// Padding is only needed on a stream, where each message must start at a multiple of four bytes
/// (RFC 8656, section 12.5).
fn channel_data_head(number: u16, len: usize, transport: Transport) -> (Head, &'static [u8]) {
    let padding_len = if transport.is_stream() { len.next_multiple_of(4) - len } else { 0 };

    let mut bytes = [0; MAX_HEAD_LEN];
    bytes[..2].copy_from_slice(&number.to_be_bytes());
    bytes[2..4].copy_from_slice(&(len as u16).to_be_bytes());

    (Head { bytes, len: CHANNEL_HEADER_LEN as u8 }, &PADDING[..padding_len])
}

/// Returns the bytes of a Data indication that precede the payload, and the padding that follows
/// it. `indication` becomes the low 64 bits of the transaction ID.
fn data_indication_head(indication: u64, peer: SocketAddr, len: usize) -> (Head, &'static [u8]) {
    let tail = &PADDING[..len.next_multiple_of(4) - len];

    // The STUN header. Its length field is filled in last.
    let mut bytes = [0; MAX_HEAD_LEN];
    bytes[..2].copy_from_slice(&message_type(Class::Indication, DATA).to_be_bytes());
    bytes[4..8].copy_from_slice(&MAGIC_COOKIE);
    bytes[12..HEADER_LEN].copy_from_slice(&indication.to_be_bytes());

    // Addresses are XORed with the magic cookie followed by the transaction ID (RFC 8489,
    // section 14.2).
    let cookie = u32::from_be_bytes(MAGIC_COOKIE);
    let mask = u128::from(cookie) << 96 | u128::from(indication);

    // The XOR-PEER-ADDRESS attribute.
    let family = Family::of(peer.ip());
    let ip_len = match family {
        Family::V4 => 4,
        Family::V6 => 16,
    };
    let address = HEADER_LEN + 4;
    bytes[HEADER_LEN..HEADER_LEN + 2].copy_from_slice(&attr::XOR_PEER_ADDRESS.to_be_bytes());
    bytes[HEADER_LEN + 3] = 4 + ip_len as u8;
    bytes[address + 1] = family.number();
    bytes[address + 2..address + 4].copy_from_slice(&(peer.port() ^ (cookie >> 16) as u16).to_be_bytes());
    let ip = &mut bytes[address + 4..address + 4 + ip_len];
    match peer.ip() {
        IpAddr::V4(peer) => ip.copy_from_slice(&(peer.to_bits() ^ cookie).to_be_bytes()),
        IpAddr::V6(peer) => ip.copy_from_slice(&(peer.to_bits() ^ mask).to_be_bytes()),
    }

    // The header of the DATA attribute. The payload is its value.
    let data = address + 4 + ip_len;
    bytes[data..data + 2].copy_from_slice(&attr::DATA.to_be_bytes());
    bytes[data + 2..data + 4].copy_from_slice(&(len as u16).to_be_bytes());

    let head_len = data + 4;
    let body_len = (head_len - HEADER_LEN + len + tail.len()) as u16;
    bytes[2..4].copy_from_slice(&body_len.to_be_bytes());

    (Head { bytes, len: head_len as u8 }, tail)
}
