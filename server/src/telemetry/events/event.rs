//! The event types, as specified in `asyncapi.yaml`.

use std::fmt::{self, Display};
use std::net::SocketAddr;
use std::str::FromStr;

use meetpoint_proto::rules::Found;
use meetpoint_proto::{
    ClusterNetwork, EffectiveNetwork, Evidence, NetworkClass, NodeId, NodeName, PresenceId, Reachability,
    SeedName,
};
use serde::{Serialize, Serializer};

/// An event. Its fields are the envelope's `data`. Room names and owners are free text.
#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
pub(crate) enum Event {
    /// A node is a member and present.
    NodeAnnounce {
        node: NodeId,
        #[serde(skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
        #[serde(serialize_with = "as_text")]
        name: NodeName,
        session: PresenceId,
    },
    /// A node is gone.
    NodeLeave {
        node: NodeId,
        #[serde(skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
        /// Whether the node closed its connection in order.
        graceful: bool,
    },
    /// Any other change of a node's status.
    NodeStatus {
        node: NodeId,
        #[serde(skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
        /// A stable keyword.
        status: &'static str,
        /// The other node, if the status concerns two.
        peer: Option<NodeId>,
        /// A reason code.
        reason: Option<&'static str>,
    },
    /// A machine has begun to wait for approval, or the operator has decided.
    NodeApproval {
        node: NodeId,
        #[serde(serialize_with = "as_text")]
        name: NodeName,
        /// A stable keyword.
        status: &'static str,
    },
    /// The operator has given a node another name.
    NodeRename {
        node: NodeId,
        #[serde(skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
        #[serde(serialize_with = "as_text")]
        name: NodeName,
        #[serde(serialize_with = "as_text")]
        former: NodeName,
    },
    /// A node was classified.
    NodeClass {
        node: NodeId,
        #[serde(skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
        class: NetworkClass,
        evidence: Evidence,
        /// The mapping that was observed.
        observed: Option<SocketAddr>,
        /// Whether the node is reachable only through a relay.
        relayed: bool,
        /// A stable keyword.
        reachability: &'static str,
        public_address: Option<SocketAddr>,
        /// The row of the rules' tables that decided.
        rule: &'static str,
    },
    /// A node has reported its path to another node.
    PathChange {
        /// Both nodes, the lower id first.
        nodes: [NodeId; 2],
        /// A stable keyword.
        path: &'static str,
        /// The path's round-trip time when it was reported.
        rtt_ms: Option<f64>,
        /// For a direct path, the time from the introduction to the first verified packet.
        elapsed_ms: Option<u32>,
    },
    /// Two nodes have closed their last connection, and given up the path.
    PathEnd {
        /// Both nodes, the lower id first.
        nodes: [NodeId; 2],
    },
    /// A node entered a room.
    RoomJoin { room: String, node: NodeId, owner: Option<String> },
    /// A node is no longer in a room.
    RoomLeave { room: String, node: NodeId, owner: Option<String>, cause: &'static str },
    /// A moderator closed a room.
    RoomClose { room: String },
    /// A seed was added, verified, lost or removed.
    SeedStatus {
        #[serde(serialize_with = "as_text")]
        name: SeedName,
        host: String,
        port: u16,
        /// A stable keyword.
        status: &'static str,
        /// A reason code.
        reason: Option<&'static str>,
    },
    /// The relay of a linked seed has another state.
    SeedRelay {
        #[serde(serialize_with = "as_text")]
        name: SeedName,
        /// A stable keyword.
        state: &'static str,
    },
    /// A cluster's type and effective network.
    ClusterState {
        kind: ClusterNetwork,
        effective: EffectiveNetwork,
        /// A reason code.
        reason: Option<&'static str>,
    },
    /// The stream is alive.
    Ping {},
    /// The answer to a ping.
    Pong {},
    /// The reader has missed the events with these numbers, both included.
    Gap { from: u64, to: u64, reason: GapReason },
}

impl Event {
    /// The event of a classification, with the reachability that follows from it.
    pub(crate) fn node_class(
        node: NodeId,
        owner: Option<String>,
        found: Found,
        observed: Option<SocketAddr>,
        rule: &'static str,
    ) -> Self {
        let Found { class, evidence, relayed } = found;
        let reachability = Reachability::of(class, relayed, observed);
        Self::NodeClass {
            node,
            owner,
            class,
            evidence,
            observed,
            relayed,
            reachability: reachability.as_str(),
            public_address: reachability.public_address(),
            rule,
        }
    }
}

/// Why events are missed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum GapReason {
    /// The events are no longer stored.
    Expired,
    /// The server has restarted, so the events of its previous run are missed too.
    Restarted,
}

macro_rules! kinds {
    ($($variant:ident = $text:literal;)+) => {
        /// An event's type.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Kind { $($variant),+ }

        impl Kind {
            #[cfg(test)]
            pub(crate) const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The type's name in the envelope.
            pub(crate) const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text),+ }
            }
        }

        impl FromStr for Kind {
            type Err = UnknownKind;

            fn from_str(text: &str) -> Result<Self, UnknownKind> {
                match text { $($text => Ok(Self::$variant),)+ _ => Err(UnknownKind) }
            }
        }

        impl Event {
            /// The event's type.
            pub(crate) const fn kind(&self) -> Kind {
                match self { $(Self::$variant { .. } => Kind::$variant),+ }
            }
        }
    };
}

kinds! {
    NodeAnnounce = "node:announce";
    NodeLeave = "node:leave";
    NodeStatus = "node:status";
    NodeClass = "node:class";
    NodeApproval = "node:approval";
    NodeRename = "node:rename";
    PathChange = "path:change";
    PathEnd = "path:end";
    RoomJoin = "room:join";
    RoomLeave = "room:leave";
    RoomClose = "room:close";
    SeedStatus = "seed:status";
    SeedRelay = "seed:relay";
    ClusterState = "cluster:state";
    Ping = "system:ping";
    Pong = "system:pong";
    Gap = "system:gap";
}

/// No event has this type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("unknown event type")]
pub(crate) struct UnknownKind;

/// The originator of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sender {
    /// This server.
    Server,
    /// A node.
    Node(NodeId),
}

impl Display for Sender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Server => f.write_str("server"),
            Self::Node(id) => write!(f, "node:{id}"),
        }
    }
}

fn as_text<S: Serializer>(value: &impl Display, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(value)
}
