//! Types, rules and protocol messages shared by Meetpoint servers and nodes.
//!
//! This crate performs no I/O, stores nothing, and never reads a clock or a random source. It only
//! contains logic that both sides need. Sharing the decision tables ([`rules`]) and messages
//! ([`wire`]) keeps servers and nodes consistent and lets that logic be tested in one place.
//!
//! * [`id`] and [`name`] define validated newtypes. External input is always parsed into one of
//!   these types before it is used.
//! * [`addr`] classifies IP addresses according to the IANA special-purpose registries.
//! * [`network`], [`reachability`] and [`rules`] define cluster network types, node classes and the
//!   admission rules.
//! * [`seed`] parses seed addresses (`name@host:port`), and [`srv`] orders the servers that a
//!   domain lists in its SRV records.
//! * [`token`], [`secret`], [`join`] and [`certificate`] let a node prove its identity and its
//!   permission to join.
//! * [`access`] defines owners, tags, access rules and permits.
//! * [`vouch`] defines the messages that a seed signs.
//! * [`meet`] defines the protocol that lets a node introduce two of its peers when no server is
//!   reachable.
//! * [`pass`] parses and verifies passes, the JWTs with which nodes join.
//! * [`wire`] defines the messages of the control channel.
//! * [`delivery`] retransmits messages between nodes after a reconnect, without duplicates.
//! * [`directory`] defines the types of the block directory, and [`logs`] defines the types for
//!   logs and stored messages.
//! * [`explain`] describes how two nodes are connected, and why.
//! * [`text`] normalizes text entered by users, and [`number`] parses numbers produced by clients
//!   in other languages.
//! * [`shown`] redacts secrets in messages, and [`shell`] quotes arguments in printed commands.
//! * [`timers`] provides a timer queue for the sans-I/O state machines, and [`rate`] provides rate
//!   limiters.
//! * [`sorted`] provides the ordered map and set that keep the SDK small.
//! * [`code`] defines the stable error codes and their human-readable hints.

pub mod access;
pub mod addr;
pub mod certificate;
pub mod code;
pub mod delivery;
pub mod directory;
pub mod explain;
pub mod host_proof;
pub mod id;
pub mod join;
pub mod login;
pub mod logs;
pub mod meet;
pub mod name;
pub mod network;
pub mod number;
pub mod pass;
pub mod rate;
pub mod reachability;
pub mod rules;
pub mod secret;
pub mod seed;
pub mod shell;
pub mod shown;
pub mod sorted;
pub mod srv;
pub mod stun;
pub mod text;
pub mod timers;
pub mod token;
#[cfg(feature = "opentelemetry")]
pub mod trace;
pub mod url;
pub mod vouch;
pub mod wire;

pub use addr::AddressClass;
pub use certificate::{Certificate, MembershipCertificate, Revocation};
pub use code::Code;
pub use id::{NodeId, Nonce, PresenceId, PublicKey, Signature, TicketId, TicketKey};
pub use name::{Capability, ClusterName, LeaseName, NamePattern, NodeName, SeedName};
pub use network::{
    Allocator, ClusterNetwork, EffectiveNetwork, Evidence, Filtering, Mapping, NatBehavior, NatDepth,
    NetworkClass, NetworkType, SeedOrigin, SeedStatus,
};
pub use reachability::Reachability;
pub use secret::ClusterSecret;
pub use seed::SeedAddr;
pub use sorted::{SortedMap, SortedSet};
pub use timers::Timers;
pub use token::{JoinToken, TokenScope};
