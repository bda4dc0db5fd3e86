//! Mailboxes, from which a program takes the messages of one name, and the receipts for their senders.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::Stream;
use meetpoint::logs::kept::Removal;
use meetpoint_cluster_machine::Inbox;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

use super::message::{Received, Refusal};
use super::names::{NameInUse, Names, Queue};

/// Acknowledges a message to its sender. Dropping the receipt refuses the message.
#[derive(Debug)]
pub(super) struct Receipt(Option<Source>);

#[derive(Debug)]
enum Source {
    /// This member itself.
    Own(oneshot::Sender<Result<(), Refusal>>),
    /// The servers.
    Kept(Removal, oneshot::Sender<Result<(), Refusal>>),
    Stream {
        inbox: Arc<Mutex<Inbox>>,
        series: u64,
        number: u64,
        outcomes: Outcomes,
    },
}

/// Tells the outcomes of a stream's messages, by their numbers.
pub(super) type Outcomes = mpsc::UnboundedSender<(u64, Result<(), Refusal>)>;

impl Receipt {
    pub(super) fn own(done: oneshot::Sender<Result<(), Refusal>>) -> Self {
        Self(Some(Source::Own(done)))
    }

    pub(super) fn kept(removal: Removal, done: oneshot::Sender<Result<(), Refusal>>) -> Self {
        Self(Some(Source::Kept(removal, done)))
    }

    pub(super) fn new(inbox: Arc<Mutex<Inbox>>, series: u64, number: u64, outcomes: Outcomes) -> Self {
        Self(Some(Source::Stream { inbox, series, number, outcomes }))
    }

    pub(super) fn taken(mut self) {
        self.settle(Ok(()));
    }

    pub(super) fn refuse(mut self, refusal: Refusal) {
        self.settle(Err(refusal));
    }

    fn settle(&mut self, outcome: Result<(), Refusal>) {
        match self.0.take() {
            // The sender may have stopped waiting.
            Some(Source::Own(done)) => drop(done.send(outcome)),
            Some(Source::Kept(removal, done)) => {
                if outcome.is_ok() {
                    removal.send();
                }
                let _ = done.send(outcome);
            }
            Some(Source::Stream { inbox, series, number, outcomes }) => {
                inbox.lock().take(series, number);
                // If the stream is gone, the next stream's welcome lists the taken messages.
                let _ = outcomes.send((number, outcome));
            }
            None => {}
        }
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        self.settle(Err(Refusal::NoReceiver));
    }
}

/// A message on its way to the program.
#[derive(Debug)]
pub(super) struct Delivery {
    pub(super) received: Received,
    pub(super) receipt: Receipt,
    /// The message's share of the memory for waiting messages.
    pub(super) _room: OwnedSemaphorePermit,
}

/// Messages of one name, also as a [`Stream`]. Made by [`Cluster::receive`](crate::Cluster::receive). When it is dropped, messages that
/// wait in it, and later ones, wait five seconds for the next one of its name. Then they are refused.
#[derive(Debug)]
pub struct Mailbox(Queue<Delivery>);

impl Mailbox {
    pub(super) fn open(names: &Arc<Names<Delivery>>, name: &str) -> Result<Self, NameInUse> {
        names.open(name).map(Self)
    }

    /// The next message; its sender learns now that it was taken. `None` once this member has left. Cancelling loses nothing.
    ///
    /// A program that does not read its mailbox applies backpressure: each sender waits once 4 MiB of this name are queued.
    pub async fn next(&mut self) -> Option<Received> {
        self.next_held().await.map(Held::done)
    }

    /// The next message; its sender learns that it was taken when [`Held::done`] is called, for example after it was stored.
    pub async fn next_held(&mut self) -> Option<Held> {
        self.0.next().await.map(Held)
    }

    /// Requeues a message at the front, for this mailbox or the next one of its name.
    #[cfg(feature = "http")]
    pub(crate) fn give_back(&mut self, held: Held) {
        self.0.give_back(held.0);
    }
}

/// As [`Mailbox::next`].
impl Stream for Mailbox {
    type Item = Received;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Received>> {
        self.0.poll_next(cx).map(|delivery| delivery.map(|delivery| Held(delivery).done()))
    }
}

/// A message whose sender waits. If it is dropped, the sender learns that it was refused; a kept message comes again after a second.
#[derive(Debug)]
pub struct Held(Delivery);

impl Held {
    /// The message.
    #[must_use]
    pub fn received(&self) -> &Received {
        &self.0.received
    }

    /// Tells the sender that the program has taken it.
    #[must_use = "this may be a request that is waiting for a response"]
    pub fn done(self) -> Received {
        let Delivery { received, receipt, _room } = self.0;
        receipt.taken();
        received
    }
}
