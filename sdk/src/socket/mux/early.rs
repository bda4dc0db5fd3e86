//! Buffers the first packets of a connection if they arrive before their source has been verified.
//!
//! A peer sends its first QUIC packet together with its response to this node's connectivity check.
//! The response verifies the source, but it has to go through the driver task first, so the QUIC
//! packet overtakes it. If the packet were dropped, QUIC would take three round trips to retransmit
//! it.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_agent::{Channel, Socket};
use meetpoint_proto::addr;
use meetpoint_stun::read_channel_data;
use parking_lot::Mutex;
use quinn::udp::RecvMeta;

use super::Mux;
use crate::socket::jumbo::BASE_PACKET_LEN;
use crate::socket::paths::{Sources, SyntheticAddr};

/// A further packet displaces the oldest.
const MAX_HELD: usize = 16;
const MAX_AGE: Duration = Duration::from_secs(1);
/// The upper half of an Initial packet's first byte (RFC 9000, section 17.2.2).
const INITIAL: u8 = 0xC;

/// Returns whether a datagram has the regular size and starts with an Initial packet.
pub(super) fn is_initial(datagram: &[u8]) -> bool {
    datagram.first().is_some_and(|first| first >> 4 == INITIAL) && datagram.len() <= BASE_PACKET_LEN.into()
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Origin {
    Direct(SocketAddr),
    Relayed(Channel),
}

impl Origin {
    fn sender(self, sources: &Sources<'_>) -> Option<SyntheticAddr> {
        match self {
            Self::Direct(source) => sources.peer_for_source(source),
            Self::Relayed(channel) => sources.peer_for_channel(channel),
        }
    }
}

#[derive(Debug)]
struct Held {
    origin: Origin,
    since: Instant,
    packet: Box<[u8]>,
}

#[derive(Debug, Default)]
pub(super) struct EarlyPackets(Mutex<VecDeque<Held>>);

impl EarlyPackets {
    /// Holds the packet if it is early. `sources` locks the table, so no verification passes unnoticed meanwhile.
    pub(super) fn hold(&self, sources: &Sources<'_>, origin: Origin, packet: &[u8]) {
        if is_initial(packet) && origin.sender(sources).is_none() {
            let mut held = self.0.lock();
            if held.len() >= MAX_HELD {
                held.pop_front();
            }
            held.push_back(Held { origin, since: Instant::now(), packet: packet.into() });
        }
    }

    /// Holds the first datagram of a buffer if it is early. The system does not append a long datagram to a shorter one.
    pub(super) fn hold_first(&self, sources: &Sources<'_>, buffer: &[u8], meta: &RecvMeta) {
        let datagram = buffer.get(..meta.stride.min(meta.len)).unwrap_or_default();
        match read_channel_data(datagram) {
            Some((number, packet)) => {
                let channel = Channel { socket: Socket::Main, server: addr::unmap(meta.addr), number };
                self.hold(sources, Origin::Relayed(channel), packet);
            }
            None => self.hold(sources, Origin::Direct(meta.addr), datagram),
        }
    }
}

impl Mux {
    /// Gives QUIC the early packets whose source is verified now.
    pub(crate) fn release_early_packets(&self, now: Instant) {
        let sources = self.paths.sources();
        let mut all = self.early.0.lock();
        all.retain(|held| now < held.since + MAX_AGE);
        all.retain(|held| {
            let Some(sender) = held.origin.sender(&sources) else { return true };
            self.relayed.push(sender, &held.packet);
            false
        });
    }
}
