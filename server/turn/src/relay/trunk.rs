//! Carries packets between nodes on different relays that both share ports.
//!
//! The relayed addresses of such nodes have no sockets, so a packet is sent to the other relay's
//! STUN port instead, with a header that contains the two ports. The receiving relay treats it like
//! a datagram at a relay socket: it is delivered if the node has a permission for its source.
//!
//! A relay does not know which peer addresses belong to other relays, and assumes that they use the
//! same STUN port as it does. Any other recipient ignores the packet, so the node's connectivity
//! check fails and it sends no data there.

use std::net::SocketAddr;
use std::time::Instant;

use meetpoint_proto::PresenceId;

use crate::counters::RelayCounters;
use crate::holder::Holder;
use crate::relay::table::AllocationTable;
use crate::relay::{DEFAULT_PORTS, Family, Head, MAX_HEAD_LEN, Relay, RelayId};

/// The first byte is valid in neither STUN nor ChannelData.
const MAGIC: [u8; 4] = *b"\xffMP1";
/// The magic number, the source port and the destination port.
const HEADER_LEN: usize = 8;
/// Stands for the sender, whose identity only its own relay knows.
const REMOTE_NODE: Holder = Holder::Node(PresenceId::from_bytes([0; PresenceId::LEN]));

impl AllocationTable {
    /// Wraps a node's packet, unless `peer` cannot be a node's address on another relay.
    pub(super) fn send_on_trunk<'a>(
        &self,
        from: RelayId,
        peer: SocketAddr,
        payload: &'a [u8],
    ) -> Option<Relay<'a>> {
        if !DEFAULT_PORTS.contains(&peer.port()) || self.rules.is_here(peer.ip()) {
            return None;
        }
        let listener = self.main_listeners[Family::of(peer.ip()).index()]?;
        let from = self.ports.get(from)?.lease.bind();

        let mut bytes = [0; MAX_HEAD_LEN];
        bytes[..4].copy_from_slice(&MAGIC);
        bytes[4..6].copy_from_slice(&from.port().to_be_bytes());
        bytes[6..HEADER_LEN].copy_from_slice(&peer.port().to_be_bytes());

        Some(Relay::ToClient {
            listener: listener.id,
            local: Some(from.ip()),
            to: SocketAddr::new(peer.ip(), listener.addr.port()),
            head: Head { bytes, len: HEADER_LEN as u8 },
            payload,
            tail: &[],
        })
    }

    pub(crate) fn is_trunk_packet(&self, datagram: &[u8]) -> bool {
        self.router.is_some() && datagram.len() >= HEADER_LEN && datagram.starts_with(&MAGIC)
    }

    /// Delivers a packet from another relay to a node on this one.
    pub(crate) fn receive_from_trunk<'a>(
        &mut self,
        now: Instant,
        source: SocketAddr,
        datagram: &'a [u8],
        counters: &mut RelayCounters,
    ) -> Option<Relay<'a>> {
        let (header, payload) = datagram.split_first_chunk::<HEADER_LEN>()?;
        let from = SocketAddr::new(source.ip().to_canonical(), u16::from_be_bytes([header[4], header[5]]));
        if self.rules.is_relay_ip(from.ip()) {
            counters.dropped.forbidden += 1;
            return None;
        }

        let relay_ip = self.rules.relay_ip(Family::of(from.ip()))?;
        let to = SocketAddr::new(relay_ip.seen, u16::from_be_bytes([header[6], header[7]]));
        self.dispatch(now, (from, REMOTE_NODE), to, payload, counters)
    }
}
