//! Lets the driver (the I/O layer) relay busy channels itself, for example in the kernel, without
//! calling the state machine for every packet.
//!
//! The state machine still makes all decisions. When it sees traffic on a channel, it requests an
//! [`Offload`] and grants an [`Allowance`], which is a short-lived byte budget charged to all rate
//! limits in advance. The driver periodically reports how much it has relayed and receives a new
//! allowance. The driver can still pass any packet to the state machine, which relays it normally.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_stun::{CHANNEL_HEADER_LEN, Family};

use crate::config::ListenerId;
use crate::counters::{Counters, Traffic};
use crate::five_tuple::FiveTuple;
use crate::holder::Holder;
use crate::relay::slab::{Key, Slab};
use crate::relay::table::{AllocationTable, Order};

/// How often the shell has to ask for the next [`Allowance`] of each offload.
pub const RENEWAL_INTERVAL: Duration = Duration::from_millis(25);
/// How long an allowance is valid. The machine itself relays during this time before a permission or a channel expires.
const ALLOWANCE_LIFETIME: Duration = Duration::from_millis(500);
/// An allowance has the bytes for this many intervals at the recent peak, so that a sudden burst fits.
const INTERVALS_PER_ALLOWANCE: u64 = 4;
/// The recent peak loses this part in each interval, which halves it in half a second.
const PEAK_DECAY_DIVISOR: u64 = 32;
/// The sampling interval, in packets of an allocation. It is prime, so that alternating channels are all
/// sampled.
pub(super) const PACKETS_PER_SAMPLE: u64 = 17;
/// A channel is offloaded if two samples of its allocation are less apart. Renewals cost more than relaying slower ones.
const MAX_SAMPLE_GAP_NS: u64 = 2_000_000_000;
/// An offload ends when it has had fewer than [`PACKETS_PER_SAMPLE`] packets for so long. Longer than the 5 s between two consent
/// checks of ICE (RFC 7675), because the shell may wait for a packet of each direction.
const IDLE_TIMEOUT: Duration = Duration::from_secs(8);

/// Names an offload, from the order to start it until the shell has reported its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OffloadId(Key);

impl OffloadId {
    /// An index for the shell's own table, below [`crate::RelayConfig::max_offloads`].
    #[must_use]
    pub const fn index(self) -> usize {
        self.0.index as usize
    }
}

/// A channel of a UDP client that the shell may relay in both directions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Offload {
    /// The listener that the client uses.
    pub listener: ListenerId,
    /// The machine's address that the client uses, if the listener is bound to all of them.
    pub local: Option<IpAddr>,
    /// The client.
    pub client: SocketAddr,
    /// The channel's number.
    pub channel: u16,
    /// The address of the relay socket. For a peer inside the server, the relayed address as that peer knows it.
    pub relayed: SocketAddr,
    /// The peer.
    pub peer: SocketAddr,
    /// Set if the peer is another client of this server. A packet then needs the offloads of both clients.
    pub inside: Option<InsidePair>,
}

/// The holders of two allocations that exchange packets inside the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InsidePair {
    /// The holder of the client's allocation.
    pub own: Holder,
    /// The one holder whose packets may be delivered to the client. `None` until the machine has seen a packet of the peer.
    pub sender: Option<Holder>,
}

/// The time and byte limits within which the shell may relay for an offload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Allowance {
    /// When the allowance expires.
    pub until: Instant,
    /// Payload bytes of both directions, counted from the start of the offload.
    pub max_bytes: u64,
}

/// The traffic that the shell has relayed since the start of an offload.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OffloadTraffic {
    /// From the client to the peer.
    pub to_peer: Traffic,
    /// From the peer to the client.
    pub to_client: Traffic,
}

/// An offload that has started, or whose end the shell has not reported yet.
struct Entry {
    allocation: Key,
    offload: Offload,
    is_stopped: bool,
    /// The part of the shell's traffic that is in the counters.
    counted: OffloadTraffic,
    /// Bytes that the rates were charged since the start.
    paid_bytes: u64,
    /// The most bytes in one interval recently, whoever relayed them.
    peak_bytes: u64,
    /// An estimate of the bytes that the machine has relayed in this interval.
    sampled_bytes: u64,
    /// Packets since `busy_at`.
    packets: u64,
    busy_at: Instant,
}

/// The offloads of a shard.
pub(super) struct Offloads {
    max: usize,
    entries: Slab<Entry>,
    /// The offloads that are not stopped, by allocation and peer.
    by_peer: BTreeMap<(Key, SocketAddr), OffloadId>,
    /// The number of entries in `by_peer` for each allocation.
    counts: BTreeMap<Key, u64>,
}

impl Offloads {
    pub(super) fn new(max: usize) -> Self {
        Self { max, entries: Slab::default(), by_peer: BTreeMap::new(), counts: BTreeMap::new() }
    }

    #[inline]
    pub(super) const fn is_enabled(&self) -> bool {
        self.max > 0
    }

    fn of_allocation(&self, key: Key) -> impl Iterator<Item = OffloadId> {
        let first = (key, SocketAddr::from(([0; 4], 0)));
        self.by_peer.range(first..).take_while(move |((of, _), _)| *of == key).map(|(_, id)| *id)
    }
}

/// One of [`PACKETS_PER_SAMPLE`] packets that the machine has relayed.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    pub(super) peer: SocketAddr,
    /// The holder of the peer's allocation, if the packet came from another client.
    pub(super) sender: Option<Holder>,
    pub(super) len: usize,
}

impl AllocationTable {
    /// Offloads the channel of a sampled packet, if its allocation is busy.
    #[cold]
    pub(super) fn sample(&mut self, now: Instant, key: Key, Sample { peer, sender, len }: Sample) {
        let now_ns = self.shared.nanos(now);
        let Some(allocation) = self.slab.get_mut(key) else { return };
        let is_busy = now_ns < allocation.busy_until_ns;
        allocation.busy_until_ns = now_ns + MAX_SAMPLE_GAP_NS;
        let sampled_bytes = len as u64 * PACKETS_PER_SAMPLE;
        if let Some(id) = self.offloads.by_peer.get(&(key, peer)).copied()
            && let Some(entry) = self.offloads.entries.get_mut(id.0)
        {
            if sender.is_none() || sender == entry.sender() {
                entry.sampled_bytes += sampled_bytes;
                entry.packets += PACKETS_PER_SAMPLE;
                return;
            }
            self.stop_offload(id);
        } else if !is_busy {
            return;
        }
        if self.offloads.entries.len() < self.offloads.max
            && let Some(offload) = self.offload_until(now + ALLOWANCE_LIFETIME, key, peer, sender)
        {
            let id = OffloadId(self.offloads.entries.insert(Entry::new(now, key, offload, sampled_bytes)));
            self.offloads.by_peer.insert((key, peer), id);
            *self.offloads.counts.entry(key).or_default() += 1;
            self.order(Order::StartOffload { id, offload: Box::new(offload) });
        }
    }

    /// The offload for an allocation's peer, if all of its packets may be relayed until then.
    fn offload_until(
        &self,
        until: Instant,
        key: Key,
        peer: SocketAddr,
        sender: Option<Holder>,
    ) -> Option<Offload> {
        let allocation = self.slab.get(key)?;
        let may_meet = |sender| self.introductions.may_meet(until, sender, allocation.holder);
        let is_permitted = allocation.permits(until, peer.ip()) && sender.is_none_or(may_meet);
        if allocation.transport.is_stream() || !is_permitted {
            return None;
        }
        let channel = allocation.channel_of(until, peer)?;
        let lease = &self.ports.get(allocation.sockets[Family::of(peer.ip()).index()]?)?.lease;
        let (relayed, inside) =
            if self.rules.is_relayed(allocation.holder, peer) && self.rules.is_seen(peer.ip()) {
                (lease.seen(), Some(InsidePair { own: allocation.holder, sender }))
            } else if self.rules.is_relay_ip(peer.ip()) || self.rules.is_here(peer.ip()) {
                // Peers on this machine are not offloaded: each allocation changes which of its
                // ports are allowed.
                return None;
            } else {
                (lease.bind(), None)
            };
        let FiveTuple { listener, local, client } = allocation.tuple;
        Some(Offload { listener, local, client, channel, relayed, peer, inside })
    }

    /// Counts the traffic of an offload, and returns its next allowance. Without one, the order to stop it follows.
    pub(crate) fn renew_offload(
        &mut self,
        now: Instant,
        id: OffloadId,
        traffic: OffloadTraffic,
        counters: &mut Counters,
    ) -> Option<Allowance> {
        let new = self.count_offloaded(id, traffic, counters)?;
        let entry = self.offloads.entries.get_mut(id.0).filter(|entry| !entry.is_stopped)?;
        entry.observe(now, new);
        let (key, offload, sender) = (entry.allocation, entry.offload, entry.sender());
        let (is_busy, peak_bytes) = (now < entry.busy_at + IDLE_TIMEOUT, entry.peak_bytes);
        let until = now + ALLOWANCE_LIFETIME;
        if !is_busy || self.offload_until(until, key, offload.peer, sender) != Some(offload) {
            self.stop_offload(id);
            return None;
        }
        let advance = peak_bytes.saturating_mul(INTERVALS_PER_ALLOWANCE).min(self.max_advance(key));
        Some(Allowance { until, max_bytes: self.pay_ahead(now, id, advance)? })
    }

    /// The most unused bytes of one offload. Those of an allocation together are at most half of the smallest burst, so that the other
    /// half remains for the packets that the machine relays.
    fn max_advance(&self, key: Key) -> u64 {
        let limits = &self.limits;
        let rates = [limits.rate, limits.rate_per_user, limits.rate_per_source, limits.rate_total];
        let burst = rates.iter().fold(u64::MAX, |least, rate| least.min(rate.burst()));
        burst / 2 / self.offloads.counts.get(&key).copied().unwrap_or(1)
    }

    /// Charges or refunds the rates, so that an offload has `advance` unused bytes. If a rate does not allow that, the offload runs out of
    /// bytes, and the machine decides for each packet. Returns the bytes that are paid since the start.
    fn pay_ahead(&mut self, now: Instant, id: OffloadId, advance: u64) -> Option<u64> {
        let now_ns = self.shared.nanos(now);
        let entry = self.offloads.entries.get_mut(id.0)?;
        let allocation = self.slab.get_mut(entry.allocation)?;
        let wanted = entry.counted.to_peer.bytes + entry.counted.to_client.bytes + advance;
        if wanted <= entry.paid_bytes {
            allocation.refund(&self.meters, entry.paid_bytes - wanted);
            entry.paid_bytes = wanted;
        } else if allocation.take(&mut self.meters, now_ns, (wanted - entry.paid_bytes) as usize).is_ok() {
            entry.paid_bytes = wanted;
        }
        Some(entry.paid_bytes)
    }

    /// Adds the shell's traffic since its last report to all counters, and returns it.
    fn count_offloaded(
        &mut self,
        id: OffloadId,
        all: OffloadTraffic,
        counters: &mut Counters,
    ) -> Option<Traffic> {
        let entry = self.offloads.entries.get_mut(id.0)?;
        let to_peer = all.to_peer.since(entry.counted.to_peer);
        let to_client = all.to_client.since(entry.counted.to_client);
        entry.counted = all;
        if let Some(allocation) = self.slab.get_mut(entry.allocation) {
            allocation.to_peer += to_peer;
            allocation.to_client += to_client;
        }
        counters.datagrams_in += to_peer.packets;
        counters.bytes_in += to_peer.bytes + to_peer.packets * CHANNEL_HEADER_LEN as u64;
        let relay = &mut counters.relay;
        relay.to_peer += to_peer;
        relay.to_client += to_client;
        if entry.offload.inside.is_some() {
            relay.inside += to_client;
        }
        let mut both = to_peer;
        both += to_client;
        relay.offloaded += both;
        Some(both)
    }

    /// Takes the last report of an offload, and refunds its unused bytes.
    pub(crate) fn offload_stopped(
        &mut self,
        now: Instant,
        id: OffloadId,
        all: OffloadTraffic,
        counters: &mut Counters,
    ) {
        if self.offloads.entries.get(id.0).is_some_and(|entry| entry.is_stopped) {
            self.count_offloaded(id, all, counters);
            self.pay_ahead(now, id, 0);
            self.offloads.entries.remove(id.0);
        }
    }

    /// Stops all offloads of an allocation. The orders come before those that close its sockets, and before any response.
    pub(super) fn stop_offloads(&mut self, key: Key) {
        let ids: Vec<_> = self.offloads.of_allocation(key).collect();
        ids.into_iter().for_each(|id| self.stop_offload(id));
    }

    /// Stops the offload of an allocation's channel to `peer`, if there is one.
    pub(super) fn stop_offload_to(&mut self, key: Key, peer: SocketAddr) {
        if let Some(&id) = self.offloads.by_peer.get(&(key, peer)) {
            self.stop_offload(id);
        }
    }

    fn stop_offload(&mut self, id: OffloadId) {
        let Some(entry) = self.offloads.entries.get_mut(id.0) else { return };
        entry.is_stopped = true;
        self.offloads.by_peer.remove(&(entry.allocation, entry.offload.peer));
        if let Some(count @ 2..) = self.offloads.counts.remove(&entry.allocation) {
            self.offloads.counts.insert(entry.allocation, count - 1);
        }

        self.order(Order::StopOffload { id });
    }
}

impl Entry {
    fn new(now: Instant, allocation: Key, offload: Offload, sampled_bytes: u64) -> Self {
        Self {
            allocation,
            offload,
            is_stopped: false,
            counted: OffloadTraffic::default(),
            paid_bytes: 0,
            peak_bytes: 0,
            sampled_bytes,
            packets: 0,
            busy_at: now,
        }
    }

    fn sender(&self) -> Option<Holder> {
        self.offload.inside?.sender
    }

    /// Ends an interval in which the shell has relayed `offloaded`.
    fn observe(&mut self, now: Instant, offloaded: Traffic) {
        let bytes = offloaded.bytes + std::mem::take(&mut self.sampled_bytes);
        self.peak_bytes = bytes.max(self.peak_bytes - self.peak_bytes / PEAK_DECAY_DIVISOR);
        self.packets += offloaded.packets;
        if self.packets >= PACKETS_PER_SAMPLE {
            (self.packets, self.busy_at) = (0, now);
        }
    }
}
