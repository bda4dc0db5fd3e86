//! How peers outside a node's private network reach it.
//!
//! The reachability follows from a classification, so it is not sent to nodes: both sides derive it here. The cluster's effective network
//! is no input, because an effectively PRIVATE cluster observes no addresses.

use std::fmt;
use std::net::SocketAddr;

use crate::addr::{self, AddressClass};
use crate::network::NetworkClass;

/// How peers outside a node's private network reach it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reachability {
    /// No public address of the node is known.
    PrivateOnly,
    /// The node is behind a NAT or a firewall, and STUN has observed it at this public address. Whether a certain peer gets a direct path
    /// depends on both NATs.
    HolePunching(SocketAddr),
    /// The node's network passes no UDP, so all its paths are relayed.
    RelayOnly,
    /// Anybody can reach the node. The address is `None` if the node has declared that and was not observed.
    Public(Option<SocketAddr>),
}

impl Reachability {
    /// The reachability of a node with this class and these observed addresses, of which the first public one counts.
    #[must_use]
    pub fn of(class: NetworkClass, relayed: bool, observed: impl IntoIterator<Item = SocketAddr>) -> Self {
        let mut observed = observed.into_iter().peekable();
        let is_observed = observed.peek().is_some();
        let public = observed.find(|seen| addr::classify(seen.ip()) == AddressClass::Public);
        if relayed {
            Self::RelayOnly
        } else if class.is_public_and_reachable() && (public.is_some() || !is_observed) {
            // A dial-back that arrives at a private address proves nothing about the public network.
            Self::Public(public)
        } else {
            public.map_or(Self::PrivateOnly, Self::HolePunching)
        }
    }

    /// The stable keyword of REST and events.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::PrivateOnly => "private_only",
            Self::HolePunching(_) => "hole_punching",
            Self::RelayOnly => "relay_only",
            Self::Public(_) => "public",
        }
    }

    /// The node's public address, if one is known.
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
    /// The words for people, without the address.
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
