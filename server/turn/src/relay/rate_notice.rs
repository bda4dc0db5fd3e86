//! Notifies a node that a rate limit is dropping its packets.
//!
//! To the node, these drops look like any other loss. The notice lets it report the real cause to
//! its application and its server, whichever server or seed runs the relay. Other TURN clients do
//! not get notices.

use std::net::SocketAddr;

use meetpoint_proto::explain::RelayLimit;
use meetpoint_stun::Writer;

use crate::attr;
use crate::holder::Holder;
use crate::message::{Class, DATA, TransactionId};
use crate::relay::slab::Key;
use crate::relay::table::{AllocationTable, Order};

/// The minimum time between two notices for one allocation.
const NOTICE_INTERVAL_NS: u64 = 2_000_000_000;

impl AllocationTable {
    /// Queues a notice about a dropped packet to or from `peer`, unless one was sent recently.
    #[cold]
    pub(super) fn notify_rate_limited(&mut self, now_ns: u64, key: Key, peer: SocketAddr, limit: RelayLimit) {
        let Some(allocation) = self.slab.get_mut(key) else { return };
        if allocation.holder == Holder::Other || now_ns < allocation.next_notice_ns {
            return;
        }
        allocation.next_notice_ns = now_ns + NOTICE_INTERVAL_NS;
        let to = allocation.tuple;

        let mut writer = Writer::new(Class::Indication, DATA, self.next_indication_id());
        writer.xor_address(attr::XOR_PEER_ADDRESS, peer);
        writer.attribute(attr::MEETPOINT_RATE_LIMIT, &[limit.code()]);
        self.order(Order::Transmit { to, payload: Box::new(writer.finish()) });
    }

    pub(super) fn next_indication_id(&mut self) -> TransactionId {
        self.indications = self.indications.wrapping_add(1);

        let mut id = [0; 12];
        id[4..].copy_from_slice(&self.indications.to_be_bytes());
        TransactionId(id)
    }
}
