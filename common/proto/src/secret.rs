//! Cluster secrets: join credentials shared by all nodes in a cluster.
//!
//! A node proves that it knows the secret by computing an HMAC-SHA256 over the join transcript,
//! using a key derived from the secret and the cluster name. HMAC is used because it requires
//! nothing but a shared value. The drawback is that the server has to store the derived key, and
//! anyone who obtains that key can join the cluster. (For a join token, the server stores only a
//! public key.) The secret itself is never transmitted and cannot be recovered from the key.
//!
//! Servers and nodes can hold several secrets at the same time, and a node sends a proof for each
//! of its secrets. This allows a secret to be rotated without downtime: add the new secret,
//! distribute it, and then remove the old one.
//!
//! A secret can also authenticate a TLS connection. With [`channel`], both sides prove to each
//! other that they know the secret before they send anything else.

use std::fmt;
use std::str::FromStr;

use hkdf::Hkdf;
use hmac::{Hmac, KeyInit};
use sha2::{Digest, Sha256};
use thiserror::Error;

use crate::id::{BASE32, SecretId};
use crate::name::ClusterName;
use crate::text::copied_code;

pub mod channel;

/// Marks a secret, and its layout.
const PREFIX: &str = "mps1";
/// Domain of everything derived from a secret.
const DOMAIN: &[u8] = b"meetpoint/v1/cluster-secret";
/// Catches typing errors before they become "unknown secret".
const CHECKSUM_LEN: usize = 3;
/// The salt of secrets that are made of a phrase. It is the same for all clusters, because a phrase is all that their nodes share.
const PHRASE_SALT: &[u8] = b"meetpoint/v1/cluster-secret/phrase";
/// HMACs that each guess of a phrase costs, and a node at its start.
const PHRASE_ROUNDS: u32 = 100_000;

/// A cluster secret of 256 bits. Never logged: `Debug` hides it.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterSecret([u8; Self::LEN]);

/// The key derived from a secret, which proves and checks joins to one cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretKey([u8; 32]);

/// Why a text is not a cluster secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ParseSecretError {
    /// The text is something else.
    #[error("expected a secret that starts with {PREFIX}; create one with `meetpoint secrets create`")]
    NotASecret,
    /// A part is missing or wrong.
    #[error("the secret is incomplete or mistyped; copy the entire secret again")]
    Damaged,
}

impl ClusterSecret {
    /// The secret's length in bytes.
    pub const LEN: usize = 32;

    /// From random bytes.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; Self::LEN]) -> Self {
        Self(bytes)
    }

    /// From a phrase that a person has thought up, by PBKDF2-HMAC-SHA256 (RFC 8018, section 5.2). It is as hard to guess as the
    /// phrase, so a secret of random bytes is better.
    #[must_use]
    pub fn from_phrase(phrase: &str) -> Self {
        Self(pbkdf2(phrase.as_bytes(), PHRASE_SALT, PHRASE_ROUNDS))
    }

    /// Names the secret in one cluster, without revealing it.
    #[must_use]
    pub fn id(&self, cluster: &ClusterName) -> SecretId {
        SecretId::from_bytes(self.derive(b"id", cluster))
    }

    /// The key that proves and checks joins to one cluster.
    #[must_use]
    pub fn key(&self, cluster: &ClusterName) -> SecretKey {
        SecretKey(self.derive(b"key", cluster))
    }

    /// The secret's text. No other method gives it.
    #[must_use]
    pub fn reveal(&self) -> String {
        let mut bytes = self.0.to_vec();
        bytes.extend_from_slice(&checksum(&self.0));
        format!("{PREFIX}{}", BASE32.encode(&bytes))
    }

    fn derive<const N: usize>(&self, label: &[u8], cluster: &ClusterName) -> [u8; N] {
        let mut out = [0; N];
        let hkdf = Hkdf::<Sha256>::new(Some(DOMAIN), &self.0);
        // A label has no zero byte and a name has none, so no two pairs are the same bytes.
        #[allow(clippy::expect_used, reason = "HKDF-SHA256 can produce up to 8160 bytes")]
        hkdf.expand_multi_info(&[label, &[0], cluster.as_str().as_bytes()], &mut out)
            .expect("N is a valid HKDF output length");
        out
    }
}

impl SecretKey {
    /// From the bytes of [`SecretKey::as_bytes`].
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// To be stored by the server. Whoever reads it can join.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// HMAC-SHA256 (RFC 2104) of a message, not finished.
    pub(crate) fn hmac(&self, message: &[u8]) -> Hmac<Sha256> {
        let mut hmac = keyed(&self.0);
        hmac::Mac::update(&mut hmac, message);
        hmac
    }
}

/// The first block of PBKDF2-HMAC-SHA256.
fn pbkdf2(password: &[u8], salt: &[u8], rounds: u32) -> [u8; 32] {
    let key = keyed(password);
    let round = |message: &[&[u8]]| -> [u8; 32] {
        let mut hmac = key.clone();
        message.iter().for_each(|part| hmac::Mac::update(&mut hmac, part));
        hmac::Mac::finalize(hmac).into_bytes().into()
    };
    let mut last = round(&[salt, &1_u32.to_be_bytes()]);
    let mut sum = last;
    for _ in 1..rounds {
        last = round(&[&last]);
        sum.iter_mut().zip(last).for_each(|(sum, byte)| *sum ^= byte);
    }
    sum
}

fn keyed(key: &[u8]) -> Hmac<Sha256> {
    #[allow(clippy::expect_used, reason = "HMAC takes keys of any length")]
    Hmac::<Sha256>::new_from_slice(key).expect("HMAC accepts keys of any length")
}

fn checksum(bytes: &[u8]) -> [u8; CHECKSUM_LEN] {
    let digest = Sha256::new().chain_update(DOMAIN).chain_update(bytes).finalize();
    [digest[0], digest[1], digest[2]]
}

impl FromStr for ClusterSecret {
    type Err = ParseSecretError;

    fn from_str(text: &str) -> Result<Self, ParseSecretError> {
        let code = copied_code(text, PREFIX).ok_or(ParseSecretError::NotASecret)?;
        let body = code.strip_prefix(PREFIX).ok_or(ParseSecretError::NotASecret)?;
        let bytes = BASE32.decode(body.as_bytes()).map_err(|_| ParseSecretError::Damaged)?;
        let (secret, sum) = bytes.split_at_checked(Self::LEN).ok_or(ParseSecretError::Damaged)?;
        if sum != checksum(secret) {
            return Err(ParseSecretError::Damaged);
        }
        secret.try_into().map(Self).map_err(|_| ParseSecretError::Damaged)
    }
}

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterSecret(..)")
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretKey(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_hides_and_is_of_one_cluster() {
        let secret = ClusterSecret::from_bytes([3; 32]);
        let text = secret.reveal();
        assert_eq!(text.parse(), Ok(secret.clone()));
        assert!(text.starts_with(PREFIX) && text.len() == 60, "{text}");
        let [a, b] = ["a", "b"].map(|name| name.parse::<ClusterName>().unwrap());
        assert_ne!(secret.id(&a), secret.id(&b));
        assert_ne!(secret.key(&a), secret.key(&b));
        let shown = format!("{secret:?}{:?}", secret.key(&a));
        assert_eq!(shown, "ClusterSecret(..)SecretKey(..)");
    }

    /// RFC 7914, section 11, and the same with more rounds by Python's `hashlib`.
    #[test]
    fn a_phrase_makes_a_secret() {
        let hex = |bytes: [u8; 32]| data_encoding::HEXLOWER.encode(&bytes);
        let one = "55ac046e56e3089fec1691c22544b605f94185216dde0465e68b9d57c20dacbc";
        assert_eq!(hex(pbkdf2(b"passwd", b"salt", 1)), one);
        assert_eq!(
            hex(ClusterSecret::from_phrase("correct horse").0),
            "01d3d8ca991256101248aa63d56f23b95ccdbd49bedcaf5d2d2035f1f81614a2"
        );
    }

    #[test]
    fn malformed_texts_are_refused() {
        let good = ClusterSecret::from_bytes([3; 32]).reveal();
        let cases = [
            ("", ParseSecretError::NotASecret),
            ("correct-horse-battery", ParseSecretError::NotASecret),
            ("mps1", ParseSecretError::Damaged),
            (&good[..40], ParseSecretError::Damaged),
            (&good.replace("mps1a", "mps1b"), ParseSecretError::Damaged),
            (&format!("{good}a"), ParseSecretError::Damaged),
        ];
        for (text, expect) in cases {
            assert_eq!(text.parse::<ClusterSecret>(), Err(expect), "{text}");
        }
    }
}
