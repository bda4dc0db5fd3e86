//! A minimal NATS client: requests and answers, written and read in batches, so that it costs no more than the usual clients.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{mpsc, oneshot, watch};

use crate::BenchError;

/// Timeout for a server to start.
const START_TIMEOUT: Duration = Duration::from_secs(10);
/// Commands written at once.
const BATCH: usize = 1_024;
const READ_BYTES: usize = 64 << 10;

type Waiting = Arc<Mutex<HashMap<u64, oneshot::Sender<Bytes>>>>;

/// A connection to a server.
pub(crate) struct Client {
    commands: mpsc::UnboundedSender<Bytes>,
    waiting: Waiting,
    last: AtomicU64,
    counted: watch::Receiver<u64>,
}

impl Client {
    pub(crate) async fn connect(port: u16) -> Result<Self, BenchError> {
        let give_up = Instant::now() + START_TIMEOUT;
        let stream = loop {
            match TcpStream::connect(("127.0.0.1", port)).await {
                Ok(stream) => break stream,
                Err(_) if Instant::now() < give_up => tokio::time::sleep(Duration::from_millis(20)).await,
                Err(error) => return Err(BenchError::io("the NATS server")(error)),
            }
        };
        stream.set_nodelay(true).map_err(BenchError::io("the connection"))?;
        let (read, write) = stream.into_split();
        let (commands, receiver) = mpsc::unbounded_channel();
        let (waiting, (count, counted)) = (Waiting::default(), watch::channel(0));
        tokio::spawn(send(write, receiver));
        tokio::spawn(receive(read, waiting.clone(), commands.clone(), count));
        let client = Self { commands, waiting, last: AtomicU64::new(0), counted };
        // Answers come to this client's own subjects.
        client.command(format!("CONNECT {{\"verbose\":false}}\r\nSUB {}.* 1\r\n", client.inbox()));
        Ok(client)
    }

    fn inbox(&self) -> String {
        format!("_INBOX.{:x}", Arc::as_ptr(&self.waiting).addr())
    }

    fn command(&self, text: impl Into<Bytes>) {
        // Fails if the connection is gone, and then the answer is missed.
        let _ = self.commands.send(text.into());
    }

    /// Answers all messages of a subject with nothing.
    pub(crate) async fn answer_all(&self, subject: &str) {
        self.command(format!("SUB {subject} 2\r\n"));
        // The server has it when it has answered something that came later.
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    /// Counts the messages of a subject. A client has one such count.
    pub(crate) fn count_all(&self, subject: &str) -> watch::Receiver<u64> {
        self.command(format!("SUB {subject} 3\r\n"));
        self.counted.clone()
    }

    pub(crate) fn publish(&self, subject: &str, reply_to: &str, payload: &[u8]) {
        let mut command = format!("PUB {subject} {reply_to} {}\r\n", payload.len()).into_bytes();
        command.extend_from_slice(payload);
        command.extend_from_slice(b"\r\n");
        self.command(command);
    }

    /// Sends a request at once. The future ends with the answer's payload.
    pub(crate) fn request(
        &self,
        subject: &str,
        payload: &Bytes,
    ) -> impl Future<Output = Result<Bytes, BenchError>> + use<> {
        let id = self.last.fetch_add(1, Ordering::Relaxed);
        let (done, answer) = oneshot::channel();
        self.waiting.lock().insert(id, done);
        self.publish(subject, &format!("{}.{id}", self.inbox()), payload);
        async {
            answer
                .await
                .map_err(|_| BenchError::Unexpected("the NATS server has closed the connection".into()))
        }
    }
}

async fn send(mut stream: OwnedWriteHalf, mut commands: mpsc::UnboundedReceiver<Bytes>) {
    let (mut batch, mut buffer) = (Vec::with_capacity(BATCH), BytesMut::new());
    while commands.recv_many(&mut batch, BATCH).await > 0 {
        batch.drain(..).for_each(|command| buffer.extend_from_slice(&command));
        if stream.write_all_buf(&mut buffer).await.is_err() {
            return;
        }
    }
}

async fn receive(
    mut stream: OwnedReadHalf,
    waiting: Waiting,
    commands: mpsc::UnboundedSender<Bytes>,
    count: watch::Sender<u64>,
) {
    let mut buffer = BytesMut::with_capacity(READ_BYTES);
    while stream.read_buf(&mut buffer).await.is_ok_and(|len| len > 0) {
        let mut counted = 0;
        while let Some(end) = buffer.windows(2).position(|window| window == b"\r\n") {
            let line = String::from_utf8_lossy(&buffer[..end]).into_owned();
            let words: Vec<&str> = line.split(' ').collect();
            let len = match words[..] {
                ["MSG", .., len] => len.parse::<usize>().unwrap_or(0) + 2,
                _ => 0,
            };
            if buffer.len() < end + 2 + len {
                break;
            }
            match words[..] {
                // To the subject that is answered: subject, subscription, where the answer goes.
                ["MSG", _, "2", reply, _] => drop(commands.send(format!("PUB {reply} 0\r\n\r\n").into())),
                ["MSG", subject, "1", _] => {
                    let id = subject.rsplit('.').next().and_then(|id| id.parse().ok());
                    let done = id.and_then(|id| waiting.lock().remove(&id));
                    done.map(|done| done.send(Bytes::copy_from_slice(&buffer[end + 2..end + len])));
                }
                ["MSG", _, "3", ..] => counted += 1,
                ["PING"] => drop(commands.send(Bytes::from_static(b"PONG\r\n"))),
                _ => {}
            }
            buffer.advance(end + 2 + len);
        }
        if counted > 0 {
            count.send_modify(|count| *count += counted);
        }
        buffer.reserve(READ_BYTES / 2);
    }
}
