//! A request with the address of a socket, because Windows passes no sockets over a connection.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use meetpoint_io::local::{Acceptor, Address, Stream};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::Request;
use crate::addons::reach::port::Listener;
use crate::addons::reach::wire;

/// How long the other process may take to close a port.
const PORT_RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
const PORT_RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Timeout for `meetpoint up` to connect to a command.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A command has proven by the secret of the private file that it runs as this user.
pub(in crate::addons::reach) fn is_own(_command: &Stream, _socket: &Path) -> bool {
    true
}

/// Sends a request with the address for a new connection, and returns that connection.
pub(in crate::addons::reach) async fn send_with_stream(
    control: &mut Stream,
    request: Request,
) -> io::Result<Stream> {
    let acceptor = Acceptor::new()?;
    wire::write(control, &(request, Attachment::Stream(acceptor.address().to_string()))).await?;
    let accepted = timeout(CONNECT_TIMEOUT, acceptor.accept()).await;
    accepted.map_err(|_| io::Error::other("the local `meetpoint up` process is not responding"))?
}

/// A port of a command, while `meetpoint up` serves it. The command has closed its socket, so that `up` can bind the address.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(in crate::addons::reach) struct LentListener {
    addr: SocketAddr,
    is_udp: bool,
}

impl LentListener {
    pub(in crate::addons::reach) fn new(listener: Listener) -> io::Result<Self> {
        Ok(match listener {
            Listener::Tcp(listener) => Self { addr: listener.local_addr()?, is_udp: false },
            Listener::Udp(socket) => Self { addr: socket.local_addr()?, is_udp: true },
        })
    }

    pub(in crate::addons::reach) async fn send(
        &self,
        control: &mut Stream,
        request: Request,
    ) -> io::Result<()> {
        wire::write(control, &(request, Attachment::Listener(*self))).await
    }

    /// Binds the port again. An ending process may close its control connection before it closes the port.
    pub(in crate::addons::reach) async fn take_back(self) -> io::Result<Listener> {
        let deadline = Instant::now() + PORT_RELEASE_TIMEOUT;
        loop {
            match Listener::bind(self.addr, self.is_udp).await {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse && Instant::now() < deadline => {
                    tokio::time::sleep(PORT_RETRY_INTERVAL).await;
                }
                bound => return bound,
            }
        }
    }
}

/// The address that came with a request.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::addons::reach) enum Attachment {
    Stream(String),
    Listener(LentListener),
}

impl Attachment {
    pub(in crate::addons::reach) async fn into_stream(self) -> io::Result<Stream> {
        let Self::Stream(address) = self else { return Err(io::ErrorKind::InvalidData.into()) };
        address.parse::<Address>()?.connect().await
    }

    pub(in crate::addons::reach) async fn into_listener(self) -> io::Result<Listener> {
        let Self::Listener(listener) = self else { return Err(io::ErrorKind::InvalidData.into()) };
        listener.take_back().await
    }
}

pub(in crate::addons::reach) async fn receive(control: &mut Stream) -> io::Result<(Request, Attachment)> {
    wire::read(control).await
}
