//! The status report that a member of the cluster layer (`meetpoint-cluster`) sends to its server.
//!
//! The report describes the health of the other members and the sender's load.

use serde::{Deserialize, Serialize};

use super::MAX_TEXT_LEN;
use crate::id::NodeId;

/// The maximum number of nodes in each list of a [`MemberReport`].
///
/// A frame with three full lists is about 41 KiB.
pub const MAX_REPORTED_NODES: usize = 250;

/// The maximum number of services in a [`MemberWork`].
pub const MAX_REPORTED_SERVICES: usize = 16;

/// A cluster member's report on the health of the other members.
///
/// Members that do not appear in any list are considered alive. Each list is limited to
/// [`MAX_REPORTED_NODES`] entries.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// Members that are not responding and may have failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suspect: Vec<NodeId>,
    /// Members that stopped responding at the same time, and are assumed to be on the other side of
    /// a network partition.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parted: Vec<NodeId>,
    /// Members that have been unresponsive for long enough to be considered dead.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dead: Vec<NodeId>,
    /// The workload of the reporting member, or `None` if it has nothing to report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub work: Option<MemberWork>,
}

/// Statistics about the work that a cluster member performs for other members.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberWork {
    /// The statistics for each service that the member offers, limited to [`MAX_REPORTED_SERVICES`]
    /// entries.
    #[serde(default)]
    pub services: Vec<ServiceWork>,
    /// The number of sessions that the member currently owns.
    #[serde(default)]
    pub sessions: u64,
    /// The number of sessions that the member has taken over from other members since it started.
    #[serde(default)]
    pub moved: u64,
    /// The average quality of the member's connections to other members, from 0 to 100, or `None`
    /// if no connection has been measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub links: Option<u8>,
}

/// Call statistics for one service on one cluster member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceWork {
    /// The name of the service.
    pub name: String,
    /// The number of calls that are currently in progress.
    pub in_flight: u32,
    /// The maximum number of calls that the member handles concurrently.
    pub limit: u32,
    /// The number of calls completed per second during the last sampling interval.
    pub per_second: u32,
    /// The average duration of those calls, in microseconds.
    pub took_us: u32,
}

impl MemberReport {
    /// Truncates each list in the report to its maximum length.
    ///
    /// Services with names that are too long are also removed.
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
