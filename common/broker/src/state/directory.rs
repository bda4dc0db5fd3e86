//! Snapshots of the peer directory, used to compute deferred updates.

use std::collections::BTreeMap;
use std::sync::Arc;

use meetpoint_proto::NodeId;

use crate::api::ConnId;

/// One version of the directory. The members that were told it share it, and a change copies it.
pub(crate) type DirectoryVersion = Arc<BTreeMap<ConnId, Arc<DirectoryEntry>>>;

/// A member in the directory, with the messages that add and remove it.
#[derive(Debug)]
pub(crate) struct DirectoryEntry {
    pub(crate) node: NodeId,
    pub(crate) added: Arc<str>,
    pub(crate) removed: Arc<str>,
}

/// The versions of one cluster.
#[derive(Debug, Default)]
pub(crate) struct DirectoryVersions {
    pub(crate) current: DirectoryVersion,
    /// The version at the start of the last search for lagging members.
    pub(crate) searched: DirectoryVersion,
    /// The member at which a running search goes on.
    pub(crate) next: Option<NodeId>,
}
