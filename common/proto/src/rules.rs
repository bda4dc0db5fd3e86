//! Which nodes may join and which class they get: the rules, as tables.
//!
//! Each table is a list of rows, read from the top; the first row that matches decides. Server, node and simulator decide
//! by these rows alone, and `docs/reference/rules.md` is printed from them. A row's name is stable: events, tests and documents
//! contain it.
//!
//! * [`CLUSTER`]: a cluster's effective network, by its type and its seeds.
//! * [`SEED`]: a seed's class, by the user's declaration and by its address.
//! * [`ADDRESS`]: the address from which a node's class comes.
//! * [`ADMISSION`]: which nodes are admitted, and with which class.
//! * [`DISCOVERY`]: the class that follows from the STUN discovery.
//! * [`EVIDENCE`]: the NAT behavior that follows from a node's mapped addresses.
//!
//! How the facts are found is not decided here, and neither is time measured: the broker counts [`PROBATION_MS`].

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
