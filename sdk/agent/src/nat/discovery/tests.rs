//! Tests of how a NAT's behavior is derived from the answers.

use meetpoint_proto::Filtering;

use super::*;
use crate::testing::{env, start_of_time};

const INSIDE: &str = "10.0.0.2:50000";

fn discovery(server: StunServer, outcomes: &[(Test, Outcome)]) -> Discovery {
    Discovery {
        phase: Phase::Mapping,
        outcomes: outcomes.iter().copied().collect(),
        ..Discovery::asleep(server)
    }
}

fn server() -> StunServer {
    let primary = "20.0.0.1:3478".parse().unwrap();
    StunServer { primary, alternate: Some([20, 0, 0, 2].into()), alternate_port: Some(3479) }
}

fn mapped(port: u16) -> Outcome {
    Outcome::Mapped(SocketAddr::from(([20, 0, 9, 1], port)))
}

/// RFC 5780, section 4.4. Without an answer that settles it, nothing is claimed.
#[test]
fn filtering_table() {
    use Filtering as F;
    use Outcome::{Silent, Unsupported};
    let cases = [
        (Some(mapped(1)), Some(mapped(1)), Some(F::EndpointIndependent)),
        (Some(mapped(1)), Some(Silent), Some(F::EndpointIndependent)),
        (Some(Silent), Some(mapped(1)), Some(F::AddressDependent)),
        (Some(Silent), Some(Silent), Some(F::AddressAndPortDependent)),
        (Some(Unsupported), Some(mapped(1)), None),
        (Some(Unsupported), Some(Silent), Some(F::AddressAndPortDependent)),
        (None, Some(mapped(1)), None),
        (None, Some(Silent), Some(F::AddressAndPortDependent)),
        (Some(mapped(1)), None, Some(F::EndpointIndependent)),
        (Some(Silent), None, None),
        (None, None, None),
    ];
    for (ip, port, expect) in cases {
        let outcomes = [(Test::FromOtherIp, ip), (Test::FromOtherPort, port)];
        let outcomes: Vec<(Test, Outcome)> =
            outcomes.into_iter().filter_map(|(test, outcome)| Some((test, outcome?))).collect();
        assert_eq!(discovery(server(), &outcomes).filtering(), expect, "{ip:?} {port:?}");
    }
}

/// RFC 5780, section 4.3; the ports are those of the mapping towards each destination.
#[test]
fn mapping_table() {
    use Mapping as M;
    let cases = [
        ([Some(1), Some(1), Some(1)], Some(M::EndpointIndependent)),
        ([Some(2), Some(2), Some(1)], Some(M::AddressDependent)),
        ([Some(2), Some(3), Some(4)], Some(M::AddressAndPortDependent)),
        ([Some(2), Some(3), None], Some(M::AddressAndPortDependent)),
        ([Some(2), Some(2), None], Some(M::AddressDependent)),
        // With one address only the worst can be told, with one port only the best.
        ([None, None, Some(4)], Some(M::AddressAndPortDependent)),
        ([None, None, Some(1)], None),
        ([Some(1), None, None], Some(M::EndpointIndependent)),
        ([Some(2), None, None], None),
        ([None, None, None], None),
    ];
    let network = Network::default();
    for (ports, expect) in cases {
        let tests = [Test::ToOtherIp, Test::ToOtherBoth, Test::ToOtherPort];
        let found =
            tests.into_iter().zip(ports).map(|(test, port)| (test, port.map_or(Outcome::Silent, mapped)));
        let outcomes: Vec<(Test, Outcome)> = found.chain([(Test::Baseline, mapped(1))]).collect();
        assert_eq!(discovery(server(), &outcomes).mapping(&network), expect, "{ports:?}");
    }
}

#[test]
fn mapping_to_the_own_address_means_no_nat() {
    let inside: SocketAddr = INSIDE.parse().unwrap();
    let interface = crate::api::Interface { ip: inside.ip(), prefix_len: 24 };
    let network = Network::new(vec![interface], Some(1), None);
    let found = discovery(server(), &[(Test::Baseline, Outcome::Mapped(inside))]);
    assert_eq!(found.mapping(&network), Some(Mapping::None));
}

/// A server that ignores CHANGE-REQUEST answers from where it was asked.
#[test]
fn answers_count_only_from_where_they_were_asked_for() {
    let found = discovery(server(), &[]);
    let cases = [
        (Test::Baseline, "20.0.0.1:3478", true),
        (Test::Baseline, "20.0.0.1:3479", false),
        (Test::FromOtherIp, "20.0.0.2:3479", true),
        (Test::FromOtherIp, "20.0.0.1:3478", false),
        (Test::FromOtherPort, "20.0.0.1:3479", true),
        (Test::FromOtherPort, "20.0.0.1:3478", false),
        (Test::ToOtherIp, "20.0.0.2:3478", true),
        (Test::ToOtherBoth, "20.0.0.2:3479", true),
        (Test::ToOtherPort, "20.0.0.1:3479", true),
        (Test::ToOtherPort, "20.0.0.2:3479", false),
    ];
    for (test, source, expect) in cases {
        assert_eq!(found.is_from_where_asked(test, source.parse().unwrap()), expect, "{test:?} {source}");
    }
}

/// Runs discovery behind a port-restricted NAT. Each entry of `sockets` lists the external ports of
/// one socket, in the order of `DESTINATIONS`.
fn discover(sockets: &[[u16; 4]]) -> NatBehavior {
    discover_at(server(), None, sockets)
}

/// Like [`discover`], but with a server that has one address and two ports.
fn discover_with_one_address(hint: Option<NatBehavior>, sockets: &[[u16; 2]]) -> NatBehavior {
    let sockets: Vec<[u16; 4]> = sockets.iter().map(|[main, other]| [*main, 0, 0, *other]).collect();
    discover_at(StunServer { alternate: None, ..server() }, hint, &sockets)
}

fn discover_at(server: StunServer, hint: Option<NatBehavior>, sockets: &[[u16; 4]]) -> NatBehavior {
    let now = start_of_time();
    let mut env = env();
    let mut discovery = Discovery::new(&mut env, now, server, hint);

    for ports in sockets {
        discovery.opened(&mut env, now, Some(50_000));
        while let Some(test) = discovery.running.iter().map(|(test, _)| *test).min() {
            let index = DESTINATIONS.iter().position(|destination| *destination == test);
            discovery.settle(test, index.map_or(Outcome::Silent, |index| mapped(ports[index])));
            discovery.advance(&mut env, &Network::default(), now);
        }
    }

    discovery.reported.expect("a reported behavior")
}

#[test]
fn symmetric_nat_that_picks_a_port_twice_is_still_symmetric() {
    let found = discover(&[
        [7_500, 7_500, 7_020, 7_910],
        [7_300, 7_010, 7_800, 7_450],
        [7_990, 7_120, 7_640, 7_230],
        [7_710, 7_050, 7_880, 7_390],
    ]);

    assert_eq!(found.mapping, Some(Mapping::AddressAndPortDependent));
    assert_eq!(found.allocator, Some(Allocator::Block { first: 7_010, last: 7_990 }));
    assert_eq!(found.early_inbound, None);
}

#[test]
fn mappings_that_only_early_packets_move_are_endpoint_independent() {
    let remapping = discover(&[[7_500, 7_500, 7_020, 7_910], [7_300; 4]]);
    let preserving = discover(&[[50_000, 50_000, 7_020, 7_910]]);

    for found in [remapping, preserving] {
        assert_eq!(found.mapping, Some(Mapping::EndpointIndependent));
        assert_eq!(found.early_inbound, Some(true));
    }
}

#[test]
fn stalled_node_still_waits_for_responses() {
    let start = start_of_time();
    let mut env = env();
    let mut discovery = Discovery::new(&mut env, start, server(), None);
    discovery.opened(&mut env, start, Some(50_000));

    let now = start + Duration::from_secs(5);
    while discovery.deadline().is_some_and(|deadline| deadline <= now) {
        discovery.handle_timeout(&mut env, &Network::default(), now);
    }

    assert_eq!(discovery.deadline(), Some(now + discovery.grace()));
}

#[test]
fn one_address_leads_to_an_assumption() {
    let wrong_hint =
        NatBehavior { mapping: Some(Mapping::AddressAndPortDependent), ..NatBehavior::default() };
    let cases: [(_, &[[u16; 2]], _); 5] = [
        (None, &[[50_000; 2]], false),
        (None, &[[7_500; 2], [7_300; 2]], false),
        (None, &[[50_000, 7_020], [50_000; 2]], true),
        (None, &[[7_500, 7_020], [7_300; 2], [7_990; 2]], true),
        (Some(wrong_hint), &[[50_000; 2], [50_000, 7_020], [50_000; 2]], true),
    ];

    for (hint, sockets, is_early) in cases {
        let found = discover_with_one_address(hint, sockets);
        assert!(found.is_mapping_assumed(), "{sockets:?}: {found:?}");
        assert_eq!(found.early_inbound, Some(is_early), "{sockets:?}");
    }
}

#[test]
fn one_address_detects_a_symmetric_nat_that_picks_a_port_twice() {
    for repeated in 0..4 {
        let mut sockets = [[7_500, 7_020], [7_300, 7_800], [7_990, 7_120], [7_710, 7_050]];
        sockets[repeated][1] = sockets[repeated][0];

        let found = discover_with_one_address(None, &sockets);
        assert_eq!(found.mapping, Some(Mapping::AddressAndPortDependent), "{sockets:?}");
        assert!(matches!(found.allocator, Some(Allocator::Block { .. })), "{found:?}");
    }
}

#[test]
fn port_forwarder_in_front_of_the_server_is_not_reported_as_a_nat() {
    let forwarder = |port| Outcome::Mapped(SocketAddr::from(([10, 0, 2, 100], port)));
    let found = discovery(server(), &[(Test::Baseline, forwarder(1)), (Test::ToOtherPort, forwarder(2))]);

    assert_eq!(found.evaluate(&Network::default()), (NatBehavior::default(), 0));
}
