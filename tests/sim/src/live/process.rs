//! A process on a simulated machine. To the SDK, it is the operating system.
//!
//! With a virtual clock, every machine would be infinitely fast. Each poll and each packet
//! therefore has a cost, and a process that has used up its CPU time is not polled. Its timers then
//! fire late and its sockets overflow, as they do in a real stall.

use std::cell::Cell;
use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::BoxFuture;
use meetpoint::simulation::{Host, Socket, run_on};
use meetpoint_agent::Interface;
use meetpoint_io::ByteStream;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::{JoinHandle, coop};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::machine::{Hardware, Inbox, MAX_POLL_BUDGET};
use super::{MachineId, Network, tcp};
use crate::world::START_UNIX_S;

/// A process may run ahead of the clock by one tick of Tokio's timers.
const TIME_SLICE: Duration = Duration::from_millis(1);

thread_local! {
    static LAST_POLLED: Cell<Option<MachineId>> = const { Cell::new(None) };
}

/// Returns the machine that has most recently run a task on this thread, for labelling logs.
pub fn last_polled_machine() -> Option<MachineId> {
    LAST_POLLED.get()
}

/// A handle to a process. A machine can run one process at a time.
#[derive(Clone)]
pub struct Process(Arc<State>);

struct State {
    network: Network,
    machine: MachineId,
    hardware: Hardware,
    /// The queue of runnable tasks. Tokio's mutex is fair.
    run_queue: tokio::sync::Mutex<()>,
    busy_until: Mutex<Instant>,
    killed: CancellationToken,
}

impl Process {
    pub fn start(network: &Network, machine: MachineId) -> Self {
        Self(Arc::new(State {
            network: network.clone(),
            machine,
            hardware: network.with_world(|world| world.live.machine(machine).hardware),
            run_queue: tokio::sync::Mutex::new(()),
            busy_until: Mutex::new(Instant::now()),
            killed: CancellationToken::new(),
        }))
    }

    /// Spawns a task in this process. A node must only be used by the tasks of its process.
    pub fn spawn<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        tokio::spawn(run_on(Arc::new(self.clone()), task))
    }

    /// Stops the process for a while, like `SIGSTOP`. Its machine keeps receiving.
    pub fn freeze(&self, duration: Duration) {
        let mut busy_until = self.0.busy_until.lock();
        *busy_until = busy_until.max(Instant::now() + duration);
    }

    /// Stops the process forever and closes its sockets, like `SIGKILL`.
    pub fn kill(&self) {
        if self.is_running() {
            self.0.killed.cancel();
            self.0.network.with_world(|world| world.live.machine(self.0.machine).sockets.clear());
        }
    }

    pub fn is_running(&self) -> bool {
        !self.0.killed.is_cancelled()
    }

    /// Accounts for the CPU time of one step.
    fn charge(&self) {
        let mut busy_until = self.0.busy_until.lock();
        *busy_until = busy_until.max(Instant::now()) + self.0.hardware.step_cost;
    }

    /// Returns when the process may run again, unless it may run now.
    fn ready_at(&self) -> Option<Instant> {
        let busy_until = *self.0.busy_until.lock();
        (busy_until > Instant::now() + TIME_SLICE).then(|| busy_until - TIME_SLICE)
    }

    fn own_ip(&self) -> IpAddr {
        self.0.network.with_world(|world| world.place(self.0.machine).own_ip())
    }
}

impl Host for Process {
    fn turn(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let _first_in_queue = self.0.run_queue.lock().await;
            while let Some(at) = self.ready_at() {
                sleep_until(at).await;
            }

            if !self.is_running() {
                std::future::pending::<()>().await;
            }

            // Waiting for this turn has used up to two operations.
            for _ in self.0.hardware.poll_budget..MAX_POLL_BUDGET - 2 {
                coop::consume_budget().await;
            }
            self.charge();
            LAST_POLLED.set(Some(self.0.machine));
        })
    }

    fn wall_clock(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(START_UNIX_S) + self.0.network.now()
    }

    fn interfaces(&self) -> Vec<Interface> {
        let loopback = Interface { ip: Ipv4Addr::LOCALHOST.into(), prefix_len: 8 };
        vec![Interface { ip: self.own_ip(), prefix_len: 24 }, loopback]
    }

    fn interface_changes(&self) -> watch::Receiver<()> {
        self.0.network.with_world(|world| world.live.machine(self.0.machine).address_changes.subscribe())
    }

    fn source_towards(&self, remote: SocketAddr) -> Option<IpAddr> {
        remote.is_ipv4().then(|| self.own_ip())
    }

    fn routers(&self) -> Vec<Option<IpAddr>> {
        let IpAddr::V4(ip) = self.own_ip() else { return Vec::new() };

        self.0.network.with_world(|world| {
            let place = world.place(self.0.machine);
            world.routers(place.site, ip, place.is_in_container)
        })
    }

    fn bind(&self, addr: SocketAddr) -> io::Result<Box<dyn Socket>> {
        if addr.is_ipv6() {
            return Err(io::ErrorKind::Unsupported.into());
        }

        let (port, inbox) = self.0.network.with_world(|world| world.bind(self.0.machine, addr.port()))?;
        Ok(Box::new(UdpSocket { process: self.clone(), local: SocketAddr::new(addr.ip(), port), inbox }))
    }

    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<(Box<dyn ByteStream>, SocketAddr)>> {
        Box::pin(tcp::connect(&self.0.network, self.0.machine, to, self.0.killed.clone()))
    }
}

struct UdpSocket {
    process: Process,
    local: SocketAddr,
    inbox: Arc<Mutex<Inbox>>,
}

impl Socket for UdpSocket {
    fn local_addr(&self) -> SocketAddr {
        self.local
    }

    fn send_to(&self, bytes: &[u8], to: SocketAddr, ttl: Option<u8>) -> io::Result<()> {
        let State { network, machine, .. } = &*self.process.0;

        if self.process.is_running() {
            self.process.charge();
            network.with_world(|world| world.send_datagram(*machine, self.local.port(), to, bytes, ttl));
        }
        Ok(())
    }

    fn poll_recv_ready(&self, cx: &mut Context<'_>) -> Poll<()> {
        // quinn limits its reads by time, which stands still here. Tokio's budget limits them instead.
        let budget = ready!(coop::poll_proceed(cx));

        let mut inbox = self.inbox.lock();
        if inbox.datagrams.is_empty() {
            inbox.reader = Some(cx.waker().clone());
            return Poll::Pending;
        }

        budget.made_progress();
        Poll::Ready(())
    }

    fn try_recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let (from, datagram) = self.inbox.lock().datagrams.pop_front().ok_or(io::ErrorKind::WouldBlock)?;
        self.process.charge();

        let len = datagram.len().min(buffer.len());
        buffer[..len].copy_from_slice(&datagram[..len]);
        Ok((len, from))
    }
}

impl Drop for UdpSocket {
    fn drop(&mut self) {
        let State { network, machine, .. } = &*self.process.0;

        // The port of a process that was killed may already belong to its successor.
        if self.process.is_running() {
            network.with_world(|world| world.live.machine(*machine).sockets.remove(&self.local.port()));
        }
    }
}

impl fmt::Debug for UdpSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("UdpSocket").field(&self.local).finish()
    }
}
