//! Renames a node.
//!
//! The new name is tied to the node's key. The node still requests its original name each time it
//! joins, but the server overrides that with the name the operator chose.
//!
//! Some nodes do not support this: they reject any certificate issued for a name they did not
//! request. These nodes cannot be renamed, since doing so would lock them out.

use meetpoint_proto::{NodeId, NodeName};
use serde_json::json;

use super::audit::{Action, Actor, record};
use super::{Service, ServiceError};
use crate::store::{nodes, tokens};
use crate::util::clock::UnixMs;

impl Service {
    /// Gives a node a name that no other node has. If it is present, it joins anew.
    pub(crate) async fn rename_node(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        id: NodeId,
        name: NodeName,
    ) -> Result<(), ServiceError> {
        let (actor, cluster) = (*actor, self.cluster(cluster)?);
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                let node = nodes::find(&mut **tx, cluster.id, &id).await?.ok_or(ServiceError::UnknownNode)?;
                if node.name == name {
                    return Ok(());
                }
                if !node.renamable {
                    return Err(ServiceError::NotRenamable);
                }
                if nodes::id_of(&mut **tx, cluster.id, &name).await?.is_some_and(|holder| holder != id) {
                    return Err(ServiceError::NameTaken(name));
                }
                nodes::rename(tx, cluster.id, &node, &name).await?;
                // A machine's own token has its name for a label, by which `meetpoint revocations add` finds it.
                if let Some(token) = &node.token {
                    tokens::relabel(tx, cluster.id, token, node.name.as_str(), name.as_str()).await?;
                }
                let detail = json!({ "name": name.as_str(), "former": node.name.as_str() });
                record(tx, now, &actor, Action::NodeRename, &format!("{}/{id}", cluster.name), detail).await
            })
        });
        work.await
    }
}
