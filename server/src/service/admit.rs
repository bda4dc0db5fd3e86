//! Checks the credentials of a joining node and stores the join in the registry.
//!
//! This module handles first joins, rejoins and certificate renewals. The broker has already
//! verified that the node holds the private key for its ID, and it waits for the join to be
//! committed before sending the `welcome` message.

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

/// How long a membership certificate is valid. Online nodes renew theirs before it expires.
///
/// Peers verify certificates without contacting the server, so a peer that has missed a revocation
/// may accept the removed node for up to this long.
pub(crate) const CERTIFICATE_LIFETIME_S: u64 = 24 * 60 * 60;
/// How long a resume token is valid after the node's last join or renewal. This matches the
/// lifetime of the certificate.
///
/// Older Meetpoint versions require a resume token from a node that has no other credential. The
/// current version admits registered nodes based on their key alone.
pub(crate) const RESUME_LIFETIME_MS: i64 = CERTIFICATE_LIFETIME_S as i64 * 1000;

/// The result of a successful join or renewal.
#[derive(Debug)]
pub(crate) struct Admission {
    /// When the membership certificate expires.
    pub(crate) not_after_unix_s: u64,
    /// The STUN credential, if the cluster's effective network type is PUBLIC.
    pub(crate) credential: Option<StunCredential>,
    /// The node's new resume token, or `None` if its current token remains valid.
    pub(crate) session_token: Option<ResumeToken>,
    /// The name that was assigned to the node by the operator or by its pass (JWT), if any.
    pub(crate) given_name: Option<NodeName>,
    pub(crate) attestation: Attestation,
}

impl Service {
    /// Checks the node's credentials and stores the join in a single transaction.
    ///
    /// A registered node is admitted based on its key. An open cluster also admits new nodes
    /// without credentials. Otherwise, a new node needs a pass (JWT), a cluster secret or a join
    /// token. Only new nodes count toward a join token's usage limit.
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

    /// Computes the expiration time for a new certificate and issues a STUN credential with the
    /// same lifetime. If the node has a pass, the lifetime is capped at that of the pass.
    pub(super) async fn admission(
        &self,
        now: UnixMs,
        cluster: &ClusterName,
        presence: &PresenceId,
        attestation: Attestation,
    ) -> Result<Admission, ServiceError> {
        let not_after_unix_s = attestation.until_unix_s().min(now.unsigned() / 1000 + CERTIFICATE_LIFETIME_S);
        let credential = self.issue_stun_credential(now, cluster, presence, not_after_unix_s).await?;
        Ok(Admission { not_after_unix_s, credential, session_token: None, given_name: None, attestation })
    }

    /// Admits a node that has no pass and stores the join. Also returns the new resume token, if
    /// one was issued.
    async fn store_member(
        &self,
        id: ClusterId,
        is_open: bool,
        now: UnixMs,
        request: &Arc<AdmitRequest>,
    ) -> Result<(Admitted, Option<ResumeToken>), ServiceError> {
        if request.is_resumed {
            // Run the check through the write queue so that it sees every node removal that has
            // already been acknowledged.
            let admitted = self.store_join(id, now, request, Right::Key, [0; 32]).await?;
            if request.ephemeral || admitted.attestation.pass.is_some() {
                self.note_resumed(now, &request.cluster, request.node);
            }
            return Ok((admitted, None));
        }

        // A reconnecting node with a resume token needs no other credential.
        if let Some(token) = request.admission.as_ref().and_then(|proofs| proofs.resume) {
            match self.store_join(id, now, request, Right::Key, resume_hash(&token)).await {
                Ok(admitted) => return Ok((admitted, None)),
                // The node may still be admitted using one of its other credentials.
                Err(ServiceError::TokenRequired) => {}
                Err(error) => return Err(error),
            }
        }

        let token = ResumeToken::from_bytes(random::bytes()?);
        let admitted = self.verify_and_store(id, is_open, now, request, resume_hash(&token)).await?;
        Ok((admitted, Some(token)))
    }

    /// Verifies the node's credentials and stores the join. If no credential is valid, a registered
    /// node is still admitted based on its key.
    async fn verify_and_store(
        &self,
        cluster: ClusterId,
        is_open: bool,
        now: UnixMs,
        request: &Arc<AdmitRequest>,
        resume_hash: [u8; 32],
    ) -> Outcome {
        let rejection = match self.verify_credentials(cluster, is_open, request).await {
            Ok(right) => return self.store_join(cluster, now, request, right, resume_hash).await,
            Err(rejection) => rejection,
        };

        // Reject unknown nodes with a read-only query, so that they put no load on the writer.
        if !self.store.timed(nodes::is_known(self.store.reads(), cluster, &request.node)).await? {
            return Err(rejection);
        }

        match self.store_join(cluster, now, request, Right::Key, resume_hash).await {
            // The key was not enough either, so report the original, more specific error.
            Err(ServiceError::TokenRequired) => Err(rejection),
            outcome => outcome,
        }
    }

    /// Returns whether this server is running on its own because there is no leader.
    pub(crate) const fn is_leaderless(&self) -> bool {
        self.is_leaderless
    }

    /// Returns whether the registry is replicated across several servers.
    pub(crate) const fn is_replicated(&self) -> bool {
        self.store.is_replicated()
    }

    /// Rejects new nodes while there is no leader. Registered nodes can still rejoin.
    async fn check_leaderless(&self, request: &AdmitRequest) -> Result<(), ServiceError> {
        if !self.is_leaderless {
            return Ok(());
        }

        match self.node(request.cluster.as_str(), &request.node).await {
            Ok(_) => Ok(()),
            Err(ServiceError::UnknownNode) => Err(StoreError::NoLeader.into()),
            Err(error) => Err(error),
        }
    }

    /// Admits a *visitor*, which is a member of a cluster hosted by another server. The broker has
    /// already verified the node's certificate, and nothing is stored.
    async fn admit_visitor(
        &self,
        now: UnixMs,
        request: &AdmitRequest,
        until_unix_s: u64,
    ) -> Result<Admission, ServiceError> {
        let not_after_unix_s = until_unix_s.min(now.unsigned() / 1000 + CERTIFICATE_LIFETIME_S);
        let credential =
            self.issue_stun_credential(now, &request.cluster, &request.presence, not_after_unix_s).await?;

        Ok(Admission {
            not_after_unix_s: until_unix_s,
            credential,
            session_token: None,
            given_name: None,
            attestation: Attestation::default(),
        })
    }

    /// Renews the membership certificate and the resume token of an online member.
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
        let update = self
            .store
            .write(move |tx| Box::pin(async move { nodes::renew(tx, id, &node, expires_ms).await }));
        if update.await? { Ok(admission) } else { Err(ServiceError::Removed) }
    }

    /// Issues a STUN credential that is bound to the session. Returns `None` if the cluster's
    /// effective network type is not PUBLIC.
    async fn issue_stun_credential(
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

    /// Verifies the node's credentials and returns the one that entitles it to join.
    ///
    /// A node learns nothing about the state of a token or secret until it has proven possession.
    async fn verify_credentials(
        &self,
        cluster: ClusterId,
        is_open: bool,
        request: &AdmitRequest,
    ) -> Result<Right, ServiceError> {
        let Some(proofs) = &request.admission else {
            return if is_open { Ok(Right::Open) } else { Err(ServiceError::TokenRequired) };
        };
        if self.has_valid_secret_proof(cluster, proofs).await? {
            return Ok(Right::Secret);
        }

        match &proofs.token {
            Some(proof) => {
                let key = self.token_keys.get(&self.store, cluster, proof.token).await?;
                let key = key.ok_or(ServiceError::BadToken(TokenFault::Unknown(proof.token)))?;
                if proofs.transcript.verify(Domain::Admission, &key, &proof.signature) {
                    Ok(Right::Token(proof.token))
                } else {
                    Err(ServiceError::BadToken(TokenFault::WrongSignature))
                }
            }
            None if is_open => Ok(Right::Open),
            None if proofs.secrets.is_empty() => Err(ServiceError::TokenRequired),
            None => Err(ServiceError::BadSecret),
        }
    }

    /// Returns whether the node has proven that it knows one of the cluster's secrets.
    async fn has_valid_secret_proof(
        &self,
        cluster: ClusterId,
        proofs: &AdmissionProof,
    ) -> Result<bool, ServiceError> {
        if proofs.secrets.is_empty() {
            return Ok(false);
        }

        let secrets = self.store.timed(cluster_secrets::all(self.store.reads(), cluster)).await?;
        Ok(proofs.secrets.iter().any(|proof| {
            let secret = secrets.iter().find(|row| row.id == proof.secret);
            secret.is_some_and(|row| proofs.transcript.verify_mac(&row.key, &proof.mac))
        }))
    }

    /// Queues the join for the next write transaction and waits for the outcome.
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

/// Returns the hash under which the registry stores a resume token. No salt is needed, because the
/// token is long and random.
pub(super) fn resume_hash(token: &ResumeToken) -> [u8; 32] {
    Sha256::new().chain_update(b"meetpoint/v1/session-token").chain_update(token.as_bytes()).finalize().into()
}
