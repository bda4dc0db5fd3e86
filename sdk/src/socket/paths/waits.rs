//! Waits for changes to one peer's entry in the path table.

use std::time::Duration;

use meetpoint_io::time::timeout;
use meetpoint_proto::NodeId;

use super::{Departure, PathTable};

impl PathTable {
    /// Waits until `peer` has a path.
    pub(crate) async fn wait_for_path(&self, peer: &NodeId) {
        self.wait_until(peer, || self.route_to(peer).is_some()).await;
    }

    /// Waits until `peer` has no path.
    pub(crate) async fn wait_for_path_loss(&self, peer: &NodeId) {
        self.wait_until(peer, || self.route_to(peer).is_none()).await;
    }

    /// Waits until `peer` has had no path for `duration`.
    pub(crate) async fn wait_for_sustained_path_loss(&self, peer: &NodeId, duration: Duration) {
        self.wait_until_stable(peer, duration, || self.route_to(peer).is_none()).await;
    }

    /// Waits until `peer` has been offline and without a path for `duration`.
    pub(crate) async fn wait_for_sustained_departure(&self, peer: &NodeId, duration: Duration) {
        self.wait_until_stable(peer, duration, || {
            self.departure(peer).is_some() && self.route_to(peer).is_none()
        })
        .await;
    }

    /// Waits until the server reports that `peer` has left.
    pub(crate) async fn wait_for_leave(&self, peer: &NodeId) {
        self.wait_until(peer, || self.has_left(peer)).await;
    }

    /// Waits until `peer` is back online.
    pub(crate) async fn wait_for_rejoin(&self, peer: &NodeId) {
        self.wait_until(peer, || self.departure(peer).is_none()).await;
    }

    /// Waits until `peer` is removed from the cluster.
    pub(crate) async fn wait_for_removal(&self, peer: &NodeId) {
        self.wait_until(peer, || self.departure(peer) == Some(Departure::Removed)).await;
    }

    /// Waits until the pass of a verified peer has expired.
    pub(crate) async fn wait_for_expiry(&self, peer: &NodeId) {
        self.wait_until(peer, || self.has_expired(peer)).await;
    }

    /// Waits until `peer` restarts, which means that its process identifier differs from
    /// `previous`. If `previous` is `None`, the first identifier that the server reports is used.
    ///
    /// A machine that loses power does not close its connections. To its peers, it looks the same
    /// as a machine that is asleep, so they keep waiting for it. Once the peer comes back as a new
    /// process, there is no point in waiting any longer. The same applies to a peer without a path
    /// that has been [replaced](Departure::Replaced).
    pub(crate) async fn wait_for_restart(&self, peer: &NodeId, mut previous: Option<u32>) {
        self.wait_until(peer, || {
            let current = self.process(peer);
            let is_restart = previous.is_some() && current.is_some() && current != previous;
            previous = current.or(previous);
            is_restart || (self.departure(peer) == Some(Departure::Replaced) && self.route_to(peer).is_none())
        })
        .await;
    }

    /// Waits until `condition` has held continuously for `duration`.
    async fn wait_until_stable(&self, peer: &NodeId, duration: Duration, condition: impl Fn() -> bool) {
        loop {
            self.wait_until(peer, &condition).await;

            // Most connections never get here, so the box keeps the timer out of their tasks.
            if Box::pin(timeout(duration, self.wait_until(peer, || !condition()))).await.is_err() {
                return;
            }
        }
    }

    /// Waits until the route to `peer` changes, even if it changes back, or responds again after a
    /// silence. Changes count from this call on, not from the first poll.
    pub(crate) fn next_change(&self, peer: &NodeId) -> impl Future<Output = ()> {
        let state = || (self.route_to(peer), self.recoveries(peer));
        let before = state();

        self.wait_until(peer, move || state() != before)
    }

    /// Waits until `condition` holds, reevaluating it whenever the entry of `peer` changes.
    async fn wait_until(&self, peer: &NodeId, mut condition: impl FnMut() -> bool) {
        let subscription = self.changed.subscribe(peer);
        loop {
            // Subscribe before checking, so that a change in between is not missed.
            let changed = subscription.notified();
            if condition() {
                return;
            }
            changed.await;
        }
    }
}
