//! Connections for messages: one to each member, and a second one for what has low priority.
//!
//! Much data on a connection delays what else is on it, whatever priority that has, since they share the congestion window. So
//! [`Priority::Low`] has a connection of its own; on the other one streams have priorities. A connection is opened when it is
//! needed, used by both members, and closed when no stream has been on it for a while.

use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use meetpoint::trace::{self, Causes};
use meetpoint::{ConnectError, Connection, ConnectionStats, Node, NodeId, PathInfo, Protocol, ProtocolError};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::message::Priority;
use super::{Messenger, receiver};

/// The protocols (ALPN) of the two connections.
const PROTOCOLS: [&str; 2] = ["messages/1", "messages-low/1"];
/// Time without a stream until a connection is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Time after which a connection that does not open counts as missing.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection that streams are on. Each stream holds it, and so do the pool and the task that accepts streams.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) connection: Connection,
    is_low: bool,
}

/// References to a [`Shared`] that no stream is on.
const IDLE_REFERENCE_COUNT: usize = 2;

type Slot = Arc<tokio::sync::Mutex<Option<Arc<Shared>>>>;

/// The connections for messages to all members.
#[derive(Debug)]
pub(super) struct Connections {
    protocols: [Protocol; 2],
    slots: Mutex<HashMap<(NodeId, bool), Slot>>,
    /// All connections. If two members connect to each other concurrently, one has no slot.
    served: Mutex<Vec<Weak<Shared>>>,
    /// Members to which there is something to send, and no connection, and since when.
    missing: Mutex<HashMap<NodeId, Instant>>,
    /// The traced requests under way. A connection that is opened for one is part of its trace.
    pub(super) traced: Causes<NodeId>,
}

impl Connections {
    pub(super) fn new(node: &Node) -> Result<Self, ProtocolError> {
        let [urgent, low] = PROTOCOLS;
        let protocols = [node.protocol(urgent)?, node.protocol(low)?];
        Ok(Self {
            protocols,
            slots: Mutex::default(),
            served: Mutex::default(),
            missing: Mutex::default(),
            traced: Causes::default(),
        })
    }

    fn slot(&self, peer: NodeId, is_low: bool) -> Slot {
        self.slots.lock().entry((peer, is_low)).or_default().clone()
    }

    /// The connection to a member for messages of this priority, opened if there is none.
    pub(super) async fn get(
        &self,
        messenger: &Messenger,
        peer: NodeId,
        priority: Priority,
    ) -> Result<Arc<Shared>, ConnectError> {
        let is_low = priority == Priority::Low;
        let slot = self.slot(peer, is_low);
        let mut slot = slot.lock().await;
        if let Some(shared) = slot.as_ref().filter(|shared| shared.connection.close_reason().is_none()) {
            return Ok(shared.clone());
        }
        self.missing.lock().entry(peer).or_insert_with(Instant::now);
        let connecting = self.protocols[usize::from(is_low)].connect(peer);
        let connecting = trace::resume(self.traced.of(&peer).as_deref(), connecting).await;
        let connection = connecting.inspect_err(|_| {
            messenger.counters().connection_errors.fetch_add(1, Relaxed);
        })?;
        self.missing.lock().remove(&peer);
        let shared = Arc::new(Shared { connection, is_low });
        *slot = Some(shared.clone());
        messenger.tasks().spawn("message connection", accept_streams(messenger.clone(), shared.clone()));
        Ok(shared)
    }

    /// The open connections. A connection that is being opened does not count yet.
    fn open(&self) -> Vec<Arc<Shared>> {
        let is_open = |shared: &Arc<Shared>| shared.connection.close_reason().is_none();
        let open = |slot: &Slot| slot.try_lock().ok()?.as_ref().filter(|shared| is_open(shared)).cloned();
        self.slots.lock().values().filter_map(open).collect()
    }

    /// The members to which no connection has opened within [`CONNECT_TIMEOUT`].
    pub(super) fn missing(&self) -> Vec<NodeId> {
        let missing = self.missing.lock();
        missing.iter().filter(|(_, since)| since.elapsed() > CONNECT_TIMEOUT).map(|(peer, _)| *peer).collect()
    }

    /// There is something to send to this member, and no connection.
    pub(super) fn is_missing(&self, peer: &NodeId) -> bool {
        self.missing.lock().contains_key(peer)
    }

    pub(super) fn active(&self) -> usize {
        self.open().len()
    }

    /// Returns the bytes that the open connections have sent and received.
    pub(super) fn traffic(&self) -> u64 {
        let served = self.served.lock();
        let stats = served.iter().filter_map(Weak::upgrade).map(|shared| shared.connection.stats());
        stats.map(|stats| stats.sent_bytes + stats.received_bytes).sum()
    }

    fn add_served(&self, shared: &Arc<Shared>) {
        let mut served = self.served.lock();
        served.retain(|shared| shared.strong_count() > 0);
        served.push(Arc::downgrade(shared));
    }

    pub(super) fn stats(&self) -> Vec<(NodeId, PathInfo, ConnectionStats)> {
        let open = self.open().into_iter().filter(|shared| !shared.is_low);
        let all = open.map(|shared| {
            let Shared { connection, .. } = &*shared;
            (connection.peer(), *connection.path().borrow(), connection.stats())
        });
        all.collect()
    }

    /// Takes the connections that other members open.
    pub(super) async fn accept(messenger: Messenger, is_low: bool) {
        let protocol = messenger.connections().protocols[usize::from(is_low)].clone();
        while let Some(connection) = protocol.accept().await {
            let shared = Arc::new(Shared { connection, is_low });
            messenger.connections().missing.lock().remove(&shared.connection.peer());
            let slot = messenger.connections().slot(shared.connection.peer(), is_low);
            // If this member is opening one at this moment, both are used until they are idle.
            if let Ok(mut slot) = slot.try_lock() {
                let is_open = |shared: &Arc<Shared>| shared.connection.close_reason().is_none();
                if !slot.as_ref().is_some_and(is_open) {
                    *slot = Some(shared.clone());
                }
            }
            messenger.tasks().spawn("message connection", accept_streams(messenger.clone(), shared));
        }
    }

    /// Closes the connections to a member that is gone or was restarted. This happens in a task, because a connect to a lost member may
    /// take long to fail and must not delay the handling of other members.
    pub(super) fn close(&self, messenger: &Messenger, peer: NodeId) {
        self.missing.lock().remove(&peer);
        for is_low in [false, true] {
            let Some(slot) = self.slots.lock().remove(&(peer, is_low)) else { continue };
            messenger.tasks().spawn("connection close", async move {
                if let Some(shared) = slot.lock().await.take() {
                    shared.connection.close(0, "member left or is down");
                }
            });
        }
    }
}

/// Serves a connection until it ends, or no stream has been on it for a while.
async fn accept_streams(messenger: Messenger, shared: Arc<Shared>) {
    messenger.connections().add_served(&shared);

    let mut idle_at = Instant::now() + IDLE_TIMEOUT;
    loop {
        tokio::select! {
            stream = shared.connection.accept_bi() => match stream {
                Ok(stream) => {
                    // Isolated, because it calls the program's rules. The sender repeats its messages on a new stream.
                    let receiving = receiver::receive(messenger.clone(), shared.clone(), stream);
                    messenger.tasks().spawn_isolated("message receiver", receiving);
                }
                Err(_) => return,
            },
            () = sleep_until(idle_at) => {
                idle_at = Instant::now() + IDLE_TIMEOUT;
                let slot = messenger.connections().slot(shared.connection.peer(), shared.is_low);
                let Ok(mut slot) = slot.try_lock() else { continue };
                let is_pooled = slot.as_ref().is_some_and(|pooled| Arc::ptr_eq(pooled, &shared));
                if Arc::strong_count(&shared) <= IDLE_REFERENCE_COUNT - usize::from(!is_pooled) {
                    slot.take_if(|_| is_pooled);
                    return;
                }
            }
        }
    }
}
