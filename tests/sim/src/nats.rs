//! The types of NAT that the matrix is about, by the names the lab gives them.

use meetpoint_proto::{Filtering, Mapping};

use super::middlebox::{MiddleboxKind, Ports};

/// The first port of a carrier's block.
const BLOCK_START: u16 = 40_000;

const BLOCK: Ports = Ports::Block { first: BLOCK_START, reused: true };
const BLOCK_ONCE: Ports = Ports::Block { first: BLOCK_START, reused: false };

/// A type of NAT in the matrix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub enum Nat {
    /// A public address, and nothing in between.
    Open,
    /// Any source is admitted.
    FullCone,
    /// Addresses that were sent to are admitted.
    AddressRestricted,
    /// Addresses and ports that were sent to are admitted.
    PortRestricted,
    /// Port-restricted, with other ports than the hosts'.
    Remap,
    /// Port-restricted, and an early packet moves a mapping.
    EarlyInbound,
    /// Two NATs in a row.
    DoubleNat,
    /// The next port for each destination.
    Sequential,
    /// Any port of a block for each destination; a port serves several.
    Block,
    /// Any port of a block for each destination; a port serves only one.
    BlockOnce,
    /// Any port for each destination.
    Random,
    /// No UDP passes.
    UdpBlocked,
}

impl Nat {
    pub const ALL: [Self; 12] = [
        Self::Open,
        Self::FullCone,
        Self::AddressRestricted,
        Self::PortRestricted,
        Self::Remap,
        Self::EarlyInbound,
        Self::DoubleNat,
        Self::Sequential,
        Self::Block,
        Self::BlockOnce,
        Self::Random,
        Self::UdpBlocked,
    ];

    /// A few letters, for tables.
    pub const fn short(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::FullCone => "full",
            Self::AddressRestricted => "addr",
            Self::PortRestricted => "port",
            Self::Remap => "remap",
            Self::EarlyInbound => "early",
            Self::DoubleNat => "double",
            Self::Sequential => "seq",
            Self::Block => "block",
            Self::BlockOnce => "block1",
            Self::Random => "random",
            Self::UdpBlocked => "noudp",
        }
    }

    /// The combined behaviour of all middleboxes of this NAT.
    pub const fn kind(self) -> MiddleboxKind {
        use Filtering::{AddressAndPortDependent, AddressDependent, EndpointIndependent};
        let (mapping, filtering, ports) = match self {
            Self::Open => (Mapping::None, EndpointIndependent, Ports::Preserved),
            Self::FullCone => (Mapping::EndpointIndependent, EndpointIndependent, Ports::Preserved),
            Self::AddressRestricted => (Mapping::EndpointIndependent, AddressDependent, Ports::Preserved),
            Self::PortRestricted | Self::EarlyInbound | Self::DoubleNat | Self::UdpBlocked => {
                (Mapping::EndpointIndependent, AddressAndPortDependent, Ports::Preserved)
            }
            Self::Remap => (Mapping::EndpointIndependent, AddressAndPortDependent, Ports::Rewritten),
            Self::Sequential => {
                (Mapping::AddressAndPortDependent, AddressAndPortDependent, Ports::Sequential(1))
            }
            Self::Block => (Mapping::AddressAndPortDependent, AddressAndPortDependent, BLOCK),
            Self::BlockOnce => (Mapping::AddressAndPortDependent, AddressAndPortDependent, BLOCK_ONCE),
            Self::Random => (Mapping::AddressAndPortDependent, AddressAndPortDependent, Ports::Random),
        };
        let early_moves = matches!(self, Self::EarlyInbound);
        MiddleboxKind { early_moves, ..MiddleboxKind::new(mapping, filtering, ports) }
    }

    /// The middleboxes on the way out, the outermost last.
    pub fn middleboxes(self) -> Vec<MiddleboxKind> {
        vec![self.kind(); if self == Self::DoubleNat { 2 } else { 1 }]
    }

    /// No UDP passes.
    pub const fn is_blocked(self) -> bool {
        matches!(self, Self::UdpBlocked)
    }
}
