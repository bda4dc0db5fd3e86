//! The access rules in the directory: a node needs `blocks`, and learns only of the nodes that it may reach.

use meetpoint_proto::access::Action;
use meetpoint_proto::{NodeId, NodeName};

use super::{Blocks, BlocksError};
use crate::addons::access::Access;
use crate::store::nodes::NodeRow;
use crate::util::page::{MAX_LIMIT, Page};

impl Blocks {
    /// Checks that the rules let `asker` use the directory. `None` if no rules apply, as for a caller with an API token.
    pub(crate) async fn access(
        &self,
        cluster: &str,
        asker: Option<NodeId>,
    ) -> Result<Option<Access>, BlocksError> {
        let Some(asker) = asker else { return Ok(None) };
        match self.service.addon_access(cluster, asker).await? {
            Some(access) if !access.allows(Action::Blocks) => Err(BlocksError::Denied),
            access => Ok(access),
        }
    }

    /// The items about nodes that the asker may reach, in their order.
    pub(crate) async fn reachable<T>(
        &self,
        access: Option<&Access>,
        items: Vec<T>,
        node_of: fn(&T) -> (NodeId, NodeName),
    ) -> Result<Vec<T>, BlocksError> {
        let Some(access) = access else { return Ok(items) };
        let room_mates = access.room_mates(&self.broker).await?;
        let peers: Vec<_> = items.iter().map(node_of).collect();
        let allowed = access.at_nodes(&self.service, &peers, &room_mates).await?;
        Ok(items
            .into_iter()
            .zip(allowed)
            .filter(|(_, allowed)| !allowed.is_empty())
            .map(|(item, _)| item)
            .collect())
    }

    /// A page of the nodes that the asker may reach. It is filled from several pages of the registry, so that its cursor names no other node.
    pub(super) async fn reachable_page(
        &self,
        cluster: &str,
        access: Option<&Access>,
        mut after: Option<NodeId>,
        limit: u32,
    ) -> Result<Page<NodeRow>, BlocksError> {
        if access.is_none() {
            return Ok(self.service.nodes(cluster, after, limit).await?);
        }
        let _turn = self.node_scan.lock().await;
        let mut rows = Vec::new();
        loop {
            let page = self.service.nodes(cluster, after, MAX_LIMIT).await?;
            after = page.next.and_then(|next| next.parse().ok());
            rows.extend(self.reachable(access, page.items, |row| (row.id, row.name.clone())).await?);
            if after.is_none() || rows.len() > limit as usize {
                return Ok(Page::of(rows, limit, |row: &NodeRow| row.id.to_string()));
            }
        }
    }
}
