//! Caches the NAT behavior that nodes report, as a hint for other nodes behind the same NAT.
//!
//! When a node joins, its `welcome` message includes the most recent report from the same IP
//! address and cluster. The node can then test for the most likely behavior first.
//!
//! Hints are unreliable: carriers put many customers with different routers behind one address, and
//! nodes can lie. For that reason, hints never affect classification or introductions. A wrong hint
//! only costs the node one extra round trip.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::{ClusterName, Mapping, NatBehavior};

use crate::source::principal;

/// Hints that are kept; the oldest is forgotten first. About 200 bytes each.
const MAX_HINTS: usize = 4_096;
/// How long a hint is used. Routers are rarely replaced, but addresses pass to other customers.
const HINT_LIFETIME: Duration = Duration::from_secs(3_600);

/// A cluster, and the IPv4 address or IPv6 /64 of its nodes.
type HintKey = (ClusterName, IpAddr);

/// The hints of all clusters.
#[derive(Debug, Default)]
pub(crate) struct Hints {
    known: BTreeMap<HintKey, (Instant, NatBehavior)>,
    by_age: BTreeSet<(Instant, HintKey)>,
}

impl Hints {
    /// A node at this address has told its NAT behavior.
    pub(crate) fn note(&mut self, now: Instant, cluster: &ClusterName, source: IpAddr, found: NatBehavior) {
        // Without a NAT there is nothing to measure.
        let has_nat =
            found.is_mapping_assumed() || found.mapping.is_some_and(|mapping| mapping != Mapping::None);
        if !has_nat || source.is_loopback() {
            return;
        }
        let place = (cluster.clone(), principal(source));
        let before = self.known.get(&place).copied();
        if let Some((at, _)) = before {
            self.by_age.remove(&(at, place.clone()));
        } else if self.known.len() >= MAX_HINTS
            && let Some((_, oldest)) = self.by_age.pop_first()
        {
            self.known.remove(&oldest);
        }
        // The lifetime takes minutes to measure, so a node that has not measured it yet does not delete it.
        let lifetime_s = found.lifetime_s.or(before.and_then(|(_, known)| known.lifetime_s));
        // The ports are different for each node.
        let hint = NatBehavior { allocator: None, lifetime_s, ..found };
        self.known.insert(place.clone(), (now, hint));
        self.by_age.insert((now, place));
    }

    /// The hint for a node at this address.
    pub(crate) fn of(&self, now: Instant, cluster: &ClusterName, source: IpAddr) -> Option<NatBehavior> {
        let (at, hint) = self.known.get(&(cluster.clone(), principal(source)))?;
        (now < *at + HINT_LIFETIME).then_some(*hint)
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::Allocator;

    use super::*;

    fn cluster(name: &str) -> ClusterName {
        name.parse().unwrap()
    }

    fn found(mapping: Mapping, lifetime_s: Option<u32>) -> NatBehavior {
        let allocator = Some(Allocator::Random);
        NatBehavior { mapping: Some(mapping), allocator, lifetime_s, ..NatBehavior::default() }
    }

    #[allow(clippy::disallowed_methods, reason = "a test starts its own clock")]
    fn start() -> Instant {
        Instant::now()
    }

    #[test]
    fn hint_goes_to_nodes_of_the_same_cluster_and_site() {
        let symmetric = Mapping::AddressAndPortDependent;
        let cases = [
            // By cluster, and by address or prefix.
            ("a", "20.0.0.1", Some(symmetric)),
            ("b", "20.0.0.1", None),
            ("a", "20.0.0.2", None),
            ("a", "2606:4700::99", Some(Mapping::EndpointIndependent)),
            ("a", "2606:4700:0:1::1", None),
        ];
        let (mut hints, now) = (Hints::default(), start());
        hints.note(now, &cluster("a"), "20.0.0.1".parse().unwrap(), found(symmetric, None));
        hints.note(
            now,
            &cluster("a"),
            "2606:4700::1".parse().unwrap(),
            found(Mapping::EndpointIndependent, None),
        );
        for (name, source, expect) in cases {
            let hint = hints.of(now, &cluster(name), source.parse().unwrap());
            assert_eq!(hint.and_then(|hint| hint.mapping), expect, "{name} {source}");
            assert_eq!(hint.and_then(|hint| hint.allocator), None);
        }
        let (late, source) = (now + HINT_LIFETIME, "20.0.0.1".parse().unwrap());
        assert_eq!(hints.of(late, &cluster("a"), source), None, "it expires");
    }

    #[test]
    fn hint_keeps_only_what_holds_for_other_nodes() {
        let (mut hints, now, name) = (Hints::default(), start(), cluster("a"));
        let source = IpAddr::from([20, 0, 0, 1]);
        hints.note(now, &name, source, NatBehavior::default());
        hints.note(now, &name, source, found(Mapping::None, None));
        hints.note(now, &name, [127, 0, 0, 1].into(), found(Mapping::EndpointIndependent, None));
        assert_eq!(hints.known.len(), 0, "no NAT, no hint");
        hints.note(now, &name, source, found(Mapping::EndpointIndependent, Some(60)));
        hints.note(now, &name, source, found(Mapping::AddressDependent, None));
        let hint = hints.of(now, &name, source).unwrap();
        assert_eq!((hint.mapping, hint.lifetime_s), (Some(Mapping::AddressDependent), Some(60)));
    }

    #[test]
    fn memory_is_bounded_and_the_oldest_goes_first() {
        let (mut hints, now, name) = (Hints::default(), start(), cluster("a"));
        let place = |n: usize| IpAddr::from([20, (n >> 16) as u8, (n >> 8) as u8, n as u8]);
        for n in 0..2 * MAX_HINTS {
            // The first one speaks again and again.
            for n in [n, 0] {
                let at = now + Duration::from_micros(n as u64);
                hints.note(at, &name, place(n), found(Mapping::EndpointIndependent, None));
            }
        }
        assert_eq!((hints.known.len(), hints.by_age.len()), (MAX_HINTS, MAX_HINTS));
        assert!(hints.of(now, &name, place(2 * MAX_HINTS - 1)).is_some());
        assert!(hints.of(now, &name, place(1)).is_none());
    }
}
