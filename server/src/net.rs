//! Sockets, addresses, the TLS identity and connection limits, shared by all listeners.

pub(crate) mod addresses;
pub(crate) mod challenge_listener;
pub(crate) mod gate;
pub(crate) mod hop;
pub(crate) mod identity;
pub(crate) mod join_queue;
pub(crate) mod listen;
pub(crate) mod mux;
pub(crate) mod ports;
pub(crate) mod trusted_proxies;
pub(crate) mod unverified_tls;
