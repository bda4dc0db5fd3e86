//! Determines the network class of each member, and upgrades or downgrades it as the evidence
//! changes.
//!
//! Start with `machine`. The other modules supply its evidence.
//!
//! * `machine` is the state machine, and the only code that changes a class.
//! * `observations` records the addresses at which a member is observed.
//! * `stun_credentials` sends a member the credential that it needs to be observed.
//! * `dial_backs` runs the tests that prove a member's reachability.
//! * `witnesses` selects the sender of a dial-back.
//! * `nat_hints` caches NAT behavior for other nodes behind the same NAT.
//! * `suspicions` detects problems in the server's own network that distort the evidence.

mod dial_backs;
mod machine;
pub(crate) mod nat_hints;
mod observations;
mod stun_credentials;
mod suspicions;
mod witnesses;

pub(crate) use machine::Trigger;
