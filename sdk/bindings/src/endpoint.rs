//! A common interface for opening and accepting connections, backed by either a `Node` or a
//! `Protocol`.

use std::sync::Arc;

use meetpoint::{Builder, Connection, Node, Protocol};

use crate::exit;
use crate::failure::Failure;

/// A node with its own protocol, or with another one ([`Node::protocol`]). Cheap to clone.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// The node.
    pub node: Arc<Node>,
    protocol: Option<Protocol>,
}

impl Endpoint {
    /// The endpoint of the protocol that [`Node::connect`] and [`Node::accept`] use.
    #[must_use]
    pub fn new(node: Node) -> Self {
        Self { node: Arc::new(node), protocol: None }
    }

    /// Starts a node that [leaves](crate::leave_all) when the process exits.
    ///
    /// # Errors
    /// As [`Builder::start`].
    pub async fn start(builder: Builder) -> Result<Self, Failure> {
        let endpoint = Self::new(builder.start().await?);
        exit::register(&endpoint.node);
        Ok(endpoint)
    }

    /// The endpoint of another protocol of the same node. The node accepts that protocol as long as a clone of the result is held.
    ///
    /// # Errors
    /// [`Kind::Argument`](crate::Kind::Argument)
    pub fn protocol(&self, name: &str) -> Result<Self, Failure> {
        Ok(Self { node: Arc::clone(&self.node), protocol: Some(self.node.protocol(name)?) })
    }

    /// Connects to a peer that is present, or waits for it first.
    ///
    /// # Errors
    /// As [`Node::connect`].
    pub async fn connect(&self, peer: &str, wait: bool) -> Result<Connection, Failure> {
        Ok(match (&self.protocol, wait) {
            (None, false) => self.node.connect(peer).await,
            (None, true) => self.node.connect_when_present(peer).await,
            (Some(protocol), false) => protocol.connect(peer).await,
            (Some(protocol), true) => protocol.connect_when_present(peer).await,
        }?)
    }

    /// The next connection of a peer; `None` once the node has ended. Cancelling loses nothing.
    pub async fn accept(&self) -> Option<Connection> {
        match &self.protocol {
            None => self.node.accept().await,
            Some(protocol) => protocol.accept().await,
        }
    }
}
