//! The server's side of the join handshake.
//!
//! When `hello` arrives, the broker runs all checks that need no cryptography and responds with
//! `challenge`. When `proof` arrives, it verifies the node's signature and asks the registry to
//! check the node's credentials. A new node needs at least one valid credential, while a registered
//! node is identified by its signature alone. Once the registry has stored the join, the broker
//! sends `welcome` and starts the session.
//!
//! A node may send its proof together with `hello`, signed over the TLS channel binding. If the
//! broker cannot use that proof, it ignores it and challenges the node as usual.
//!
//! The cluster's *home server* holds its private key. A node can also join through a *foreign
//! server*, which has only the public key, and is then called a *visitor*. Visitors must already
//! have a membership certificate. Visitors never send it proofs for join tokens or cluster secrets,
//! and it does not issue certificates. A visitor's session ends when its certificate expires.

use std::net::IpAddr;
use std::time::Instant;

use meetpoint_proto::certificate::CertificateError;
use meetpoint_proto::id::{Nonce, ResumeToken};
use meetpoint_proto::join::{Domain, Transcript};
use meetpoint_proto::name::is_same_name;
use meetpoint_proto::rules::Admission;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{
    CertificateText, Challenge, EarlyJoin, Hello, MAX_SECRETS, MAX_TEXT_LEN, PROTOCOL_VERSION, Proof,
    Refusal, ServerMessage, Welcome,
};
use meetpoint_proto::{
    Capability, Certificate, ClusterName, Code, EffectiveNetwork, NodeName, PresenceId, PublicKey,
};

use crate::access::passes::check_length;
use crate::admission::rules::AdmissionResult;
use crate::api::{
    AdmissionProof, AdmitRequest, ClusterConfig, ConnId, Output, SecretProof, StunCredential, TokenProof,
};
use crate::state::{Claims, Cluster, Identity, Joining, MemberCertificate, Phase, Presence, Rights};
use crate::{Broker, millis};

/// The retry delay for a node that is awaiting approval.
const APPROVAL_RETRY_MS: u64 = 5_000;

/// The retry delay while an issuer's keys are unavailable. With exponential backoff, a starting
/// node could time out without trying again after the keys have arrived.
const KEYS_RETRY_MS: u64 = 3_000;

impl Broker {
    /// Handles the messages from the request that opened a connection.
    pub(crate) fn handle_early_join(
        &mut self,
        now: Instant,
        conn: ConnId,
        EarlyJoin { hello, proof }: EarlyJoin,
        binding: Option<ChannelBinding>,
    ) {
        if self.conns.get(&conn).is_some_and(|state| matches!(state.phase, Phase::Greeting)) {
            self.handle_hello(now, conn, *hello, proof.zip(binding));
        }
    }

    /// Handles a `hello` message by either challenging or rejecting the node.
    pub(crate) fn handle_hello(
        &mut self,
        now: Instant,
        conn: ConnId,
        mut hello: Hello,
        early_proof: Option<(Proof, ChannelBinding)>,
    ) {
        // A revision 0 transcript does not cover this field.
        hello.page &= hello.revision > 0;

        match self.check_hello(conn, &hello) {
            Err(refusal) => {
                if refusal.code == Code::LoopbackInPublicCluster
                    && let Ok(cluster) = hello.cluster.parse()
                {
                    self.outputs.push_back(Output::Redirect { conn, cluster });
                }

                self.hello_refused(now, conn, &hello, &refusal);
                self.refuse(now, conn, refusal);
            }
            Ok(validated) => {
                let verified = early_proof.and_then(|(proof, binding)| {
                    self.verify_early_proof(now, &validated.cluster, &hello, proof, binding)
                });
                self.issue_challenge(now, conn, hello, validated, verified);
            }
        }
    }

    /// Verifies the node's signature in an early proof. Returns `None` if the node has to respond
    /// to a challenge instead.
    ///
    /// An invalid signature is not a failed join, because a proxy that terminates TLS gives the
    /// node and the server different channel bindings.
    fn verify_early_proof(
        &mut self,
        now: Instant,
        cluster: &ClusterName,
        hello: &Hello,
        proof: Proof,
        binding: ChannelBinding,
    ) -> Option<VerifiedProof> {
        let cluster = self.clusters.get(cluster)?;
        // The node may have abandoned a delayed request and joined on another connection. That
        // request must not replace the newer session.
        let is_online = cluster.members.contains_key(&hello.node_id);
        if is_online || cluster.config.home.is_some() || hello.revision == 0 || self.is_failing_over(now) {
            return None;
        }

        VerifiedProof::new(Transcript::for_channel(hello, binding), proof)
    }

    /// Runs all checks that need no cryptography.
    fn check_hello(&self, conn: ConnId, hello: &Hello) -> Result<ValidatedHello, Refusal> {
        if hello.protocol != PROTOCOL_VERSION {
            let detail = format!(
                "the server uses protocol version {PROTOCOL_VERSION}, but the node uses version {}",
                hello.protocol
            );
            return Err(Refusal::new(Code::ProtocolVersion).detail(detail));
        }

        let name = hello.name.parse::<NodeName>();
        let name = name.map_err(|error| Refusal::new(Code::BadName).detail(error))?;
        if hello.version.len() > MAX_TEXT_LEN || hello.version.chars().any(char::is_control) {
            return Err(Refusal::new(Code::BadMessage)
                .detail("invalid version: expected at most 64 printable characters"));
        }
        let capabilities = hello.profile.check();
        let capabilities = capabilities.map_err(|error| Refusal::new(Code::BadMessage).detail(error))?;

        let unknown_cluster =
            || Refusal::new(Code::UnknownCluster).detail(self.registered_cluster_name(&hello.cluster));
        let cluster_name = hello.cluster.parse::<ClusterName>().map_err(|_| unknown_cluster())?;
        let cluster = self.clusters.get(&cluster_name).ok_or_else(unknown_cluster)?;
        self.check_origin(conn, &cluster.config, hello.page)?;
        if hello.expect.is_some_and(|expect| expect != cluster.config.kind) {
            return Err(Refusal::new(Code::ClusterTypeMismatch).detail(cluster.config.kind));
        }
        check_credentials(&cluster.config, hello)?;

        let source = self.conns.get(&conn).map(|state| state.source.ip());
        let source = source.ok_or_else(|| Refusal::new(Code::OutOfOrder))?;
        match AdmissionResult::new(&cluster.config, source, &Claims::from(hello)).verdict {
            Admission::Reject(code) => {
                Err(Refusal::new(code).detail(format!("the node is connecting from {source}")))
            }
            Admission::Admit { .. } | Admission::Discover(_) => {
                Ok(ValidatedHello { cluster: cluster_name, name, capabilities })
            }
        }
    }

    /// Returns a cluster's name with its registered casing, or `text` itself if no cluster matches.
    ///
    /// This lets the error tell the node the correct casing. The server cannot simply ignore case,
    /// because nodes sign the exact name and derive keys from it.
    fn registered_cluster_name<'a>(&'a self, text: &'a str) -> &'a str {
        let mut names = self.clusters.keys().map(ClusterName::as_str);
        names.find(|name| is_same_name(name, text)).unwrap_or(text)
    }

    /// Builds the transcript and sends `challenge` in response to a valid `hello`.
    ///
    /// With an `early_proof`, admission starts immediately. The node still needs the challenge to
    /// verify `welcome`.
    fn issue_challenge(
        &mut self,
        now: Instant,
        conn: ConnId,
        mut hello: Hello,
        validated: ValidatedHello,
        early_proof: Option<VerifiedProof>,
    ) {
        if hello.revision == 0 {
            // These fields cannot be trusted, because a revision 0 transcript does not cover them.
            hello.pass = None;
            hello.instance = None;
            hello.renamable = false;
        }

        let ValidatedHello { cluster, name, capabilities } = validated;
        let Some(ClusterConfig { key, home, .. }) = self.clusters.get(&cluster).map(|known| &known.config)
        else {
            return;
        };

        // If the operator has renamed the node, a foreign server can only learn the new name from
        // the certificate. The certificate is verified later, together with the proof.
        let certificate = if hello.renamable && home.is_some() { hello.certificate.as_ref() } else { None };
        let name = certificate.and_then(|text| text.name.parse().ok()).unwrap_or(name);

        let own_key = PublicKey::from(key);
        let (cluster_key, server_key) = match *home {
            Some(home_key) => (home_key, Some(own_key)),
            None => (own_key, None),
        };
        let nonce = Nonce::from_bytes(self.random());
        let presence = PresenceId::from_bytes(self.random());

        let sent = self.conns.get_mut(&conn).and_then(|state| state.early_challenge.take());
        let is_sent = sent.is_some();
        let challenge = match sent {
            Some(sent) if sent.cluster_key == cluster_key => *sent,
            Some(_) => {
                let detail = "the early challenge was requested for a different cluster";
                return self.refuse(now, conn, Refusal::new(Code::OutOfOrder).detail(detail));
            }
            None => {
                Challenge { proven: early_proof.is_some(), ..Challenge::new(nonce, cluster_key, server_key) }
            }
        };
        let transcript = Transcript::new(&hello, &challenge);

        let rights = Rights::default();
        let is_early = early_proof.is_some();
        let node = hello.node_id;
        let joining = Joining { hello, cluster, name, capabilities, transcript, presence, rights, is_early };
        if let Some(state) = self.conns.get_mut(&conn) {
            state.phase = Phase::Challenged(Box::new(joining));
            if !is_sent {
                self.send_challenge(now, conn, node, challenge);
            }
        }

        if let Some(proof) = early_proof {
            self.accept_proof(now, conn, proof);
        }
    }

    /// Verifies a `proof` message and then either continues with admission or rejects the node.
    pub(crate) fn handle_proof(&mut self, now: Instant, conn: ConnId, proof: Proof) {
        let Some(Phase::Challenged(joining)) = self.conns.get(&conn).map(|state| &state.phase) else {
            return;
        };

        match VerifiedProof::new(joining.transcript.clone(), proof) {
            Some(proof) => self.accept_proof(now, conn, proof),
            None => self.refuse(now, conn, Refusal::new(Code::BadSignature)),
        }
    }

    /// Continues with admission after the node has proven its key, or rejects the node.
    fn accept_proof(&mut self, now: Instant, conn: ConnId, proof: VerifiedProof) {
        let Some(state) = self.conns.get_mut(&conn) else { return };
        let Phase::Challenged(mut joining) = std::mem::replace(&mut state.phase, Phase::Greeting) else {
            return;
        };

        let source = state.source.ip();
        let refusal = match self.check_proof(now, source, &joining, proof) {
            Ok(rights) => {
                joining.rights = rights;
                None
            }
            Err(refusal) => Some(refusal),
        };
        if let Some(state) = self.conns.get_mut(&conn) {
            let is_valid = refusal.is_none();
            state.phase = if is_valid { Phase::Admitting(joining) } else { Phase::Challenged(joining) };
        }

        match refusal {
            None => self.admit(now, conn),
            Some(refusal) => self.refuse(now, conn, refusal),
        }
    }

    /// Asks the registry to check the node's credentials and store the join.
    pub(crate) fn request_admission(&mut self, conn: ConnId) {
        if let Some(state) = self.conns.get_mut(&conn) {
            // The result of an earlier request may be outdated.
            state.attestation = None;
        }

        let Some(state) = self.conns.get(&conn) else { return };
        let Phase::Admitting(joining) = &state.phase else { return };

        let Rights { admission, visitor_until_unix_s } = joining.rights.clone();
        let source = state.source.ip();
        let claims = Claims::from(&joining.hello);
        let cluster = self.clusters.get(&joining.cluster);
        let request = AdmitRequest {
            conn,
            presence: joining.presence,
            cluster: joining.cluster.clone(),
            node: joining.hello.node_id,
            name: joining.name.clone(),
            ephemeral: joining.hello.ephemeral,
            renamable: joining.hello.renamable,
            declared: joining.hello.declared,
            class: cluster.and_then(|cluster| AdmissionResult::new(&cluster.config, source, &claims).class()),
            source,
            version: joining.hello.version.clone(),
            profile: joining.hello.profile.clone(),
            admission,
            pass: if visitor_until_unix_s.is_some() { None } else { joining.hello.pass.clone() },
            visitor_until_unix_s,
            name_holder: self.name_holder(joining).map(|holder| holder.node),
            is_resumed: false,
        };

        self.outputs.push_back(Output::Admit(Box::new(request)));
    }

    /// Verifies the parts of a proof that do not need the registry. Returns the credentials that
    /// the node presented.
    fn check_proof(
        &self,
        now: Instant,
        source: IpAddr,
        joining: &Joining,
        proof: VerifiedProof,
    ) -> Result<Rights, Refusal> {
        let node = joining.hello.node_id;
        let cluster =
            self.clusters.get(&joining.cluster).ok_or_else(|| Refusal::new(Code::UnknownCluster))?;
        let now_s = self.unix_ms(now) / 1000;
        let is_home = cluster.config.home.is_none();
        if is_home && cluster.revoked.get(&node).is_some_and(|until_s| now_s < *until_s) {
            return Err(Refusal::new(Code::Removed));
        }

        self.check_member_limits(source, cluster.members.contains_key(&node))?;

        if let Some(home) = &cluster.config.home {
            let until_unix_s = check_visitor(joining, home, now_s)?;
            if cluster.is_revoked(&node, until_unix_s) {
                return Err(Refusal::new(Code::Removed));
            }
            return Ok(Rights { admission: None, visitor_until_unix_s: Some(until_unix_s) });
        }

        Ok(Rights { admission: admission_proof(joining, proof)?, visitor_until_unix_s: None })
    }

    /// Returns the session of another online node that is using the requested name, if there is
    /// one.
    pub(crate) fn name_holder(&self, joining: &Joining) -> Option<&Presence> {
        let holders = self.clusters.get(&joining.cluster)?.names.holders(joining.name.as_str());
        let mut holders = holders.iter().filter_map(|(_, conn)| self.presence(*conn));
        holders.find(|holder| holder.node != joining.hello.node_id)
    }

    /// Handles a join that the registry has rejected.
    pub(crate) fn handle_registry_rejection(
        &mut self,
        now: Instant,
        conn: ConnId,
        code: Code,
        detail: Option<String>,
    ) {
        let mut refusal = Refusal::new(code);
        if let Some(detail) = detail {
            refusal = refusal.detail(detail);
        }
        if code == Code::Storage
            && let Some(cause) = &refusal.detail
        {
            refusal.hint = format!("the server cannot accept new nodes right now ({cause}); try again later");
        }
        if code == Code::KeysUnavailable {
            // Nodes display only the hint, but the detail tells an outage from an unknown key.
            refusal.hint = refusal.detail.clone().unwrap_or(refusal.hint);
            refusal = refusal.retry_after_ms(KEYS_RETRY_MS);
        }
        if code == Code::ApprovalPending {
            refusal = refusal.retry_after_ms(APPROVAL_RETRY_MS);
        }

        if code == Code::NameTaken {
            self.name_refused(now, conn, refusal);
        } else {
            self.refuse(now, conn, refusal);
        }
    }

    /// Overrides a joining node's requested name with the name assigned by the registry, if any.
    pub(crate) fn assign_name(&mut self, conn: ConnId, name: Option<NodeName>) {
        let phase = self.conns.get_mut(&conn).map(|state| &mut state.phase);
        if let (Some(Phase::Admitting(joining)), Some(name)) = (phase, name) {
            joining.name = name;
        }
    }

    /// Sends `welcome` and starts the session once the registry has stored the join.
    pub(crate) fn complete_join(
        &mut self,
        now: Instant,
        conn: ConnId,
        not_after_unix_s: u64,
        credential: Option<StunCredential>,
        resume_token: Option<ResumeToken>,
    ) {
        if self.other_process(conn).is_some() {
            // Another process with the same key joined while the registry request was in flight.
            return self.admit(now, conn);
        }

        let now_unix_ms = self.unix_ms(now);
        let Some(state) = self.conns.get_mut(&conn) else { return };
        let source = state.source;
        let Phase::Admitting(joining) = std::mem::replace(&mut state.phase, Phase::Greeting) else { return };
        let Some(cluster) = self.clusters.get_mut(&joining.cluster) else {
            return self.refuse(now, conn, Refusal::new(Code::UnknownCluster));
        };

        // Repeat the checks, because the cluster may have changed while the request was in flight.
        let result = AdmissionResult::new(&cluster.config, source.ip(), &Claims::from(&joining.hello));
        if let Admission::Reject(code) = result.verdict {
            return self.refuse(now, conn, Refusal::new(code));
        }
        if cluster.is_revoked(&joining.hello.node_id, not_after_unix_s) {
            return self.refuse(now, conn, Refusal::new(Code::Removed));
        }
        let revoked = cluster.newest_revocations(now_unix_ms / 1000);
        let cluster = &self.clusters[&joining.cluster];
        let origin_error = self.check_origin(conn, &cluster.config, joining.hello.page).err();
        if let Some(refusal) = origin_error.or_else(|| self.check_vacancy(source.ip(), &joining)) {
            return self.refuse(now, conn, refusal);
        }

        let Some(certificate) = welcome_certificate(cluster, &joining, now_unix_ms / 1000, not_after_unix_s)
        else {
            return self.refuse(now, conn, Refusal::new(Code::NotHome));
        };
        let is_public = cluster.config.effective == EffectiveNetwork::Public;
        let has_rules = cluster.access.rules.is_some();
        let hint =
            if is_public && !has_rules { self.hints.of(now, &joining.cluster, source.ip()) } else { None };
        let welcome = Welcome {
            signature: joining.transcript.sign(Domain::Welcome, &cluster.config.key),
            session: joining.presence,
            kind: cluster.config.kind,
            effective: cluster.config.effective,
            observed: source,
            now_unix_ms,
            certificate: certificate.clone(),
            stun: self.stun_access(conn, cluster, credential, joining.hello.page),
            idle_timeout_ms: u32::try_from(millis(self.limits.idle_timeout)).unwrap_or(u32::MAX),
            session_token: resume_token,
            revoked,
            hint,
            has_rules,
            leases: cluster.config.home.is_none(),
            // The server fills in these fields, because the broker has no access to the registry.
            leaderless: false,
            seeds: Vec::new(),
            trust: None,
        };
        let needs_credential = welcome.effective == EffectiveNetwork::Public && welcome.stun.is_none();

        self.close_replaced_sessions(now, &joining);
        self.send(conn, ServerMessage::Welcome(Box::new(welcome)));

        let identity = Identity::from_hello(&joining.hello, source.ip(), resume_token);
        let presence = new_presence(now, *joining, identity, certificate);
        self.start_session(now, conn, presence, &result);

        if needs_credential {
            // The cluster became effectively PUBLIC while the request was in flight.
            self.request_stun_credential(conn);
        }
    }

    /// Returns a temporary error if the node cannot get a session now.
    fn check_vacancy(&self, source: IpAddr, joining: &Joining) -> Option<Refusal> {
        let is_online = self.clusters[&joining.cluster].members.contains_key(&joining.hello.node_id);

        if is_online && joining.is_early {
            // The node may have abandoned this request while the registry was checking it.
            Some(Refusal::new(Code::RateLimited).detail("the node has just joined on another connection"))
        } else {
            self.check_member_limits(source, is_online).err()
        }
    }

    /// The limits do not apply to a node that is online, since it only replaces its own session.
    fn check_member_limits(&self, source: IpAddr, is_online: bool) -> Result<(), Refusal> {
        if !is_online && self.is_full() {
            return Err(self.full_refusal());
        }
        if !is_online && self.sources.members(source) >= self.limits.members_per_source {
            return Err(Refusal::new(Code::SourceFull));
        }

        Ok(())
    }

    /// Closes the sessions that conflict with a new join. A node can only have one session per
    /// cluster, and the newest connection wins.
    fn close_replaced_sessions(&mut self, now: Instant, joining: &Joining) {
        let Some(cluster) = self.clusters.get(&joining.cluster) else { return };

        let same_node = cluster.members.get(&joining.hello.node_id).copied();
        // The registry has just assigned the name to this node, so any other node still using that
        // name must be disconnected.
        let same_name = cluster.names.holder(&joining.name);
        for old in [same_node, same_name].into_iter().flatten() {
            self.close(now, old, Refusal::new(Code::Replaced));
        }
    }
}

/// The fields of a `hello` message that have been parsed and validated.
struct ValidatedHello {
    cluster: ClusterName,
    name: NodeName,
    capabilities: Vec<Capability>,
}

/// A proof with a valid node signature. The registry verifies the credentials in it.
struct VerifiedProof {
    /// The transcript that the proof covers.
    transcript: Transcript,
    proof: Proof,
}

impl VerifiedProof {
    fn new(transcript: Transcript, proof: Proof) -> Option<Self> {
        let is_valid = transcript.verify(Domain::Node, &PublicKey::from(transcript.node()), &proof.node);
        is_valid.then_some(Self { transcript, proof })
    }
}

/// Checks that the credentials in `hello` do not exceed the size limits and that a visitor has
/// included its certificate.
///
/// A `hello` without any credentials is accepted here, because only the registry knows whether the
/// node is already registered.
fn check_credentials(cluster: &ClusterConfig, hello: &Hello) -> Result<(), Refusal> {
    if hello.secrets.len() > MAX_SECRETS {
        let detail = format!("too many cluster secrets (limit {MAX_SECRETS})");
        return Err(Refusal::new(Code::BadMessage).detail(detail));
    }
    if cluster.home.is_some() && hello.certificate.is_none() {
        return Err(Refusal::new(Code::NotHome));
    }

    hello.pass.as_ref().map_or(Ok(()), check_length)
}

/// Collects the credentials for the registry to verify. Returns `None` if the node has not
/// presented any.
fn admission_proof(joining: &Joining, proof: VerifiedProof) -> Result<Option<AdmissionProof>, Refusal> {
    let VerifiedProof { transcript, proof } = proof;
    let Hello { token, resume, secrets, .. } = &joining.hello;
    if secrets.len() != proof.secrets.len() {
        return Err(
            Refusal::new(Code::BadMessage).detail("expected one proof for each secret listed in `hello`")
        );
    }

    let token = token.zip(proof.admission).map(|(token, signature)| TokenProof { token, signature });
    let secrets = secrets.iter().zip(proof.secrets).map(|(&secret, mac)| SecretProof { secret, mac });
    let secrets: Vec<SecretProof> = secrets.collect();
    if token.is_none() && resume.is_none() && secrets.is_empty() {
        return Ok(None);
    }

    Ok(Some(AdmissionProof { transcript, resume: *resume, token, secrets }))
}

/// Verifies a visitor's membership certificate and returns its expiry time in Unix seconds.
fn check_visitor(joining: &Joining, home: &PublicKey, now_unix_s: u64) -> Result<u64, Refusal> {
    let text = joining.hello.certificate.as_ref().ok_or_else(|| Refusal::new(Code::NotHome))?;
    let certificate = Certificate::verify(text, home, now_unix_s).map_err(|error| {
        let code = match error {
            CertificateError::Expired { .. } | CertificateError::NotYetValid { .. } => {
                Code::CertificateExpired
            }
            _ => Code::BadCertificate,
        };
        Refusal::new(code).detail(error)
    })?;

    let matches_hello = certificate.cluster == joining.cluster
        && certificate.node == joining.hello.node_id
        && certificate.name == joining.name;
    if matches_hello {
        Ok(certificate.not_after_unix_s)
    } else {
        let detail = "the membership certificate was issued for a different cluster, key or name";
        Err(Refusal::new(Code::BadCertificate).detail(detail))
    }
}

/// Returns the certificate to include in `welcome`. The home server issues a new one, while a
/// foreign server returns the one that the visitor presented.
fn welcome_certificate(
    cluster: &Cluster,
    joining: &Joining,
    now_unix_s: u64,
    not_after_unix_s: u64,
) -> Option<CertificateText> {
    if cluster.config.home.is_some() {
        return joining.hello.certificate.as_deref().cloned();
    }

    let certificate = Certificate {
        cluster: joining.cluster.clone(),
        node: joining.hello.node_id,
        name: joining.name.clone(),
        not_before_unix_s: now_unix_s,
        not_after_unix_s,
        capabilities: joining.capabilities.clone(),
    };
    Some(certificate.sign(&cluster.config.key))
}

/// Creates the session state for a node that has completed the handshake.
fn new_presence(
    now: Instant,
    joining: Joining,
    identity: Identity,
    certificate: CertificateText,
) -> Presence {
    let keys = (joining.cluster, joining.hello.node_id, joining.name);
    let certificate = MemberCertificate::new(certificate, joining.capabilities);

    Presence::new(now, joining.presence, keys, identity, certificate)
}
