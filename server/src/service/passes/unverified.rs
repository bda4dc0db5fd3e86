//! Finds the registered issuer of a pass (JWT), and checks its signature.

use jsonwebtoken::Algorithm;
use meetpoint_proto::pass::{Claims, Jwt};

use super::{bad, signature};
use crate::service::{Issuer, ServiceError};
use crate::store::clusters::ClusterId;
use crate::store::issuers::{IssuerKey, IssuerRow};

/// Limits the cost of a pass that has no `kid`.
const MAX_KEYS_TRIED: usize = 16;

/// A well-formed pass with a supported algorithm.
pub(super) struct Unverified<'a> {
    pub(super) jwt: Jwt<'a>,
    algorithm: Algorithm,
}

impl<'a> Unverified<'a> {
    pub(super) fn parse(text: &'a str) -> Result<Self, ServiceError> {
        let jwt = Jwt::parse(text)?;
        let algorithm = signature::algorithm(&jwt.algorithm).ok_or_else(|| {
            bad("`alg` must be EdDSA, Ed25519, ES256, ES384, RS256/384/512 or PS256/384/512; shared secrets \
                 (HS256) are not supported")
        })?;

        Ok(Self { jwt, algorithm })
    }

    /// Finds the issuer of the pass, in one cluster or in any.
    pub(super) fn issuer<'i>(
        &self,
        known: &'i [Issuer],
        cluster: Option<ClusterId>,
        has_default_audience: impl Fn(&IssuerRow) -> bool,
    ) -> Result<&'i Issuer, ServiceError> {
        let Claims { iss, aud, payload, .. } = &self.jwt.claims;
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
            let found = found.ok_or_else(|| {
                bad("`aud` does not match the issuer's audience (meetpoint:CLUSTER by default); for an ID \
                     token, add the issuer with --audience CLIENT_ID")
            })?;

            // Another client chooses its own nonces, so it could join as any of its users (OpenID
            // Connect Core, section 3.1.3.7).
            if found.row.mapping.node == "nonce" && aud.len() > 1 && !is_client(found) {
                return Err(bad("the token has several audiences, and `azp` is not the issuer's audience; \
                                use an ID token that was requested by the registered client"));
            }
            return Ok(found);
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
        let kid = &self.jwt.kid;
        keys.iter()
            .filter(|key| kid.is_none() || key.kid.is_none() || key.kid == *kid)
            .filter(|key| signature::supports(key, self.algorithm))
            .take(MAX_KEYS_TRIED)
            .any(|key| signature::verify(&self.jwt, self.algorithm, key))
    }

    pub(super) fn has_kid_of(&self, keys: &[IssuerKey]) -> bool {
        self.jwt.kid.is_some() && keys.iter().any(|key| key.kid == self.jwt.kid)
    }
}
