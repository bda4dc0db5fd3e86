//! Application-facing handles for connections, protocols, rooms, leases and events.
//!
//! The handles communicate with the driver (the task that performs the node's I/O) through shared
//! state and a command queue.

mod blocked_opens;
pub(crate) mod command;
pub(crate) mod connect_error;
pub(crate) mod connect_history;
pub(crate) mod connection;
pub(crate) mod context;
pub(crate) mod default_protocol;
mod dial_queue;
pub(crate) mod dialer;
pub(crate) mod event;
pub(crate) mod explain;
pub(crate) mod lease;
pub(crate) mod lifetime;
pub(crate) mod pass;
pub(crate) mod path_info;
pub(crate) mod peer_ref;
pub(crate) mod permit;
pub(crate) mod protocol;
pub(crate) mod room;
pub(crate) mod service;
pub(crate) mod shared;
mod standing;
pub(crate) mod state;
mod supervisor;
pub(crate) mod undelivered;
#[cfg(feature = "webrtc")]
pub mod webrtc;
