//! The agent's configuration.

use std::net::SocketAddr;
use std::time::Duration;

use ed25519_dalek::SigningKey;
use meetpoint_proto::wire::Profile;
use meetpoint_proto::{
    ClusterName, ClusterNetwork, ClusterSecret, JoinToken, MembershipCertificate, NetworkType, NodeName,
};

/// The node's configuration. Only the secrets change during its life.
#[derive(Clone)]
pub struct Config {
    /// The node's key.
    pub key: SigningKey,
    /// Cluster to join.
    pub cluster: ClusterName,
    /// Name to join under.
    pub name: NodeName,
    /// The join token, if the node joins with one.
    pub token: Option<JoinToken>,
    /// The cluster secrets to join with, newest first. At most
    /// [`meetpoint_proto::wire::MAX_SECRETS`] are used.
    pub secrets: Vec<ClusterSecret>,
    /// The certificate that admits the node at servers that are not the cluster's home.
    pub membership: Option<MembershipCertificate>,
    /// The node's description of itself. The server rejects it if it exceeds the limits.
    pub profile: Profile,
    /// The network type that the user declares.
    pub declared: Option<NetworkType>,
    /// The node's address, if the user gave it.
    pub node_addr: Option<SocketAddr>,
    /// The cluster type that the user requires. With `Private`, no traffic leaves the private
    /// network.
    pub expect: Option<ClusterNetwork>,
    /// Whether the key lives only as long as the process.
    pub ephemeral: bool,
    /// Whether the node accepts another name that the operator has assigned to it.
    pub renamable: bool,
    /// Software version, for the registry.
    pub version: String,
    /// The backoff for reconnecting.
    pub backoff: BackoffConfig,
}

/// Exponential backoff with jitter: each delay is between a quarter of its ceiling and all of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BackoffConfig {
    /// First delay.
    pub base: Duration,
    /// Longest delay.
    pub max: Duration,
    /// How long the node tries to reach a server before it stops. `None` means forever.
    pub give_up_after: Option<Duration>,
}

impl Default for BackoffConfig {
    fn default() -> Self {
        Self { base: Duration::from_secs(1), max: Duration::from_secs(30), give_up_after: None }
    }
}
