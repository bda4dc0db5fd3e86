//! The answers to an operator's requests about servers.

use thiserror::Error;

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
    /// The number of log entries that the server lacks; `None` if it does not answer.
    pub behind: Option<u64>,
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
    #[error("this server leads: stop it first, and another one takes over")]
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
