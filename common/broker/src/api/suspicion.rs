//! Suspected problems in the network of a server or seed.

use std::fmt;
use std::net::IpAddr;

use meetpoint_proto::{ClusterName, SeedName};

/// A symptom that unrelated nodes share at one server or seed, which is therefore the likely cause.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Suspicion {
    /// The server or seed.
    pub host: StunHost,
    /// What the nodes have in common.
    pub symptom: Symptom,
}

/// A machine that runs a STUN server.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum StunHost {
    /// This server or one of its replicas, with its public address if that is known.
    Server(Option<IpAddr>),
    /// A linked seed of a cluster.
    Seed(ClusterName, SeedName),
}

impl fmt::Display for StunHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Server(None) => f.write_str("the server"),
            Self::Server(Some(ip)) => write!(f, "the server at {ip}"),
            Self::Seed(cluster, seed) => write!(f, "seed {seed} of cluster {cluster}"),
        }
    }
}

/// A problem with a node's STUN requests that either end could have caused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Symptom {
    /// Requests arrive from this address instead of the node's public address.
    SourceRewritten(IpAddr),
    /// Requests to the primary STUN port, which has this number, get no response.
    PortBlocked(u16),
    /// Requests to the alternate STUN port, which has this number, get no response.
    AlternatePortBlocked(u16),
}
