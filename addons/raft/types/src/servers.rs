//! The answers to an operator's requests about servers.

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// How far a server is behind the leader, across the registry and all stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lag {
    /// The number of log entries that the server lacks. Zero only if it has all data.
    pub changes: u64,
    /// Whether the server keeps up. Under load it does so while it lacks the newest few changes.
    pub is_caught_up: bool,
}

/// One server, as the server that was asked sees it.
#[derive(Debug)]
pub struct ServerState {
    /// The server's id in the Raft group.
    pub id: u64,
    /// The name that the operator uses.
    pub name: String,
    /// The address for other servers.
    pub raft: String,
    /// `leader`, `follower`, `edge` or `learner`.
    pub role: &'static str,
    /// `None` if the server does not respond.
    pub lag: Option<Lag>,
    /// When the server's process was started, in milliseconds since 1970, as last reported.
    pub started_ms: Option<i64>,
}

/// Why a server was not removed, or not restarted.
#[derive(Debug, Error)]
pub enum RemoveError {
    /// No server has this name or address.
    #[error("there is no such server")]
    Unknown,
    /// The leader can't be removed.
    #[error("that server is the leader, and the leader cannot be removed")]
    Leads,
    /// The consensus or the other server refused, for this reason.
    #[error("{0}")]
    Refused(String),
}

/// An HTTP response about one server's own process, which another server passes on to its client.
#[derive(Debug)]
pub struct ProcessResponse {
    /// The status code.
    pub status: u16,
    /// The value of `Content-Type`.
    pub media_type: String,
    /// The whole body.
    pub body: Vec<u8>,
}
