//! Code shared by the SDK's language bindings.
//!
//! * [`Endpoint`] opens and accepts connections for a node or one of its protocols.
//! * [`ByteStream`] and [`Listener`] are the TCP-like streams of `dial` and `listen`.
//! * [`Failure`] represents any SDK error as a [`Kind`], a stable code and a message.
//! * [`builder`] configures a node from name-value pairs.
//! * [`Sender`] and [`Receiver`] are stream halves that can be shared between threads or tasks.
//!   Canceling an operation on them does not lose data.
//! * [`Room`] and [`Channel`] are handles that can be shared between threads or tasks.
//! * [`events`] converts events and peers to JSON, and [`States`] does so for a node's state.
//! * [`Ending`] reports why a node has shut down, so that serving loops do not stop silently.
//! * [`leave_all`] shuts down all nodes when the process exits.
//! * [`runtime`] returns the Tokio runtime that runs the nodes.
//!
//! Language-specific code does not belong in this crate.

mod backlog;
mod byte_stream;
mod channel;
mod close_reason;
mod ending;
mod endpoint;
pub mod events;
mod exit;
mod failure;
mod listener;
#[cfg(not(target_family = "wasm"))]
mod log;
mod protocols;
mod room;
#[cfg_attr(target_family = "wasm", path = "runtime/web.rs")]
mod runtime;
mod settings;
mod state;
mod streams;

pub use byte_stream::ByteStream;
pub use channel::Channel;
pub use close_reason::CLOSE_REASONS;
pub use ending::Ending;
pub use endpoint::Endpoint;
pub use exit::leave_all;
pub use failure::{Failure, Kind};
pub use listener::Listener;
#[cfg(not(target_family = "wasm"))]
pub use log::print_warnings;
pub use room::{Room, RoomEvents};
pub use runtime::runtime;
pub use settings::{builder, new_key};
pub use state::States;
pub use streams::{Receiver, SendHalf, Sender};
