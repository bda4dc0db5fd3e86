//! Members of a cluster that know each other, and who of them is alive.
//!
//! ```no_run
//! # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
//! use meetpoint_cluster::{Cluster, Event};
//!
//! let cluster = Cluster::start(node)?;
//! let mut watch = cluster.watch();
//! println!("{} members", watch.members().len());
//! while let Some(event) = watch.next().await {
//!     if let Event::Down { member, reason } = event {
//!         println!("{} is gone: {reason:?}", member.name);
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! A [`Cluster`] runs on a [`Node`](meetpoint::Node), as a protocol beside others. The server decides who may join. The members
//! detect failures among themselves, so losing the server marks no member as dead. The state machines are in
//! `meetpoint-cluster-machine`; this crate has their IO shell and the public API:
//!
//! * `cluster`: the API, by subject. `builder`, `secrets`, `error`: how a member starts.
//! * `seed`: the server that a seed runs (feature `seed`). `seeds`: how the others learn of it.
//! * `core`: the state that all features of a member use; it knows none of them.
//! * `driver`: the task that feeds the machine and carries out its outputs. `clock`: the time that all members share.
//! * `shared`: the state that a member's tasks share.
//! * `links`: connections to other members, opened when there is something to send.
//! * `member`, `event`, `details`: the types that describe members and their changes. `reader`: reading of broadcast channels.
//! * `messages`: messages, requests and streams between members; topics and shared state.
//! * `services`: calls that any of several members can answer, and their routing.
//! * `sessions`: state that outlives any one member.
//! * `transactions`: two-phase commit over several members.
//! * `quorum`: the quorum rule in the registry.
//! * `health`: the quality of the connections. `recovery`: measures the recovery from the loss of a member.
//! * `report`: reports to the server, for its dashboard.
//! * `http`: routes for load balancers, Prometheus, operators and scripts.

mod access;
mod builder;
mod clock;
mod cluster;
mod core;
mod details;
mod driver;
mod error;
mod event;
#[cfg(feature = "seed")]
mod founders;
mod health;
#[cfg(feature = "http")]
mod http;
mod links;
mod member;
mod messages;
mod quorum;
mod reader;
mod recovery;
mod report;
mod secrets;
#[cfg(feature = "seed")]
mod seed;
mod seeds;
mod services;
mod sessions;
mod shared;
mod transactions;

pub use builder::{Builder, DEFAULT_PORT};
pub use clock::ClockError;
pub use cluster::{
    AddError, Broadcast, Cluster, Ending, RemoveError, RestartError, RestartStep, RollingRestart, Service,
    Sessions, Status, Transaction, Watch,
};
pub use details::{Details, MetadataError};
pub use driver::NewFounder;
pub use error::StartError;
pub use event::Event;
pub use health::Problem;
pub use meetpoint::{Detour, Directory, Lease, LeaseError, TaskFailure, logs};
pub use meetpoint_cluster_machine::{
    Candidate, Config, Counters, LinkHealth, Nearness, ParseQuorumError, Quorum, QuorumRefusal, QuorumStatus,
    Reason, SessionCounters, Strategy, Weights, WriteError,
};
pub use member::{Member, State};
pub use messages::{
    CodecError, Held, IncomingStream, MAX_NAME_LEN, MAX_PAYLOAD_LEN, Mailbox, Message, MessageCounters,
    MissedCount, NameInUse, NotSent, Priority, Received, Refusal, RequestError, SendError, SharedState,
    StateChange, StateChanges, Streams, Subscription, TopicMessage, TransferError,
};
pub use quorum::QuorumError;
pub use services::{Call, CallError, OfferError, OfferedService, ServiceCounters};
pub use sessions::{SessionError, Stored};
pub use transactions::{
    ParseTransactionError, Participant, ParticipantError, TransactionError, TransactionId,
};

/// The guide's examples compile.
#[cfg(all(doctest, feature = "seed"))]
#[doc = include_str!("../../../addons/manual/cluster.md")]
struct Guide;

/// The examples of the guide to logs compile.
#[cfg(doctest)]
#[doc = include_str!("../../../addons/manual/logs.md")]
struct LogsGuide;

/// The examples of the reference page compile.
#[cfg(all(doctest, feature = "seed"))]
#[doc = include_str!("../../../addons/manual/cluster-reference.md")]
struct Reference;
