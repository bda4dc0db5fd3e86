//! Authenticates a server using the cluster secret when its certificate cannot be verified.
//!
//! A node that has a cluster secret but no fingerprint accepts any certificate during the TLS
//! handshake. Before the node reveals anything about itself, both sides then prove that they know
//! the secret, using proofs that are bound to that TLS channel
//! ([`meetpoint_proto::secret::channel`]). This step is skipped if the certificate matches a
//! fingerprint or is signed by a CA that the system trusts.
//!
//! Once a server has proven that it knows the secret, its certificate remains trusted for as long
//! as the node runs. TURN over TLS depends on this, because it has no way to exchange proofs.
//! Remembering the certificate also lets the node reconnect after the secret has been rotated. A
//! server that presents a different certificate has to repeat the proof.

use meetpoint_io::http::HeaderMap;
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::secret::SecretKey;
use meetpoint_proto::secret::channel::{
    ChannelBinding, DIFFERS, EXPORTER_LABEL, MAX_SEEDS, PROOF_HEADER, SEEDS_HEADER,
};
use meetpoint_proto::{ClusterName, ClusterSecret, SeedAddr};
use parking_lot::Mutex;
use rustls::{ClientConnection, ProtocolVersion};

use super::stream::OpenError;
use super::tls::Pins;
use super::url::{MAX_SERVERS, ServerUrl};

/// The secrets' keys, and the servers that have proven one. Shared by all connections of a node.
#[derive(Debug, Default)]
pub(crate) struct SecretTrust {
    pub(super) cluster: Option<ClusterName>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    keys: Vec<SecretKey>,
    proven: Vec<Fingerprint>,
    /// The URLs of the seeds that the most recent proof has named.
    seeds: Vec<String>,
}

/// A channel on which the server still has to prove the secret.
#[derive(Debug)]
pub(crate) struct Unproven {
    /// The TLS channel, as both proofs cover it.
    pub(crate) binding: ChannelBinding,
    /// The server's certificate.
    pub(crate) fingerprint: Fingerprint,
}

impl SecretTrust {
    /// The trust of a node with these secrets.
    pub(crate) fn new(cluster: ClusterName, secrets: &[ClusterSecret]) -> Self {
        let trust = Self { cluster: Some(cluster), state: Mutex::default() };
        trust.set(secrets);
        trust
    }

    /// Other secrets from now on.
    pub(crate) fn set(&self, secrets: &[ClusterSecret]) {
        let Some(cluster) = &self.cluster else { return };
        self.state.lock().keys = secrets.iter().map(|secret| secret.key(cluster)).collect();
    }

    /// The keys to prove, the newest first. Without any, no server is trusted by its secret.
    pub(crate) fn keys(&self) -> Vec<SecretKey> {
        self.state.lock().keys.clone()
    }

    /// Checks the server's response to the proofs of `keys`, and trusts its certificate from now on.
    pub(crate) fn verify(
        &self,
        server: &ServerUrl,
        unproven: &Unproven,
        keys: &[SecretKey],
        answer: &HeaderMap,
    ) -> Result<(), OpenError> {
        let text = |name: &str| answer.get(name).and_then(|value| value.to_str().ok());
        match text(PROOF_HEADER) {
            Some(proof) if unproven.binding.is_answered(proof, keys) => self.remember(unproven.fingerprint),
            Some(_) => return Err(OpenError::SecretDiffers { server: server.clone() }),
            None => return Err(OpenError::SecretUnproven { server: server.clone() }),
        }

        // Even a seed on this machine has to prove the secret using TLS.
        let named = text(SEEDS_HEADER).unwrap_or_default().split(',').take(MAX_SEEDS);
        let seeds = named.filter_map(|seed| seed.trim().parse::<SeedAddr>().ok());
        self.state.lock().seeds = seeds.map(|seed| format!("https://{}:{}", seed.host, seed.port)).collect();
        Ok(())
    }

    /// Returns the seeds that a server has named. It only does so with its first proof, and the node
    /// may not have used that connection.
    pub(crate) fn seeds(&self) -> Vec<String> {
        self.state.lock().seeds.clone()
    }

    /// A server with this certificate has proven the secret.
    fn remember(&self, fingerprint: Fingerprint) {
        let proven = &mut self.state.lock().proven;
        if !proven.contains(&fingerprint) {
            if proven.len() >= MAX_SERVERS {
                proven.remove(0);
            }
            proven.push(fingerprint);
        }
    }

    /// True if a server with this certificate has proven it.
    pub(crate) fn has_proven(&self, fingerprint: Fingerprint) -> bool {
        self.state.lock().proven.contains(&fingerprint)
    }

    /// The certificates of servers that have proven it.
    pub(crate) fn proven(&self) -> Pins {
        self.state.lock().proven.iter().copied().collect()
    }
}

/// Whether the headers of a refusal say that the server has another secret.
pub(crate) fn differs(answer: &HeaderMap) -> bool {
    answer.get(PROOF_HEADER).is_some_and(|proof| proof == DIFFERS)
}

/// Returns the channel binding of a connection, or `None` if it does not use TLS 1.3.
pub(crate) fn channel_binding(tls: &ClientConnection) -> Option<ChannelBinding> {
    if tls.protocol_version() != Some(ProtocolVersion::TLSv1_3) {
        return None;
    }
    let exported = tls.export_keying_material([0; ChannelBinding::LEN], EXPORTER_LABEL, None).ok()?;
    Some(ChannelBinding::from_bytes(exported))
}
