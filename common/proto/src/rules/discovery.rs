//! The decision tables that derive a node's class and NAT behavior from the results of STUN
//! discovery.

use crate::code::Code;
use crate::network::{Evidence, Mapping, NetworkClass};

/// How the STUN discovery decides on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Discovery {
    /// The class as long as the node is observed but not proven to be reachable.
    pub answered: NetworkClass,
    /// The node must be proven to be reachable within [`super::PROBATION_MS`].
    pub must_prove: bool,
}

/// The result of the STUN discovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum StunOutcome {
    /// Nothing was observed in time.
    NoAnswer,
    /// The node's mapping was observed, but no dial-back arrived.
    Answered,
    /// The node's mapping was observed, but no conclusive dial-back could be sent.
    Untested,
    /// A dial-back arrived.
    Proven,
    /// A dial-back arrived. In addition, the node and a peer report that the peer's check arrived from an
    /// address to which the node had sent nothing for [`super::UNSOLICITED_MS`].
    Unsolicited,
}

/// The outcome of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Becomes {
    /// PublicReachable (proven).
    Reachable,
    /// PublicOpen (proven).
    Open,
    /// The class in [`Discovery::answered`].
    Answered,
    /// Unreachable: a member that can only be relayed.
    Relayed,
    /// Rejected.
    Rejected(Code),
}

/// One row of [`DISCOVERY`]; `None` means "either way".
#[derive(Debug)]
pub struct DiscoveryRow {
    /// The row's stable name.
    pub name: &'static str,
    /// The result of the discovery.
    pub outcome: StunOutcome,
    /// The node has to prove that it is reachable.
    pub must_prove: Option<bool>,
    /// The cluster admits nodes that can only be relayed.
    pub admit_relayed: Option<bool>,
    /// The outcome.
    pub becomes: Becomes,
}

/// The class that follows from the discovery. The last row matches everything else.
pub const DISCOVERY: &[DiscoveryRow] = &[
    DiscoveryRow {
        name: "stun/unsolicited",
        outcome: StunOutcome::Unsolicited,
        must_prove: None,
        admit_relayed: None,
        becomes: Becomes::Open,
    },
    DiscoveryRow {
        name: "stun/proven",
        outcome: StunOutcome::Proven,
        must_prove: None,
        admit_relayed: None,
        becomes: Becomes::Reachable,
    },
    DiscoveryRow {
        name: "stun/answered",
        outcome: StunOutcome::Answered,
        must_prove: Some(false),
        admit_relayed: None,
        becomes: Becomes::Answered,
    },
    DiscoveryRow {
        name: "stun/untested",
        outcome: StunOutcome::Untested,
        must_prove: None,
        admit_relayed: None,
        becomes: Becomes::Answered,
    },
    DiscoveryRow {
        name: "stun/not-proven",
        outcome: StunOutcome::Answered,
        must_prove: Some(true),
        admit_relayed: None,
        becomes: Becomes::Rejected(Code::Unreachable),
    },
    DiscoveryRow {
        name: "stun/relayed",
        outcome: StunOutcome::NoAnswer,
        must_prove: Some(false),
        admit_relayed: Some(true),
        becomes: Becomes::Relayed,
    },
    DiscoveryRow {
        name: "stun/no-answer",
        outcome: StunOutcome::NoAnswer,
        must_prove: None,
        admit_relayed: None,
        becomes: Becomes::Rejected(Code::Unreachable),
    },
];

/// A class and its evidence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Found {
    /// The class.
    pub class: NetworkClass,
    /// The evidence for the class.
    pub evidence: Evidence,
    /// Whether the node can only be relayed.
    pub relayed: bool,
}

impl Found {
    /// A class that needs no relay.
    #[must_use]
    pub const fn new(class: NetworkClass, evidence: Evidence) -> Self {
        Self { class, evidence, relayed: false }
    }

    /// The class of a node that gets no STUN responses.
    #[must_use]
    pub const fn without_udp(relayed: bool) -> Self {
        Self { class: NetworkClass::Unreachable, evidence: Evidence::Observed, relayed }
    }
}

/// The class that follows from the discovery, and the row that decides.
///
/// # Errors
/// [`Code::Unreachable`] if the cluster doesn't admit such a node.
pub fn refine(
    discovery: Discovery,
    outcome: StunOutcome,
    admit_relayed: bool,
) -> (&'static DiscoveryRow, Result<Found, Code>) {
    let row = DISCOVERY.iter().find(|row| {
        row.outcome == outcome
            && row.must_prove.is_none_or(|wanted| wanted == discovery.must_prove)
            && row.admit_relayed.is_none_or(|wanted| wanted == admit_relayed)
    });
    let row = row.unwrap_or(&DISCOVERY[DISCOVERY.len() - 1]);
    let found = match row.becomes {
        Becomes::Reachable => Ok(Found::new(NetworkClass::PublicReachable, Evidence::Proven)),
        Becomes::Open => Ok(Found::new(NetworkClass::PublicOpen, Evidence::Proven)),
        Becomes::Answered => Ok(Found::new(discovery.answered, Evidence::Observed)),
        Becomes::Relayed => Ok(Found::without_udp(true)),
        Becomes::Rejected(code) => Err(code),
    };
    (row, found)
}

/// The mapped addresses that the Bindings of one socket show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mapped {
    /// The node's own address and port.
    Own,
    /// Another one, the same towards two destinations.
    Same,
    /// One that differs between destinations.
    Different,
    /// Nothing: no answer.
    Nothing,
}

/// With which peers hole punching connects a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Punchable {
    /// With all.
    Anybody,
    /// With those whose mapping is endpoint-independent. For others ports are predicted or guessed, or a relay is used.
    EndpointIndependent,
    /// With none.
    Nobody,
}

/// One row of [`EVIDENCE`].
#[derive(Debug)]
pub struct EvidenceRow {
    /// The row's stable name.
    pub name: &'static str,
    /// The mapped addresses that were seen.
    pub mapped: Mapped,
    /// The names of this mapping behavior (RFC 4787).
    pub mapping: &'static [Mapping],
    /// The peers that hole punching connects the node with.
    pub punchable: Punchable,
    /// The meaning, for people.
    pub meaning: &'static str,
}

/// The NAT behavior that follows from a node's mapped addresses.
pub const EVIDENCE: &[EvidenceRow] = &[
    EvidenceRow {
        name: "mapping/own",
        mapped: Mapped::Own,
        mapping: &[Mapping::None],
        punchable: Punchable::Anybody,
        meaning: "no NAT, but possibly a firewall",
    },
    EvidenceRow {
        name: "mapping/same",
        mapped: Mapped::Same,
        mapping: &[Mapping::EndpointIndependent],
        punchable: Punchable::Anybody,
        meaning: "a NAT that uses the same port for all destinations",
    },
    EvidenceRow {
        name: "mapping/different",
        mapped: Mapped::Different,
        mapping: &[Mapping::AddressDependent, Mapping::AddressAndPortDependent],
        punchable: Punchable::EndpointIndependent,
        meaning: "a symmetric NAT",
    },
    EvidenceRow {
        name: "mapping/nothing",
        mapped: Mapped::Nothing,
        mapping: &[],
        punchable: Punchable::Nobody,
        meaning: "no UDP connectivity",
    },
];

/// The row of [`EVIDENCE`] for these mapped addresses.
#[must_use]
pub fn evidence(mapped: Mapped) -> Option<&'static EvidenceRow> {
    EVIDENCE.iter().find(|row| row.mapped == mapped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refine_table() {
        use StunOutcome::{Answered, NoAnswer, Proven, Unsolicited};
        let open = Ok(Found::new(NetworkClass::PublicOpen, Evidence::Proven));
        let private = Discovery { answered: NetworkClass::Private, must_prove: false };
        let probation = Discovery { answered: NetworkClass::PublicUndefined, must_prove: true };
        let proven = Ok(Found::new(NetworkClass::PublicReachable, Evidence::Proven));
        let unreachable = Found::new(NetworkClass::Unreachable, Evidence::Observed);
        let cases = [
            (private, Unsolicited, false, open),
            (private, Proven, false, proven),
            (private, Answered, false, Ok(Found::new(NetworkClass::Private, Evidence::Observed))),
            (private, NoAnswer, false, Err(Code::Unreachable)),
            (private, NoAnswer, true, Ok(Found { relayed: true, ..unreachable })),
            (probation, Proven, false, proven),
            (probation, Answered, true, Err(Code::Unreachable)),
            (probation, NoAnswer, true, Err(Code::Unreachable)),
        ];
        for (discovery, outcome, relayed, expect) in cases {
            assert_eq!(refine(discovery, outcome, relayed).1, expect, "{discovery:?} {outcome:?}");
        }
    }
}
