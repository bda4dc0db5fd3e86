//! The control link, used in replicated deployments to multiplex node connections from one server
//! to the leader's broker over a single connection.
//!
//! The server that a node is connected to is called the *holding server*. It handles TLS, HTTP,
//! WebSocket framing and keep-alives, and forwards all other messages without interpreting them.
//! Control connections stay open if the link goes down. Once a new link is up, the holding server
//! resumes them from session state (resumption records) that the broker sent earlier. If the
//! holding server is itself the leader, the link is an in-process connection.
//!
//! * `frames`: the messages exchanged over a link.
//! * `follower`: the holding server's side of a link.
//! * `upgrade`: the holding server's handling of WebSocket upgrade requests.
//! * `leader`: the broker's side of a link.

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
