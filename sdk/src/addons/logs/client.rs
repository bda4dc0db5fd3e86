//! The client of the logs: callers add requests, and one task carries them over a session, which it opens again when it ends.

use std::convert::Infallible;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::FutureExt as _;
use meetpoint_proto::logs::frames::{Decoder, Encoder};
use meetpoint_proto::logs::{Change, MAX_OPEN_CHANGES, Operation, Outcome, PING_INTERVAL, Reply};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use web_time::Duration;

use super::ended::Ended;
use super::error::{LogError, unexpected};
use super::requests::{Now, RequestResult, Requests};
use super::socket::{Opener, Receiver, Sender};
use crate::api::shared::Shared;
use crate::clock;
use crate::tasks::Tasks;
use clock::unix_ms;

/// The bytes of the enqueued changes that await their answers. Each counts at least its share, which limits their number too.
const MAX_OPEN_BYTES: usize = 32 << 20;
/// A session ends when the server has left a ping unanswered for this many periods of [`PING_INTERVAL`]. Periods are counted, so that a pause
/// of this process is not taken for the server's silence.
const MAX_SILENT_PERIODS: u32 = 10;
/// The first pause between two attempts to connect. It doubles up to the interval of pings.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(20);
/// The pause after a server has turned out to have no logs, unless there is a new request or another server.
const UNSUPPORTED_RETRY_DELAY: Duration = Duration::from_secs(600);
/// The interval at which a leaving node checks whether all writes are flushed.
const FLUSH_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Clones share their requests and their session.
#[derive(Clone)]
pub(super) struct Client(Arc<Inner>);

struct Inner {
    requests: Mutex<Requests>,
    /// There may be something to send.
    wake: Notify,
    /// The interval of pings may be shorter now.
    hurry: Notify,
    room: Arc<Semaphore>,
    shared: Arc<Shared>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

fn now() -> Now {
    Now { instant: clock::now(), unix_ms: unix_ms() }
}

impl Client {
    /// Starts the task, which does nothing before the first request. `writer` is a random number.
    pub(super) fn start(opener: Opener, writer: u64, tasks: &Tasks, cancel: CancellationToken) -> Self {
        let (wake, hurry, room) = (Notify::new(), Notify::new(), Arc::new(Semaphore::new(MAX_OPEN_BYTES)));
        let shared = opener.shared.clone();
        let client =
            Self(Arc::new(Inner { requests: Mutex::new(Requests::new(writer)), wake, hurry, room, shared }));
        let worker = Worker(client.clone());
        tasks.spawn("logs", cancel.run_until_cancelled_owned(worker.run(opener)).map(drop));
        client
    }

    /// Changes the requests, and wakes the task.
    fn with<T>(&self, change: impl FnOnce(&mut Requests) -> T) -> T {
        let result = change(&mut self.0.requests.lock());
        self.0.wake.notify_one();
        self.0.hurry.notify_one();
        result
    }

    fn add(&self, ask: Operation, room: Option<OwnedSemaphorePermit>) -> Pending {
        let (id, answer) = self.with(|requests| requests.add(now(), ask, room));
        Pending { id, answer, client: Some(self.clone()) }
    }

    /// Adds a request at once.
    pub(super) fn ask(&self, ask: Operation) -> Pending {
        self.add(ask, None)
    }

    /// Checks a change, and adds it when there is room.
    pub(super) async fn enqueue(&self, change: Change) -> Result<Pending, LogError> {
        change.check()?;
        let share = change.payload_len().unwrap_or(0).max(MAX_OPEN_BYTES / MAX_OPEN_CHANGES);
        let room = self.0.room.clone().acquire_many_owned(share as u32).await.ok();
        Ok(self.add(Operation::Change { change, oldest_open: 0 }, room))
    }

    /// Makes a change. It is added at the first poll, so concurrent calls keep the order in which they began.
    pub(super) async fn change(&self, change: Change) -> Result<Outcome, LogError> {
        change.check()?;
        outcome(&self.ask(Operation::Change { change, oldest_open: 0 }).await?)
    }

    /// Has a kept message removed.
    pub(super) fn taken(&self, name: &str, created_ms: u64, number: u64) {
        self.with(|requests| requests.add_taken(now(), name, created_ms, number));
    }

    /// As [`Requests::last_taken`].
    pub(super) fn last_taken(&self, name: &str) -> Option<(u64, u64)> {
        self.0.requests.lock().last_taken(name)
    }

    /// The server's time, in milliseconds since 1970.
    pub(super) fn server_ms(&self) -> u64 {
        unix_ms().saturating_sub_signed(self.0.shared.clock_ahead_ms().unwrap_or_default())
    }

    pub(super) fn cancel(&self, id: u64) {
        self.with(|requests| requests.cancel(id));
    }

    pub(super) async fn flush(&self) {
        self.with(Requests::leave_groups);
        while !self.0.requests.lock().is_flushed() {
            sleep(FLUSH_POLL_INTERVAL).await;
        }
    }
}

pub(super) fn outcome(reply: &Reply) -> Result<Outcome, LogError> {
    if let Reply::Changed(outcome) = reply { Ok(*outcome) } else { Err(unexpected()) }
}

/// The answer to a request. Dropping it ends the request.
#[derive(Debug)]
pub(super) struct Pending {
    pub(super) id: u64,
    answer: oneshot::Receiver<RequestResult>,
    /// `None` if there is nothing to end.
    client: Option<Client>,
}

impl Pending {
    /// Lets the request go on when this is dropped.
    pub(super) fn detach(mut self) -> Self {
        self.client = None;
        self
    }
}

impl Future for Pending {
    type Output = RequestResult;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<RequestResult> {
        let answer = std::task::ready!(self.answer.poll_unpin(cx));
        self.client = None;
        Poll::Ready(answer.unwrap_or(Err(LogError::NodeEnded)))
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.client.take().inspect(|client| client.cancel(self.id));
    }
}

/// The task. All requests fail when it is dropped.
struct Worker(Client);

impl Drop for Worker {
    fn drop(&mut self) {
        self.requests().end();
    }
}

impl Worker {
    fn requests(&self) -> parking_lot::MutexGuard<'_, Requests> {
        self.0.0.requests.lock()
    }

    async fn run(self, mut opener: Opener) {
        let (mut delay, silent) = (FIRST_RETRY_DELAY, AtomicU32::new(0));
        loop {
            while !self.requests().needs_session() {
                self.0.0.wake.notified().await;
            }
            let began = clock::now();
            // Boxed, because most nodes never get here.
            let ended = Box::pin(self.session(&mut opener, &silent)).await;
            tracing::debug!(%ended, "log session closed");
            self.requests().session_ended(ended.to_string());
            let longest = self.requests().ping_interval();
            delay = if clock::since(began) > longest { FIRST_RETRY_DELAY } else { longest.min(2 * delay) };
            if matches!(ended, Ended::Unsupported) {
                self.requests().unsupported();
                self.pause(&mut opener, UNSUPPORTED_RETRY_DELAY).await;
            } else {
                // The jitter spreads the members of a cluster, whose sessions end together.
                self.pause(&mut opener, delay / 2 + delay * (unix_ms() % 64) as u32 / 128).await;
            }
        }
    }

    /// Waits for a time, or for another server, or until a caller has a request that can't wait so long.
    async fn pause(&self, opener: &mut Opener, pause: Duration) {
        let urgent = async {
            while self.requests().ping_interval() > PING_INTERVAL || pause <= PING_INTERVAL {
                self.0.0.wake.notified().await;
            }
        };
        tokio::select! {
            () = sleep(pause) => {}
            () = opener.server_changed() => {}
            () = urgent => {}
        }
    }

    async fn session(&self, opener: &mut Opener, silent: &AtomicU32) -> Ended {
        let opened = tokio::select! {
            opened = opener.open() => opened,
            never = self.give_up_late() => match never {},
        };
        let (sender, receiver) = match opened {
            Ok(socket) => socket,
            Err(ended) => return ended,
        };
        self.requests().handle_timeout(now());
        silent.store(0, Relaxed);
        let ping = Notify::new();
        let Err(ended) = tokio::select! {
            biased;
            ended = self.receive(receiver, silent) => ended,
            ended = self.send(sender, &ping) => ended,
            ended = self.keep_alive(opener, &ping, silent) => ended,
        };
        ended
    }

    async fn give_up_late(&self) -> Infallible {
        loop {
            self.requests().handle_timeout(now());
            sleep(PING_INTERVAL).await;
        }
    }

    async fn receive(&self, mut receiver: Receiver, silent: &AtomicU32) -> Result<Infallible, Ended> {
        let mut decoder = Decoder::default();
        loop {
            let responses = decoder.push(&receiver.next().await?)?;
            silent.store(0, Relaxed);
            let mut requests = self.requests();
            if responses
                .into_iter()
                .fold(false, |is_due, response| requests.handle_response(response) | is_due)
            {
                self.0.0.wake.notify_one();
            }
        }
    }

    async fn send(&self, mut sender: Sender, ping: &Notify) -> Result<Infallible, Ended> {
        let mut encoder = Encoder::default();
        loop {
            self.requests().poll_requests(&mut encoder);
            let mut messages = encoder.messages().peekable();
            if messages.peek().is_some() {
                sender.send(messages).await?;
                continue;
            }
            tokio::select! {
                biased;
                () = self.0.0.wake.notified() => {}
                () = ping.notified() => sender.send([Bytes::new()]).await?,
            }
        }
    }

    /// Has pings sent, gives up late requests, and ends the session if the server is silent. `silent` counts the periods since a ping that
    /// has no answer yet.
    async fn keep_alive(
        &self,
        opener: &mut Opener,
        ping: &Notify,
        silent: &AtomicU32,
    ) -> Result<Infallible, Ended> {
        loop {
            sleep(PING_INTERVAL).await;
            self.requests().handle_timeout(now());
            let interval = self.requests().ping_interval();
            if interval > PING_INTERVAL && silent.load(Relaxed) == 0 {
                let urgent = async {
                    while self.requests().ping_interval() == interval {
                        self.0.0.hurry.notified().await;
                    }
                };
                let _ = timeout(interval, async {
                    tokio::select! { () = urgent => {}, () = opener.server_changed() => {} }
                })
                .await;
            }
            if silent.fetch_add(1, Relaxed) >= MAX_SILENT_PERIODS {
                return Err(Ended::Silent);
            }
            ping.notify_one();
        }
    }
}
