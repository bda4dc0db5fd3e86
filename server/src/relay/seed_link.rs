//! The link between a cluster's home server and a remote seed.
//!
//! ```text
//! node --- STUN, TURN --------------------> seed <=== link ===> home server
//! node --- control channel, TLS to home --> seed ==== still encrypted =====>
//! ```
//!
//! Either side can open the link. It starts as an HTTP upgrade ([`transport`]), so it works through
//! reverse proxies. Inside the upgraded connection, the two sides establish their own TLS session
//! and authenticate with their keys ([`handshake`]). The connection is then multiplexed. The first
//! stream carries [`messages`] between the broker and the seed's STUN server, and each additional
//! stream carries one client connection.
//!
//! [`homes`] implements the seed side, which is used by `meetpoint seed` and by foreign servers
//! (full servers that act as a seed for another server's cluster). The home server side is in the
//! `seeds` module.

pub(crate) mod failures;
pub(crate) mod handshake;
pub(crate) mod homes;
pub(crate) mod invitation;
pub(crate) mod messages;
mod repeats;
pub(crate) mod transport;

use std::io;

use meetpoint_proto::wire::Refusal;

/// The clients that one seed passes on at once.
pub(crate) const MAX_CLIENTS: usize = 4_000;

/// Why there is no link.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LinkError {
    /// One side does not accept the other.
    #[error("{}", .0.detail.as_ref().unwrap_or(&.0.hint).replace(char::is_control, " "))]
    Refused(Refusal),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl LinkError {
    /// Whether a server has responded that does not accept links for the cluster.
    pub(crate) fn is_unsupported(&self) -> bool {
        matches!(self, Self::Io(error) if error.kind() == io::ErrorKind::Unsupported)
    }
}

/// The multiplexer's settings: a stream for each client, and some that are closing. All buffers together stay below 1 GiB.
pub(crate) fn mux_config() -> yamux::Config {
    let mut config = yamux::Config::default();
    config.set_max_num_streams(MAX_CLIENTS + 64);
    config
}
