//! The load generator: sends requests, waits for answers, and counts.
//!
//! One thread drives all clients of a workload, and the peers that echo relayed data. In a closed loop each client has a fixed
//! number of requests in flight, and sends the next one when an answer comes: that measures cost. In an open loop requests are
//! sent on a schedule, whatever the server does, and latency counts from the moment a request was due: a server that stalls
//! cannot delay the requests and so look better than it is.

use std::os::fd::AsFd as _;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::time::TimeSpec;

use super::HarnessError;
use super::exchange::{Exchange, ExchangeResponse};
use super::histogram::Histogram;
use super::socket::BatchSocket;
use meetpoint_test_support::harness::meter::{Lap, Meter, Stopwatch};

/// A request without an answer after this time is lost, and is sent again under another number.
pub const LOST_AFTER: Duration = Duration::from_millis(250);
/// How often the engine checks for lost requests.
const LOSS_SWEEP_INTERVAL: Duration = Duration::from_millis(25);
/// Requests that one client may have under way in an open loop: a quarter of a second at 16,000 a second.
const OPEN_WINDOW: u16 = 4096;
/// The low bits of a request's number name its slot.
const SLOT_BITS: u32 = 16;

/// A closed or an open loop.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum LoadModel {
    /// Each client always has this many requests in flight.
    Closed { window: u16 },
    /// This many requests a second, from all clients together.
    Open { per_s: f64 },
}

/// The durations of a run: warm-up and measurement.
#[derive(Debug, Clone, Copy)]
pub struct Span {
    /// Not counted: caches fill, the server's threads find their places.
    pub warm_up: Duration,
    pub measured: Duration,
}

/// The counts and latencies of the measured part of a run.
#[derive(Debug, Clone, Default)]
pub struct Tally {
    /// The latency of each correct answer.
    pub latency: Histogram,
    /// Requests that had no answer for [`LOST_AFTER`].
    pub lost: u64,
    /// Answers with wrong content.
    pub wrong: u64,
    /// Right answers to no open request: late or doubled.
    pub stray: u64,
    /// Requests of an open loop that were not sent because too many were in flight.
    pub unasked: u64,
    /// The elapsed time, and the CPU time of the server and the clients.
    pub lap: Lap,
}

impl Tally {
    /// The latency that this share of all requests did not exceed. A lost or unsent request counts as [`LOST_AFTER`].
    pub fn quantile(&self, share: f64) -> Duration {
        self.latency.quantile(share, self.lost + self.unasked).unwrap_or(LOST_AFTER)
    }

    pub fn per_s(&self) -> f64 {
        self.latency.total() as f64 / self.lap.elapsed.as_secs_f64()
    }
}

struct Slot {
    turn: u64,
    asked_at: Option<Instant>,
}

/// A client with a socket of its own.
struct Lane {
    wire: BatchSocket,
    slots: Vec<Slot>,
    free: Vec<u16>,
}

impl Lane {
    fn new(wire: BatchSocket, window: u16) -> Self {
        let slots = (0..window).map(|_| Slot { turn: 0, asked_at: None }).collect();
        Self { wire, slots, free: (0..window).collect() }
    }

    /// Sends one more request, if there is a free slot.
    fn ask<E: Exchange>(&mut self, index: usize, exchange: &mut E, at: Instant) -> bool {
        let Some(free) = self.free.pop() else { return false };
        let slot = &mut self.slots[usize::from(free)];
        slot.turn += 1;
        slot.asked_at = Some(at);
        let number = slot.turn << SLOT_BITS | u64::from(free);
        self.wire.push(|bytes| exchange.ask(index, number, bytes));
        true
    }

    /// Receives one batch.
    fn receive<E: Exchange>(
        &mut self,
        index: usize,
        exchange: &E,
        tally: &mut Tally,
    ) -> Result<(), HarnessError> {
        let Self { wire, slots, free } = self;
        let mut now = None;
        wire.receive(|datagram| {
            let now = *now.get_or_insert_with(Instant::now);
            match exchange.answer(index, datagram) {
                ExchangeResponse::Right(number) => match close(slots, free, number) {
                    Some(asked_at) => tally.latency.record(now - asked_at),
                    None => tally.stray += 1,
                },
                ExchangeResponse::Wrong(number) => {
                    tally.wrong += 1;
                    number.and_then(|number| close(slots, free, number));
                }
            }
        })?;
        Ok(())
    }

    fn sweep(&mut self, now: Instant, tally: &mut Tally) {
        for (slot, index) in self.slots.iter_mut().zip(0..) {
            if slot.asked_at.is_some_and(|asked_at| now.saturating_duration_since(asked_at) > LOST_AFTER) {
                slot.asked_at = None;
                self.free.push(index);
                tally.lost += 1;
            }
        }
    }
}

/// Frees the slot of an open request; returns when it was asked.
fn close(slots: &mut [Slot], free: &mut Vec<u16>, number: u64) -> Option<Instant> {
    let index = number as u16;
    let slot = slots.get_mut(usize::from(index)).filter(|slot| slot.turn == number >> SLOT_BITS)?;
    let asked_at = slot.asked_at.take()?;
    free.push(index);
    Some(asked_at)
}

/// The change that peers make to the bytes they echo: none, except in tests.
pub type Change = fn(&mut [u8]);

/// The clients and peers of a workload, and their kind of request.
pub struct Engine<E> {
    exchange: E,
    wires: Vec<BatchSocket>,
    peers: Vec<BatchSocket>,
    change: Change,
}

impl<E: Exchange> Engine<E> {
    /// Takes one connected socket for each client.
    pub fn new(exchange: E, clients: Vec<BatchSocket>) -> Self {
        Self { exchange, wires: clients, peers: vec![], change: |_| {} }
    }

    /// Adds peers, which send back what they get after `change` has seen it.
    pub fn with_peers(mut self, peers: Vec<BatchSocket>, change: Change) -> Self {
        self.peers = peers;
        self.change = change;
        self
    }

    /// Runs, and gives what was counted in the measured part.
    pub fn run(
        mut self,
        load_model: LoadModel,
        span: Span,
        server: Option<&Meter>,
    ) -> Result<Tally, HarnessError> {
        let window = match load_model {
            LoadModel::Closed { window } => window,
            // The requests of one second. Sweeping more slots of many clients would add to the latency.
            LoadModel::Open { per_s } => ((per_s / self.wires.len() as f64) as u16).clamp(1, OPEN_WINDOW),
        };
        let wires = std::mem::take(&mut self.wires);
        let mut lanes: Vec<_> = wires.into_iter().map(|wire| Lane::new(wire, window)).collect();
        let mut schedule = Schedule::new(load_model);
        self.turn(&mut lanes, &mut schedule, span.warm_up, &mut Tally::default())?;
        let stopwatch = Stopwatch::start(server)?;
        let mut tally = Tally::default();
        self.turn(&mut lanes, &mut schedule, span.measured, &mut tally)?;
        tally.lap = stopwatch.stop()?;
        Ok(tally)
    }

    /// Runs the loop for the given time.
    fn turn(
        &mut self,
        lanes: &mut [Lane],
        schedule: &mut Schedule,
        duration: Duration,
        tally: &mut Tally,
    ) -> Result<(), HarnessError> {
        let mut now = Instant::now();
        let end = now + duration;
        let mut next_sweep = now;
        let mut ready = Vec::new();
        while now < end {
            if now >= next_sweep {
                lanes.iter_mut().for_each(|lane| lane.sweep(now, tally));
                next_sweep = now + LOSS_SWEEP_INTERVAL;
            }
            let next_due = schedule.ask(now, lanes, &mut self.exchange, tally);
            for lane in &mut *lanes {
                lane.wire.flush()?;
            }
            let wake = next_due.map_or(next_sweep, |due| due.min(next_sweep)).min(end);
            wait(lanes, &self.peers, wake, &mut ready)?;
            for (peer, _) in self.peers.iter_mut().zip(&ready[lanes.len()..]).filter(|(_, ready)| **ready) {
                peer.echo(self.change)?;
            }
            for (index, lane) in lanes.iter_mut().enumerate().filter(|(index, _)| ready[*index]) {
                lane.receive(index, &self.exchange, tally)?;
            }
            now = Instant::now();
        }
        Ok(())
    }
}

/// Waits until a socket can be read or the time has come; `ready` then says which of the lanes and peers can.
fn wait(
    lanes: &[Lane],
    peers: &[BatchSocket],
    until: Instant,
    ready: &mut Vec<bool>,
) -> Result<(), HarnessError> {
    let wires = lanes.iter().map(|lane| &lane.wire).chain(peers);
    let mut fds: Vec<_> = wires.map(|wire| PollFd::new(wire.as_fd(), PollFlags::POLLIN)).collect();
    let timeout = TimeSpec::from_duration(until.saturating_duration_since(Instant::now()));
    match ppoll(&mut fds, Some(timeout), None) {
        Ok(_) => {}
        Err(Errno::EINTR) => {}
        Err(errno) => return Err(HarnessError::os("waiting")(errno)),
    }
    ready.clear();
    ready.extend(fds.iter().map(|fd| fd.any().unwrap_or(true)));
    Ok(())
}

/// When the next request is due.
enum Schedule {
    Closed,
    Open { interval: Duration, due: Option<Instant>, lane: usize },
}

impl Schedule {
    fn new(load_model: LoadModel) -> Self {
        match load_model {
            LoadModel::Closed { .. } => Self::Closed,
            LoadModel::Open { per_s } => {
                Self::Open { interval: Duration::from_secs_f64(1.0 / per_s), due: None, lane: 0 }
            }
        }
    }

    /// Sends the requests that are due, and returns when the next ones are.
    fn ask<E: Exchange>(
        &mut self,
        now: Instant,
        lanes: &mut [Lane],
        exchange: &mut E,
        tally: &mut Tally,
    ) -> Option<Instant> {
        match self {
            Self::Closed => {
                for (index, lane) in lanes.iter_mut().enumerate() {
                    while lane.ask(index, exchange, now) {}
                }
                None
            }
            Self::Open { interval, due, lane } => {
                let due = due.get_or_insert(now);
                while *due <= now {
                    *lane = (*lane + 1) % lanes.len();
                    tally.unasked += u64::from(!lanes[*lane].ask(*lane, exchange, *due));
                    *due += *interval;
                }
                Some(*due)
            }
        }
    }
}
