//! The proof that a host belongs to the server whose key a client has pinned.
//!
//! A client may be shown a certificate that is trusted for the host it has dialed, but does not
//! have the pinned key. That host could be a proxy in front of the server, or a stolen seed. Only
//! the server knows which, so the client requests a proof with two signatures:
//!
//! 1. The pinned TLS key has signed the server's seed key. The server stores this *delegation*, so
//!    it still works after the TLS key has been replaced.
//! 2. The seed key signs the client's nonce, the host and the key that the client was shown.
//!
//! Whoever holds the certificate sees the request and can forge any response except a proof. In
//! particular, it can pretend to be an older server that has no proofs. Whether a proof is required
//! therefore never depends on the response, but on [`JoinToken::requires_host_proof`] and on
//! [`HostTrust`].
//!
//! [`JoinToken::requires_host_proof`]: crate::JoinToken::requires_host_proof

use std::net::IpAddr;

use data_encoding::BASE64;
use ed25519_dalek::{Signer as _, SigningKey};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::id::{Fingerprint, Nonce, PublicKey, Signature};
use crate::join::{field, verify_strict};
use crate::seed::Host;
use crate::url::segment;

/// The path of the request: `GET PATH?nonce=NONCE&host=HOST&key=FINGERPRINT&pins=PIN,PIN`.
pub const PATH: &str = "/v1/control/host-proof";

/// The number of pins in a request that the server considers.
pub const MAX_PINS: usize = 32;

/// What a client wants to have confirmed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// A random value, so that a proof cannot be obtained in advance.
    pub nonce: Nonce,
    /// The name or address for which the certificate was verified.
    pub host: Host,
    /// The fingerprint of the certificate's key.
    pub key: Fingerprint,
    /// The keys that the client has pinned.
    pub pins: Vec<Fingerprint>,
}

/// The server's response. Only [`Self::Proven`] is authenticated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "result", rename_all = "snake_case")]
pub enum Response {
    /// The host or the key is the server's.
    Proven(Box<Proof>),
    /// The host is a seed.
    Seed,
    /// The server does not know the host, and cannot rule out that it is a seed.
    UnknownHost,
    /// The server has no delegation from any of the pinned keys.
    UnknownPin,
}

/// The two signatures that lead from a pinned key to a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    /// The pinned key, as a base64-encoded `SubjectPublicKeyInfo`.
    pub tls_key: String,
    /// The pinned key's base64-encoded signature over the [`delegation_message`].
    pub delegation: String,
    /// The server's seed key.
    pub seed_key: PublicKey,
    /// The host is the server's, whichever key it shows. Otherwise, only the key is the server's.
    pub any_key: bool,
    /// The seed key's signature over the request and `any_key`.
    pub signature: Signature,
}

/// What a server tells its members about the hosts of its seeds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostTrust {
    /// The server has had a remote seed. Nodes that have pinned this key must require proofs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub required_for: Option<Fingerprint>,
    /// The server has never had a remote seed, so the hosts of the listed seeds need no proof.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trusts_seeds: bool,
}

/// Parses a host as URLs and certificates contain it, where an IPv6 address needs no brackets.
#[must_use]
pub fn parse_host(text: &str) -> Option<Host> {
    match text.parse::<IpAddr>() {
        Ok(ip) => Some(Host::Ip(ip)),
        Err(_) => text.trim_end_matches('.').to_ascii_lowercase().parse().ok(),
    }
}

/// Returns the message with which a TLS key delegates to a seed key.
///
/// It starts like the signed messages of TLS 1.3 (RFC 8446, section 4.4.3), so that no signature
/// from a TLS handshake is valid for it.
#[must_use]
pub fn delegation_message(seed_key: &PublicKey) -> Vec<u8> {
    [&[b' '; 64][..], b"meetpoint/v1/host-proof/delegation\0", seed_key.as_bytes()].concat()
}

impl Request {
    /// Returns the path and the query of the HTTP request.
    #[must_use]
    pub fn target(&self) -> String {
        let pins: Vec<String> = self.pins.iter().take(MAX_PINS).map(ToString::to_string).collect();
        let host = segment(&self.host.to_string());
        format!("{PATH}?nonce={}&host={host}&key={}&pins={}", self.nonce, self.key, pins.join(","))
    }

    /// Confirms the request. `delegation` is the signature of `tls_key` for `seed_key`.
    #[must_use]
    pub fn prove(&self, seed_key: &SigningKey, tls_key: &[u8], delegation: &[u8], any_key: bool) -> Proof {
        Proof {
            tls_key: BASE64.encode(tls_key),
            delegation: BASE64.encode(delegation),
            seed_key: PublicKey::from(seed_key),
            any_key,
            signature: Signature::from_bytes(seed_key.sign(&self.message(any_key)).to_bytes()),
        }
    }

    /// Returns whether a pinned key has confirmed this very request.
    ///
    /// `verify_tls` takes a `SubjectPublicKeyInfo`, a message and a signature.
    #[must_use]
    pub fn is_proven(&self, proof: &Proof, verify_tls: impl Fn(&[u8], &[u8], &[u8]) -> bool) -> bool {
        let Ok(tls_key) = BASE64.decode(proof.tls_key.as_bytes()) else { return false };
        let Ok(delegation) = BASE64.decode(proof.delegation.as_bytes()) else { return false };

        self.pins.contains(&Fingerprint::from_bytes(Sha256::digest(&tls_key).into()))
            && verify_tls(&tls_key, &delegation_message(&proof.seed_key), &delegation)
            && verify_strict(&proof.seed_key, &self.message(proof.any_key), &proof.signature)
    }

    fn message(&self, any_key: bool) -> Vec<u8> {
        let mut message = Vec::with_capacity(256);
        field(&mut message, b"meetpoint/v1/host-proof");
        field(&mut message, self.nonce.as_bytes());
        field(&mut message, self.host.to_string().as_bytes());
        field(&mut message, self.key.as_bytes());
        field(&mut message, &[u8::from(any_key)]);
        message
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stands in for a TLS key, whose signature is the key followed by the message.
    fn verify_tls(key: &[u8], message: &[u8], signature: &[u8]) -> bool {
        signature == [key, message].concat()
    }

    fn prove(request: &Request, seed_key: &SigningKey, tls_key: &[u8]) -> Proof {
        let delegation = [tls_key, &delegation_message(&seed_key.into())].concat();
        request.prove(seed_key, tls_key, &delegation, false)
    }

    #[test]
    fn a_proof_is_bound_to_the_pin_and_to_the_whole_request() {
        let server = SigningKey::from_bytes(&[1; 32]);
        let thief = SigningKey::from_bytes(&[2; 32]);
        let request = Request {
            nonce: Nonce::from_bytes([3; 32]),
            host: parse_host("Meet.example.org.").unwrap(),
            key: Fingerprint::from_bytes([4; 32]),
            pins: vec![Fingerprint::from_bytes(Sha256::digest(b"pinned").into())],
        };
        let proof = prove(&request, &server, b"pinned");
        assert!(request.is_proven(&proof, verify_tls));

        for other in [
            Request { nonce: Nonce::from_bytes([5; 32]), ..request.clone() },
            Request { host: parse_host("seed.example.org").unwrap(), ..request.clone() },
            Request { key: Fingerprint::from_bytes([5; 32]), ..request.clone() },
        ] {
            assert!(!other.is_proven(&proof, verify_tls), "{other:?}");
        }
        for forged in [
            prove(&request, &thief, b"another key"),
            Proof { delegation: proof.delegation.clone(), ..prove(&request, &thief, b"pinned") },
            Proof { any_key: true, ..proof },
        ] {
            assert!(!request.is_proven(&forged, verify_tls), "{forged:?}");
        }
    }
}
