//! Locks a user out of a cluster.
//!
//! A lockout applies to the user's relay credentials and to all nodes that the user owns,
//! regardless of how those nodes joined.

use meetpoint_proto::NodeId;
use meetpoint_proto::access::Attributes;
use serde_json::json;
use sqlx::SqliteExecutor;

use super::audit::{Action, Actor, record};
use super::passes::check_end;
use super::{Service, ServiceError};
use crate::store::attestations::{self, Attestation};
use crate::store::clusters::ClusterId;
use crate::store::{LimitedRows, lockouts};
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// The most lock-outs of a cluster.
const MAX_LOCKOUTS: i64 = 100_000;

impl Service {
    /// At most `limit` owners above `after`, each with the time of the lock-out.
    pub(crate) async fn lockouts(
        &self,
        cluster: &str,
        after: &str,
        limit: u32,
    ) -> Result<Page<(String, i64)>, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        Ok(self.store.timed(lockouts::page(self.store.reads(), cluster, after, limit)).await?)
    }

    /// Returns when an owner was locked out, in milliseconds since the Unix epoch.
    pub(crate) async fn locked_out_since(&self, cluster: &str, owner: &str) -> Result<i64, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        let since = self.store.timed(lockouts::since_ms(self.store.reads(), cluster, owner)).await?;
        since.ok_or(ServiceError::UnknownLockout)
    }

    /// Locks an owner out. If this fails midway, calling it again does the rest.
    pub(crate) async fn lock_out(
        &self,
        now: UnixMs,
        actor: Actor,
        cluster: &str,
        owner: String,
    ) -> Result<(), ServiceError> {
        let cluster = self.cluster(cluster)?;
        self.require_upgraded_servers().await?;
        let user = format!("{}/{owner}", cluster.name);
        let target = user.clone();
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                if !lockouts::insert(tx, cluster.id, &owner, now.0).await? {
                    return Ok(());
                }
                if tx.exceeds(LimitedRows::Lockouts(cluster.id), MAX_LOCKOUTS).await? {
                    return Err(ServiceError::TooMany("lockouts", MAX_LOCKOUTS as usize));
                }
                record(tx, now, &actor, Action::UserLock, &target, json!({})).await
            })
        });
        work.await?;
        self.revoke_relay_user(now, &actor, &user).await
    }

    /// Lifts a lock-out.
    pub(crate) async fn unlock(
        &self,
        now: UnixMs,
        actor: Actor,
        cluster: &str,
        owner: String,
    ) -> Result<(), ServiceError> {
        let cluster = self.cluster(cluster)?;
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                if !lockouts::delete(tx, cluster.id, &owner).await? {
                    return Err(ServiceError::UnknownLockout);
                }
                record(tx, now, &actor, Action::UserUnlock, &format!("{}/{owner}", cluster.name), json!({}))
                    .await
            })
        });
        work.await
    }

    /// Returns the Unix time in seconds at which each offline node's access expires, if it does.
    ///
    /// A node that is no longer registered may have had a pass if the cluster has issuers. It gets
    /// the latest possible expiry, so that only the broker's grace period applies.
    pub(crate) async fn access_expiries(
        &self,
        cluster: &str,
        peers: Vec<NodeId>,
    ) -> Result<Vec<(NodeId, Option<u64>)>, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        Ok(self.store.timed(lockouts::access_expiries(self.store.reads(), cluster, peers)).await?)
    }

    /// A node's attestation. Fails if its owner is locked out, or its pass has ended.
    pub(super) async fn attestation_in_force(
        &self,
        now: UnixMs,
        cluster: ClusterId,
        node: &NodeId,
    ) -> Result<Attestation, ServiceError> {
        let attestation =
            self.store.timed(attestations::find(self.store.reads(), cluster, node.as_bytes())).await?;
        check_owner(self.store.reads(), cluster, &attestation.attributes).await?;
        check_end(now, attestation.until_unix_s())?;
        Ok(attestation)
    }
}

/// Refuses an owner who is locked out.
pub(super) async fn check_owner(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    attributes: &Attributes,
) -> Result<(), ServiceError> {
    let locked = lockouts::among(db, cluster, attributes.owner.as_slice()).await?;
    if locked.is_empty() { Ok(()) } else { Err(ServiceError::LockedOut) }
}
