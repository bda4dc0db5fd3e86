//! Chooses a hole punching strategy based on the behavior of both NATs.
//!
//! A node with an endpoint-independent mapping can be reached at the address the server observed. A
//! node behind a symmetric NAT, however, sends to its peer from a port the server has never seen.
//! If the peer's NAT filters by port, no packets get through until the peer has guessed the new
//! port. Whether guessing is feasible depends on how the NAT allocates ports. If guessing is
//! unlikely to succeed, the nodes use a relay instead.
//!
//! Both nodes receive the same two NAT behaviors, so they arrive at complementary plans without
//! further coordination. This module only chooses the plan; [`super::guesses`] carries it out.

use std::fmt;

use meetpoint_proto::{Allocator, Filtering, Mapping, NatBehavior};

/// The number of sockets to open if the local NAT assigns random ports. With [`GUESSED_PORTS`]
/// guesses among all 64,512 ports, the peer hits one of them with a probability of 99.99%.
pub(super) const SOCKETS_RANDOM: u16 = 512;
/// The number of sockets to open if the local NAT assigns ports from a block. One would be enough,
/// but more sockets give the peer a hit sooner: with 32 of 1,024 ports open, the first 140 guesses
/// hit one with a probability of 99%.
const SOCKETS_BLOCK: u16 = 32;
/// The number of sockets to open if the local NAT assigns ports sequentially. One would be enough
/// without packet loss.
const SOCKETS_SEQUENCE: u16 = 8;
/// The maximum number of distinct ports to guess per ticket.
pub(super) const GUESSED_PORTS: u16 = meetpoint_proto::wire::MAX_GUESSED_PORTS;
/// The number of ports to guess on a sequential NAT. This allows for ports taken by other flows
/// since the NAT was last observed.
const GUESSED_SEQUENCE_PORTS: u16 = 128;
/// The number of sockets that each node opens if both NATs are sequential. Each node targets the
/// port that the peer's NAT is expected to assign to the middle socket.
const SOCKETS_CROSS: u16 = 64;
/// The number of sockets that each node opens if both NATs assign ports from a block. This creates
/// 3,600 flows per node, well above the 1,774 needed for a 95% chance of a match.
const SOCKETS_TWO_BLOCKS: u16 = 3;
/// The number of sockets to open if the local NAT assigns ports from a block and the peer's NAT is
/// sequential. The peer creates 1,200 flows, one per guessed port. This node's 6,000 flows have a
/// 99% chance of matching one of them.
const SOCKETS_BLOCK_TO_SEQUENCE: u16 = 5;

/// What a node does during hole punching, in addition to checking the peer's candidates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plan {
    /// Do nothing extra. Either plain checks are sufficient or too little is known about the NATs.
    Checks,
    /// Send from several sockets to the peer's observed address, while the peer guesses their
    /// external ports.
    Spread {
        /// The number of sockets to open.
        sockets: u16,
    },
    /// Guess ports that the peer's NAT may have assigned.
    Guess {
        /// The number of ports to guess.
        ports: u16,
    },
    /// Send from several sockets to a single port that the peer's sequential NAT is about to
    /// assign.
    Cross {
        /// The number of sockets to open. The peer targets the external port of the middle one.
        sockets: u16,
    },
    /// Send from each socket to each of several guessed ports. The peer does the same, until two of
    /// the flows match.
    Grid {
        /// The number of sockets to open.
        sockets: u16,
        /// The number of ports to guess from each socket.
        ports: u16,
    },
    /// Use a relay, because a direct path is not feasible.
    Relay(Forbidden),
}

/// Why two nodes cannot connect directly.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Forbidden {
    /// Both NATs are symmetric and at least one assigns random ports, which leaves about four
    /// billion port combinations.
    RandomAndSymmetric,
    /// One NAT assigns ports from a block and uses each port for only one destination. Guessing
    /// would exhaust the block before finding a match, and cut off other traffic in the meantime.
    TooFewPorts,
}

impl fmt::Display for Forbidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::RandomAndSymmetric => {
                "both NATs are symmetric and at least one assigns random ports, so the ports cannot be \
                 predicted"
            }
            Self::TooFewPorts => {
                "both NATs are symmetric, and one has too few ports available for hole punching"
            }
        })
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Checks => f.write_str("strategy: send connectivity checks to the peer's addresses"),
            Self::Spread { sockets } => {
                write!(f, "strategy: open {sockets} sockets and let the peer guess their external ports")
            }
            Self::Guess { ports } => write!(f, "strategy: probe {ports} possible ports on the peer's NAT"),
            Self::Cross { sockets } => {
                write!(f, "strategy: probe a predicted port on the peer's NAT from {sockets} sockets")
            }
            Self::Grid { sockets, ports } => {
                write!(f, "strategy: probe {ports} ports from each of {sockets} sockets")
            }
            Self::Relay(forbidden) => forbidden.fmt(f),
        }
    }
}

/// How a NAT chooses the external port for a new destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ExternalPorts {
    /// It uses the port that the server observed.
    Fixed,
    /// It uses the next port in a sequence.
    Sequence,
    /// It picks a port from a block.
    Block,
    /// It picks any port at random.
    Random,
}

/// Classifies a NAT by how it chooses external ports. Returns `None` if too little is known.
fn external_ports(behavior: &NatBehavior) -> Option<ExternalPorts> {
    match (behavior.mapping?, behavior.allocator) {
        (Mapping::None | Mapping::EndpointIndependent, _) => Some(ExternalPorts::Fixed),
        (_, Some(Allocator::Sequential { .. })) => Some(ExternalPorts::Sequence),
        (_, Some(Allocator::Block { .. })) => Some(ExternalPorts::Block),
        (_, Some(Allocator::Random)) => Some(ExternalPorts::Random),
        (_, Some(Allocator::Preserving) | None) => None,
    }
}

/// Returns this node's plan for reaching a peer, given the behavior of the local NAT (`own`) and
/// the remote NAT (`peer`).
///
/// If either behavior is unknown, the result is [`Plan::Checks`].
#[must_use]
pub fn plan(own: Option<&NatBehavior>, peer: Option<&NatBehavior>) -> Plan {
    let (Some(own), Some(peer)) = (own, peer) else { return Plan::Checks };
    let Some(own_ports) = external_ports(own) else { return Plan::Checks };
    let Some(peer_ports) = external_ports(peer) else { return Plan::Checks };

    if plain_checks_suffice(own, own_ports, peer, peer_ports) {
        return Plan::Checks;
    }

    let may_exhaust_ports = own.port_reuse == Some(false) || peer.port_reuse == Some(false);
    match (own_ports, peer_ports) {
        (ExternalPorts::Sequence, ExternalPorts::Block)
        | (ExternalPorts::Block, ExternalPorts::Sequence | ExternalPorts::Block)
            if may_exhaust_ports =>
        {
            Plan::Relay(Forbidden::TooFewPorts)
        }
        (ExternalPorts::Fixed, ExternalPorts::Fixed) => Plan::Checks,
        (ExternalPorts::Fixed, ExternalPorts::Sequence) => Plan::Guess { ports: GUESSED_SEQUENCE_PORTS },
        (ExternalPorts::Fixed, ExternalPorts::Block | ExternalPorts::Random) => {
            Plan::Guess { ports: GUESSED_PORTS }
        }
        (ExternalPorts::Sequence, ExternalPorts::Fixed) => Plan::Spread { sockets: SOCKETS_SEQUENCE },
        (ExternalPorts::Block, ExternalPorts::Fixed) => Plan::Spread { sockets: SOCKETS_BLOCK },
        (ExternalPorts::Random, ExternalPorts::Fixed) => Plan::Spread { sockets: SOCKETS_RANDOM },
        (ExternalPorts::Sequence, ExternalPorts::Sequence) => Plan::Cross { sockets: SOCKETS_CROSS },
        (ExternalPorts::Sequence, ExternalPorts::Block) => Plan::Grid { sockets: 1, ports: GUESSED_PORTS },
        (ExternalPorts::Block, ExternalPorts::Sequence) => {
            Plan::Grid { sockets: SOCKETS_BLOCK_TO_SEQUENCE, ports: GUESSED_PORTS }
        }
        (ExternalPorts::Block, ExternalPorts::Block) => {
            Plan::Grid { sockets: SOCKETS_TWO_BLOCKS, ports: GUESSED_PORTS }
        }
        (ExternalPorts::Random, _) | (_, ExternalPorts::Random) => Plan::Relay(Forbidden::RandomAndSymmetric),
    }
}

/// Returns whether two nodes can connect without guessing ports.
///
/// With plain checks, each node sends to the peer's observed address and to any address the peer's
/// checks come from. This lets a node learn an unpredictable port, provided its own NAT accepts the
/// first packet from that port.
fn plain_checks_suffice(
    own: &NatBehavior,
    own_ports: ExternalPorts,
    peer: &NatBehavior,
    peer_ports: ExternalPorts,
) -> bool {
    let is_strict = |behavior: &NatBehavior| {
        matches!(behavior.filtering, Some(Filtering::AddressAndPortDependent) | None)
    };
    let is_open = |behavior: &NatBehavior| behavior.filtering == Some(Filtering::EndpointIndependent);
    let maps_per_port = |behavior: &NatBehavior| behavior.mapping == Some(Mapping::AddressAndPortDependent);

    match (own_ports, peer_ports) {
        (ExternalPorts::Fixed, ExternalPorts::Fixed) => true,
        (ExternalPorts::Fixed, _) => !is_strict(own),
        (_, ExternalPorts::Fixed) => !is_strict(peer),
        // Every reply to a new port comes from yet another port, so the nodes never converge.
        _ if maps_per_port(own) && maps_per_port(peer) => false,
        _ => (is_open(own) && !is_strict(peer)) || (is_open(peer) && !is_strict(own)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn behavior(nat: &str) -> NatBehavior {
        use Filtering::{AddressAndPortDependent, AddressDependent, EndpointIndependent};
        let (mapping, filtering, allocator) = match nat {
            "open" => (Mapping::None, EndpointIndependent, None),
            "firewall" => (Mapping::None, AddressAndPortDependent, None),
            "full" => (Mapping::EndpointIndependent, EndpointIndependent, Some(Allocator::Preserving)),
            "addr" => (Mapping::EndpointIndependent, AddressDependent, Some(Allocator::Preserving)),
            "port" => (Mapping::EndpointIndependent, AddressAndPortDependent, None),
            symmetric => {
                let allocator = match symmetric {
                    "seq" => Some(Allocator::Sequential { delta: 1, newest: 5_000 }),
                    "block" => Some(Allocator::Block { first: 40_000, last: 40_900 }),
                    "random" | "random-lax" => Some(Allocator::Random),
                    _ => None,
                };
                let filtering =
                    if symmetric == "random-lax" { AddressDependent } else { AddressAndPortDependent };
                (Mapping::AddressAndPortDependent, filtering, allocator)
            }
        };

        NatBehavior {
            mapping: Some(mapping),
            filtering: Some(filtering),
            allocator,
            ..NatBehavior::default()
        }
    }

    /// Covers every ordered pair of NAT types, with this node in rows and the peer in columns.
    #[test]
    fn table_of_all_pairs() {
        let nats = ["open", "full", "addr", "port", "firewall", "seq", "block", "random", "unknown"];
        // c: Checks, S: Spread, G: Guess, X: Cross, #: Grid, -: Relay.
        let table = [
            "c c c c c c c c c",
            "c c c c c c c c c",
            "c c c c c c c c c",
            "c c c c c G G G c",
            "c c c c c G G G c",
            "c c c S S X # - c",
            "c c c S S # # - c",
            "c c c S S - - - c",
            "c c c c c c c c c",
        ];

        for (own, row) in nats.iter().zip(table) {
            for (peer, expected) in nats.iter().zip(row.split(' ')) {
                let plan = plan(Some(&behavior(own)), Some(&behavior(peer)));
                let letter = match plan {
                    Plan::Checks => "c",
                    Plan::Spread { .. } => "S",
                    Plan::Guess { .. } => "G",
                    Plan::Cross { .. } => "X",
                    Plan::Grid { .. } => "#",
                    Plan::Relay(_) => "-",
                };
                assert_eq!(letter, expected, "{own} to {peer}: {plan}");
            }
        }
    }

    /// A grid would exhaust the block, but the few flows needed to reach a fixed port do not.
    #[test]
    fn block_without_port_reuse_rules_out_a_grid() {
        let no_reuse = NatBehavior { port_reuse: Some(false), ..behavior("block") };
        for nat in ["seq", "block"] {
            for (own, peer) in [(no_reuse, behavior(nat)), (behavior(nat), no_reuse)] {
                assert_eq!(plan(Some(&own), Some(&peer)), Plan::Relay(Forbidden::TooFewPorts), "{nat}");
            }
        }

        let port = behavior("port");
        assert_eq!(plan(Some(&no_reuse), Some(&port)), Plan::Spread { sockets: SOCKETS_BLOCK });
        assert_eq!(plan(Some(&port), Some(&no_reuse)), Plan::Guess { ports: GUESSED_PORTS });

        let random = behavior("random");
        assert_eq!(plan(Some(&no_reuse), Some(&random)), Plan::Relay(Forbidden::RandomAndSymmetric));
    }

    #[test]
    fn unknown_nat_behavior_leads_to_plain_checks() {
        let port = behavior("port");
        for pair in [(None, None), (Some(&port), None), (None, Some(&port))] {
            assert_eq!(plan(pair.0, pair.1), Plan::Checks);
        }
    }

    /// Even if a symmetric NAT filters by address only, plain checks are not enough when the peer's
    /// filter is port-dependent.
    #[test]
    fn address_dependent_filter_only_helps_with_a_fixed_port() {
        let lax = behavior("random-lax");
        let port = behavior("port");
        let addr = behavior("addr");

        assert_eq!(plan(Some(&lax), Some(&port)), Plan::Spread { sockets: SOCKETS_RANDOM });
        assert_eq!(plan(Some(&lax), Some(&addr)), Plan::Checks);
    }
}
