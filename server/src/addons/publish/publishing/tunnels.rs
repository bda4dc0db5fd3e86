//! The tunnels of nodes: one for each node, and the publications that it has asked for.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use meetpoint_ingress::{
    Address, ByteStream, MAX_PUBLICATIONS, NodeLimit, Outcome, Publication, Route, Tunnel,
};
use meetpoint_proto::{NodeId, NodeName};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::store::clusters::ClusterId;

/// The nodes that have a tunnel at a time.
const MAX_TUNNELS: usize = 4_096;

pub(super) type NodeKey = (ClusterId, NodeId);

/// The tunnel of one node, with its publications and routes.
pub(super) struct NodeTunnel {
    pub(super) tunnel: Tunnel,
    /// `None` until the node's first message.
    asked: Mutex<Option<Vec<Publication>>>,
    limit: Arc<NodeLimit>,
    routes: Mutex<Vec<(Address, Arc<Route>)>>,
    /// The last message to the node.
    reported: Mutex<Option<Vec<Outcome>>>,
}

/// The tunnels of all nodes.
#[derive(Default)]
pub(super) struct NodeTunnels {
    by_node: Mutex<BTreeMap<NodeKey, Arc<NodeTunnel>>>,
    /// Notified when a tunnel has other publications, or has ended.
    pub(super) changed: Notify,
}

impl NodeTunnels {
    pub(super) fn all(&self) -> Vec<(NodeKey, Arc<NodeTunnel>)> {
        self.by_node.lock().iter().map(|(node, node_tunnel)| (*node, Arc::clone(node_tunnel))).collect()
    }

    /// Serves a node's connection. If that begins a tunnel, this returns only when the tunnel has ended. A new tunnel replaces the
    /// node's former one at once, so a restarted node gets its addresses back without waiting for a timeout.
    pub(super) async fn serve(&self, node: NodeKey, stream: Box<dyn ByteStream>) -> io::Result<()> {
        let former = self.by_node.lock().get(&node).map(|node_tunnel| node_tunnel.tunnel.clone());
        let link = Tunnel::answer(stream, former.clone()).await?;
        if former.is_some_and(|former| former.id() == link.tunnel().id()) {
            return link.run().await;
        }
        let node_tunnel = self.begin(node, link.tunnel().clone())?;
        tokio::join!(link.run(), self.follow(node, &node_tunnel)).0
    }

    fn begin(&self, node: NodeKey, tunnel: Tunnel) -> io::Result<Arc<NodeTunnel>> {
        let mut tunnels = self.by_node.lock();
        if tunnels.len() >= MAX_TUNNELS && !tunnels.contains_key(&node) {
            return Err(io::Error::other(format!("too many tunnels (limit {MAX_TUNNELS})")));
        }
        let (asked, limit, routes, reported) = Default::default();
        let node_tunnel = Arc::new(NodeTunnel { tunnel, asked, limit, routes, reported });
        if let Some(former) = tunnels.insert(node, Arc::clone(&node_tunnel)) {
            former.tunnel.close();
        }
        Ok(node_tunnel)
    }

    /// Takes the node's messages until the tunnel ends.
    async fn follow(&self, node: NodeKey, node_tunnel: &Arc<NodeTunnel>) {
        while let Some(mut asked) = node_tunnel.tunnel.receive::<Vec<Publication>>().await {
            asked.truncate(MAX_PUBLICATIONS);
            asked.retain(|publication| publication.offer.parse::<NodeName>().is_ok());
            (*node_tunnel.asked.lock(), *node_tunnel.reported.lock()) = (Some(asked), None);
            self.changed.notify_one();
        }
        let mut tunnels = self.by_node.lock();
        if tunnels.get(&node).is_some_and(|current| Arc::ptr_eq(current, node_tunnel)) {
            tunnels.remove(&node);
        }
        self.changed.notify_one();
    }
}

impl NodeTunnel {
    pub(super) fn asked(&self) -> Option<Vec<Publication>> {
        self.asked.lock().clone()
    }

    /// Sets the granted publications, and returns their routes. An unchanged one keeps its route, and so its visitors.
    pub(super) fn set_routes(
        &self,
        max_connections: u32,
        granted: Vec<(Address, Publication)>,
    ) -> Vec<Arc<Route>> {
        self.limit.set(max_connections);
        let mut routes = self.routes.lock();
        let route_of = |(address, publication): (Address, Publication)| {
            let known =
                routes.iter().find(|(own, route)| *own == address && *route.publication() == publication);
            known.cloned().unwrap_or_else(|| {
                let origin = Arc::new(self.tunnel.clone());
                (address.clone(), Route::new(address, publication, origin, Arc::clone(&self.limit)))
            })
        };
        *routes = granted.into_iter().map(route_of).collect();
        routes.iter().map(|(_, route)| Arc::clone(route)).collect()
    }

    /// Sends the node its outcomes, unless it has them already.
    pub(super) fn report(&self, outcomes: Vec<Outcome>) {
        let mut reported = self.reported.lock();
        if reported.as_ref() != Some(&outcomes) {
            self.tunnel.send(&outcomes);
            *reported = Some(outcomes);
        }
    }
}
