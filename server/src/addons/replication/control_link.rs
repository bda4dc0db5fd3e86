//! Keeps the control connections that this server holds linked to a broker: the leader's, or its own while it leads or serves alone.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_raft::{Address, Consensus, RETRY_INTERVAL};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tracing::debug;

use super::leader_proxy::addresses_of;
use crate::http::control::link::{ControlLink, HeldConnections};
use crate::http::listener::handoff::Handoff;
use crate::net::join_queue::JoinQueue;
use crate::relay::RunningTurn;

/// The time between two checks whether a leader of an earlier release was upgraded.
const OLDER_LEADER_INTERVAL: Duration = Duration::from_secs(2);
/// The buffer for each direction of a link inside this process.
const OWN_LINK_BYTES: usize = 256 * 1024;

/// Opens one control link after the other.
pub(super) struct ControlLinker {
    pub(super) held: HeldConnections,
    pub(super) joins: Arc<JoinQueue>,
    pub(super) consensus: Consensus,
    pub(super) turn: RunningTurn,
    /// The queue to this server's own broker.
    pub(super) own: Handoff<ControlLink>,
}

impl ControlLinker {
    /// Never returns.
    pub(super) async fn run(self) {
        let pausing = self.joins.pause_during(|| self.held.is_recovering());
        tokio::join!(self.keep_linked(), self.held.close_when_unlinked(), pausing);
    }

    async fn keep_linked(&self) {
        loop {
            let own = tokio::select! {
                biased;
                own = self.own.listener() => own,
                () = self.follow_leaders() => continue,
            };
            self.link_here(&own).await;
        }
    }

    /// Links to this server's own broker, until that ends.
    async fn link_here(&self, own: &mpsc::Sender<ControlLink>) {
        let (near, far) = tokio::io::duplex(OWN_LINK_BYTES);
        if own.send(ControlLink { stream: Box::new(far), via: None }).await.is_ok() {
            self.held.carry(near).await;
        }
        // The broker's task may not have closed its queue yet.
        let _ = timeout(RETRY_INTERVAL, own.closed()).await;
    }

    /// Links to whichever other server leads. Never returns.
    async fn follow_leaders(&self) {
        let attempt = |id, address| async move {
            self.link_to(id, &address).await;
            None
        };
        let _: Infallible = self.consensus.retry_with_leader(attempt).await;
    }

    /// Links to the leader until that fails, or this server's addresses change: the leader has got them with the link.
    async fn link_to(&self, leader: u64, address: &Address) {
        let mut moved = self.turn.addresses.subscribe();
        let error =
            match self.consensus.connect_control(leader, address, addresses_of(&self.turn.site())).await {
                Ok(channel) => tokio::select! {
                    error = self.held.carry(channel.into_inner()) => error,
                    _ = moved.changed() => return,
                },
                Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                    // The nodes connect again, and are passed on to this leader unchanged.
                    self.held.close_all();
                    return sleep(OLDER_LEADER_INTERVAL).await;
                }
                Err(error) => error,
            };
        debug!(%error, "control link to the leader is down; retrying");
        sleep(RETRY_INTERVAL).await;
    }
}
