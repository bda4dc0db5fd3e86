//! Local connections on Windows, implemented with TCP over loopback.
//!
//! Any user on the machine can connect to a loopback port, or bind it after the listener has
//! exited. Each side therefore authenticates itself by sending a secret first. The secrets are
//! stored in a file, so only users who can read that file know them.

use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::net::Ipv4Addr;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
pub use tokio::net::TcpStream as Stream;
pub use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::file::{self, Mode};

/// The first word of the file.
const TAG: &str = "meetpoint-socket";
/// A longer file is none of these.
const MAX_FILE_LEN: u64 = 256;
/// Timeout for the other side's secret.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The most connections whose secret is awaited. Further ones wait in the system's queue.
const MAX_HANDSHAKES: usize = 64;

/// The port of an [`Acceptor`], and the secrets of both sides. Its text is the content of the file.
#[derive(Clone, Copy)]
pub struct Address {
    port: u16,
    client_secret: u128,
    server_secret: u128,
}

impl Address {
    /// Connects to the acceptor.
    ///
    /// # Errors
    /// Nobody listens at the port, or another program does.
    #[allow(clippy::disallowed_methods, reason = "this is a loopback connection")]
    pub async fn connect(self) -> io::Result<Stream> {
        let mut stream = Stream::connect((Ipv4Addr::LOCALHOST, self.port)).await?;
        stream.set_nodelay(true)?;
        stream.write_u128(self.client_secret).await?;
        expect(&mut stream, self.server_secret).await?;
        Ok(stream)
    }

    async fn admit(self, mut stream: Stream) -> io::Result<Stream> {
        stream.set_nodelay(true)?;
        expect(&mut stream, self.client_secret).await?;
        stream.write_u128(self.server_secret).await?;
        Ok(stream)
    }
}

async fn expect(stream: &mut Stream, secret: u128) -> io::Result<()> {
    // Compare the secrets as integers, in constant time.
    let difference = timeout(HANDSHAKE_TIMEOUT, stream.read_u128()).await?? ^ secret;
    if difference == 0 { Ok(()) } else { Err(ErrorKind::ConnectionRefused.into()) }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{TAG} {} {} {}", self.port, self.client_secret, self.server_secret)
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Address({})", self.port)
    }
}

impl FromStr for Address {
    type Err = io::Error;

    fn from_str(text: &str) -> io::Result<Self> {
        let parse = || {
            let [TAG, port, client, server] = text.split(' ').collect::<Vec<_>>()[..] else { return None };
            Some(Self {
                port: port.parse().ok()?,
                client_secret: client.parse().ok()?,
                server_secret: server.parse().ok()?,
            })
        };
        parse().ok_or_else(|| io::Error::new(ErrorKind::InvalidData, "not a socket file"))
    }
}

/// Accepts the connections of processes that know its [`Address`].
#[derive(Debug)]
pub struct Acceptor {
    listener: TcpListener,
    address: Address,
    handshakes: Mutex<JoinSet<io::Result<Stream>>>,
}

impl Acceptor {
    /// Listens at a free port, with new secrets. To be called within a runtime.
    ///
    /// # Errors
    /// The system gives no port, or no randomness.
    pub fn new() -> io::Result<Self> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let address = Address {
            port: listener.local_addr()?.port(),
            client_secret: secret()?,
            server_secret: secret()?,
        };
        Ok(Self { listener: TcpListener::from_std(listener)?, address, handshakes: Mutex::default() })
    }

    /// The address to give to the other process.
    #[must_use]
    pub fn address(&self) -> Address {
        self.address
    }

    /// Waits for the next connection that knows the secret. Cancelling loses nothing.
    ///
    /// # Errors
    /// The system can't accept a connection now.
    pub async fn accept(&self) -> io::Result<Stream> {
        let mut handshakes = self.handshakes.lock().await;
        loop {
            tokio::select! {
                accepted = self.listener.accept(), if handshakes.len() < MAX_HANDSHAKES => {
                    handshakes.spawn(self.address.admit(accepted?.0));
                }
                Some(handshake) = handshakes.join_next() => if let Ok(Ok(stream)) = handshake {
                    return Ok(stream);
                },
            }
        }
    }
}

fn secret() -> io::Result<u128> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(u128::from_ne_bytes(bytes))
}

fn read(path: &Path) -> io::Result<Address> {
    io::read_to_string(File::open(path)?.take(MAX_FILE_LEN))?.parse()
}

pub(super) fn is_socket_file(path: &Path) -> bool {
    read(path).is_ok()
}

pub(super) fn bind(path: &Path) -> io::Result<Acceptor> {
    let acceptor = Acceptor::new()?;
    file::write(path, "new", Mode::Private, acceptor.address.to_string().as_bytes())?;
    Ok(acceptor)
}

pub(super) async fn connect(path: &Path) -> io::Result<Stream> {
    read(path)?.connect().await
}
