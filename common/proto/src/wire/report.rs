//! The report of a member of the cluster layer (`meetpoint-cluster`) to its server about the other members.

use serde::{Deserialize, Serialize};

use super::MAX_TEXT_LEN;
use crate::id::NodeId;

/// Nodes in each list of a [`MemberReport`]. With three full lists a frame has some 41 KiB.
pub const MAX_REPORTED_NODES: usize = 250;

/// Services in a [`MemberWork`].
pub const MAX_REPORTED_SERVICES: usize = 16;

/// One member's report on the other members. Members that it does not name are alive.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// Members that do not answer, and may be dead. At most [`MAX_REPORTED_NODES`], as in the other lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suspect: Vec<NodeId>,
    /// Members that went silent together: they are on the other side of a partition.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parted: Vec<NodeId>,
    /// Members that have not answered for too long.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dead: Vec<NodeId>,
    /// The member's own work for the others. Absent if it reports none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub work: Option<MemberWork>,
}

/// A member's work for the others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberWork {
    /// The services that the member offers: [`MAX_REPORTED_SERVICES`] at most.
    #[serde(default)]
    pub services: Vec<ServiceWork>,
    /// Sessions that the member owns.
    #[serde(default)]
    pub sessions: u64,
    /// Sessions that the member has taken over from others since it was started.
    #[serde(default)]
    pub moved: u64,
    /// The quality of the member's connections to other members, from 0 to 100. Absent: none was measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub links: Option<u8>,
}

/// The calls of a service at one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceWork {
    /// The service's name.
    pub name: String,
    /// Calls that the member is working on.
    pub in_flight: u32,
    /// Calls that the member takes at the same time.
    pub limit: u32,
    /// Calls that the member has answered a second, lately.
    pub per_second: u32,
    /// How long an answer took on average, in microseconds.
    pub took_us: u32,
}

impl MemberReport {
    /// Shortens each list to its limit.
    pub fn truncate(&mut self) {
        for list in [&mut self.suspect, &mut self.parted, &mut self.dead] {
            list.truncate(MAX_REPORTED_NODES);
        }
        if let Some(work) = &mut self.work {
            work.services.truncate(MAX_REPORTED_SERVICES);
            work.services.retain(|service| service.name.len() <= MAX_TEXT_LEN);
        }
    }
}
