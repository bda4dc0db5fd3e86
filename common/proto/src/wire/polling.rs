//! URL paths and limits for running the control channel over HTTP long polling (RFC 6202).
//!
//! Long polling is the fallback for networks that block or break WebSockets. It carries the same
//! messages, but wraps each one in a JSON string. This preserves the exact bytes, which the
//! handshake signatures depend on.
//!
//! Each side numbers its messages starting from 0. Once the initial request has succeeded, any
//! later request can be retried without losing or duplicating messages.

use super::MAX_FRAME_BYTES;

/// `POST`: opens a channel.
pub const OPEN_PATH: &str = "/v1/control/open";
/// `POST`: carries messages of the node.
pub const SEND_PATH: &str = "/v1/control/send";
/// `POST`: acknowledges messages of the server, and waits for more.
pub const RECEIVE_PATH: &str = "/v1/control/receive";
/// The header with the channel's token. It is not part of the URL, which proxies log.
pub const CHANNEL_HEADER: &str = "meetpoint-channel";
/// The longest wait of a request for messages. Proxies commonly give up after 30 or 60 s.
pub const MAX_WAIT_MS: u32 = 20_000;
/// A batch takes no further message once it has this many bytes.
pub const FULL_BATCH_BYTES: usize = 16 * 1024;
/// The largest body of a request or an answer. Escaping at most doubles the length of a message.
pub const MAX_BODY_BYTES: usize = 3 * MAX_FRAME_BYTES;
/// The path of sessions that carry TURN.
pub const RELAY_PATH: &str = "/v1/control/relay";

/// The steps of a session of logs or of the relay, each a `POST` below its path. These requests are never repeated.
pub mod session {
    /// Opens a session. The answer is the token for the header `meetpoint-channel` of the other steps.
    pub const OPEN: &str = "/open";
    /// Carries messages of the node, one after the other.
    pub const SEND: &str = "/send";
    /// Waits for messages of the server.
    pub const RECEIVE: &str = "/receive";
    /// A body takes no further message once it has this many bytes.
    pub const FULL_BODY_LEN: usize = 128 << 10;
}
