//! Commands of the application to the driver, and the driver's answers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_agent::{LeaseWish, Power};
use meetpoint_proto::wire::{MemberReport, Offer, Refusal};
use meetpoint_proto::{ClusterSecret, NodeId};
use tokio::sync::{mpsc, oneshot, watch};

use super::lease::LeaseError;
use super::room::RoomWriter;
use super::shared::PeerUse;

/// A command of the application to the driver.
#[derive(Debug)]
pub(crate) enum Command {
    /// A path to a peer. Dropping the reply's receiver cancels it.
    Connect { peer: String, wait: bool, reply: ConnectReply },
    /// The cluster secrets to join by from now on.
    Secrets(Vec<ClusterSecret>),
    /// Forgets the current cluster, so that the node accepts the next one of the same name.
    ForgetCluster,
    /// Work waits for the server, which may have gone silent.
    ProbeServer,
    /// A server that the application has heard of, by URL.
    Server(String),
    /// This node's report on the members of the cluster layer.
    Members(MemberReport),
    /// The services that other nodes can use here.
    Offers(Vec<Offer>),
    /// Asks for the node's observed addresses.
    ObservedAddrs(oneshot::Sender<Vec<SocketAddr>>),
    /// A change of the device's network or power state.
    Power(Power),
    /// Asks whether the node is dormant.
    IsDormant(oneshot::Sender<bool>),
    /// A lease, under this number.
    TakeLease { lease: u32, wish: LeaseWish, reply: LeaseReply },
    /// The first value under a name stays.
    Decide { lease: u32, wish: LeaseWish, reply: DecisionReply },
    /// To be stored with a lease.
    WriteLease { lease: u32, state: Vec<u8>, reply: WriteReply },
    /// The application no longer waits for this lease.
    EndLease { lease: u32 },
    /// Enter a room, until its reader is dropped.
    EnterRoom { writer: RoomWriter, metadata: BTreeMap<String, String> },
    /// Leave the cluster.
    Leave,
}

/// Answers a connect request with the peer and a guard that keeps its path in use, or with an error.
pub(crate) type ConnectReply = oneshot::Sender<Result<(NodeId, Arc<PeerUse>), Refusal>>;

/// Answers the wish for a lease.
pub(crate) type LeaseReply = oneshot::Sender<Result<Granted, LeaseError>>;
/// Answers a decision with the value that is decided.
pub(crate) type DecisionReply = oneshot::Sender<Result<Vec<u8>, LeaseError>>;
/// Answers a write.
pub(crate) type WriteReply = oneshot::Sender<Result<(), Refusal>>;

/// A lease that was taken, as the driver hands it to the application.
#[derive(Debug)]
pub(crate) struct Granted {
    pub(crate) token: u64,
    pub(crate) state: Vec<u8>,
    /// Ends when the lease is released, or the node has ended.
    pub(crate) lost: watch::Receiver<bool>,
    pub(crate) hold: Hold,
}

/// Makes the driver release the lease when it is dropped.
#[derive(Debug)]
pub(crate) struct Hold {
    pub(crate) lease: u32,
    /// Unbounded, because a drop can't wait; at most one message for each lease.
    pub(crate) dropped: mpsc::UnboundedSender<u32>,
}

impl Drop for Hold {
    fn drop(&mut self) {
        // If the driver is gone the lease ends by itself.
        let _ = self.dropped.send(self.lease);
    }
}
