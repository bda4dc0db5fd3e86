//! Verifies passes, the JWTs that an application backend signs to admit a node or to grant a user
//! relay credentials.

mod binding;
mod check;
pub(crate) mod jwks;
pub(crate) mod keys;
pub(crate) mod provider;
mod signature;
mod unverified;

use std::sync::Arc;

use meetpoint_broker::{AdmitRequest, Broker};
use meetpoint_proto::access::Attributes;
use meetpoint_proto::pass::{self, ClaimReader, Jwt, PassError, default_audience, derived_name};
use meetpoint_proto::wire::Pass;
use meetpoint_proto::{ClusterName, NodeId, NodeName, PresenceId};
use tokio::time::Instant;
use tracing::warn;

use self::unverified::Unverified;
use super::admission_state::Right;
use super::admit::RESUME_LIFETIME_MS;
use super::joins::Applicant;
use super::lockouts::check_owner;
use super::{Admission, Issuer, Service, ServiceError};
use crate::store::attestations::{self, Attestation, PassRecord};
use crate::store::clusters::ClusterId;
use crate::store::issuers::{ClaimMapping, IssuerRow};
use crate::store::nodes::Resume;
use crate::store::{Change, StoreError, Tx, issuers};
use crate::util::clock::UnixMs;
use crate::util::random;

/// A verified pass for relay credentials.
#[derive(Debug)]
pub(crate) struct RelayPass {
    pub(crate) cluster: ClusterName,
    pub(crate) owner: String,
    pub(crate) until_unix_s: u64,
}

/// A pass whose issuer, audience, signature and times are verified.
struct Verified<'a> {
    cluster: ClusterId,
    /// The issuer's name in the registry.
    issuer: String,
    audience: String,
    mapping: ClaimMapping,
    allows_room_patterns: bool,
    is_login_provider: bool,
    jwt: Jwt<'a>,
}

impl Verified<'_> {
    fn reader(&self) -> ClaimReader<'_> {
        let ClaimMapping { node, owner, tags, rooms, name, owner_prefix, .. } = &self.mapping;
        let allows_room_patterns = self.allows_room_patterns;

        let names = pass::ClaimNames { node, owner, owner_prefix, tags, rooms, allows_room_patterns, name };
        ClaimReader::new(names, &self.jwt.claims)
    }
}

/// What a verified pass grants to its node.
struct Grant {
    attestation: Attestation,
    name: Option<NodeName>,
    /// Describes the claims that were ignored.
    warnings: Vec<String>,
}

impl From<PassError> for ServiceError {
    fn from(error: PassError) -> Self {
        match error {
            PassError::Invalid(reason) => Self::BadPass(reason),
            PassError::Expired { ago_s } => Self::PassExpired { ago_s },
        }
    }
}

impl Service {
    /// Admits a node as an ephemeral one, under the name that its pass gives it.
    pub(super) async fn admit_by_pass(
        &self,
        now: UnixMs,
        cluster: ClusterId,
        request: AdmitRequest,
        pass: &Pass,
    ) -> Result<Admission, ServiceError> {
        let verified = self.verify(now, Some(cluster), &pass.0).await?;
        let grant = self.grant(now, &verified, request.node).await?;
        self.remember_login(now, &verified, request.node);

        let applicant = self.pass_applicant(now, request, grant).await?;
        let request = Arc::clone(&applicant.request);

        let admitted = self.join_or_wait(cluster, applicant).await?;
        let admission =
            self.admission(now, &request.cluster, &request.presence, admitted.attestation).await?;
        Ok(Admission { given_name: Some(request.name.clone()), ..admission })
    }

    /// Reads what a pass grants to a node that has proven possession of its key.
    async fn grant(&self, now: UnixMs, verified: &Verified<'_>, node: NodeId) -> Result<Grant, ServiceError> {
        let Verified { cluster, issuer, .. } = verified;
        self.check_binding(now, verified, node).await?;

        let rules = self.cache.access.rules(*cluster);
        let pass::Grant { attributes, mut terms, name, mut warnings } =
            verified.reader().grant(rules.as_deref())?;
        match self.pass_for_peers(verified, node) {
            Ok(pass) => terms.for_peers = pass,
            Err(error) => warnings.push(format!("peers cannot verify this pass: {error}")),
        }

        if !warnings.is_empty()
            && let Some(known) =
                self.issuers().iter().find(|known| known.row.cluster == *cluster && known.row.name == *issuer)
        {
            known.ignored_claims_log.call_once(|| {
                warn!(%issuer, ?warnings, "a pass has unusable claims; inspect it with `meetpoint passes check`");
            });
        }

        let pass = Some(PassRecord { issuer: issuer.clone(), terms });
        Ok(Grant { attestation: Attestation { attributes, pass }, name, warnings })
    }

    /// Returns the pass if its issuer has marked it for peers. A login token is never returned,
    /// because it contains personal data, and other services may accept it as a bearer token.
    fn pass_for_peers(&self, verified: &Verified<'_>, node: NodeId) -> Result<Option<Pass>, PassError> {
        let jwt = &verified.jwt;
        if !jwt.is_for_peers() {
            return Ok(None);
        }
        if verified.is_login_provider {
            return Err(PassError::Invalid("tokens of a login provider are never shown to peers".to_owned()));
        }

        let Some(cluster) = self.issuer_cluster(verified.cluster) else { return Ok(None) };
        jwt.peer_claims(&cluster, node)?;
        Ok(Some(Pass(jwt.text.to_owned())))
    }

    async fn pass_applicant(
        &self,
        now: UnixMs,
        request: AdmitRequest,
        grant: Grant,
    ) -> Result<Applicant, ServiceError> {
        let name = derived_name(request.node)?;
        let mut request =
            AdmitRequest { name, ephemeral: true, renamable: false, name_holder: None, ..request };
        if let Some(name) = grant.name {
            request.name = name;
            request.name_holder = self.name_holder(&request).await?;
        }

        // No resume token has this hash.
        let resume = Resume { hash: random::bytes()?, expires_ms: now.0.saturating_add(RESUME_LIFETIME_MS) };
        Ok(Applicant {
            request: Arc::new(request),
            right: Right::Pass,
            pass: Some(grant.attestation),
            resume,
            now,
        })
    }

    /// The other present node that has the request's name.
    async fn name_holder(&self, request: &AdmitRequest) -> Result<Option<NodeId>, StoreError> {
        let cluster = request.cluster.clone();
        let name = request.name.clone();
        let find = move |broker: &Broker| broker.find(&cluster, name.as_str()).map(|holder| holder.node);
        let holder = self.broker.query(find).await.map_err(|_| StoreError::Closed)?;
        Ok(holder.filter(|holder| *holder != request.node))
    }

    /// Replaces the pass of a node that is present. The node keeps its name until it joins again.
    pub(crate) async fn renew_pass(
        &self,
        now: UnixMs,
        cluster: &ClusterName,
        node: NodeId,
        presence: PresenceId,
        pass: &Pass,
    ) -> Result<Admission, ServiceError> {
        let id = self.cluster(cluster.as_str())?.id;
        let verified = self.verify(now, Some(id), &pass.0).await?;
        let next = self.grant(now, &verified, node).await?.attestation;
        self.remember_login(now, &verified, node);

        let admission = self.admission(now, cluster, &presence, next.clone()).await?;
        if self.store.write(move |tx| Box::pin(replace_pass(tx, id, node, next))).await? {
            self.cache.access.changed.send_replace(());
        }
        Ok(admission)
    }

    /// Verifies a pass that is presented without proof of a key.
    pub(crate) async fn verify_relay_pass(&self, now: UnixMs, pass: &str) -> Result<RelayPass, ServiceError> {
        let verified = self.verify(now, None, pass).await?;
        let mut reader = verified.reader();
        if !reader.is_for_relay() {
            return Err(bad(format!(
                "to request relay credentials, set the `relay` claim to true and omit the `{}` claim",
                verified.mapping.node
            )));
        }

        let owner = reader.owner()?;
        let attributes = Attributes { owner: Some(owner.clone()), tags: Vec::new() };
        check_owner(self.store.reads(), verified.cluster, &attributes).await?;

        let cluster = self.issuer_cluster(verified.cluster).ok_or(ServiceError::UnknownCluster)?;
        Ok(RelayPass { cluster, owner, until_unix_s: verified.jwt.claims.until_unix_s() })
    }

    fn issuer_cluster(&self, id: ClusterId) -> Option<ClusterName> {
        self.cache.clusters().values().find(|known| known.id == id).map(|known| known.name.clone())
    }

    /// Verifies a pass for one cluster, or for any.
    async fn verify<'a>(
        &self,
        now: UnixMs,
        cluster: Option<ClusterId>,
        text: &'a str,
    ) -> Result<Verified<'a>, ServiceError> {
        let pass = Unverified::parse(text)?;
        let has_default_audience = |row: &IssuerRow| {
            self.issuer_cluster(row.cluster).is_some_and(|name| row.audience == default_audience(&name))
        };
        let known = self.issuers();
        let refreshed;
        let mut issuer = pass.issuer(&known, cluster, has_default_audience)?;

        if !pass.is_signed_by(&issuer.row.keys) {
            self.look_for_key(now, issuer, &pass).await?;
            refreshed = self.issuers();
            issuer = pass.issuer(&refreshed, Some(issuer.row.cluster), has_default_audience)?;
            if Arc::ptr_eq(&known, &refreshed) || !pass.is_signed_by(&issuer.row.keys) {
                return Err(bad(
                    "the signature does not match any of the issuer's keys; check the signing key, `kid` and \
                     `alg` against `meetpoint issuers list`",
                ));
            }
        }
        pass.jwt.claims.check_times(now.unsigned() / 1000)?;

        let IssuerRow { cluster, name, audience, mapping, .. } = &issuer.row;
        Ok(Verified {
            cluster: *cluster,
            issuer: name.clone(),
            audience: audience.clone(),
            mapping: mapping.clone(),
            allows_room_patterns: issuer.row.allows_room_patterns(),
            is_login_provider: issuer.row.is_login_provider(),
            jwt: pass.jwt,
        })
    }

    /// Fetches the issuer's keys if a key rotation could explain why a signature does not match.
    async fn look_for_key(
        &self,
        now: UnixMs,
        issuer: &Issuer,
        pass: &Unverified<'_>,
    ) -> Result<(), ServiceError> {
        let Some(jwks) = &issuer.jwks else { return Ok(()) };
        pass.jwt.claims.check_times(now.unsigned() / 1000)?;

        if pass.has_kid_of(&issuer.row.keys) {
            return self.refresh_known_kid(Instant::now(), jwks).await;
        }
        self.refresh_keys(Instant::now(), jwks).await
    }
}

/// Rejects a pass that has expired.
pub(super) fn check_end(now: UnixMs, until_unix_s: u64) -> Result<(), ServiceError> {
    Ok(pass::check_expiry(now.unsigned() / 1000, until_unix_s)?)
}

pub(super) fn bad(reason: impl Into<String>) -> ServiceError {
    ServiceError::BadPass(reason.into())
}

/// Stores a node's next pass. Returns whether it has other tags.
async fn replace_pass(
    tx: &mut Tx,
    cluster: ClusterId,
    node: NodeId,
    next: Attestation,
) -> Result<bool, ServiceError> {
    let before = attestations::find(&mut **tx, cluster, node.as_bytes()).await?;
    if before.pass.is_none() || before.attributes.owner != next.attributes.owner {
        return Err(bad("the pass is for a different owner than the one this node joined as; restart \
             the node to switch users"));
    }
    check_owner(&mut **tx, cluster, &next.attributes).await?;
    check_issuer(&next, &issuers::names(tx, cluster).await?)?;
    attestations::put_nodes(tx, cluster, &[(node, &next)]).await?;
    tx.mark_changed(Change::Registration(Some(node)));
    Ok(before.attributes != next.attributes)
}

/// Refuses a pass whose issuer was removed after the verification.
pub(super) fn check_issuer(attestation: &Attestation, issuers: &[String]) -> Result<(), ServiceError> {
    let is_known = attestation.pass.as_ref().is_some_and(|pass| issuers.contains(&pass.issuer));
    if is_known { Ok(()) } else { Err(bad("the issuer has been removed by the operator")) }
}
