//! Connections to other members: opened when there is a frame to send, closed when no neighbour needs them.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint::tasks::Tasks;
use meetpoint::{ConnectError, Connection, HandshakeError, NodeId, Protocol};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::access::shares_membership;

/// The connection that is in use for each member.
pub(crate) type Paths = Arc<Mutex<HashMap<NodeId, Connection>>>;

/// Frames that may wait for a connection. Few, because late frames are of little use.
const MAX_WAITING: usize = 16;
/// Time after the last frame until the connection to a member that is no neighbour is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time until the next attempt after a connection could not be made. Probes of a dead member are more frequent.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The silence after which a connection may belong to a former process of the member. Another connection that delivers frames
/// then replaces it.
const QUIET_TIMEOUT: Duration = Duration::from_secs(1);
/// The connection is no longer needed.
const CLOSE_IDLE: u32 = 0;

/// An event of a connection.
#[derive(Debug)]
pub(crate) enum LinkEvent {
    /// A connection is there: ours, or accepted.
    Connected(Connection, Side),
    /// No connection could be made.
    Failed(NodeId),
    /// The node is there, and runs no member.
    NoMember(NodeId),
    /// A frame, on the connection with this number.
    Frame(Connection, usize, Bytes),
    /// A connection has ended.
    Closed(NodeId, usize),
}

/// The side that has opened a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Ours,
    Theirs,
}

#[derive(Debug)]
enum Link {
    Opening(Vec<Bytes>),
    Open { connection: Connection, side: Side, number: usize, used: Instant, heard: Instant },
    Resting(Instant),
}

/// The connections to other members, by their ids.
#[derive(Debug)]
pub(crate) struct Links {
    own: NodeId,
    protocol: Protocol,
    links: HashMap<NodeId, Link>,
    neighbours: BTreeSet<NodeId>,
    numbers: usize,
    paths: Paths,
    tasks: Tasks,
    arrived: mpsc::Sender<LinkEvent>,
}

impl Links {
    pub(crate) fn new(
        own: NodeId,
        protocol: Protocol,
        tasks: Tasks,
        arrived: mpsc::Sender<LinkEvent>,
    ) -> Self {
        let (links, paths) = (HashMap::new(), Paths::default());
        Self { own, protocol, links, neighbours: BTreeSet::new(), numbers: 0, paths, tasks, arrived }
    }

    /// For the program, which wants to know the members' addresses.
    pub(crate) fn paths(&self) -> Paths {
        self.paths.clone()
    }

    pub(crate) fn set_neighbours(&mut self, neighbours: BTreeSet<NodeId>) {
        self.neighbours = neighbours;
    }

    /// Sends a frame on the connection that there is, or opens one for it.
    pub(crate) fn send(&mut self, now: Instant, to: NodeId, frame: Vec<u8>) {
        let frame = Bytes::from(frame);
        match self.links.get_mut(&to) {
            Some(Link::Open { connection, used, .. }) => {
                *used = now;
                send_frame(connection, frame);
            }
            Some(Link::Opening(waiting)) if waiting.len() < MAX_WAITING => waiting.push(frame),
            Some(Link::Opening(_)) => {}
            Some(Link::Resting(until)) if now < *until => {}
            Some(Link::Resting(_)) | None => self.open(to, frame),
        }
    }

    fn open(&mut self, to: NodeId, frame: Bytes) {
        self.links.insert(to, Link::Opening(vec![frame]));
        let (protocol, arrived) = (self.protocol.clone(), self.arrived.clone());
        self.tasks.spawn("link connect", async move {
            let outcome = match protocol.connect(to).await {
                Ok(connection) => LinkEvent::Connected(connection, Side::Ours),
                Err(ConnectError::Handshake(HandshakeError::ProtocolNotAccepted)) => LinkEvent::NoMember(to),
                Err(error) => {
                    tracing::debug!(peer = %to, %error, "failed to connect to cluster member");
                    LinkEvent::Failed(to)
                }
            };
            let _ = arrived.send(outcome).await;
        });
    }

    pub(crate) fn failed(&mut self, now: Instant, peer: NodeId) {
        if let Some(Link::Opening(_)) = self.links.get(&peer) {
            self.links.insert(peer, Link::Resting(now + RETRY_INTERVAL));
        }
    }

    /// Takes a connection into use. When both members have opened one, both keep the one of the member with the lower id.
    pub(crate) fn connected(&mut self, now: Instant, connection: Connection, side: Side) {
        let peer = connection.peer();
        self.numbers += 1;
        let number = self.numbers;
        self.read(connection.clone(), number);
        let preferred = if self.own < peer { Side::Ours } else { Side::Theirs };
        match self.links.remove(&peer) {
            Some(former @ Link::Open { side: former_side, heard, .. })
                if side != preferred && former_side == preferred && now < heard + QUIET_TIMEOUT =>
            {
                self.links.insert(peer, former);
                return;
            }
            Some(Link::Opening(waiting)) => {
                for frame in waiting {
                    send_frame(&connection, frame);
                }
            }
            _ => {}
        }
        self.paths.lock().insert(peer, connection.clone());
        self.links.insert(peer, Link::Open { connection, side, number, used: now, heard: now });
    }

    /// A frame has come on this connection.
    pub(crate) fn heard(&mut self, now: Instant, from: Connection, on: usize) {
        let peer = from.peer();
        let Some(Link::Open { connection, number, heard, .. }) = self.links.get_mut(&peer) else { return };
        if *number == on {
            *heard = now;
        } else if now >= *heard + QUIET_TIMEOUT {
            self.paths.lock().insert(peer, from.clone());
            (*connection, *number, *heard) = (from, on, now);
        }
    }

    fn read(&self, connection: Connection, number: usize) {
        let arrived = self.arrived.clone();
        self.tasks.spawn("link reader", async move {
            while let Ok(frame) = connection.read_datagram().await {
                if shares_membership(&connection)
                    && arrived.send(LinkEvent::Frame(connection.clone(), number, frame)).await.is_err()
                {
                    return;
                }
            }
            let _ = arrived.send(LinkEvent::Closed(connection.peer(), number)).await;
        });
    }

    pub(crate) fn closed(&mut self, peer: NodeId, ended: usize) {
        if matches!(self.links.get(&peer), Some(Link::Open { number, .. }) if *number == ended) {
            self.links.remove(&peer);
            self.paths.lock().remove(&peer);
        }
    }

    /// Closes idle connections to members that are not neighbours, and drops expired retry delays.
    pub(crate) fn tidy(&mut self, now: Instant) {
        let neighbours = &self.neighbours;
        let mut paths = self.paths.lock();
        self.links.retain(|peer, link| match link {
            Link::Open { connection, used, .. }
                if !neighbours.contains(peer) && now > *used + IDLE_TIMEOUT =>
            {
                connection.close(CLOSE_IDLE, "idle");
                paths.remove(peer);
                false
            }
            Link::Resting(until) => now < *until,
            Link::Open { .. } | Link::Opening(_) => true,
        });
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        // The program's handles must not keep the connections open.
        self.paths.lock().clear();
    }
}

fn send_frame(connection: &Connection, frame: Bytes) {
    if shares_membership(connection) {
        // A datagram may get lost; the machine repeats what matters.
        let _ = connection.send_datagram(frame);
    }
}
