//! The node's side of the join handshake.
//!
//! The node sends `hello`, receives `challenge`, and responds with `proof`, which contains the
//! node's signatures over the handshake transcript. The server replies with `welcome`, which
//! contains its own signature and the node's membership certificate. The node verifies both.
//!
//! To save round trips, the node can [prepare](Handshake::early_join) its messages while the
//! connection is still opening.

use std::net::IpAddr;

use meetpoint_proto::id::{InstanceId, ResumeToken};
use meetpoint_proto::join::{Domain, Transcript};
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{
    CertificateText, Challenge, ClientMessage, EarlyJoin, FrameDigest, Hello, MAX_SECRETS, PROTOCOL_VERSION,
    Proof, REVISION, Refusal, TAKES_PAGES, TAKES_PERMITS, Welcome,
};
use meetpoint_proto::{
    Certificate, ClusterNetwork, ClusterSecret, Code, EffectiveNetwork, NodeId, Nonce, PublicKey,
};
use web_time::{Duration, Instant};

use super::{IDLE_TIMEOUT_RANGE, WelcomeInfo, passes};
use crate::api::UNKNOWN_SERVER_IP;
use crate::env::{Env, ServerClock};

/// The cap applied to a certificate's lifetime when computing timers. Adding an unbounded duration
/// to an `Instant` could overflow.
pub(super) const MAX_CERTIFICATE_LIFETIME_S: u64 = 365 * 24 * 60 * 60;

/// A handshake in progress.
#[derive(Debug)]
pub(super) struct Handshake {
    local: IpAddr,
    server: IpAddr,
    hello: Hello,
    /// The cluster secrets listed in `hello`, in the same order. They are copied because the
    /// application may replace its secrets during the handshake.
    secrets: Vec<ClusterSecret>,
    /// When `hello` was last sent.
    started_at: Instant,
    /// How long the server took to respond to the early join. This is zero if there was none.
    early_round_trip: Duration,
    has_early_proof: bool,
    challenge: Option<ChallengeState>,
}

/// The state kept between receiving `challenge` and receiving `welcome`.
#[derive(Debug)]
struct ChallengeState {
    /// The round-trip time to the server, including its processing time.
    round_trip: Duration,
    transcript: Transcript,
    cluster_key: PublicKey,
    /// The key used to sign `welcome` on a *foreign server* (one that does not hold the cluster
    /// key). This is `None` for the home server, which signs with the cluster key.
    server_key: Option<PublicKey>,
    revision: u16,
    /// Whether the server accepted the early proof.
    is_proven: bool,
}

impl Handshake {
    /// Creates a handshake, with the resume token from an earlier session if there is one.
    pub(super) fn new(env: &mut Env, now: Instant, local: IpAddr, resume: Option<ResumeToken>) -> Self {
        Self {
            local,
            server: UNKNOWN_SERVER_IP,
            hello: build_hello(env, local, resume),
            secrets: offered_secrets(env).to_vec(),
            started_at: now,
            early_round_trip: Duration::ZERO,
            has_early_proof: false,
            challenge: None,
        }
    }

    /// Returns the messages for the request that opens the connection, or `None` if `hello`
    /// contains a credential. Proxies may log request headers.
    ///
    /// The proof is left out if the node has to examine the challenge first. It must compare a
    /// pinned cluster key before it uses a credential, and it must not give a foreign server a MAC
    /// from which a weak cluster secret could be guessed.
    pub(super) fn early_join(
        &mut self,
        env: &Env,
        pinned_key: Option<PublicKey>,
        binding: Option<ChannelBinding>,
    ) -> Option<EarlyJoin> {
        if self.hello.pass.is_some() || self.hello.resume.is_some() {
            return None;
        }

        let proof = match binding {
            Some(binding) if pinned_key.is_none() && self.secrets.is_empty() => {
                Some(self.build_proof(env, &Transcript::for_channel(&self.hello, binding)))
            }
            _ => None,
        };
        self.has_early_proof = proof.is_some();

        Some(EarlyJoin { hello: Box::new(self.hello.clone()), proof })
    }

    /// Sends `hello` on the open connection. This is also done after an early join, because the
    /// server may not have received it.
    pub(super) fn start(&mut self, env: &mut Env, now: Instant, server: IpAddr) {
        self.server = server;
        self.early_round_trip = now.saturating_duration_since(self.started_at);
        self.started_at = now;

        env.send(ClientMessage::Hello(Box::new(self.hello.clone())));
    }

    /// Checks that the server has presented the expected cluster key, then sends the node's proof.
    pub(super) fn handle_challenge(
        &mut self,
        env: &mut Env,
        now: Instant,
        pinned_key: Option<PublicKey>,
        challenge: &Challenge,
    ) -> Result<(), Refusal> {
        let Challenge { cluster_key, server_key, revision, .. } = *challenge;
        if self.challenge.is_some() {
            return Err(Refusal::new(Code::OutOfOrder));
        }
        if pinned_key.is_some_and(|pinned_key| pinned_key != cluster_key) {
            let detail = "the server's cluster key does not match the pinned key";
            let hint = "the server has another cluster key than when this node joined; restore the \
                        server's data, or restart the node if the cluster was recreated on purpose";
            return Err(Refusal { hint: hint.to_owned(), ..Refusal::new(Code::BadSignature).detail(detail) });
        }
        if env.is_page && revision < TAKES_PAGES {
            let hint = "the server is too old to support web pages; upgrade the server".to_owned();
            return Err(Refusal { hint, ..Refusal::new(Code::ProtocolVersion) });
        }
        if env.pass.is_some() && revision < TAKES_PERMITS {
            return Err(passes::unsupported());
        }

        let transcript = Transcript::new(&self.hello, challenge);
        // The challenge for an early join arrives as soon as the connection opens.
        let round_trip = now.saturating_duration_since(self.started_at).max(self.early_round_trip);
        let is_proven = self.has_early_proof && challenge.proven;
        let proof = if server_key.is_some() {
            if pinned_key.is_none() || self.hello.certificate.is_none() {
                let detail = "this node has no membership certificate; join the cluster's home server first";
                return Err(Refusal::new(Code::BadSignature).detail(detail));
            }

            // A foreign server only needs the certificate and the node's signature. It must not
            // receive proofs of the join token or the cluster secrets.
            let node = transcript.sign(Domain::Node, &env.config.key);
            Some(Proof { node, admission: None, secrets: Vec::new() })
        } else if is_proven {
            None
        } else {
            Some(self.build_proof(env, &transcript))
        };

        self.challenge =
            Some(ChallengeState { round_trip, transcript, cluster_key, server_key, revision, is_proven });
        if let Some(proof) = proof {
            env.send(ClientMessage::Proof(proof));
        }
        Ok(())
    }

    /// Builds a proof that covers every credential listed in `hello`.
    fn build_proof(&self, env: &Env, transcript: &Transcript) -> Proof {
        let config = &env.config;
        let admission = config.token.as_ref();
        let mac = |secret: &ClusterSecret| transcript.mac(&secret.key(&config.cluster));
        Proof {
            node: transcript.sign(Domain::Node, &config.key),
            admission: admission.map(|token| transcript.sign(Domain::Admission, &token.signing_key())),
            secrets: self.secrets.iter().map(mac).collect(),
        }
    }

    /// Returns whether the node is joining a foreign server rather than its home server.
    pub(super) fn is_visitor(&self) -> bool {
        self.challenge.as_ref().is_some_and(|challenged| challenged.server_key.is_some())
    }

    /// Verifies a `welcome` message and returns its contents together with the idle timeout.
    pub(super) fn verify_welcome(
        &self,
        env: &Env,
        now: Instant,
        welcome: Welcome,
    ) -> Result<(WelcomeInfo, Duration), Refusal> {
        let Some(ChallengeState { round_trip, transcript, cluster_key, server_key, revision, is_proven }) =
            &self.challenge
        else {
            return Err(Refusal::new(Code::OutOfOrder));
        };

        let signer = server_key.as_ref().unwrap_or(cluster_key);
        if !transcript.verify(Domain::Welcome, signer, &welcome.signature) {
            let detail = "the server's welcome message has an invalid signature";
            return Err(Refusal::new(Code::BadSignature).detail(detail));
        }

        let clock = ServerClock { at: now, unix_ms: welcome.now_unix_ms };
        let certificate = verify_own_certificate(env, cluster_key, &welcome.certificate, clock.unix_s(now))?;

        let config = &env.config;
        if config.expect.is_some_and(|expect| expect != welcome.kind) {
            return Err(Refusal::new(Code::ClusterTypeMismatch).detail(welcome.kind));
        }
        if welcome.kind == ClusterNetwork::Private && welcome.effective == EffectiveNetwork::Public {
            let detail = "the cluster is PRIVATE, but the server is operating it as PUBLIC";
            return Err(Refusal::new(Code::ClusterTypeMismatch).detail(detail));
        }

        // A page's challenge does not wait for `hello`, so `welcome` is the server's first
        // response.
        let round_trip = if env.is_page {
            now.saturating_duration_since(self.started_at + *round_trip)
        } else {
            *round_trip
        };

        let may_use_stun = welcome.effective == EffectiveNetwork::Public && !env.is_private_only();
        let idle_timeout = Duration::from_millis(u64::from(welcome.idle_timeout_ms));
        let lifetime_s =
            certificate.not_after_unix_s.saturating_sub(clock.unix_s(now)).min(MAX_CERTIFICATE_LIFETIME_S);
        let membership = WelcomeInfo {
            lifetime: Duration::from_secs(lifetime_s),
            kind: welcome.kind,
            effective: welcome.effective,
            cluster_key: *cluster_key,
            clock,
            local: self.local,
            server: self.server,
            round_trip: Some(round_trip),
            observed: welcome.observed.ip().to_canonical(),
            stun: if may_use_stun { welcome.stun } else { None },
            certificate: welcome.certificate,
            revoked: welcome.revoked,
            hint: welcome.hint,
            revision: *revision,
            leases: welcome.leases,
            leaderless: welcome.leaderless,
            has_rules: welcome.has_rules,
            is_rejoin: false,
            is_early: *is_proven,
        };

        Ok((membership, idle_timeout.clamp(IDLE_TIMEOUT_RANGE.0, IDLE_TIMEOUT_RANGE.1)))
    }
}

/// Returns the configured cluster secrets, up to the number that fits in `hello`.
fn offered_secrets(env: &Env) -> &[ClusterSecret] {
    let secrets = &env.config.secrets;
    &secrets[..secrets.len().min(MAX_SECRETS)]
}

/// Verifies a membership certificate and checks that it was issued to this node.
pub(super) fn verify_own_certificate(
    env: &Env,
    cluster_key: &PublicKey,
    text: &CertificateText,
    now_unix_s: u64,
) -> Result<Certificate, Refusal> {
    let certificate = Certificate::verify(text, cluster_key, now_unix_s)
        .map_err(|error| Refusal::new(Code::BadSignature).detail(error))?;

    let config = &env.config;
    let is_for_this_node = certificate.cluster == config.cluster
        && (certificate.name == config.name || config.renamable || env.pass.is_some())
        && certificate.node == NodeId::from(&config.key);
    if is_for_this_node {
        Ok(certificate)
    } else {
        let detail = "the membership certificate was not issued to this node";
        Err(Refusal::new(Code::BadSignature).detail(detail))
    }
}

fn first_half(nonce: &[u8; Nonce::LEN]) -> &[u8; InstanceId::LEN] {
    nonce.split_first_chunk().map_or(&[0; InstanceId::LEN], |(half, _)| half)
}

/// Builds a `hello` message with a fresh nonce.
fn build_hello(env: &mut Env, local_ip: IpAddr, resume: Option<ResumeToken>) -> Hello {
    let random: [u8; Nonce::LEN] = env.random();
    let nonce = Nonce::from_bytes(random);

    // The process's instance ID is derived from its first nonce.
    let instance = *env.instance.get_or_insert_with(|| InstanceId::from_bytes(*first_half(&random)));

    let config = &env.config;
    // Only the home server can enforce access rules and validate passes (JWTs). If either is in
    // use, omit the certificate so that all other servers reject the node.
    let membership = if env.needs_home() { None } else { config.membership.as_ref() };

    Hello {
        protocol: PROTOCOL_VERSION,
        cluster: config.cluster.to_string(),
        name: config.name.to_string(),
        node_id: NodeId::from(&config.key),
        nonce,
        token: config.token.as_ref().map(meetpoint_proto::JoinToken::id),
        declared: config.declared,
        node_addr: config.node_addr,
        local_ip,
        expect: config.expect,
        ephemeral: config.ephemeral,
        version: config.version.clone(),
        secrets: offered_secrets(env).iter().map(|secret| secret.id(&config.cluster)).collect(),
        resume: if env.pass.is_some() { None } else { resume },
        certificate: membership.map(|membership| Box::new(membership.certificate.clone())),
        profile: config.profile.clone(),
        revision: REVISION,
        instance: Some(instance),
        renamable: config.renamable || env.pass.is_some(),
        pass: env.pass.clone(),
        page: env.is_page,
        digest: FrameDigest::default(),
    }
}
