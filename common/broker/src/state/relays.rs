//! The per-member state for relay selection.

use std::collections::BTreeMap;
use std::net::IpAddr;

use meetpoint_proto::NodeId;
use meetpoint_proto::wire::RelayRtt;

use super::allowance::Allowance;

/// What a member has reported about relays, and was told.
#[derive(Debug, Default)]
pub(crate) struct MemberRelays {
    pub(crate) rtts: Vec<RelayRtt>,
    pub(crate) pairs: BTreeMap<NodeId, RelayedPair>,
    pub(crate) allowance: Allowance,
    pub(crate) told_servers: Vec<IpAddr>,
    pub(crate) told_closed: Vec<IpAddr>,
}

/// One side of a relayed pair.
#[derive(Debug)]
pub(crate) struct RelayedPair {
    pub(crate) relays: Vec<IpAddr>,
    pub(crate) failed: Vec<IpAddr>,
    /// The member was sent `relays` after its last report.
    pub(crate) is_told: bool,
}

impl MemberRelays {
    pub(crate) fn rtt_us(&self, relay: IpAddr) -> Option<u32> {
        self.rtts.iter().find(|rtt| rtt.relay == relay).map(|rtt| rtt.rtt_us)
    }
}
