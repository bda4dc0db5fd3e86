//! Events of a cluster.

use std::time::Duration;

use bytes::Bytes;
use meetpoint_cluster_machine::{Quorum, Reason};

use crate::member::Member;

/// An event of a cluster, as this member sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// A member is there.
    Up {
        /// The member.
        member: Member,
        /// A member of this name was there before, and had been dead, had left, or was replaced by this one.
        returned: bool,
    },
    /// A member does not answer. [`Event::Trusted`], [`Event::Down`] or [`Event::Partition`] follows.
    Suspected(Member),
    /// A suspected member has answered.
    Trusted(Member),
    /// A member is gone.
    Down {
        /// The member.
        member: Member,
        /// The reason.
        reason: Reason,
    },
    /// A member has other metadata.
    Updated(Member),
    /// Many members went silent together: the network between them and this one has failed. There is no [`Event::Down`] for them.
    /// The event is repeated if more of them are found.
    Partition {
        /// Members on this side, this one included.
        here: usize,
        /// Members on the other side.
        there: usize,
    },
    /// Most members of the other side are back.
    Healed,
    /// This side of the cluster has the quorum (`true`) or has lost it.
    Quorum(bool),
    /// The cluster has another [quorum rule](crate::Cluster::set_quorum).
    QuorumRule {
        /// The rule.
        rule: Quorum,
        /// The previous rule, as long as a side needs that too. Another event follows when all members have confirmed the change.
        previous: Option<Quorum>,
    },
    /// A member was lost, and this one has taken over its share of the work. Calls go to others since the member was suspected.
    Recovered {
        /// The member that was lost.
        member: Member,
        /// From the first suspicion until the member was declared dead.
        dead_after: Duration,
        /// From the first suspicion until all sessions were where they belong.
        recovered_after: Duration,
        /// Sessions that this member has taken over meanwhile.
        sessions: u64,
    },
    /// A key of a service that this member offers gets so many calls that other members share them.
    Hotspot {
        /// The service.
        service: String,
        /// The [key](crate::Call::key).
        key: Bytes,
        /// On average over the last minute, at all members together.
        calls_per_second: u32,
        /// The number of members that share the calls.
        members: u8,
    },
    /// Messages that this member's name had [kept](crate::Message::keep) have expired before they were taken.
    Expired {
        /// The member for which they were kept.
        to: String,
        /// The messages' name.
        name: String,
        /// Their number.
        count: u64,
    },
    /// A living member that started earlier has this member's name. This one has left the cluster again.
    NameTaken {
        /// The id of the one that has the name.
        by: meetpoint::NodeId,
        /// When its process started, in milliseconds since 1970.
        started_unix_ms: u64,
    },
    /// The founder has come back without its data folder, and has founded the cluster anew. This member joins that, or leaves, as
    /// [`Builder::new_founder`](crate::Builder::new_founder) says.
    FoundedAnew,
    /// The server does not take this member any more, for example because an operator has removed it. The last event.
    Rejected(meetpoint::Refusal),
    /// A background task of this member or its node has failed, and the member has ended with it. To the others it looks like a crash. The
    /// last event.
    TaskFailed(meetpoint::TaskFailure),
    /// This reader was too slow and has missed this many events; [`Cluster::members`](crate::Cluster::members) has the current
    /// state.
    Missed(u64),
}
