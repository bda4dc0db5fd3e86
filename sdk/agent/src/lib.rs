//! The sans-I/O state machine of a Meetpoint node.
//!
//! # Driving an agent
//!
//! An [`Agent`] owns no sockets, never reads a clock, and derives all randomness from the RNG seed
//! it was given. All I/O is left to the caller, known as the *driver*, which owns the control
//! connection (a WebSocket) and the main UDP socket. The driver also opens the occasional
//! short-lived probe socket and, if UDP is blocked, a stream to the relay. The driver must:
//!
//! 1. Pass each input to [`Agent::handle`].
//! 2. Call [`Agent::handle_timeout`] when the deadline returned by [`Agent::poll_timeout`] is
//!    reached.
//! 3. Call [`Agent::poll_output`] until it returns `None`, executing each output. Do this after
//!    each of the calls above and after [`Agent::new`].
//! 4. Send application data on the candidate pair from the most recent [`Output::Path`]. If that
//!    pair uses a relay allocation, send the data on the TURN channel given by [`Output::Channel`].
//!
//! This design lets a simulator run the real agent deterministically in virtual time.
//!
//! # Components
//!
//! The agent itself only coordinates. Each component is a separate state machine that does not know
//! about the others:
//!
//! * `control` joins the cluster and maintains the session. The handshake (hello, challenge, proof,
//!   welcome) authenticates both sides. If the connection is lost, the node reconnects with
//!   exponential backoff and jitter, possibly to another server (see `control/servers`). Paths to
//!   peers keep working in the meantime.
//! * `nat` discovers the behavior of the node's NATs. The main socket learns its mapping from the
//!   server's primary address and never contacts its other addresses. The server then sends a
//!   packet (a *dial-back*) from one of those addresses. If it arrives, the node is publicly
//!   reachable. In parallel, a probe socket on another port runs the RFC 5780 tests. The node
//!   reports the results to the server, which classifies it.
//! * `path` manages the path to one peer. When the server introduces two nodes, each receives a
//!   single-use *ticket* with the peer's candidates and a key for each direction. Connectivity
//!   checks find the candidate pairs that work, consent checks keep them alive, and the best pair
//!   carries the data.
//! * `relay` manages allocations on the server's relay, over UDP or over a stream. Relayed pairs
//!   are checked along with direct ones, so `connect` completes on the first path that works. A
//!   relayed path is later upgraded to a direct one if possible.
//! * `health` tracks whether the node is overloaded, so that timeouts and repairs can allow for that.
//! * `leases` manages the application's leases and tracks how long each is guaranteed to last.
//! * `rooms` tracks the node's rooms and their members. This state survives a server outage.
//! * `agent/rendezvous` handles introductions while the server is offline. During an outage,
//!   publicly reachable peers introduce the nodes connected to them. Both nodes sign the resulting
//!   ticket, so the introducer does not have to be trusted.
//!
//! # Invariants
//!
//! * The main socket only sends to the server's primary address, to an active ticket's candidates
//!   (after filtering by `network`), and to the sender of a connectivity check authenticated with
//!   an active ticket. No ticket can make the socket exceed the per-address rate limit in
//!   `path/pace`.
//! * A ticket is used only once and allows a limited number of checks over a limited time. Port
//!   guessing is confined to the IP address and port range in the ticket. It runs for one ticket at
//!   a time, at up to 667 guesses per second.
//! * If the cluster is operating as PRIVATE, or `Config::expect` requires a PRIVATE cluster, the
//!   node never sends a datagram to a public address or queries a STUN server.
//! * No input from the network can cause a panic, and every table has a size limit.
//!
//! Sockets, TLS, QUIC, name resolution and storage are outside the scope of this crate.

mod agent;
mod api;
mod backoff;
mod control;
mod counters;
pub mod data_channel;
mod env;
mod health;
mod keepalive;
mod leases;
mod nat;
mod netcheck;
mod network;
mod path;
mod relay;
mod requests;
mod rooms;
mod route;
mod small;
mod stun;
mod synthetic;
#[cfg(test)]
mod testing;
mod trust;

pub use agent::{Agent, Serving};
pub use api::{
    AllocationId, BackoffConfig, Base, CandidatePair, Channel, Config, DEFAULT_MAX_PEERS, DataLoss, Ended,
    Event, Input, Interface, LeaseNews, LeaseWish, Limit, Output, Path, PathKind, Power, RoomNews,
    ServerRank, Socket, StreamId, StreamTransport, Trial, UNKNOWN_SERVER_IP,
};
pub use counters::Counters;
pub use netcheck::{NatCheck, NatCheckStep};
pub use path::{Forbidden, Plan, plan};
pub use route::ends_route;
pub use synthetic::{SyntheticAddr, TAIL_LEN};
pub use trust::TrustAnchors;
