//! Parses a JWT and validates its registered claims according to RFC 8725.

use data_encoding::BASE64URL_NOPAD;
use ed25519_dalek::{Signature, VerifyingKey};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{PassError, identifier, invalid};
use crate::access::MAX_PASS_BYTES;

/// How far the backend's clock may be ahead. The expiry has no leeway, because certificates and
/// connections expire with the pass.
const LEEWAY_S: u64 = 60;
/// A time in the year 5138. A later one is given in milliseconds, and would never come.
const MAX_UNIX_S: u64 = 100_000_000_000;
const UNIX_TIME: &str = "a Unix timestamp in seconds";

/// A well-formed JWT that has not been verified yet. Keys and URLs in its header are never used
/// (RFC 8725, section 3.10).
pub struct Jwt<'a> {
    /// The complete token, without surrounding whitespace.
    pub text: &'a str,
    /// The `alg` header, or an empty string.
    pub algorithm: String,
    /// The `kid` header.
    pub kid: Option<String>,
    /// The payload.
    pub claims: Claims,
}

/// The payload of a pass, with the claims that have the same meaning for every issuer.
pub struct Claims {
    /// The issuer.
    pub iss: String,
    /// The audiences.
    pub aud: Option<Vec<String>>,
    exp: f64,
    nbf: Option<f64>,
    pub(super) iat: Option<f64>,
    /// All claims.
    pub payload: Value,
}

impl<'a> Jwt<'a> {
    /// Parses a JWT in its compact form.
    ///
    /// # Errors
    ///
    /// Fails if the token is too large or malformed.
    pub fn parse(text: &'a str) -> Result<Self, PassError> {
        if text.len() > MAX_PASS_BYTES {
            return Err(invalid(format!(
                "too large ({} bytes, limit {MAX_PASS_BYTES}); include fewer groups or other claims",
                text.len()
            )));
        }

        // The body of a backend's response often ends with a line break.
        let text = text.trim();
        let (header, payload) = decode(text).ok_or_else(|| {
            invalid("expected a signed JWT with three parts; opaque and encrypted tokens are not supported")
        })?;
        if !header["crit"].is_null() {
            return Err(invalid("the `crit` header is not supported"));
        }

        Ok(Self {
            text,
            algorithm: header["alg"].as_str().unwrap_or_default().to_owned(),
            kid: identifier(&header["kid"]),
            claims: Claims::parse(payload)?,
        })
    }

    /// Returns whether the header declares an Ed25519 signature, under either name (RFC 9864).
    #[must_use]
    pub fn is_ed25519(&self) -> bool {
        matches!(self.algorithm.as_str(), "EdDSA" | "Ed25519")
    }

    /// Returns the signed message and its signature.
    #[must_use]
    pub fn signed_parts(&self) -> Option<(&[u8], Vec<u8>)> {
        let (message, signature) = self.text.rsplit_once('.')?;
        Some((message.as_bytes(), BASE64URL_NOPAD.decode(signature.as_bytes()).ok()?))
    }

    /// Returns whether the token was signed with this Ed25519 key.
    #[must_use]
    pub fn is_signed_by(&self, key: &VerifyingKey) -> bool {
        let Some((message, signature)) = self.signed_parts() else { return false };

        self.is_ed25519()
            && Signature::from_slice(&signature)
                .is_ok_and(|signature| key.verify_strict(message, &signature).is_ok())
    }
}

impl Claims {
    fn parse(payload: Value) -> Result<Self, PassError> {
        let aud = match payload["aud"].as_str() {
            Some(one) => Some(vec![one.to_owned()]),
            None => claim(&payload, "aud", "a string or an array of strings")?,
        };

        Ok(Self {
            iss: claim(&payload, "iss", "a string")?,
            aud,
            exp: claim(&payload, "exp", UNIX_TIME)?,
            nbf: claim(&payload, "nbf", UNIX_TIME)?,
            iat: claim(&payload, "iat", UNIX_TIME)?,
            payload,
        })
    }

    /// Returns when the pass expires.
    #[must_use]
    pub const fn until_unix_s(&self) -> u64 {
        self.exp as u64
    }

    /// Checks that the pass is valid at the given time, and that it was not issued in the future.
    ///
    /// # Errors
    ///
    /// Fails if it has expired or is not valid yet.
    pub fn check_times(&self, now_unix_s: u64) -> Result<(), PassError> {
        check_time("iat", self.iat, now_unix_s)?;
        self.check_period(now_unix_s)
    }

    /// Like [`Self::check_times`], but ignores `iat`, because a device's clock may be slow.
    ///
    /// # Errors
    ///
    /// Fails if the pass has expired or is not valid yet.
    pub fn check_period(&self, now_unix_s: u64) -> Result<(), PassError> {
        check_time("exp", Some(self.exp), u64::MAX)?;
        check_time("nbf", self.nbf, now_unix_s)?;
        check_expiry(now_unix_s, self.until_unix_s())
    }
}

/// Checks that a claim is a time in seconds, and is not much later than `latest_unix_s`.
fn check_time(name: &str, time: Option<f64>, latest_unix_s: u64) -> Result<(), PassError> {
    let unix_s = time.unwrap_or_default() as u64;
    if unix_s > MAX_UNIX_S {
        return Err(invalid(format!("`{name}` must be {UNIX_TIME}, not milliseconds")));
    }

    let ahead_s = unix_s.saturating_sub(latest_unix_s);
    if ahead_s > LEEWAY_S {
        return Err(invalid(format!(
            "`{name}` is {ahead_s} s in the future; check that the clocks of the issuer and the verifier \
             are in sync"
        )));
    }
    Ok(())
}

/// Decodes the header and the payload of a JWT without verifying them.
#[must_use]
pub fn decode(text: &str) -> Option<(Value, Value)> {
    let object = |part: &str| {
        serde_json::from_slice(&BASE64URL_NOPAD.decode(part.as_bytes()).ok()?).ok().filter(Value::is_object)
    };
    let [header, payload, _] = text.splitn(4, '.').collect::<Vec<_>>()[..] else { return None };
    object(header).zip(object(payload))
}

/// Checks the expiry time of a pass.
///
/// # Errors
///
/// Returns [`PassError::Expired`] if that time has been reached.
pub fn check_expiry(now_unix_s: u64, until_unix_s: u64) -> Result<(), PassError> {
    now_unix_s.checked_sub(until_unix_s).map_or(Ok(()), |ago_s| Err(PassError::Expired { ago_s }))
}

fn claim<T: DeserializeOwned>(claims: &Value, name: &str, expected: &str) -> Result<T, PassError> {
    T::deserialize(&claims[name]).map_err(|_| invalid(format!("`{name}` must be {expected}")))
}
