//! Messages of one lane to one member: one stream at a time carries them, and what is lost with it is sent again.

use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use meetpoint::{Code, ConnectError, Connection, NodeId, SendStream};
use meetpoint_cluster_machine::{AckRanges, DeliveryOutcome, Outbox};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{sleep, timeout};

use super::connections::Shared;
use super::frame::{self, FrameError, Head, Hello, Notice, REVISION, Reader, Welcome, put_message, write};
use super::gossip::Charge;
use super::message::{Lane, NotSent, SendError};
use super::{DrainGuard, Messenger};
use crate::access::MESSAGES;

/// Bytes of messages to one member, of one name and priority, that it has not taken yet. A program that sends more waits.
const MAX_WAITING_LEN: usize = 4 << 20;
/// Bytes that a message counts besides its payload.
const MESSAGE_COST: usize = 128;
/// Lost connections, or failed attempts to open one, after which a message is given up.
const MAX_LOSSES: u32 = 3;
/// The first and the longest delay between two attempts.
const RETRY_INTERVALS: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(5));
/// Timeout for the receiver's answer to a new stream.
const WELCOME_TIMEOUT: Duration = Duration::from_secs(10);
/// Time after the last message until a stream ends.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Bytes of messages that are copied together and written at once. Longer messages are written by themselves.
const BATCH_LEN: usize = 64 << 10;

/// A queued message. The program may be waiting for its outcome.
#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) head: Bytes,
    pub(super) payload: Bytes,
    /// The number of a request.
    pub(super) request: Option<u64>,
    pub(super) done: Option<oneshot::Sender<Result<(), SendError>>>,
    /// Given back when the message is settled.
    pub(super) _room: Option<Reservation>,
    pub(super) drain_guard: Option<DrainGuard>,
}

/// The share of a queue that a message occupies.
#[derive(Debug)]
pub(super) enum Reservation {
    Named { _permit: OwnedSemaphorePermit },
    Gossip { _charge: Charge },
}

impl Outgoing {
    /// Returns whether a stop waits for this message, although no caller learns its outcome.
    const fn is_unreported(&self) -> bool {
        self.drain_guard.is_some() && self.done.is_none()
    }

    fn settle(self, outcome: Result<(), SendError>) {
        if let Some(done) = self.done {
            // The program may have stopped waiting.
            let _ = done.send(outcome);
        }
    }
}

#[derive(Debug, Default)]
struct State {
    outbox: Outbox<Outgoing>,
    /// There is a task that sends.
    is_running: bool,
    /// The member is gone.
    is_over: bool,
}

/// The messages of one lane to one member.
#[derive(Debug)]
pub(super) struct Sender {
    peer: NodeId,
    lane: Lane,
    /// Identifies this sequence of message numbers. Numbering restarts after the receiver was declared lost, which the receiver
    /// may not have noticed.
    series: u64,
    state: Mutex<State>,
    wake: Notify,
    /// Each name has its own window, so that a backlog for one handler does not delay the others.
    windows: Mutex<HashMap<String, Weak<Semaphore>>>,
}

impl Sender {
    pub(super) fn new(peer: NodeId, lane: Lane, series: u64) -> Self {
        Self { peer, lane, series, state: Mutex::default(), wake: Notify::new(), windows: Mutex::default() }
    }

    /// Waits until the queue has room for a payload of this length. A payload larger than the queue reserves all of it.
    pub(super) async fn reserve(&self, name: &str, len: usize) -> Option<Reservation> {
        Some(Reservation::Named { _permit: self.window(name).acquire_many_owned(cost(len)).await.ok()? })
    }

    /// Takes room for a payload of this length, if there is any now.
    pub(super) fn try_reserve(&self, name: &str, len: usize) -> Option<Reservation> {
        Some(Reservation::Named { _permit: self.window(name).try_acquire_many_owned(cost(len)).ok()? })
    }

    fn window(&self, name: &str) -> Arc<Semaphore> {
        let mut windows = self.windows.lock();
        if let Some(window) = windows.get(name).and_then(Weak::upgrade) {
            return window;
        }

        let window = Arc::new(Semaphore::new(MAX_WAITING_LEN));
        windows.retain(|_, window| window.strong_count() > 0);
        windows.insert(name.to_owned(), Arc::downgrade(&window));
        window
    }

    pub(super) fn push(self: &Arc<Self>, messenger: &Messenger, message: Outgoing) {
        messenger.counters().sent(self.lane.priority, message.payload.len());
        let mut state = self.state.lock();
        if state.is_over {
            return message.settle(Err(NotSent::Unreachable.into()));
        }
        state.outbox.push(message);
        if std::mem::replace(&mut state.is_running, true) {
            self.wake.notify_one();
        } else {
            messenger.tasks().spawn("message sender", run(self.clone(), messenger.clone()));
        }
    }

    /// Takes back a request. False if it was sent already.
    pub(super) fn withdraw(&self, request: u64) -> bool {
        self.state.lock().outbox.withdraw(|message| message.request == Some(request)).is_some()
    }

    /// Handles a stream that was lost or could not be opened. Returns the messages that are given up: those that have seen too many losses,
    /// and requests if no path to the member was found, since a requester wants to know that soon.
    fn lost(&self, error: &Lost) -> Vec<(Outgoing, DeliveryOutcome)> {
        let outbox = &mut self.state.lock().outbox;
        let mut given_up = outbox.lost(MAX_LOSSES);
        if matches!(error, Lost::Connect(ConnectError::Refused(refusal)) if refusal.code == Code::NoPath) {
            let requests = std::iter::from_fn(|| outbox.withdraw(|message| message.request.is_some()));
            given_up.extend(requests.map(|request| (request, DeliveryOutcome::NotSent)));
        }
        given_up
    }

    /// Messages that the other program has not taken yet.
    pub(super) fn waiting(&self) -> usize {
        self.state.lock().outbox.len()
    }

    /// Fails all messages, because the member is gone.
    pub(super) fn give_up(&self, messenger: &Messenger) {
        let mut state = self.state.lock();
        state.is_over = true;
        let given_up = state.outbox.give_up();
        drop(state);
        settle(messenger, given_up);
    }
}

fn cost(len: usize) -> u32 {
    (len + MESSAGE_COST).min(MAX_WAITING_LEN) as u32
}

fn settle(messenger: &Messenger, settled: Vec<(Outgoing, DeliveryOutcome)>) {
    for (message, fate) in settled {
        if !matches!(fate, DeliveryOutcome::Taken) && message.is_unreported() {
            messenger.note_undelivered();
        }

        message.settle(match fate {
            DeliveryOutcome::Taken => Ok(()),
            DeliveryOutcome::NotSent => Err(NotSent::Unreachable.into()),
            DeliveryOutcome::Unknown => Err(SendError::Unknown),
        });
    }
}

/// Sends until nothing has waited for a while.
async fn run(sender: Arc<Sender>, messenger: Messenger) {
    let mut wait = RETRY_INTERVALS.0;
    loop {
        match converse(&sender, &messenger).await {
            Ok(()) => wait = RETRY_INTERVALS.0,
            Err(error) => {
                tracing::debug!(
                    peer = %sender.peer,
                    lane = sender.lane.number(),
                    %error,
                    "message stream failed; resending"
                );
                let given_up = sender.lost(&error);
                messenger.counters().retries.fetch_add(1, Relaxed);
                messenger.counters().failed.fetch_add(given_up.len() as u64, Relaxed);
                settle(&messenger, given_up);
                sleep(wait).await;
                wait = (wait * 2).min(RETRY_INTERVALS.1);
            }
        }
        let mut state = sender.state.lock();
        if state.outbox.is_empty() {
            state.is_running = false;
            return;
        }
    }
}

/// Why a stream could not be opened or has ended.
#[derive(Debug, thiserror::Error)]
enum Lost {
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error(transparent)]
    Connection(#[from] meetpoint::ConnectionError),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("timed out waiting for the member to respond")]
    Late,
}

/// Opens a stream and uses it until it is idle.
async fn converse(sender: &Sender, messenger: &Messenger) -> Result<(), Lost> {
    let shared: Arc<Shared> =
        messenger.connections().get(messenger, sender.peer, sender.lane.priority).await?;
    let (mut send, recv) = shared.connection.open_bi().await?;
    // Fails only on a stream that has ended.
    let _ = send.set_priority(sender.lane.priority as i32);
    let hello = Hello { revision: REVISION, series: sender.series, lane: sender.lane.number() };
    write(&mut send, &hello).await?;
    let mut reader = Reader::new(recv);
    let welcome = timeout(WELCOME_TIMEOUT, reader.next_as::<Welcome>());
    let welcome: Welcome = welcome.await.map_err(|_elapsed| Lost::Late)??;
    let settled =
        sender.state.lock().outbox.connected(welcome.process, &AckRanges::from_ranges(welcome.taken));
    settle(messenger, settled);
    tokio::select! {
        ended = write_messages(sender, &shared.connection, &mut send) => ended?,
        ended = read_notices(sender, &mut reader) => ended?,
    }
    // Fails only on a stream that has ended.
    let _ = send.finish();
    Ok(())
}

/// Ends when nothing was sent for a while and all of it was taken.
async fn write_messages(
    sender: &Sender,
    connection: &Connection,
    stream: &mut SendStream,
) -> Result<(), FrameError> {
    let gossip = frame::head(&Head::Gossip, &[]);
    let empty = Bytes::new();
    let mut batch = BytesMut::with_capacity(BATCH_LEN);
    loop {
        let mut long = None;
        {
            let mut state = sender.state.lock();
            while batch.len() < BATCH_LEN && long.is_none() {
                let Some((number, Outgoing { head, payload, .. })) = state.outbox.next_message() else {
                    break;
                };
                // Gossip goes to every neighbour. One to which the rules allow no messages gets only its number.
                let payload = if *head == gossip && !connection.may(MESSAGES) { &empty } else { payload };
                put_message(&mut batch, number, head, payload);
                if payload.len() < BATCH_LEN {
                    batch.extend_from_slice(payload);
                } else {
                    long = Some(payload.clone());
                }
            }
        }
        if batch.is_empty() {
            let woken = timeout(IDLE_TIMEOUT, sender.wake.notified()).await;
            if woken.is_err() && sender.state.lock().outbox.is_empty() {
                return Ok(());
            }
            continue;
        }
        stream.write_chunk(batch.split().freeze()).await?;
        if let Some(payload) = long {
            stream.write_chunk(payload).await?;
        }
    }
}

async fn read_notices(sender: &Sender, reader: &mut Reader) -> Result<(), FrameError> {
    loop {
        match reader.next_as::<Notice>().await? {
            Notice::Taken(numbers) => {
                for number in numbers {
                    let taken = sender.state.lock().outbox.remove(number);
                    if let Some(message) = taken {
                        message.settle(Ok(()));
                    }
                }
            }
            Notice::Refused { number, refusal } => {
                let refused = sender.state.lock().outbox.remove(number);
                if let Some(message) = refused {
                    message.settle(Err(SendError::Refused(refusal)));
                }
            }
        }
    }
}
