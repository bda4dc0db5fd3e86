//! Leases and leader election. The server decides them; the member uses its node's leases.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use meetpoint::{Lease, LeaseError};

use super::Cluster;

/// The TTL of a leader's lease: the time until another member can replace a leader that is gone.
const LEADER_TTL: Duration = Duration::from_secs(10);

impl Cluster {
    /// Takes a lease: a name that no other member holds at the same time. Waits until it is free. See
    /// [`Node::lease`](meetpoint::Node::lease).
    ///
    /// # Errors
    /// [`LeaseError`]; then this member does not hold it.
    pub async fn lease(&self, name: &str, ttl: Duration) -> Result<Lease, LeaseError> {
        self.node().lease(name, ttl).await
    }

    /// Waits until this member leads in this role: it holds the lease of that name, with a TTL of ten seconds. It leads until the lease is
    /// [lost](Lease::lost), released or dropped.
    ///
    /// # Errors
    /// [`LeaseError`]; then this member does not lead.
    pub async fn leader(&self, role: &str) -> Result<Lease, LeaseError> {
        let lease = self.lease(role, LEADER_TTL).await?;
        self.0.recoveries.elections.fetch_add(1, Relaxed);
        Ok(lease)
    }
}
