//! Clusters that are added, change and are removed.

use std::time::Instant;

use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{ClusterName, Code, EffectiveNetwork};

use crate::Broker;
use crate::api::{ClusterConfig, ConnId, Site};
use crate::state::{Cluster, Conn, GRACE, Phase};

impl Broker {
    /// Adds a cluster or changes one. If its effective network changes all members are judged again, and if only `admit_relayed`
    /// changes, the members that it concerns are.
    pub(crate) fn set_cluster(&mut self, now: Instant, config: ClusterConfig) {
        let Some(cluster) = self.clusters.get_mut(&config.name) else {
            let mut cluster = Cluster::new(config);
            cluster.access.recovery_until = Some(now + GRACE);
            self.clusters.insert(cluster.config.name.clone(), cluster);
            return;
        };
        let changed = cluster.config.effective != config.effective;
        let relaying_changed = cluster.config.admit_relayed != config.admit_relayed;
        cluster.config = config;
        let members: Vec<ConnId> = cluster.members.values().copied().collect();
        for &conn in &members {
            if changed {
                self.cluster_changed(now, conn);
            } else if relaying_changed {
                self.relaying_changed(now, conn);
            }
        }
        // Other candidates count now, so requests that waited may go on.
        for conn in members.into_iter().filter(|_| changed) {
            self.retry_own(now, conn);
        }
    }

    /// Members that came by way of another server use that one's addresses, and those of a PRIVATE cluster none.
    pub(crate) fn moved(&mut self, now: Instant, Site { stun, relay }: Site) {
        self.relay = relay;
        for cluster in self.clusters.values_mut() {
            cluster.config.stun.clone_from(&stun);
        }
        let members: Vec<ConnId> = self.presences.values().copied().collect();
        for conn in members {
            let is_public = self.effective_of(conn) == Some(EffectiveNetwork::Public);
            if is_public && self.site(conn).is_none() {
                self.have_join_anew(now, conn, "the server's address changed, so the node must rejoin");
            }
        }
    }

    pub(crate) fn cluster_gone(&mut self, now: Instant, name: &ClusterName) {
        let is_of = |conn: &Conn| match &conn.phase {
            Phase::Greeting => false,
            Phase::Challenged(joining) | Phase::Admitting(joining) => joining.cluster == *name,
            Phase::Contending(contender) => contender.joining.cluster == *name,
            Phase::Resuming(presence) | Phase::Member(presence) => presence.cluster == *name,
        };
        let all: Vec<ConnId> =
            self.conns.iter().filter(|(_, state)| is_of(state)).map(|(conn, _)| *conn).collect();
        for conn in all {
            self.refuse(now, conn, Refusal::new(Code::UnknownCluster));
        }
        self.clusters.remove(name);
    }
}
