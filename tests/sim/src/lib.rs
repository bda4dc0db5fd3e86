//! A simulated internet: the real broker, the real STUN server and real agents in virtual time,
//! behind model NATs.
//!
//! Only the shells are modelled: the machines under test are the ones that ship. The environment is a model too: NATs as in RFC
//! 4787 ([`middlebox`]), and latency, jitter, loss and reordering ([`world`]). One seed makes one [`case`], and one case always
//! gives the same run, so a failure is replayed by its seed.
//!
//! An [`oracle`] of a few lines decides whether two nodes *can* meet. It knows the two NATs and nothing of our code.
//!
//! The same world also carries whole nodes of the SDK, with their QUIC connections. See [`live`].
//!
//! This crate is used by Meetpoint's tests and by `meetpoint demo`. It has no public API, and may
//! change in any release.
#![doc(hidden)]
#![allow(missing_docs, reason = "this crate has no public API")]

mod arrivals;
pub mod case;
pub mod containers;
mod detours;
pub mod history;
pub mod introducers;
pub mod line;
pub mod live;
pub mod middlebox;
pub mod nats;
mod node;
pub mod oracle;
mod passes;
mod pauses;
mod relays;
pub mod reported;
pub mod seeds;
mod shells;
mod transport;
pub mod upgrades;
pub mod world;

pub use case::{Case, Report};
