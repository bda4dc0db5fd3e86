//! The control channel over HTTP long polling, for networks that block WebSockets.
//!
//! The protocol is defined in [`meetpoint_proto::wire::polling`]. Each direction uses its own
//! connection, which is reopened if a proxy closes it. A failed request is retried a few times,
//! which is safe because messages have sequence numbers. If the retries also fail, the channel is
//! considered broken and the node rejoins the cluster.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::BoxFuture;
use meetpoint_io::http::{self, Method, Request, Response, StatusCode};
use meetpoint_proto::secret::channel::PROOF_HEADER;
use meetpoint_proto::wire::polling::{
    CHANNEL_HEADER, FULL_BATCH_BYTES, MAX_BODY_BYTES, MAX_WAIT_MS, OPEN_PATH, RECEIVE_PATH, SEND_PATH,
};
use meetpoint_proto::wire::{self, ClientMessage};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::secret_trust;
use super::stream::{self, ByteStream, Link, OpenError, OpenOptions, connect_with_deadline};

/// Timeout of a request, besides the time for which the server is asked to wait.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay before each attempt of a request. The second follows at once, because a proxy may just have closed an idle connection.
const ATTEMPT_DELAYS_MS: [u64; 4] = [0, 0, 200, 800];
/// The longest pause between two requests that send. It is below the 15 s after which the server closes an idle connection, so that a
/// message needs no handshake and the measured round trips are true.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// Timeout of the request that closes the channel.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// An open channel.
pub(crate) struct Polling {
    /// The node's address towards the server.
    pub(crate) local: SocketAddr,
    /// The server's address.
    pub(crate) remote: SocketAddr,
    /// URLs of the cluster's seeds, if the server has proven the secret and names them.
    pub(crate) seeds: Vec<String>,
    /// The server serves alone.
    pub(crate) is_leaderless: bool,
    /// The text of the server's only message, if it takes no node now.
    rejected: Option<String>,
    sending: Requester,
    /// The number of the node's next message.
    sent: u64,
}

#[derive(Deserialize)]
struct Opened {
    channel: Option<String>,
    rejected: Option<String>,
}

#[derive(Deserialize)]
struct Received {
    first: u64,
    messages: Vec<String>,
    closed: bool,
}

/// Opens a channel. `Ok(None)` if what answers offers none, as servers of earlier releases do not.
///
/// # Errors
/// See [`OpenError`].
pub(crate) fn open(
    options: &OpenOptions,
    deadline: Instant,
) -> BoxFuture<'_, Result<Option<Polling>, OpenError>> {
    Box::pin(async move {
        let Link { mut stream, local, remote, unproven, .. } =
            connect_with_deadline(options, deadline).await?;
        let keys = options.secrets.keys();
        let mut request = Request::new(Method::POST, options.server.authority(), OPEN_PATH);
        if let Some(unproven) = &unproven {
            request = request.header(PROOF_HEADER, unproven.binding.request(&keys));
        }
        let request = request.body("");
        let exchange = http::exchange(&mut stream, &request, MAX_BODY_BYTES);
        let Ok(Ok(response)) = timeout_at(deadline, exchange).await else { return Ok(None) };
        if secret_trust::differs(&response.headers) {
            return Err(OpenError::SecretDiffers { server: options.server.clone() });
        }
        let opened =
            serde_json::from_slice(&response.body).ok().filter(|_| response.status == StatusCode::OK);
        let is_answer = |opened: &Opened| opened.channel.is_some() || opened.rejected.is_some();
        let Some(Opened { channel, rejected }) = opened.filter(is_answer) else { return Ok(None) };
        if let Some(unproven) = unproven {
            options.secrets.verify(&options.server, &unproven, &keys, &response.headers)?;
        }

        let seeds = options.secrets.seeds();
        let token = channel.unwrap_or_default();
        let stream = is_kept(&response).then_some(stream);
        let sending = Requester { options: options.clone(), token, stream };
        let is_leaderless = response.headers.contains_key(wire::LEADERLESS_HEADER);
        Ok(Some(Polling { local, remote, seeds, is_leaderless, rejected, sending, sent: 0 }))
    })
}

impl Polling {
    /// Carries messages until either side ends the channel. `deliver` takes the text of each of the server's, and returns whether to go on.
    pub(crate) async fn converse<Delivered: Future<Output = bool>>(
        mut self,
        messages: mpsc::Receiver<ClientMessage>,
        deliver: impl Fn(String) -> Delivered,
    ) {
        if let Some(rejected) = self.rejected {
            deliver(rejected).await;
            return;
        }
        let Requester { options, token, .. } = &self.sending;
        let receiving = Requester { options: options.clone(), token: token.clone(), stream: None };
        tokio::select! {
            _ = self.send_all(messages) => {}
            _ = receive_all(receiving, deliver) => {}
        }
        self.close().await;
    }

    /// Tells the server that the channel is closed. If that fails, it ends by a timeout.
    pub(crate) async fn close(mut self) {
        let body = json!({ "first": self.sent, "messages": [], "close": true });
        let _ = timeout(CLOSE_TIMEOUT, self.sending.attempt(SEND_PATH, &body)).await;
    }

    /// Sends until there are no more messages. `None` if the channel has broken.
    async fn send_all(&mut self, mut messages: mpsc::Receiver<ClientMessage>) -> Option<()> {
        loop {
            let mut batch = match timeout(KEEPALIVE_INTERVAL, messages.recv()).await {
                Ok(Some(message)) => vec![wire::encode_client(&message)],
                Ok(None) => return Some(()),
                Err(_) => Vec::new(),
            };
            while batch.iter().map(String::len).sum::<usize>() < FULL_BATCH_BYTES
                && let Ok(message) = messages.try_recv()
            {
                batch.push(wire::encode_client(&message));
            }
            let body = json!({ "first": self.sent, "messages": batch });
            self.sending.post(SEND_PATH, Duration::ZERO, |_| body.clone()).await?;
            self.sent += batch.len() as u64;
        }
    }
}

/// Polls until the server closes the channel. `None` if the channel has broken.
async fn receive_all<Delivered: Future<Output = bool>>(
    mut requester: Requester,
    deliver: impl Fn(String) -> Delivered,
) -> Option<()> {
    let mut received = 0;
    loop {
        // A repetition does not wait, so it also succeeds behind a proxy that gives up on long requests.
        let body = move |is_repeated: bool| json!({ "received": received, "wait_ms": if is_repeated { 0 } else { MAX_WAIT_MS } });
        let answer = requester.post(RECEIVE_PATH, Duration::from_millis(MAX_WAIT_MS.into()), body).await?;
        let answer = serde_json::from_slice(&answer).ok();
        let Received { messages, closed, .. } =
            answer.filter(|answer: &Received| answer.first == received)?;
        for text in messages {
            received += 1;
            deliver(text).await.then_some(())?;
        }
        if closed {
            return Some(());
        }
    }
}

/// Makes the requests of one direction.
struct Requester {
    options: OpenOptions,
    token: String,
    /// The connection, while it is idle and can take another request.
    stream: Option<Box<dyn ByteStream>>,
}

impl Requester {
    /// Makes a request, and repeats it if it fails on its way. `body` is told whether it is for a repetition. Returns the answer's body.
    async fn post(&mut self, path: &str, wait: Duration, body: impl Fn(bool) -> Value) -> Option<Vec<u8>> {
        for (attempt, delay_ms) in ATTEMPT_DELAYS_MS.into_iter().enumerate() {
            if delay_ms > 0 {
                sleep(Duration::from_millis(delay_ms)).await;
            }
            let body = body(attempt > 0);
            let outcome = timeout(wait + REQUEST_TIMEOUT, self.attempt(path, &body)).await;
            match outcome.unwrap_or_else(|elapsed| Err(elapsed.to_string())) {
                Ok(response) if response.status.is_success() => return Some(response.body),
                Ok(Response { status, .. }) => {
                    tracing::debug!(path, %status, "control channel request rejected");
                    matches!(status.as_u16(), 408 | 429 | 500..).then_some(())?;
                }
                Err(error) => tracing::debug!(path, error, "control channel request failed"),
            }
        }
        None
    }

    fn attempt<'a>(&'a mut self, path: &'a str, body: &'a Value) -> BoxFuture<'a, Result<Response, String>> {
        Box::pin(async move {
            let mut stream: Box<dyn ByteStream> = match self.stream.take() {
                Some(stream) => stream,
                None => Box::new(stream::stream(&self.options).await.map_err(|error| error.to_string())?.0),
            };
            let request = Request::new(Method::POST, self.options.server.authority(), path)
                .header(CHANNEL_HEADER, &self.token)
                .header("Content-Type", "application/json")
                .body(body.to_string());
            let response = http::exchange(&mut stream, &request, MAX_BODY_BYTES).await;
            let response = response.map_err(|error| error.to_string())?;
            self.stream = is_kept(&response).then_some(stream);
            Ok(response)
        })
    }
}

/// Whether the connection stays open after this response.
pub(crate) fn is_kept(response: &Response) -> bool {
    !response.headers.get("connection").is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"close"))
}
