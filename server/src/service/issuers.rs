//! Manages issuers, the application backends that sign passes (JWTs).

use std::sync::Arc;

use serde_json::json;

use super::audit::{Action, Actor, record};
use super::passes::provider::FetchError;
use super::{Cluster, Issuer, Service, ServiceError};
use crate::store::attestations;
use crate::store::issuers::{self, ClaimMapping, IssuerRow, MAPPING_SCHEMA};
use crate::types::room_syntax::RoomSyntax;
use crate::types::warning::Warning;
use crate::util::clock::UnixMs;

/// The most issuers of a cluster.
const MAX_ISSUERS: usize = 16;

impl Issuer {
    /// Records the outcome of the fetch that preceded saving this issuer.
    pub(crate) fn set_fetch_error(&self, error: Option<FetchError>) {
        if let Some(jwks) = &self.jwks {
            jwks.reset(error);
        }
    }

    /// Warns if a custom rooms claim is read as patterns by default. Such an issuer may be a login
    /// provider that was registered like a backend.
    pub(crate) fn room_syntax_warning(&self) -> Option<String> {
        let ClaimMapping { rooms, room_syntax, .. } = &self.row.mapping;
        let is_custom = !["", "rooms"].contains(&rooms.as_str());
        let is_implicit = *room_syntax == RoomSyntax::Auto && self.row.allows_room_patterns();

        (is_custom && is_implicit).then(|| {
            format!(
                "a trailing * in `{rooms}` is a wildcard; set --room-syntax to `plain` if the values \
                 come from a login provider, or to `patterns` if wildcards are intended"
            )
        })
    }

    /// Warns about the other issuers whose users this one's users could be mistaken for.
    pub(crate) fn owner_warnings(&self, all: &[Self]) -> Vec<String> {
        let own = &self.row;
        let prefix = &own.mapping.owner_prefix;
        let collides = |other: &&IssuerRow| {
            let theirs = &other.mapping.owner_prefix;
            // Two clients of one provider have the same users.
            let has_same_users = other.issuer == own.issuer && other.mapping.owner == own.mapping.owner;
            let overlaps = theirs.starts_with(prefix) || (!theirs.is_empty() && prefix.starts_with(theirs));
            other.cluster == own.cluster && !has_same_users && overlaps
        };

        let cause = if prefix.is_empty() { "no owner prefix" } else { "an overlapping owner prefix" };
        let warning = |other: &IssuerRow| {
            format!(
                "issuer {} has {cause}, so one of its users can become the same owner as a user of issuer {}; \
                 unless that is intended, set a distinct --owner-prefix",
                own.name, other.name
            )
        };
        all.iter().map(|other| &other.row).filter(collides).map(warning).collect()
    }
}

impl Service {
    /// The issuers of all clusters, ordered by name.
    pub(crate) fn issuers(&self) -> Arc<Vec<Issuer>> {
        self.cache.access.issuers()
    }

    /// Warns about clusters that have an issuer but no rules, or an issuer with a failing key
    /// fetch.
    pub(crate) fn issuer_warnings(&self) -> Vec<Warning> {
        let issuers = self.issuers();
        let mut warnings = Vec::new();
        for cluster in self.cache.clusters().values() {
            let mut own = issuers.iter().filter(|issuer| issuer.row.cluster == cluster.id).peekable();
            if own.peek().is_some() && self.cache.access.rules(cluster.id).is_none() {
                warnings.push(Warning::IssuerWithoutRules(cluster.name.clone()));
            }
            if own.any(|issuer| issuer.jwks.as_ref().is_some_and(|jwks| jwks.error().is_some())) {
                warnings.push(Warning::IssuerKeysUnavailable(cluster.name.clone()));
            }
        }
        warnings
    }

    /// Adds or replaces an issuer. Its nodes stay until their passes end.
    pub(crate) async fn put_issuer(
        &self,
        now: UnixMs,
        actor: Actor,
        cluster: &Cluster,
        row: IssuerRow,
    ) -> Result<(), ServiceError> {
        self.require_upgraded_servers().await?;
        if row.oidc_url.is_some() || row.mapping != ClaimMapping::default() {
            self.require_schema(MAPPING_SCHEMA).await?;
        }

        let target = format!("{}/{}", cluster.name, row.name);
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                let mut others = issuers::all(tx).await?;
                others.retain(|other| other.cluster != row.cluster || other.name != row.name);
                // Otherwise a pass for one cluster would admit to another (RFC 8725, section 3.9).
                if others.iter().any(|other| other.issuer == row.issuer && other.audience == row.audience) {
                    return Err(ServiceError::KnownIssuer);
                }
                if others.iter().filter(|other| other.cluster == row.cluster).count() >= MAX_ISSUERS {
                    return Err(ServiceError::TooMany("issuers", MAX_ISSUERS));
                }
                issuers::put(tx, &row).await?;
                let detail = json!({
                    "issuer": row.issuer, "audience": row.audience, "jwks_url": row.jwks_url,
                    "keys": row.keys.len(), "oidc_url": row.oidc_url, "claims": row.mapping,
                });
                record(tx, now, &actor, Action::IssuerPut, &target, detail).await
            })
        });
        work.await
    }

    /// Removes an issuer, and the nodes that have joined by its passes.
    pub(crate) async fn remove_issuer(
        &self,
        now: UnixMs,
        actor: Actor,
        cluster: &str,
        name: String,
    ) -> Result<(), ServiceError> {
        let cluster = self.cluster(cluster)?;
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                if !issuers::delete(tx, cluster.id, &name).await? {
                    return Err(ServiceError::UnknownIssuer);
                }
                let nodes = attestations::end_passes(tx, cluster.id, &name).await?;
                let target = format!("{}/{name}", cluster.name);
                record(tx, now, &actor, Action::IssuerRemove, &target, json!({ "nodes": nodes })).await
            })
        });
        work.await
    }
}
