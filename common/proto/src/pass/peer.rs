//! Reads a pass that its issuer has marked for verification by other nodes.

use super::{ClaimNames, ClaimReader, Grant, Jwt, PassError, default_audience, derived_name, invalid};
use crate::access::{Attributes, PassTerms};
use crate::{ClusterName, NodeId, NodeName};

/// The maximum size of such a pass. Each permit, room entry and peer entry contains a copy.
pub const MAX_PEER_PASS_BYTES: usize = 2_048;

/// The identity that a pass gives to a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerClaims {
    /// The peer's name.
    pub name: NodeName,
    /// Its owner and tags.
    pub attributes: Attributes,
    /// Its rooms, and the expiry of the pass.
    pub terms: PassTerms,
}

impl Jwt<'_> {
    /// Returns whether the issuer allows the server to show this pass to other nodes.
    #[must_use]
    pub fn is_for_peers(&self) -> bool {
        self.claims.payload["peers"] == true
    }

    /// Reads the identity of `node`. The caller must verify the signature and the times.
    ///
    /// This always uses the standard claims and the default audience, because an issuer's settings
    /// are stored on the server, which peers do not trust.
    ///
    /// # Errors
    ///
    /// Fails if peers cannot accept this pass for that node and cluster.
    pub fn peer_claims(&self, cluster: &ClusterName, node: NodeId) -> Result<PeerClaims, PassError> {
        let audience = default_audience(cluster);
        let reader = ClaimReader::new(ClaimNames::STANDARD, &self.claims);

        if !self.is_for_peers() {
            return Err(invalid("`peers` must be true"));
        }
        if !self.is_ed25519() {
            return Err(invalid("`alg` must be EdDSA or Ed25519"));
        }
        if self.text.len() > MAX_PEER_PASS_BYTES {
            return Err(invalid(format!("it has {} bytes (limit {MAX_PEER_PASS_BYTES})", self.text.len())));
        }
        if !self.claims.aud.as_ref().is_some_and(|all| all.contains(&audience)) {
            return Err(invalid(format!("`aud` must include {audience}")));
        }
        if reader.node() != Some(node) {
            return Err(invalid(format!("`node` must be the node's ID ({node})")));
        }

        let Grant { attributes, terms, name, .. } = reader.grant(None)?;
        let name = name.map_or_else(|| derived_name(node), Ok)?;
        Ok(PeerClaims { name, attributes, terms })
    }
}
