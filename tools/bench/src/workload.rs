//! The workloads: the kinds of work that a server is measured with.

mod cycle;
mod flood;
mod idle;
mod trips;

use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::time::Duration;

use clap::ValueEnum;

use super::HarnessError;
use super::engine::Span;
use super::socket::{BatchSocket, open};
use super::turn::Credentials;
use meetpoint_test_support::harness::meter::Meter;

pub(crate) use trips::{AUDIO_LEN, figures_of};

/// A kind of work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    /// Binding requests: 4 sockets, 32 under way on each.
    Binding,
    /// 120 bytes to a peer through a channel, and back: 8 clients with a peer each, 16 under way for each.
    Channel,
    /// Like `channel`, with 1,200 bytes.
    Large,
    /// Like `channel`, with 200 clients and one packet in flight for each.
    Crowd,
    /// Like `crowd`, with 50 packets a second from each client.
    Paced,
    /// 120 bytes between two relayed nodes, and back. Only in `compare`.
    Nodes,
    /// 120 bytes to a peer and back, as in `channel`, but by Send and Data indications.
    Send,
    /// The whole life of an allocation: challenge, success, release. 8 sockets, one cycle at a time on each.
    Cycle,
    /// Memory of allocations that do nothing, each with a permission and a channel.
    Idle,
    /// Packets of spoofed sources, and what good clients notice of them.
    Flood,
    /// Latency through a channel at a steady rate: half of what the closed loop reached.
    Latency,
}

impl Workload {
    /// All that any TURN server can run, in the order in which they are measured.
    pub const ALL: [Self; 10] = [
        Self::Binding,
        Self::Channel,
        Self::Large,
        Self::Crowd,
        Self::Paced,
        Self::Send,
        Self::Cycle,
        Self::Idle,
        Self::Flood,
        Self::Latency,
    ];

    /// A short title.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Binding => "Binding, 4 sockets x window 32",
            Self::Channel => "Relay by ChannelData, 120 bytes, 8 clients x window 16, a peer each",
            Self::Large => "Relay by ChannelData, 1,200 bytes, 8 clients x window 16, a peer each",
            Self::Crowd => "Relay by ChannelData, 120 bytes, 200 clients x window 1, a peer each",
            Self::Paced => "Relay by ChannelData, 120 bytes, 200 clients x 50 a second, a peer each",
            Self::Nodes => "Relay between two nodes, QUIC datagrams of 120 bytes, window 1",
            Self::Send => "Relay by Send and Data indications, 120 bytes, 8 clients x window 16, a peer each",
            Self::Cycle => "Allocation cycle: 401, success, Refresh 0; 8 sockets",
            Self::Idle => "Idle allocations, each with a permission and a channel",
            Self::Flood => "Flood from spoofed sources: Binding, Allocate, forged integrity, garbage",
            Self::Latency => {
                "Latency by ChannelData, 120 bytes, at half of the first server's closed-loop rate"
            }
        }
    }

    /// Whether a bare echo server can run this workload.
    pub const fn suits_an_echo(self) -> bool {
        matches!(self, Self::Binding | Self::Channel)
    }
}

/// Addresses of this machine to send from, so that a server sees many sources.
#[derive(Debug, Clone, Copy)]
pub struct Sources {
    pub first: Ipv4Addr,
    pub count: u32,
}

impl Sources {
    /// The address with this index, wrapping around after the last.
    pub const fn nth(self, index: u32) -> Ipv4Addr {
        Ipv4Addr::from_bits(self.first.to_bits() + index % self.count)
    }
}

/// The server to measure, and the addresses to measure it from.
#[derive(Debug, Clone)]
pub struct Target {
    pub server: SocketAddrV4,
    /// The clients' credentials; `None` for a bare echo.
    pub credentials: Option<Credentials>,
    /// The server's process, if it runs on this machine.
    pub meter: Option<Meter>,
    /// The address that clients send from.
    pub local: Ipv4Addr,
    /// The address that peers have. Not one of the server's.
    pub peer: Ipv4Addr,
    /// Further addresses that clients send from.
    pub sources: Option<Sources>,
    /// An address on the server's machine at which packets are discarded.
    pub nobody: Option<SocketAddrV4>,
}

impl Target {
    /// A connected socket of a new client.
    pub(super) fn socket(&self, local: Ipv4Addr) -> Result<UdpSocket, HarnessError> {
        let socket = open(SocketAddrV4::new(local, 0))?;
        socket.connect(self.server).map_err(HarnessError::io(format!("connecting to {}", self.server)))?;
        Ok(socket)
    }

    fn wires(&self, count: usize) -> Result<Vec<BatchSocket>, HarnessError> {
        (0..count).map(|_| self.socket(self.local).map(BatchSocket::new)).collect()
    }

    fn credentials(&self) -> Result<&Credentials, HarnessError> {
        let missing = || HarnessError::Unexpected("give --secret, or --user and --password".to_owned());
        self.credentials.as_ref().ok_or_else(missing)
    }

    fn meter(&self) -> Result<&Meter, HarnessError> {
        let missing = || HarnessError::Unexpected("give --pid: memory is read from the process".to_owned());
        self.meter.as_ref().ok_or_else(missing)
    }
}

/// The durations, rates and sizes of the workloads.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    pub span: Span,
    /// [`Workload::Latency`]: round trips a second. Without it, half of what a closed loop reaches first.
    pub per_s: Option<f64>,
    /// [`Workload::Idle`]: how many.
    pub idle: u32,
    /// [`Workload::Idle`]: how long a server may take to give memory back.
    pub settle: Duration,
    /// [`Workload::Flood`]: packets a second.
    pub flood_per_s: u32,
    /// [`Workload::Flood`]: packets in all, if that takes longer than `span`.
    pub flood_packets: u64,
    /// Peers flip a bit of the data that they echo, to check that this is detected.
    pub tamper: bool,
}

/// One measured number.
#[derive(Debug, Clone, Copy)]
pub struct Figure {
    pub name: &'static str,
    pub value: f64,
    /// How many digits behind the point mean something.
    pub decimals: usize,
}

pub(super) const fn figure(name: &'static str, value: f64, decimals: usize) -> Figure {
    Figure { name, value, decimals }
}

/// The figure by which servers are compared.
pub const fn key_figure(workload: Workload) -> &'static str {
    match workload {
        Workload::Binding
        | Workload::Channel
        | Workload::Large
        | Workload::Crowd
        | Workload::Paced
        | Workload::Nodes
        | Workload::Send
        | Workload::Cycle => trips::CPU,
        Workload::Idle => idle::BYTES_PER_ALLOCATION,
        Workload::Flood => flood::SLOWDOWN,
        Workload::Latency => trips::P99,
    }
}

/// Measures once. The first figure of a workload of round trips is how many there were in a second.
pub fn measure(
    workload: Workload,
    target: &Target,
    settings: &Settings,
) -> Result<Vec<Figure>, HarnessError> {
    match workload {
        Workload::Binding => trips::binding(target, settings),
        Workload::Channel => trips::channel(target, settings),
        Workload::Large => trips::LARGE.measure(target, settings),
        Workload::Crowd => trips::CROWD.measure(target, settings),
        Workload::Paced => trips::PACED.measure(target, settings),
        Workload::Nodes => {
            Err(HarnessError::Unexpected("`nodes` starts its own server: use `compare`".to_owned()))
        }
        Workload::Send => trips::indication(target, settings),
        Workload::Latency => trips::latency(target, settings),
        Workload::Cycle => cycle::measure(target, settings),
        Workload::Idle => idle::measure(target, settings),
        Workload::Flood => flood::measure(target, settings),
    }
}
