//! Applies the admission rules, which use a node's address and network type to decide whether it is
//! allowed in a cluster.
//!
//! The rules form a decision table, which is defined in [`meetpoint_proto::rules`]. This module
//! gathers its inputs. A joining node that does not qualify is rejected immediately. For an
//! existing member, the state machine in `classification/machine.rs` acts on the result.

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::rules::{self, Admission, NodeFacts};
use meetpoint_proto::{AddressClass, ClusterName, EffectiveNetwork, Evidence, NetworkClass, addr};

use crate::Broker;
use crate::api::{ClusterConfig, ConnId, Forecast};
use crate::state::{Claims, Presence};

/// The result of evaluating the admission table.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AdmissionResult {
    pub(crate) verdict: Admission,
    /// The name of the row that matched.
    pub(crate) row: &'static str,
}

impl AdmissionResult {
    /// Evaluates the admission table for a node that the server observes at `observed_ip`.
    pub(crate) fn new(cluster: &ClusterConfig, observed_ip: IpAddr, claims: &Claims) -> Self {
        let claimed_ip = claims.node_addr.map(|addr| addr.ip());
        let address = match rules::node_address(observed_ip, claims.local_ip, claimed_ip) {
            Ok(address) => address,
            Err(code) => return Self { verdict: Admission::Reject(code), row: "address/named-elsewhere" },
        };

        // An effectively PRIVATE cluster rejects any public source address, even if the node itself
        // has a private address behind a NAT.
        let address = match cluster.effective {
            EffectiveNetwork::Private => addr::classify(observed_ip),
            EffectiveNetwork::Public => address,
        };

        let facts = NodeFacts {
            effective: cluster.effective,
            kind: cluster.kind,
            address,
            declared: claims.declared,
        };
        let row = rules::admission(&facts);
        let verdict = match row.verdict {
            // A page cannot send STUN requests, so there is nothing to wait for.
            Admission::Discover(discovery) if claims.is_page && !discovery.must_prove => {
                Admission::Admit { class: discovery.answered, evidence: Evidence::Observed }
            }
            verdict => verdict,
        };
        Self { verdict, row: row.name }
    }

    /// Returns the node's class if it can be admitted without a reachability test.
    pub(crate) const fn class(&self) -> Option<(NetworkClass, Evidence)> {
        match self.verdict {
            Admission::Admit { class, evidence } => Some((class, evidence)),
            Admission::Discover(_) | Admission::Reject(_) => None,
        }
    }
}

impl Broker {
    /// Evaluates the admission table for the current state of a member.
    pub(crate) fn evaluate_admission(&self, conn: ConnId) -> Option<AdmissionResult> {
        let state = self.conns.get(&conn)?;
        let presence = self.presence(conn)?;
        let cluster = self.clusters.get(&presence.cluster)?;
        let observed_ip = observed_ip_of(presence, state.source.ip());

        let mut claims = presence.identity.claims();
        // Ignore a private `--node-addr` that matches the control connection's source address, or
        // it would appear to conflict with the public address of the node's NAT.
        if let Some(node_addr) = claims.node_addr
            && node_addr.ip() == state.source.ip()
            && addr::classify(node_addr.ip()) == AddressClass::Private
        {
            claims.node_addr = None;
        }

        Some(AdmissionResult::new(&cluster.config, observed_ip, &claims))
    }

    /// Predicts which online members would be rejected if the cluster changed to the given
    /// effective network.
    #[must_use]
    pub fn forecast(&self, cluster: &ClusterName, effective: EffectiveNetwork) -> Vec<Forecast> {
        let Some(cluster) = self.clusters.get(cluster) else { return Vec::new() };
        let config = ClusterConfig { effective, ..cluster.config.clone() };

        let predict = |conn: &ConnId| {
            let presence = self.presence(*conn)?;
            // The change would discard all observed addresses, so use the connection's source
            // address.
            let observed_ip = self.conns.get(conn)?.source.ip();
            let rejection =
                match AdmissionResult::new(&config, observed_ip, &presence.identity.claims()).verdict {
                    Admission::Reject(code) => Some(code),
                    Admission::Admit { .. } | Admission::Discover(_) => None,
                };
            Some(Forecast { name: presence.name.clone(), rejection })
        };

        cluster.members.values().filter_map(predict).collect()
    }
}

/// Returns the IP address at which the server observes a member.
///
/// Prefers a STUN-observed address in the same address family as the control connection, and falls
/// back to the connection's source address.
fn observed_ip_of(presence: &Presence, source: IpAddr) -> IpAddr {
    let same_family = |addr: &SocketAddr| addr.is_ipv4() == source.is_ipv4();
    presence.addresses.observed().find(same_family).map_or(source, |addr| addr.ip())
}
