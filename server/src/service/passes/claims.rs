//! Parses a pass (JWT) and validates its claims according to RFC 8725.
//!
//! Error messages never include claim values, because they are written to the audit log.

use data_encoding::BASE64URL_NOPAD;
use jsonwebtoken::Algorithm;
use meetpoint_proto::access::MAX_PASS_BYTES;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{keys, signature};
use crate::service::{Issuer, ServiceError};
use crate::store::clusters::ClusterId;
use crate::store::issuers::{IssuerKey, IssuerRow};
use crate::util::clock::UnixMs;

/// How far the backend's clock may be ahead. The end of a pass has no leeway, because
/// certificates and connections end with it.
const LEEWAY_S: u64 = 60;
/// A time in the year 5138. A later one is given in milliseconds, and would never come.
const MAX_UNIX_S: u64 = 100_000_000_000;
const UNIX_TIME: &str = "a Unix timestamp in seconds";

/// The payload of a pass, with the claims that have the same meaning for every issuer.
pub(super) struct Claims {
    iss: String,
    aud: Option<Vec<String>>,
    exp: f64,
    nbf: Option<f64>,
    pub(super) iat: Option<f64>,
    pub(super) payload: Value,
}

/// A well-formed pass. Keys and addresses in its header are never used (RFC 8725, section 3.10).
pub(super) struct Unverified<'a> {
    text: &'a str,
    algorithm: Algorithm,
    kid: Option<String>,
    pub(super) claims: Claims,
}

impl<'a> Unverified<'a> {
    pub(super) fn parse(text: &'a str) -> Result<Self, ServiceError> {
        if text.len() > MAX_PASS_BYTES {
            return Err(bad(format!(
                "too large ({} bytes, limit {MAX_PASS_BYTES}); include fewer groups or other claims",
                text.len()
            )));
        }

        // The body of a backend's response often ends with a line break.
        let text = text.trim();
        let (header, payload) = decode(text).ok_or_else(|| {
            bad("expected a signed JWT with three parts; opaque and encrypted tokens are not supported")
        })?;
        let algorithm = header["alg"].as_str().and_then(signature::algorithm).ok_or_else(|| {
            bad("`alg` must be EdDSA, Ed25519, ES256, ES384, RS256/384/512 or PS256/384/512; shared secrets \
                 (HS256) are not supported")
        })?;
        if !header["crit"].is_null() {
            return Err(bad("the `crit` header is not supported"));
        }

        Ok(Self { text, algorithm, kid: keys::identifier(&header["kid"]), claims: Claims::parse(payload)? })
    }

    /// Finds the issuer of the pass, in one cluster or in any.
    pub(super) fn issuer<'i>(
        &self,
        known: &'i [Issuer],
        cluster: Option<ClusterId>,
        has_default_audience: impl Fn(&IssuerRow) -> bool,
    ) -> Result<&'i Issuer, ServiceError> {
        let Claims { iss, aud, payload, .. } = &self.claims;
        let mut in_cluster = known.iter().filter(|known| cluster.is_none_or(|id| id == known.row.cluster));
        let mut named = in_cluster.clone().filter(|known| known.row.issuer == *iss).peekable();
        if named.peek().is_none() {
            let is_close =
                in_cluster.any(|known| known.row.issuer.trim_end_matches('/') == iss.trim_end_matches('/'));
            let hint = if is_close { " (one differs only by a trailing slash)" } else { "" };
            return Err(bad(format!(
                "`iss` does not match any registered issuer{hint}; see `meetpoint issuers list`"
            )));
        }

        let client = payload["azp"].as_str().or_else(|| payload["client_id"].as_str());
        let is_client = |known: &Issuer| client == Some(known.row.audience.as_str());
        if let Some(aud) = aud {
            // If the token lists several registered clients, prefer the one that requested it.
            let found =
                named.filter(|known| aud.contains(&known.row.audience)).min_by_key(|known| !is_client(known));
            return found.ok_or_else(|| {
                bad("`aud` does not match the issuer's audience (meetpoint:CLUSTER by default); for an ID \
                     token, add the issuer with --audience CLIENT_ID")
            });
        }

        // Cognito and Clerk identify the client instead of an audience. The `node` claim shows that
        // such a token is meant for Meetpoint, which suffices if it cannot be for another cluster.
        let is_unambiguous = client.is_some()
            && payload["node"].is_string()
            && known.iter().filter(|known| known.row.issuer == *iss).count() == 1;
        named
            .find(|known| is_client(known) || (is_unambiguous && has_default_audience(&known.row)))
            .ok_or_else(|| {
                bad("`aud` is missing; set it to the issuer's audience (meetpoint:CLUSTER by default)")
            })
    }

    pub(super) fn is_signed_by(&self, keys: &[IssuerKey]) -> bool {
        keys.iter()
            .filter(|key| self.kid.is_none() || key.kid.is_none() || key.kid == self.kid)
            .any(|key| signature::verify(self.text, self.algorithm, key))
    }

    pub(super) fn has_kid_of(&self, keys: &[IssuerKey]) -> bool {
        self.kid.is_some() && keys.iter().any(|key| key.kid == self.kid)
    }
}

impl Claims {
    fn parse(payload: Value) -> Result<Self, ServiceError> {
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

    pub(super) const fn until_unix_s(&self) -> u64 {
        self.exp as u64
    }

    pub(super) fn check_times(&self, now: UnixMs) -> Result<(), ServiceError> {
        for (name, time) in [("exp", Some(self.exp)), ("nbf", self.nbf), ("iat", self.iat)] {
            let unix_s = time.unwrap_or_default() as u64;
            if unix_s > MAX_UNIX_S {
                return Err(bad(format!("`{name}` must be {UNIX_TIME}, not milliseconds")));
            }

            let ahead_s = unix_s.saturating_sub(now.unsigned() / 1000);
            if name != "exp" && ahead_s > LEEWAY_S {
                return Err(bad(format!(
                    "`{name}` is {ahead_s} s in the future; check that the backend and server clocks are in \
                     sync"
                )));
            }
        }
        check_end(now, self.until_unix_s())
    }
}

/// Decodes the header and the payload of a JWT without verifying them.
pub(crate) fn decode(text: &str) -> Option<(Value, Value)> {
    let object = |part: &str| {
        serde_json::from_slice(&BASE64URL_NOPAD.decode(part.as_bytes()).ok()?).ok().filter(Value::is_object)
    };
    let [header, payload, _] = text.splitn(4, '.').collect::<Vec<_>>()[..] else { return None };
    object(header).zip(object(payload))
}

fn claim<T: DeserializeOwned>(claims: &Value, name: &str, expected: &str) -> Result<T, ServiceError> {
    T::deserialize(&claims[name]).map_err(|_| bad(format!("`{name}` must be {expected}")))
}

/// Refuses a pass that has ended.
pub(in crate::service) fn check_end(now: UnixMs, until_unix_s: u64) -> Result<(), ServiceError> {
    (now.unsigned() / 1000)
        .checked_sub(until_unix_s)
        .map_or(Ok(()), |ago_s| Err(ServiceError::PassExpired { ago_s }))
}

pub(in crate::service) fn bad(reason: impl Into<String>) -> ServiceError {
    ServiceError::BadPass(reason.into())
}
