//! Per-node state for nodes that count as online as long as they keep sending announcements.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use meetpoint_proto::directory::Announcement;
use meetpoint_proto::{NodeName, PresenceId};

use super::stamps::Stamps;
use crate::api::Stamp;

/// The state of a node that announces itself.
#[derive(Debug, Default)]
pub(crate) struct Announced {
    /// The time stamps of the messages that the node has signed.
    pub(crate) stamps: Stamps,
    /// `None`: the node has left, or was silent for too long.
    pub(crate) current: Option<LatestAnnouncement>,
}

#[derive(Debug)]
pub(crate) struct LatestAnnouncement {
    pub(crate) name: NodeName,
    pub(crate) source: IpAddr,
    pub(crate) heard: Instant,
    pub(crate) reported: Arc<Announcement>,
    /// `None`: the node has a control connection.
    pub(crate) stay: Option<AnnouncedPresence>,
}

/// A presence by announcements.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AnnouncedPresence {
    pub(crate) id: PresenceId,
    pub(crate) since: Instant,
    /// The source address at which the presence began, and is counted.
    pub(crate) source: IpAddr,
}

impl Announced {
    /// The node is present by its announcements, and not by a control connection.
    pub(crate) fn is_present(&self) -> bool {
        self.current.as_ref().is_some_and(|current| current.stay.is_some())
    }

    /// Whether an announcement with this stamp is stale. A retry of the current announcement is not: the node may have missed the
    /// answer.
    pub(crate) fn is_stale(&self, stamp: Stamp) -> bool {
        if self.stamps.is_last(stamp) { self.current.is_none() } else { self.stamps.is_replay(stamp) }
    }
}
