//! Decides whether a node has the right to join under its name, and stores it: first joins, rejoins, and renewal of certificates.

use std::sync::Arc;

use meetpoint_broker::{AdmissionProof, AdmitRequest, StunCredential};
use meetpoint_proto::id::ResumeToken;
use meetpoint_proto::join::Domain;
use meetpoint_proto::{ClusterName, EffectiveNetwork, NodeId, NodeName, PresenceId};
use sha2::{Digest, Sha256};

use super::admission_state::{Admitted, Right};
use super::joins::{Applicant, Outcome};
use super::{Service, ServiceError};
use crate::store::StoreError;
use crate::store::attestations::Attestation;
use crate::store::clusters::ClusterId;
use crate::store::nodes::Resume;
use crate::store::{cluster_secrets, nodes};
use crate::types::token_fault::TokenFault;
use crate::util::clock::UnixMs;
use crate::util::random;

/// How long a membership certificate is valid. Peers check it without asking the server, so a peer that missed a removal may accept the
/// removed node for this long. The certificate of a present node is renewed.
pub(crate) const CERTIFICATE_LIFETIME_S: u64 = 24 * 60 * 60;
/// How long a resume token is valid after the node's last join or renewal: as long as its membership certificate. Servers of
/// earlier releases want one from a node that shows no other right; this one lets registered nodes in by their keys.
pub(crate) const RESUME_LIFETIME_MS: i64 = CERTIFICATE_LIFETIME_S as i64 * 1000;

/// The result of a stored join.
#[derive(Debug)]
pub(crate) struct Admission {
    pub(crate) not_after_unix_s: u64,
    pub(crate) credential: Option<StunCredential>,
    /// The node's new resume token. `None`: the one that it came with stays valid.
    pub(crate) session_token: Option<ResumeToken>,
    /// The name that the operator or a pass has given the node.
    pub(crate) given_name: Option<NodeName>,
    pub(crate) attestation: Attestation,
}

impl Service {
    /// Checks the node's right to join and stores the join in one transaction.
    ///
    /// A registered node comes back by its key, which it has proven. Others need a pass, a cluster secret or a join token; a use of the
    /// join token is counted for each new node only.
    pub(crate) async fn admit(
        &self,
        now: UnixMs,
        mut request: AdmitRequest,
    ) -> Result<Admission, ServiceError> {
        if let Some(until_unix_s) = request.visitor_until_unix_s {
            return self.admit_visitor(now, &request, until_unix_s).await;
        }
        self.check_leaderless(&request).await?;
        let cluster = self.cluster(request.cluster.as_str())?;
        self.finish_forgetting(cluster.id, request.node).await?;
        if let Some(pass) = request.pass.take() {
            return self.admit_by_pass(now, cluster.id, request, &pass).await;
        }
        let request = Arc::new(request);
        let (admitted, session_token) =
            self.store_member(cluster.id, cluster.open_join, now, &request).await?;
        let admission =
            self.admission(now, &request.cluster, &request.presence, admitted.attestation).await?;
        Ok(Admission { session_token, given_name: admitted.given_name, ..admission })
    }

    /// The terms of a certificate and a STUN credential from now on. Both end with the node's pass.
    pub(super) async fn admission(
        &self,
        now: UnixMs,
        cluster: &ClusterName,
        presence: &PresenceId,
        attestation: Attestation,
    ) -> Result<Admission, ServiceError> {
        let not_after_unix_s = attestation.until_unix_s().min(now.unsigned() / 1000 + CERTIFICATE_LIFETIME_S);
        let credential = self.credential(now, cluster, presence, not_after_unix_s).await?;
        Ok(Admission { not_after_unix_s, credential, session_token: None, given_name: None, attestation })
    }

    /// Stores the join of a node that shows no pass. Also returns its new resume token, if it gets one.
    async fn store_member(
        &self,
        id: ClusterId,
        is_open: bool,
        now: UnixMs,
        request: &Arc<AdmitRequest>,
    ) -> Result<(Admitted, Option<ResumeToken>), ServiceError> {
        if request.is_resumed {
            // The check goes through the write queue, so that it sees every removal that was already
            // acknowledged.
            let admitted = self.store_join(id, now, request, Right::Key, [0; 32]).await?;
            if request.ephemeral || admitted.attestation.pass.is_some() {
                self.note_resumed(now, &request.cluster, request.node);
            }
            return Ok((admitted, None));
        }
        // A node that comes straight back by its session needs no other right.
        if let Some(token) = request.admission.as_ref().and_then(|claims| claims.resume) {
            match self.store_join(id, now, request, Right::Key, resume_hash(&token)).await {
                Ok(admitted) => return Ok((admitted, None)),
                // Another right that the node has shown may still admit it.
                Err(ServiceError::TokenRequired) => {}
                Err(error) => return Err(error),
            }
        }
        let token = ResumeToken::from_bytes(random::bytes()?);
        let admitted = self.store_by_right(id, is_open, now, request, resume_hash(&token)).await?;
        Ok((admitted, Some(token)))
    }

    /// Stores the join with the right that the node has proven. Without one, a registered node's key suffices.
    async fn store_by_right(
        &self,
        cluster: ClusterId,
        is_open: bool,
        now: UnixMs,
        request: &Arc<AdmitRequest>,
        resume_hash: [u8; 32],
    ) -> Outcome {
        let refusal = match self.right(cluster, is_open, request).await {
            Ok(right) => return self.store_join(cluster, now, request, right, resume_hash).await,
            Err(refusal) => refusal,
        };
        // Unknown nodes are refused here, so that they do not keep the writer busy.
        if !self.store.timed(nodes::is_known(self.store.reads(), cluster, &request.node)).await? {
            return Err(refusal);
        }
        match self.store_join(cluster, now, request, Right::Key, resume_hash).await {
            Err(ServiceError::TokenRequired) => Err(refusal),
            stored => stored,
        }
    }

    /// Whether this server serves alone, because none leads.
    pub(crate) const fn is_leaderless(&self) -> bool {
        self.is_leaderless
    }

    /// Whether this server shares its registry with others.
    pub(crate) const fn is_replicated(&self) -> bool {
        self.store.is_replicated()
    }

    /// While no server leads, nodes that are registered can come back, and no new ones can join.
    async fn check_leaderless(&self, request: &AdmitRequest) -> Result<(), ServiceError> {
        if !self.is_leaderless {
            return Ok(());
        }
        match self.node(request.cluster.as_str(), &request.node).await {
            Err(ServiceError::UnknownNode) => Err(StoreError::NoLeader.into()),
            known => known.map(drop),
        }
    }

    /// Admits a member of a foreign cluster. Nothing is stored.
    async fn admit_visitor(
        &self,
        now: UnixMs,
        request: &AdmitRequest,
        until_unix_s: u64,
    ) -> Result<Admission, ServiceError> {
        let not_after_unix_s = until_unix_s.min(now.unsigned() / 1000 + CERTIFICATE_LIFETIME_S);
        let credential = self.credential(now, &request.cluster, &request.presence, not_after_unix_s).await?;
        Ok(Admission {
            not_after_unix_s: until_unix_s,
            credential,
            session_token: None,
            given_name: None,
            attestation: Attestation::default(),
        })
    }

    /// Renews the membership certificate and the resume token of a member that is present.
    pub(crate) async fn renew(
        &self,
        now: UnixMs,
        cluster: &ClusterName,
        node: NodeId,
        presence: PresenceId,
    ) -> Result<Admission, ServiceError> {
        let id = self.cluster(cluster.as_str())?.id;
        let attestation = self.attestation_in_force(now, id, &node).await?;
        let admission = self.admission(now, cluster, &presence, attestation).await?;
        let expires_ms = now.0.saturating_add(RESUME_LIFETIME_MS);
        let work = self
            .store
            .write(move |tx| Box::pin(async move { nodes::renew(tx, id, &node, expires_ms).await }));
        if work.await? { Ok(admission) } else { Err(ServiceError::Removed) }
    }

    /// A STUN credential bound to the presence, in effectively PUBLIC clusters.
    async fn credential(
        &self,
        now: UnixMs,
        cluster: &ClusterName,
        presence: &PresenceId,
        until_unix_s: u64,
    ) -> Result<Option<StunCredential>, ServiceError> {
        if self.effective(cluster)? != EffectiveNetwork::Public {
            return Ok(None);
        }
        Ok(Some(self.mint_for_presence(now, presence, until_unix_s).await?))
    }

    /// The right to join that a node has proven. A node that has proven nothing learns nothing about the state of the token or
    /// secret that it names.
    async fn right(
        &self,
        cluster: ClusterId,
        is_open: bool,
        request: &AdmitRequest,
    ) -> Result<Right, ServiceError> {
        let Some(claims) = &request.admission else {
            return if is_open { Ok(Right::Open) } else { Err(ServiceError::TokenRequired) };
        };
        if self.holds_secret(cluster, claims).await? {
            return Ok(Right::Secret);
        }
        match &claims.token {
            Some(proof) => {
                let key = self.token_keys.get(&self.store, cluster, proof.token).await?;
                let key = key.ok_or(ServiceError::BadToken(TokenFault::Unknown(proof.token)))?;
                if claims.transcript.verify(Domain::Admission, &key, &proof.signature) {
                    Ok(Right::Token(proof.token))
                } else {
                    Err(ServiceError::BadToken(TokenFault::WrongSignature))
                }
            }
            None if is_open => Ok(Right::Open),
            None if claims.secrets.is_empty() => Err(ServiceError::TokenRequired),
            None => Err(ServiceError::BadSecret),
        }
    }

    async fn holds_secret(&self, cluster: ClusterId, claims: &AdmissionProof) -> Result<bool, ServiceError> {
        if claims.secrets.is_empty() {
            return Ok(false);
        }
        let known = self.store.timed(cluster_secrets::all(self.store.reads(), cluster)).await?;
        Ok(claims.secrets.iter().any(|proof| {
            let known = known.iter().find(|row| row.id == proof.secret);
            known.is_some_and(|row| claims.transcript.verify_mac(&row.key, &proof.mac))
        }))
    }

    async fn store_join(
        &self,
        cluster: ClusterId,
        now: UnixMs,
        request: &Arc<AdmitRequest>,
        right: Right,
        resume_hash: [u8; 32],
    ) -> Outcome {
        let resume = Resume { hash: resume_hash, expires_ms: now.0.saturating_add(RESUME_LIFETIME_MS) };
        let applicant = Applicant { request: Arc::clone(request), right, pass: None, resume, now };
        self.join_or_wait(cluster, applicant).await
    }
}

/// The hash under which the registry stores a resume token. The token is random enough to need no salt.
pub(super) fn resume_hash(token: &ResumeToken) -> [u8; 32] {
    Sha256::new().chain_update(b"meetpoint/v1/session-token").chain_update(token.as_bytes()).finalize().into()
}
