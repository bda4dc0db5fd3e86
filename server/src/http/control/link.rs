//! The control link: multiplexes all control connections that a server holds over one connection to the
//! leader's broker.
//!
//! The holding server does TLS, HTTP, the WebSocket and keep-alives, and reads no other message. The connections outlast the link: on the next one
//! it has them resumed, by the records that the broker has sent. If the holding server leads itself, its link stays inside the process.
//!
//! * `frames`: what the two ends send.
//! * `follower`: the holding server's end. `upgrade`: its HTTP.
//! * `leader`: the broker's end.

mod follower;
mod frames;
mod leader;
mod upgrade;

pub(crate) use follower::HeldConnections;
pub(crate) use leader::accept;
pub(crate) use upgrade::{ControlUpgrade, is_control_request};

use crate::http::listener::arrival::ByteStream;
use crate::service::broker_channel::Via;

/// A link that a server has opened.
pub(crate) struct ControlLink {
    pub(crate) stream: Box<dyn ByteStream>,
    /// `None`: this server holds the connections.
    pub(crate) via: Option<Via>,
}
