//! A batch of relayed packets, sent from one shard to another as a single message.

use std::net::SocketAddr;

use meetpoint_turn::Holder;

/// A packet whose bytes are in the batch.
#[derive(Debug)]
struct Packet {
    from: SocketAddr,
    holder: Holder,
    to: SocketAddr,
    len: usize,
}

/// Packets for the clients of one shard.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    bytes: Vec<u8>,
    packets: Vec<Packet>,
}

impl Batch {
    /// Adds a packet from one relayed address to another.
    pub(super) fn push(&mut self, from: SocketAddr, holder: Holder, to: SocketAddr, payload: &[u8]) {
        self.bytes.extend_from_slice(payload);
        self.packets.push(Packet { from, holder, to, len: payload.len() });
    }

    /// The total size of all payloads.
    pub(super) fn payload_bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.packets.is_empty()
    }

    /// Calls `take` for each packet, with the sender's relayed address, its holder, the receiver's relayed address, and the payload.
    pub(super) fn unpack(&self, mut take: impl FnMut(SocketAddr, Holder, SocketAddr, &[u8])) {
        let mut rest = self.bytes.as_slice();
        for packet in &self.packets {
            let Some((payload, others)) = rest.split_at_checked(packet.len) else { return };
            take(packet.from, packet.holder, packet.to, payload);
            rest = others;
        }
    }
}
