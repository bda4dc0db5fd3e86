//! Parses a pass (JWT) and validates its claims according to RFC 8725.
//!
//! Error messages never include claim values, because they are written to the audit log.

use data_encoding::BASE64URL_NOPAD;
use jsonwebtoken::dangerous::insecure_decode;
use jsonwebtoken::{Header, TokenData};
use meetpoint_proto::access::{Attributes, MAX_PASS_BYTES, MAX_PASS_ROOMS, PassTerms};
use meetpoint_proto::{NodeId, NodeName};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::signature;
use crate::service::{Issuer, ServiceError};
use crate::store::attestations::{Attestation, PassRecord};
use crate::store::clusters::ClusterId;
use crate::store::issuers::IssuerKey;
use crate::util::clock::UnixMs;

/// How far the backend's clock may be ahead. The end of a pass has no leeway, because certificates and connections end with it.
const LEEWAY_S: u64 = 60;
/// A time in the year 5138. A later one is given in milliseconds, and would never come.
const MAX_UNIX_S: u64 = 100_000_000_000;
const UNIX_TIME: &str = "a Unix timestamp in seconds";

/// The claims that this server knows.
pub(super) struct Claims {
    iss: String,
    aud: Vec<String>,
    pub(super) sub: String,
    exp: f64,
    nbf: Option<f64>,
    iat: Option<f64>,
    pub(super) node: Option<NodeId>,
    pub(super) name: Option<String>,
    tags: Option<Vec<String>>,
    rooms: Option<Vec<String>>,
    pub(super) relay: Option<bool>,
}

/// A well-formed pass. Keys and addresses in its header are never used (RFC 8725, section 3.10).
pub(super) struct Unverified<'a> {
    text: &'a str,
    header: Header,
    pub(super) claims: Claims,
}

impl<'a> Unverified<'a> {
    pub(super) fn parse(text: &'a str) -> Result<Self, ServiceError> {
        if text.len() > MAX_PASS_BYTES {
            return Err(bad(format!("too large (limit {MAX_PASS_BYTES} bytes)")));
        }
        // The body of a backend's response often ends with a line break.
        let text = text.trim();
        let TokenData { header, claims } = decode(text)
            .filter(|jwt| signature::scheme(jwt.header.alg).is_some() && jwt.header.crit.is_none())
            .ok_or_else(|| {
                bad("expected a JWT signed with EdDSA, ES256 or RS256; the `crit` header is not supported")
            })?;
        Ok(Self { text, header, claims: Claims::parse(&claims)? })
    }

    /// The issuer that the pass names, in one cluster or in any.
    pub(super) fn issuer<'i>(
        &self,
        known: &'i [Issuer],
        cluster: Option<ClusterId>,
    ) -> Result<&'i Issuer, ServiceError> {
        let is_named = |known: &&Issuer| {
            known.row.issuer == self.claims.iss && cluster.is_none_or(|id| id == known.row.cluster)
        };
        let mut named = known.iter().filter(is_named).peekable();
        if named.peek().is_none() {
            return Err(bad("`iss` does not match any registered issuer; see `meetpoint issuers list`"));
        }
        named
            .find(|known| self.claims.aud.contains(&known.row.audience))
            .ok_or_else(|| bad("`aud` does not match the issuer's audience (meetpoint:CLUSTER by default)"))
    }

    pub(super) fn is_signed_by(&self, keys: &[IssuerKey]) -> bool {
        let Header { alg, kid, .. } = &self.header;
        keys.iter()
            .filter(|key| key.algorithm == *alg && (kid.is_none() || key.kid.is_none() || key.kid == *kid))
            .any(|key| signature::verify(self.text, key))
    }
}

impl Claims {
    fn parse(claims: &Value) -> Result<Self, ServiceError> {
        let aud = match claims["aud"].as_str() {
            Some(one) => vec![one.to_owned()],
            None => claim(claims, "aud", "a string or an array of strings")?,
        };
        Ok(Self {
            iss: claim(claims, "iss", "a string")?,
            aud,
            sub: claim(claims, "sub", "a string")?,
            exp: claim(claims, "exp", UNIX_TIME)?,
            nbf: claim(claims, "nbf", UNIX_TIME)?,
            iat: claim(claims, "iat", UNIX_TIME)?,
            node: claim(claims, "node", "a node ID")?,
            name: claim(claims, "name", "a string")?,
            tags: claim(claims, "tags", "an array of strings")?,
            rooms: claim(claims, "rooms", "an array of strings")?,
            relay: claim(claims, "relay", "true or false")?,
        })
    }

    pub(super) const fn until_unix_s(&self) -> u64 {
        self.exp as u64
    }

    pub(super) fn check_times(&self, now: UnixMs) -> Result<(), ServiceError> {
        if self.until_unix_s() > MAX_UNIX_S {
            return Err(bad(format!("`exp` must be {UNIX_TIME}, not milliseconds")));
        }
        for (name, time) in [("nbf", self.nbf), ("iat", self.iat)] {
            let ahead_s = (time.unwrap_or_default() as u64).saturating_sub(now.unsigned() / 1000);
            if ahead_s > LEEWAY_S {
                return Err(bad(format!(
                    "`{name}` is {ahead_s} s in the future; check that the backend and server clocks are in \
                     sync"
                )));
            }
        }
        check_end(now, self.until_unix_s())
    }

    pub(super) fn attributes(&self) -> Result<Attributes, ServiceError> {
        Attributes::new(Some(self.sub.clone()), self.tags.clone().unwrap_or_default())
            .map_err(|error| bad(format!("invalid `sub` or `tags`: {error}")))
    }

    /// What the pass attests about the node that has proven this key.
    pub(super) fn attestation(&self, node: NodeId, issuer: String) -> Result<Attestation, ServiceError> {
        if self.node != Some(node) {
            return Err(bad(format!("`node` must match this node's ID ({node})")));
        }
        let rooms = self.rooms.clone().unwrap_or_default();
        let is_room =
            |room: &String| room == "*" || room.strip_suffix('*').unwrap_or(room).parse::<NodeName>().is_ok();
        if rooms.len() > MAX_PASS_ROOMS || !rooms.iter().all(is_room) {
            return Err(bad(format!(
                "`rooms` must contain at most {MAX_PASS_ROOMS} names, each consisting of letters, \
                 digits, '.', '_' or '-' with an optional trailing '*'"
            )));
        }
        let terms = PassTerms { rooms, until_unix_s: self.until_unix_s() };
        Ok(Attestation { attributes: self.attributes()?, pass: Some(PassRecord { issuer, terms }) })
    }

    /// The claimed name, or one with 100 bits of the node's key.
    pub(super) fn node_name(&self, node: NodeId) -> Result<NodeName, ServiceError> {
        let name = self.name.clone().unwrap_or_else(|| format!("node-{:.20}", node.to_string()));
        if name.to_ascii_lowercase().parse::<NodeId>().is_ok() {
            return Err(bad("`name` must not look like a node ID"));
        }
        name.parse()
            .map_err(|_| bad("`name` must be a valid node name of up to 63 letters, digits, '.', '_' or '-'"))
    }
}

/// Decodes a JWT without its unused header parameters: RFC 7515 ignores them, but the library refuses those that are no strings.
fn decode(text: &str) -> Option<TokenData<Value>> {
    let (header, rest) = text.split_once('.')?;
    let mut header: Value = serde_json::from_slice(&BASE64URL_NOPAD.decode(header.as_bytes()).ok()?).ok()?;
    header.as_object_mut()?.retain(|name, _| matches!(name.as_str(), "alg" | "kid" | "crit"));
    insecure_decode(format!("{}.{rest}", BASE64URL_NOPAD.encode(header.to_string().as_bytes()))).ok()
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
