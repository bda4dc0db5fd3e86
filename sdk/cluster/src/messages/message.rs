//! Messages as programs send and get them, and the errors.

use std::fmt;
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint::NodeId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio_util::sync::CancellationToken;

use super::answer::{AnswerTooLong, ReplySlot};
use super::frame::SharedKey;
use super::trace::Trace;

/// The longest name of a message, in bytes.
pub const MAX_NAME_LEN: usize = 255;
/// The longest payload of a message, in bytes.
pub const MAX_PAYLOAD_LEN: usize = 16 << 20;

/// The priority of a message. Messages of a higher priority go first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[repr(u8)]
pub enum Priority {
    /// For bulk data that is not urgent. It has a connection of its own, so it delays no other message.
    Low,
    /// The default.
    #[default]
    Normal,
    /// Before normal ones.
    High,
    /// Before all others.
    Critical,
}

impl Priority {
    const ALL: [Self; 4] = [Self::Low, Self::Normal, Self::High, Self::Critical];
}

/// The stream that a message takes. Messages wait until the program takes them, and all behind them on the stream wait too. Answers and
/// gossip wait for no program, so they have streams of their own: else a program that waits for an answer before it takes another message
/// could wait for ever.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Lane {
    pub(super) priority: Priority,
    pub(super) is_inner: bool,
}

/// Set in the number of a lane that programs do not see.
const INNER: u8 = 4;

impl Lane {
    pub(super) const fn number(self) -> u8 {
        self.priority as u8 | if self.is_inner { INNER } else { 0 }
    }

    pub(super) const fn of(number: u8) -> Self {
        let priority = Priority::ALL[(number % INNER) as usize];
        Self { priority, is_inner: number & INNER != 0 }
    }

    pub(super) fn all() -> impl Iterator<Item = Self> {
        (0..2 * INNER).map(Self::of)
    }
}

/// A message to another member.
#[derive(Debug, Clone)]
pub struct Message {
    pub(super) name: String,
    pub(super) payload: Bytes,
    pub(super) priority: Priority,
    pub(super) key: Option<SharedKey>,
    pub(crate) keep: Option<Duration>,
    pub(super) id: Option<String>,
}

impl Message {
    /// A message of normal priority. The receiver's program gets it where it [receives](crate::Cluster::receive) this name.
    #[must_use]
    pub fn new(name: &str, payload: impl Into<Bytes>) -> Self {
        Self {
            name: name.to_owned(),
            payload: payload.into(),
            priority: Priority::Normal,
            key: None,
            keep: None,
            id: None,
        }
    }

    /// A message whose payload is a value that serde encodes, in postcard's format. [`Received::decode`] reads it.
    ///
    /// # Errors
    /// If the value can't be written.
    pub fn encode<T: Serialize + ?Sized>(name: &str, value: &T) -> Result<Self, CodecError> {
        Ok(Self::new(name, to_bytes(value)?))
    }

    /// Sets the request's routing key, and how many members share it. A key that is too long is omitted.
    pub(crate) fn key(self, key: &Bytes, members: u8) -> Self {
        Self { key: (key.len() <= MAX_NAME_LEN).then(|| (key.clone(), members)), ..self }
    }

    /// Messages of one priority arrive in the order in which they were sent.
    #[must_use]
    pub fn priority(self, priority: Priority) -> Self {
        Self { priority, ..self }
    }

    /// Has the servers keep the message for up to this time, until a member of the addressed name takes it.
    /// [`Cluster::send`](crate::Cluster::send) then returns when a majority of them has it on disk, whether the member is there or not. Kept
    /// messages of one name arrive in the order in which they were stored, and have up to 1 MiB.
    #[must_use]
    pub fn keep(self, time: Duration) -> Self {
        Self { keep: Some(time), ..self }
    }

    /// An id of up to 255 bytes for a [kept](Self::keep) message. Another one with the same member, name and id is not stored, for a day or
    /// for as long as the first one could be kept. So a sender can repeat a message after its own restart.
    #[must_use]
    pub fn id(self, id: impl Into<String>) -> Self {
        Self { id: Some(id.into()), ..self }
    }
}

/// A message or a request that another member has sent.
#[derive(Debug)]
pub struct Received {
    /// The sender's key.
    pub from: NodeId,
    /// The sender's name.
    pub from_name: String,
    /// The message's name.
    pub name: String,
    /// The payload.
    pub payload: Bytes,
    /// The [key](crate::Call::key) of the call, if it has one.
    pub key: Option<Bytes>,
    pub(crate) shared_by: u8,
    pub(super) answer: Option<ReplySlot>,
    pub(super) kept: Option<u64>,
    pub(crate) trace: Trace,
}

impl Received {
    /// The value that [`Message::encode`] wrote.
    ///
    /// # Errors
    /// If it is of another type.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, CodecError> {
        from_bytes(&self.payload)
    }

    /// Answers a request with a value that serde encodes.
    ///
    /// # Errors
    /// If the value can't be written, or is too long; the request fails then.
    pub fn answer_with<T: Serialize + ?Sized>(self, value: &T) -> Result<(), CodecError> {
        let payload = to_bytes(value)?;
        self.reply(payload).map_err(|error| CodecError(error.to_string()))
    }

    /// The number of a [kept](Message::keep) message, which grows with each one of its name. If this program crashes just after it has taken
    /// a message, its successor may get that again, with the same number.
    #[must_use]
    pub fn kept_number(&self) -> Option<u64> {
        self.kept
    }

    /// The sender waits for an answer.
    #[must_use]
    pub fn is_request(&self) -> bool {
        self.answer.is_some()
    }

    /// When the sender stops waiting.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.answer.as_ref().map(ReplySlot::deadline)
    }

    /// A token that is cancelled when the sender no longer wants the answer. It is never cancelled for a plain message.
    #[must_use]
    pub fn cancelled(&self) -> CancellationToken {
        self.answer.as_ref().map(ReplySlot::cancelled).unwrap_or_default()
    }

    /// Moves the right to answer into a new value, for code that answers in the handler's place. `self` is no request afterwards.
    pub(crate) fn take_reply(&mut self) -> Self {
        let (from_name, name) = (self.from_name.clone(), self.name.clone());
        let (answer, trace) = (self.answer.take(), self.trace.clone());
        let (payload, key, shared_by) = (Bytes::new(), None, self.shared_by);
        Self { from: self.from, from_name, name, payload, key, shared_by, answer, kept: None, trace }
    }

    /// Answers a request by an error, which its sender gets as [`RequestError::Failed`]. Nothing happens if this is not a
    /// request, or if nobody waits any more.
    pub fn fail(mut self, reason: impl fmt::Display) {
        if let Some(answer) = self.answer.take() {
            answer.fail(reason.to_string());
        }
    }

    /// Answers a request; nothing happens if this is not a request, or if nobody waits any more. A request that is dropped
    /// without an answer fails at once ([`RequestError::Dropped`]). So does one whose answer has more than [`MAX_PAYLOAD_LEN`]
    /// bytes: its sender gets [`RequestError::Failed`], and this program's log says so.
    pub fn answer(self, payload: impl Into<Bytes>) {
        // Both sides have been told why.
        let _ = self.reply(payload.into());
    }

    fn reply(mut self, payload: Bytes) -> Result<(), AnswerTooLong> {
        let Some(answer) = self.answer.take() else { return Ok(()) };
        answer.send(payload).inspect_err(|error| {
            tracing::warn!(to = self.from_name, request = self.name, %error, "failed to send response");
        })
    }
}

/// A value could not be written, or the bytes are no such value.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct CodecError(String);

impl CodecError {
    fn new(error: &impl fmt::Display) -> Self {
        Self(format!("failed to encode or decode the value: {error}"))
    }
}

pub(crate) fn to_bytes<T: Serialize + ?Sized>(value: &T) -> Result<Bytes, CodecError> {
    postcard::to_vec(value).map(Bytes::from).map_err(|error| CodecError::new(&error))
}

pub(crate) fn from_bytes<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    postcard::from_bytes(bytes).map_err(|error| CodecError::new(&error))
}

/// Why a receiver did not take a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Refusal {
    /// The receiver's program does not receive messages of this name.
    NoReceiver,
    /// The receiver's software is older and does not know this kind of message.
    Unsupported,
    /// The receiver's program or the cluster's access rules do not allow this member to send messages of this name.
    NotAllowed,
    /// The member is about to leave the cluster.
    Leaving,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoReceiver => "no receiver is registered for this message name",
            Self::Unsupported => {
                "the receiver is running an older build that does not support \
                                  this message type"
            }
            Self::NotAllowed => {
                "the sender is not allowed to use this message name (denied by the receiving \
                 application or the access rules)"
            }
            Self::Leaving => "the receiver is leaving the cluster",
        })
    }
}

/// Why a message was not sent.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum NotSent {
    /// The text is neither the name nor the id of a member that is alive.
    #[error("no live member named {0}")]
    NoMember(String),
    /// The member could not be reached.
    #[error("the member could not be reached")]
    Unreachable,
    /// The name is empty or longer than [`MAX_NAME_LEN`].
    #[error("invalid message name: must be 1 to {MAX_NAME_LEN} bytes long")]
    Name,
    /// The payload is too long: use a connection of [`Cluster::node`](crate::Cluster::node).
    #[error("message is too large: {len} bytes (limit {MAX_PAYLOAD_LEN})")]
    TooLong {
        /// Bytes of its payload.
        len: usize,
    },
    /// The queue of messages to the member is full.
    #[error("the send queue for the member is full")]
    Full,
    /// The servers have not kept the message.
    #[error(transparent)]
    NotKept(meetpoint::logs::LogError),
    /// Only `send` and `broadcast` take a message with [`Message::keep`].
    #[error("stored messages are only supported by `send` and `broadcast`")]
    CannotKeep,
    /// This member has left.
    #[error("this member has left the cluster")]
    Left,
    /// This member has ended because a background task failed.
    #[error("this member has stopped: {0}")]
    TaskFailed(meetpoint::TaskFailure),
}

/// Why it is not certain that the other program has taken a message.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SendError {
    /// The message was never sent: sending it again can't deliver it twice.
    #[error("the message was not sent: {0}")]
    NotSent(NotSent),
    /// The message was sent, and the member was lost before it said whether its program has taken it. For a kept message:
    /// the servers were lost before they said whether they have stored it.
    #[error(
        "delivery could not be confirmed: the message was sent, but the receiver became \
         unreachable before acknowledging it"
    )]
    Unknown,
    /// The receiver did not take it.
    #[error("the member rejected the message: {0}")]
    Refused(Refusal),
}

impl From<NotSent> for SendError {
    fn from(error: NotSent) -> Self {
        Self::NotSent(error)
    }
}

/// Why a request has no answer.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The request did not arrive, or may not have.
    #[error(transparent)]
    Send(#[from] SendError),
    /// The question could not be written, or the answer is of another type.
    #[error(transparent)]
    Codec(#[from] CodecError),
    /// No answer came in time. The other program is told that none is wanted any more.
    #[error("request timed out after {0:?}")]
    Late(Duration),
    /// The other program has failed the request, with this reason.
    #[error("the request failed on the remote member: {0}")]
    Failed(String),
    /// The other program has dropped the request without an answer; a handler that panics does so too.
    #[error("the remote member dropped the request without responding")]
    Dropped,
    /// The member is gone.
    #[error("the member became unreachable before responding")]
    MemberLost,
    /// This member has ended because a background task failed. The request may have been handled.
    #[error("this member has stopped: {0}")]
    TaskFailed(meetpoint::TaskFailure),
}

impl RequestError {
    /// An answer of [`Received::fail`].
    pub(super) fn failed(reason: &[u8]) -> Self {
        Self::Failed(String::from_utf8_lossy(reason).into_owned())
    }
}
