//! A node's UDP sockets, which STUN, checks, TURN and QUIC share, and which address carries which peer's data.

pub(crate) mod batch;
pub(crate) mod demux;
pub(crate) mod forward;
pub(crate) mod jumbo;
mod last_packet;
pub(crate) mod mux;
pub(crate) mod paths;
pub(crate) mod pieces;
pub(crate) mod punch_sockets;
pub(crate) mod relay;
