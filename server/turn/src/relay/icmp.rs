//! Forwards ICMP errors about undeliverable relayed datagrams to the client (RFC 8656, section
//! 11.5).
//!
//! ICMP messages are easy to forge, and the kernel only checks that the original datagram embedded
//! in a message matches the socket. To limit abuse, a client only receives errors about peers it
//! has a permission for, and at most a few per second.

use std::net::SocketAddr;
use std::time::Instant;

use meetpoint_stun::Writer;

use crate::attr;
use crate::budget::Rate;
use crate::counters::RelayCounters;
use crate::five_tuple::FiveTuple;
use crate::message::{Class, DATA};
use crate::relay::table::{AllocationTable, Order};
use crate::relay::{Family, RelayId};

/// ICMP messages that one allocation gets: enough for the peers that a client tries at the same time.
pub(super) const MAX_FORWARD_RATE: Rate = Rate::new(10, 20);

/// An ICMP message about a datagram that was sent from a relay socket.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Icmp {
    /// Where that datagram was sent.
    pub(crate) peer: SocketAddr,
    pub(crate) kind: u8,
    pub(crate) code: u8,
    pub(crate) data: [u8; 4],
}

impl Icmp {
    /// True for the types that section 11.5 names.
    const fn is_passed_on(&self, family: Family) -> bool {
        match family {
            // Destination unreachable, time exceeded (RFC 792).
            Family::V4 => matches!(self.kind, 3 | 11),
            // Destination unreachable, packet too big, time exceeded (RFC 4443).
            Family::V6 => matches!(self.kind, 1..=3),
        }
    }

    /// The next hop's MTU for the types that have one, and zero for others (section 18.13).
    const fn error_data(&self, family: Family) -> [u8; 4] {
        match (family, self.kind, self.code) {
            (Family::V4, 3, 4) | (Family::V6, 2, _) => self.data,
            _ => [0; 4],
        }
    }
}

impl AllocationTable {
    /// The Data indication with the message, and the 5-tuple that it goes to.
    pub(crate) fn icmp(
        &mut self,
        now: Instant,
        at: RelayId,
        icmp: Icmp,
        counters: &mut RelayCounters,
    ) -> Option<(FiveTuple, Writer)> {
        let peer = SocketAddr::new(icmp.peer.ip().to_canonical(), icmp.peer.port());
        let family = Family::of(peer.ip());
        if !icmp.is_passed_on(family) || !self.rules.is_outside(peer) {
            counters.dropped.icmp += 1;
            return None;
        }
        self.icmp_indication(now, at, Icmp { peer, ..icmp }, counters)
    }

    /// Reports a packet that had no route as "port unreachable". TURN has no error response to
    /// data.
    #[cold]
    pub(super) fn report_unreachable(
        &mut self,
        now: Instant,
        at: RelayId,
        peer: SocketAddr,
        counters: &mut RelayCounters,
    ) {
        let (kind, code) = if peer.is_ipv4() { (3, 3) } else { (1, 4) };
        let icmp = Icmp { peer, kind, code, data: [0; 4] };

        if let Some((to, writer)) = self.icmp_indication(now, at, icmp, counters) {
            self.order(Order::Transmit { to, payload: Box::new(writer.finish()) });
        }
    }

    fn icmp_indication(
        &mut self,
        now: Instant,
        at: RelayId,
        icmp: Icmp,
        counters: &mut RelayCounters,
    ) -> Option<(FiveTuple, Writer)> {
        let peer = icmp.peer;
        let now_ns = self.shared.nanos(now);
        let owner = self.ports.get(at).and_then(|port| port.owner);
        let Some(allocation) = owner.and_then(|key| self.slab.get_mut(key)) else {
            counters.dropped.no_allocation += 1;
            return None;
        };
        if !allocation.permits(now, peer.ip()) {
            counters.dropped.no_permission += 1;
            return None;
        }
        if !allocation.take_icmp(now_ns) {
            counters.dropped.icmp += 1;
            return None;
        }
        counters.icmp += 1;
        let tuple = allocation.tuple;
        let mut writer = Writer::new(Class::Indication, DATA, self.next_indication_id());
        writer.xor_address(attr::XOR_PEER_ADDRESS, peer);
        writer.icmp(icmp.kind, icmp.code, icmp.error_data(Family::of(peer.ip())));
        Some((tuple, writer))
    }
}
