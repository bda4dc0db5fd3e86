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
//! use meetpoint::Node;
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let node = Node::builder("https://127.0.0.1:8080")
//!         .name("bob")
//!         .join_token(std::env::var("JOIN_TOKEN")?)
//!         .start()
//!         .await?;
//!
//!     let listener = node.listen("echo")?;
//!     loop {
//!         let (stream, _peer) = listener.accept().await?;
//!         let (mut reader, mut writer) = stream.into_split();
//!         tokio::spawn(async move { tokio::io::copy(&mut reader, &mut writer).await });
//!     }
//! }
//! ```
//!
//! The second program joins as `alice`, sends a message to `bob` and prints the reply:
//!
//! ```no_run
//! use meetpoint::Node;
//! use tokio::io::{AsyncReadExt, AsyncWriteExt};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let node = Node::builder("https://127.0.0.1:8080")
//!         .name("alice")
//!         .join_token(std::env::var("JOIN_TOKEN")?)
//!         .start()
//!         .await?;
//!
//!     let mut stream = node.dial_when_present("bob", "echo").await?;
//!     stream.write_all(b"hello").await?;
//!     stream.shutdown().await?;
//!
//!     let mut reply = String::new();
//!     stream.read_to_string(&mut reply).await?;
//!     println!("bob replied: {reply}");
//!
//!     node.leave().await;
//!     Ok(())
//! }
//! ```
//!
//! # Essential types
//!
//! | Task | Types |
//! |---|---|
//! | Joining a cluster | [`Builder`], [`Node`] |
//! | Exchanging data | [`Listener`], [`Stream`], [`Connection`] |
//! | Identifying peers | [`PeerIdentity`], [`NodeId`] |
//! | Handling errors | [`StartError`], [`ConnectError`], [`CloseReason`] |
//!
//! The other types are grouped into [modules](#modules). Except for [`sources`] and the add-ons,
//! you can also import them from the crate root, as in `meetpoint::Event`.
//!
//! # Nodes
//!
//! Use [`Node::builder`] to configure a node and [`Builder::start`] to join a cluster. The node
//! maintains a control connection to the server in the background and reconnects automatically if
//! that connection drops. [`Node::events`] reports changes, such as peers coming online or going
//! offline. When you are done, call [`Node::leave`] to deliver any remaining data and shut down.
//!
//! # Streams and connections
//!
//! The API has two levels:
//!
//! - [`Node::dial`] and [`Node::listen`] provide a byte [`Stream`] that behaves like a TCP stream.
//!   Start with these.
//! - If you need datagrams or many short-lived streams, use a [`Connection`] from [`Node::connect`]
//!   and [`Node::accept`], or from a named [`Node::protocol`].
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
//! # HTTP and gRPC
//!
//! Because a [`Stream`] behaves like a TCP stream, you can run HTTP and gRPC over it.
//!
//! - For a hyper client, enable `tower` and replace `HttpConnector::new()` with
//!   `node.connector("web")`. The host in the URL is the name of the peer, as in `http://bob/`.
//! - For a tonic client, enable `tower` and replace `endpoint.connect()` with
//!   `endpoint.connect_with_connector(node.connector("grpc"))`.
//! - For an axum server, enable `axum` and replace `TcpListener::bind(addr).await?` with
//!   `node.listen("web")?`. Handlers identify the peer with `ConnectInfo<PeerIdentity>`.
//! - For a tonic server, enable `tonic` and replace `serve(addr)` with
//!   `serve_with_incoming(node.listen("grpc")?.into_incoming())`. Handlers identify the peer with
//!   `request.extensions().get::<PeerIdentity>()`.
//!
//! Stop the server before you call [`Node::leave`], which cuts off any response that has not been
//! written yet. axum cannot detect that a listener has closed, so also stop it on [`Node::ended`],
//! in case the operator removes the node. [`Node::state`] then holds the reason.
//!
//! # Cargo features
//!
//! No features are enabled by default.
//!
//! | Feature | Enables | Additional crates |
//! |---|---|---|
//! | `axum` | Passing a [`Listener`] to `axum::serve` | 15 |
//! | `browsers` | Direct paths to web pages, which are otherwise relayed | 15 |
//! | `directories` | Server discovery and registration with Consul and etcd | 0 |
//! | `dns` | Server discovery with DNS SRV records (`Builder::seeds_of`) | 54 |
//! | `mdns` | Server discovery and announcement with mDNS (`sources::Mdns`) | 7 |
//! | `opentelemetry` | OpenTelemetry spans for outgoing and incoming connections | 1 |
//! | `portmap` | Port mapping on the router with UPnP, NAT-PMP or PCP | 1 |
//! | `rendezvous` | Introducing peers during a server outage | 1 |
//! | `tonic` | Serving gRPC on a [`Listener`], and the `tower` feature | 24 |
//! | `tower` | `Node::connector`, for hyper and tonic clients | 7 |
//! | `webrtc` | `Connection::webrtc`, for webrtc-rs | 16 |
//!
//! Some features share dependencies, so enabling several may add fewer crates than the table
//! suggests.
//!
//! With `rendezvous`, a publicly reachable node introduces its peers to each other while no server
//! is available. With `webrtc`, you can use a connection as a `webrtc_util::Conn`, and run the
//! SCTP, data channel and DTLS implementations of webrtc-rs over it.
//!
//! # Using the SDK with aws-lc-rs
//!
//! The SDK uses rustls with the `ring` crypto provider. It neither reads nor sets the process-wide
//! default provider.
//!
//! If your program uses rustls with aws-lc-rs, adding the SDK causes Cargo to enable both
//! providers. rustls then cannot choose between them, and panics if your code or a dependency
//! relies on the default provider. To fix this, call
//! `rustls::crypto::aws_lc_rs::default_provider().install_default()` at the start of `main`.
//!
//! # Reducing the binary size
//!
//! Cargo's default `release` profile optimizes for speed, and only profiles in your own workspace
//! apply to your program. The following one makes a minimal node about 40% smaller:
//!
//! ```toml
//! [profile.release]
//! lto = true
//! opt-level = "s"
//! codegen-units = 1
//! strip = true
//! ```
//!
//! Optimizing for size can cost CPU time. If your program transfers a lot of data, measure its
//! throughput with both profiles. Adding `panic = "abort"` also removes the code for unwinding, but
//! a panic in any task then terminates the whole process.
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
// - `limits`: Counters and warnings for the limits that the node reaches.
// - `clock`: Detection of changes to the system clock.
// - `tasks`: Supervision of background tasks, and the runtimes on which they run.
// - `trace`: OpenTelemetry spans.
//
// This crate deliberately makes no routing decisions. The agent decides which peers to send to,
// when to send, and which path to use.
//
// In WebAssembly, the files and directories named `web` replace the modules that need an operating
// system.

#![cfg_attr(
    target_family = "wasm",
    allow(dead_code, reason = "shared modules have items that only native modules use"),
    allow(clippy::useless_conversion, reason = "only native timers have their own `Instant` type")
)]

#[cfg(not(target_family = "wasm"))]
mod addons;
mod api;
#[doc(hidden)]
pub mod clock;
mod driver;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod key;
mod limits;
mod network;
mod node;
#[cfg_attr(not(feature = "portmap"), path = "portmap/none.rs")]
mod portmap;
mod quic;
mod server;
#[cfg(feature = "simulation")]
#[doc(hidden)]
pub mod simulation;
mod socket;
pub mod sources;
mod stream;
#[doc(hidden)]
pub mod tasks;
#[doc(hidden)]
pub mod trace;

#[cfg(not(target_family = "wasm"))]
pub use addons::{directory, logs};
pub use api::connect_error::ConnectError;
pub use api::connection::Connection;
#[cfg(feature = "webrtc")]
pub use api::webrtc;
#[doc(inline)]
pub use meetpoint_proto::NodeId;
pub use node::Node;
pub use node::builder::Builder;
pub use node::start_error::StartError;
pub use node::transient::is_transient;
pub use quic::close_reason::CloseReason;
pub use stream::{Listener, PeerIdentity, Stream};

// The items of these modules can also be imported from the crate root, but are documented only
// once.
#[doc(hidden)]
pub use {config::*, connections::*, coordination::*, diagnostics::*, errors::*, events::*, streams::*};

/// Types for configuring a node with a [`Builder`].
pub mod config {
    pub use meetpoint_proto::id::Fingerprint;
    pub use meetpoint_proto::wire::Offer;
    pub use meetpoint_proto::{ClusterNetwork, NetworkType, SeedAddr};

    pub use crate::key::NodeKey;
    pub use crate::node::text::Text;
    pub use crate::quic::PostQuantum;
}

/// Protocols, QUIC streams and other types for working with a [`Connection`].
pub mod connections {
    pub use bytes::Bytes;
    pub use meetpoint_proto::access::Action;
    pub use quinn::{RecvStream, SendStream, StreamId, VarInt};

    pub use crate::api::peer_ref::PeerRef;
    pub use crate::api::protocol::Protocol;
}

/// Rooms, in which nodes discover each other, and leases, which are distributed locks.
pub mod coordination {
    pub use crate::api::lease::{Lease, LeaseError};
    pub use crate::api::room::{Room, RoomError, RoomEvent, RoomEvents, RoomMember};
}

/// Paths, statistics and NAT detection.
pub mod diagnostics {
    pub use meetpoint_agent::Limit;
    pub use meetpoint_proto::explain::RelayLimit;
    pub use meetpoint_proto::wire::StunServer;
    pub use meetpoint_proto::{NatBehavior, NatDepth};

    pub use crate::api::connection::ConnectionStats;
    pub use crate::api::path_info::{Detour, PathInfo, PathKind};
    #[cfg(not(target_family = "wasm"))]
    pub use crate::network::netcheck::nat_behavior;
    pub use crate::socket::mux::SocketStats;
}

/// Error types and their details.
pub mod errors {
    pub use meetpoint_proto::Code;
    pub use meetpoint_proto::wire::Refusal;
    pub use quinn::{
        ClosedStream, ConnectionError, ReadError, ReadExactError, ReadToEndError, ResetError,
        SendDatagramError, StoppedError, WriteError,
    };

    pub use crate::api::connect_error::WaitingFor;
    pub use crate::api::undelivered::Undelivered;
    pub use crate::key::KeyError;
    pub use crate::network::egress::Blocked;
    pub use crate::network::http::HttpError;
    pub use crate::quic::{ConnectError as HandshakeError, ProtocolError};
    pub use crate::server::stream::{OpenError, OpenStage};
    pub use crate::server::url::UrlError;
    #[doc(inline)]
    pub use crate::tasks::TaskFailure;
}

/// The events that [`Node::events`] reports.
pub mod events {
    pub use meetpoint_proto::{EffectiveNetwork, Evidence, NetworkClass, Reachability};

    pub use crate::api::event::{Classification, Event, Events, Peer};
    pub use crate::api::state::{NodeState, ServerState};
}

/// Messages between the members of a [`Room`].
pub mod messages {
    pub use crate::api::room::{Channel, Message, MessageError, Missed, MissedReason, Payload};
}

/// The halves of a [`Stream`], and adapters for HTTP clients.
pub mod streams {
    #[cfg(feature = "tower")]
    pub use crate::stream::Connector;
    pub use crate::stream::{OwnedReadHalf, OwnedWriteHalf};
}

#[doc(hidden)]
#[cfg(not(target_family = "wasm"))]
pub use directory::Directory;
#[doc(hidden)]
pub use sources::ServerError;

// These items exist for the `meetpoint` binary, the cluster layer and the language bindings.
#[doc(hidden)]
pub use {
    meetpoint_proto::wire::{MemberReport, MemberWork, ServiceWork},
    quic::phrases::LINGER_EXPIRED,
    server::tls::Pins,
    server::url::ServerUrl,
};

#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub use {
    server::examine::examine_server,
    server::signed_request::SignedRequest,
    server::stream::{ServerStream, open_pinned_stream, open_private_stream, open_stream},
};

#[cfg(feature = "portmap")]
#[doc(hidden)]
pub use portmap::{PortMapping, port_mapping};
