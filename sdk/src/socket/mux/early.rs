//! Buffers the first packets of a connection if they arrive before their source has been verified.
//!
//! A peer sends its first QUIC packet together with its response to this node's connectivity check.
//! The response verifies the source, but it has to go through the driver task first, so the QUIC
//! packet overtakes it. If the packet were dropped, QUIC would take three round trips to retransmit
//! it.
//!
//! During a [head start](super::head_start), the ClientHello is delivered without waiting. That only
//! applies to datagrams that contain nothing but an Initial packet. Neither side can complete a
//! handshake without a Handshake packet, so it still cannot complete before its source is verified.

use std::collections::VecDeque;

use meetpoint_agent::{Channel, Socket};
use meetpoint_proto::{NodeId, addr};
use meetpoint_stun::read_channel_data;
use parking_lot::Mutex;
use quinn::udp::RecvMeta;
use web_time::{Duration, Instant};

use super::Mux;
use crate::clock;
use crate::socket::jumbo::BASE_PACKET_LEN;
use crate::socket::paths::{Route, Sources, SyntheticAddr};

/// A further packet displaces the oldest.
const MAX_HELD: usize = 32;
const MAX_AGE: Duration = Duration::from_secs(1);
/// The number of peers that can have a ClientHello delivered early within one interval.
const MAX_EXPECTED: usize = 256;
/// The number of packets in a ClientHello that has a hybrid key share.
const MAX_HELLO_PACKETS: u8 = 2;
/// The time between two early deliveries for one peer.
const EARLY_DELIVERY_INTERVAL: Duration = Duration::from_secs(40);
/// The upper half of an Initial packet's first byte (RFC 9000, section 17.2.2).
const INITIAL: u8 = 0xC;

/// Returns whether a datagram has the regular size and starts with an Initial packet.
pub(super) fn is_initial(datagram: &[u8]) -> bool {
    datagram.first().is_some_and(|first| first >> 4 == INITIAL) && datagram.len() <= BASE_PACKET_LEN.into()
}

/// Returns whether a datagram consists of one Initial packet, without any coalesced packet.
fn is_only_initial(datagram: &[u8]) -> bool {
    /// Skips a field that starts with its length, as a byte or as a variable-length integer.
    fn skip(bytes: &[u8], is_varint: bool) -> Option<&[u8]> {
        let (&first, rest) = bytes.split_first()?;
        if !is_varint {
            return rest.get(first.into()..);
        }

        let (more, rest) = rest.split_at_checked((1 << (first >> 6)) - 1)?;
        let len = more.iter().fold(u64::from(first & 0x3F), |len, byte| len << 8 | u64::from(*byte));
        rest.get(usize::try_from(len).ok()?..)
    }

    // The version is followed by both connection IDs, the token and the payload.
    let fields = datagram.get(5..).filter(|_| is_initial(datagram));
    let rest = fields.and_then(|fields| [false, false, true, true].into_iter().try_fold(fields, skip));
    rest.is_some_and(<[u8]>::is_empty)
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

/// A peer that has its ClientHello delivered immediately.
#[derive(Debug)]
struct Expected {
    sender: SyntheticAddr,
    since: Instant,
    origin: Route,
    remaining: u8,
}

impl Expected {
    /// Returns whether a packet may be delivered, and counts it if so.
    fn admit(&mut self, now: Instant, origin: Route, packet: &[u8]) -> bool {
        let is_admitted = self.origin == origin
            && self.remaining > 0
            && now < self.since + MAX_AGE
            && is_only_initial(packet);

        self.remaining -= u8::from(is_admitted);
        is_admitted
    }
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

        let now = clock::now();
        let State { held, expected } = &mut *self.early.0.lock();
        if let Some(sender) =
            expected.iter_mut().find_map(|one| one.admit(now, origin, packet).then_some(one.sender))
        {
            return self.relayed.push(sender, packet);
        }

        if held.len() >= MAX_HELD {
            held.pop_front();
        }
        held.push_back(Held { origin, since: now, packet: packet.into() });
    }

    /// Holds the datagrams at the start of a buffer if they are early. The system may have joined
    /// those of one ClientHello, but does not append a long datagram to a shorter one.
    pub(super) fn hold_first_early(&self, sources: &Sources<'_>, buffer: &[u8], meta: &RecvMeta) {
        let datagrams = buffer.get(..meta.len).unwrap_or_default().chunks(meta.stride.max(1));
        let source = addr::unmap(meta.addr);

        for datagram in datagrams.take(MAX_HELLO_PACKETS.into()) {
            match read_channel_data(datagram) {
                Some((number, packet)) => {
                    let channel = Channel { socket: Socket::Main, server: source, number };
                    self.hold_early(sources, Route::Relayed(channel), packet);
                }
                None => self.hold_early(sources, Route::Direct(source), datagram),
            }
        }
    }

    /// Gives QUIC one ClientHello from `origin`, either now or when it arrives.
    pub(crate) fn accept_client_hello(&self, now: Instant, peer: &NodeId, origin: Route) {
        let sender = SyntheticAddr::of(peer);
        let State { held, expected } = &mut *self.early.0.lock();
        expected.retain(|one| now < one.since + EARLY_DELIVERY_INTERVAL);
        if expected.len() >= MAX_EXPECTED || expected.iter().any(|one| one.sender == sender) {
            return;
        }

        let mut hello = Expected { sender, since: now, origin, remaining: MAX_HELLO_PACKETS };
        held.retain(|one| {
            let is_admitted = now < one.since + MAX_AGE && hello.admit(now, one.origin, &one.packet);
            if is_admitted {
                self.relayed.push(sender, &one.packet);
            }
            !is_admitted
        });
        expected.push(hello);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_datagram_with_a_coalesced_packet_is_not_only_an_initial() {
        let initial = [&[0xC0, 0, 0, 0, 1, 2, 7, 7, 1, 8, 0, 0x41, 0x00][..], &[0; 256]].concat();
        assert!(is_only_initial(&initial));

        assert!(!is_only_initial(&[&initial[..], &[0xE0; 30]].concat()));
        assert!(!is_only_initial(&[&[0xE0], &initial[1..]].concat()));
        assert!((0..initial.len()).all(|len| !is_only_initial(&initial[..len])));
    }
}
