//! The description of one case. It is plain data, so that it can be shrunk and saved.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use meetpoint_sim::live::MAX_POLL_BUDGET;
use meetpoint_sim::nats::Nat;
use serde::{Deserialize, Serialize};

/// A larger group is a crowd, and its server is a hub.
pub(super) const MAX_SMALL_GROUP: usize = 12;

/// The index of a node. Nodes are numbered group by group.
pub(super) type NodeIndex = usize;
/// The index of a group, which is also the number of its site.
pub(super) type GroupIndex = usize;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) server: Server,
    pub(super) loss_permille: u64,
    pub(super) groups: Vec<Group>,
    pub(super) programs: Vec<Program>,
    pub(super) faults: Vec<Fault>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) struct Server {
    pub(super) kind: ServerKind,
    /// If this is set, the nodes join with passes instead of a join token.
    pub(super) pass_lifetime_s: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum ServerKind {
    /// The README's server, which has no relay and shares the NAT of the first group.
    InOffice,
    Public,
    PublicWithRelay,
}

/// A site with identical machines, each of which runs one node.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) struct Group {
    pub(super) nodes: usize,
    pub(super) nat: Nat,
    pub(super) container: Container,
    pub(super) one_way_ms: u64,
    pub(super) kbit_per_s: u64,
    pub(super) buffer_ms: u64,
    /// The CPU time of one poll or packet.
    pub(super) step_us: u64,
    /// How many operations a task may complete before it has to yield.
    pub(super) poll_budget: u8,
    pub(super) receive_budget_mib: u64,
}

impl Group {
    /// The group that shrinking aims for.
    pub(super) const PLAIN: Self = Self {
        nodes: 1,
        nat: Nat::PortRestricted,
        container: Container::None,
        one_way_ms: 10,
        kbit_per_s: 100_000,
        buffer_ms: 50,
        step_us: 2,
        poll_budget: MAX_POLL_BUDGET,
        receive_budget_mib: 1_024,
    };
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum Container {
    None,
    Unpublished,
    Published,
    /// Only the group's first node is in a container, which is unpublished.
    FirstOnly,
}

/// A program that all nodes of the group `from` run against the first node of the group `to`.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) struct Program {
    pub(super) at_ms: u64,
    pub(super) from: GroupIndex,
    pub(super) to: GroupIndex,
    pub(super) kind: ProgramKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum ProgramKind {
    /// Requests and responses on one long-lived stream.
    Echo {
        len: usize,
        every_ms: u64,
    },
    Datagrams {
        every_ms: u64,
    },
    Upload(Upload),
    /// Broadcasts in a room, which the nodes of both groups enter.
    Room {
        every_ms: u64,
        /// The time between the entries of two consecutive nodes.
        #[serde(default)]
        stagger_ms: u64,
    },
    /// A write to a dialed stream, directly followed by the node's shutdown.
    Farewell {
        len: usize,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) struct Upload {
    /// The length of a first stream, which is read promptly and earns the sender credit. The clients
    /// take turns to send it.
    pub(super) warm_up_len: usize,
    pub(super) streams: usize,
    pub(super) len: usize,
    /// The time between opening one stream and the next.
    pub(super) stagger_ms: u64,
    /// How long the receiver waits before it reads.
    pub(super) pause_ms: u64,
    pub(super) order: ReadOrder,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum ReadOrder {
    Concurrently,
    InTurn,
    LastFirst,
    /// The receiver drops the streams unread.
    Never,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) struct Fault {
    pub(super) at_ms: u64,
    pub(super) for_ms: u64,
    pub(super) kind: FaultKind,
}

/// A fault of a group affects its site or, if it concerns a machine, its first node.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum FaultKind {
    UdpBlocked(GroupIndex),
    /// The link drops full-size UDP packets, but forwards connectivity checks and short messages.
    LargePacketsDropped(GroupIndex),
    /// The link becomes very slow, but keeps its buffer.
    Throttled(GroupIndex),
    Outage(GroupIndex),
    NatRestarted(GroupIndex),
    NewPublicAddress(GroupIndex),
    NewLocalAddress(GroupIndex),
    Frozen(GroupIndex),
    NodeKilled(GroupIndex),
    NodeStopped(GroupIndex),
    ServerKilled,
    ServerStopped,
    ServerOutage,
    ServerFrozen,
    /// The server is restarted without its relay, and later with it.
    RelayDisabled,
    /// The cluster has no public seed, so it is private. The end of this fault is an upgrade.
    SeedMissing,
}

impl FaultKind {
    pub(super) fn group_mut(&mut self) -> Option<&mut GroupIndex> {
        match self {
            Self::UdpBlocked(group)
            | Self::LargePacketsDropped(group)
            | Self::Throttled(group)
            | Self::Outage(group)
            | Self::NatRestarted(group)
            | Self::NewPublicAddress(group)
            | Self::NewLocalAddress(group)
            | Self::Frozen(group)
            | Self::NodeKilled(group)
            | Self::NodeStopped(group) => Some(group),
            Self::ServerKilled
            | Self::ServerStopped
            | Self::ServerOutage
            | Self::ServerFrozen
            | Self::RelayDisabled
            | Self::SeedMissing => None,
        }
    }

    pub(super) fn group(mut self) -> Option<GroupIndex> {
        self.group_mut().copied()
    }

    pub(super) fn is_instant(self) -> bool {
        matches!(self, Self::NatRestarted(_) | Self::NewPublicAddress(_) | Self::NewLocalAddress(_))
    }
}

impl Fault {
    pub(super) fn span(&self) -> Range<Duration> {
        Duration::from_millis(self.at_ms)..Duration::from_millis(self.at_ms + self.for_ms)
    }
}

impl Plan {
    pub(super) fn node_count(&self) -> usize {
        self.groups.iter().map(|group| group.nodes).sum()
    }

    pub(super) fn nodes_of(&self, group: GroupIndex) -> Range<NodeIndex> {
        let first = self.groups[..group].iter().map(|group| group.nodes).sum();
        first..first + self.groups[group].nodes
    }

    pub(super) fn first_of(&self, group: GroupIndex) -> NodeIndex {
        self.nodes_of(group).start
    }

    pub(super) fn group_of(&self, node: NodeIndex) -> GroupIndex {
        (0..self.groups.len()).find(|group| self.nodes_of(*group).contains(&node)).unwrap()
    }

    /// Returns the settings of one node's group, with that node's own kind of container.
    pub(super) fn settings_of(&self, node: NodeIndex) -> Group {
        let group = self.group_of(node);
        let container = match self.groups[group].container {
            Container::FirstOnly if node == self.first_of(group) => Container::Unpublished,
            Container::FirstOnly => Container::None,
            container => container,
        };
        Group { container, ..self.groups[group] }
    }

    pub(super) fn has_relay(&self) -> bool {
        self.server.kind == ServerKind::PublicWithRelay
    }

    pub(super) fn is_active(&self, kind: FaultKind, now: Duration) -> bool {
        self.faults.iter().any(|fault| fault.kind == kind && fault.span().contains(&now))
    }

    /// Returns when the last fault has ended and the last program has started.
    pub(super) fn healed_at(&self) -> Duration {
        let starts = self.programs.iter().map(|program| Duration::from_millis(program.at_ms));
        self.faults.iter().map(|fault| fault.span().end).chain(starts).max().unwrap_or_default()
    }

    /// Returns JSON with one line for each group, program and fault.
    pub(super) fn to_json(&self) -> String {
        let json = serde_json::to_string(self).unwrap();
        json.replace("{\"nodes\"", "\n  {\"nodes\"")
            .replace("{\"at_ms\"", "\n  {\"at_ms\"")
            .replace("],", "\n],")
            + "\n"
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}: {:?}, {} permille loss", self.seed, self.server, self.loss_permille)?;
        for (index, group) in self.groups.iter().enumerate() {
            writeln!(f, "group {index}, nodes {:?}: {group:?}", self.nodes_of(index))?;
        }
        for program in &self.programs {
            writeln!(f, "{program:?}")?;
        }
        Ok(())
    }
}
