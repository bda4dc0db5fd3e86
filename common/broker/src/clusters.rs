//! Handles the creation, reconfiguration and removal of clusters.
//!
//! Adding or deleting a seed can change a cluster's effective network type (PUBLIC or PRIVATE).
//! When that happens, this module reapplies the admission rules to all connected members.

use std::time::Instant;

use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{ClusterName, Code, EffectiveNetwork};

use crate::Broker;
use crate::api::{ClusterConfig, ConnId, Site};
use crate::classification::Trigger;
use crate::state::{Cluster, Conn, GRACE, Phase};

impl Broker {
    /// Adds a cluster or updates its configuration.
    ///
    /// If the effective network type changes, all members are reevaluated. If only `admit_relayed`
    /// changes, reevaluation is limited to relayed members and members on probation.
    pub(crate) fn set_cluster(&mut self, now: Instant, config: ClusterConfig) {
        let Some(cluster) = self.clusters.get_mut(&config.name) else {
            let mut cluster = Cluster::new(config);
            cluster.access.recovery_until = Some(now + GRACE);
            cluster.access.room_returns.start(now);
            self.clusters.insert(cluster.config.name.clone(), cluster);
            return;
        };

        let network_changed = cluster.config.effective != config.effective;
        let relaying_changed = cluster.config.admit_relayed != config.admit_relayed;
        let origins_changed = cluster.config.origins != config.origins;
        cluster.config = config;

        let members: Vec<ConnId> = cluster.members.values().copied().collect();
        if origins_changed || relaying_changed {
            for &conn in &members {
                self.review_origin(now, conn);
            }
        }

        if network_changed {
            for &conn in &members {
                self.classify(now, conn, Trigger::NetworkChanged);
            }

            // The new network type allows different candidates, so pending requests may be able to
            // proceed.
            for &conn in &members {
                self.retry_own_requests(now, conn);
            }
        } else if relaying_changed {
            for &conn in &members {
                self.classify(now, conn, Trigger::AdmitRelayedChanged);
            }
        }
    }

    /// Handles a change to this server's STUN and relay addresses. Members that use the old
    /// addresses are told to rejoin.
    ///
    /// Members that are connected through another server use that server's addresses, and members
    /// of a private cluster use none, so neither group is affected.
    pub(crate) fn handle_server_address_change(&mut self, now: Instant, Site { stun, relay }: Site) {
        self.relay = relay;
        for cluster in self.clusters.values_mut() {
            cluster.config.stun.clone_from(&stun);
        }

        let members: Vec<ConnId> = self.presences.values().copied().collect();
        for conn in members {
            let is_public = self.effective_of(conn) == Some(EffectiveNetwork::Public);
            if is_public && self.site(conn).is_none() {
                self.force_rejoin(now, conn, "the server's address changed, so the node must rejoin");
            }
        }
    }

    /// Removes a cluster and rejects all of its connections, including those that are still
    /// joining.
    pub(crate) fn remove_cluster(&mut self, now: Instant, name: &ClusterName) {
        let belongs_to_cluster = |conn: &Conn| match &conn.phase {
            Phase::Greeting => false,
            Phase::Challenged(joining) | Phase::Admitting(joining) => joining.cluster == *name,
            Phase::Contending(contender) => contender.joining.cluster == *name,
            Phase::Resuming(presence) | Phase::Member(presence) => presence.cluster == *name,
        };

        let conns: Vec<ConnId> =
            self.conns.iter().filter(|(_, state)| belongs_to_cluster(state)).map(|(conn, _)| *conn).collect();
        for conn in conns {
            self.refuse(now, conn, Refusal::new(Code::UnknownCluster));
        }

        self.clusters.remove(name);
    }
}
