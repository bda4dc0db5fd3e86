//! The machines on which whole nodes run: their addresses and their UDP sockets.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use meetpoint_broker::ConnId;
use meetpoint_io::frame_queue;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use crate::containers::{CONTAINER_IP, Container, ContainerHost};
use crate::world::World;

/// The port that the host of a container forwards, if it forwards any.
pub const PUBLISHED_PORT: u16 = 4433;
/// Linux's range of ephemeral ports.
const FIRST_PORT: u16 = 32_768;
const PORT_COUNT: u64 = 28_232;

/// Identifies a machine of a world. Machines are numbered in the order in which they were added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MachineId(pub usize);

/// Where a node runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    pub site: usize,
    /// The machine's address on its site.
    pub ip: Ipv4Addr,
    pub is_in_container: bool,
    /// Whether the machine forwards [`PUBLISHED_PORT`] to the container.
    pub is_published: bool,
}

impl Place {
    /// Returns the address that the node itself sees.
    pub(super) fn own_ip(&self) -> IpAddr {
        if self.is_in_container { CONTAINER_IP } else { self.ip.into() }
    }

    fn container(&self) -> Option<Container> {
        let host = ContainerHost { ip: self.ip.into(), is_published: self.is_published };
        self.is_in_container.then(|| Container::new(host))
    }
}

/// Tokio makes a task yield after this many operations on channels, sockets and timers.
pub const MAX_POLL_BUDGET: u8 = 128;

/// The capacity of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hardware {
    /// The CPU time for polling a task once, and for sending or receiving one packet.
    pub step_cost: Duration,
    /// How many operations a task may complete in one poll, up to [`MAX_POLL_BUDGET`]. With a
    /// fraction of that, a node with dozens of peers is scheduled like one with thousands.
    pub poll_budget: u8,
    /// The number of datagrams that a socket holds before it drops further ones.
    pub socket_buffer: usize,
}

impl Default for Hardware {
    /// A fast machine with Linux's default limit for socket buffers.
    fn default() -> Self {
        Self { step_cost: Duration::from_micros(2), poll_budget: MAX_POLL_BUDGET, socket_buffer: 184 }
    }
}

/// The datagrams that a socket has received, with their sources.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    pub(super) datagrams: VecDeque<(SocketAddr, Vec<u8>)>,
    pub(super) reader: Option<Waker>,
}

pub(super) struct Machine {
    pub(super) place: Place,
    pub(super) hardware: Hardware,
    pub(super) sockets: BTreeMap<u16, Arc<Mutex<Inbox>>>,
    pub(super) address_changes: watch::Sender<()>,
    /// The payload that the machine has sent over UDP and TCP.
    pub(super) sent_bytes: u64,
    container: Option<Container>,
}

/// The part of a world that belongs to whole nodes.
#[derive(Default)]
pub(crate) struct Attached {
    machines: Vec<Machine>,
    by_address: BTreeMap<(usize, IpAddr), MachineId>,
    /// The queues of the server's control channels.
    pub(super) controls: BTreeMap<ConnId, mpsc::UnboundedSender<String>>,
    /// The queues of the relays' streams, by the client's address.
    pub(super) streams: BTreeMap<SocketAddr, frame_queue::Sender>,
    /// The number of TCP connections so far, which gives each its own source port.
    pub(super) connections: u64,
    /// While the server is frozen, the tasks that wait for it to continue.
    pub(super) frozen_tasks: Option<Vec<Waker>>,
}

impl Attached {
    pub(crate) fn has_machine(&self, site: usize, ip: IpAddr) -> bool {
        self.by_address.contains_key(&(site, ip))
    }

    /// Puts a datagram into the socket that it is addressed to.
    pub(crate) fn deliver(
        &mut self,
        now: Duration,
        site: usize,
        from: SocketAddr,
        to: SocketAddr,
        payload: &[u8],
    ) {
        let machine = &mut self.machines[self.by_address[&(site, to.ip())].0];
        let port = match &mut machine.container {
            Some(container) => container.inbound(now, from, to, PUBLISHED_PORT),
            None => Some(to.port()),
        };
        let Some(inbox) = port.and_then(|port| machine.sockets.get(&port)) else { return };

        let mut inbox = inbox.lock();
        if inbox.datagrams.len() < machine.hardware.socket_buffer {
            inbox.datagrams.push_back((from, payload.to_vec()));
        }
        if let Some(reader) = inbox.reader.take() {
            reader.wake();
        }
    }

    pub(super) fn machine(&mut self, id: MachineId) -> &mut Machine {
        &mut self.machines[id.0]
    }
}

impl World {
    pub fn add_machine(&mut self, place: Place, hardware: Hardware) -> MachineId {
        let id = MachineId(self.live.machines.len());
        self.live.by_address.insert((place.site, place.ip.into()), id);
        self.live.machines.push(Machine {
            place,
            hardware,
            sockets: BTreeMap::new(),
            address_changes: watch::Sender::default(),
            sent_bytes: 0,
            container: place.container(),
        });
        id
    }

    pub fn place(&self, id: MachineId) -> Place {
        self.live.machines[id.0].place
    }

    /// Returns the payload that a machine has sent so far.
    pub fn sent_bytes(&self, id: MachineId) -> u64 {
        self.live.machines[id.0].sent_bytes
    }

    /// Gives a machine another address. Its TCP connections fall silent.
    pub fn move_machine(&mut self, id: MachineId, place: Place) {
        let machine = &mut self.live.machines[id.0];
        self.live.by_address.remove(&(machine.place.site, machine.place.ip.into()));
        self.live.by_address.insert((place.site, place.ip.into()), id);

        machine.place = place;
        machine.container = place.container();
        machine.address_changes.send_replace(());
    }

    /// Opens a socket, on a random port if `port` is zero.
    pub(super) fn bind(&mut self, id: MachineId, mut port: u16) -> io::Result<(u16, Arc<Mutex<Inbox>>)> {
        let sockets = &mut self.live.machines[id.0].sockets;
        if sockets.contains_key(&port) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        while port == 0 || sockets.contains_key(&port) {
            port = FIRST_PORT + self.rng.below(PORT_COUNT) as u16;
        }

        Ok((port, Arc::clone(sockets.entry(port).or_default())))
    }

    pub(super) fn send_datagram(
        &mut self,
        id: MachineId,
        port: u16,
        to: SocketAddr,
        payload: &[u8],
        ttl: Option<u8>,
    ) {
        let machine = &mut self.live.machines[id.0];
        machine.sent_bytes += payload.len() as u64;

        let site = machine.place.site;
        let from = SocketAddr::new(machine.place.own_ip(), port);
        let on_site = match &mut machine.container {
            Some(container) => container.outbound(self.now, &mut self.rng, from, to, ttl),
            None => Some((from, ttl)),
        };

        if let Some((from, ttl)) = on_site {
            self.send_on_site(site, from, to, payload.to_vec(), ttl);
        }
    }
}
