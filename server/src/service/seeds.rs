//! Adds, updates and removes seeds while the server is running.
//!
//! Every edit runs in a transaction. Before the commit, the cluster's effective network type is
//! recomputed from its approved seeds, and the edit is rolled back if the seeds are incompatible
//! with the cluster's configured type. After the commit, background tasks pick up the change and
//! verify the seed.
//!
//! Another server can also register itself as a seed. A self-registered seed has no effect until an
//! operator approves it. After approval, only an operator can modify it.

mod configured;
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
use super::clusters::store_limits;
use super::{Cluster, Service, ServiceError};
use crate::store::clusters::ClusterLimits;
use crate::store::seeds::{Placement, SeedRow};
use crate::store::{Tx, tokens};
use crate::types::seed_host::{Checked, lookup};
use crate::types::token_fault::TokenFault;
use crate::util::clock::UnixMs;

pub(crate) use configured::ConfiguredSeeds;
use edit::{Edited, Seeds, approve, delete, is_same_endpoint, put, register, with_verification_result};
pub(super) use edit::{apply, effective};
pub(super) use invitations::LABEL as INVITATION_LABEL;
pub(crate) use invitations::LinkRequest;

/// The first data format that stores whether a seed enables the relay.
const RELAY_SCHEMA: i64 = 28;

/// An operator's request to add or replace a seed.
#[derive(Debug, Clone)]
pub(crate) struct NewSeed {
    pub(crate) addr: SeedAddr,
    pub(crate) declared: Option<NetworkType>,
    /// The expected seed key. If `None`, the key is pinned the first time the seed is verified.
    pub(crate) public_key: Option<PublicKey>,
    pub(crate) approved: bool,
    /// Changes to the seed's placement (its region and capacity). A field that is `None` keeps its
    /// current value. To clear a field, use an empty region or a capacity of 0.
    pub(crate) placement: Placement,
    /// Whether the server relays between the cluster's nodes. `None` keeps the current value.
    pub(crate) relay: Option<bool>,
}

/// A server's request to register as a seed, signed with both its seed key and a join token.
#[derive(Debug, Clone)]
pub(crate) struct SignedRegistration {
    pub(crate) registration: Registration,
    pub(crate) by_seed: Signature,
    pub(crate) by_token: Signature,
}

/// A seed edit to be recorded in the audit log.
struct AuditedEdit {
    actor: Actor,
    action: Action,
    seed: SeedName,
}

impl AuditedEdit {
    /// Returns the details for the audit entry, which describe the seed after the edit.
    fn detail<T>(&self, edited: &Edited<T>) -> Value {
        let seed = edited.seed(&self.seed);
        json!({
            "host": seed.map(|seed| seed.addr.host.to_string()),
            "port": seed.map(|seed| seed.addr.port),
            "public": seed.map(|seed| seed.is_public),
            "approved": seed.map(|seed| seed.approved),
            "region": seed.and_then(|seed| seed.placement.region.as_deref()),
            "capacity": seed.and_then(|seed| seed.placement.capacity),
            "relay": seed.map(|seed| seed.relay),
            "effective": edited.effective.as_str(),
        })
    }

    /// Appends the entry to the audit log as part of the transaction.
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
    /// Returns the seeds of a cluster, sorted by name.
    pub(crate) fn seeds(&self, cluster: &str) -> Result<Vec<SeedRow>, ServiceError> {
        Ok(self.cluster(cluster)?.seeds.clone())
    }

    /// Looks up a seed by name, ignoring case.
    pub(crate) fn seed(&self, cluster: &str, name: &str) -> Result<SeedRow, ServiceError> {
        self.cluster(cluster)?.seed(name).cloned().ok_or(ServiceError::UnknownSeed)
    }

    /// Adds or replaces a seed on behalf of an operator. Returns the seed and whether it is new.
    ///
    /// Changing a seed's address or specifying a different key discards its pinned key. Otherwise,
    /// the key is kept.
    pub(crate) async fn put_seed(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        new: NewSeed,
    ) -> Result<(SeedRow, bool), ServiceError> {
        let kind = self.cluster(cluster)?.kind;
        self.check_relay_support(&new).await?;
        let ips = lookup(&new.addr).await;

        let audit = AuditedEdit { actor: *actor, action: Action::SeedPut, seed: new.addr.name.clone() };
        self.edit_seeds(now, cluster, Some(audit), move |seeds| put(kind, seeds, new, &ips, now)).await
    }

    /// Rejects enabling the relay while an older server, which would ignore it, may lead.
    async fn check_relay_support(&self, new: &NewSeed) -> Result<(), ServiceError> {
        if new.relay == Some(true) { self.require_schema(RELAY_SCHEMA).await } else { Ok(()) }
    }

    /// Approves a seed, or withdraws its approval.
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

        let audit = AuditedEdit { actor: *actor, action: Action::SeedApprove, seed: name.clone() };
        self.edit_seeds(now, cluster, Some(audit), move |seeds| approve(kind, seeds, &name, approved)).await
    }

    /// Starts or stops draining a seed's relay.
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
        let audit = AuditedEdit { actor: *actor, action, seed: name.clone() };

        let edit = move |seeds: &mut Seeds| {
            let seed = seeds.get_mut(&name).ok_or(ServiceError::UnknownSeed)?;
            seed.is_draining = is_draining;
            Ok(seed.clone())
        };
        self.edit_seeds(now, cluster, Some(audit), edit).await
    }

    /// Deletes a seed. A seed that is configured with `--seed` is restored at the next restart.
    pub(crate) async fn delete_seed(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        name: &str,
    ) -> Result<SeedRow, ServiceError> {
        let kind = self.cluster(cluster)?.kind;
        let name: SeedName = name.parse().map_err(|_| ServiceError::UnknownSeed)?;

        let audit = AuditedEdit { actor: *actor, action: Action::SeedDelete, seed: name.clone() };
        self.edit_seeds(now, cluster, Some(audit), move |seeds| delete(kind, seeds, &name)).await
    }

    /// Handles a server's request to register itself as a seed. Returns the seed and whether it is
    /// new.
    ///
    /// A new seed starts out unapproved, and an approved seed cannot be modified this way.
    pub(crate) async fn register_seed(
        &self,
        now: UnixMs,
        cluster: &str,
        source: IpAddr,
        signed: SignedRegistration,
    ) -> Result<(SeedRow, bool), ServiceError> {
        let cluster = self.cluster(cluster)?;
        self.check_signatures(&cluster, now, &signed).await?;

        // Resolve the host only after checking the signatures, so that an unauthenticated client
        // cannot make this server send DNS queries.
        let ips = lookup(&signed.registration.seed).await;

        let Registration { seed, public_key, .. } = &signed.registration;
        let actor = Actor::seed(*public_key, source);
        let audit = AuditedEdit { actor, action: Action::SeedRegister, seed: seed.name.clone() };
        let cluster_id = cluster.id;
        let cluster_name = cluster.name.clone();
        let kind = cluster.kind;

        let write = self.store.write(move |tx| {
            Box::pin(async move {
                let token_id = signed.registration.token;
                let edit = |seeds: &mut Seeds| register(kind, seeds, signed, &ips, source, now);
                let edited = apply(tx, cluster_id, kind, now, edit).await?;

                let detail = audit.detail(&edited);
                audit.record(tx, now, &cluster_name, detail).await?;
                let (seed, is_new) = edited.value;

                // If any token check fails, the edit is rolled back.
                let token = tokens::find(&mut **tx, cluster_id, &token_id)
                    .await?
                    .ok_or(ServiceError::BadToken(TokenFault::Unknown(token_id)))?;
                check_scope(&token, TokenScope::Seed)?;

                // Only the first registration counts as a use of the token. An existing seed is
                // authenticated by its pinned key.
                if is_new {
                    check_state(&token, now, is_new)?;
                    tokens::count_uses(tx, cluster_id, &token_id, 1).await?;
                }

                // Seed names have the same syntax as node names.
                let name = seed.addr.name.as_str().parse::<NodeName>();
                let allows_name = |pattern: &NamePattern| name.is_ok_and(|name| pattern.matches(&name));
                if let Some(pattern) = token.names
                    && !allows_name(&pattern)
                {
                    return Err(ServiceError::NameNotAllowed(pattern));
                }

                Ok((seed, is_new))
            })
        });
        write.await
    }

    /// Checks that a registration is recent, is addressed to this server, and is signed with both
    /// the seed key and the join token.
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
            return Err(ServiceError::BadRegistration(
                "with the seed's key and addressed to this server and cluster",
            ));
        }

        let found =
            self.store.timed(tokens::find(self.store.reads(), cluster.id, &registration.token)).await?;
        let token = found.ok_or(ServiceError::BadToken(TokenFault::Unknown(registration.token)))?;
        if !registration.is_signed_by_token(&token.public_key, by_token) {
            return Err(ServiceError::BadToken(TokenFault::WrongSignature));
        }

        Ok(())
    }

    /// Stores the result of verifying a seed.
    ///
    /// `probed` is a snapshot of the seed from when verification started. The result is discarded
    /// if the seed has since been deleted, if its address or key has changed, or if its invitation
    /// is still pending.
    pub(crate) async fn record_seed_check(
        &self,
        now: UnixMs,
        cluster: &str,
        probed: SeedRow,
        checked: Checked,
    ) -> Result<(), ServiceError> {
        let kind = self.cluster(cluster)?.kind;

        let edit = move |seeds: &mut Seeds| {
            let Some(seed) = seeds.get(&probed.addr.name) else { return Ok(()) };

            let is_unchanged =
                is_same_endpoint(&seed.addr, &probed.addr) && seed.public_key == probed.public_key;
            if is_unchanged && !seed.is_invited() {
                let row = with_verification_result(kind, seeds, seed, checked, now);
                seeds.insert(probed.addr.name, row);
            }

            Ok(())
        };
        self.edit_seeds(now, cluster, None, edit).await
    }

    /// Applies `edit` to a cluster's seeds and writes the audit entry, if any, in one transaction.
    async fn edit_seeds<T, E>(
        &self,
        now: UnixMs,
        cluster: &str,
        audit: Option<AuditedEdit>,
        edit: E,
    ) -> Result<T, ServiceError>
    where
        E: FnOnce(&mut Seeds) -> Result<T, ServiceError> + Send + 'static,
        T: Send + 'static,
    {
        let cluster = self.cluster(cluster)?;
        let cluster_id = cluster.id;
        let cluster_name = cluster.name.clone();
        let kind = cluster.kind;

        let write = self.store.write(move |tx| {
            Box::pin(async move {
                let edited = apply(tx, cluster_id, kind, now, edit).await?;

                if edited.has_enabled_relay() && !cluster.limits.admit_relayed {
                    // Nodes without UDP can now be relayed, so admit them, as `--public` does.
                    let actor = audit.as_ref().map_or(Actor::SERVER, |audit| audit.actor);
                    let limits = ClusterLimits { admit_relayed: true, ..cluster.limits };
                    store_limits(tx, now, &actor, &cluster, limits).await?;
                }

                if let Some(audit) = audit {
                    if matches!(audit.action, Action::SeedDelete) {
                        // An unused invitation would allow the deleted seed to enroll again.
                        invitations::withdraw(tx, cluster_id, &audit.seed, now).await?;
                    }

                    let detail = audit.detail(&edited);
                    audit.record(tx, now, &cluster_name, detail).await?;
                }

                Ok(edited.value)
            })
        });
        write.await
    }
}

#[cfg(test)]
mod tests;
