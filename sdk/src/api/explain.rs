//! Explains why the path to a peer is direct, relayed or unavailable, based on what this node
//! knows.
//!
//! The server builds its explanation (`meetpoint explain`) with the same function, but it always
//! knows about both NATs. A node only learns about a peer's NAT once the two have been introduced.

use meetpoint_proto::explain::{CurrentPath, Evidence, Party, sentence};
use meetpoint_proto::{NatBehavior, NetworkClass};
use web_time::Instant;

use super::Node;
use crate::api::peer_ref::PeerRef;
use crate::api::shared::{NoUdp, Shared};
use crate::clock::millis;
use crate::server::stream::OpenOptions;

impl Node {
    /// Returns a human-readable explanation of this node's connectivity to a peer.
    ///
    /// Use this to find out why a connection is relayed or has failed. The message describes the
    /// networks of both nodes, the outcome of recent connection attempts, and the current path.
    /// Details of the peer's NAT are available only after an attempt to connect the two nodes.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// if let Err(error) = node.connect("bob").await {
    ///     eprintln!("failed to connect: {error}");
    ///     eprintln!("{}", node.explain("bob"));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn explain(&self, peer: impl Into<PeerRef>) -> String {
        let PeerRef(word) = peer.into();
        explain(&self.current_name(), self.shared(), &word, Instant::now())
    }

    /// Returns `true` if the server has advertised a relay that this node can use.
    #[doc(hidden)]
    #[must_use]
    pub fn has_relay(&self) -> bool {
        self.shared().has_relay()
    }
}

fn explain(name: &str, shared: &Shared, word: &str, now: Instant) -> String {
    let found = shared.find_online(word);
    let id = found.as_ref().map(|peer| peer.id).or_else(|| word.parse().ok());
    let own = Party {
        name,
        present: shared.network().is_some(),
        class: shared.classification().map(|found| found.class),
        behavior: shared
            .no_udp()
            .map(|_| NatBehavior { udp_blocked: true, ..NatBehavior::default() })
            .or(shared.behavior()),
        polls: shared.polls(),
        page: cfg!(target_family = "wasm"),
    };
    let peer = Party {
        name: found.as_ref().map_or(word, |peer| &peer.name),
        present: found.is_some(),
        class: found.as_ref().and_then(|peer| peer.class),
        behavior: id.as_ref().and_then(|id| shared.peer_behavior(id)),
        polls: false,
        // All other relayed members are either unclassified or `Unreachable`.
        page: found.as_ref().is_some_and(|peer| {
            peer.relayed && matches!(peer.class, Some(NetworkClass::Private | NetworkClass::Loopback))
        }),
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
    let text = sentence(&Evidence { parties: [own, peer], attempts: &attempts, path });
    let black_hole = id.and_then(|id| shared.black_hole(&id)).map(|drops| drops.explanation().to_owned());
    let rate_limited = id.and_then(|id| shared.rate_limited(&id)).and_then(|report| *report.borrow());
    let rate_limited = rate_limited.and_then(|report| report.explanation(now));
    let quota = shared
        .is_over_relay_quota()
        .then(|| format!("the owner of {name} has used up the daily relay quota"));

    let parts =
        [text].into_iter().chain(black_hole).chain(rate_limited).chain(quota).chain(obstacles(name, shared));
    parts.collect::<Vec<String>>().join("; ")
}

/// Describes the conditions on this node's own network that affect its paths.
fn obstacles(name: &str, shared: &Shared) -> Vec<String> {
    let mut found = Vec::new();
    if let Some(error) = shared.server_error() {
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
    found.extend(shared.no_udp().map(|cause| match cause {
        NoUdp::Blocked(port) => {
            format!(
                "{name} gets no response from UDP port {port} on the server (to enable direct paths, allow \
                 UDP on the node's network and on the server)"
            )
        }
        NoUdp::RelayOnly => format!("{name} is configured to use only the relay"),
    }));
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
        let (now, bob) = (Instant::now(), NodeId::from_bytes([7; 32]));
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
        let text = "alice (offline) is behind a port-restricted NAT; bob is publicly reachable; a connection \
                    attempt 0 ms ago found no direct path: their NATs allow a direct path, so the likely \
                    cause is a firewall or packet loss";
        assert_eq!(told("bob"), text);
        assert_eq!(told(&bob.to_string()), text);
        // Simulate an introduction, which reveals the peer's NAT behavior.
        let symmetric = meetpoint_proto::Mapping::AddressAndPortDependent;
        shared.set_peer_behavior(bob, NatBehavior { mapping: Some(symmetric), ..behavior });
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
