//! Builds, signs and verifies the transcript of a join handshake.
//!
//! The *transcript* is the data that both sides sign. It covers the `hello` and `challenge`
//! messages, including both nonces and all keys. Each kind of signature uses a separate [`Domain`],
//! so a signature cannot be reused for another purpose.
//!
//! The transcript has two formats. The protocol revisions ([`REVISION`]) in the two messages
//! determine which one is used:
//!
//! * If both sides support revision 1 or later, the transcript covers the exact bytes of both
//!   frames, including any fields that the receiver does not recognize. Tampering with such a field
//!   in transit invalidates the signatures.
//! * Otherwise, the transcript covers only the fields that exist in revision 0. Revision 0
//!   implementations reserialize the parsed `hello`, which drops all unknown fields, so newer
//!   implementations must leave those fields out too.
//!
//! An attacker can force the older format by stripping the revision from both messages. Both sides
//! then ignore the unsigned fields from later revisions.
//!
//! A node that sends its proof before it has received a challenge signs a separate
//! [channel transcript](Transcript::for_channel).

use ed25519_dalek::{Signer, SigningKey};
use hmac::Mac as _;

use crate::id::{Mac, NodeId, PublicKey, Signature, TokenId};
use crate::secret::SecretKey;
use crate::secret::channel::ChannelBinding;
#[cfg(doc)]
use crate::wire::REVISION;
use crate::wire::{Challenge, Hello};

/// The purpose of a signature over the transcript, used for domain separation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Domain {
    /// Proves that the node holds the private key for its ID.
    Node,
    /// Proves that the node holds the join token.
    Admission,
    /// Proves that the node knows a cluster secret.
    Secret,
    /// Proves that the server has accepted this particular join. The home server signs with the
    /// cluster key, and a foreign server signs with its own key.
    Welcome,
}

/// The format of a transcript.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    /// Covers the fields of `hello` and `challenge` that exist in revision 0.
    Fields,
    /// Covers the digests of both frames.
    Frames,
    /// Covers the digest of `hello` and the TLS channel binding.
    Channel,
}

impl Domain {
    /// Returns the prefix that separates signatures in this domain from all others.
    const fn tag(self, format: Format) -> &'static [u8] {
        match (format, self) {
            (Format::Fields, Self::Node) => b"meetpoint/v1/join/node",
            (Format::Fields, Self::Admission) => b"meetpoint/v1/join/admission",
            (Format::Fields, Self::Secret) => b"meetpoint/v1/join/secret",
            (Format::Fields, Self::Welcome) => b"meetpoint/v1/join/welcome",
            (Format::Frames, Self::Node) => b"meetpoint/v1/join/frames/node",
            (Format::Frames, Self::Admission) => b"meetpoint/v1/join/frames/admission",
            (Format::Frames, Self::Secret) => b"meetpoint/v1/join/frames/secret",
            (Format::Frames, Self::Welcome) => b"meetpoint/v1/join/frames/welcome",
            (Format::Channel, Self::Node) => b"meetpoint/v1/join/channel/node",
            (Format::Channel, Self::Admission) => b"meetpoint/v1/join/channel/admission",
            (Format::Channel, Self::Secret) => b"meetpoint/v1/join/channel/secret",
            (Format::Channel, Self::Welcome) => b"meetpoint/v1/join/channel/welcome",
        }
    }
}

/// The transcript of a join handshake, which the node and the server compute independently.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transcript {
    format: Format,
    body: Vec<u8>,
    node: NodeId,
    token: Option<TokenId>,
}

impl Transcript {
    /// Builds the transcript. Each side must pass its own message exactly as it was sent, and the
    /// other side's message exactly as it was received.
    #[must_use]
    pub fn new(hello: &Hello, challenge: &Challenge) -> Self {
        let (format, body) = if hello.revision.min(challenge.revision) == 0 {
            (Format::Fields, encode_revision_0(hello, challenge))
        } else {
            let mut body = Vec::with_capacity(80);
            field(&mut body, &hello.frame_digest());
            field(&mut body, &challenge.frame_digest());
            (Format::Frames, body)
        };

        Self { format, body, node: hello.node_id, token: hello.token }
    }

    /// Builds the transcript for the proof in an [`EarlyJoin`](crate::wire::EarlyJoin).
    ///
    /// The channel binding takes the place of the challenge. It depends on the server's random TLS
    /// key share, so the proof is only valid on the connection for which it was made.
    #[must_use]
    pub fn for_channel(hello: &Hello, binding: ChannelBinding) -> Self {
        let mut body = Vec::with_capacity(80);
        field(&mut body, &hello.frame_digest());
        field(&mut body, &binding.to_bytes());

        Self { format: Format::Channel, body, node: hello.node_id, token: hello.token }
    }

    /// Returns the ID of the joining node.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the ID of the join token that the node wants to use, if any.
    #[must_use]
    pub fn token(&self) -> Option<TokenId> {
        self.token
    }

    /// Signs the transcript in the given domain.
    #[must_use]
    pub fn sign(&self, domain: Domain, key: &SigningKey) -> Signature {
        Signature::from_bytes(key.sign(&self.message(domain)).to_bytes())
    }

    /// Verifies a signature in the given domain. Malleable signatures and small-order keys are
    /// rejected.
    #[must_use]
    pub fn verify(&self, domain: Domain, key: &PublicKey, signature: &Signature) -> bool {
        verify_strict(key, &self.message(domain), signature)
    }

    /// Computes a MAC over the transcript, which proves that the node knows a cluster secret.
    #[must_use]
    pub fn mac(&self, key: &SecretKey) -> Mac {
        let digest = key.hmac(&self.message(Domain::Secret)).finalize().into_bytes();
        Mac::from_bytes(digest.into())
    }

    /// Verifies a MAC from [`Self::mac`] in constant time.
    #[must_use]
    pub fn verify_mac(&self, key: &SecretKey, mac: &Mac) -> bool {
        key.hmac(&self.message(Domain::Secret)).verify_slice(mac.as_bytes()).is_ok()
    }

    /// Returns the bytes to sign: the domain tag followed by the body.
    fn message(&self, domain: Domain) -> Vec<u8> {
        let mut message = Vec::with_capacity(self.body.len() + 64);
        field(&mut message, domain.tag(self.format));
        message.extend_from_slice(&self.body);
        message
    }
}

/// Encodes the body of a transcript in the format of revision 0.
fn encode_revision_0(hello: &Hello, challenge: &Challenge) -> Vec<u8> {
    let mut body = Vec::with_capacity(512);
    field(&mut body, hello.node_id.as_bytes());
    field(&mut body, challenge.cluster_key.as_bytes());
    field(&mut body, hello.nonce.as_bytes());
    field(&mut body, challenge.nonce.as_bytes());

    // Both sides serialize the same struct with the same library, so the result does not depend on
    // the whitespace in the frame. Every field that was added after revision 0 must be cleared
    // here. Servers must also ignore such fields in a revision 0 `hello`, because they are not
    // signed.
    let known_fields =
        Hello { revision: 0, instance: None, renamable: false, pass: None, page: false, ..hello.clone() };
    field(&mut body, &serde_json::to_vec(&known_fields).unwrap_or_default());

    if let Some(server_key) = &challenge.server_key {
        field(&mut body, server_key.as_bytes());
    }
    body
}

/// Appends a field with a length prefix, so that different lists of fields never have the same
/// encoding.
pub(crate) fn field(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend_from_slice(&(bytes.len() as u64).to_be_bytes());
    out.extend_from_slice(bytes);
}

/// Verifies an Ed25519 signature in strict mode, which prevents signature malleability attacks.
pub(crate) fn verify_strict(key: &PublicKey, message: &[u8], signature: &Signature) -> bool {
    let signature = ed25519_dalek::Signature::from_bytes(signature.as_bytes());
    key.key().is_ok_and(|key| key.verify_strict(message, &signature).is_ok())
}

impl From<NodeId> for PublicKey {
    fn from(node: NodeId) -> Self {
        Self::from_bytes(*node.as_bytes())
    }
}
