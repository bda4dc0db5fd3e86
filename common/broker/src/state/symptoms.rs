//! Evidence about the network of a server or seed that the rest of the state does not contain.

use std::net::IpAddr;
use std::time::Instant;

use meetpoint_proto::SeedName;

use crate::api::Suspicion;

/// A member's most recent STUN request that appears to have passed through a proxy.
#[derive(Debug)]
pub(crate) struct Rewrite {
    /// The seed that received the request, or `None` for the member's server.
    pub(crate) seed: Option<SeedName>,
    pub(crate) proxy: IpAddr,
    pub(crate) at: Instant,
}

/// The symptom of a node that was rejected because its address was never observed.
#[derive(Debug)]
pub(crate) struct SilentJoin {
    pub(crate) suspicion: Suspicion,
    /// The source address of the node's control connection.
    pub(crate) source: IpAddr,
    pub(crate) network: IpAddr,
    pub(crate) at: Instant,
}
