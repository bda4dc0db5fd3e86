//! Thin node client: join a cluster, learn what network you sit in, meet peers directly.
//!
//! ```no_run
//! # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
//! let node = meetpoint::Node::builder("https://rendezvous.example:8080")
//!     .name("alice")
//!     .join_token(token)
//!     .start()
//!     .await?;
//! let connection = node.connect("bob").await?;
//! let (mut send, mut recv) = connection.open_bi().await?;
//! send.write_all(b"hello").await?;
//! send.finish()?;
//! println!("{:?} by {}", recv.read_to_end(1024).await?, connection.path().borrow().remote);
//! node.leave().await;
//! # Ok(())
//! # }
//! ```
//!
//! A [`Node`] is a member of one cluster. It keeps a control channel to the rendezvous server, reconnects by itself, and finds
//! direct paths to peers by UDP hole punching. A [`Connection`] is QUIC over such a path, with the peer's key proven. Other
//! protocols can run beside it ([`Node::protocol`]). For code that is written for TCP there are [`Node::dial`] and [`Node::listen`].
//!
//! | item | purpose |
//! |---|---|
//! | [`Node::builder`] | takes the server, the name and the token, and [joins](Builder::start) |
//! | [`Node::connect`] | connects to a peer by its name or key |
//! | [`Node::accept`] | waits for a peer's connection |
//! | [`Connection`] | carries streams and datagrams |
//! | [`Stream`] | is a byte stream like that of TCP |
//! | [`PathInfo`] | says whether a connection is direct or relayed |
//! | [`Node::events`] | reports the node's classification, and the cluster's change from private to public |
//! | [`Node::leave`] | delivers what was written, and ends the node |
//! | [`StartError`] | says why a node could not join |
//! | [`ConnectError`] | says why a peer could not be reached |
//!
//! The modules [`directory`] and [`logs`] are add-ons. A program that does not use them does not link their clients.

// The modules, from the public ones down to the sockets. Each uses only those below it; a test holds that order (in
// `tests/workspace`).
//
// * `stream`: byte streams like those of TCP, and their adapters for tower and axum.
// * `node`: the node, how it starts, and why a peer is reached as it is.
// * `addons`: the clients of the block directory and of logs.
// * `driver`: the task that owns the agent (`meetpoint-agent`, which decides) and carries out what it decides. Introductions by peers
//   while no server can be reached.
// * `api`: the types that the application holds and reads: connections, protocols, leases, events. The state and the commands that it
//   shares with the driver. `api::lifetime` says which handle keeps what alive.
// * `sources`: where a node learns of servers, those that it knows, and announcing one.
// * `quic`: connections between nodes, by key, and their datagrams.
// * `portmap`: port mapping at the router.
// * `socket`: UDP sockets for STUN, checks, TURN and QUIC, and which address carries which peer's data.
// * `server`: the control channel to a server, and why a node trusts it.
// * `network`: the gate that everything passes which leaves a node; the machine's addresses, the routers on the way, its NAT; one request
//   by HTTP.
// * `key`: the node's identity; `clock`: whether the machine's clock was set; `tasks`: supervision of background tasks;
//   `trace`: spans of OpenTelemetry.
//
// Deliberately absent: decisions. The agent decides whom to send to, when, and by which path.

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
pub use api::connection::{Connection, ConnectionStats};
pub use api::event::{Classification, Event, Events, Peer};
pub use api::lease::{Lease, LeaseError};
pub use api::path_info::{Detour, PathInfo, PathKind};
pub use api::protocol::{ConnectError, PeerRef, Protocol};
pub use api::room::{Room, RoomError, RoomEvent, RoomMember};
pub use api::undelivered::Undelivered;
#[cfg(feature = "webrtc")]
pub use api::webrtc;
pub use bytes::Bytes;
pub use key::{KeyError, NodeKey};
pub use meetpoint_proto::access::Action;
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
