//! The reachability of a node from outside its private network.
//!
//! Reachability is derived from the node's classification. The server and the node each compute it
//! locally, so the server does not need to send it.
//!
//! Clusters that are effectively PRIVATE need no special handling. Their nodes have no observed
//! addresses, so they are reported as privately reachable only.

use std::fmt;
use std::net::SocketAddr;

use crate::addr::{self, AddressClass};
use crate::network::NetworkClass;

/// Describes how peers outside a node's private network can reach the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reachability {
    /// The node has no public address that is known to work.
    PrivateOnly,
    /// The node is behind a NAT or a firewall, and was observed at this public address using STUN.
    ///
    /// Whether a given peer can establish a direct path depends on the NATs on both sides.
    HolePunching(SocketAddr),
    /// The node's network blocks UDP, so all of its traffic goes through a relay.
    RelayOnly,
    /// The node is publicly reachable.
    ///
    /// The address is `None` if the node was declared public and no address has been observed for
    /// it.
    Public(Option<SocketAddr>),
}

impl Reachability {
    /// Derives the reachability of a node from its class and its observed addresses.
    ///
    /// The first public address in `observed` is used. If `relayed` is `true`, the result is always
    /// [`RelayOnly`](Self::RelayOnly).
    #[must_use]
    pub fn of(class: NetworkClass, relayed: bool, observed: impl IntoIterator<Item = SocketAddr>) -> Self {
        let mut observed = observed.into_iter().peekable();
        let is_observed = observed.peek().is_some();
        let public = observed.find(|seen| addr::classify(seen.ip()) == AddressClass::Public);
        if relayed {
            Self::RelayOnly
        } else if class == NetworkClass::Unreachable {
            Self::PrivateOnly
        } else if class.is_public_and_reachable() && (public.is_some() || !is_observed) {
            // A dial-back that arrives at a private address proves nothing about the public network.
            Self::Public(public)
        } else {
            public.map_or(Self::PrivateOnly, Self::HolePunching)
        }
    }

    /// Returns the stable name that is used in the REST API and in events, such as
    /// `"hole_punching"`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::PrivateOnly => "private_only",
            Self::HolePunching(_) => "hole_punching",
            Self::RelayOnly => "relay_only",
            Self::Public(_) => "public",
        }
    }

    /// Returns the node's public address, or `None` if it is not known.
    #[must_use]
    pub const fn public_address(self) -> Option<SocketAddr> {
        match self {
            Self::PrivateOnly | Self::RelayOnly => None,
            Self::HolePunching(address) => Some(address),
            Self::Public(address) => address,
        }
    }
}

impl fmt::Display for Reachability {
    /// Formats the reachability as human-readable text, without the address.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.as_str().replace('_', " "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_public_observation_means_hole_punching() {
        use NetworkClass::{Loopback, Private, PublicOpen, PublicReachable, PublicUndefined, Unreachable};
        let [lan, carrier, public]: [SocketAddr; 3] =
            ["192.168.1.2:1", "100.64.0.2:1", "20.0.0.7:1"].map(|text| text.parse().unwrap());
        for (class, relayed, observed, expect) in [
            (Loopback, false, vec![], Reachability::PrivateOnly),
            (Private, false, vec![lan, carrier], Reachability::PrivateOnly),
            (Private, false, vec![lan, public], Reachability::HolePunching(public)),
            (PublicUndefined, false, vec![public], Reachability::HolePunching(public)),
            (Unreachable, true, vec![], Reachability::RelayOnly),
            (PublicReachable, false, vec![], Reachability::Public(None)),
            (PublicReachable, false, vec![lan], Reachability::PrivateOnly),
            (PublicOpen, false, vec![public], Reachability::Public(Some(public))),
        ] {
            assert_eq!(Reachability::of(class, relayed, observed.clone()), expect, "{class} {observed:?}");
        }
    }
}
