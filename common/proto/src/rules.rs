//! Decision tables that determine which nodes may join a cluster and how they are classified.
//!
//! Each table is evaluated from top to bottom, and the first matching row wins. The server, the
//! nodes and the simulator base their decisions solely on these tables, and
//! `docs/reference/rules.md` is generated from them. Row names must remain stable, because they
//! appear in events, tests and documentation.
//!
//! * [`CLUSTER`] derives a cluster's effective network from its type and its seeds.
//! * [`SEED`] derives a seed's class from its declared network type and its address.
//! * [`ADDRESS`] selects the address that is used to classify a node.
//! * [`ADMISSION`] decides whether a node is admitted and which class it gets.
//! * [`DISCOVERY`] derives a node's class from the result of STUN discovery.
//! * [`EVIDENCE`] derives the NAT behavior from a node's mapped addresses.
//!
//! Callers are responsible for gathering the inputs and enforcing timeouts. For example, the broker
//! enforces [`PROBATION_MS`].

mod address;
mod admission;
mod cluster;
mod discovery;
mod seed;

pub use address::{ADDRESS, AddressOutcome, AddressRow, Named, address, node_address};
pub use admission::{ADMISSION, Admission, AdmissionRow, NodeFacts, admission, admit};
pub use cluster::{CLUSTER, ClusterRow, SeedFacts, Seeds, cluster, effective};
pub use discovery::{
    Becomes, DISCOVERY, Discovery, DiscoveryRow, EVIDENCE, EvidenceRow, Found, Mapped, Punchable,
    StunOutcome, evidence, refine,
};
pub use seed::{SEED, SeedOutcome, SeedRow, SeedWord, seed, seed_check};

/// How long a member that does not pass the rules may stay: a new member of a PUBLIC cluster until it is proven to be
/// reachable, and any member after its cluster or its own network has changed. A node that changes its network is observed
/// at its new address in far less.
pub const PROBATION_MS: u64 = 60_000;

/// A packet is unsolicited if the node has sent nothing to its source for this long: five times as long as a NAT should remember a
/// packet (RFC 4787, REQ-5).
pub const UNSOLICITED_MS: u64 = 600_000;

/// True if the row's list is empty, which means "any", or has the value.
fn fits<T: PartialEq>(list: &[T], value: &T) -> bool {
    list.is_empty() || list.contains(value)
}
