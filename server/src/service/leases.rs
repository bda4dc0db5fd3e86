//! Persists leases (named locks that expire unless renewed) and decisions (write-once values
//! proposed by nodes).
//!
//! This module also lets an operator list leases and forcibly release them.
//!
//! The size of the registry stays bounded no matter how many lease names the nodes use. When a
//! lease is released, it is kept only if a holder has saved state in it. Once the lease limit is
//! reached, the server makes room by evicting these released leases and their state, least recently
//! acquired first.

use std::sync::Arc;

use meetpoint_broker::{LeaseAct, LeaseChange, LeaseChanged, LeaseTaker};
use meetpoint_proto::wire::{DECISION_LIFE_MS, LeaseState, QUORUM_LEASE, REMOVAL_DECISION};
use meetpoint_proto::{LeaseName, NodeId};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::audit::{Action, Actor, record};
use super::node_acts::RecentDecisions;
use super::{Service, ServiceError};
use crate::store::clusters::ClusterId;
use crate::store::leases::{self, LeaseRow};
use crate::store::{Change, StoreError, Tx, decisions};
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// Leases of one cluster, with the free ones: some 17 MB of registry if all have a state.
const MAX_LEASES: i64 = 4_096;
/// Decisions of one cluster: some 10 MB of registry.
const MAX_DECISIONS: i64 = if cfg!(test) { 100 } else { 100_000 };
/// Leases that one node holds. Each is renewed three times within its TTL.
const MAX_LEASES_PER_NODE: i64 = 64;

impl Service {
    /// Applies a lease change that the broker requests.
    pub(crate) async fn change_lease(&self, change: &LeaseChange) -> Result<LeaseChanged, ServiceError> {
        if self.is_leaderless {
            return Err(StoreError::NoLeader.into());
        }
        let cluster = self.cluster(change.cluster.as_str())?.id;
        let (name, act) = (change.name.clone(), change.act.clone());
        let mut request = Request {
            cluster,
            node: change.author.as_ref().map(|author| author.node),
            recent: Arc::clone(&self.recent_decisions),
            audited: Vec::new(),
        };
        let work = self.store.write(move |tx| {
            Box::pin(
                async move { request.apply(tx, &name, act).await.map(|changed| (changed, request.audited)) },
            )
        });
        let (changed, audited) = work.await?;
        if let Some(author) = &change.author {
            for (action, subject, detail) in audited {
                self.note_act(author, action, format!("{}/{subject}", change.cluster), detail);
            }
        }
        Ok(changed)
    }

    /// At most `limit` leases with a name after `after`.
    pub(crate) async fn leases(
        &self,
        cluster: &str,
        after: Option<String>,
        limit: u32,
    ) -> Result<Page<LeaseRow>, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        Ok(self.store.timed(leases::page(self.store.reads(), cluster, after, limit)).await?)
    }

    /// Takes a lease from its holder. Its stored state is kept.
    pub(crate) async fn break_lease(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        name: &str,
    ) -> Result<(), ServiceError> {
        let name: LeaseName = name.parse().map_err(|_| ServiceError::UnknownLease)?;
        let (actor, target) = (*actor, format!("{cluster}/{name}"));
        let cluster = self.cluster(cluster)?.id;
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                let lease = leases::find(&mut **tx, cluster, &name).await?;
                let holder = lease.and_then(|lease| lease.holder).ok_or(ServiceError::UnknownLease)?;
                leases::end(tx, cluster, &name, holder.token).await?;
                let detail = json!({ "node": holder.node.to_string(), "name": holder.name.as_str() });
                record(tx, now, &actor, Action::LeaseBreak, &target, detail).await
            })
        });
        work.await
    }
}

/// One request of the broker.
struct Request {
    cluster: ClusterId,
    node: Option<NodeId>,
    recent: Arc<Mutex<RecentDecisions>>,
    /// The action, subject and detail of the audit entries that are due after the commit.
    audited: Vec<(Action, String, Value)>,
}

impl Request {
    async fn apply(
        &mut self,
        tx: &mut Tx,
        name: &LeaseName,
        act: LeaseAct,
    ) -> Result<LeaseChanged, ServiceError> {
        let cluster = self.cluster;
        let is_done = match act {
            LeaseAct::Take(taker) => return take(tx, cluster, name, &taker).await,
            LeaseAct::Renew { token } => leases::renew(tx, cluster, name, token, None).await?,
            LeaseAct::Write { token, state } => {
                if name.as_str() == QUORUM_LEASE {
                    self.audit_quorum(&leases::state(tx, cluster, name).await?, &state.0);
                }
                leases::renew(tx, cluster, name, token, Some(&state.0)).await?
            }
            LeaseAct::Decide { wanted, forget } => {
                for name in &forget {
                    self.forget(tx, name).await?;
                }
                let mut values = Vec::with_capacity(wanted.len());
                for (name, value) in wanted {
                    values.push(self.decide(tx, &name, value).await?);
                }
                return Ok(LeaseChanged::Decided(values));
            }
            LeaseAct::End { token } => {
                // Ending a lease that has ended already succeeds.
                leases::end(tx, cluster, name, token).await?;
                true
            }
        };
        if is_done { Ok(LeaseChanged::Done) } else { Err(ServiceError::LeaseLost) }
    }

    /// Audits a new quorum rule. A record begins with its version and its rule; both stay when another member stores the end of the change.
    fn audit_quorum(&mut self, former: &[u8], new: &[u8]) {
        let [former, new] =
            [former, new].map(|record| postcard::from_bytes::<(u64, Option<&str>)>(record).ok());
        if former != new {
            let detail = json!({ "rule": new.and_then(|(_, rule)| rule) });
            self.audited.push((Action::QuorumSet, QUORUM_LEASE.to_owned(), detail));
        }
    }

    async fn forget(&mut self, tx: &mut Tx, name: &LeaseName) -> Result<(), StoreError> {
        let is_own = self.recent.lock().is_by(self.cluster, name, self.node);
        if !is_own && decisions::find(tx, self.cluster, name).await?.is_some() {
            self.audited.push((Action::DecisionForget, name.to_string(), json!({})));
        }
        decisions::forget(tx, self.cluster, name).await
    }

    async fn decide(
        &mut self,
        tx: &mut Tx,
        name: &LeaseName,
        value: LeaseState,
    ) -> Result<LeaseState, ServiceError> {
        let cluster = self.cluster;
        if name.as_str() == REMOVAL_DECISION {
            self.audited.push((
                Action::MemberRemove,
                String::from_utf8_lossy(&value.0).into_owned(),
                json!({}),
            ));
            return Ok(value);
        }
        if let Some(value) = decisions::find(tx, cluster, name).await? {
            return Ok(LeaseState(value));
        }
        let now = UnixMs::now();
        decisions::forget_older(tx, cluster, UnixMs(now.0 - DECISION_LIFE_MS as i64)).await?;
        if decisions::count(tx, cluster).await? >= MAX_DECISIONS {
            return Err(ServiceError::TooManyDecisions);
        }
        decisions::add(tx, cluster, name, &value.0, now).await?;
        let former = self.recent.lock().insert(cluster, name.clone(), self.node, value.clone());
        if former.is_some_and(|former| former != value) {
            self.audited.push((Action::DecisionOverwrite, name.to_string(), json!({})));
        }
        Ok(value)
    }
}

async fn take(
    tx: &mut Tx,
    cluster: ClusterId,
    name: &LeaseName,
    taker: &LeaseTaker,
) -> Result<LeaseChanged, ServiceError> {
    let known = leases::find(&mut **tx, cluster, name).await?;
    let is_new = known.is_none();
    if let Some(holder) = known.and_then(|lease| lease.holder) {
        // Publishes the holder even though it is unchanged, because the broker may not know it.
        tx.mark_changed(Change::Lease(cluster, name.clone()));
        if (holder.node, holder.request) != (taker.node, taker.request) {
            return Ok(LeaseChanged::Held);
        }
        leases::renew(tx, cluster, name, holder.token, None).await?;
        let state = LeaseState(leases::state(tx, cluster, name).await?);
        return Ok(LeaseChanged::Taken { token: holder.token, state });
    }
    if leases::count_of(tx, cluster, &taker.node).await? >= MAX_LEASES_PER_NODE {
        return Err(ServiceError::TooManyLeases);
    }
    let is_full = is_new && leases::count(tx, cluster).await? >= MAX_LEASES;
    if is_full && !leases::forget_oldest(tx, cluster).await? {
        return Err(ServiceError::TooManyLeases);
    }
    let token = leases::take(tx, cluster, name, taker).await?;
    Ok(LeaseChanged::Taken { token, state: LeaseState(leases::state(tx, cluster, name).await?) })
}

#[cfg(test)]
mod tests;
