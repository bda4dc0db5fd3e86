//! Chooses how two nodes can reach each other directly, from the behavior of both NATs.
//!
//! A node whose mapping is the same towards everybody is where the server observed it. One whose NAT is symmetric sends from a port
//! that the server has not seen, and a strict filter on the other side lets it in only if that port was guessed. The NAT's port
//! allocation decides whether guessing is feasible; where it is feasible for neither side, only a relay helps, and no ticket's time
//! is spent on trying.
//!
//! Both sides are shown the same two behaviours and so make plans that fit each other. This module only chooses the plan;
//! [`super::guesses`] carries it out.

use std::fmt;

use meetpoint_proto::{Allocator, Filtering, Mapping, NatBehavior};

/// Sockets that a symmetric side with random ports opens towards its peer: with [`GUESSED_PORTS`] guesses among
/// all 64,512 ports one meets another with a probability of 99.99 %.
const SOCKETS_RANDOM: u16 = 512;
/// Sockets for a NAT that chooses ports within a block: one would do, more make it quick. 32 of 1,024 ports are hit by
/// the first 140 guesses with a probability of 99 %.
const SOCKETS_BLOCK: u16 = 32;
/// Sockets for a NAT that gives ports in sequence: one would do if no packet were lost.
const SOCKETS_SEQUENCE: u16 = 8;
/// Different ports guessed under one ticket.
pub(super) const GUESSED_PORTS: u16 = meetpoint_proto::wire::MAX_GUESSED_PORTS;
/// Ports of a sequence that are guessed: how many others may have taken one since the newest was seen.
const GUESSED_SEQUENCE_PORTS: u16 = 128;
/// Two sequences cross where each side's sockets are given the one port that the other side sends to, half-way.
const SOCKETS_CROSS: u16 = 64;
/// Sockets for two blocks: 3,600 flows a side, of which 1,774 meet with a probability of 95 %.
const SOCKETS_TWO_BLOCKS: u16 = 3;
/// Sockets of a block's side towards a sequence, whose own side has one flow for each of its ports: 6,000 flows meet
/// one of 1,200 with a probability of 99 %.
const SOCKETS_BLOCK_TO_SEQUENCE: u16 = 5;

/// One side's task under a ticket, besides sending checks to the peer's candidates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plan {
    /// Nothing: candidates are enough, or too little is known.
    Checks,
    /// Sends from several sockets to where the peer was observed; the peer guesses where they come from.
    Spread {
        /// The number of sockets.
        sockets: u16,
    },
    /// Guesses some of the ports that the peer's NAT may use.
    Guess {
        /// The number of ports.
        ports: u16,
    },
    /// Sends from several sockets to the one port that the peer's sequence is going to reach.
    Cross {
        /// The number of sockets. Half of them come before the port that the peer sends to.
        sockets: u16,
    },
    /// Sends from several sockets to each of several ports, as the peer does: two of the flows meet.
    Grid {
        /// The number of sockets.
        sockets: u16,
        /// The number of ports.
        ports: u16,
    },
    /// No direct path is feasible: only a relay connects the two.
    Relay(Forbidden),
}

/// Why two nodes can't meet directly.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Forbidden {
    /// One NAT chooses any port for each destination, and the other another one for each too: some four thousand
    /// million pairs of ports.
    RandomAndSymmetric,
    /// One NAT has a block of ports, each of which serves one destination: they are used up before two of them meet,
    /// and nothing else gets out meanwhile.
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
                "both NATs are symmetric, and one would exhaust its port block before hole punching guesses \
                 the right port"
            }
        })
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Checks => f.write_str("send connectivity checks to the peer's candidates"),
            Self::Spread { sockets } => {
                write!(f, "open {sockets} sockets and let the peer guess their ports")
            }
            Self::Guess { ports } => write!(f, "probe {ports} possible ports on the peer's NAT"),
            Self::Cross { sockets } => write!(f, "probe the next sequential ports from {sockets} sockets"),
            Self::Grid { sockets, ports } => write!(f, "probe {ports} ports from each of {sockets} sockets"),
            Self::Relay(forbidden) => forbidden.fmt(f),
        }
    }
}

/// A NAT's external ports, as a peer sees them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ExternalPorts {
    /// The port that the server observed.
    Fixed,
    /// The next port of a sequence.
    Sequence,
    /// A port within a block.
    Block,
    /// Any port.
    Random,
}

fn face(behavior: &NatBehavior) -> Option<ExternalPorts> {
    match (behavior.mapping?, behavior.allocator) {
        (Mapping::None | Mapping::EndpointIndependent, _) => Some(ExternalPorts::Fixed),
        (_, Some(Allocator::Sequential { .. })) => Some(ExternalPorts::Sequence),
        (_, Some(Allocator::Block { .. })) => Some(ExternalPorts::Block),
        (_, Some(Allocator::Random)) => Some(ExternalPorts::Random),
        (_, Some(Allocator::Preserving) | None) => None,
    }
}

/// The plan of a node whose NAT behaves like `own` to meet a peer whose NAT behaves like `peer`; `None`: not known.
#[must_use]
pub fn plan(own: Option<&NatBehavior>, peer: Option<&NatBehavior>) -> Plan {
    let (Some(own), Some(peer)) = (own, peer) else { return Plan::Checks };
    let (Some(mine), Some(theirs)) = (face(own), face(peer)) else { return Plan::Checks };
    if meets_by_checks(own, mine, peer, theirs) {
        return Plan::Checks;
    }
    let is_used_up = own.port_reuse == Some(false) || peer.port_reuse == Some(false);
    match (mine, theirs) {
        (ExternalPorts::Sequence, ExternalPorts::Block)
        | (ExternalPorts::Block, ExternalPorts::Sequence | ExternalPorts::Block)
            if is_used_up =>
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

/// Each sends to where the other was observed, or to where its packets came from: the side whose NAT lets in the first packet
/// from an unforeseen port learns that port.
fn meets_by_checks(
    own: &NatBehavior,
    mine: ExternalPorts,
    peer: &NatBehavior,
    theirs: ExternalPorts,
) -> bool {
    let is_strict = |behavior: &NatBehavior| {
        matches!(behavior.filtering, Some(Filtering::AddressAndPortDependent) | None)
    };
    let is_open = |behavior: &NatBehavior| behavior.filtering == Some(Filtering::EndpointIndependent);
    let is_chasing = |behavior: &NatBehavior| behavior.mapping == Some(Mapping::AddressAndPortDependent);
    match (mine, theirs) {
        (ExternalPorts::Fixed, ExternalPorts::Fixed) => true,
        (ExternalPorts::Fixed, _) => !is_strict(own),
        (_, ExternalPorts::Fixed) => !is_strict(peer),
        _ if is_chasing(own) && is_chasing(peer) => false,
        _ => (is_open(own) && !is_strict(peer)) || (is_open(peer) && !is_strict(own)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn behavior(word: &str) -> NatBehavior {
        use Filtering::{AddressAndPortDependent, AddressDependent, EndpointIndependent};
        let (mapping, filtering, allocator) = match word {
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

    /// Every ordered pair: rows and columns are the same words.
    #[test]
    fn table_of_all_pairs() {
        let words = ["open", "full", "addr", "port", "firewall", "seq", "block", "random", "untold"];
        // c: checks, S: spreads, G: guesses, X: crosses, #: grid, -: relay.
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
        for (mine, row) in words.iter().zip(table) {
            for (theirs, expect) in words.iter().zip(row.split(' ')) {
                let plan = plan(Some(&behavior(mine)), Some(&behavior(theirs)));
                let letter = match plan {
                    Plan::Checks => "c",
                    Plan::Spread { .. } => "S",
                    Plan::Guess { .. } => "G",
                    Plan::Cross { .. } => "X",
                    Plan::Grid { .. } => "#",
                    Plan::Relay(_) => "-",
                };
                assert_eq!(letter, expect, "{mine} towards {theirs}: {plan}");
            }
        }
    }

    /// Many flows would use up the ports of a block; the few that one side needs towards a fixed one do not.
    #[test]
    fn a_block_that_is_used_up_is_not_guessed_in() {
        let once = NatBehavior { port_reuse: Some(false), ..behavior("block") };
        for word in ["seq", "block"] {
            for (mine, theirs) in [(once, behavior(word)), (behavior(word), once)] {
                assert_eq!(plan(Some(&mine), Some(&theirs)), Plan::Relay(Forbidden::TooFewPorts), "{word}");
            }
        }
        let port = behavior("port");
        assert_eq!(plan(Some(&once), Some(&port)), Plan::Spread { sockets: SOCKETS_BLOCK });
        assert_eq!(plan(Some(&port), Some(&once)), Plan::Guess { ports: GUESSED_PORTS });
        let random = behavior("random");
        assert_eq!(plan(Some(&once), Some(&random)), Plan::Relay(Forbidden::RandomAndSymmetric));
    }

    #[test]
    fn unknown_nat_behavior_leads_to_plain_checks() {
        let port = behavior("port");
        for pair in [(None, None), (Some(&port), None), (None, Some(&port))] {
            assert_eq!(plan(pair.0, pair.1), Plan::Checks);
        }
    }

    /// A symmetric NAT whose filter looks at addresses only still can't be reached by checks from behind a strict one.
    #[test]
    fn a_filter_of_addresses_counts_on_the_fixed_side_only() {
        let (lax, port, addr) = (behavior("random-lax"), behavior("port"), behavior("addr"));
        assert_eq!(plan(Some(&lax), Some(&port)), Plan::Spread { sockets: SOCKETS_RANDOM });
        assert_eq!(plan(Some(&lax), Some(&addr)), Plan::Checks);
    }
}
