//! Lease requests from the broker to the registry, and their results.

use std::net::IpAddr;
use std::time::Duration;

use meetpoint_proto::wire::LeaseState;
use meetpoint_proto::{ClusterName, LeaseName, NodeId, NodeName};

use super::ConnId;

/// The holder of a lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseHolder {
    /// The node.
    pub node: NodeId,
    /// The node's name when it took the lease.
    pub name: NodeName,
    /// The number of the request by which it took the lease.
    pub request: u32,
    /// Grows with each grant.
    pub token: u64,
    /// The lease ends this long after its last renewal.
    pub ttl: Duration,
}

/// A change of a lease in the registry.
#[derive(Debug, Clone)]
pub struct LeaseChange {
    /// The cluster.
    pub cluster: ClusterName,
    /// The lease.
    pub name: LeaseName,
    /// The connection that asked, and the number of its request. `None`: the broker itself.
    pub asker: Option<(ConnId, u32)>,
    /// The node of that connection.
    pub author: Option<Author>,
    /// The change.
    pub act: LeaseAct,
}

/// The node that asks for a change.
#[derive(Debug, Clone)]
pub struct Author {
    /// The node.
    pub node: NodeId,
    /// The node's name.
    pub name: NodeName,
    /// The source address of its connection.
    pub source: IpAddr,
}

/// A change of a lease.
#[derive(Debug, Clone)]
pub enum LeaseAct {
    /// Give the lease to this node, if the registry says that it is free, or that the same request has taken it.
    Take(LeaseTaker),
    /// Note a renewal. It has to change the registry, so that a server without a majority can't confirm it.
    Renew {
        /// The token of the present grant.
        token: u64,
    },
    /// Store the holder's state.
    Write {
        /// The token of the present grant.
        token: u64,
        /// Replaces the earlier one.
        state: LeaseState,
    },
    /// Write this under each name, unless something was written there before.
    Decide {
        /// The names with their values.
        wanted: Vec<(LeaseName, LeaseState)>,
        /// Decisions to be forgotten.
        forget: Vec<LeaseName>,
    },
    /// Free the lease.
    End {
        /// The token of the present grant.
        token: u64,
    },
}

/// A node that wants a lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseTaker {
    /// The node's connection.
    pub conn: ConnId,
    /// The number of the node's request.
    pub request: u32,
    /// The node.
    pub node: NodeId,
    /// The node's name.
    pub name: NodeName,
    /// The lease's time to live.
    pub ttl: Duration,
    /// Whether the node waits until the lease is free.
    pub waits: bool,
}

/// The result of a [`LeaseChange`].
#[derive(Debug, Clone)]
pub enum LeaseChanged {
    /// The node holds the lease.
    Taken {
        /// The token of this grant.
        token: u64,
        /// The state that the last holder has stored.
        state: LeaseState,
    },
    /// Another node holds the lease, as [`Input::Lease`](super::Input::Lease) has told.
    Held,
    /// The change is done.
    Done,
    /// The first value that was written under each name.
    Decided(Vec<LeaseState>),
}
