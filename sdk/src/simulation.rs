//! Lets the simulator take the place of the operating system. This is not part of the public API.
//!
//! A task that runs under [`run_on`] belongs to a simulated [`Host`], and so does every task that
//! the SDK spawns from it. Wherever the SDK would call the operating system, it first checks whether
//! the current task has a host. All other tasks are unaffected.

use std::fmt::Debug;
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::SystemTime;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Either};
use meetpoint_agent::Interface;
use meetpoint_io::ByteStream;
use tokio::sync::watch;

tokio::task_local! {
    static HOST: Arc<dyn Host>;
}

/// The operating system of a simulated node.
pub trait Host: Send + Sync {
    /// Waits until a task may be polled once. This takes time if the host is busy or frozen.
    fn turn(&self) -> BoxFuture<'_, ()>;

    /// Returns the system time.
    fn wall_clock(&self) -> SystemTime;

    /// Returns the host's addresses.
    fn interfaces(&self) -> Vec<Interface>;

    /// Returns a channel that is notified when the addresses change.
    fn interface_changes(&self) -> watch::Receiver<()>;

    /// Returns the local address from which the host would send to `remote`.
    fn source_towards(&self, remote: SocketAddr) -> Option<IpAddr>;

    /// Returns the addresses of the first routers on the way to the internet.
    fn routers(&self) -> Vec<Option<IpAddr>>;

    /// Opens a UDP socket.
    fn bind(&self, addr: SocketAddr) -> io::Result<Box<dyn Socket>>;

    /// Opens a TCP connection, and returns it together with its local address.
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<(Box<dyn ByteStream>, SocketAddr)>>;
}

/// A simulated UDP socket, which is always writable. Dropping it frees its port.
pub trait Socket: Debug + Send + Sync {
    /// Returns the address that the socket is bound to.
    fn local_addr(&self) -> SocketAddr;

    /// Sends a datagram.
    fn send_to(&self, bytes: &[u8], to: SocketAddr, ttl: Option<u8>) -> io::Result<()>;

    /// Polls until a datagram is waiting.
    fn poll_recv_ready(&self, cx: &mut Context<'_>) -> Poll<()>;

    /// Receives a datagram, or fails with [`io::ErrorKind::WouldBlock`].
    fn try_recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)>;
}

/// Runs a task on a host, which decides when the task is polled.
pub async fn run_on<T>(host: Arc<dyn Host>, task: impl Future<Output = T>) -> T {
    let mut task = Box::pin(HOST.scope(Arc::clone(&host), task));

    loop {
        host.turn().await;
        if let Poll::Ready(output) = poll_fn(|cx| Poll::Ready(task.poll_unpin(cx))).await {
            return output;
        }

        // The task has registered the waker.
        let mut is_woken = false;
        poll_fn(|_| if std::mem::replace(&mut is_woken, true) { Poll::Ready(()) } else { Poll::Pending })
            .await;
    }
}

/// Makes a task that is about to be spawned run on the current task's host, if it has one.
pub fn inherit_host<T>(task: impl Future<Output = T> + Send) -> impl Future<Output = T> + Send {
    match current_host() {
        Some(host) => Either::Left(Box::pin(run_on(host, task))),
        None => Either::Right(task),
    }
}

/// Returns the host of the current task.
pub(crate) fn current_host() -> Option<Arc<dyn Host>> {
    HOST.try_with(Arc::clone).ok()
}
