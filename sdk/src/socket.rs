//! Manages the node's UDP sockets and routes each peer's traffic to the right address.
//!
//! STUN, connectivity checks, TURN and QUIC all share the same sockets.

pub(crate) mod batch;
pub(crate) mod demux;
pub(crate) mod forward;
pub(crate) mod jumbo;
pub(crate) mod keyed_notify;
mod last_packet;
pub(crate) mod mux;
pub(crate) mod paths;
pub(crate) mod pieces;
pub(crate) mod punch_sockets;
pub(crate) mod receive;
pub(crate) mod relay;
