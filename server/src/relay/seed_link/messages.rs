//! The messages exchanged over a seed link.
//!
//! Each message is encoded as JSON with a two-byte length prefix. An empty message is a heartbeat.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use meetpoint_proto::PresenceId;
use meetpoint_proto::wire::StunServer;
use meetpoint_relay::{StunObservation, StunRequest};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::relay::fleet::Request;

/// Silence after which a home server, or a seed of an earlier release, sends a heartbeat.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// Silence after which a seed sends a heartbeat.
pub(crate) const SEED_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
/// Silence after which the other side counts as gone.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(12);
/// The same for a seed with frequent heartbeats. It is shorter than a ticket, so a node that is
/// connecting to a peer behind a dead seed learns the cause before its attempt fails.
pub(crate) const SEED_IDLE_TIMEOUT: Duration = Duration::from_secs(6);
/// Messages that wait to be sent: a few for each of 100,000 nodes.
pub(crate) const MAX_QUEUED: usize = 1 << 19;
/// Waiting messages are joined into one write up to this size.
const BATCH_BYTES: usize = 8 * 1024;

/// A message of the home server.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum ToSeed {
    /// This presence is the home server's, and has a credential for the seed.
    Claim {
        presence: PresenceId,
    },
    Request {
        request: StunRequest,
    },
    /// The next one follows only after the answer.
    Fleet {
        request: Request,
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
    Fleet {
        answer: Value,
    },
    #[serde(other)]
    Unknown,
}

pub(crate) async fn send(stream: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> io::Result<()> {
    write(stream, &frame(message)?).await
}

fn frame(message: &impl Serialize) -> io::Result<Vec<u8>> {
    let json = serde_json::to_vec(message)?;
    let len = u16::try_from(json.len()).map_err(io::Error::other)?;
    Ok([&len.to_be_bytes(), json.as_slice()].concat())
}

async fn write(stream: &mut (impl AsyncWrite + Unpin), frames: &[u8]) -> io::Result<()> {
    stream.write_all(frames).await?;
    stream.flush().await
}

/// The next message. Heartbeats prolong the wait.
pub(crate) async fn receive<T: DeserializeOwned>(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<T> {
    receive_within(stream, IDLE_TIMEOUT).await
}

/// Like [`receive`], but fails after the given `silence`.
pub(crate) async fn receive_within<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
    silence: Duration,
) -> io::Result<T> {
    loop {
        let mut frame = vec![0; timeout(silence, stream.read_u16()).await??.into()];
        if !frame.is_empty() {
            timeout(silence, stream.read_exact(&mut frame)).await??;
            return Ok(serde_json::from_slice(&frame)?);
        }
    }
}

/// Sends the messages of a queue, and heartbeats between them, until its sender is dropped. Those of `urgent` go first.
pub(crate) async fn send_all<T: Serialize>(
    mut stream: impl AsyncWrite + Unpin,
    mut queue: mpsc::Receiver<T>,
    mut urgent: mpsc::Receiver<T>,
    heartbeat: Duration,
) -> io::Result<()> {
    loop {
        let mut frames = tokio::select! {
            biased;
            Some(message) = urgent.recv() => frame(&message)?,
            next = timeout(heartbeat, queue.recv()) => match next {
                Ok(Some(message)) => frame(&message)?,
                Ok(None) => return Ok(()),
                Err(_) => vec![0; 2],
            },
        };
        while frames.len() < BATCH_BYTES
            && let Ok(message) = queue.try_recv()
        {
            frames.extend(frame(&message)?);
        }
        write(&mut stream, &frames).await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_idle_link_lasts_and_a_silent_one_ends() {
        let (mut near, mut far) = tokio::io::duplex(64);
        let (_sender, queue) = mpsc::channel::<ToSeed>(1);
        let sending = send_all(&mut far, queue, mpsc::channel(1).1, HEARTBEAT_INTERVAL);
        tokio::select! {
            sent = timeout(IDLE_TIMEOUT * 10, sending) => assert!(sent.is_err()),
            received = receive::<ToSeed>(&mut near) => panic!("{received:?}"),
        }
        assert_eq!(receive::<ToSeed>(&mut near).await.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}
