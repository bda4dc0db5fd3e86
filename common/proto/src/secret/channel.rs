//! Proves a cluster secret over a TLS channel whose certificate nobody has verified.
//!
//! TLS derives 32 bytes from the keys of each channel that only its two ends can know (`tls-exporter`, RFC 9266). Each side sends
//! an HMAC of them under the cluster secret: the node in a header of its request for the control channel, the server in the same
//! header of its answer. Somebody between them has one channel to the node and another one to the server, so a proof passed on from
//! one channel does not fit the other.
//!
//! * Each direction has a label of its own, so a proof can't be sent back to the side that made it.
//! * The HMAC's key is derived from the secret and the cluster's name, so both sides also mean the same cluster. Neither name
//!   nor key of the node is sent before the server has proven itself.
//! * The server answers only a valid proof, so a stranger learns nothing from it. A node shows its proof to any server that it
//!   connects to. An impostor that answers in place of the server can then test guesses of the secret without asking anybody. That
//!   is of no use against 256 random bits, but it is against a secret that a person has thought up.
//!
//! Only TLS 1.3 is accepted: in older versions two channels can have the same keys.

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
