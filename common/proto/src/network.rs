//! Types that describe cluster networks, declared network types, node classes and NAT behavior
//! (RFC 4787).

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// An error returned when a string does not match any variant of an enum.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("expected one of {allowed}")]
pub struct ParseWordError {
    /// The accepted values, separated by `|`.
    pub allowed: &'static str,
}

macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$vdoc:meta])* $variant:ident = $text:literal),+ $(,)? } allowed $allowed:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum $name {
            $($(#[$vdoc])* #[serde(rename = $text)] $variant),+
        }

        impl $name {
            /// All variants, in declaration order.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// Returns the string form that is used in messages, command-line flags and
            /// documentation.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text),+ }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl FromStr for $name {
            type Err = ParseWordError;

            fn from_str(text: &str) -> Result<Self, ParseWordError> {
                Self::ALL
                    .iter()
                    .copied()
                    .find(|word| word.as_str().eq_ignore_ascii_case(text))
                    .ok_or(ParseWordError { allowed: $allowed })
            }
        }
    };
}

words!(
    /// The network type of a cluster, which is set when the cluster is created and cannot be
    /// changed.
    ///
    /// Together with the cluster's seeds, it determines the [`EffectiveNetwork`].
    ClusterNetwork {
        /// The cluster is always restricted to a private network.
        Private = "PRIVATE",
        /// The cluster only admits nodes that have a public address.
        Public = "PUBLIC",
        /// The cluster is effectively PUBLIC if it has an approved seed with a public address,
        /// even if that seed is down. Otherwise, it is effectively PRIVATE.
        Dynamic = "DYNAMIC",
    } allowed "PRIVATE|PUBLIC|DYNAMIC"
);
words!(
    /// The network that a cluster currently operates on.
    ///
    /// It is derived from the cluster's [`ClusterNetwork`] type and its seeds.
    EffectiveNetwork {
        /// All traffic stays within the private network.
        Private = "PRIVATE",
        /// Nodes can connect to each other over the public internet.
        Public = "PUBLIC",
    } allowed "PRIVATE|PUBLIC"
);
words!(
    /// The network type that a user declares for a node or a seed.
    NetworkType {
        /// The node or seed is not reachable from the public internet.
        Private = "PRIVATE",
        /// The node or seed is reachable from the public internet.
        Public = "PUBLIC",
    } allowed "PRIVATE|PUBLIC"
);
words!(
    /// The server's classification of a node's network.
    ///
    /// Most applications only need the simpler [`Reachability`](crate::Reachability).
    NetworkClass {
        /// The node connects to the server from a loopback address.
        Loopback = "Loopback",
        /// The node has a private address or is behind a NAT. Which peers it can connect to
        /// directly depends on the behavior of the NAT.
        Private = "Private",
        /// The node did not receive any STUN responses.
        Unreachable = "Unreachable",
        /// The node has a public address, but its reachability has not been verified. It may be
        /// behind a firewall.
        PublicUndefined = "PublicUndefined",
        /// Anyone who knows the node's public address can reach it.
        PublicReachable = "PublicReachable",
        /// The node is publicly reachable, and has accepted an unsolicited connection from a peer.
        ///
        /// Both nodes must confirm the connection. This class grants no more permissions than
        /// [`PublicReachable`](Self::PublicReachable).
        PublicOpen = "PublicOpen",
    } allowed "Loopback|Private|Unreachable|PublicUndefined|PublicReachable|PublicOpen"
);
impl NetworkClass {
    /// Returns `true` if anyone who knows the node's address can reach it.
    ///
    /// This is the case for [`PublicReachable`](Self::PublicReachable) and
    /// [`PublicOpen`](Self::PublicOpen).
    #[must_use]
    pub const fn is_public_and_reachable(self) -> bool {
        matches!(self, Self::PublicReachable | Self::PublicOpen)
    }
}

words!(
    /// The evidence that a [`NetworkClass`] is based on.
    Evidence {
        /// The user declared the class, and nothing contradicts it.
        Declared = "declared",
        /// The server derived the class from a source address or NAT mapping that it observed.
        Observed = "observed",
        /// The node received a test packet (a dial-back) from an address and port that it had never
        /// contacted.
        Proven = "proven",
    } allowed "declared|observed|proven"
);
words!(
    /// The origin of a seed's entry.
    SeedOrigin {
        /// The flags of the server.
        Flag = "flag",
        /// The operator, over REST.
        Operator = "operator",
        /// The seed itself.
        Own = "self",
    } allowed "flag|operator|self"
);
words!(
    /// The result of a seed's verification.
    SeedStatus {
        /// Not verified yet.
        Unverified = "unverified",
        /// The holder of the seed's key answers at its address.
        Up = "up",
        /// Several times in a row nobody has proven the seed's key at its address.
        Down = "down",
        /// The server at the seed's address contradicts the seed's entry.
        Refused = "refused",
    } allowed "unverified|up|down|refused"
);
words!(
    /// How a NAT maps an internal address and port to an external one (RFC 4787, section 4.1).
    Mapping {
        /// There is no NAT.
        None = "none",
        /// The NAT uses the same mapping for all destinations.
        EndpointIndependent = "endpoint-independent",
        /// The NAT uses a separate mapping for each destination IP address.
        AddressDependent = "address-dependent",
        /// The NAT uses a separate mapping for each destination IP address and port. This is also
        /// known as a symmetric NAT.
        AddressAndPortDependent = "address-and-port-dependent",
    } allowed "none|endpoint-independent|address-dependent|address-and-port-dependent"
);
impl Mapping {
    /// Returns whether the external port depends on the destination.
    #[must_use]
    pub const fn is_symmetric(self) -> bool {
        matches!(self, Self::AddressDependent | Self::AddressAndPortDependent)
    }
}

words!(
    /// Which inbound packets a NAT accepts on a mapped port (RFC 4787, section 5).
    Filtering {
        /// The NAT accepts packets from any source.
        EndpointIndependent = "endpoint-independent",
        /// The NAT only accepts packets from IP addresses that the node has sent to.
        AddressDependent = "address-dependent",
        /// The NAT only accepts packets from an IP address and port that the node has sent to.
        AddressAndPortDependent = "address-and-port-dependent",
    } allowed "endpoint-independent|address-dependent|address-and-port-dependent"
);

/// How a NAT allocates external ports, as inferred from several consecutive mappings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Allocator {
    /// The NAT preserves the node's local port.
    Preserving,
    /// The NAT allocates ports in sequence.
    Sequential {
        /// The increment between consecutive ports. This is never 0.
        delta: u16,
        /// The most recently observed port.
        newest: u16,
    },
    /// The NAT allocates ports from a small range, such as the block that a carrier assigns to a
    /// subscriber.
    Block {
        /// The lowest observed port.
        first: u16,
        /// The highest observed port.
        last: u16,
    },
    /// The NAT allocates ports at random.
    Random,
}

/// An estimate of the number of NATs between a node and the internet.
///
/// The estimate is derived from the addresses of the routers on the path to the server. These
/// addresses cannot be verified, so the estimate is only a hint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NatDepth {
    /// An upper bound on the number of NATs, and on the number of hops to the farthest one. This is
    /// never 0.
    pub at_most: u8,
    /// Whether the router at hop [`at_most`](Self::at_most) responded from the node's external
    /// address, which shows that there is no NAT beyond it.
    ///
    /// If this is `false`, the bound is based on the position of the first router that has a public
    /// address. The routers before it have private addresses, but do not necessarily perform NAT.
    pub proven: bool,
}

impl fmt::Display for NatDepth {
    /// Formats the estimate and its basis as human-readable text.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.at_most, self.proven) {
            (1, true) => f.write_str("one NAT (the first router responds from the public address)"),
            (1, false) => f.write_str("probably one NAT (the second hop has a public address)"),
            (most, true) => write!(
                f,
                "at most {most} NATs (the router {most} hops away responds from the public address)"
            ),
            (most, false) => {
                write!(f, "probably at most {most} NATs (the first {most} routers have private addresses)")
            }
        }
    }
}

/// The behavior of the NAT in front of a node, as measured by the node itself (RFC 5780).
///
/// The measurements are self-reported and are not verified. Meetpoint uses them to prioritize
/// connection attempts and for diagnostics, but never as proof of reachability.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NatBehavior {
    /// The mapping behavior, or `None` if it is unknown or only
    /// [assumed](Self::is_mapping_assumed).
    pub mapping: Option<Mapping>,
    /// The filtering behavior, or `None` if it is unknown.
    ///
    /// A server with one address can only detect address-and-port-dependent filtering.
    pub filtering: Option<Filtering>,
    /// How the NAT allocates external ports.
    ///
    /// This is `None` if there is no NAT, if the NAT maps each local port to a single external port
    /// without preserving it, or if the allocation strategy is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allocator: Option<Allocator>,
    /// Whether the NAT supports hairpinning, or `None` if this is unknown.
    ///
    /// Hairpinning lets nodes behind the same NAT reach each other at their external addresses
    /// (RFC 4787, section 6).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hairpin: Option<bool>,
    /// Whether an early inbound packet changes the node's mapping, or `None` if this is unknown.
    ///
    /// If this is `true` and a packet from a peer arrives before the node has sent anything to that
    /// peer, the NAT uses a different mapping for the node's traffic to that peer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub early_inbound: Option<bool>,
    /// Whether the NAT can use a port from its port block for several destinations at the same
    /// time. If it cannot, the block is quickly exhausted.
    ///
    /// This is `None` if the NAT does not allocate ports from a block, or if the behavior is
    /// unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port_reuse: Option<bool>,
    /// The longest idle period that a mapping was observed to survive, in seconds.
    ///
    /// This is `None` if the lifetime has not been measured. The measurement takes several minutes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lifetime_s: Option<u32>,
    /// Whether there is a second NAT beyond the nearest router.
    ///
    /// This is `true` if that router's external address is not public, and `None` if the router
    /// does not report its external address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub double_nat: Option<bool>,
    /// The estimated number of NATs between the node and the internet.
    ///
    /// This is `None` if a router on the path does not respond, or if none of the first few routers
    /// has a public address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub depth: Option<NatDepth>,
    /// Whether UDP is blocked even though the server is otherwise reachable. If this is `true`, all
    /// other properties are unknown.
    #[serde(default, skip_serializing_if = "is_false")]
    pub udp_blocked: bool,
}

impl NatBehavior {
    /// Returns whether the mapping is assumed to be endpoint-independent, without proof.
    ///
    /// A server with one address can show that the mapping does not depend on the destination port.
    /// Whether it depends on the destination address remains open until a peer, a seed or another
    /// server has observed the node.
    #[must_use]
    pub const fn is_mapping_assumed(&self) -> bool {
        self.mapping.is_none() && (self.filtering.is_some() || self.early_inbound.is_some())
    }

    /// Returns whether the measurement shows that the STUN server's alternate port is silent. If
    /// that port responds, a node behind a NAT reports its mapping or the effect of early packets.
    #[doc(hidden)]
    #[must_use]
    pub fn misses_alternate_port(&self) -> bool {
        self.filtering.is_some() && self.mapping.is_none() && self.early_inbound.is_none()
    }

    /// Returns the behavior that hole punching relies on, with assumptions in place of missing
    /// measurements. The result must not be reported as a measurement.
    #[doc(hidden)]
    #[must_use]
    pub fn for_planning(mut self) -> Self {
        if self.udp_blocked {
            return self;
        }

        // `early_inbound` is only known after a filtering test. If that test found no dependence on
        // the port, the filter is address-dependent at worst.
        if self.early_inbound.is_some() {
            self.filtering.get_or_insert(Filtering::AddressDependent);
        }

        if self.early_inbound == Some(true) && self == self.with_moved_port() {
            self.mapping = Some(Mapping::AddressAndPortDependent);
        }
        self.mapping.get_or_insert(Mapping::EndpointIndependent);
        self
    }

    /// Returns the behavior of this NAT after an [early packet](Self::early_inbound) has moved its
    /// mapping to an unknown port. Hole punching then treats it like a symmetric NAT.
    #[doc(hidden)]
    #[must_use]
    pub const fn with_moved_port(self) -> Self {
        Self { allocator: Some(Allocator::Random), ..self }
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde requires this signature")]
fn is_false(flag: &bool) -> bool {
    !*flag
}
