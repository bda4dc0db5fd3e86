//! Verifies the signatures of JWTs with ring, for which the JWT library has no provider of its own.

use jsonwebtoken::crypto::{self, CryptoProvider, JwkUtils, JwtVerifier};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::signature::{Error, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind};
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ED25519, RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey, VerificationAlgorithm,
};

use crate::store::issuers::IssuerKey;

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::InvalidAlgorithm.into()),
    verifier_factory: |algorithm, key| match (scheme(*algorithm), key.kind()) {
        (Some(scheme), DecodingKeyKind::SecretOrDer(bytes)) => {
            Ok(Box::new(RingVerifier(*algorithm, UnparsedPublicKey::new(scheme, bytes.clone()))))
        }
        _ => Err(ErrorKind::InvalidAlgorithm.into()),
    },
    jwk_utils: JwkUtils::new_unimplemented(),
};

struct RingVerifier(Algorithm, UnparsedPublicKey<Vec<u8>>);

impl Verifier<Vec<u8>> for RingVerifier {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> Result<(), Error> {
        self.1.verify(message, signature).map_err(|_| Error::new())
    }
}

impl JwtVerifier for RingVerifier {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}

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
    // A program that embeds the server keeps a provider that it has installed.
    let _ = PROVIDER.install_default();
    let decoding = match key.algorithm {
        Algorithm::EdDSA => DecodingKey::from_ed_der(&key.bytes),
        Algorithm::ES256 => DecodingKey::from_ec_der(&key.bytes),
        _ => DecodingKey::from_rsa_der(&key.bytes),
    };
    jwt.rsplit_once('.').is_some_and(|(message, signature)| {
        crypto::verify(signature, message.as_bytes(), &decoding, key.algorithm).unwrap_or(false)
    })
}
