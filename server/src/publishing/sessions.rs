//! The tunnels of nodes: one session for each node, and the publications that it has asked for.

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
const MAX_SESSIONS: usize = 4_096;

pub(super) type NodeKey = (ClusterId, NodeId);

/// The session of one node.
pub(super) struct Session {
    pub(super) tunnel: Tunnel,
    /// `None` until the node's first message.
    asked: Mutex<Option<Vec<Publication>>>,
    limit: Arc<NodeLimit>,
    routes: Mutex<Vec<(Address, Arc<Route>)>>,
    /// The last message to the node.
    reported: Mutex<Option<Vec<Outcome>>>,
}

/// The sessions of all nodes.
#[derive(Default)]
pub(super) struct Sessions {
    by_node: Mutex<BTreeMap<NodeKey, Arc<Session>>>,
    /// Notified when a session has other publications, or has ended.
    pub(super) changed: Notify,
}

impl Sessions {
    pub(super) fn all(&self) -> Vec<(NodeKey, Arc<Session>)> {
        self.by_node.lock().iter().map(|(node, session)| (*node, Arc::clone(session))).collect()
    }

    /// Serves a node's connection. If that begins a session, this returns only when the session has ended. A new session replaces the
    /// node's former one at once, so a restarted node gets its addresses back without waiting for a timeout.
    pub(super) async fn serve(&self, node: NodeKey, stream: Box<dyn ByteStream>) -> io::Result<()> {
        let former = self.by_node.lock().get(&node).map(|session| session.tunnel.clone());
        let link = Tunnel::answer(stream, former.clone()).await?;
        if former.is_some_and(|former| former.id() == link.tunnel().id()) {
            return link.run().await;
        }
        let session = self.begin(node, link.tunnel().clone())?;
        tokio::join!(link.run(), self.follow(node, &session)).0
    }

    fn begin(&self, node: NodeKey, tunnel: Tunnel) -> io::Result<Arc<Session>> {
        let mut sessions = self.by_node.lock();
        if sessions.len() >= MAX_SESSIONS && !sessions.contains_key(&node) {
            return Err(io::Error::other("the server has as many tunnels as it can"));
        }
        let (asked, limit, routes, reported) = Default::default();
        let session = Arc::new(Session { tunnel, asked, limit, routes, reported });
        if let Some(former) = sessions.insert(node, Arc::clone(&session)) {
            former.tunnel.close();
        }
        Ok(session)
    }

    /// Takes the node's messages until the session ends.
    async fn follow(&self, node: NodeKey, session: &Arc<Session>) {
        while let Some(mut asked) = session.tunnel.receive::<Vec<Publication>>().await {
            asked.truncate(MAX_PUBLICATIONS);
            asked.retain(|publication| publication.offer.parse::<NodeName>().is_ok());
            (*session.asked.lock(), *session.reported.lock()) = (Some(asked), None);
            self.changed.notify_one();
        }
        let mut sessions = self.by_node.lock();
        if sessions.get(&node).is_some_and(|current| Arc::ptr_eq(current, session)) {
            sessions.remove(&node);
        }
        self.changed.notify_one();
    }
}

impl Session {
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
