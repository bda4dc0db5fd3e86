//! Tracks a node's NAT64 state and presents NAT64 to the agent as a virtual IPv4 interface.

use std::ops::Deref;

use meetpoint_agent::Interface;
use meetpoint_io::nat64::{CLAT_ADDR, Nat64};

/// The translation that a node currently uses.
#[derive(Debug, Default)]
pub(crate) struct NodeNat64(Nat64);

impl NodeNat64 {
    /// The interface that tells the agent that it has IPv4. It is never offered to peers.
    pub(crate) fn interface(&self) -> Option<Interface> {
        self.is_active().then_some(Interface { ip: CLAT_ADDR.into(), prefix_len: 32 })
    }
}

impl Deref for NodeNat64 {
    type Target = Nat64;

    fn deref(&self) -> &Nat64 {
        &self.0
    }
}
