//! The I/O layer of the STUN and TURN server, which drives the state machine in [`meetpoint_turn`].
//!
//! This crate owns the sockets, threads and connections, while the state machine makes all protocol
//! decisions. To run a server:
//!
//! 1. Bind the listeners with [`Sockets::bind`].
//! 2. Pass them and a [`Config`] to [`RelayServer::new`], which also returns the [`StunChannels`]
//!    for the broker.
//! 3. Call [`RelayServer::run`]. While it runs, you can use a [`RelayHandle`] to list and delete
//!    allocations, read counters and change quotas.
//!
//! The server is split into shards, each running on its own thread (one per core). The shards are
//! implemented in the `udp` module, with the packet loop in `udp/shard.rs`. The `stream` module
//! accepts TCP and TLS connections and forwards their frames to the shards.
//!
//! [`ConnectionLimiter`], [`HandshakeQueue`], [`next_connection`], [`proxy_protocol`] and the
//! address helpers are public so that all of a server's listeners can follow the same rules.
//!
//! This crate does not deal with storage, HTTP or command-line flags. Credentials and addresses
//! arrive through watch channels, so a packet never waits for a database.

mod addresses;
mod adopted;
mod connection_limiter;
mod handshake_queue;
mod keys;
mod listener;
pub mod proxy_protocol;
mod server;
mod sockets;
mod source;
mod stream;
mod stun_channel;
mod udp;

pub use addresses::{Addresses, as_seen, has_ipv6, machine_ips};
pub use connection_limiter::{ConnectionLimiter, ConnectionPermit, LimitReached};
pub use handshake_queue::HandshakeQueue;
pub use keys::RelayKeys;
pub use listener::next_connection;
pub use server::{Config, RelayServer, RunError, TurnConfig};
pub use sockets::{BindConfig, BindError, ListenerAddrs, ListenerKind, Sockets, StreamKind};
pub use source::Source;
pub use stream::{STALL_TIMEOUT, STUN_ALPN, STUN_REQUEST, TLS_HANDSHAKE, TURN_ALPN};
pub use stun_channel::{STUN_QUEUE, StunChannels, StunObservation, StunRequest};
pub use udp::{AllocationSnapshot, RelayHandle, ShardState, StunError};
