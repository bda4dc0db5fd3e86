//! Operator approval for new machines.
//!
//! A machine that presents a join token of kind `approval` is added to a pending list until the
//! operator approves or denies it. To be listed, the machine must prove that it holds both the
//! token and its own private key.
//!
//! A pending machine does not keep a connection open. Instead, it retries every few seconds.
//! Because the list is stored in the registry, a pending request survives a restart of either side
//! as well as a leader change.

use std::time::Duration;

use meetpoint_proto::NodeId;
use serde_json::json;

use super::admission_state::Right;
use super::audit::{Action, Actor, record};
use super::joins::{Applicant, Outcome};
use super::revocations::MAX_REVOCATIONS;
use super::{Service, ServiceError};
use crate::store::clusters::ClusterId;
use crate::store::pending::{self, Candidate, PendingRow, Waiting};
use crate::store::revocations::{self, RevocationRow};
use crate::store::{Change, NodeChange, Tx};
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// Candidates that wait with one token. The limit is for each token, so that a leaked one does not keep out the machines of others.
const MAX_WAITING_PER_TOKEN: i64 = 256;
/// A candidate that has not asked for this long has given up.
const WAITING_LIFETIME: Duration = Duration::from_secs(5 * 60);
/// How long an approval waits for its candidate, which may have been switched off meanwhile.
const APPROVAL_LIFETIME: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// The shortest time between two writes for a candidate that only asks again.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

impl Service {
    /// Stores a join. A node that needs approval and has none is listed as waiting.
    pub(super) async fn join_or_wait(&self, cluster: ClusterId, applicant: Applicant) -> Outcome {
        let outcome = self.joins.store(&self.store, cluster, applicant.clone()).await;
        let (Err(ServiceError::ApprovalPending { id, name }), Right::Token(token)) =
            (&outcome, applicant.right)
        else {
            return outcome;
        };
        let (now, source) = (applicant.now, applicant.request.source);
        let candidate = Candidate { id: *id, name: name.clone(), source, token, is_login: false };
        if !self.store.write(move |tx| Box::pin(ask(tx, cluster, now, candidate))).await? {
            return outcome;
        }
        self.joins.store(&self.store, cluster, Applicant { right: Right::Approved(token), ..applicant }).await
    }

    /// At most `limit` candidates that wait, with an id above `after`.
    pub(crate) async fn pending(
        &self,
        now: UnixMs,
        cluster: &str,
        after: Option<NodeId>,
        limit: u32,
    ) -> Result<Page<Waiting>, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        Ok(self.store.timed(pending::page(self.store.reads(), cluster, now.0, after, limit)).await?)
    }

    /// Approves a candidate, which gets in when it next asks.
    pub(crate) async fn approve(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        id: NodeId,
    ) -> Result<(), ServiceError> {
        let (actor, cluster) = (*actor, self.cluster(cluster)?);
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                let row = PendingRow { is_approved: true, ..waiting(tx, cluster.id, now, &id).await? };
                pending::put(tx, cluster.id, &row, now.plus(APPROVAL_LIFETIME).0).await?;
                announce(tx, cluster.id, &row.candidate, "approved");
                let target = format!("{}/{id}", cluster.name);
                record(tx, now, &actor, Action::NodeApprove, &target, detail(&row.candidate)).await
            })
        });
        work.await
    }

    /// Denies a candidate: its key is refused like that of a removed node, until the revocation is lifted.
    pub(crate) async fn deny(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        id: NodeId,
    ) -> Result<(), ServiceError> {
        let (actor, cluster) = (*actor, self.cluster(cluster)?);
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                let PendingRow { candidate, .. } = waiting(tx, cluster.id, now, &id).await?;
                if revocations::count(tx, cluster.id).await? >= MAX_REVOCATIONS {
                    return Err(ServiceError::ClusterFull);
                }
                pending::delete(tx, cluster.id, &id).await?;
                // The candidate has no membership certificate that would outlast this moment.
                let (name, until_s) = (candidate.name.clone(), now.0 / 1000);
                let revocation = RevocationRow { node: id, name, revoked_ms: now.0, until_s };
                revocations::put(tx, cluster.id, &revocation).await?;
                announce(tx, cluster.id, &candidate, "denied");
                let target = format!("{}/{id}", cluster.name);
                record(tx, now, &actor, Action::NodeDeny, &target, detail(&candidate)).await
            })
        });
        work.await
    }
}

/// Whether a candidate is approved. If not, it is listed as waiting.
pub(super) async fn ask(
    tx: &mut Tx,
    cluster: ClusterId,
    now: UnixMs,
    candidate: Candidate,
) -> Result<bool, ServiceError> {
    // An approval covers only the details that the operator saw. The source address may change.
    let is_same =
        |row: &PendingRow| row.candidate == Candidate { source: row.candidate.source, ..candidate.clone() };
    let since_ms = match pending::find(tx, cluster, &candidate.id, now.0).await?.filter(is_same) {
        Some(row) if row.is_approved => return Ok(true),
        Some(row) if (now.minus(REFRESH_INTERVAL).0..=now.0).contains(&row.last_ms) => return Ok(false),
        Some(row) => row.since_ms,
        None => {
            pending::forget_expired(tx, cluster, now.0).await?;
            if pending::count_waiting(tx, cluster, &candidate.token).await? >= MAX_WAITING_PER_TOKEN {
                return Err(ServiceError::TooManyPending);
            }
            announce(tx, cluster, &candidate, "pending");
            now.0
        }
    };
    let row = PendingRow { candidate, is_approved: false, since_ms, last_ms: now.0 };
    pending::put(tx, cluster, &row, now.plus(WAITING_LIFETIME).0).await?;
    Ok(false)
}

async fn waiting(
    tx: &mut Tx,
    cluster: ClusterId,
    now: UnixMs,
    id: &NodeId,
) -> Result<PendingRow, ServiceError> {
    let row = pending::find(tx, cluster, id, now.0).await?;
    row.filter(|row| !row.is_approved).ok_or(ServiceError::UnknownPending)
}

/// Has an event published after the commit.
fn announce(tx: &mut Tx, cluster: ClusterId, candidate: &Candidate, status: &'static str) {
    let change = NodeChange::Approval { name: candidate.name.clone(), status };
    tx.mark_changed(Change::Node(cluster, candidate.id, change));
}

fn detail(candidate: &Candidate) -> serde_json::Value {
    let Candidate { name, source, token, is_login, .. } = candidate;
    json!({ "name": name.as_str(), "source": source, "join_token": token.to_string(), "login": is_login })
}
