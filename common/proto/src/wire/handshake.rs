//! The handshake messages: `hello`, `challenge`, `proof` and `welcome`.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::{
    CertificateText, FrameDigest, MAX_CAPABILITIES, MAX_METADATA, MAX_METADATA_BYTES, REVISION,
    RevocationText, StunAccess,
};
use crate::host_proof::HostTrust;
use crate::id::{
    InstanceId, Mac, NodeId, Nonce, PresenceId, PublicKey, ResumeToken, SecretId, Signature, TokenId,
};
use crate::name::{Capability, MAX_NAME_LEN, NodeName};
use crate::network::{ClusterNetwork, EffectiveNetwork, NatBehavior, NetworkType};

/// The first message of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// [`PROTOCOL_VERSION`](super::PROTOCOL_VERSION).
    pub protocol: u16,
    /// Cluster to join.
    pub cluster: String,
    /// The name the node wants.
    pub name: String,
    /// The node's key.
    pub node_id: NodeId,
    /// A fresh nonce.
    pub nonce: Nonce,
    /// The join token that the node means to use.
    #[serde(default)]
    pub token: Option<TokenId>,
    /// The network type that the node declares.
    #[serde(default)]
    pub declared: Option<NetworkType>,
    /// `--node-addr`.
    #[serde(default)]
    pub node_addr: Option<SocketAddr>,
    /// The source address that the node uses towards the server.
    pub local_ip: IpAddr,
    /// The cluster type that the node insists on.
    #[serde(default)]
    pub expect: Option<ClusterNetwork>,
    /// The key lives only as long as the process: the registry may forget it with the session.
    #[serde(default)]
    pub ephemeral: bool,
    /// The node's software version. Its build metadata may name the operating system: `0.1.0+os.linux`.
    pub version: String,
    /// The cluster secrets that the node holds, the newest first. At most [`MAX_SECRETS`](super::MAX_SECRETS).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<SecretId>,
    /// The session to resume: it admits as the join token did, without a use of one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resume: Option<ResumeToken>,
    /// A membership certificate of the cluster's home server, for servers that are not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<Box<CertificateText>>,
    /// The node's description of itself, for people and programs.
    #[serde(default, skip_serializing_if = "Profile::is_empty")]
    pub profile: Profile,
    /// The node's [`REVISION`].
    #[serde(default, skip_serializing_if = "is_zero")]
    pub revision: u16,
    /// Tells a node that comes back from another process with the same key. Servers ignore it in a hello of revision 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<InstanceId>,
    /// The node takes a name that the operator has given it, from the welcome's certificate. Servers ignore it in a hello of revision 0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub renamable: bool,
    /// The node's pass. Servers ignore it in a hello of revision 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pass: Option<Pass>,
    /// Whether the node is a page, which has no UDP socket. Servers ignore this in revision 0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub page: bool,
    /// The digest of the frame that this message came in.
    #[serde(skip)]
    pub digest: FrameDigest,
}

/// A JWT by which an application's backend admits a node. Not yet verified.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Pass(pub String);

impl std::fmt::Debug for Pass {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Pass").finish_non_exhaustive()
    }
}

/// A node's description of itself, apart from its network.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    /// The node's capabilities: names of at most 63 characters. At most [`MAX_CAPABILITIES`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub capabilities: Vec<String>,
    /// The name of the node's data centre.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub datacenter: Option<String>,
    /// The name of the node's rack.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    /// Anything else: names, and values without control characters. At most [`MAX_METADATA`] of
    /// together [`MAX_METADATA_BYTES`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, String>,
}

/// Why a profile is refused.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ProfileError {
    /// Too many capabilities, or one is no name.
    #[error(
        "invalid capabilities: expected at most {MAX_CAPABILITIES} unique names, each consisting of 1 to \
         {MAX_NAME_LEN} letters, digits, '.', '_' or '-'"
    )]
    Capabilities,
    /// The named field does not hold a valid name.
    #[error(
        "invalid {0}: expected 1 to {MAX_NAME_LEN} letters, digits, '.', '_' or '-', starting with a letter \
         or digit"
    )]
    Place(&'static str),
    /// Too many entries, too long, a key that is no name, or a control character.
    #[error(
        "invalid metadata: expected at most {MAX_METADATA} entries and {MAX_METADATA_BYTES} bytes in total; \
         keys must be valid names, and values must not contain control characters"
    )]
    Metadata,
}

impl Profile {
    /// Whether no field is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Checks every bound, and gives the capabilities in order.
    ///
    /// # Errors
    /// [`ProfileError`] names the field and what it may be.
    pub fn check(&self) -> Result<Vec<Capability>, ProfileError> {
        let is_name = |text: &str| text.parse::<NodeName>().is_ok();
        for (field, place) in [("datacenter", &self.datacenter), ("rack", &self.rack)] {
            if place.as_deref().is_some_and(|place| !is_name(place)) {
                return Err(ProfileError::Place(field));
            }
        }
        let bytes: usize = self.metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
        let fits = |(key, value): (&String, &String)| is_name(key) && !value.chars().any(char::is_control);
        if self.metadata.len() > MAX_METADATA || bytes > MAX_METADATA_BYTES || !self.metadata.iter().all(fits)
        {
            return Err(ProfileError::Metadata);
        }
        let count = self.capabilities.len();
        let parsed: Result<Vec<Capability>, _> = self.capabilities.iter().map(|text| text.parse()).collect();
        let mut capabilities = parsed.map_err(|_| ProfileError::Capabilities)?;
        capabilities.sort();
        capabilities.dedup();
        if count > MAX_CAPABILITIES || capabilities.len() != count {
            return Err(ProfileError::Capabilities);
        }
        Ok(capabilities)
    }
}

/// Answers a challenge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    /// By the node's key, [`crate::join::Domain::Node`].
    pub node: Signature,
    /// By the token's key, [`crate::join::Domain::Admission`].
    #[serde(default)]
    pub admission: Option<Signature>,
    /// By the cluster secrets that hello names, in that order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<Mac>,
}

/// The server's answer to hello. The node signs it together with its hello.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Challenge {
    /// A fresh nonce.
    pub nonce: Nonce,
    /// The cluster's key.
    pub cluster_key: PublicKey,
    /// This server does not hold the cluster's key: the welcome will be signed with this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_key: Option<PublicKey>,
    /// The server's [`REVISION`].
    #[serde(default, skip_serializing_if = "is_zero")]
    pub revision: u16,
    /// The server has accepted the proof in the node's [`EarlyJoin`](super::EarlyJoin), so the node
    /// must not send another one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub proven: bool,
    /// The digest of the frame that this message came in.
    #[serde(skip)]
    pub digest: FrameDigest,
}

impl Challenge {
    /// A challenge of this software's revision.
    #[must_use]
    pub fn new(nonce: Nonce, cluster_key: PublicKey, server_key: Option<PublicKey>) -> Self {
        Self {
            nonce,
            cluster_key,
            server_key,
            revision: REVISION,
            proven: false,
            digest: FrameDigest::default(),
        }
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde requires this signature")]
fn is_zero(number: &u16) -> bool {
    *number == 0
}

/// The server's last message of the handshake: the node is a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    /// By the cluster's key, [`crate::join::Domain::Welcome`]; or the server's, if the challenge named one.
    pub signature: Signature,
    /// The presence that begins.
    pub session: PresenceId,
    /// The cluster's type.
    pub kind: ClusterNetwork,
    /// The cluster's effective network.
    pub effective: EffectiveNetwork,
    /// The source address of this control connection, as the server sees it.
    pub observed: SocketAddr,
    /// The server's clock, milliseconds since 1970: nodes judge expiries by it.
    pub now_unix_ms: u64,
    /// The node's membership.
    pub certificate: CertificateText,
    /// Where to have the mapping observed. Absent in effectively PRIVATE clusters.
    #[serde(default)]
    pub stun: Option<StunAccess>,
    /// Silence after which either side gives the connection up.
    pub idle_timeout_ms: u32,
    /// Names this membership when the node comes back. Absent: the token that it came with stays valid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_token: Option<ResumeToken>,
    /// Removed nodes, whose certificates may not have expired yet. At most [`MAX_REVOCATIONS`](super::MAX_REVOCATIONS), the newest;
    /// the server itself refuses all of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub revoked: Vec<RevocationText>,
    /// The behavior that another member has found for the NAT at the same address. It may be wrong, and only decides the order of
    /// the node's own tests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<NatBehavior>,
    /// The server keeps leases. Servers of earlier releases and foreign servers do not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leases: bool,
    /// The server is one of several, and serves alone because it reaches no leader. The node's peers may be at the others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leaderless: bool,
    /// The cluster has access rules: a peer may do only what its permit allows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_rules: bool,
    /// The cluster's servers as `name@host:port`, if it has several. At most [`MAX_SEEDS`](crate::secret::channel::MAX_SEEDS).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seeds: Vec<String>,
    /// How to verify the hosts of the seeds. Servers of earlier releases omit this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trust: Option<HostTrust>,
}
