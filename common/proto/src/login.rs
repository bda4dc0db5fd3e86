//! The request that `meetpoint login` sends to obtain a join token for a machine.
//!
//! The request is authorized by an existing token: either an invitation or a join token that
//! requires approval. The machine generates the new token locally and sends only its public key, so
//! no secret is transmitted and the request is safe to retry.
//!
//! The request is signed with both the existing token and the new one. The first signature proves
//! that the machine is authorized, and the second proves that it owns the new key.

use ed25519_dalek::Signer as _;

use crate::id::{PublicKey, Signature, TokenId};
use crate::join::verify_strict;
use crate::name::NodeName;
use crate::token::JoinToken;

/// A machine's request for a join token of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoginRequest {
    /// The machine's name, which becomes the label of its token.
    pub machine: NodeName,
    /// The token that the machine was given.
    pub token: TokenId,
    /// By the key of that token.
    pub signature: Signature,
    /// The machine's own token.
    pub own_token: TokenId,
    /// The public key of the machine's own token.
    pub own_key: PublicKey,
    /// By that key.
    pub own_signature: Signature,
}

impl LoginRequest {
    /// Signs a request with both tokens.
    #[must_use]
    pub fn new(machine: NodeName, given: &JoinToken, own: &JoinToken) -> Self {
        let (token, own_token, own_key) = (given.id(), own.id(), own.public_key());
        let text = signed_text(&machine, token, own_token, &own_key);
        let [signature, own_signature] =
            [given, own].map(|by| Signature::from_bytes(by.signing_key().sign(text.as_bytes()).to_bytes()));
        Self { machine, token, signature, own_token, own_key, own_signature }
    }

    /// Whether the request is signed by this key of the given token, and by the machine's own token.
    #[must_use]
    pub fn is_signed_by(&self, key: &PublicKey) -> bool {
        let text = signed_text(&self.machine, self.token, self.own_token, &self.own_key);
        verify_strict(key, text.as_bytes(), &self.signature)
            && verify_strict(&self.own_key, text.as_bytes(), &self.own_signature)
    }
}

fn signed_text(machine: &NodeName, token: TokenId, own_token: TokenId, own_key: &PublicKey) -> String {
    format!("meetpoint/v1/login\n{machine}\n{token}\n{own_token}\n{own_key}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Fingerprint;

    #[test]
    fn signatures_cover_every_member() {
        let [given, own, other] =
            [1, 2, 3].map(|n| JoinToken::mint([n; 16], Fingerprint::from_bytes([9; 32])));
        let signed = || LoginRequest::new("laptop".parse().unwrap(), &given, &own);
        assert!(signed().is_signed_by(&given.public_key()));
        assert!(!signed().is_signed_by(&other.public_key()));
        for changed in [
            LoginRequest { machine: "other".parse().unwrap(), ..signed() },
            LoginRequest { token: other.id(), ..signed() },
            LoginRequest { own_token: other.id(), ..signed() },
            LoginRequest { own_key: other.public_key(), ..signed() },
            LoginRequest { own_signature: signed().signature, ..signed() },
        ] {
            assert!(!changed.is_signed_by(&given.public_key()), "{changed:?}");
        }
    }
}
