//! Connections over which a block has come, kept for the next one: a new introduction takes longer than a small block.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::NodeId;
use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::api::connection::Connection;
use crate::api::path_info::PathKind;
use crate::tasks::Tasks;

/// How long an unused connection is kept.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Connections that are kept. Each is some 100 kilobytes at most, and its path is checked all the time.
const MAX_CACHED_CONNECTIONS: usize = 16;

/// Idle connections to holders of blocks.
#[derive(Default)]
pub(super) struct Links(Mutex<BTreeMap<NodeId, CachedConnection>>);

struct CachedConnection {
    connection: Connection,
    _watch: AbortOnDropHandle<Option<()>>,
}

impl Links {
    /// The connection to a node, if its path is direct.
    pub(super) fn get(&self, peer: &NodeId) -> Option<Connection> {
        let connection = self.0.lock().get(peer)?.connection.clone();
        let is_direct = connection.path().borrow().kind != PathKind::Relayed;
        is_direct.then_some(connection)
    }

    /// Keeps a connection that was used now.
    pub(super) fn keep(self: &Arc<Self>, connection: Connection, tasks: &Tasks, cancel: &CancellationToken) {
        let peer = connection.peer();
        let (links, cancel, ended) = (Arc::clone(self), cancel.clone(), connection.ended());
        let watch = tasks.spawn_isolated("idle block connection", async move {
            tokio::select! {
                () = ended => {}
                () = sleep(IDLE_TIMEOUT) => {}
                () = cancel.cancelled() => {}
            }
            links.forget(&peer);
        });
        let new = CachedConnection { connection, _watch: AbortOnDropHandle::new(watch) };
        let mut kept = self.0.lock();
        if kept.len() < MAX_CACHED_CONNECTIONS || kept.contains_key(&peer) {
            kept.insert(peer, new);
        }
    }

    /// Removes the connection to a node from the cache. Transfers that use it go on.
    pub(super) fn forget(&self, peer: &NodeId) {
        self.0.lock().remove(peer);
    }
}
