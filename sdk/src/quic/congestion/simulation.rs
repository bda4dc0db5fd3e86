//! Runs downloads over a simulated link in virtual time, using quinn's protocol state machine.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use meetpoint_test_support::line::{Bottleneck, Line};
use quinn_proto::{
    ClientConfig, Connection, ConnectionHandle, DatagramEvent, Dir, Endpoint, EndpointConfig, ServerConfig,
    StreamId,
};
use web_time::{Duration, Instant};

use crate::clock;

/// The Ethernet, IPv4 and UDP headers of a packet.
const HEADERS_LEN: usize = 42;
/// The resolution of Tokio's timers.
const TICK: Duration = Duration::from_millis(1);
const ADDR: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
static DATA: [u8; 1 << 16] = [0; 1 << 16];

/// One end of a download. Usually, the server sends and the client receives.
struct Side {
    endpoint: Endpoint,
    connection: Option<(ConnectionHandle, Connection)>,
    stream: Option<StreamId>,
    received: usize,
}

impl Side {
    fn new(server: Option<ServerConfig>) -> Self {
        let config = Arc::new(EndpointConfig::default());
        let endpoint = Endpoint::new(config, server.map(Arc::new), false, Some([0; 32]));
        Self { endpoint, connection: None, stream: None, received: 0 }
    }

    fn receive(&mut self, now: Instant, packet: BytesMut) {
        match self.endpoint.handle(now, ADDR, None, None, packet, &mut Vec::new()) {
            Some(DatagramEvent::NewConnection(incoming)) => {
                self.connection = self.endpoint.accept(incoming, now, &mut Vec::new(), None).ok();
            }
            Some(DatagramEvent::ConnectionEvent(_, event)) => {
                self.connection.as_mut().unwrap().1.handle_event(event);
            }
            _ => {}
        }
    }

    /// Runs the timers and the application, and returns the packets to send.
    fn poll(&mut self, now: Instant, is_sender: bool) -> Vec<BytesMut> {
        let Some((handle, connection)) = &mut self.connection else { return Vec::new() };
        connection.handle_timeout(now);
        while connection.poll().is_some() {}
        while let Some(event) = connection.poll_endpoint_events() {
            if let Some(event) = self.endpoint.handle_event(*handle, event) {
                connection.handle_event(event);
            }
        }

        match (is_sender, self.stream) {
            (true, None) => self.stream = connection.streams().open(Dir::Uni),
            (false, None) => self.stream = connection.streams().accept(Dir::Uni),
            (true, Some(id)) => {
                while connection.send_stream(id).write_chunks(&mut [Bytes::from_static(&DATA)]).is_ok() {}
            }
            (false, Some(id)) => {
                let mut stream = connection.recv_stream(id);
                let mut chunks = stream.read(true).unwrap();
                while let Ok(Some(chunk)) = chunks.next(usize::MAX) {
                    self.received += chunk.bytes.len();
                }
                let _ = chunks.finalize();
            }
        }

        let mut packets = Vec::new();
        let mut buffer = Vec::new();
        while connection.poll_transmit(now, 1, &mut buffer).is_some() {
            packets.push(BytesMut::from(&buffer[..]));
            buffer.clear();
        }
        packets
    }
}

/// Downloads that share one link.
pub(super) struct Simulation {
    now: Instant,
    next_tick: Instant,
    seed: usize,
    pub(super) link: Bottleneck,
    /// The receiver and the sender of each download, in turn.
    sides: Vec<Side>,
    /// Packets in transit and their receivers, by arrival time and in the order of sending.
    in_transit: BTreeMap<(Instant, u64), (usize, BytesMut)>,
    packets: u64,
    /// The one-way delays of the packets that have crossed the bottleneck.
    pub(super) delays: Vec<Duration>,
}

impl Simulation {
    pub(super) fn new(line: Line, seed: usize) -> Self {
        let now = clock::now();
        Self {
            now,
            next_tick: now,
            seed,
            link: Bottleneck::new(line, seed, now),
            sides: Vec::new(),
            in_transit: BTreeMap::new(),
            packets: 0,
            delays: Vec::new(),
        }
    }

    pub(super) fn start_download(&mut self, client: ClientConfig, server: ServerConfig) {
        let mut side = Side::new(None);
        side.connection = side.endpoint.connect(self.now, client, ADDR, "localhost").ok();
        self.sides.extend([side, Side::new(Some(server))]);
    }

    /// Makes the client the sender of the newest download.
    pub(super) fn reverse(&mut self) {
        self.sides.last_chunk_mut::<2>().unwrap().reverse();
    }

    /// Moves all downloads to another link, and loses the packets that are in transit.
    pub(super) fn move_to(&mut self, line: Line) {
        self.link = Bottleneck::new(line, self.seed, self.now);
        self.in_transit.clear();
        self.delays.clear();
    }

    /// Returns the sending end of the first download.
    pub(super) fn sender(&mut self) -> &mut Connection {
        &mut self.sides[1].connection.as_mut().unwrap().1
    }

    /// Runs for a while, and returns the goodput of each download in Mbit/s.
    #[expect(clippy::cast_precision_loss, reason = "the counts are far below 2^52")]
    pub(super) fn run(&mut self, duration: Duration) -> Vec<f64> {
        let end = self.now + duration;
        while self.now < end {
            self.step();
        }

        let received = self.sides.iter_mut().step_by(2).map(|client| std::mem::take(&mut client.received));
        received.map(|bytes| 8e-6 * bytes as f64 / duration.as_secs_f64()).collect()
    }

    /// Delivers the next packet or fires the timers, whichever is due first.
    fn step(&mut self) {
        if let Some(next) = self.in_transit.first_entry().filter(|next| next.key().0 < self.next_tick) {
            let ((arrival, _), (receiver, packet)) = next.remove_entry();
            self.now = arrival;
            self.sides[receiver].receive(arrival, packet);
            self.poll(receiver);
            return;
        }

        self.now = self.next_tick;
        self.next_tick += TICK;
        for side in 0..self.sides.len() {
            self.poll(side);
        }
    }

    fn poll(&mut self, side: usize) {
        let is_sender = side % 2 == 1;

        for packet in self.sides[side].poll(self.now, is_sender) {
            let delay = if is_sender {
                let Some(delay) = self.link.transit(self.now, packet.len() + HEADERS_LEN) else { continue };
                self.delays.push(delay);
                delay
            } else {
                self.link.propagation_delay()
            };

            self.packets += 1;
            self.in_transit.insert((self.now + delay, self.packets), (side ^ 1, packet));
        }
    }
}
