//! Collects the outgoing packets from one iteration of a shard's event loop and sends them as a
//! batch, sorted by socket and destination.

use std::net::{IpAddr, SocketAddr, UdpSocket};

use super::socket_types::{MAX_DATAGRAMS_PER_CALL, Packet, Via};
use super::system::Sender;

/// When this many packets or bytes wait, they are sent before more are received.
const MAX_WAITING_PACKETS: usize = 4 * MAX_DATAGRAMS_PER_CALL;
const MAX_WAITING_BYTES: usize = 1 << 20;

/// Packets that wait to be sent.
pub(super) struct Outbox {
    arena: Vec<u8>,
    packets: Vec<Packet>,
    pub(super) sender: Sender,
}

impl Outbox {
    pub(super) fn new() -> Self {
        Self { arena: Vec::new(), packets: Vec::with_capacity(MAX_WAITING_PACKETS), sender: Sender::new() }
    }

    /// Adds a datagram that consists of these parts.
    pub(super) fn push(&mut self, via: Via, to: SocketAddr, parts: [&[u8]; 3]) {
        let start = self.arena.len();
        for part in parts {
            self.arena.extend_from_slice(part);
        }
        self.packets.push(Packet { via, to, start, len: self.arena.len() - start });
    }

    /// Whether so much waits that it should be sent now.
    pub(super) fn is_full(&self) -> bool {
        self.packets.len() >= MAX_WAITING_PACKETS || self.arena.len() >= MAX_WAITING_BYTES
    }

    /// Passes the packets of each socket to `send`. Packets that the kernel does not accept now are lost, as they could be anywhere in
    /// the network.
    pub(super) fn flush(&mut self, mut send: impl FnMut(Via, Group<'_>)) {
        if self.packets.is_empty() {
            return;
        }
        // Sorts by socket and destination, and then by the position in the arena, which is the order of arrival.
        self.packets.sort_unstable_by_key(|packet| (packet.via, packet.to, packet.start));
        for group in self.packets.chunk_by(|a, b| a.via == b.via) {
            let Some(via) = group.first().map(|packet| packet.via) else { continue };
            let local = match via {
                Via::Listener { local, .. } => local,
                Via::Relay { .. } => None,
            };
            send(via, Group { sender: &mut self.sender, local, arena: &self.arena, packets: group });
        }
        self.packets.clear();
        self.arena.clear();
    }
}

/// The packets that leave from one socket.
pub(super) struct Group<'a> {
    sender: &'a mut Sender,
    local: Option<IpAddr>,
    arena: &'a [u8],
    packets: &'a [Packet],
}

impl Group<'_> {
    pub(super) fn send(self, socket: &UdpSocket) {
        self.sender.send(socket, self.local, self.arena, self.packets);
    }
}
