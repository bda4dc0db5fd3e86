//! A cluster's seed addresses, as supplied by the I/O layer.

use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::wire::RelayState;
use meetpoint_proto::{SeedAddr, SeedName};

use super::Site;

/// Where a cluster's nodes can be observed and relayed, besides the address by which each has come.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Seeds {
    /// The approved seeds. Members are told when they change.
    pub listed: Vec<SeedAddr>,
    /// The public addresses of this server, the preferred one first.
    pub own: Vec<IpAddr>,
    /// The seeds on other machines that have a link to this server.
    pub linked: Vec<LinkedSeed>,
    /// The addresses of seeds that may be this server behind a NAT. Nodes ask there last.
    pub unverified: Vec<IpAddr>,
    /// The private networks that reach the internet by this server's public IPv4 address.
    pub lans: Vec<RangeInclusive<Ipv4Addr>>,
    /// This server's IPv4 address on its private network, if it is behind a NAT.
    pub private_ipv4: Option<IpAddr>,
    /// All members use the member relay while the cluster is public. It must have no other relay.
    pub member_relay: bool,
}

/// A seed with a STUN server and a relay of its own. The I/O layer has the key for its credentials,
/// and adds the passwords to the broker's messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkedSeed {
    /// The seed's name.
    pub name: SeedName,
    /// The seed's public addresses.
    pub site: Site,
    /// The TLS identity of its relay.
    pub fingerprint: Fingerprint,
    /// When the link was opened. Each new link is a change, because the seed may have been
    /// restarted.
    pub since: Instant,
    /// Whether the seed takes pairs. A change is told only to the pairs that it concerns.
    pub state: RelayState,
}

/// The round trip to a relay, as nodes have measured it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RelayRoundTrip {
    /// The relay's id.
    pub relay: String,
    /// A moving average.
    pub typical: Duration,
    /// The number of measurements.
    pub samples: u32,
}

/// The id of a seed's relay.
#[must_use]
pub fn seed_relay_id(name: &SeedName) -> String {
    format!("seed:{name}")
}

/// The id of a server's relay. A single server has no number.
#[must_use]
pub fn server_relay_id(server: Option<u64>) -> String {
    format!("server:{}", server.unwrap_or(0))
}
