//! The types that the application holds and reads of a node: connections, protocols, leases and events. Application and driver share a
//! state and a queue of commands.

pub(crate) mod command;
pub(crate) mod connect_history;
pub(crate) mod connection;
pub(crate) mod context;
pub(crate) mod event;
pub(crate) mod lease;
pub(crate) mod lifetime;
pub(crate) mod pass;
pub(crate) mod path_info;
pub(crate) mod permit;
pub(crate) mod protocol;
pub(crate) mod room;
pub(crate) mod shared;
pub(crate) mod undelivered;
#[cfg(feature = "webrtc")]
pub mod webrtc;
