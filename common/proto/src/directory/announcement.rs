//! Announcements, in which a node reports its online status, addresses and metrics.
//!
//! A node that only uses HTTP has no control connection, so it counts as online for as long as it
//! keeps sending announcements. It can also join the cluster by including a [`Voucher`] in its
//! first announcement.

use std::collections::BTreeSet;

use ed25519_dalek::Signer;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::decoded_signature;
use crate::id::{NodeId, PublicKey, TokenId};
use crate::join::verify_strict;
use crate::name::{Capability, ClusterName, NodeName};
use crate::number;
use crate::seed::is_host_and_port;
use crate::token::JoinToken;
use crate::wire::{MAX_CAPABILITIES, MAX_TEXT_LEN};

/// Most addresses of a node.
pub const MAX_ADDRESSES: usize = 8;

/// A node's description of itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Announcement {
    /// The addresses at which others reach the node: `host:port`, at most [`MAX_ADDRESSES`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<String>,
    /// The node's region, in the operator's terms: printable, at most [`MAX_TEXT_LEN`] bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The node's software version, with the same bounds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The node's capabilities: names, at most [`MAX_CAPABILITIES`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub capabilities: Vec<String>,
    /// The node's counters since its start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metrics: Option<NodeMetrics>,
    /// Whether the node has a control connection, which then alone decides whether it is present.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub connected: bool,
    /// The request to join, for a node that is not registered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join: Option<JoinRequest>,
}

/// A node's request to join, in its announcement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JoinRequest {
    /// The name that the node wants.
    pub name: String,
    /// The node's right to join. An open cluster needs none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voucher: Option<Voucher>,
}

/// A node's counters since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct NodeMetrics {
    /// The time since the node's start, in milliseconds.
    #[serde(deserialize_with = "number::required")]
    pub uptime_ms: u64,
    /// The number of connected peers.
    #[serde(deserialize_with = "number::required")]
    pub peers: u64,
    /// Bytes of blocks received.
    #[serde(deserialize_with = "number::required")]
    pub bytes_in: u64,
    /// Bytes of blocks sent.
    #[serde(deserialize_with = "number::required")]
    pub bytes_out: u64,
    /// Storage operations completed.
    #[serde(deserialize_with = "number::required")]
    pub operations_done: u64,
    /// Storage operations that have failed.
    #[serde(deserialize_with = "number::required")]
    pub operations_failed: u64,
}

/// Why an announcement is refused.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum AnnouncementError {
    /// Too many addresses.
    #[error("addresses: too many entries: {0} (limit {MAX_ADDRESSES})")]
    Addresses(usize),
    /// An address is not `host:port`.
    #[error(
        "addresses: invalid address {0:?}; expected HOST:PORT, such as 192.0.2.1:9000, [2001:db8::1]:9000 or \
         store.example:9000"
    )]
    Address(String),
    /// Empty, too long, or with control characters.
    #[error("{0}: must be 1 to {MAX_TEXT_LEN} bytes long and contain no control characters")]
    Text(&'static str),
    /// Too many capabilities, a duplicate, or one that is no name.
    #[error(
        "capabilities: expected at most {MAX_CAPABILITIES} unique names consisting of letters, digits, '.', \
         '_' or '-'"
    )]
    Capabilities,
}

impl Announcement {
    /// Checks every bound.
    ///
    /// # Errors
    /// [`AnnouncementError`] names the member and what it may be.
    pub fn check(&self) -> Result<(), AnnouncementError> {
        if self.addresses.len() > MAX_ADDRESSES {
            return Err(AnnouncementError::Addresses(self.addresses.len()));
        }
        if let Some(wrong) = self.addresses.iter().find(|text| !is_host_and_port(text)) {
            return Err(AnnouncementError::Address(wrong.clone()));
        }
        let is_short =
            |text: &str| (1..=MAX_TEXT_LEN).contains(&text.len()) && !text.chars().any(char::is_control);
        for (member, text) in [("region", &self.region), ("version", &self.version)] {
            if text.as_deref().is_some_and(|text| !is_short(text)) {
                return Err(AnnouncementError::Text(member));
            }
        }
        let names: BTreeSet<Capability> =
            self.capabilities.iter().filter_map(|text| text.parse().ok()).collect();
        if self.capabilities.len() > MAX_CAPABILITIES || names.len() != self.capabilities.len() {
            return Err(AnnouncementError::Capabilities);
        }
        Ok(())
    }
}

/// Lets one node join a cluster under one name, as long as the join token is valid. The token's holder signs the voucher, so the
/// token itself is never sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Voucher {
    /// The id of the join token.
    pub token: TokenId,
    /// By the token's key: Ed25519, in base64url without padding.
    pub signature: String,
}

impl Voucher {
    /// Signs for a node.
    #[must_use]
    pub fn new(token: &JoinToken, cluster: &ClusterName, node: &NodeId, name: &NodeName) -> Self {
        let signature = token.signing_key().sign(vouched(cluster, node, name).as_bytes()).to_bytes();
        Self { token: token.id(), signature: data_encoding::BASE64URL_NOPAD.encode(&signature) }
    }

    /// Whether the holder of the token with this key has signed it for this node.
    #[must_use]
    pub fn is_for(&self, key: &PublicKey, cluster: &ClusterName, node: &NodeId, name: &NodeName) -> bool {
        let signature = decoded_signature(&self.signature);
        signature
            .is_some_and(|signature| verify_strict(key, vouched(cluster, node, name).as_bytes(), &signature))
    }
}

fn vouched(cluster: &ClusterName, node: &NodeId, name: &NodeName) -> String {
    format!("meetpoint/v1/voucher\n{cluster}\n{node}\n{name}")
}

#[cfg(test)]
mod tests {
    use ed25519_dalek::SigningKey;

    use super::*;

    #[test]
    fn announcement_is_checked_against_its_bounds() {
        let check = |json: &str, expect: Result<(), &str>| {
            let said: Announcement = serde_json::from_str(json).expect(json);
            let found = said.check().map_err(|error| error.to_string());
            match expect {
                Ok(()) => assert_eq!(found, Ok(()), "{json}"),
                Err(word) => assert!(found.is_err_and(|error| error.starts_with(word)), "{json}"),
            }
        };
        check("{}", Ok(()));
        check(r#"{"addresses":["192.0.2.1:9000","[2001:db8::1]:9000","store.example:9000"]}"#, Ok(()));
        check(r#"{"region":"EU West","version":"1.2","capabilities":["storage"]}"#, Ok(()));
        for address in ["192.0.2.1", "192.0.2.1:0", ":9000", "2001:db8::1:9000", "a@b:1", "http://a:1"] {
            check(&format!(r#"{{"addresses":["{address}"]}}"#), Err("addresses"));
        }
        check(&format!(r#"{{"addresses":["a:1"{}]}}"#, r#","a:1""#.repeat(8)), Err("addresses"));
        check(r#"{"region":""}"#, Err("region"));
        check(r#"{"version":"a\nb"}"#, Err("version"));
        check(&format!(r#"{{"region":"{}"}}"#, "x".repeat(65)), Err("region"));
        check(r#"{"capabilities":["a","a"]}"#, Err("capabilities"));
        check(r#"{"capabilities":["a b"]}"#, Err("capabilities"));
        assert!(serde_json::from_str::<Announcement>(r#"{"adresses":[]}"#).is_err(), "a typing error");
    }

    #[test]
    fn a_voucher_is_for_one_node_and_name() {
        let token: JoinToken = "a-token-long-enough".parse().unwrap();
        let [alice, bob] = [1, 2].map(|byte| NodeId::from(&SigningKey::from_bytes(&[byte; 32])));
        let [name, other] = ["alice", "bob"].map(|name| name.parse::<NodeName>().unwrap());
        let [cluster, fleet] = ["default", "fleet"].map(|name| name.parse::<ClusterName>().unwrap());
        let voucher = Voucher::new(&token, &cluster, &alice, &name);
        let key = token.public_key();
        assert!(voucher.is_for(&key, &cluster, &alice, &name));
        assert!(!voucher.is_for(&key, &cluster, &bob, &name));
        assert!(!voucher.is_for(&key, &cluster, &alice, &other));
        assert!(!voucher.is_for(&key, &fleet, &alice, &name));
        let stranger = "another-long-token".parse::<JoinToken>().unwrap().public_key();
        assert!(!voucher.is_for(&stranger, &cluster, &alice, &name));
    }
}
