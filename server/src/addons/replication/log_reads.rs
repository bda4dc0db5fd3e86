//! A node's log session at a server that does not lead: this server answers reads of logs from its own copy.
//!
//! The leader authenticates the session, gets all other requests and every sign of life, and ends the session when the node loses its
//! right. It also gets each read for which the own copy has no confirmed page, so every refusal is the leader's.

use std::collections::HashMap;
use std::io;
use std::time::Instant;

use axum::body::Bytes;
use futures_util::stream::{self, SplitSink, SplitStream};
use futures_util::{SinkExt as _, StreamExt as _};
use meetpoint_logs::{Caller, ClusterKey, Logs};
use meetpoint_proto::logs::frames::{Decoder, Encoder, MAX_MESSAGE_LEN};
use meetpoint_proto::logs::{
    IDLE_PING_INTERVAL, Operation, Page, Read, Reply, Request, Response, Source, check_name, session_path,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional, copy_buf};
use tokio::sync::{Mutex, mpsc};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use crate::addons::logs::http::CLUSTER_KEY_HEADER;
use crate::http::listener::arrival::ByteStream;
use crate::http::listener::write_timeout::TimeoutWriter;
use crate::net::mux;

/// The longest head of the leader's response.
const MAX_HEAD_BYTES: usize = 16 * 1024;
/// The initial size of each side's read buffer.
const READ_BUFFER_BYTES: usize = 4 * 1024;

/// Whether a connection that begins with these bytes asks for the WebSocket of a log session.
pub(super) fn is_session_request(start: &[u8]) -> bool {
    let start = String::from_utf8_lossy(start);
    start.split('/').nth(3).is_some_and(|name| start.starts_with(&format!("GET {} ", session_path(name))))
}

/// Passes the request for a session on to the leader, and serves the connection until either side ends it.
pub(super) async fn serve<S: ByteStream>(
    logs: &Logs,
    mut node: BufReader<S>,
    mut leader: mux::Stream,
) -> io::Result<()> {
    let head = {
        let (from_leader, mut to_leader) = tokio::io::split(&mut leader);
        tokio::select! {
            head = read_head(from_leader) => head?,
            ended = copy_buf(&mut node, &mut to_leader) => return ended.map(drop),
        }
    };
    node.write_all(&head).await?;
    node.flush().await?;
    let Some(cluster) = cluster_key(&head) else {
        return copy_bidirectional(&mut node, &mut leader).await.map(drop);
    };
    let (to_node, from_node) = open(TimeoutWriter::new(node), Role::Server).await;
    let (to_leader, from_leader) = open(leader, Role::Client).await;
    let session = Session { logs: logs.clone(), to_node, to_leader, reads: parking_lot::Mutex::default() };
    let (to_copy, mut requests) = mpsc::channel(1);
    let (responses, from_copy) = mpsc::channel(1);
    let requests = stream::poll_fn(move |cx| requests.poll_recv(cx));
    tokio::select! {
        ended = session.pass_requests(from_node, to_copy) => ended,
        ended = session.pass_leader_responses(from_leader) => ended,
        ended = session.pass_own_responses(from_copy) => ended,
        _ = logs.serve(Caller { cluster, member: None }, requests, responses) => Ok(()),
    }
}

/// Reads the head of an HTTP response, and no byte after it.
async fn read_head(mut stream: impl AsyncRead + Unpin) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") && head.len() < MAX_HEAD_BYTES {
        head.push(stream.read_u8().await?);
    }
    Ok(head)
}

/// The cluster whose logs the node may read. `None` if the leader has refused the session, applies access rules to it, or is of an earlier release.
fn cluster_key(head: &[u8]) -> Option<ClusterKey> {
    let lines = str::from_utf8(head).ok()?.strip_prefix("HTTP/1.1 101 ")?.lines();
    let mut headers = lines.filter_map(|line| line.split_once(": "));
    let (_, key) = headers.find(|(name, _)| name.eq_ignore_ascii_case(CLUSTER_KEY_HEADER))?;
    key.parse().ok().map(ClusterKey)
}

struct Session<S> {
    logs: Logs,
    to_node: Sender<S>,
    to_leader: Sender<mux::Stream>,
    /// The reads that the own copy has yet to answer, by id. [`Logs::serve`] limits their number.
    reads: parking_lot::Mutex<HashMap<u64, Request>>,
}

impl<S: ByteStream> Session<S> {
    async fn pass_requests(&self, mut node: Receiver<S>, copy: mpsc::Sender<Vec<Request>>) -> io::Result<()> {
        let mut pinged = Instant::now();
        while let Some(mut requests) = node.receive::<Request>().await? {
            let own = self.take_own(&mut requests);
            self.to_leader.send(requests).await?;
            if !own.is_empty() || pinged.elapsed() > IDLE_PING_INTERVAL {
                copy.send(own).await.map_err(io::Error::other)?;
                pinged = Instant::now();
            }
        }
        Ok(())
    }

    /// Takes out the requests for the own copy. If that is behind, its open reads are added for the leader instead: a node pings while it
    /// waits.
    fn take_own(&self, requests: &mut Vec<Request>) -> Vec<Request> {
        let mut reads = self.reads.lock();
        if !self.logs.is_current() {
            let cancels = reads.keys().map(|&id| Request { id: 0, ask: Operation::Cancel { id } }).collect();
            requests.splice(..0, reads.drain().map(|(_, read)| read));
            return cancels;
        }
        let is_own = |request: &mut Request| match &request.ask {
            Operation::Read(Read { source: Source::Log(log), .. }) if check_name("log", log).is_ok() => {
                reads.insert(request.id, request.clone());
                true
            }
            Operation::Cancel { id } => reads.remove(id).is_some(),
            _ => false,
        };
        requests.extract_if(.., is_own).collect()
    }

    async fn pass_leader_responses(&self, mut leader: Receiver<mux::Stream>) -> io::Result<()> {
        while let Some(responses) = leader.receive::<Response>().await? {
            self.to_node.send(responses).await?;
        }
        Ok(())
    }

    async fn pass_own_responses(&self, mut copy: mpsc::Receiver<Vec<Response>>) -> io::Result<()> {
        while let Some(responses) = copy.recv().await {
            for response in responses {
                let Some(read) = self.reads.lock().remove(&response.id) else { continue };
                if matches!(response.result, Ok(Reply::Page(Page { age_ms: None, .. }))) {
                    self.to_node.send(vec![response]).await?;
                } else {
                    self.to_leader.send(vec![read]).await?;
                }
            }
        }
        Ok(())
    }
}

/// Takes over a WebSocket whose handshake is done.
async fn open<S: ByteStream>(stream: S, role: Role) -> (Sender<S>, Receiver<S>) {
    let config = WebSocketConfig::default()
        .max_message_size(Some(MAX_MESSAGE_LEN))
        .max_frame_size(Some(MAX_MESSAGE_LEN))
        .read_buffer_size(READ_BUFFER_BYTES);
    let (sink, messages) = WebSocketStream::from_raw_socket(stream, role, Some(config)).await.split();
    (Sender(Mutex::new(sink)), Receiver { messages, decoder: Decoder::default() })
}

struct Sender<S>(Mutex<SplitSink<WebSocketStream<S>, Message>>);

impl<S: ByteStream> Sender<S> {
    /// Sends values. Without any it sends a sign of life, unless other messages are being sent.
    async fn send<T: Serialize>(&self, values: Vec<T>) -> io::Result<()> {
        if values.is_empty() {
            let Ok(mut sink) = self.0.try_lock() else { return Ok(()) };
            return sink.send(Message::Binary(Bytes::new())).await.map_err(io::Error::other);
        }
        let mut encoder = Encoder::default();
        values.into_iter().for_each(|value| encoder.push(&value));
        let mut sink = self.0.lock().await;
        for message in encoder.messages() {
            sink.feed(Message::Binary(message)).await.map_err(io::Error::other)?;
        }
        sink.flush().await.map_err(io::Error::other)
    }
}

struct Receiver<S> {
    messages: SplitStream<WebSocketStream<S>>,
    decoder: Decoder,
}

impl<S: ByteStream> Receiver<S> {
    /// The values that the next message completes. `None` at the end of the session.
    async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<Option<Vec<T>>> {
        match self.messages.next().await.transpose().map_err(io::Error::other)? {
            Some(Message::Binary(message)) => self.decoder.push(&message).map(Some).map_err(io::Error::other),
            Some(Message::Ping(_) | Message::Pong(_)) => Ok(Some(Vec::new())),
            _ => Ok(None),
        }
    }
}
