//! A pool of connections to nodes with offers. All streams to a node share its connections.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use futures_util::FutureExt as _;
use meetpoint::{
    Code, ConnectError, Connection, Event, HandshakeError, Node, NodeId, Protocol, ProtocolError, Refusal,
};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::credit::OfferConnection;
use super::own::OwnOffers;
use super::stream::{Framing, Stream};
use super::wire::{self, Ask};
use super::{CONNECT_TIMEOUT, udp};
use crate::args::Target;
use crate::join;

/// The error text for a node on which `meetpoint up` does not run.
pub(super) const OFFERS_NOTHING: &str = "offers nothing";

/// The absent nodes that a connection attempt waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WaitFor {
    /// None.
    Nobody,
    /// Nodes that the cluster knows. Any other name is a typing error.
    Known,
    /// Any node, even one that has never joined.
    Anybody,
}

impl WaitFor {
    /// Whether the node is worth waiting for after this error.
    fn outlasts(self, error: &ConnectError) -> bool {
        match error {
            _ if self == Self::Nobody => false,
            ConnectError::Refused(refusal) if is_unknown(refusal) => self == Self::Anybody,
            ConnectError::Refused(refusal) => refusal.code == Code::PeerOffline,
            // The node is just leaving.
            ConnectError::Handshake(HandshakeError::Refused) => true,
            _ => false,
        }
    }
}

/// Connections to one node: a further one for each 256 streams. A program that waits for the node does not delay others.
type ToNode = Arc<Mutex<Vec<OfferConnection>>>;

pub(super) struct Connections {
    pub(super) streams: Protocol,
    /// The protocol of the first releases.
    pub(super) first_streams: Protocol,
    /// The protocol for UDP ports.
    pub(super) datagrams: Protocol,
    /// Explains why there is no direct path, or no path at all.
    node: Arc<Node>,
    nodes: parking_lot::Mutex<HashMap<String, ToNode>>,
    /// The offers of this machine, if the node is that of `meetpoint up`.
    own: Option<OwnOffers>,
}

impl Connections {
    pub(super) fn new(node: &Arc<Node>) -> Result<Self, ProtocolError> {
        let (streams, datagrams) = (node.protocol(wire::PROTOCOL)?, node.protocol(udp::PROTOCOL)?);
        let first_streams = node.protocol(wire::FIRST_PROTOCOL)?;
        let (node, nodes) = (node.clone(), parking_lot::Mutex::default());
        Ok(Self { streams, first_streams, datagrams, node, nodes, own: None })
    }

    /// Adds the offers of this machine itself.
    pub(super) fn with_own(self, own: OwnOffers) -> Self {
        Self { own: Some(own), ..self }
    }

    /// The offers of this machine, if this is its name or its id.
    pub(super) fn own(&self, node: &str) -> Option<&OwnOffers> {
        self.own.as_ref().filter(|own| own.is(node))
    }

    pub(super) fn node(&self) -> &Node {
        &self.node
    }

    /// Requests an offer, and waits a while if its node is absent. The node's answer may still be outstanding.
    pub(super) async fn open(&self, target: &Target, wait_for: WaitFor) -> io::Result<Stream> {
        if let Some(own) = self.own(&target.node) {
            return own.open(&target.offer).await;
        }
        let mut stream = self.stream_to(&target.node, wait_for).await?;
        wire::write(&mut stream.send, &Ask::Open(target.offer.clone())).await?;
        stream.is_asked = true;
        Ok(stream)
    }

    /// Opens a stream to a node that is present, for any request.
    pub(super) async fn stream(&self, node: &str) -> io::Result<Stream> {
        self.stream_to(node, WaitFor::Nobody).await
    }

    async fn stream_to(&self, node: &str, wait_for: WaitFor) -> io::Result<Stream> {
        let to_node = {
            let mut nodes = self.nodes.lock();
            // Programs may ask a proxy for any name.
            nodes.retain(|_, to_node| {
                Arc::strong_count(to_node) > 1 || to_node.try_lock().is_ok_and(|to_node| !to_node.is_empty())
            });
            nodes.entry(node.to_owned()).or_default().clone()
        };
        let mut to_node = to_node.lock().await;
        to_node.retain(|offers| offers.connection().close_reason().is_none());
        for offers in to_node.iter().filter(|offers| offers.connection().has_path()) {
            // Opening would wait if the connection has as many streams as the node allows.
            if let Some(Ok(streams)) = offers.connection().open_bi().now_or_never() {
                return Ok(offers.stream(streams));
            }
        }

        let (connection, framing) = self.connect(node, wait_for).await?;
        let offers = OfferConnection::new(connection, framing);
        let stream = offers.stream(offers.connection().open_bi().await?);
        to_node.push(offers);
        Ok(stream)
    }

    async fn connect(&self, node: &str, wait_for: WaitFor) -> io::Result<(Connection, Framing)> {
        let mut absent = None;
        let connecting = async {
            match self.connect_to(node, false).await {
                Err(error) if wait_for.outlasts(&error) => {
                    absent = Some(error);
                    self.connect_to(node, true).await
                }
                connected => connected,
            }
        };
        let connected = timeout(CONNECT_TIMEOUT, connecting).await;
        let late = || io::Error::other(join::late(&self.node, node, CONNECT_TIMEOUT));
        match connected {
            Ok(connected) => connected.map_err(|error| self.explain(node, &error)),
            Err(_) => Err(absent.map_or_else(late, |error| self.explain(node, &error))),
        }
    }

    async fn connect_to(&self, node: &str, wait: bool) -> Result<(Connection, Framing), ConnectError> {
        let connect = async |protocol: &Protocol| {
            if wait { protocol.connect_when_present(node).await } else { protocol.connect(node).await }
        };
        match connect(&self.streams).await {
            Err(ConnectError::Handshake(HandshakeError::ProtocolNotAccepted)) => {
                connect(&self.first_streams).await.map(|connection| (connection, Framing::Plain))
            }
            connected => connected.map(|connection| (connection, Framing::Chunks)),
        }
    }

    /// Handles an event of the node. A machine that has lost power can't close its connections, but the server reports that it has left.
    pub(super) fn heard(&self, event: &Event) {
        if let Event::PeerLeft(peer) = event {
            self.forget(*peer);
        }
    }

    /// Makes all further streams use new connections, because a peer knows this node on each by the name that it had at the start.
    pub(super) fn forget_all(&self) {
        self.nodes.lock().clear();
    }

    /// Makes the next stream use a new connection. Open streams continue, because perhaps only the server has lost the peer.
    fn forget(&self, peer: NodeId) {
        let is_to = |to_node: &ToNode| {
            let to_node = to_node.try_lock();
            to_node.is_ok_and(|to_node| to_node.iter().any(|offers| offers.connection().peer() == peer))
        };
        self.nodes.lock().retain(|_, to_node| !is_to(to_node));
    }

    fn explain(&self, node: &str, error: &ConnectError) -> io::Error {
        io::Error::other(match error {
            ConnectError::Handshake(HandshakeError::ProtocolNotAccepted) => {
                format!("{node} {OFFERS_NOTHING}; run `meetpoint up --offer ...` on that machine")
            }
            ConnectError::Refused(refusal) if is_unknown(refusal) => {
                return io::Error::new(io::ErrorKind::NotFound, refusal.hint.clone());
            }
            error => join::no_path(&self.node, node, error),
        })
    }
}

/// Whether no node has this name. The server adds that as a detail to its refusal.
fn is_unknown(refusal: &Refusal) -> bool {
    refusal.code == Code::PeerOffline && refusal.detail.is_some()
}
