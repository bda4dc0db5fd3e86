//! NAT type labels for the metrics on introductions (connection attempts between two nodes).

use meetpoint_broker::TicketSide;
use meetpoint_proto::{Allocator, Filtering, Mapping, NetworkClass};

/// The kinds of NAT, sorted by name, as the two kinds of a pair are.
const KINDS: [&str; 11] = [
    "address_restricted",
    "cone",
    "full_cone",
    "none",
    "port_restricted",
    "public",
    "symmetric",
    "symmetric_block",
    "symmetric_sequential",
    "udp_blocked",
    "unknown",
];

/// All pairs that [`pair_of`] can return.
pub(super) fn pairs() -> impl Iterator<Item = [&'static str; 2]> {
    KINDS.iter().enumerate().flat_map(|(at, first)| KINDS[at..].iter().map(move |second| [*first, *second]))
}

/// The kinds of both sides, sorted, so that a pair has the same labels in either order.
pub(super) fn pair_of(sides: &[TicketSide; 2]) -> [&'static str; 2] {
    let mut kinds = [kind_of(&sides[0]), kind_of(&sides[1])];
    kinds.sort_unstable();
    kinds
}

/// A side's kind, from the class that the server found and the NAT behavior that the node reports.
fn kind_of(side: &TicketSide) -> &'static str {
    if side.class == Some(NetworkClass::Unreachable) {
        return "udp_blocked";
    }
    if side.class.is_some_and(NetworkClass::is_public_and_reachable) {
        return "public";
    }
    let Some(behavior) = side.behavior else { return "unknown" };
    if behavior.udp_blocked {
        return "udp_blocked";
    }
    match (behavior.mapping, behavior.filtering, behavior.allocator) {
        (None, ..) if behavior.is_mapping_assumed() => "cone",
        (None, ..) => "unknown",
        (Some(Mapping::None), ..) => "none",
        (Some(Mapping::EndpointIndependent), Some(Filtering::EndpointIndependent), _) => "full_cone",
        (Some(Mapping::EndpointIndependent), Some(Filtering::AddressDependent), _) => "address_restricted",
        (Some(Mapping::EndpointIndependent), Some(Filtering::AddressAndPortDependent), _) => {
            "port_restricted"
        }
        (Some(Mapping::EndpointIndependent), None, _) => "cone",
        (Some(_), _, Some(Allocator::Sequential { .. })) => "symmetric_sequential",
        (Some(_), _, Some(Allocator::Block { .. })) => "symmetric_block",
        (Some(_), ..) => "symmetric",
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::NatBehavior;

    use super::*;

    #[test]
    fn every_kind_is_known() {
        let mut found = std::collections::BTreeSet::new();
        for class in NetworkClass::ALL {
            found.insert(kind_of(&TicketSide { class: Some(*class), ..TicketSide::default() }));
        }
        let filterings = [
            None,
            Some(Filtering::EndpointIndependent),
            Some(Filtering::AddressDependent),
            Some(Filtering::AddressAndPortDependent),
        ];
        let allocators = [
            None,
            Some(Allocator::Preserving),
            Some(Allocator::Sequential { delta: 1, newest: 1 }),
            Some(Allocator::Block { first: 1, last: 2 }),
        ];
        for mapping in
            [None, Some(Mapping::None), Some(Mapping::EndpointIndependent), Some(Mapping::AddressDependent)]
        {
            for (filtering, allocator) in
                filterings.iter().flat_map(|f| allocators.iter().map(move |a| (*f, *a)))
            {
                let behavior = NatBehavior { mapping, filtering, allocator, ..NatBehavior::default() };
                found.insert(kind_of(&TicketSide { behavior: Some(behavior), ..TicketSide::default() }));
            }
        }
        assert!(found.iter().eq(&KINDS), "{found:?}");
        assert_eq!(pairs().count(), 66);
    }
}
