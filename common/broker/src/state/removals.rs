//! Queued node removal notifications for members that do not receive live directory updates.

use std::collections::{BTreeSet, VecDeque};
use std::time::Instant;

use meetpoint_proto::NodeId;

use crate::api::ConnId;

/// The removals of one cluster.
#[derive(Debug, Default)]
pub(crate) struct Removals {
    /// The members that may have peers, and are no subscribers.
    pub(crate) with_peers: BTreeSet<ConnId>,
    /// Removed nodes, each with the next of those members to be told.
    pub(crate) pending: VecDeque<(NodeId, ConnId)>,
    /// The last removals, as many as a welcome has.
    pub(crate) recent: VecDeque<(Instant, NodeId)>,
}
