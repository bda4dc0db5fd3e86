//! Messages for resuming a member's session after a leader change.
//!
//! The leader gives each follower a [`PresenceRecord`] for every node connected through that
//! follower. After a leader change, the follower passes the records to the new leader, which sends
//! each node a [`Resumption`]. No signature is required, because the node has already proven
//! ownership of its key on this connection.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use super::{CertificateText, RevocationText, StunAccess};
#[cfg(doc)]
use super::{Hello, Welcome};
use crate::id::{InstanceId, PresenceId};
use crate::network::{EffectiveNetwork, NetworkType};

/// The members of the [`Welcome`] that a new leader replaces. The others stay as they were, the certificate too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resumption {
    /// The presence that begins.
    pub session: PresenceId,
    /// The cluster's effective network.
    pub effective: EffectiveNetwork,
    /// The server's clock, milliseconds since 1970.
    pub now_unix_ms: u64,
    /// Where to have the mapping observed. Absent in effectively PRIVATE clusters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stun: Option<StunAccess>,
    /// Removed nodes, as in the welcome.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub revoked: Vec<RevocationText>,
    /// The server serves alone, as in the welcome.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leaderless: bool,
    /// The cluster has access rules, as in the welcome.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_rules: bool,
}

/// The facts about a member that its node states only when it joins. Records pass between servers, never to nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PresenceRecord {
    /// The member's newest certificate, with its cluster, key, name and capabilities.
    pub certificate: CertificateText,
    /// As in [`Hello`].
    pub revision: u16,
    /// As in [`Hello`].
    pub instance: Option<InstanceId>,
    /// As in [`Hello`].
    pub ephemeral: bool,
    /// As in [`Hello`].
    pub declared: Option<NetworkType>,
    /// As in [`Hello`].
    pub node_addr: Option<SocketAddr>,
    /// As in [`Hello`].
    pub local_ip: IpAddr,
    /// As in [`Hello`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub page: bool,
    /// The `Origin` header of the connection, if a browser has opened it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
}
