//! The WebSocket of one log, whose frames are JSON (`asyncapi.yaml`).

use std::fmt::Display;
use std::time::Duration;

use futures_util::{SinkExt as _, StreamExt as _};
use meetpoint::ServerStream;
use meetpoint_io::http::StatusCode;
use meetpoint_proto::logs::IDLE_PING_INTERVAL;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};

use super::answers::Appended;
use crate::commands::operator::client::Client;
use crate::commands::operator::problem::Problem;
use crate::exit::Failure;

/// The time without a frame or a ping after which the connection counts as lost.
const SILENCE_TIMEOUT: Duration = IDLE_PING_INTERVAL.saturating_mul(3);

/// A frame from the server.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum Frame {
    /// The frame's other fields are those of an entry.
    Entry,
    Missed {
        last: u64,
    },
    Appended(Appended),
    Refused {
        problem: Problem,
    },
    Ended {
        problem: Problem,
    },
    #[serde(other)]
    Other,
}

/// A failure of the connection is temporary.
pub(super) struct Socket(WebSocketStream<ServerStream>);

impl Socket {
    /// Opens the socket of the log at this path. With `from` it reads.
    pub(super) async fn open(client: &Client, log_path: &str, from: Option<u64>) -> Result<Self, Failure> {
        let query = from.map(|from| format!("?from={from}")).unwrap_or_default();
        client.upgrade(&format!("{log_path}/socket{query}")).await.map(Self)
    }

    pub(super) async fn send(&mut self, frame: Utf8Bytes) -> Result<(), Failure> {
        timeout(SILENCE_TIMEOUT, self.0.send(Message::Text(frame))).await.map_err(silent)?.map_err(lost)
    }

    /// Waits for the next frame, and answers pings meanwhile. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Value, Failure> {
        loop {
            match timeout(SILENCE_TIMEOUT, self.0.next()).await.map_err(silent)?.transpose().map_err(lost)? {
                Some(Message::Text(text)) => {
                    let bad = |error| Failure::failed(format!("invalid JSON from the server: {error}"));
                    return serde_json::from_str(&text).map_err(bad);
                }
                Some(Message::Close(Some(close))) => return Err(lost(close.reason)),
                Some(Message::Close(None)) | None => return Err(lost("closed by the server")),
                Some(_) => {}
            }
        }
    }
}

/// The failure that a frame `refused` or `ended` reports.
pub(super) fn failure_of(problem: Problem) -> Failure {
    let status = problem.status.and_then(|status| StatusCode::from_u16(status).ok());
    problem.into_failure(status.unwrap_or(StatusCode::BAD_REQUEST))
}

fn lost(why: impl Display) -> Failure {
    Failure::no_server(format!("connection lost: {why}"))
}

fn silent(_: tokio::time::error::Elapsed) -> Failure {
    lost("timed out waiting for the server")
}
