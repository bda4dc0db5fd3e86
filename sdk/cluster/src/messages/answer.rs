//! Requests: the pending ones of this member, and those of other members that it is answering.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint::NodeId;
use meetpoint::trace::Span;
use parking_lot::Mutex;
use thiserror::Error;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::frame::Head;
use super::message::{MAX_PAYLOAD_LEN, Message, NotSent, Priority, RequestError, SendError};
use super::{DrainGuard, Messenger};

/// Bytes that an answer may have besides the program's payload: a service adds its member's load.
const MAX_ENVELOPE_LEN: usize = 64;

/// An answer is too long for a message. The requester is told so.
#[derive(Debug, Error)]
#[error("response is too large: {0} bytes (limit {MAX_PAYLOAD_LEN}); split it up or send it as a stream")]
pub(super) struct AnswerTooLong(usize);

/// Tells the program how a request has ended.
type Done = oneshot::Sender<Result<Bytes, RequestError>>;

/// This program's requests that wait for an answer.
#[derive(Debug, Default)]
pub(super) struct PendingRequests {
    last: AtomicU64,
    requests: Mutex<HashMap<u64, (NodeId, Done)>>,
}

impl PendingRequests {
    pub(super) fn open(&self, peer: NodeId) -> (u64, oneshot::Receiver<Result<Bytes, RequestError>>) {
        let id = self.last.fetch_add(1, Ordering::Relaxed);
        let (done, answer) = oneshot::channel();
        self.requests.lock().insert(id, (peer, done));
        (id, answer)
    }

    /// Forgets a request; true if nothing had answered it.
    pub(super) fn close(&self, id: u64) -> bool {
        self.requests.lock().remove(&id).is_some()
    }

    /// An answer has come. Only the member that was asked can give it.
    pub(super) fn answered(&self, from: NodeId, id: u64, answer: Result<Bytes, RequestError>) {
        let mut requests = self.requests.lock();
        if requests.get(&id).is_some_and(|(peer, _)| *peer == from)
            && let Some((_, done)) = requests.remove(&id)
        {
            // The program may have stopped waiting.
            let _ = done.send(answer);
        }
    }

    /// Drops all pending requests, because this member has ended.
    pub(super) fn clear(&self) {
        self.requests.lock().clear();
    }

    /// A member is gone.
    pub(super) fn lost(&self, member: NodeId) {
        let mut requests = self.requests.lock();
        for (_, (_, done)) in requests.extract_if(|_, (peer, _)| *peer == member) {
            let _ = done.send(Err(RequestError::MemberLost));
        }
    }
}

impl Messenger {
    /// Asks a member, and waits for its answer.
    pub(crate) async fn request(
        &self,
        peer: NodeId,
        message: Message,
        within: Duration,
    ) -> Result<Bytes, RequestError> {
        let span = Span::client("request");
        span.set("meetpoint.message", &message.name);
        span.set("meetpoint.peer", peer);
        let _traced = self.connections().traced.note(&peer, &span);
        span.within(self.ask(peer, message, within)).await.inspect_err(|error| span.fail(error))
    }

    async fn ask(&self, peer: NodeId, message: Message, within: Duration) -> Result<Bytes, RequestError> {
        let (id, answer) = self.waiting().open(peer);
        let asked = OutboundRequest { messenger: self.clone(), to: peer, id, priority: message.priority };
        let answered = async {
            let sending = self.send(peer, message, Some((id, within)));
            tokio::pin!(answer, sending);
            let answer = tokio::select! {
                biased;
                answer = &mut answer => {
                    if matches!(answer, Ok(Err(RequestError::Dropped))) {
                        // A request that is refused is dropped too, and the refusal may come later.
                        sending.await?;
                    }
                    answer
                }
                sent = &mut sending => {
                    sent?;
                    answer.await
                }
            };
            answer.unwrap_or_else(|_| {
                Err(self.tasks().failure().map_or(RequestError::MemberLost, RequestError::TaskFailed))
            })
        };
        match timeout(within, answered).await {
            Ok(answer) => answer,
            Err(_) if asked.end() && self.connections().is_missing(&peer) => {
                Err(SendError::from(NotSent::Unreachable).into())
            }
            Err(_) => Err(RequestError::Late(within)),
        }
    }
}

/// Other members' requests that this program is answering.
#[derive(Debug, Default)]
pub(super) struct InboundRequests(Mutex<HashMap<(NodeId, u64), CancellationToken>>);

impl InboundRequests {
    pub(super) fn cancel(&self, from: NodeId, id: u64) {
        if let Some(token) = self.0.lock().get(&(from, id)) {
            token.cancel();
        }
    }
}

/// The answer that a request waits for. If it is dropped unsent, the request fails.
#[derive(Debug)]
pub(super) struct ReplySlot {
    messenger: Messenger,
    to: NodeId,
    id: u64,
    priority: Priority,
    deadline: Instant,
    cancelled: CancellationToken,
    is_sent: bool,
    _drain_guard: DrainGuard,
}

impl ReplySlot {
    pub(super) fn new(
        messenger: &Messenger,
        (to, id): (NodeId, u64),
        priority: Priority,
        deadline: Instant,
    ) -> Self {
        let cancelled = CancellationToken::new();
        messenger.inbound_requests().0.lock().insert((to, id), cancelled.clone());
        let _drain_guard = messenger.drain_guard();
        Self {
            messenger: messenger.clone(),
            to,
            id,
            priority,
            deadline,
            cancelled,
            is_sent: false,
            _drain_guard,
        }
    }

    pub(super) fn deadline(&self) -> Instant {
        self.deadline
    }

    pub(super) fn cancelled(&self) -> CancellationToken {
        self.cancelled.clone()
    }

    /// Sends the answer, or fails the request if the answer is too long. Answers to this member itself have no length limit.
    pub(super) fn send(mut self, payload: Bytes) -> Result<(), AnswerTooLong> {
        let len = payload.len();
        if len > MAX_PAYLOAD_LEN + MAX_ENVELOPE_LEN && self.to != self.messenger.0.own.0 {
            let error = AnswerTooLong(len);
            self.fail(error.to_string());
            return Err(error);
        }
        self.is_sent = true;
        self.messenger.post(self.to, self.priority, &Head::Answer { id: self.id }, payload);
        Ok(())
    }

    /// Fails the request with this reason. Earlier releases do not know `Head::Failed`, and rely on the `Head::Dropped` that
    /// follows.
    pub(super) fn fail(self, reason: String) {
        let mut reason = Bytes::from(reason);
        reason.truncate(MAX_PAYLOAD_LEN);
        self.messenger.post(self.to, self.priority, &Head::Failed { id: self.id }, reason);
    }
}

impl Drop for ReplySlot {
    fn drop(&mut self) {
        self.messenger.inbound_requests().0.lock().remove(&(self.to, self.id));
        if !self.is_sent {
            self.messenger.post(self.to, self.priority, &Head::Dropped { id: self.id }, Bytes::new());
        }
    }
}

/// A request of this program, until it ends.
struct OutboundRequest {
    messenger: Messenger,
    to: NodeId,
    id: u64,
    priority: Priority,
}

impl OutboundRequest {
    /// Cancels the request if it is still unanswered. Returns true if it was never sent, in which case the other member is not
    /// notified.
    fn end(&self) -> bool {
        let Self { messenger, to, id, priority } = self;
        if !messenger.waiting().close(*id) {
            return false;
        }
        let is_withdrawn = messenger.withdraw(*to, *priority, *id);
        if !is_withdrawn {
            messenger.post(*to, *priority, &Head::Cancel { id: *id }, Bytes::new());
        }
        is_withdrawn
    }
}

impl Drop for OutboundRequest {
    fn drop(&mut self) {
        self.end();
    }
}
