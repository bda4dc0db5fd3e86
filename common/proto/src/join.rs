//! The transcript that is signed when a node joins.
//!
//! One transcript binds hello and challenge, and with them both nonces and all keys. Each signature over it has a domain
//! of its own, so that none can stand for another.
//!
//! The transcript has two forms, and hello and challenge tell which one counts ([`REVISION`]):
//!
//! * Between sides of revision 1 or later it covers both frames byte by byte, with members that the receiver does not
//!   know. If one is changed on its way the signatures fail, although the receiver does not understand it.
//! * A side of revision 0 writes the hello anew from the members that it knows. So a node signs for such a server only
//!   what that server knows, and a hello without a revision is covered as far as this side has understood it.
//!
//! If an attacker strips both revisions in transit, both sides use the second form, and fields of later
//! revisions have no effect.

use ed25519_dalek::{Signer, SigningKey};
use hmac::Mac as _;

use crate::id::{Mac, NodeId, PublicKey, Signature, TokenId};
use crate::secret::SecretKey;
#[cfg(doc)]
use crate::wire::REVISION;
use crate::wire::{Challenge, Hello};

/// The meaning of a signature over the transcript.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Domain {
    /// The node holds the key of its id.
    Node,
    /// The node holds the join token.
    Admission,
    /// The node holds a cluster secret.
    Secret,
    /// The server holds the cluster's key, or its own, and has admitted this very join.
    Welcome,
}

/// The content of a transcript.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    /// The members of hello and challenge that revision 0 has.
    Members,
    /// Both frames.
    Frames,
}

impl Domain {
    const fn tag(self, form: Form) -> &'static [u8] {
        match (form, self) {
            (Form::Members, Self::Node) => b"meetpoint/v1/join/node",
            (Form::Members, Self::Admission) => b"meetpoint/v1/join/admission",
            (Form::Members, Self::Secret) => b"meetpoint/v1/join/secret",
            (Form::Members, Self::Welcome) => b"meetpoint/v1/join/welcome",
            (Form::Frames, Self::Node) => b"meetpoint/v1/join/frames/node",
            (Form::Frames, Self::Admission) => b"meetpoint/v1/join/frames/admission",
            (Form::Frames, Self::Secret) => b"meetpoint/v1/join/frames/secret",
            (Form::Frames, Self::Welcome) => b"meetpoint/v1/join/frames/welcome",
        }
    }
}

/// The facts of one join, as both sides see them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transcript {
    form: Form,
    body: Vec<u8>,
    node: NodeId,
    token: Option<TokenId>,
}

impl Transcript {
    /// Builds the transcript. Each side passes its own message as it was sent, and the other side's as it was
    /// received.
    #[must_use]
    pub fn new(hello: &Hello, challenge: &Challenge) -> Self {
        let (form, body) = if hello.revision.min(challenge.revision) == 0 {
            (Form::Members, members(hello, challenge))
        } else {
            let mut body = Vec::with_capacity(80);
            field(&mut body, &hello.frame_digest());
            field(&mut body, &challenge.frame_digest());
            (Form::Frames, body)
        };
        Self { form, body, node: hello.node_id, token: hello.token }
    }

    /// The node whose join this is.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// The token that the node means to use.
    #[must_use]
    pub fn token(&self) -> Option<TokenId> {
        self.token
    }

    /// Signs for one domain.
    #[must_use]
    pub fn sign(&self, domain: Domain, key: &SigningKey) -> Signature {
        Signature::from_bytes(key.sign(&self.message(domain)).to_bytes())
    }

    /// Verifies strictly (no malleable signatures, no small-order keys).
    #[must_use]
    pub fn verify(&self, domain: Domain, key: &PublicKey, signature: &Signature) -> bool {
        verify_strict(key, &self.message(domain), signature)
    }

    /// Proves that the node holds a cluster secret.
    #[must_use]
    pub fn mac(&self, key: &SecretKey) -> Mac {
        let digest = key.hmac(&self.message(Domain::Secret)).finalize().into_bytes();
        Mac::from_bytes(digest.into())
    }

    /// Checks such a proof, in constant time.
    #[must_use]
    pub fn verify_mac(&self, key: &SecretKey, mac: &Mac) -> bool {
        key.hmac(&self.message(Domain::Secret)).verify_slice(mac.as_bytes()).is_ok()
    }

    fn message(&self, domain: Domain) -> Vec<u8> {
        let mut message = Vec::with_capacity(self.body.len() + 64);
        field(&mut message, domain.tag(self.form));
        message.extend_from_slice(&self.body);
        message
    }
}

fn members(hello: &Hello, challenge: &Challenge) -> Vec<u8> {
    let mut body = Vec::with_capacity(512);
    field(&mut body, hello.node_id.as_bytes());
    field(&mut body, challenge.cluster_key.as_bytes());
    field(&mut body, hello.nonce.as_bytes());
    field(&mut body, challenge.nonce.as_bytes());
    // Both sides write the same struct with the same library, whatever white space travelled. A member that a later
    // revision adds is to be left out here, as the revision is; and a server then has to ignore it in a hello of
    // revision 0, since no signature covers it.
    let known = Hello { revision: 0, instance: None, renamable: false, pass: None, ..hello.clone() };
    field(&mut body, &serde_json::to_vec(&known).unwrap_or_default());
    if let Some(server_key) = &challenge.server_key {
        field(&mut body, server_key.as_bytes());
    }
    body
}

/// Appends a length-prefixed field, so that no two field lists have the same bytes.
pub(crate) fn field(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend_from_slice(&(bytes.len() as u64).to_be_bytes());
    out.extend_from_slice(bytes);
}

/// Strict Ed25519 verification (attack: signature malleability).
pub(crate) fn verify_strict(key: &PublicKey, message: &[u8], signature: &Signature) -> bool {
    let signature = ed25519_dalek::Signature::from_bytes(signature.as_bytes());
    key.key().is_ok_and(|key| key.verify_strict(message, &signature).is_ok())
}

impl From<NodeId> for PublicKey {
    fn from(node: NodeId) -> Self {
        Self::from_bytes(*node.as_bytes())
    }
}
