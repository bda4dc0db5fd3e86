//! The connection between a leader and another server, and the transfer of what one of them lacks.

use std::io;
use std::time::Duration;

use meetpoint_raft::Channel;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::batch::{Batch, Epoch, Position};
use crate::error::{Error, Result};
use crate::replica::Replica;
use crate::store::copy::{self, Part};
use crate::store::{self, Update};

/// The time limit for one message. An idle leader sends one each second.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for a step of a copy: its receiver deletes its old state at the start, and commits the new one at the end.
const COPY_TIMEOUT: Duration = Duration::from_secs(300);
/// An update ends with the chosen batch that reaches this many bytes.
const UPDATE_BYTES: usize = 4 << 20;

/// An authenticated connection to another server.
pub trait Transport: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Transport for T {}

/// A message between two servers. New variants go at the end.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Message {
    /// The leader's first message. Answered by `Promised`.
    Promise(Epoch),
    Promised(Box<Status>),
    /// From the leader, answered by `Stored`; or the answer to `Fetch`.
    Update(Update),
    /// A part of a copy, which takes the place of an `Update`.
    Copy(Part),
    Stored {
        has_room: bool,
    },
    /// A new leader asks for what follows its position.
    Fetch(Position),
    /// The answer to a leader of an earlier epoch than this one.
    Superseded(Epoch),
    Failed(String),
}

/// What a server has when it promises.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Status {
    pub(crate) applied: Position,
    /// The batch after that, and the epoch in which it was accepted.
    pub(crate) proposal: Option<(Epoch, Batch)>,
    /// As [`Replica::is_verified`].
    pub(crate) is_verified: bool,
}

impl Replica {
    /// Promises to take nothing of an earlier epoch.
    pub(crate) async fn promise(&self, epoch: Epoch) -> Result<Status> {
        self.note_epoch(epoch);
        let is_verified = self.is_verified();
        self.write(move |store| {
            store.promise(epoch)?;
            let standing = store.standing();
            Ok(Status {
                applied: standing.applied,
                proposal: standing.accepted.zip(store.proposal().cloned()),
                is_verified,
            })
        })
        .await
    }

    /// The update from `from` towards the number `until`. `None` if only a copy can bring that position forward.
    pub(crate) async fn update_since(&self, from: Position, until: u64) -> Result<Option<Update>> {
        let chosen = self.read(move |db| store::chosen_since(db, from, until, UPDATE_BYTES)).await?;
        Ok(chosen.map(|chosen| Update { prev: from, chosen, proposal: None }))
    }
}

pub(crate) struct Link(Channel<Box<dyn Transport>>);

impl Link {
    pub(crate) fn new(transport: Box<dyn Transport>) -> Self {
        Self(Channel::on(transport))
    }

    pub(crate) async fn send(&mut self, message: Message) -> Result<()> {
        let limit = if matches!(message, Message::Copy(_)) { COPY_TIMEOUT } else { MESSAGE_TIMEOUT };
        Ok(timeout(limit, self.0.send(&message)).await??)
    }

    /// The next message. The other server's refusals are errors.
    pub(crate) async fn receive(&mut self) -> Result<Message> {
        self.receive_within(MESSAGE_TIMEOUT).await
    }

    /// The next message after a copy was sent.
    pub(crate) async fn receive_after_copy(&mut self) -> Result<Message> {
        self.receive_within(COPY_TIMEOUT).await
    }

    async fn receive_within(&mut self, limit: Duration) -> Result<Message> {
        let received = timeout(limit, self.0.receive()).await?.map_err(|error| match error.kind() {
            // The text of rustls names a page about TLS.
            io::ErrorKind::UnexpectedEof => io::Error::other("the other server has closed the connection"),
            _ => error,
        });
        match received? {
            Message::Superseded(epoch) => Err(Error::Superseded(epoch)),
            Message::Failed(reason) => Err(io::Error::other(reason).into()),
            message => Ok(message),
        }
    }

    /// Asks the other server for its promise.
    pub(crate) async fn ask_promise(&mut self, epoch: Epoch) -> Result<Status> {
        self.send(Message::Promise(epoch)).await?;
        match self.receive().await? {
            Message::Promised(status) => Ok(*status),
            _ => Err(unexpected()),
        }
    }

    /// Sends the whole state, and returns its position.
    pub(crate) async fn send_copy(&mut self, replica: &Replica) -> Result<Position> {
        let (sender, mut parts) = mpsc::channel(1);
        let export = replica.read_long(move |db| copy::export(db, |part| sender.blocking_send(part).is_ok()));
        let send = async move {
            let mut end = None;
            while let Some(part) = parts.recv().await {
                if let Part::End(position, _) = part {
                    end = Some(position);
                }
                self.send(Message::Copy(part)).await?;
            }
            Ok(end)
        };
        tokio::try_join!(export, send)?.1.ok_or_else(unexpected)
    }

    /// Stores an update, or the copy that begins with this message.
    pub(crate) async fn store(
        &mut self,
        replica: &Replica,
        epoch: Epoch,
        mut message: Message,
    ) -> Result<()> {
        if let Message::Update(update) = message {
            return replica.update(epoch, update).await.map(drop);
        }
        let (mut locked, begun) = replica.lock().await?.run(move |store| store.begin_import(epoch)).await;
        let mut outcome = begun.map(|()| false);
        while let Ok(false) = outcome {
            let Message::Copy(part) = message else {
                outcome = Err(unexpected());
                break;
            };
            (locked, outcome) = locked.run(move |store| store.import(part)).await;
            let Ok(false) = outcome else { break };
            match self.receive().await {
                Ok(next) => message = next,
                Err(error) => {
                    outcome = Err(error);
                    break;
                }
            }
        }
        if outcome.is_err() {
            locked.run(|store| store.abort_import()).await;
        }
        replica.wake_all();
        outcome.map(drop)
    }
}

pub(crate) fn unexpected() -> Error {
    io::Error::new(io::ErrorKind::InvalidData, "the other server has sent an unexpected message").into()
}
