//! Seeds that are added, changed and removed while the server runs.
//!
//! Before the commit the rules decide what the cluster's effective network type would be; a contradiction changes nothing. Only
//! seeds that the operator has approved count. A server that registers itself waits for approval, and can't change what the
//! operator has approved.

mod edit;
mod invitations;
mod preview;

use std::net::IpAddr;

use meetpoint_proto::vouch::{MAX_SKEW_MS, Registration};
use meetpoint_proto::{
    ClusterName, NamePattern, NetworkType, NodeName, PublicKey, SeedAddr, SeedName, Signature, TokenScope,
};
use serde_json::{Value, json};

use super::admission_state::{check_scope, check_state};
use super::audit::{Action, Actor, record};
use super::{Cluster, Service, ServiceError};
use crate::store::seeds::{Placement, SeedRow};
use crate::store::{Tx, tokens};
use crate::types::seed_host::{Checked, lookup};
use crate::types::token_fault::TokenFault;
use crate::util::clock::UnixMs;

use edit::{Edited, Seeds, approve, delete, is_same_place, noted, put, register};
pub(super) use edit::{apply, effective, fresh, registered_name};
pub(crate) use invitations::LinkRequest;

/// A seed that the operator adds or changes.
#[derive(Debug, Clone)]
pub(crate) struct NewSeed {
    pub(crate) addr: SeedAddr,
    pub(crate) declared: Option<NetworkType>,
    /// If absent, the first key that the seed proves is pinned.
    pub(crate) public_key: Option<PublicKey>,
    pub(crate) approved: bool,
    /// An absent value keeps the present one. An empty region and a capacity of 0 remove it.
    pub(crate) placement: Placement,
}

/// A server's registration as a seed, with its signatures.
#[derive(Debug, Clone)]
pub(crate) struct SignedRegistration {
    pub(crate) registration: Registration,
    pub(crate) by_seed: Signature,
    pub(crate) by_token: Signature,
}

/// The audit entry for an edit of a seed.
struct AuditedEdit {
    actor: Actor,
    action: Action,
    seed: SeedName,
}

impl AuditedEdit {
    /// The entry's detail: the seed after the edit.
    fn detail<T>(&self, edited: &Edited<T>) -> Value {
        let seed = edited.seed(&self.seed);
        json!({
            "host": seed.map(|seed| seed.addr.host.to_string()),
            "port": seed.map(|seed| seed.addr.port),
            "public": seed.map(|seed| seed.is_public),
            "approved": seed.map(|seed| seed.approved),
            "region": seed.and_then(|seed| seed.placement.region.as_deref()),
            "capacity": seed.and_then(|seed| seed.placement.capacity),
            "effective": edited.effective.as_str(),
        })
    }

    async fn record(
        self,
        tx: &mut Tx,
        now: UnixMs,
        cluster: &ClusterName,
        detail: Value,
    ) -> Result<(), ServiceError> {
        record(tx, now, &self.actor, self.action, &format!("{cluster}/{}", self.seed), detail).await
    }
}

impl Service {
    /// The seeds of a cluster, by name.
    pub(crate) fn seeds(&self, cluster: &str) -> Result<Vec<SeedRow>, ServiceError> {
        Ok(self.cluster(cluster)?.seeds.clone())
    }

    /// The seed with this name.
    pub(crate) fn seed(&self, cluster: &str, name: &str) -> Result<SeedRow, ServiceError> {
        self.cluster(cluster)?.seed(name).cloned().ok_or(ServiceError::UnknownSeed)
    }

    /// The operator adds a seed or replaces one. True if it is new. A known seed's key stays pinned while its address stays
    /// the same, unless another key is given.
    pub(crate) async fn put_seed(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        new: NewSeed,
    ) -> Result<(SeedRow, bool), ServiceError> {
        let kind = self.cluster(cluster)?.kind;
        let ips = lookup(&new.addr).await;
        let act = AuditedEdit { actor: *actor, action: Action::SeedPut, seed: new.addr.name.clone() };
        self.edit_seeds(now, cluster, Some(act), move |seeds| put(kind, seeds, new, &ips, now)).await
    }

    /// The operator approves a seed, or withdraws the approval.
    pub(crate) async fn approve_seed(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        name: &str,
        approved: bool,
    ) -> Result<SeedRow, ServiceError> {
        let kind = self.cluster(cluster)?.kind;
        let name: SeedName = name.parse().map_err(|_| ServiceError::UnknownSeed)?;
        let act = AuditedEdit { actor: *actor, action: Action::SeedApprove, seed: name.clone() };
        self.edit_seeds(now, cluster, Some(act), move |seeds| approve(kind, seeds, &name, approved)).await
    }

    /// The operator begins or ends the draining of a seed.
    pub(crate) async fn drain_seed(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        name: &str,
        is_draining: bool,
    ) -> Result<SeedRow, ServiceError> {
        let name = self.seed(cluster, name)?.addr.name;
        let action = if is_draining { Action::SeedDrain } else { Action::SeedUndrain };
        let act = AuditedEdit { actor: *actor, action, seed: name.clone() };
        let edit = move |seeds: &mut Seeds| {
            let seed = seeds.get_mut(&name).ok_or(ServiceError::UnknownSeed)?;
            seed.is_draining = is_draining;
            Ok(seed.clone())
        };
        self.edit_seeds(now, cluster, Some(act), edit).await
    }

    /// The operator deletes a seed. One of the flags comes back with the next start.
    pub(crate) async fn delete_seed(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        name: &str,
    ) -> Result<SeedRow, ServiceError> {
        let kind = self.cluster(cluster)?.kind;
        let name: SeedName = name.parse().map_err(|_| ServiceError::UnknownSeed)?;
        let act = AuditedEdit { actor: *actor, action: Action::SeedDelete, seed: name.clone() };
        self.edit_seeds(now, cluster, Some(act), move |seeds| delete(kind, seeds, &name)).await
    }

    /// A server registers itself as a seed. True if it is new. It has to be approved, and changes nothing that is approved.
    pub(crate) async fn register_seed(
        &self,
        now: UnixMs,
        cluster: &str,
        source: IpAddr,
        signed: SignedRegistration,
    ) -> Result<(SeedRow, bool), ServiceError> {
        let cluster = self.cluster(cluster)?;
        let (id, kind) = (cluster.id, cluster.kind);
        self.check_signatures(&cluster, now, &signed).await?;
        // Resolve only after the signatures are checked: an unauthenticated client must not make this server
        // send DNS queries.
        let ips = lookup(&signed.registration.seed).await;
        let Registration { seed, public_key, .. } = &signed.registration;
        let actor = Actor::seed(*public_key, source);
        let act = AuditedEdit { actor, action: Action::SeedRegister, seed: seed.name.clone() };
        let name = cluster.name.clone();
        let stored = self.store.write(move |tx| {
            Box::pin(async move {
                let token = signed.registration.token;
                let edit = |seeds: &mut Seeds| register(kind, seeds, signed, &ips, source, now);
                let edited = apply(tx, id, kind, now, edit).await?;
                let detail = act.detail(&edited);
                act.record(tx, now, &name, detail).await?;
                let (seed, is_new) = edited.value;
                let row = tokens::find(&mut **tx, id, &token).await?;
                let row = row.ok_or(ServiceError::BadToken(TokenFault::Unknown(token)))?;
                check_scope(&row, TokenScope::Seed)?;
                // Only the first registration uses up the token. A known seed has proven its key.
                if is_new {
                    check_state(&row, now, is_new)?;
                    tokens::count_uses(tx, id, &token, 1).await?;
                }
                // Seed names have the same syntax as node names.
                let name = seed.addr.name.as_str().parse::<NodeName>();
                let fits = |names: &NamePattern| name.is_ok_and(|name| names.matches(&name));
                if let Some(names) = row.names.filter(|names| !fits(names)) {
                    return Err(ServiceError::NameNotAllowed(names));
                }
                Ok((seed, is_new))
            })
        });
        stored.await
    }

    /// Checks that the seed's key and the join token have signed this, for this server, just now.
    async fn check_signatures(
        &self,
        cluster: &Cluster,
        now: UnixMs,
        signed: &SignedRegistration,
    ) -> Result<(), ServiceError> {
        let SignedRegistration { registration, by_seed, by_token } = signed;
        let skew_ms = i64::try_from(registration.issued_unix_ms).unwrap_or(i64::MAX).saturating_sub(now.0);
        if skew_ms.unsigned_abs() > MAX_SKEW_MS {
            return Err(ServiceError::Skew { skew_ms, now_unix_ms: now.0 });
        }
        if !registration.is_signed(by_seed) {
            return Err(ServiceError::BadRegistration("with the seed's key for this server and cluster"));
        }
        let found =
            self.store.timed(tokens::find(self.store.reads(), cluster.id, &registration.token)).await?;
        let token = found.ok_or(ServiceError::BadToken(TokenFault::Unknown(registration.token)))?;
        if !registration.is_signed_by_token(&token.public_key, by_token) {
            return Err(ServiceError::BadToken(TokenFault::WrongSignature));
        }
        Ok(())
    }

    /// Stores the result of a seed's verification, unless the seed has changed meanwhile.
    pub(crate) async fn note_seed_check(
        &self,
        now: UnixMs,
        cluster: &str,
        asked: SeedRow,
        checked: Checked,
    ) -> Result<(), ServiceError> {
        let kind = self.cluster(cluster)?.kind;
        let edit = move |seeds: &mut Seeds| {
            let Some(seed) = seeds.get(&asked.addr.name) else { return Ok(()) };
            let (place, key) = (is_same_place(&seed.addr, &asked.addr), seed.public_key == asked.public_key);
            if place && key && !seed.is_invited() {
                let row = noted(kind, seeds, seed, checked, now);
                seeds.insert(asked.addr.name, row);
            }
            Ok(())
        };
        self.edit_seeds(now, cluster, None, edit).await
    }

    async fn edit_seeds<T, E>(
        &self,
        now: UnixMs,
        cluster: &str,
        act: Option<AuditedEdit>,
        edit: E,
    ) -> Result<T, ServiceError>
    where
        E: FnOnce(&mut Seeds) -> Result<T, ServiceError> + Send + 'static,
        T: Send + 'static,
    {
        let cluster = self.cluster(cluster)?;
        let (id, kind) = (cluster.id, cluster.kind);
        let name = cluster.name.clone();
        let stored = self.store.write(move |tx| {
            Box::pin(async move {
                let edited = apply(tx, id, kind, now, edit).await?;
                if let Some(act) = act {
                    if matches!(act.action, Action::SeedDelete) {
                        invitations::withdraw(tx, id, &act.seed, now).await?;
                    }
                    let detail = act.detail(&edited);
                    act.record(tx, now, &name, detail).await?;
                }
                Ok(edited.value)
            })
        });
        stored.await
    }
}

#[cfg(test)]
mod tests;
