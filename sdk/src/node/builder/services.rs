//! Builder methods that register services and protocols before the node joins.

use std::collections::HashMap;

use meetpoint_proto::SortedSet;

use super::Builder;
use crate::api::default_protocol::DefaultProtocol;
use crate::api::dialer::Dialer;
use crate::api::protocol::Protocol;
use crate::api::service;
#[cfg(doc)]
use crate::node::Node;
use crate::node::start_error::StartError;

impl Builder {
    /// Starts listening for a service before the node becomes visible to its peers.
    ///
    /// Otherwise, a peer that dials between [`Builder::start`] and [`Node::listen`] is rejected.
    /// Incoming streams wait in the backlog until you call [`Node::listen`] with the same name.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(builder: meetpoint::Builder) -> Result<(), Box<dyn std::error::Error>> {
    /// let node = builder.listen("mail").start().await?;
    /// let listener = node.listen("mail")?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn listen(mut self, service: impl Into<String>) -> Self {
        self.declarations.services.insert(service.into());
        self
    }

    /// Registers a protocol before the node becomes visible to its peers.
    ///
    /// Incoming connections are queued until you get the handle from [`Node::protocol`].
    pub fn protocol(mut self, name: impl Into<String>) -> Self {
        self.declarations.protocols.insert(name.into());
        self
    }

    /// Sets whether incoming connections wait indefinitely for the first call to [`Node::accept`].
    ///
    /// By default, they are rejected after 10 seconds, because the application may never call it.
    pub fn queue_connections(mut self, queue: bool) -> Self {
        self.declarations.queues_connections = queue;
        self
    }
}

/// The kinds of incoming connections that the application has declared.
#[derive(Debug, Clone, Default)]
pub(super) struct Declarations {
    services: SortedSet<String>,
    protocols: SortedSet<String>,
    queues_connections: bool,
}

/// The handles of declared services and protocols, until the application takes them.
#[derive(Debug, Default)]
pub(crate) struct Registered {
    pub(crate) services: HashMap<String, Protocol>,
    pub(crate) protocols: HashMap<String, Protocol>,
}

impl Declarations {
    pub(super) fn register(self, dialer: &Dialer) -> Result<(DefaultProtocol, Registered), StartError> {
        let default = DefaultProtocol::new(dialer.clone(), self.queues_connections)
            .map_err(|error| StartError::Io(error.to_string()))?;
        let mut registered = Registered::default();

        for name in self.services {
            match service::register(&name, dialer.clone()) {
                Ok(protocol) => registered.services.insert(name, protocol),
                Err(error) => return Err(StartError::Register { name, reason: error.to_string() }),
            };
        }
        for name in self.protocols {
            match Protocol::of_application(&name, dialer.clone()) {
                Ok(protocol) => registered.protocols.insert(name, protocol),
                Err(error) => return Err(StartError::Register { name, reason: error.to_string() }),
            };
        }

        Ok((default, registered))
    }
}
