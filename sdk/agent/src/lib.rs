//! The state machine of a node, without any IO.
//!
//! # The model
//!
//! An [`Agent`] owns no socket, reads no clock and draws no randomness but from the seed it was
//! given. The shell around it has a control connection (a WebSocket), a main UDP socket and, for a
//! second now and then, a probe socket; a stream to the relay where UDP is blocked. It does four things:
//!
//! 1. passes each input to [`Agent::handle`];
//! 2. calls [`Agent::handle_timeout`] when [`Agent::poll_timeout`] has come;
//! 3. after either (and after [`Agent::new`]), takes [`Agent::poll_output`] until it is empty, and carries out each output;
//! 4. sends the application's data on the pair that [`Output::Path`] named last; if that goes through an allocation, in the
//!    channel that [`Output::Channel`] gave for it.
//!
//! So a simulator runs the same agents in virtual time, and one seed always gives one run.
//!
//! # The parts
//!
//! The agent only coordinates. Each part is a machine of its own, and none knows another:
//!
//! * `control`: **joins** and stays. Hello, challenge, proof, welcome; both sides prove themselves. A lost connection comes back
//!   with exponential backoff and jitter, maybe to another server (`control/servers`). Paths to peers go on meanwhile.
//! * `nat`: finds out **the behavior of the NATs**. The main socket has its mapping observed by the server's primary address, and
//!   sends to no other address of it: the server then dials back from one that this socket never sent to, and the dial-back's
//!   arrival proves that the node is reachable. Meanwhile a probe socket on another port runs the tests of RFC 5780. Their result
//!   is a claim; the class is the server's verdict.
//! * `path`: **the path to one peer**. A ticket brings the peer's candidates and a key for each direction; checks find the pairs
//!   that work, consent checks keep them, and the best one carries data.
//! * `relay`: **allocations** on the server's relay, over UDP or a stream. Checks go through them too, so `connect` ends with
//!   the first path that works, and a path that can be direct becomes so later.
//! * `leases`: the application's **leases** at the server, and until when each is certain to be held.
//! * `rooms`: the node's **rooms** and their members, which outlast the loss of the server.
//! * `agent/rendezvous`: **introductions without the server**. While it is away, peers that can be reached from everywhere
//!   introduce the nodes that have a path to them. Both ends sign such a ticket, and the introducer is not trusted.
//!
//! # Invariants
//!
//! * The main socket sends to the server's primary address, to candidates of running tickets that the node's own network allows
//!   (`network`), and to sources of checks authenticated under a running ticket. It sends to no other address, and to one address
//!   never more often than `path/pace` allows, whatever tickets say.
//! * A ticket is used once, and its checks are bounded in time and number. Ports are guessed
//!   only at an address and in a window that the ticket names, under one ticket at a time, and 667 a second.
//! * In an effectively PRIVATE cluster, or if the user insists on one (`Config::expect`), no
//!   datagram goes to a public address and no STUN server is asked.
//! * Nothing from the network can panic, and no table grows without a bound.
//!
//! Deliberately absent: sockets, TLS, QUIC, name resolution, storage.

mod agent;
mod api;
mod backoff;
mod control;
mod counters;
mod env;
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

pub use agent::{Agent, Serving};
pub use api::{
    AllocationId, BackoffConfig, Base, CandidatePair, Channel, Config, DataLoss, Ended, Event, Input,
    Interface, LeaseNews, LeaseWish, Output, Path, PathKind, Power, RoomNews, ServerRank, Socket, StreamId,
    StreamTransport, Trial, UNKNOWN_SERVER_IP,
};
pub use counters::Counters;
pub use netcheck::{NatCheck, NatCheckStep};
pub use path::{Forbidden, Plan, plan};
pub use route::ends_route;
pub use synthetic::{SyntheticAddr, TAIL_LEN};
