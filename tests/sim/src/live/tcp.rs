//! A model of TCP between a machine and a server.
//!
//! Segments share the site's lines with datagrams, and arrive in order. A lost segment delays the
//! stream by a round trip, and an outage by the retransmission timer. There is no congestion
//! control: the window is fixed at about what BBR would choose.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use meetpoint_io::ByteStream;
use meetpoint_io::frame_queue::MAX_BATCH_BYTES;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex, join};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use super::{MachineId, Network, Place, listeners};
use crate::transport::{LAN_ONE_WAY, is_private};
use crate::world::World;

const SEGMENT_LEN: usize = 2_896;
const MIN_WINDOW: usize = 4 * SEGMENT_LEN;
const MAX_WINDOW: usize = 4 << 20;
const RECEIVE_BUFFER_LEN: usize = 256 << 10;
/// Linux's retransmission timeouts for a SYN, and for data on a short path. Both double each time.
const SYN_TIMEOUT: Duration = Duration::from_secs(1);
const MIN_RETRANSMISSION_TIMEOUT: Duration = Duration::from_millis(200);
const MAX_RETRANSMISSION_TIMEOUT: Duration = Duration::from_secs(120);
const FIRST_SOURCE_PORT: u64 = 1_024;
const SOURCE_PORTS: u64 = 60_000;

/// The way that a connection takes.
#[derive(Debug, Clone, Copy)]
struct Route {
    machine: MachineId,
    place: Place,
    to: SocketAddr,
    /// The connection's source, as the server sees it.
    source: SocketAddr,
    one_way: Duration,
    /// The number of times that the site's middleboxes had been reset when the connection began.
    resets: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Direction {
    ToServer,
    ToNode,
}

/// What happens to a segment now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Delivered,
    Lost,
    /// The NAT has forgotten the connection, so the node receives a reset.
    Reset,
}

/// Connects a process to a server. The connection closes when `killed` is cancelled.
pub(super) async fn connect(
    network: &Network,
    machine: MachineId,
    to: SocketAddr,
    killed: CancellationToken,
) -> io::Result<(Box<dyn ByteStream>, SocketAddr)> {
    let mut route = network.with_world(|world| world.route(machine, to));
    let mut timeout = SYN_TIMEOUT;
    while network.with_world(|world| world.fate(&route, Direction::ToServer)) != Fate::Delivered {
        sleep(timeout).await;
        timeout *= 2;
        // A SYN creates new state in the NAT, but keeps its local address.
        route = Route { place: route.place, ..network.with_world(|world| world.route(machine, to)) };
    }

    sleep(2 * route.one_way).await;
    if !network.with_world(|world| world.is_listening(to)) {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }

    // Both ends set `TCP_NOTSENT_LOWAT`, so their send buffers are small.
    let (node_writer, from_node) = duplex(MAX_BATCH_BYTES);
    let (server_writer, from_server) = duplex(MAX_BATCH_BYTES);
    let (to_node, node_reader) = duplex(RECEIVE_BUFFER_LEN);
    let (to_server, server_reader) = duplex(RECEIVE_BUFFER_LEN);

    let upstream = Flow {
        network: network.clone(),
        route,
        direction: Direction::ToServer,
        closed: killed.child_token(),
    };
    let downstream = Flow { direction: Direction::ToNode, ..upstream.clone() };
    tokio::spawn(upstream.carry(from_node, to_server));
    tokio::spawn(downstream.carry(from_server, to_node));
    tokio::spawn(listeners::serve(network.clone(), route.source, to, join(server_reader, server_writer)));

    let local = SocketAddr::new(route.place.own_ip(), route.source.port());
    Ok((Box::new(join(node_reader, node_writer)), local))
}

/// One direction of a connection.
#[derive(Clone)]
struct Flow {
    network: Network,
    route: Route,
    direction: Direction,
    /// Cancelled when the node's system has closed the socket.
    closed: CancellationToken,
}

impl Flow {
    async fn carry(self, mut reader: DuplexStream, writer: DuplexStream) {
        let window =
            Semaphore::new(self.network.with_world(|world| world.window(&self.route, self.direction)));
        let (sender, in_flight) = mpsc::unbounded_channel();

        let sending = async {
            self.send(&mut reader, sender, &window).await;
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = sending => {}
            () = self.receive(in_flight, writer, &window) => {}
            () = self.closed.cancelled(), if self.direction == Direction::ToNode => {}
        }

        // If the NAT has forgotten the connection, no reset makes the server's writes fail.
        if self.network.with_world(|world| world.sites[self.route.place.site].resets != self.route.resets) {
            std::future::pending::<()>().await;
        }
    }

    /// Sends segments, each with its time of arrival. An empty one ends the stream.
    async fn send(
        &self,
        reader: &mut DuplexStream,
        in_flight: mpsc::UnboundedSender<(Instant, Vec<u8>)>,
        window: &Semaphore,
    ) {
        let mut buffer = [0; SEGMENT_LEN];

        loop {
            let len = tokio::select! {
                biased;
                read = reader.read(&mut buffer) => read.unwrap_or(0),
                () = self.closed.cancelled() => 0,
            };
            window.acquire_many(len as u32).await.expect("the window is never closed").forget();

            let delay = self.network.with_world(|world| world.send_segment(&self.route, self.direction, len));
            if in_flight.send((Instant::now() + delay, buffer[..len].to_vec())).is_err() || len == 0 {
                return;
            }
        }
    }

    async fn receive(
        &self,
        mut in_flight: mpsc::UnboundedReceiver<(Instant, Vec<u8>)>,
        mut writer: DuplexStream,
        window: &Semaphore,
    ) {
        while let Some((arrival, segment)) = in_flight.recv().await {
            sleep_until(arrival).await;

            let mut timeout = MIN_RETRANSMISSION_TIMEOUT + 2 * self.route.one_way;
            loop {
                match self.network.with_world(|world| world.fate(&self.route, self.direction)) {
                    Fate::Delivered => break,
                    Fate::Lost => sleep(timeout).await,
                    Fate::Reset => {
                        self.closed.cancel();
                        // The server learns nothing, so its end stays open.
                        return std::future::pending().await;
                    }
                }
                timeout = MAX_RETRANSMISSION_TIMEOUT.min(2 * timeout);
            }

            if segment.is_empty() || writer.write_all(&segment).await.is_err() {
                return;
            }
            window.add_permits(segment.len());
        }
    }
}

impl Route {
    fn is_on_lan(&self) -> bool {
        is_private(self.to.ip())
    }
}

impl World {
    fn route(&mut self, machine: MachineId, to: SocketAddr) -> Route {
        let place = self.place(machine);
        let own_ip = IpAddr::from(place.ip);
        let (source_ip, one_way) = if is_private(to.ip()) {
            (own_ip, LAN_ONE_WAY)
        } else {
            (
                self.external(place.site).unwrap_or(own_ip),
                self.sites[place.site].one_way + self.server_one_way,
            )
        };

        self.live.connections += 1;
        let source =
            SocketAddr::new(source_ip, (FIRST_SOURCE_PORT + self.live.connections % SOURCE_PORTS) as u16);
        Route { machine, place, to, source, one_way, resets: self.sites[place.site].resets }
    }

    fn fate(&self, route: &Route, direction: Direction) -> Fate {
        let site = &self.sites[route.place.site];

        if self.place(route.machine) != route.place {
            Fate::Lost
        } else if route.is_on_lan() {
            let is_near = self.control_addr(route.place.site).ip() == route.to.ip();
            if is_near { Fate::Delivered } else { Fate::Lost }
        } else if site.is_offline || self.is_server_offline {
            Fate::Lost
        } else if site.resets == route.resets {
            Fate::Delivered
        } else if direction == Direction::ToServer {
            Fate::Reset
        } else {
            Fate::Lost
        }
    }

    fn window(&self, route: &Route, direction: Direction) -> usize {
        let site = &self.sites[route.place.site];
        let line = if direction == Direction::ToServer { site.uplink } else { site.downlink };

        // The window opens when a segment arrives, so this keeps one such delay of data queued.
        line.capacity(2 * route.one_way).unwrap_or(MAX_WINDOW).clamp(MIN_WINDOW, MAX_WINDOW)
    }

    /// Queues a segment, and returns the time until it arrives.
    fn send_segment(&mut self, route: &Route, direction: Direction, len: usize) -> Duration {
        if direction == Direction::ToServer {
            self.live.machine(route.machine).sent_bytes += len as u64;
        }
        if route.is_on_lan() {
            return route.one_way;
        }

        let site = &mut self.sites[route.place.site];
        let line = if direction == Direction::ToServer { &mut site.uplink } else { &mut site.downlink };
        let trips = if self.rng.chance(self.conditions.loss_permille) { 3 } else { 1 };
        line.send_segment(self.now, len) + trips * route.one_way
    }
}
