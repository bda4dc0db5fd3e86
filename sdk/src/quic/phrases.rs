//! The reason phrases with which a node closes connections.
//!
//! Applications may use any close code, so peers recognize a reason by its exact text. These texts
//! are part of the protocol and must not change.

/// The node is shutting down, and the peer has acknowledged all data.
pub(crate) const NODE_LEAVES: &str = "the node leaves the cluster";
pub(crate) const NODE_DROPPED: &str = "the node was dropped";

/// The node is shutting down without lingering.
pub(crate) const NODE_FAILED: &str = "the node shut down after an internal error";
pub(crate) const NO_SERVER: &str = "the node gave up trying to reach a server";
/// This prefix is followed by the server's reason.
pub(crate) const REJECTED: &str = "the node was rejected by the server: ";

/// The connection was closed before the application accepted it.
pub(crate) const BUSY: &str = "this node does not take connections so fast";
pub(crate) const NOT_ACCEPTED: &str = "this node does not accept the protocol any more";
pub(crate) const NOT_PERMITTED: &str = "no access rule allows this connection";

/// The access rules no longer allow an open connection.
pub(crate) const DENIED: &str = "the server no longer permits this connection";
pub(crate) const LAPSED: &str =
    "access has expired, because a pass (JWT) was not renewed or a node was disconnected for too long";

/// The pass of a verified peer has expired.
pub(crate) const PASS_EXPIRED: &str =
    "the peer's pass (JWT) has expired according to this machine's clock, and no new one has arrived";

/// Streams may be blocking each other, and there is no memory to let them continue.
pub(crate) const OVER_BUDGET: &str = "unread data has used up the receiver's budget; read streams \
    concurrently, lower `max_streams`, or raise `receive_budget` and `receive_budget_per_peer`";

/// The peer is lost.
pub(crate) const PATH_LOST: &str = "all paths to the peer were lost";
pub(crate) const PEER_LEFT: &str = "the peer has left";
pub(crate) const PEER_RESTARTED: &str = "the peer restarted";
pub(crate) const PEER_REMOVED: &str = "the peer was removed from the cluster";
pub(crate) const UNHEARD: &str = "the peer no longer recognizes this connection";

/// Lingering has failed because the peer is silent.
pub(crate) const STALLED: &str = "the peer stopped responding before it acknowledged all data";
/// Lingering has failed because it took too long.
pub const LINGER_EXPIRED: &str = "the linger timeout expired before the peer acknowledged all data";
