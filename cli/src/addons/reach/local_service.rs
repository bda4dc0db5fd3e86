//! Connects to an offered service, and copies data between a local socket and a stream.

use std::io;

use meetpoint_io::dial::{Dial, DialError};
use meetpoint_io::local;
use tokio::net::TcpStream;
use tokio_util::either::Either;

use super::splice::{Side, splice};
use super::stream::Stream;
use crate::args::Address;

/// A connection to an offered service.
pub(super) type Local = Either<TcpStream, local::Stream>;

pub(super) async fn connect(address: &Address) -> io::Result<Local> {
    match address {
        Address::Tcp(address) => {
            let (host, port) = split_address(address).ok_or(io::ErrorKind::InvalidInput)?;
            match Dial::new(host, port).direct().await {
                Ok(stream) => Ok(Local::Left(stream)),
                // The error is shown to peers, which must not learn the service's port.
                Err(DialError::Resolve(error) | DialError::Connect(_, error)) => Err(error),
                Err(DialError::ConnectTimeout(..)) => Err(io::ErrorKind::TimedOut.into()),
                Err(error) => Err(error.into()),
            }
        }
        Address::Unix(path) => local::connect(path).await.map(Local::Right),
        Address::Udp(_) => {
            Err(io::Error::other("the offer is a UDP port; use `meetpoint forward` with udp:PORT"))
        }
        Address::Network(_) => {
            Err(io::Error::other("this service exposes a network, not a port; use `meetpoint proxy --via`"))
        }
    }
}

/// The host, without brackets, and the port of an offer's HOST:PORT.
pub(super) fn split_address(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_matches(['[', ']']), port.parse().ok()?))
}

/// Copies in both directions, and breaks off when `denied` resolves.
pub(super) async fn splice_local(
    local: Local,
    stream: Stream,
    denied: impl Future<Output = io::Error>,
) -> io::Result<()> {
    match local {
        Local::Left(tcp) => splice_tcp_until(tcp, stream, denied).await,
        Local::Right(mut unix) => {
            let (read, write) = unix.split();
            tokio::select! {
                ended = splice(read, write, stream, Side::Socket) => ended.map(drop),
                error = denied => Err(error),
            }
        }
    }
}

/// [`splice`] for a TCP connection, which is reset if the other side breaks off.
pub(super) async fn splice_tcp(tcp: TcpStream, stream: Stream) -> io::Result<()> {
    splice_tcp_until(tcp, stream, std::future::pending()).await
}

async fn splice_tcp_until(
    mut tcp: TcpStream,
    stream: Stream,
    denied: impl Future<Output = io::Error>,
) -> io::Result<()> {
    let (read, write) = tcp.split();
    let ended = tokio::select! {
        ended = splice(read, write, stream, Side::Socket) => ended,
        error = denied => Err(error),
    };
    if ended.is_err() {
        // An error means that the connection is closed already.
        let _ = tcp.set_zero_linger();
    }
    ended.map(drop)
}
