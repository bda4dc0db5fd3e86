//! The messages of a link: JSON, each after its length in two bytes. An empty one is a heartbeat.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use meetpoint_proto::PresenceId;
use meetpoint_proto::wire::StunServer;
use meetpoint_relay::{StunObservation, StunRequest};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Silence after which a side sends a heartbeat.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// Silence after which the other side counts as gone.
const IDLE_TIMEOUT: Duration = Duration::from_secs(12);
/// Messages that wait to be sent: a few for each node of a full server.
pub(crate) const MAX_QUEUED: usize = 1 << 16;

/// A message of the home server.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum ToSeed {
    /// This presence is the home server's, and has a credential for the seed.
    Claim {
        presence: PresenceId,
    },
    Request {
        request: StunRequest,
    },
    #[serde(other)]
    Unknown,
}

/// A message of the seed.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum ToHome {
    /// The seed's addresses: at first, and whenever they change.
    Site {
        stun: Vec<StunServer>,
        relay: Vec<IpAddr>,
        tcp: Option<u16>,
        tls: Option<u16>,
    },
    Observation {
        observation: StunObservation,
    },
    #[serde(other)]
    Unknown,
}

pub(crate) async fn send(stream: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> io::Result<()> {
    write_frame(stream, &serde_json::to_vec(message)?).await
}

async fn write_frame(stream: &mut (impl AsyncWrite + Unpin), frame: &[u8]) -> io::Result<()> {
    let len = u16::try_from(frame.len()).map_err(io::Error::other)?;
    stream.write_all(&[&len.to_be_bytes(), frame].concat()).await?;
    stream.flush().await
}

/// The next message. Heartbeats prolong the wait.
pub(crate) async fn receive<T: DeserializeOwned>(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<T> {
    loop {
        let mut frame = vec![0; timeout(IDLE_TIMEOUT, stream.read_u16()).await??.into()];
        if !frame.is_empty() {
            timeout(IDLE_TIMEOUT, stream.read_exact(&mut frame)).await??;
            return Ok(serde_json::from_slice(&frame)?);
        }
    }
}

/// Sends the messages of a queue, and heartbeats between them, until its sender is dropped.
pub(crate) async fn send_all<T: Serialize>(
    mut stream: impl AsyncWrite + Unpin,
    mut queue: mpsc::Receiver<T>,
) -> io::Result<()> {
    loop {
        match timeout(HEARTBEAT_INTERVAL, queue.recv()).await {
            Ok(Some(message)) => send(&mut stream, &message).await?,
            Ok(None) => return Ok(()),
            Err(_) => write_frame(&mut stream, &[]).await?,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_idle_link_lasts_and_a_silent_one_ends() {
        let (mut near, mut far) = tokio::io::duplex(64);
        let (_sender, queue) = mpsc::channel::<ToSeed>(1);
        tokio::select! {
            sent = timeout(IDLE_TIMEOUT * 10, send_all(&mut far, queue)) => assert!(sent.is_err()),
            received = receive::<ToSeed>(&mut near) => panic!("{received:?}"),
        }
        assert_eq!(receive::<ToSeed>(&mut near).await.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}
