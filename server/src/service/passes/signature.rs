//! Verifies JWT signatures. Ed25519 uses the same code as the SDK, and all others use `ring`.
//!
//! This crate avoids the JWT library's crypto provider because it is a process-wide setting.
//! Applications that embed the server remain free to choose their own.

use ed25519_dalek::VerifyingKey;
use jsonwebtoken::Algorithm;
use meetpoint_proto::pass::Jwt;
use ring::signature::{self, UnparsedPublicKey, VerificationAlgorithm};

use crate::store::issuers::IssuerKey;

/// Parses the `alg` of a JWT or a key. Returns `None` if passes cannot use that algorithm.
pub(super) fn algorithm(name: &str) -> Option<Algorithm> {
    // RFC 9864 introduced the second name, and WebCrypto uses it.
    if matches!(name, "EdDSA" | "Ed25519") {
        return Some(Algorithm::EdDSA);
    }
    name.parse().ok().filter(|algorithm| scheme(*algorithm).is_some())
}

/// Returns whether a key may verify signatures of this algorithm.
pub(super) fn supports(key: &IssuerKey, algorithm: Algorithm) -> bool {
    use Algorithm::{PS256, PS384, PS512, RS256, RS384, RS512};
    key.algorithm == algorithm
        || (key.is_any_rsa && matches!(algorithm, RS256 | RS384 | RS512 | PS256 | PS384 | PS512))
}

/// Returns whether the JWT was signed with this algorithm and key.
pub(super) fn verify(jwt: &Jwt<'_>, algorithm: Algorithm, key: &IssuerKey) -> bool {
    if !supports(key, algorithm) {
        return false;
    }
    if algorithm == Algorithm::EdDSA {
        return VerifyingKey::try_from(key.bytes.as_slice()).is_ok_and(|key| jwt.is_signed_by(&key));
    }

    scheme(algorithm).zip(jwt.signed_parts()).is_some_and(|(scheme, (message, signature))| {
        UnparsedPublicKey::new(scheme, &key.bytes).verify(message, &signature).is_ok()
    })
}

fn scheme(algorithm: Algorithm) -> Option<&'static dyn VerificationAlgorithm> {
    match algorithm {
        Algorithm::ES256 => Some(&signature::ECDSA_P256_SHA256_FIXED),
        Algorithm::ES384 => Some(&signature::ECDSA_P384_SHA384_FIXED),
        Algorithm::RS256 => Some(&signature::RSA_PKCS1_2048_8192_SHA256),
        Algorithm::RS384 => Some(&signature::RSA_PKCS1_2048_8192_SHA384),
        Algorithm::RS512 => Some(&signature::RSA_PKCS1_2048_8192_SHA512),
        Algorithm::PS256 => Some(&signature::RSA_PSS_2048_8192_SHA256),
        Algorithm::PS384 => Some(&signature::RSA_PSS_2048_8192_SHA384),
        Algorithm::PS512 => Some(&signature::RSA_PSS_2048_8192_SHA512),
        _ => None,
    }
}
