//! Buffers the first packets of a connection if they arrive before their source has been verified.
//!
//! A peer sends its first QUIC packet together with its response to this node's connectivity check.
//! The response verifies the source, but it has to go through the driver task first, so the QUIC
//! packet overtakes it. If the packet were dropped, QUIC would take three round trips to retransmit
//! it.
//!
//! During a [head start](super::head_start), one packet is delivered without waiting. A handshake
//! needs a second one, so it still cannot complete before its source is verified.

use std::collections::VecDeque;

use meetpoint_agent::{Channel, Socket};
use meetpoint_proto::{NodeId, addr};
use meetpoint_stun::read_channel_data;
use parking_lot::Mutex;
use quinn::udp::RecvMeta;
use web_time::{Duration, Instant};

use super::Mux;
use crate::socket::jumbo::BASE_PACKET_LEN;
use crate::socket::paths::{Route, Sources, SyntheticAddr};

/// A further packet displaces the oldest.
const MAX_HELD: usize = 16;
const MAX_AGE: Duration = Duration::from_secs(1);
/// The number of peers that can have a packet delivered early within one interval.
const MAX_EXPECTED: usize = 256;
/// The time between two packets that are delivered early for one peer. It is longer than a
/// handshake may take, so the second packet cannot complete the handshake of the first.
const EARLY_DELIVERY_INTERVAL: Duration = Duration::from_secs(40);
/// The upper half of an Initial packet's first byte (RFC 9000, section 17.2.2).
const INITIAL: u8 = 0xC;

/// Returns whether a datagram has the regular size and starts with an Initial packet.
pub(super) fn is_initial(datagram: &[u8]) -> bool {
    datagram.first().is_some_and(|first| first >> 4 == INITIAL) && datagram.len() <= BASE_PACKET_LEN.into()
}

/// Returns the verified peer whose packets arrive on `origin`.
fn sender(sources: &Sources<'_>, origin: Route) -> Option<SyntheticAddr> {
    match origin {
        Route::Direct(source) => sources.peer_for_source(source),
        Route::Relayed(channel) => sources.peer_for_channel(channel),
        Route::Forwarded { .. } | Route::DataChannel(_) => None,
    }
}

#[derive(Debug)]
struct Held {
    origin: Route,
    since: Instant,
    packet: Box<[u8]>,
}

/// A peer whose first Initial packet is delivered immediately.
#[derive(Debug)]
struct Expected {
    sender: SyntheticAddr,
    since: Instant,
    /// `None` once the packet has been delivered.
    origin: Option<Route>,
}

#[derive(Debug, Default)]
pub(super) struct EarlyPackets(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    held: VecDeque<Held>,
    expected: Vec<Expected>,
}

impl Mux {
    /// Holds the packet if it is early. `sources` locks the table, so no verification passes
    /// unnoticed meanwhile.
    pub(super) fn hold_early(&self, sources: &Sources<'_>, origin: Route, packet: &[u8]) {
        if !is_initial(packet) || sender(sources, origin).is_some() {
            return;
        }

        let now = Instant::now();
        let State { held, expected } = &mut *self.early.0.lock();
        let is_expected = |one: &&mut Expected| one.origin == Some(origin) && now < one.since + MAX_AGE;
        if let Some(one) = expected.iter_mut().find(is_expected) {
            one.origin = None;
            return self.relayed.push(one.sender, packet);
        }

        if held.len() >= MAX_HELD {
            held.pop_front();
        }
        held.push_back(Held { origin, since: now, packet: packet.into() });
    }

    /// Holds the first datagram of a buffer if it is early. The system does not append a long
    /// datagram to a shorter one.
    pub(super) fn hold_first_early(&self, sources: &Sources<'_>, buffer: &[u8], meta: &RecvMeta) {
        let datagram = buffer.get(..meta.stride.min(meta.len)).unwrap_or_default();
        let source = addr::unmap(meta.addr);

        match read_channel_data(datagram) {
            Some((number, packet)) => {
                let channel = Channel { socket: Socket::Main, server: source, number };
                self.hold_early(sources, Route::Relayed(channel), packet);
            }
            None => self.hold_early(sources, Route::Direct(source), datagram),
        }
    }

    /// Gives QUIC one Initial packet from `origin`, either now or when it arrives.
    pub(crate) fn accept_one_initial(&self, now: Instant, peer: &NodeId, origin: Route) {
        let sender = SyntheticAddr::of(peer);
        let State { held, expected } = &mut *self.early.0.lock();
        expected.retain(|one| now < one.since + EARLY_DELIVERY_INTERVAL);
        if expected.len() >= MAX_EXPECTED || expected.iter().any(|one| one.sender == sender) {
            return;
        }

        let index = held.iter().position(|one| one.origin == origin && now < one.since + MAX_AGE);
        let arrived = index.and_then(|index| held.remove(index));
        expected.push(Expected { sender, since: now, origin: arrived.is_none().then_some(origin) });
        if let Some(one) = arrived {
            self.relayed.push(sender, &one.packet);
        }
    }

    /// Gives QUIC the early packets whose source is verified now.
    pub(crate) fn release_early_packets(&self, now: Instant) {
        let sources = self.paths.sources();
        let held = &mut self.early.0.lock().held;

        held.retain(|one| now < one.since + MAX_AGE);
        held.retain(|one| {
            let Some(sender) = sender(&sources, one.origin) else { return true };
            self.relayed.push(sender, &one.packet);
            false
        });
    }
}
