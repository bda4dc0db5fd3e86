//! Mutual authentication with a cluster secret, over a TLS connection with an unverified
//! certificate.
//!
//! TLS can export 32 bytes of keying material that are known only to the two ends of a connection
//! (`tls-exporter`, RFC 9266). Each side proves that it knows the cluster secret by sending an HMAC
//! of these bytes. The node puts its proof in a header of the request that opens the control
//! channel, and the server uses the same header in its response. A man-in-the-middle has separate
//! TLS connections to the node and the server, so a proof forwarded from one connection is invalid
//! on the other.
//!
//! * Each direction uses a different label, so a proof cannot be reflected back to its sender.
//! * The HMAC key is derived from both the secret and the cluster name, which ensures that both
//!   sides agree on the cluster. The node does not reveal its name or public key until the server
//!   has been authenticated.
//! * The server sends its proof only after verifying the node's, so an unauthenticated client
//!   learns nothing about the secret.
//! * A node sends its proof to any server that it connects to, so an attacker who impersonates the
//!   server can run an offline guessing attack on the secret. Such an attack is infeasible against
//!   256 random bits, but can succeed against a human-chosen passphrase.
//!
//! Only TLS 1.3 is accepted, because older versions allow two connections to have the same keys.

use super::SecretKey;
use crate::id::Mac;
use crate::join::field;
use crate::wire::MAX_SECRETS;

/// The header that carries the proofs of both sides.
pub const PROOF_HEADER: &str = "meetpoint-secret-proof";
/// The header by which a server that has proven the secret names the seeds of the cluster: `name@host:port`, with commas between
/// them.
pub const SEEDS_HEADER: &str = "meetpoint-seeds";
/// Seeds in that header.
pub const MAX_SEEDS: usize = 16;
/// The header's value in the answer of a server that knows none of the node's secrets.
pub const DIFFERS: &str = "differs";
/// The label of the exported bytes (RFC 9266, section 4). Their context is empty.
pub const EXPORTER_LABEL: &[u8] = b"EXPORTER-Channel-Binding";

/// The bytes that TLS exports for one channel (RFC 9266).
#[derive(Clone, Copy)]
pub struct ChannelBinding([u8; Self::LEN]);

/// The side that proves the secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// The node, in its request.
    Node,
    /// The server, in its answer.
    Server,
}

impl Side {
    const fn label(self) -> &'static [u8] {
        match self {
            Self::Node => b"meetpoint/v1/channel/node",
            Self::Server => b"meetpoint/v1/channel/server",
        }
    }
}

impl ChannelBinding {
    /// The binding's length in bytes.
    pub const LEN: usize = 32;

    /// From the bytes that TLS exports.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; Self::LEN]) -> Self {
        Self(bytes)
    }

    /// The exported bytes, for a server that passes a client on after it has ended the client's TLS.
    #[must_use]
    pub const fn to_bytes(self) -> [u8; Self::LEN] {
        self.0
    }

    /// The proof of one side under one secret.
    #[must_use]
    pub fn prove(&self, side: Side, key: &SecretKey) -> Mac {
        let digest = hmac::Mac::finalize(key.hmac(&self.message(side))).into_bytes();
        Mac::from_bytes(digest.into())
    }

    /// The header of a node that has these secrets.
    #[must_use]
    pub fn request(&self, keys: &[SecretKey]) -> String {
        let proofs: Vec<String> =
            keys.iter().take(MAX_SECRETS).map(|key| self.prove(Side::Node, key).to_string()).collect();
        proofs.join(",")
    }

    /// The server's proof, under the first of its secrets that the node's header proves; `None` if it proves none of them.
    #[must_use]
    pub fn answer<'a>(&self, request: &str, keys: impl IntoIterator<Item = &'a SecretKey>) -> Option<Mac> {
        let proofs: Vec<Mac> =
            request.split(',').take(MAX_SECRETS).filter_map(|proof| proof.trim().parse().ok()).collect();
        let is_proven = |key: &&SecretKey| proofs.iter().any(|proof| self.verify(Side::Node, key, proof));
        keys.into_iter().find(is_proven).map(|key| self.prove(Side::Server, key))
    }

    /// True if the server's header proves one of the node's secrets.
    #[must_use]
    pub fn is_answered(&self, answer: &str, keys: &[SecretKey]) -> bool {
        let proof = answer.trim().parse::<Mac>();
        proof.is_ok_and(|proof| keys.iter().any(|key| self.verify(Side::Server, key, &proof)))
    }

    /// Verifies one side's proof in constant time.
    fn verify(&self, side: Side, key: &SecretKey, proof: &Mac) -> bool {
        hmac::Mac::verify_slice(key.hmac(&self.message(side)), proof.as_bytes()).is_ok()
    }

    fn message(&self, side: Side) -> Vec<u8> {
        let mut message = Vec::with_capacity(80);
        field(&mut message, side.label());
        field(&mut message, &self.0);
        message
    }
}

impl std::fmt::Debug for ChannelBinding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ChannelBinding(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClusterSecret;

    fn key(secret: u8, cluster: &str) -> SecretKey {
        ClusterSecret::from_bytes([secret; 32]).key(&cluster.parse().unwrap())
    }

    #[test]
    fn both_sides_need_one_secret_in_common_and_one_channel() {
        let channel = ChannelBinding::from_bytes([1; 32]);
        let other = ChannelBinding::from_bytes([2; 32]);
        let (old, new) = ([key(1, "default")], [key(2, "default")]);
        let both = [key(2, "default"), key(1, "default")];
        let cases: [(&[SecretKey], &[SecretKey], ChannelBinding, bool); 6] = [
            (&old, &old, channel, true),
            (&both, &old, channel, true),
            (&old, &both, channel, true),
            (&old, &new, channel, false),
            (&old, &[key(1, "other")], channel, false),
            // Somebody in between has two channels.
            (&old, &old, other, false),
        ];
        for (number, (node, server, seen_by_server, expect)) in cases.into_iter().enumerate() {
            let answer = seen_by_server.answer(&channel.request(node), server);
            assert_eq!(answer.is_some(), expect, "{number}");
            let is_answered = answer.is_some_and(|proof| channel.is_answered(&proof.to_string(), node));
            assert_eq!(is_answered, expect, "{number}");
        }
        // The node's own header does not prove the server.
        assert!(!channel.is_answered(&channel.request(&old), &old));
        for hostile in ["", ",", "differs", "é", &"a,".repeat(10_000)] {
            assert_eq!(channel.answer(hostile, &old), None);
            assert!(!channel.is_answered(hostile, &old));
        }
    }
}
