//! Explains why the path to a peer is direct, relayed or unavailable, based on what this node
//! knows.
//!
//! The server builds its explanation (`meetpoint explain`) with the same function, but it always
//! knows about both NATs. A node only learns about a peer's NAT once the two have been introduced.

use std::net::IpAddr;

use meetpoint_proto::explain::{CurrentPath, Evidence, Party, reason, sentence};
use meetpoint_proto::wire::{CandidateKind, Introduction, Refusal};
use meetpoint_proto::{Code, NatBehavior, NetworkClass, NodeId, addr};
use web_time::Instant;

use super::shared::{NoUdp, Shared};
use crate::clock::{self, millis};
use crate::server::stream::OpenOptions;

/// What the latest introduction has revealed about the network of one node.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sighting {
    /// The public addresses at which the server has observed the node.
    pub(crate) ips: Box<[IpAddr]>,
    pub(crate) behavior: Option<NatBehavior>,
}

impl Sighting {
    pub(crate) fn of_peer(introduction: &Introduction) -> Self {
        let observed =
            introduction.candidates.iter().filter(|candidate| candidate.kind == CandidateKind::Srflx);
        let public = observed.map(|candidate| candidate.addr.ip()).filter(|ip| addr::is_public(*ip));

        // The server observes at most one address in each family.
        Self { ips: public.take(2).collect(), behavior: introduction.peer }
    }
}

/// What the agent knew about this node's network at the latest introduction.
#[derive(Debug, Clone, Default)]
pub(crate) struct OwnNetwork {
    pub(crate) ips: Vec<IpAddr>,
    pub(crate) alternate_stun_port: Option<u16>,
}

/// Improves the error of a failed path search with what this node knows about its cause.
pub(super) fn explain_failure(shared: &Shared, word: &str, refusal: Refusal) -> Refusal {
    if refusal.code != Code::NoPath || refusal.hint != Code::NoPath.hint() {
        return refusal;
    }

    let hint = if let Some(error) = shared.server_problem() {
        format!("the peer could not be reached, and this node is disconnected from its server: {error}")
    } else if shared.has_relay() {
        // The relay has failed too, which the two NATs do not explain.
        return refusal;
    } else {
        let cause = with_evidence("this node", shared, word, clock::now(), |evidence, _| reason(evidence));
        let cause = cause.unwrap_or_else(|| "check that it is still online".to_owned());
        format!(
            "the peer did not respond on a direct path, and the cluster has no relay (the operator can add \
             one with `\"relay\": true` on the server's seed); {cause}"
        )
    };
    Refusal { hint, ..refusal }
}

/// Calls `describe` with the evidence about this node and a peer, and with the peer's ID.
fn with_evidence<T>(
    name: &str,
    shared: &Shared,
    word: &str,
    now: Instant,
    describe: impl FnOnce(&Evidence<'_>, Option<NodeId>) -> T,
) -> T {
    let classification = shared.classification();
    let no_udp = shared.no_udp();
    let mut network = shared.own_network();
    network
        .ips
        .extend(classification.and_then(|found| found.reachability().public_address()).map(|addr| addr.ip()));
    let silent_port = match no_udp {
        Some(NoUdp::Blocked(port)) => Some(port),
        Some(NoUdp::RelayOnly) | None => network.alternate_stun_port,
    };
    let silent_port = silent_port.map(|port| format!("UDP port {port} of its STUN server"));
    let own = Party {
        name,
        present: shared.network().is_some(),
        class: classification.map(|found| found.class),
        declared: classification.map(|found| found.evidence == meetpoint_proto::Evidence::Declared),
        ips: &network.ips,
        relay_only: matches!(no_udp, Some(NoUdp::RelayOnly)),
        silent_port: silent_port.as_deref(),
        behavior: no_udp
            .map(|_| NatBehavior { udp_blocked: true, ..NatBehavior::default() })
            .or(shared.behavior()),
        polls: shared.polls(),
        page: cfg!(target_family = "wasm"),
    };

    let found = shared.find_online(word);
    let connected = shared.find_connected(word);
    let id = found.as_ref().map(|peer| peer.id).or_else(|| word.parse().ok()).or(connected);
    let sighting = id.and_then(|id| shared.sighting(&id)).unwrap_or_default();
    let peer = Party {
        name: found.as_ref().map_or(word, |peer| &peer.name),
        present: found.is_some(),
        class: found.as_ref().and_then(|peer| peer.class),
        ips: &sighting.ips,
        behavior: sighting.behavior,
        // All other relayed members are either unclassified or `Unreachable`.
        page: found.as_ref().is_some_and(|peer| {
            peer.relayed && matches!(peer.class, Some(NetworkClass::Private | NetworkClass::Loopback))
        }),
        ..Party::default()
    };

    let attempts =
        id.map(|id| shared.with_connect_history(|history| history.of(now, &id))).unwrap_or_default();
    let path = id.and_then(|id| shared.path(&id)).map(|path| *path.borrow());
    let detour = path.and_then(|path| path.detour);
    let carrier = detour.map(|detour| shared.peer_name(&detour.through).unwrap_or_default());
    let path = path.map(|path| CurrentPath {
        kind: path.kind.as_str(),
        rtt_ms: millis(path.rtt),
        detour: carrier.as_deref().zip(detour.map(|detour| millis(detour.instead_of))),
    });

    let is_path_lost = path.is_none() && connected.is_some() && connected == id;
    describe(&Evidence { parties: [own, peer], attempts: &attempts, path, is_path_lost }, id)
}

/// Returns the text for [`Node::explain`](crate::Node::explain).
pub(crate) fn explain(name: &str, shared: &Shared, word: &str, now: Instant) -> String {
    let (text, id) = with_evidence(name, shared, word, now, |evidence, id| (sentence(evidence), id));
    let black_hole = id.and_then(|id| shared.black_hole(&id)).map(|drops| drops.explanation().to_owned());
    let rate_limited = id.and_then(|id| shared.rate_limited(&id)).and_then(|report| *report.borrow());
    let rate_limited = rate_limited.and_then(|report| report.explanation(now));
    let quota = shared
        .is_over_relay_quota()
        .then(|| format!("the owner of {name} has used up the daily relay quota"));

    let parts = [Some(text), black_hole, rate_limited, quota].into_iter().flatten();
    parts.chain(obstacles(name, shared)).collect::<Vec<String>>().join("; ")
}

/// Describes the conditions on this node's own network that affect its paths.
fn obstacles(name: &str, shared: &Shared) -> Vec<String> {
    let mut found = Vec::new();
    if let Some(error) = shared.server_problem() {
        found.push(format!(
            "{name} is disconnected from the server and cannot tell which peers are online: {error}"
        ));
    }
    if let Some(OpenOptions { server, egress, .. }) = &*shared.server().borrow() {
        if let Some(proxy) = egress.proxy_to(&server.host) {
            found.push(format!("{name} uses the proxy {proxy}"));
        }
        if egress.nat64.is_active() {
            found.push(format!("{name} is on an IPv6-only network and reaches IPv4 through NAT64"));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::explain::Outcome;
    use meetpoint_proto::{NetworkClass, NodeId};

    use super::*;
    use crate::api::event::Peer;

    #[test]
    fn explanation_uses_the_nodes_own_knowledge() {
        let (shared, _) = Shared::new();
        let (now, bob) = (clock::now(), NodeId::from_bytes([7; 32]));
        let told = |word: &str| explain("alice", &shared, word, now);
        let behavior = NatBehavior {
            mapping: Some(meetpoint_proto::Mapping::EndpointIndependent),
            filtering: Some(meetpoint_proto::Filtering::AddressAndPortDependent),
            ..NatBehavior::default()
        };
        shared.publish(crate::Event::Behavior(behavior));
        let class = Some(NetworkClass::PublicReachable);
        let peer = Peer { id: bob, name: "bob".to_owned(), class, relayed: false };
        shared.publish(crate::Event::PeerJoined(peer));
        shared.with_connect_history(|history| history.note(now, bob, Outcome::Failed));
        let text = "alice (offline) is behind a port-restricted NAT; bob is listed as publicly reachable; a \
                    connection attempt 0 ms ago found no direct path: bob may only be declared PUBLIC, so \
                    check that its firewall allows inbound UDP";
        assert_eq!(told("bob"), text);
        assert_eq!(told(&bob.to_string()), text);
        // Simulate an introduction, which reveals the peer's NAT behavior.
        let symmetric = meetpoint_proto::Mapping::AddressAndPortDependent;
        let behavior = Some(NatBehavior { mapping: Some(symmetric), ..behavior });
        shared.note_introduction(OwnNetwork::default(), bob, Sighting { behavior, ..Sighting::default() });
        shared.publish(crate::Event::PeerJoined(Peer {
            id: bob,
            name: "bob".to_owned(),
            class: None,
            relayed: true,
        }));
        assert!(
            told("bob").contains("bob is behind a symmetric NAT")
                && told("bob").contains("has to guess the port")
        );
        let stranger = "carol (offline) has no NAT measurement; they have not tried to connect recently";
        assert!(told("carol").ends_with(stranger), "{}", told("carol"));
    }
}
