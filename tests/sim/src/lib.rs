//! A simulated internet: the real broker, the real STUN server and real agents in virtual time,
//! behind model NATs.
//!
//! Only the shells are modelled: the machines under test are the ones that ship. The environment is a model too: NATs as in RFC
//! 4787 ([`middlebox`]), and latency, jitter, loss and reordering ([`world`]). One seed makes one [`case`], and one case always
//! gives the same run, so a failure is replayed by its seed.
//!
//! An [`oracle`] of a few lines decides whether two nodes *can* meet. It knows the two NATs and nothing of our code.
#![allow(missing_docs, reason = "this crate is only used by our tests")]

mod arrivals;
pub mod case;
pub mod containers;
mod detours;
pub mod history;
pub mod introducers;
pub mod middlebox;
pub mod nats;
mod node;
pub mod oracle;
mod pauses;
mod relays;
pub mod reported;
pub mod seeds;
mod shells;
mod transport;
pub mod upgrades;
pub mod world;

pub use case::{Case, Report};
