//! The types, rules and messages that Meetpoint servers and nodes share.
//!
//! Everything here is pure: no clock, no socket, no randomness of its own. Both sides decide by the same tables ([`rules`])
//! and use the same messages ([`wire`]), so a disagreement between them is a bug of this one crate, and its tests find it.
//!
//! * [`id`], [`name`]: validated newtypes. Input from outside is used only as one of them.
//! * [`addr`][]: classes of addresses (IANA special-purpose registries).
//! * [`network`], [`reachability`], [`rules`]: cluster network types, node classes and the rules of admission.
//! * [`seed`][]: `name@host:port`; [`srv`][]: the order of a domain's servers.
//! * [`token`], [`secret`], [`join`], [`certificate`]: how a node proves who it is and that it may join.
//! * [`access`][]: owners, tags, access rules and permits.
//! * [`vouch`][]: the messages that a seed signs.
//! * [`meet`][]: how a peer introducer introduces two nodes while no server can be reached.
//! * [`wire`][]: the control channel's messages.
//! * [`directory`][]: which node has which block. [`logs`][]: logs and kept messages.
//! * [`explain`][]: why two nodes are connected as they are, in a sentence.
//! * [`text`][]: text as people type and save it; [`shown`][]: secrets hidden in messages; [`number`][]: numbers as other languages
//!   write them; [`shell`][]: words of printed command lines.
//! * [`timers`][]: deadlines in order, for the pure machines; [`rate`][]: rate limiters.
//! * [`code`][]: the stable reason codes, each with a hint for people.
//!
//! The crate has no IO, no storage, and no decision that only one side takes.

pub mod access;
pub mod addr;
pub mod certificate;
pub mod code;
pub mod directory;
pub mod explain;
pub mod id;
pub mod join;
pub mod login;
pub mod logs;
pub mod meet;
pub mod name;
pub mod network;
pub mod number;
pub mod rate;
pub mod reachability;
pub mod rules;
pub mod secret;
pub mod seed;
pub mod shell;
pub mod shown;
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
pub use timers::Timers;
pub use token::{JoinToken, TokenScope};
