//! Verifies JWT signatures using `ring`.
//!
//! This crate avoids the JWT library's crypto provider because it is a process-wide setting.
//! Applications that embed the server remain free to choose their own.

use data_encoding::BASE64URL_NOPAD;
use jsonwebtoken::Algorithm;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ED25519, RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey, VerificationAlgorithm,
};

use crate::store::issuers::IssuerKey;

/// The signature scheme of an algorithm that passes may use.
pub(super) fn scheme(algorithm: Algorithm) -> Option<&'static dyn VerificationAlgorithm> {
    match algorithm {
        Algorithm::EdDSA => Some(&ED25519),
        Algorithm::ES256 => Some(&ECDSA_P256_SHA256_FIXED),
        Algorithm::RS256 => Some(&RSA_PKCS1_2048_8192_SHA256),
        _ => None,
    }
}

/// Whether this key has signed the JWT.
pub(super) fn verify(jwt: &str, key: &IssuerKey) -> bool {
    let Some((message, signature)) = jwt.rsplit_once('.') else { return false };
    let Ok(signature) = BASE64URL_NOPAD.decode(signature.as_bytes()) else { return false };
    scheme(key.algorithm).is_some_and(|scheme| {
        UnparsedPublicKey::new(scheme, &key.bytes).verify(message.as_bytes(), &signature).is_ok()
    })
}
