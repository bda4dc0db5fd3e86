//! Encrypted peer-to-peer QUIC connections, with NAT traversal and relay fallback.
//!
//! Meetpoint connects programs that are behind NATs and firewalls. Each program runs a [`Node`],
//! which joins a *cluster* through a rendezvous server that you host. Nodes in the same cluster can
//! then connect to each other by name. Connections are direct when UDP hole punching succeeds, and
//! fall back to the server's relay otherwise. Either way, they are encrypted end to end and
//! authenticated with both nodes' keys.
//!
//! This crate requires a [Tokio](tokio) runtime with I/O and timers enabled.
//!
//! # Example
//!
//! To run these two programs, start a server with `meetpoint serve` and set `JOIN_TOKEN` to the
//! join token that the server writes to its data directory. The first program joins the cluster as
//! `bob` and echoes every message it receives:
//!
//! ```no_run
//! use meetpoint::{Connection, Node};
//!
//! type Error = Box<dyn std::error::Error + Send + Sync>;
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Error> {
//!     let node = Node::builder("https://127.0.0.1:8080")
//!         .name("bob")
//!         .join_token(std::env::var("JOIN_TOKEN")?)
//!         .start()
//!         .await?;
//!
//!     while let Some(connection) = node.accept().await {
//!         tokio::spawn(echo(connection));
//!     }
//!     Ok(())
//! }
//!
//! async fn echo(connection: Connection) -> Result<(), Error> {
//!     let (mut send, mut recv) = connection.accept_bi().await?;
//!     let message = recv.read_to_end(1024).await?;
//!     send.write_all(&message).await?;
//!     send.finish()?;
//!     Ok(())
//! }
//! ```
//!
//! The second program joins as `alice`, sends a message to `bob` and prints the reply:
//!
//! ```no_run
//! use meetpoint::Node;
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let node = Node::builder("https://127.0.0.1:8080")
//!         .name("alice")
//!         .join_token(std::env::var("JOIN_TOKEN")?)
//!         .start()
//!         .await?;
//!
//!     let connection = node.connect_when_present("bob").await?;
//!     let (mut send, mut recv) = connection.open_bi().await?;
//!     send.write_all(b"hello").await?;
//!     send.finish()?;
//!
//!     let reply = recv.read_to_end(1024).await?;
//!     println!("bob replied: {}", String::from_utf8_lossy(&reply));
//!
//!     node.leave().await;
//!     Ok(())
//! }
//! ```
//!
//! # Nodes
//!
//! Use [`Node::builder`] to configure a node and [`Builder::start`] to join a cluster. The node
//! maintains a control connection to the server in the background and reconnects automatically if
//! that connection drops. [`Node::events`] reports changes, such as peers coming online or going
//! offline. When you are done, call [`Node::leave`] to deliver any remaining data and shut down.
//!
//! # Connections and streams
//!
//! There are two ways to communicate with a peer:
//!
//! - [`Node::connect`] and [`Node::accept`] return a [`Connection`], which carries many concurrent
//!   QUIC streams as well as unreliable datagrams. To run several application protocols on one
//!   node, register each of them with [`Node::protocol`].
//! - [`Node::dial`] and [`Node::listen`] provide a single byte [`Stream`] that behaves like a TCP
//!   stream. Use these with code that was written for TCP.
//!
//! The network route between two nodes is called a *path*. A connection can switch paths, for
//! example from the relay to a direct path, without interrupting its streams. [`Connection::path`]
//! returns the current one.
//!
//! # Coordinating nodes
//!
//! - A [`Room`] is a named group in which nodes can discover each other.
//! - A [`Lease`] is a distributed lock that only one node can hold at a time.
//! - The [`logs`] module provides durable logs that all nodes read in the same order.
//! - The [`directory`] module tracks which nodes store which *blocks* (named pieces of data, such
//!   as files).
//!
//! Logs and the directory are add-ons. Their clients are linked into your program only if you use
//! them.
//!
//! # Cargo features
//!
//! No features are enabled by default.
//!
//! - `axum`: Lets you pass a [`Listener`] to `axum::serve`.
//! - `directories`: Finds and registers servers in Consul or etcd (`sources::Consul` and
//!   `sources::Etcd`).
//! - `dns`: Finds servers using DNS SRV records (`Builder::seeds_of` and `sources::Dns`).
//! - `mdns`: Finds and announces servers on the local network using mDNS (`sources::Mdns`).
//! - `opentelemetry`: Creates OpenTelemetry spans for outgoing and incoming connections.
//! - `portmap`: Requests a port mapping from the router using UPnP, NAT-PMP or PCP.
//! - `rendezvous`: Lets a publicly reachable node introduce its peers to each other while no server
//!   is available.
//! - `tower`: Adds `Node::connector`, a connector for hyper and tonic clients.
//! - `webrtc`: Adds `Connection::webrtc`, which runs webrtc-rs protocols such as SCTP over a
//!   connection.
//!
//! # Where to go next
//!
//! - [`Builder`] documents all configuration options, and [`sources`] provides ways to discover
//!   servers at run time.
//! - [`StartError`] and [`ConnectError`] describe how joining and connecting can fail.
//!   [`Node::explain`] helps you find out why a connection is not direct.
//! - The Meetpoint repository contains a guide to this crate in `docs/guides/sdk.md`, and complete
//!   programs in `sdk/examples`.

// The modules are layered, from the public API down to the sockets. Each module may import only
// from lower layers, which a test in `tests/workspace` enforces.
//
// - `stream`: TCP-like byte streams, and their adapters for tower and axum.
// - `node`: `Node` and its builder, startup and shutdown, and connectivity diagnostics.
// - `addons`: The clients for the block directory and for logs.
// - `driver`: The task that owns the agent (the state machine in `meetpoint-agent`) and performs
//   I/O for it. Also handles introductions by peers while no server is reachable.
// - `api`: The handles that applications use (connections, protocols, leases and events), and the
//   state and commands that they share with the driver. `api::lifetime` documents what each handle
//   keeps alive.
// - `sources`: Server discovery and announcement, and the pool of known servers.
// - `quic`: QUIC connections between nodes, authenticated by key, and their datagrams.
// - `portmap`: Port mapping on the router.
// - `socket`: The UDP sockets for STUN, connectivity checks, TURN and QUIC, and the table that maps
//   peers to addresses.
// - `server`: The control channel, and server authentication.
// - `network`: The filter for all outgoing traffic, discovery of local addresses, routers and NAT
//   behavior, and a minimal HTTP client.
// - `key`: The node's identity.
// - `clock`: Detection of changes to the system clock.
// - `tasks`: Supervision of background tasks.
// - `trace`: OpenTelemetry spans.
//
// This crate deliberately makes no routing decisions. The agent decides which peers to send to,
// when to send, and which path to use.

mod addons;
mod api;
#[doc(hidden)]
pub mod clock;
mod driver;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod key;
mod network;
mod node;
#[cfg_attr(not(feature = "portmap"), path = "portmap/none.rs")]
mod portmap;
mod quic;
mod server;
mod socket;
pub mod sources;
mod stream;
#[doc(hidden)]
pub mod tasks;
#[doc(hidden)]
pub mod trace;

pub use addons::directory::Directory;
pub use addons::{directory, logs};
pub use api::connect_error::ConnectError;
pub use api::connection::{Connection, ConnectionStats};
pub use api::event::{Classification, Event, Events, Peer};
pub use api::lease::{Lease, LeaseError};
pub use api::path_info::{Detour, PathInfo, PathKind};
pub use api::peer_ref::PeerRef;
pub use api::protocol::Protocol;
pub use api::room::{Room, RoomError, RoomEvent, RoomMember};
pub use api::undelivered::Undelivered;
#[cfg(feature = "webrtc")]
pub use api::webrtc;
pub use bytes::Bytes;
pub use key::{KeyError, NodeKey};
pub use meetpoint_proto::access::Action;
pub use meetpoint_proto::explain::RelayLimit;
pub use meetpoint_proto::id::Fingerprint;
pub use meetpoint_proto::wire::{MemberReport, MemberWork, Offer, Refusal, ServiceWork, StunServer};
pub use meetpoint_proto::{
    ClusterNetwork, Code, EffectiveNetwork, Evidence, NatBehavior, NatDepth, NetworkClass, NetworkType,
    NodeId, Reachability, SeedAddr,
};
pub use network::egress::Blocked;
pub use network::http::HttpError;
pub use network::netcheck::nat_behavior;
pub use node::Node;
pub use node::builder::Builder;
pub use node::start_error::StartError;
pub use node::text::Text;
#[cfg(feature = "portmap")]
pub use portmap::{PortMapping, port_mapping};
pub use quic::{ConnectError as HandshakeError, ProtocolError};
pub use quinn::{
    ClosedStream, ConnectionError, ReadError, ReadExactError, ReadToEndError, RecvStream, ResetError,
    SendDatagramError, SendStream, StoppedError, StreamId, VarInt, WriteError,
};
#[doc(hidden)]
pub use server::examine::examine_server;
pub use server::signed_request::SignedRequest;
pub use server::stream::{OpenError, OpenStage, ServerStream, open_private_stream, open_stream};
pub use server::tls::Pins;
pub use server::url::{ServerUrl, UrlError};
pub use socket::mux::SocketStats;
pub use sources::ServerError;
#[cfg(feature = "tower")]
pub use stream::Connector;
pub use stream::{Listener, PeerIdentity, Stream};
pub use tasks::TaskFailure;
