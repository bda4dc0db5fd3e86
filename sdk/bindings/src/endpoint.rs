//! A common interface for opening and accepting connections, backed by either a `Node` or a
//! `Protocol`.

use std::pin::pin;
use std::sync::{Arc, Once};
use std::time::Duration;

use meetpoint::{Builder, Connection, LINGER_EXPIRED, Node};
use meetpoint_io::time::timeout;

use crate::backlog::Backlog;
use crate::byte_stream::ByteStream;
use crate::ending::Ending;
use crate::exit::{self, Owner};
use crate::failure::{Failure, Kind};
use crate::listener::Listener;
use crate::protocols::{Protocols, SharedProtocol};
use crate::settings;

/// A node with its own protocol, or with another one ([`Node::protocol`]). Cheap to clone.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// The node.
    pub node: Arc<Node>,
    /// Reports why the node has shut down.
    pub ending: Ending,
    protocol: Option<Arc<SharedProtocol>>,
    protocols: Arc<Protocols>,
    pub(crate) backlog: Backlog,
    exit_registration: Arc<Once>,
}

impl Endpoint {
    /// The endpoint of the protocol that [`Node::connect`] and [`Node::accept`] use.
    #[must_use]
    pub fn new(node: Node) -> Self {
        Self {
            ending: Ending::new(&node),
            node: Arc::new(node),
            protocol: None,
            protocols: Arc::default(),
            backlog: Backlog::default(),
            exit_registration: Arc::new(Once::new()),
        }
    }

    /// Starts a node that [leaves](crate::leave_all) when the process exits. `configure` can add
    /// what the [settings](crate::builder) cannot express.
    ///
    /// # Errors
    /// As [`Builder::start`].
    pub async fn start(
        settings: &[(&str, &str)],
        configure: impl FnOnce(Builder) -> Builder,
    ) -> Result<Self, Failure> {
        let builder = configure(settings::builder(settings.iter().copied())?);
        let backlog = Backlog::new(settings::linger(settings)?);

        let endpoint = Self { backlog, ..Self::new(builder.start().await?) };
        endpoint.register(Owner::Endpoint);
        Ok(endpoint)
    }

    /// Returns the endpoint of another protocol, which the node accepts as long as any endpoint for
    /// it exists.
    ///
    /// Repeated calls share one registration, because a program in a garbage-collected language
    /// cannot know when its previous endpoint is dropped.
    ///
    /// # Errors
    /// [`Kind::Argument`](crate::Kind::Argument)
    pub fn protocol(&self, name: &str) -> Result<Self, Failure> {
        Ok(Self { protocol: Some(self.protocols.get(&self.node, name)?), ..self.clone() })
    }

    /// Connects to a peer that is present, or waits for it first.
    ///
    /// # Errors
    /// As [`Node::connect`].
    pub async fn connect(&self, peer: &str, wait: bool) -> Result<Connection, Failure> {
        let connected = match (&self.protocol, wait) {
            (None, false) => self.node.connect(peer).await,
            (None, true) => self.node.connect_when_present(peer).await,
            (Some(protocol), false) => protocol.connect(peer).await,
            (Some(protocol), true) => protocol.connect_when_present(peer).await,
        };
        connected.map_err(|error| self.ending.explain(error.into()))
    }

    /// Waits for the next connection, or returns `None` once the program has shut the node down.
    /// This is cancel safe.
    ///
    /// # Errors
    /// As [`Ending::check`].
    pub async fn accept(&self) -> Result<Option<Connection>, Failure> {
        let accepted = match &self.protocol {
            None => self.node.accept().await,
            Some(protocol) => protocol.accept().await,
        };

        if accepted.is_none() {
            // If the accepting task has panicked, the node has yet to report that.
            self.node.ended().await;
            self.ending.check()?;
        }
        Ok(accepted)
    }

    /// Opens a stream to a service. If `wait` is set, first waits for the peer to come online.
    ///
    /// # Errors
    /// As [`Node::dial`].
    pub async fn dial(&self, peer: &str, service: &str, wait: bool) -> Result<ByteStream, Failure> {
        let dialed = if wait {
            self.node.dial_when_present(peer, service).await
        } else {
            self.node.dial(peer, service).await
        };

        let stream = dialed.map_err(|error| self.ending.explain(Failure::of_service(error)))?;
        Ok(ByteStream::new(stream, self))
    }

    /// Starts accepting streams for a service.
    ///
    /// # Errors
    /// As [`Node::listen`].
    pub fn listen(&self, service: &str) -> Result<Listener, Failure> {
        let _context = crate::runtime()?.enter();
        Ok(Listener::new(self.node.listen(service).map_err(Failure::of_service)?, self))
    }

    /// Limits the duration of an attempt to connect to or dial `peer`.
    ///
    /// # Errors
    /// The attempt's own error, or a [`Kind::Timeout`] that reports what it was waiting for.
    pub async fn within<T>(
        &self,
        limit: Option<Duration>,
        peer: &str,
        attempt: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let Some(limit) = limit else { return attempt.await };

        // The attempt must still exist when the node is queried about its state.
        let mut attempt = pin!(attempt);
        timeout(limit, &mut attempt).await.unwrap_or_else(|_| {
            let awaited = self.node.waiting_for(peer);
            let text = format!("timed out after {} ms while waiting for {awaited}", limit.as_millis());
            Err(Failure::new(Kind::Timeout, text))
        })
    }

    /// Hands the queued data of all byte streams to the SDK. Only call this before a shutdown,
    /// because writes that stall are aborted from then on.
    pub async fn flush(&self) {
        self.backlog.flush().await;
    }

    /// Closes a connection when it would have stopped lingering. A binding that has its own write
    /// queue runs this while it flushes that queue, in case the peer never reads.
    pub async fn close_when_stalled(&self, connection: &Connection) {
        match self.backlog.linger {
            Some(linger) => meetpoint_io::time::sleep(linger).await,
            None => connection.no_progress().await,
        }
        connection.close(0, LINGER_EXPIRED);
    }

    /// Sends all queued data and leaves the cluster. Once polled, this continues in the background
    /// even if it is canceled.
    pub async fn leave(&self) {
        let endpoint = self.clone();
        let leaving = tokio::spawn(async move {
            endpoint.flush().await;
            endpoint.node.leave().await;
        });

        // An error means that the task has panicked, which the panic hook has reported.
        let _ = leaving.await;
    }

    /// Returns a clone that does not keep this endpoint's protocol registered.
    #[must_use]
    pub fn without_protocol(&self) -> Self {
        Self { protocol: None, ..self.clone() }
    }

    /// Makes the node leave when the process exits, even if [`Endpoint::start`] did not start it.
    pub(crate) fn leave_at_exit(&self) {
        self.register(Owner::Other);
    }

    fn register(&self, owner: Owner) {
        self.exit_registration.call_once(|| exit::register(&self.node, self.backlog.clone(), owner));
    }
}
