//! The credentials of a channel, and the part of them that the two ends exchange.

use std::fmt;

use data_encoding::BASE64_NOPAD;
use dimpl::DtlsCertificate;
use ring::digest::{SHA256, digest};
use ring::rand::{SecureRandom, SystemRandom};

use crate::error::SetupError;

/// The lengths that RFC 8839 allows for ICE credentials (section 5.4).
const MIN_UFRAG_LEN: usize = 4;
const MIN_PASSWORD_LEN: usize = 22;
const MAX_CREDENTIAL_LEN: usize = 256;

/// The values that one end sends to the other over an authenticated and encrypted path.
#[derive(Clone, PartialEq, Eq)]
pub struct Parameters {
    /// The ICE username fragment (`a=ice-ufrag`).
    pub ufrag: String,
    /// The ICE password (`a=ice-pwd`).
    pub password: String,
    /// The SHA-256 hash of the DTLS certificate (`a=fingerprint`).
    pub fingerprint: [u8; 32],
}

impl Parameters {
    pub(crate) fn is_valid(&self) -> bool {
        is_credential(&self.ufrag, MIN_UFRAG_LEN) && is_credential(&self.password, MIN_PASSWORD_LEN)
    }
}

impl fmt::Debug for Parameters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Parameters").field("ufrag", &self.ufrag).finish_non_exhaustive()
    }
}

/// The node's secrets for one channel.
pub struct Identity {
    pub(crate) parameters: Parameters,
    pub(crate) certificate: DtlsCertificate,
}

impl Identity {
    /// Generates ICE credentials and a self-signed certificate.
    ///
    /// # Errors
    /// Fails if the system's random source is unavailable.
    pub fn generate() -> Result<Self, SetupError> {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(SetupError::crypto)?;
        let signed = rcgen::CertificateParams::default().self_signed(&key).map_err(SetupError::crypto)?;
        let certificate =
            DtlsCertificate { certificate: signed.der().to_vec(), private_key: key.serialize_der() };

        let parameters = Parameters {
            ufrag: BASE64_NOPAD.encode(&random::<6>()?),
            password: BASE64_NOPAD.encode(&random::<18>()?),
            fingerprint: fingerprint(&certificate.certificate),
        };
        Ok(Self { parameters, certificate })
    }

    /// Returns the values to send to the page.
    #[must_use]
    pub const fn parameters(&self) -> &Parameters {
        &self.parameters
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity").field("parameters", &self.parameters).finish_non_exhaustive()
    }
}

pub(crate) fn fingerprint(certificate: &[u8]) -> [u8; 32] {
    let mut fingerprint = [0; 32];
    fingerprint.copy_from_slice(digest(&SHA256, certificate).as_ref());
    fingerprint
}

pub(crate) fn random<const N: usize>() -> Result<[u8; N], SetupError> {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).map_err(|_| SetupError::crypto("the random source failed"))?;
    Ok(bytes)
}

fn is_credential(text: &str, min_len: usize) -> bool {
    (min_len..=MAX_CREDENTIAL_LEN).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/'))
}
