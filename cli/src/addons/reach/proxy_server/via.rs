//! The side of `meetpoint proxy --via`: asks an exit for connections.

use std::io;
use std::time::Duration;

use tokio::time::timeout;

use crate::addons::reach::connections::Connections;
use crate::addons::reach::internet::exit::DIAL_TIMEOUT;
use crate::addons::reach::internet::host_port::HostPort;
use crate::addons::reach::stream::Stream;
use crate::addons::reach::wire::{self, Ask, EXIT_PREFIX, OpenResponse};

/// Timeout for a path to the exit and its answer. It is longer than the exit's own, whose error says more.
const ANSWER_TIMEOUT: Duration = DIAL_TIMEOUT.saturating_add(Duration::from_secs(15));

/// A stream to HOST:PORT through an exit.
pub(in crate::addons::reach) async fn open(
    connections: &Connections,
    exit: &str,
    asked: &str,
) -> io::Result<Stream> {
    let to: HostPort =
        asked.parse().map_err(|why: String| io::Error::new(io::ErrorKind::InvalidInput, why))?;
    match connections.own(exit) {
        Some(own) => own.open_exit(connections.node(), &to.to_string()).await,
        None => ask(connections, exit, &to.to_string()).await,
    }
}

/// Fails if the exit would serve no request now. The path that this finds also serves the first request.
pub(in crate::addons::reach) async fn check(connections: &Connections, exit: &str) -> io::Result<()> {
    if connections.own(exit).is_some() { Ok(()) } else { ask(connections, exit, "").await.map(drop) }
}

/// An absent exit is not waited for: all pages of a browser would hang, without a reason.
async fn ask(connections: &Connections, exit: &str, to: &str) -> io::Result<Stream> {
    let unreachable = |error| {
        io::Error::new(
            io::ErrorKind::NetworkUnreachable,
            format!("cannot reach the internet via {exit}: {error}"),
        )
    };
    let asking = async {
        let mut stream = connections.stream(exit).await?;
        wire::write(&mut stream.send, &Ask::Open(format!("{EXIT_PREFIX}{to}"))).await?;
        Ok((wire::read(&mut stream.recv).await?, stream))
    };
    let late = |_| {
        io::Error::new(
            io::ErrorKind::TimedOut,
            format!("cannot reach the internet via {exit}: the machine is not responding"),
        )
    };
    let answered: io::Result<_> = timeout(ANSWER_TIMEOUT, asking).await.map_err(late)?;
    match answered.map_err(unreachable)? {
        (OpenResponse::Opened, stream) => Ok(stream),
        (OpenResponse::Failed(error), _) => Err(error.into()),
        (OpenResponse::Refused(_), _) => Err(unreachable(io::Error::other(
            "that machine runs an older build of `meetpoint up`; upgrade it and start it with --offer \
             internet",
        ))),
        (OpenResponse::Offers(_), _) => Err(io::ErrorKind::InvalidData.into()),
    }
}
