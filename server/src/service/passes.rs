//! Verifies passes, the JWTs that an application backend signs to admit a node or to grant a user
//! relay credentials.

pub(super) mod claims;
pub(crate) mod jwks;
pub(crate) mod keys;
mod signature;

use std::sync::Arc;

use meetpoint_broker::{AdmitRequest, Broker};
use meetpoint_proto::wire::Pass;
use meetpoint_proto::{ClusterName, NodeId, PresenceId};

use self::claims::{Claims, Unverified, bad};
use super::admission_state::Right;
use super::admit::RESUME_LIFETIME_MS;
use super::joins::Applicant;
use super::lockouts::check_owner;
use super::{Admission, Service, ServiceError};
use crate::store::attestations::{self, Attestation};
use crate::store::clusters::ClusterId;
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
struct Verified {
    cluster: ClusterId,
    /// The issuer's name in the registry.
    issuer: String,
    claims: Claims,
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
        let Verified { issuer, claims, .. } = self.verify(now, Some(cluster), &pass.0).await?;
        let pass = Some(claims.attestation(request.node, issuer)?);
        let name = claims.node_name(request.node)?;
        let mut request =
            AdmitRequest { name, ephemeral: true, renamable: false, name_holder: None, ..request };
        if claims.name.is_some() {
            request.name_holder = self.name_holder(&request).await?;
        }
        let request = Arc::new(request);
        // No resume token has this hash.
        let resume = Resume { hash: random::bytes()?, expires_ms: now.0.saturating_add(RESUME_LIFETIME_MS) };
        let applicant = Applicant { request: Arc::clone(&request), right: Right::Pass, pass, resume, now };
        let admitted = self.join_or_wait(cluster, applicant).await?;
        let admission =
            self.admission(now, &request.cluster, &request.presence, admitted.attestation).await?;
        Ok(Admission { given_name: Some(request.name.clone()), ..admission })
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
        let Verified { issuer, claims, .. } = self.verify(now, Some(id), &pass.0).await?;
        let next = claims.attestation(node, issuer)?;
        let admission = self.admission(now, cluster, &presence, next.clone()).await?;
        if self.store.write(move |tx| Box::pin(replace_pass(tx, id, node, next))).await? {
            self.cache.access.changed.send_replace(());
        }
        Ok(admission)
    }

    /// Verifies a pass that is shown without the proof of a key. A node's pass is refused, so that a stolen one stays useless.
    pub(crate) async fn verify_relay_pass(&self, now: UnixMs, pass: &str) -> Result<RelayPass, ServiceError> {
        let Verified { cluster, claims, .. } = self.verify(now, None, pass).await?;
        if claims.node.is_some() || claims.relay != Some(true) {
            return Err(bad(
                "to request relay credentials, set the `relay` claim to true and omit the `node` claim",
            ));
        }
        check_owner(self.store.reads(), cluster, &claims.attributes()?).await?;
        let clusters = self.cache.clusters();
        let cluster =
            clusters.values().find(|known| known.id == cluster).ok_or(ServiceError::UnknownCluster)?;
        Ok(RelayPass {
            cluster: cluster.name.clone(),
            until_unix_s: claims.until_unix_s(),
            owner: claims.sub,
        })
    }

    /// Verifies a pass for one cluster, or for any.
    async fn verify(
        &self,
        now: UnixMs,
        cluster: Option<ClusterId>,
        text: &str,
    ) -> Result<Verified, ServiceError> {
        let pass = Unverified::parse(text)?;
        let known = self.issuers();
        let issuer = pass.issuer(&known, cluster)?;
        let mut is_signed = pass.is_signed_by(&issuer.row.keys);
        if !is_signed && let Some(jwks) = &issuer.jwks {
            self.refresh_keys(jwks).await?;
            is_signed = pass.is_signed_by(&pass.issuer(&self.issuers(), Some(issuer.row.cluster))?.row.keys);
        }
        if !is_signed {
            return Err(bad(
                "the signature does not match any of the issuer's keys; check the signing key, `kid` and \
                 `alg` against `meetpoint issuers list`",
            ));
        }
        pass.claims.check_times(now)?;
        Ok(Verified { cluster: issuer.row.cluster, issuer: issuer.row.name.clone(), claims: pass.claims })
    }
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
        return Err(bad(
            "the pass is for a different user (`sub`) than the one this node joined as; restart \
             the node to switch users",
        ));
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
