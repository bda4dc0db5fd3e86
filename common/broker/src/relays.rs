//! Advertises STUN servers and relays to members, and selects the relays for each pair of nodes.
//!
//! * `sites` determines which STUN servers and relays a member may use.
//! * `allocations` tracks a member's relayed addresses and forwards them to its peers.
//! * `selection` selects the primary and the standby relay of a pair.
//! * `member_relay` connects the members of clusters that have no TURN relay.
//! * `round_trips` averages the round-trip times to each relay.

mod allocations;
pub(crate) mod member_relay;
pub(crate) mod round_trips;
mod selection;
mod sites;
