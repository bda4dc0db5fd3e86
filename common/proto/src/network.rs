//! The enums for cluster types, declared network types, node classes, and NAT behavior (RFC 4787).

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// A word that is none of those allowed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("expected one of {allowed}")]
pub struct ParseWordError {
    /// The allowed words, separated by `|`.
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
            /// Every value, in order.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The word used on the wire, in flags and in documents.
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
    /// A cluster's type, fixed when it is created.
    ClusterNetwork {
        /// Always effectively PRIVATE.
        Private = "PRIVATE",
        /// Only public nodes.
        Public = "PUBLIC",
        /// Effectively PUBLIC while it has a public, reachable seed.
        Dynamic = "DYNAMIC",
    } allowed "PRIVATE|PUBLIC|DYNAMIC"
);
words!(
    /// A cluster's effective network, which follows from its type and its seeds.
    EffectiveNetwork {
        /// Nothing leaves the private network.
        Private = "PRIVATE",
        /// Nodes meet over the public network.
        Public = "PUBLIC",
    } allowed "PRIVATE|PUBLIC"
);
words!(
    /// The network type that a node or seed declares.
    NetworkType {
        /// Not reachable from the public network.
        Private = "PRIVATE",
        /// Reachable from the public network.
        Public = "PUBLIC",
    } allowed "PRIVATE|PUBLIC"
);
words!(
    /// The class that the server has determined for a node.
    NetworkClass {
        /// The node reaches the server over a loopback address.
        Loopback = "Loopback",
        /// The node has a private address. Its NAT's behavior decides which peers it can meet.
        Private = "Private",
        /// No STUN answer reached the node.
        Unreachable = "Unreachable",
        /// A public address, reachability not proven.
        PublicUndefined = "PublicUndefined",
        /// Anybody who knows the node's mapped address can reach it.
        PublicReachable = "PublicReachable",
        /// PublicReachable, and a peer has met it unsolicited, as both say. Grants nothing beyond PublicReachable.
        PublicOpen = "PublicOpen",
    } allowed "Loopback|Private|Unreachable|PublicUndefined|PublicReachable|PublicOpen"
);
impl NetworkClass {
    /// Whether anybody who knows the node's address can reach it.
    #[must_use]
    pub const fn is_public_and_reachable(self) -> bool {
        matches!(self, Self::PublicReachable | Self::PublicOpen)
    }
}

words!(
    /// The evidence for a class.
    Evidence {
        /// The user said so and no fact contradicts it.
        Declared = "declared",
        /// The server saw it (a source address, an observed mapping).
        Observed = "observed",
        /// A nonce arrived from an address and port the node had never sent to.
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
    /// RFC 4787, section 4.1: how a NAT chooses the external address.
    Mapping {
        /// No NAT in between.
        None = "none",
        /// One mapping for all destinations.
        EndpointIndependent = "endpoint-independent",
        /// One for each destination address.
        AddressDependent = "address-dependent",
        /// One for each destination address and port ("symmetric").
        AddressAndPortDependent = "address-and-port-dependent",
    } allowed "none|endpoint-independent|address-dependent|address-and-port-dependent"
);
words!(
    /// RFC 4787, section 5: whose packets a NAT lets in.
    Filtering {
        /// Packets from anybody.
        EndpointIndependent = "endpoint-independent",
        /// Packets from addresses that were sent to.
        AddressDependent = "address-dependent",
        /// Packets from addresses and ports that were sent to.
        AddressAndPortDependent = "address-and-port-dependent",
    } allowed "endpoint-independent|address-dependent|address-and-port-dependent"
);

/// How a NAT chooses external ports, told from several mappings in a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Allocator {
    /// The node's own port.
    Preserving,
    /// One after the other.
    Sequential {
        /// The step from one port to the next; never 0.
        delta: u16,
        /// The newest port that was seen.
        newest: u16,
    },
    /// Any port of a small range, as carriers give a subscriber.
    Block {
        /// The lowest port that was seen.
        first: u16,
        /// The highest port that was seen.
        last: u16,
    },
    /// Any port.
    Random,
}

/// The number of NATs between a node and the internet, derived from the addresses of the routers on the way to the server. It is
/// the routers' claim: for explanations, never as proof towards anybody else.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NatDepth {
    /// The upper bound on the number of NATs, and on the distance of any of them in hops. Never 0.
    pub at_most: u8,
    /// Whether the router at that distance answers from the node's external address, so that no NAT lies beyond it. Otherwise the
    /// bound follows from the position of the first router with a public address; the routers before it need not translate just
    /// because their addresses are private.
    pub proven: bool,
}

impl fmt::Display for NatDepth {
    /// The number and its reason, for people.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.at_most, self.proven) {
            (1, true) => f.write_str("one NAT (the first router responds from the public address)"),
            (1, false) => f.write_str("probably one NAT (the hop after the first router is on the internet)"),
            (most, true) => write!(
                f,
                "at most {most} NATs (the router {most} hops away responds from the public address)"
            ),
            (most, false) => write!(
                f,
                "probably at most {most} NATs (estimated because the first {most} routers have private \
                 addresses)"
            ),
        }
    }
}

/// The behavior of a node's NAT, as the node has discovered it (RFC 5780). It is the node's own claim: used to order attempts and
/// to explain, never as proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NatBehavior {
    /// The mapping behavior. `None`: unknown, because the server has a single address.
    pub mapping: Option<Mapping>,
    /// The filtering behavior. `None`: unknown, because the server has a single address.
    pub filtering: Option<Filtering>,
    /// The port allocation. `None`: there is no NAT, or it maps each of the node's ports to one external port, or the allocation is
    /// unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allocator: Option<Allocator>,
    /// Nodes behind the NAT reach each other by their external addresses (RFC 4787, section 6). `None`: unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hairpin: Option<bool>,
    /// A packet that comes in before the node has sent to its sender moves the node's mapping towards that sender. `None`: unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub early_inbound: Option<bool>,
    /// A port of the NAT's block serves several destinations at once; if not, the block is soon used up. `None`: there is no block,
    /// or this is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port_reuse: Option<bool>,
    /// The longest silence, in seconds, after which the NAT was seen to remember a mapping. `None`: not measured, which takes
    /// minutes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lifetime_s: Option<u32>,
    /// There is another NAT behind the first: the nearest router's own external address is not one of the internet's. `None`:
    /// unknown, since that router does not say where it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub double_nat: Option<bool>,
    /// The number of NATs, as far as the routers on the way tell. `None`: unknown, since one of them does not answer, or none of
    /// the first few is on the internet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub depth: Option<NatDepth>,
    /// Whether the server is reachable, but not over UDP. All other properties are then unknown.
    #[serde(default, skip_serializing_if = "is_false")]
    pub udp_blocked: bool,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde's signature")]
fn is_false(flag: &bool) -> bool {
    !*flag
}
