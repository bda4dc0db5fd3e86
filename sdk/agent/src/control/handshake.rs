//! The join handshake from hello to welcome: the node's proofs, and its checks of the server's.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::id::{InstanceId, ResumeToken};
use meetpoint_proto::join::{Domain, Transcript};
use meetpoint_proto::wire::{
    CertificateText, Challenge, ClientMessage, FrameDigest, Hello, MAX_SECRETS, PROTOCOL_VERSION, Proof,
    REVISION, Refusal, TAKES_PERMITS, Welcome,
};
use meetpoint_proto::{
    Certificate, ClusterNetwork, ClusterSecret, Code, EffectiveNetwork, NodeId, Nonce, PublicKey,
};

use super::{IDLE_TIMEOUT_RANGE, Welcomed, passes};
use crate::env::{Env, ServerClock};

/// A certificate that is valid for longer counts as valid for a year, because adding an unbounded duration to an `Instant` overflows.
pub(super) const MAX_CERTIFICATE_LIFETIME_S: u64 = 365 * 24 * 60 * 60;

#[derive(Debug)]
pub(super) struct Handshake {
    local: IpAddr,
    server: IpAddr,
    hello: Hello,
    /// The secrets that hello names, in its order: the application may give others meanwhile.
    secrets: Vec<ClusterSecret>,
    opened: Instant,
    challenge: Option<Challenged>,
}

#[derive(Debug)]
struct Challenged {
    /// The round trip to the server, and the time that it took to answer.
    round_trip: Duration,
    transcript: Transcript,
    cluster_key: PublicKey,
    /// The key that signs the welcome, if the server is not the cluster's home.
    server_key: Option<PublicKey>,
    revision: u16,
}

impl Handshake {
    /// Sends hello, with the resume token of an earlier presence if there is one.
    pub(super) fn open(
        env: &mut Env,
        now: Instant,
        local: IpAddr,
        server: IpAddr,
        resume: Option<ResumeToken>,
    ) -> Self {
        let hello = hello(env, local, resume);
        env.send(ClientMessage::Hello(Box::new(hello.clone())));
        let secrets = secrets(env).to_vec();
        Self { local, server, hello, secrets, opened: now, challenge: None }
    }

    /// Proves the node, to a server that shows the right cluster key.
    pub(super) fn challenged(
        &mut self,
        env: &mut Env,
        now: Instant,
        pinned: Option<PublicKey>,
        challenge: &Challenge,
    ) -> Result<(), Refusal> {
        let Challenge { cluster_key, server_key, revision, .. } = *challenge;
        if self.challenge.is_some() {
            return Err(Refusal::new(Code::OutOfOrder));
        }
        if pinned.is_some_and(|pinned| pinned != cluster_key) {
            let detail = "the server presented a different cluster key than before";
            return Err(Refusal::new(Code::BadSignature).detail(detail));
        }
        if env.pass.is_some() && revision < TAKES_PERMITS {
            return Err(passes::unsupported());
        }
        let transcript = Transcript::new(&self.hello, challenge);
        let round_trip = now.saturating_duration_since(self.opened);
        let proof = if server_key.is_some() {
            if pinned.is_none() || self.hello.certificate.is_none() {
                let detail =
                    "the server is not the cluster's home server, and the node has no membership certificate";
                return Err(Refusal::new(Code::BadSignature).detail(detail));
            }
            // A visitor shows its certificate and its key, and no right to become a member.
            let node = transcript.sign(Domain::Node, &env.config.key);
            Proof { node, admission: None, secrets: Vec::new() }
        } else {
            self.prove(env, &transcript)
        };
        self.challenge = Some(Challenged { round_trip, transcript, cluster_key, server_key, revision });
        env.send(ClientMessage::Proof(proof));
        Ok(())
    }

    /// The proofs for all credentials that the hello has announced.
    fn prove(&self, env: &Env, transcript: &Transcript) -> Proof {
        let config = &env.config;
        let admission = config.token.as_ref();
        let mac = |secret: &ClusterSecret| transcript.mac(&secret.key(&config.cluster));
        Proof {
            node: transcript.sign(Domain::Node, &config.key),
            admission: admission.map(|token| transcript.sign(Domain::Admission, &token.signing_key())),
            secrets: self.secrets.iter().map(mac).collect(),
        }
    }

    /// The server is not the cluster's home.
    pub(super) fn is_visitor(&self) -> bool {
        self.challenge.as_ref().is_some_and(|challenged| challenged.server_key.is_some())
    }

    pub(super) fn welcomed(
        &self,
        env: &Env,
        now: Instant,
        welcome: Welcome,
    ) -> Result<(Welcomed, Duration), Refusal> {
        let Some(Challenged { round_trip, transcript, cluster_key, server_key, revision }) = &self.challenge
        else {
            return Err(Refusal::new(Code::OutOfOrder));
        };
        let signer = server_key.as_ref().unwrap_or(cluster_key);
        if !transcript.verify(Domain::Welcome, signer, &welcome.signature) {
            let detail = "the server's welcome message is not signed by the cluster key";
            return Err(Refusal::new(Code::BadSignature).detail(detail));
        }
        let clock = ServerClock { at: now, unix_ms: welcome.now_unix_ms };
        let certificate = own_certificate(env, cluster_key, &welcome.certificate, clock.unix_s(now))?;
        let config = &env.config;
        if config.expect.is_some_and(|expect| expect != welcome.kind) {
            return Err(Refusal::new(Code::ClusterTypeMismatch).detail(welcome.kind));
        }
        if welcome.kind == ClusterNetwork::Private && welcome.effective == EffectiveNetwork::Public {
            let detail = "the server reported that a PRIVATE cluster is effectively PUBLIC";
            return Err(Refusal::new(Code::ClusterTypeMismatch).detail(detail));
        }
        let is_public = welcome.effective == EffectiveNetwork::Public;
        let idle = Duration::from_millis(u64::from(welcome.idle_timeout_ms));
        let lifetime_s =
            certificate.not_after_unix_s.saturating_sub(clock.unix_s(now)).min(MAX_CERTIFICATE_LIFETIME_S);
        let membership = Welcomed {
            lifetime: Duration::from_secs(lifetime_s),
            kind: welcome.kind,
            effective: welcome.effective,
            cluster_key: *cluster_key,
            clock,
            local: self.local,
            server: self.server,
            round_trip: Some(*round_trip),
            observed: welcome.observed.ip().to_canonical(),
            stun: welcome.stun.filter(|_| is_public && !env.is_private_only()),
            certificate: welcome.certificate,
            revoked: welcome.revoked,
            hint: welcome.hint,
            revision: *revision,
            leases: welcome.leases,
            leaderless: welcome.leaderless,
            has_rules: welcome.has_rules,
            again: false,
        };
        Ok((membership, idle.clamp(IDLE_TIMEOUT_RANGE.0, IDLE_TIMEOUT_RANGE.1)))
    }
}

fn secrets(env: &Env) -> &[ClusterSecret] {
    let secrets = &env.config.secrets;
    &secrets[..secrets.len().min(MAX_SECRETS)]
}

/// The certificate, if it is this node's.
pub(super) fn own_certificate(
    env: &Env,
    cluster_key: &PublicKey,
    text: &CertificateText,
    now_unix_s: u64,
) -> Result<Certificate, Refusal> {
    let certificate = Certificate::verify(text, cluster_key, now_unix_s)
        .map_err(|error| Refusal::new(Code::BadSignature).detail(error))?;
    let config = &env.config;
    let is_own = certificate.cluster == config.cluster
        && (certificate.name == config.name || config.renamable || env.pass.is_some())
        && certificate.node == NodeId::from(&config.key);
    if is_own {
        Ok(certificate)
    } else {
        let detail = "the membership certificate was not issued for this node";
        Err(Refusal::new(Code::BadSignature).detail(detail))
    }
}

fn first_half(nonce: &[u8; Nonce::LEN]) -> &[u8; InstanceId::LEN] {
    nonce.split_first_chunk().map_or(&[0; InstanceId::LEN], |(half, _)| half)
}

fn hello(env: &mut Env, local_ip: IpAddr, resume: Option<ResumeToken>) -> Hello {
    let random: [u8; Nonce::LEN] = env.random();
    let nonce = Nonce::from_bytes(random);
    // The first nonce also names the process.
    let instance = *env.instance.get_or_insert_with(|| InstanceId::from_bytes(*first_half(&random)));
    let config = &env.config;
    let membership = config.membership.as_ref().filter(|_| !env.needs_home());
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
        secrets: secrets(env).iter().map(|secret| secret.id(&config.cluster)).collect(),
        resume: resume.filter(|_| env.pass.is_none()),
        certificate: membership.map(|membership| Box::new(membership.certificate.clone())),
        profile: config.profile.clone(),
        revision: REVISION,
        instance: Some(instance),
        renamable: config.renamable || env.pass.is_some(),
        pass: env.pass.clone(),
        digest: FrameDigest::default(),
    }
}
