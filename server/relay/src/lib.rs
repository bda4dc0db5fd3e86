//! Relays packets and answers STUN: the sockets, threads and connections around the state machine of
//! [`meetpoint_turn`], which makes the decisions.
//!
//! 1. [`Sockets::bind`] binds the listeners.
//! 2. [`RelayServer::new`] makes a server of them and a [`Config`], and returns the [`StunChannels`] for the broker.
//! 3. [`RelayServer::run`] serves. Meanwhile a [`RelayHandle`] lists and ends allocations, reads counters and changes quotas.
//!
//! `udp` has the shards, one thread for each core; `udp/shard.rs` is where a packet is relayed. `stream` accepts TCP and TLS connections,
//! and passes their frames to the shards.
//!
//! [`ConnectionLimiter`], [`HandshakeQueue`], [`next_connection`], [`proxy_protocol`] and the
//! functions on addresses are public because all listeners of a server follow the same rules.
//!
//! Deliberately absent: storage, HTTP and flags. Credentials and addresses arrive through watch channels, so no packet waits for a
//! database.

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
pub use stream::{STUN_REQUEST, TLS_HANDSHAKE, TURN_ALPN};
pub use stun_channel::{STUN_QUEUE, StunChannels, StunObservation, StunRequest};
pub use udp::{AllocationSnapshot, RelayHandle, ShardState, StunError};
