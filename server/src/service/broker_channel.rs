//! The channel for sending requests to the broker task.
//!
//! The channel is created before the task to break a circular dependency: the service sends its
//! clusters to the broker, and the broker task needs the service.

pub(crate) mod queue;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use meetpoint_broker::{Broker, ConnId, Disconnect, HolderOrder, Input, Limit, Site};
use meetpoint_proto::wire::{ClientMessage, DecodeError, PresenceRecord, ServerMessage};
use meetpoint_proto::{ClusterName, NodeId};
use tokio::sync::{broadcast, mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use crate::config::AccessLimits;
use crate::types::token_fault::TokenFault;

/// Requests that wait for the broker. A full queue slows the senders down: their sockets are read later.
const MAX_WAITING_REQUESTS: usize = 1024;
/// The messages that can always be queued for one node. A [`queue`] also accepts larger bursts.
pub(crate) const MAX_WAITING_MESSAGES: usize = 512;
/// Awaited nodes that wait for the slowest control link. A link that misses some asks the broker for all.
const MAX_WAITING_AWAITED: usize = 1024;

/// The broker's side of a control connection, as the connection's task holds it.
pub(crate) struct Connection {
    pub(crate) id: ConnId,
    /// Messages to send. The connection is closed when this channel ends.
    pub(crate) outbound: queue::Receiver<Outgoing>,
    /// Cancelled if the node does not read. The connection is then closed without sending the queued messages.
    pub(crate) too_slow: CancellationToken,
}

/// The other server that has forwarded a client's connection to this one.
#[derive(Debug, Clone)]
pub(crate) struct Via {
    /// That server's id in the Raft group.
    pub(crate) server: u64,
    /// That server's STUN and relay addresses.
    pub(crate) site: Arc<Site>,
}

/// A message for a connection. Kept small, because a queue holds many.
pub(crate) enum Outgoing {
    /// A message that is not encoded yet.
    Message(Box<ServerMessage>),
    /// A message that was encoded once for many connections.
    Frame(Arc<str>),
}

impl queue::Item for Outgoing {
    fn known_bytes(&self) -> usize {
        match self {
            Self::Message(_) => 0,
            Self::Frame(frame) => frame.len(),
        }
    }
}

/// The broker's output for a connection that a server holds at the other end of a control link.
pub(crate) enum Linked {
    Send(Outgoing),
    Record(Box<PresenceRecord>),
    Order(Box<HolderOrder>),
    Close,
}

/// The queue for one connection's messages.
pub(crate) enum Outbox {
    /// The connection's own queue.
    Own(queue::Sender<Outgoing>),
    /// The queue of a control link, and the connection's number on that link.
    Link(mpsc::Sender<(u64, Linked)>, u64),
}

impl Outbox {
    /// Queues an output. False if the queue is full. A connection with a queue of its own needs no record, and closes when that is
    /// dropped.
    pub(crate) fn push(&self, output: Linked) -> bool {
        use mpsc::error::TrySendError::Full;
        match (self, output) {
            (Self::Own(queue), Linked::Send(message)) => !matches!(queue.try_send(message), Err(Full(_))),
            (Self::Own(_), Linked::Record(_) | Linked::Order(_) | Linked::Close) => true,
            (Self::Link(queue, id), output) => !matches!(queue.try_send((*id, output)), Err(Full(_))),
        }
    }
}

pub(crate) type Query = Box<dyn FnOnce(&Broker) + Send>;

/// A request to the broker task.
pub(crate) enum Request {
    /// Asks for [`BrokerHandle::connections_by_server`].
    CountConnections(oneshot::Sender<BTreeMap<Option<u64>, usize>>),
    Open {
        conn: ConnId,
        source: SocketAddr,
        via: Option<Via>,
        outbox: Outbox,
        too_slow: CancellationToken,
    },
    Message {
        conn: ConnId,
        message: ClientMessage,
    },
    Malformed {
        conn: ConnId,
        error: DecodeError,
    },
    Closed {
        conn: ConnId,
        cause: Disconnect,
    },
    LimitReached(ConnId, Limit),
    SecretDiffers {
        source: SocketAddr,
    },
    BadToken {
        cluster: ClusterName,
        node: NodeId,
        source: IpAddr,
        fault: TokenFault,
    },
    Tell(Vec<Input>),
    Limits(Box<AccessLimits>),
    Query(Query),
}

/// The broker task has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Gone;

/// Sends requests to the broker task.
#[derive(Clone)]
pub(crate) struct BrokerHandle {
    requests: mpsc::Sender<Request>,
    awaited: broadcast::Sender<NodeId>,
    next_conn: Arc<AtomicU64>,
}

/// The broker task's end of the channel.
pub(crate) struct BrokerEnd {
    pub(crate) requests: mpsc::Receiver<Request>,
    /// Announces the nodes that connect requests wait for.
    pub(crate) awaited: broadcast::Sender<NodeId>,
}

/// Creates the channel to the broker task.
pub(crate) fn channel() -> (BrokerHandle, BrokerEnd) {
    let (requests, receiver) = mpsc::channel(MAX_WAITING_REQUESTS);
    let (awaited, next_conn) = (broadcast::Sender::new(MAX_WAITING_AWAITED), Arc::new(AtomicU64::new(1)));
    (
        BrokerHandle { requests, awaited: awaited.clone(), next_conn },
        BrokerEnd { requests: receiver, awaited },
    )
}

impl BrokerHandle {
    /// Registers a new control connection with the broker.
    pub(crate) async fn open(&self, source: SocketAddr, via: Option<Via>) -> Result<Connection, Gone> {
        let (sender, outbound) = queue::channel(MAX_WAITING_MESSAGES);
        let too_slow = CancellationToken::new();
        let id = self.open_with(source, via, Outbox::Own(sender), too_slow.clone()).await?;
        Ok(Connection { id, outbound, too_slow })
    }

    /// Like [`Self::open`], with the caller's queue. `too_slow` is cancelled when that is full.
    pub(crate) async fn open_with(
        &self,
        source: SocketAddr,
        via: Option<Via>,
        outbox: Outbox,
        too_slow: CancellationToken,
    ) -> Result<ConnId, Gone> {
        let conn = ConnId(self.next_conn.fetch_add(1, Ordering::Relaxed));
        self.send(Request::Open { conn, source, via, outbox, too_slow }).await?;
        Ok(conn)
    }

    pub(crate) async fn message(&self, conn: ConnId, message: ClientMessage) -> Result<(), Gone> {
        self.send(Request::Message { conn, message }).await
    }

    pub(crate) async fn malformed(&self, conn: ConnId, error: DecodeError) -> Result<(), Gone> {
        self.send(Request::Malformed { conn, error }).await
    }

    pub(crate) async fn closed(&self, conn: ConnId, cause: Disconnect) -> Result<(), Gone> {
        self.send(Request::Closed { conn, cause }).await
    }

    /// Reports that a node has reached a limit that is enforced outside of the broker.
    pub(crate) async fn report_limit(&self, conn: ConnId, limit: Limit) -> Result<(), Gone> {
        self.send(Request::LimitReached(conn, limit)).await
    }

    /// A node did not prove a cluster secret of this server over its channel, and was refused.
    pub(crate) async fn secret_differs(&self, source: SocketAddr) -> Result<(), Gone> {
        self.send(Request::SecretDiffers { source }).await
    }

    /// Reports that the join token of a node that joins over HTTP was refused.
    pub(crate) async fn bad_token(
        &self,
        cluster: ClusterName,
        node: NodeId,
        source: IpAddr,
        fault: TokenFault,
    ) -> Result<(), Gone> {
        self.send(Request::BadToken { cluster, node, source, fault }).await
    }

    /// Sends several inputs, which the broker handles without interruption.
    pub(crate) async fn tell(&self, inputs: Vec<Input>) -> Result<(), Gone> {
        self.send(Request::Tell(inputs)).await
    }

    /// Subscribes to the nodes that connect requests wait for, because they are not back yet.
    pub(crate) fn awaited(&self) -> broadcast::Receiver<NodeId> {
        self.awaited.subscribe()
    }

    /// Replaces the rate limits.
    pub(crate) async fn set_limits(&self, limits: AccessLimits) -> Result<(), Gone> {
        self.send(Request::Limits(Box::new(limits))).await
    }

    /// Runs a function on the broker. The function must be quick, because the broker's loop waits for it.
    pub(crate) async fn query<T: Send + 'static>(
        &self,
        question: impl FnOnce(&Broker) -> T + Send + 'static,
    ) -> Result<T, Gone> {
        let (reply, answer) = oneshot::channel();
        // The caller may be gone.
        let query = Box::new(move |broker: &Broker| drop(reply.send(question(broker))));
        self.send(Request::Query(query)).await?;
        answer.await.map_err(|_| Gone)
    }

    /// The number of control connections that each server holds. `None` is this server.
    pub(crate) async fn connections_by_server(&self) -> Result<BTreeMap<Option<u64>, usize>, Gone> {
        let (reply, answer) = oneshot::channel();
        self.send(Request::CountConnections(reply)).await?;
        answer.await.map_err(|_| Gone)
    }

    async fn send(&self, request: Request) -> Result<(), Gone> {
        self.requests.send(request).await.map_err(|_| Gone)
    }
}
