//! Trust in a server whose certificate nobody vouches for: it has the cluster secret.
//!
//! A node with a cluster secret and no fingerprint opens TLS to any certificate. Node and server then prove the secret to each
//! other over that very channel ([`meetpoint_proto::secret::channel`]), before the node says anything of itself. A server that
//! a fingerprint or the machine's roots vouch for is not asked.
//!
//! The certificate of a server that has proven the secret is trusted as long as the node runs: for TURN over TLS, where there is no
//! such proof, and so that a member can come back when its secret has been replaced meanwhile. A server that comes back with
//! another certificate proves the secret again.

use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::secret::SecretKey;
use meetpoint_proto::secret::channel::{ChannelBinding, EXPORTER_LABEL};
use meetpoint_proto::{ClusterName, ClusterSecret};
use parking_lot::Mutex;
use rustls::{ClientConnection, ProtocolVersion};

use super::tls::Pins;
use super::url::MAX_SERVERS;

/// The secrets' keys, and the servers that have proven one. Shared by all connections of a node.
#[derive(Debug, Default)]
pub(crate) struct SecretTrust {
    cluster: Option<ClusterName>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    keys: Vec<SecretKey>,
    proven: Vec<Fingerprint>,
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

    /// A server with this certificate has proven the secret.
    pub(crate) fn remember(&self, fingerprint: Fingerprint) {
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

/// The channel on which the server has to prove the secret; `None` if the channel is not of TLS 1.3.
pub(crate) fn unproven(tls: &ClientConnection, fingerprint: Fingerprint) -> Option<Unproven> {
    if tls.protocol_version() != Some(ProtocolVersion::TLSv1_3) {
        return None;
    }
    let exported = tls.export_keying_material([0; ChannelBinding::LEN], EXPORTER_LABEL, None).ok()?;
    Some(Unproven { binding: ChannelBinding::from_bytes(exported), fingerprint })
}
