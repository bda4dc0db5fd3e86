//! A TCP proxy between one node and the server, which a test can cut and restore.

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::io::{AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// The client address that a link reports to the server. It is reserved for documentation
/// (RFC 5737), and is never used on the wire.
///
/// A loopback address would not work. The server does not relay for such clients, and it sends them
/// its own address, which they would use to bypass the link.
const REPORTED_IP: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
/// Prevents a busy loop when the process runs out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// A port that forwards to the server.
pub(crate) struct Link {
    pub(crate) addr: SocketAddr,
    server: SocketAddr,
    listener: Arc<TcpListener>,
    runtime: Handle,
    /// The forwarding task, and a channel that closes once the task has stopped.
    task: Option<(JoinHandle<()>, mpsc::Receiver<Infallible>)>,
}

impl Link {
    pub(crate) fn open(runtime: &Handle, server: SocketAddr) -> io::Result<Self> {
        let _context = runtime.enter();
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;

        let mut link = Self {
            addr: listener.local_addr()?,
            server,
            listener: Arc::new(TcpListener::from_std(listener)?),
            runtime: runtime.clone(),
            task: None,
        };
        link.restore();
        Ok(link)
    }

    /// Closes all connections, and blocks until no more data can be forwarded.
    ///
    /// New connections wait in the listener's backlog. Rejecting them would make the node back off,
    /// and delay its return.
    pub(crate) fn cut(&mut self) {
        if let Some((task, stopped)) = self.task.take() {
            task.abort();
            let _ = stopped.recv();
        }
    }

    pub(crate) fn restore(&mut self) {
        if self.task.is_none() {
            let (running, stopped) = mpsc::channel();
            let accepting = accept(Arc::clone(&self.listener), self.server, running);
            self.task = Some((self.runtime.spawn(accepting), stopped));
        }
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.cut();
    }
}

async fn accept(listener: Arc<TcpListener>, server: SocketAddr, _running: mpsc::Sender<Infallible>) {
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((node, _)) => connections.push(forward(node, server)),
                Err(error) => {
                    tracing::warn!(%error, "test server failed to accept a connection");
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            },
            // The node reports a failed connection itself.
            Some(_) = connections.next() => {}
        }
    }
}

#[allow(clippy::disallowed_methods, reason = "this connection does not belong to a node")]
async fn forward(mut node: TcpStream, server: SocketAddr) -> io::Result<()> {
    let mut upstream = TcpStream::connect(server).await?;
    upstream.set_nodelay(true)?;
    node.set_nodelay(true)?;

    let port = node.peer_addr()?.port();
    let header = format!("PROXY TCP4 {REPORTED_IP} {} {port} {}\r\n", server.ip(), server.port());
    upstream.write_all(header.as_bytes()).await?;

    copy_bidirectional(&mut node, &mut upstream).await?;
    Ok(())
}
