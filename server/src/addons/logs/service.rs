//! The registry's part in logs and kept messages: which cluster is meant, and who asks. The rules are in `meetpoint-logs`.

use meetpoint_logs::{Caller, ClusterKey, Member};

use crate::service::Cluster;
use crate::service::{Service, ServiceError};
use crate::store::nodes::Machine;

impl Service {
    /// An operator who asks about the logs of a cluster whose home this server is.
    pub(crate) fn log_operator(&self, cluster: &str) -> Result<Caller, ServiceError> {
        Ok(Caller { cluster: cluster_key(&*self.cluster(cluster)?), member: None })
    }

    /// A registered node that asks about the logs of its cluster.
    pub(crate) fn log_member(&self, cluster: &str, node: &Machine) -> Result<Caller, ServiceError> {
        let member = Member { id: *node.id.as_bytes(), name: node.name.to_string() };
        Ok(Caller { member: Some(member), ..self.log_operator(cluster)? })
    }

    /// Whether the logs with this key belong to a cluster that still exists.
    pub(crate) fn has_logs_of(&self, key: ClusterKey) -> bool {
        self.cache().clusters().values().any(|cluster| cluster_key(cluster) == key)
    }
}

/// The first eight bytes of a cluster's public key, which this server has made at random.
fn cluster_key(cluster: &Cluster) -> ClusterKey {
    ClusterKey(
        cluster.public_key().as_bytes().iter().take(8).fold(0, |key, byte| (key << 8) | i64::from(*byte)),
    )
}
