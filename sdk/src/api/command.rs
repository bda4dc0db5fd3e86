//! Commands that the application's handles send to the driver, and the driver's replies.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_agent::{LeaseWish, Power};
use meetpoint_proto::access::Permit;
use meetpoint_proto::wire::{MemberReport, Offer, Refusal};
use meetpoint_proto::{ClusterSecret, NodeId};
use tokio::sync::{mpsc, oneshot, watch};

use super::lease::LeaseError;
use super::room::RoomWriter;
use super::shared::PeerUse;

/// A command for the driver.
#[derive(Debug)]
pub(crate) enum Command {
    /// Finds a path to a peer. Dropping the reply receiver cancels the request.
    Connect { peer: String, wait: bool, reply: ConnectReply, head_start: oneshot::Sender<HeadStart> },
    /// Replaces the cluster secrets used for future joins.
    Secrets(Vec<ClusterSecret>),
    /// Forgets the current cluster, so that the node accepts a new one with the same name.
    ForgetCluster,
    /// Checks whether the server is still responding, because a request is waiting for it.
    ProbeServer,
    /// Adds a server by URL.
    Server(String),
    /// Reports this node's view of the other members, on behalf of `meetpoint-cluster`.
    Members(MemberReport),
    /// Reports the services that this node offers.
    Offers(Vec<Offer>),
    /// Queries the node's observed public addresses.
    ObservedAddrs(oneshot::Sender<Vec<SocketAddr>>),
    /// Reports a change in the device's network or power state.
    Power(Power),
    /// Queries whether the node is dormant.
    IsDormant(oneshot::Sender<bool>),
    /// Acquires a lease. `lease` is the ID that later commands use to refer to it.
    TakeLease { lease: u32, request: LeaseWish, reply: LeaseReply },
    /// Proposes a value for a decision (a named, write-once value).
    Decide { lease: u32, request: LeaseWish, reply: DecisionReply },
    /// Stores state with a lease.
    WriteLease { lease: u32, state: Vec<u8>, reply: WriteReply },
    /// Cancels a pending lease request.
    EndLease { lease: u32 },
    /// Enters a room and stays in it until the `Room` handle is dropped.
    EnterRoom { writer: RoomWriter, metadata: BTreeMap<String, String> },
    /// Leaves the cluster.
    Leave,
}

/// The reply to a connect request: the peer's ID and a guard that keeps its path in use.
pub(crate) type ConnectReply = oneshot::Sender<Result<(NodeId, Arc<PeerUse>), Refusal>>;

/// The reply to a lease request.
pub(crate) type LeaseReply = oneshot::Sender<Result<Granted, LeaseError>>;
/// The reply to a proposal, which contains the value that was chosen.
pub(crate) type DecisionReply = oneshot::Sender<Result<Vec<u8>, LeaseError>>;
/// The reply to a request to store lease state.
pub(crate) type WriteReply = oneshot::Sender<Result<(), Refusal>>;

/// A newly acquired lease, sent from the driver to the application.
#[derive(Debug)]
pub(crate) struct Granted {
    pub(crate) token: u64,
    pub(crate) state: Vec<u8>,
    /// Becomes `true` when the lease is lost. The channel closes when the lease is released or the
    /// node shuts down.
    pub(crate) lost: watch::Receiver<bool>,
    pub(crate) hold: Hold,
}

/// A guard that tells the driver to release the lease when it is dropped.
#[derive(Debug)]
pub(crate) struct Hold {
    pub(crate) lease: u32,
    /// Unbounded, because `Drop` cannot wait. Each lease sends at most one message.
    pub(crate) dropped: mpsc::UnboundedSender<u32>,
}

impl Drop for Hold {
    fn drop(&mut self) {
        // If the driver has exited, the lease expires on its own.
        let _ = self.dropped.send(self.lease);
    }
}

/// Notifies a `connect` call that it may start its handshake, although the path is not verified yet.
#[derive(Debug)]
pub(crate) struct HeadStart {
    pub(crate) peer: NodeId,
    pub(crate) permit: Permit,
    /// The estimated round-trip time.
    pub(crate) rtt: Duration,
    /// Whether the peer can only respond early to a ClientHello that fits into one packet.
    pub(crate) needs_one_packet: bool,
}
