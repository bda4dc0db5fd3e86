//! Membership certificates and their revocations.
//!
//! Both are signed with the cluster key. A certificate proves that a node is a member and binds it
//! to a name. A revocation ends that membership.
//!
//! Peers verify each other's certificates in every introduction. This lets a server that does not
//! have the cluster key serve existing members without contacting the cluster's home server. Such a
//! server cannot add members, because it cannot sign certificates.
//!
//! A revocation applies to all certificates that expire no later than its `until` time. A
//! certificate with a later expiry must have been issued after the removal, which means that the
//! cluster has readmitted the node. Lifting a revocation therefore requires no notification: peers
//! simply accept the new certificate.

use std::fmt;
use std::str::FromStr;

use ed25519_dalek::{Signer, SigningKey};
use thiserror::Error;

use crate::id::{NodeId, PublicKey, Signature};
use crate::join::{field, verify_strict};
use crate::name::{Capability, ClusterName, NodeName};
use crate::wire::{CertificateText, MAX_CAPABILITIES, RevocationText};

const DOMAIN: &[u8] = b"meetpoint/v1/membership";
const REVOCATION_DOMAIN: &[u8] = b"meetpoint/v1/revocation";
/// A certificate is accepted this long before it begins: clocks differ.
pub const MAX_SKEW_S: u64 = 300;

/// The content of a verified certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// The cluster that the certificate is for.
    pub cluster: ClusterName,
    /// The member's key.
    pub node: NodeId,
    /// The member's name.
    pub name: NodeName,
    /// When the certificate was made, in seconds since 1970.
    pub not_before_unix_s: u64,
    /// When the certificate expires, in seconds since 1970.
    pub not_after_unix_s: u64,
    /// The member's capabilities, as it reports them, in order.
    pub capabilities: Vec<Capability>,
}

/// Why a certificate is refused.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CertificateError {
    /// A field that does not parse.
    #[error("invalid field in membership certificate: {0}")]
    BadField(&'static str),
    /// Not signed by this cluster.
    #[error("the membership certificate is not signed by this cluster's key")]
    BadSignature,
    /// The certificate has expired.
    #[error(
        "the membership certificate expired {ago_s} s ago according to the local clock; either the node was \
         offline for too long or the clock is wrong"
    )]
    Expired {
        /// How long ago, in seconds.
        ago_s: u64,
    },
    /// The certificate is not valid yet.
    #[error(
        "the membership certificate is not valid for another {ahead_s} s; check the clocks on this machine \
         and on the home server"
    )]
    NotYetValid {
        /// The time until it becomes valid, in seconds.
        ahead_s: u64,
    },
}

impl Certificate {
    /// Signs the certificate with the cluster's key.
    #[must_use]
    pub fn sign(&self, cluster_key: &SigningKey) -> CertificateText {
        let signature = Signature::from_bytes(cluster_key.sign(&self.message()).to_bytes());
        CertificateText {
            cluster: self.cluster.to_string(),
            node_id: self.node,
            name: self.name.to_string(),
            not_before_unix_s: self.not_before_unix_s,
            not_after_unix_s: self.not_after_unix_s,
            capabilities: self.capabilities.iter().map(ToString::to_string).collect(),
            signature,
        }
    }

    /// Checks signature and time.
    ///
    /// # Errors
    /// [`CertificateError`] says which check failed; nothing of a refused certificate is to be used.
    pub fn verify(
        text: &CertificateText,
        cluster_key: &PublicKey,
        now_unix_s: u64,
    ) -> Result<Self, CertificateError> {
        let certificate = Self::parse(text)?;
        if !verify_strict(cluster_key, &certificate.message(), &text.signature) {
            return Err(CertificateError::BadSignature);
        }
        let Self { not_before_unix_s, not_after_unix_s, .. } = certificate;
        if now_unix_s >= not_after_unix_s {
            return Err(CertificateError::Expired { ago_s: now_unix_s - not_after_unix_s });
        }
        if now_unix_s.saturating_add(MAX_SKEW_S) < not_before_unix_s {
            return Err(CertificateError::NotYetValid { ahead_s: not_before_unix_s - now_unix_s });
        }
        Ok(certificate)
    }

    fn parse(text: &CertificateText) -> Result<Self, CertificateError> {
        let capabilities = text.capabilities.iter().take(MAX_CAPABILITIES + 1).map(|text| text.parse());
        let capabilities = capabilities.collect::<Result<Vec<Capability>, _>>();
        let capabilities = capabilities.ok().filter(|list| list.len() <= MAX_CAPABILITIES);
        Ok(Self {
            cluster: text.cluster.parse().map_err(|_| CertificateError::BadField("cluster"))?,
            node: text.node_id,
            name: text.name.parse().map_err(|_| CertificateError::BadField("name"))?,
            not_before_unix_s: text.not_before_unix_s,
            not_after_unix_s: text.not_after_unix_s,
            capabilities: capabilities.ok_or(CertificateError::BadField("capabilities"))?,
        })
    }

    fn message(&self) -> Vec<u8> {
        let mut message = Vec::with_capacity(256);
        field(&mut message, DOMAIN);
        field(&mut message, self.cluster.as_str().as_bytes());
        field(&mut message, self.node.as_bytes());
        field(&mut message, self.name.as_str().as_bytes());
        field(&mut message, &self.not_before_unix_s.to_be_bytes());
        field(&mut message, &self.not_after_unix_s.to_be_bytes());
        for capability in &self.capabilities {
            field(&mut message, capability.as_str().as_bytes());
        }
        message
    }
}

/// The cluster's statement that a key is no longer a member's, whatever certificate it shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Revocation {
    /// The former member's key.
    pub node: NodeId,
    /// When the node's last certificate has expired, in seconds since 1970.
    pub until_unix_s: u64,
}

impl Revocation {
    /// Signs the revocation with the cluster's key.
    #[must_use]
    pub fn sign(&self, cluster: &ClusterName, cluster_key: &SigningKey) -> RevocationText {
        let signature = Signature::from_bytes(cluster_key.sign(&self.message(cluster)).to_bytes());
        RevocationText { id: self.node, until_unix_s: self.until_unix_s, signature }
    }

    /// The revocation, if this cluster has signed it.
    #[must_use]
    pub fn verify(text: &RevocationText, cluster: &ClusterName, cluster_key: &PublicKey) -> Option<Self> {
        let revocation = Self { node: text.id, until_unix_s: text.until_unix_s };
        verify_strict(cluster_key, &revocation.message(cluster), &text.signature).then_some(revocation)
    }

    fn message(&self, cluster: &ClusterName) -> Vec<u8> {
        let mut message = Vec::with_capacity(192);
        field(&mut message, REVOCATION_DOMAIN);
        field(&mut message, cluster.as_str().as_bytes());
        field(&mut message, self.node.as_bytes());
        field(&mut message, &self.until_unix_s.to_be_bytes());
        message
    }
}

/// A member's credentials for a foreign server: its certificate, and the cluster's key, by which peers' certificates are checked.
/// Its text form is one line. It contains no secret, and is of use only with the node's key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MembershipCertificate {
    /// The cluster's key.
    pub cluster_key: PublicKey,
    /// The certificate. Not yet verified.
    pub certificate: CertificateText,
}

/// The text is no membership certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error(
    "expected the cluster key and a membership certificate on one line, in the format a node saves after \
     joining"
)]
pub struct ParseMembershipCertificateError;

impl fmt::Display for MembershipCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.cluster_key, crate::wire::encode(&self.certificate))
    }
}

impl FromStr for MembershipCertificate {
    type Err = ParseMembershipCertificateError;

    fn from_str(text: &str) -> Result<Self, ParseMembershipCertificateError> {
        let (key, certificate) = text.trim().split_once(' ').ok_or(ParseMembershipCertificateError)?;
        let certificate = serde_json::from_str(certificate).map_err(|_| ParseMembershipCertificateError)?;
        Ok(Self { cluster_key: key.parse().map_err(|_| ParseMembershipCertificateError)?, certificate })
    }
}
