//! A member, as programs see it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant, SystemTime};

use meetpoint::{Detour, NodeId};
use meetpoint_cluster_machine::{LinkHealth, Member as MemberRecord, Standing};

use crate::details::Details;

/// A member, as this one knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// The member's key.
    pub id: NodeId,
    /// The member's name.
    pub name: String,
    /// The source address of the member's datagrams, as long as this member has a connection to it. A NAT may change it.
    pub address: Option<SocketAddr>,
    /// The member's state.
    pub state: State,
    /// For how long it has been in this state.
    pub in_state_for: Duration,
    /// Rises with each start of its process, each change of its metadata, and each time that it contradicts a suspicion.
    pub incarnation: u64,
    /// When its process started, in milliseconds since 1970 by its own clock.
    pub started_unix_ms: u64,
    /// How long ago this member last heard from it directly; only neighbours do.
    pub last_heard: Option<Duration>,
    /// The member's data center, if it has set one ([`Cluster::describe`](crate::Cluster::describe)).
    pub datacenter: Option<String>,
    /// The member's rack.
    pub rack: Option<String>,
    /// How much work the member can take, in a unit of the program's choice.
    pub capacity: Option<u32>,
    /// How many tasks the member has.
    pub processes: Option<u32>,
    /// The member's other metadata.
    pub metadata: BTreeMap<String, String>,
    /// The third member that carries what both send each other, if that is quicker.
    pub detour: Option<Detour>,
    /// The quality of the connection to the member, if this member has one.
    pub link: Option<LinkHealth>,
}

/// The state of a member in the failure detector.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// Only for this member itself, until another one has answered it. Other members are first reported when they are alive.
    Joining,
    /// The member answers.
    Alive,
    /// The member does not answer, and may be dead.
    Suspect,
    /// The member has not answered for too long.
    Dead,
    /// The member has left, was removed, or another one has its name now.
    Left,
}

impl State {
    /// The word for it in JSON and in tables.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Joining => "joining",
            Self::Alive => "alive",
            Self::Suspect => "suspect",
            Self::Dead => "dead",
            Self::Left => "left",
        }
    }
}

impl Member {
    pub(crate) fn new(now: Instant, known: &MemberRecord) -> Self {
        let Details { datacenter, rack, capacity, processes, metadata } =
            Details::read(&known.profile.details);
        Self {
            id: known.id,
            name: known.profile.name.to_string(),
            address: None,
            state: match known.standing {
                Standing::Alive => State::Alive,
                Standing::Suspect => State::Suspect,
                Standing::Dead => State::Dead,
                Standing::Left | Standing::Removed => State::Left,
            },
            in_state_for: now.saturating_duration_since(known.since),
            incarnation: known.incarnation,
            started_unix_ms: known.profile.started_unix_ms,
            last_heard: known.last_heard.map(|heard| now.saturating_duration_since(heard)),
            datacenter,
            rack,
            capacity,
            processes,
            metadata,
            detour: None,
            link: None,
        }
    }

    /// A member that this one has never known, from its own description.
    pub(crate) fn gone(id: NodeId, name: &str, details: &[u8]) -> Self {
        let Details { datacenter, rack, capacity, processes, metadata } = Details::read(details);
        Self {
            id,
            name: name.to_owned(),
            address: None,
            state: State::Left,
            in_state_for: Duration::ZERO,
            incarnation: 0,
            started_unix_ms: 0,
            last_heard: None,
            datacenter,
            rack,
            capacity,
            processes,
            metadata,
            detour: None,
            link: None,
        }
    }

    /// How long the member's process has been running, as far as both clocks agree. For a member that is gone: the time since its start.
    #[must_use]
    pub fn uptime(&self) -> Duration {
        let started = SystemTime::UNIX_EPOCH + Duration::from_millis(self.started_unix_ms);
        SystemTime::now().duration_since(started).unwrap_or_default()
    }
}
