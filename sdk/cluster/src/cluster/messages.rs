//! Messages, requests, streams, topics and shared state.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::AsyncRead;
use tokio::sync::Semaphore;
use tokio::time::timeout_at;

use super::Cluster;
use crate::member::Member;
use crate::messages::{
    Mailbox, Message, MessageCounters, NameInUse, NotSent, REQUEST_TIMEOUT, Received, RequestError,
    SendError, SharedState, Streams, Subscription, TopicMessage, TransferError, from_bytes,
};

/// The maximum number of concurrent handlers for one name.
const MAX_HANDLERS: usize = 100;

impl Cluster {
    /// Sends a message to a member, by its name or id, and waits until its program has taken it. It is delivered once, and
    /// after those of its priority that were sent before. If the connection is lost it is sent again, three times at most.
    ///
    /// With [`Message::keep`] the member need not be there, and this waits only until the servers have stored the message.
    ///
    /// # Errors
    /// [`SendError`] says whether it may have been delivered.
    pub async fn send(&self, to: &str, message: Message) -> Result<(), SendError> {
        let messenger = self.messenger();
        match message.keep {
            Some(time) => messenger.keep(to, message, time).await,
            None => messenger.send(messenger.find(to)?, message, None).await,
        }
    }

    /// Sends a message and does not wait: it may get lost with the member. It is delivered at most once.
    ///
    /// # Errors
    /// [`NotSent`]. [`NotSent::Full`]: the queue to that member is full, so [`Cluster::send`] would wait.
    pub fn try_send(&self, to: &str, message: Message) -> Result<(), NotSent> {
        self.messenger().try_send(to, message)
    }

    /// Asks a member, and waits up to 10 s for its answer.
    ///
    /// # Errors
    /// [`RequestError`].
    pub async fn request(
        &self,
        to: &str,
        name: &str,
        payload: impl Into<Bytes>,
    ) -> Result<Bytes, RequestError> {
        self.request_within(to, Message::new(name, payload), REQUEST_TIMEOUT).await
    }

    /// Asks a member with a priority and a deadline. If the future is dropped, the other program learns that no answer is wanted.
    ///
    /// # Errors
    /// [`RequestError`].
    pub async fn request_within(
        &self,
        to: &str,
        message: Message,
        within: Duration,
    ) -> Result<Bytes, RequestError> {
        let peer = self.messenger().find(to).map_err(SendError::from)?;
        self.messenger().request(peer, message, within).await
    }

    /// Starts receiving messages and requests of this name, including kept messages. Other messages are refused if their name has
    /// no receiver.
    ///
    /// # Errors
    /// [`NameInUse`].
    pub fn receive(&self, name: &str) -> Result<Mailbox, NameInUse> {
        self.messenger().receive(name).inspect(|_| self.messenger().receive_kept(name))
    }

    /// Runs a handler for requests and messages of this name, up to 100 concurrently. A handler is cancelled when nobody waits for its
    /// answer any more. A panic ends only that handler.
    ///
    /// # Errors
    /// [`NameInUse`].
    pub fn serve<F, Done>(&self, name: &str, handler: F) -> Result<(), NameInUse>
    where
        F: Fn(Received) -> Done + Send + Sync + 'static,
        Done: Future<Output = ()> + Send + 'static,
    {
        let mut mailbox = self.receive(name)?;
        let (messenger, permits) = (self.messenger().clone(), Arc::new(Semaphore::new(MAX_HANDLERS)));
        let handler = Arc::new(handler);
        self.messenger().tasks().spawn("message dispatcher", async move {
            loop {
                let Ok(permit) = permits.clone().acquire_owned().await else { return };
                let Some(received) = mailbox.next().await else { return };
                let (cancelled, deadline) = (received.cancelled(), received.deadline());
                let (trace, handler) = (received.trace.clone(), handler.clone());
                messenger.tasks().spawn_isolated("message handler", async move {
                    let _permit = permit;
                    let handled = trace.carry(|| handler(received));
                    let handled = cancelled.run_until_cancelled(handled);
                    match deadline {
                        Some(deadline) => drop(timeout_at(deadline.into(), handled).await),
                        None => drop(handled.await),
                    }
                });
            }
        });
        Ok(())
    }

    /// Sends a request and receives its answer as values that serde encodes.
    ///
    /// # Errors
    /// [`RequestError`].
    pub async fn request_as<Request: Serialize + ?Sized, Response: DeserializeOwned>(
        &self,
        to: &str,
        name: &str,
        question: &Request,
    ) -> Result<Response, RequestError> {
        let answer = self.request_within(to, Message::encode(name, question)?, REQUEST_TIMEOUT).await?;
        Ok(from_bytes(&answer)?)
    }

    /// Restricts which members may send messages and requests of these names; a trailing `*` matches any suffix. If several rules
    /// match a name, one of them must accept the sender. Names without a rule are open to all members.
    pub fn allow(&self, names: &str, from: impl Fn(&Member) -> bool + Send + Sync + 'static) {
        self.messenger().allow(names, from);
    }

    /// Counters of the messages that were sent and received so far.
    #[must_use]
    pub fn message_counters(&self) -> MessageCounters {
        self.messenger().read_counters()
    }

    /// Sends a message to all members whose programs have subscribed to the topic, this one's included. Each gets it once, if the
    /// cluster is not parted; messages of one member may overtake each other.
    ///
    /// This queues the message, and then waits while even the fastest neighbor is 4 MiB behind. A
    /// member that falls 16 MiB behind [misses](Subscription::missed) messages.
    ///
    /// # Errors
    /// [`NotSent`].
    pub async fn publish(&self, topic: &str, payload: impl Into<Bytes>) -> Result<(), NotSent> {
        self.messenger().publish(topic, payload.into()).await
    }

    /// The messages of a topic from now on.
    ///
    /// # Errors
    /// [`NotSent::Name`], [`NotSent::Left`].
    #[allow(clippy::unused_async, reason = "may need to await in a future release")]
    pub async fn subscribe(&self, topic: &str) -> Result<Subscription, NotSent> {
        self.messenger().subscribe(topic)
    }

    /// The newest message of a topic that this member has seen, for a program that subscribes late. Some thousand messages
    /// of all topics together are remembered.
    #[must_use]
    pub fn last_published(&self, topic: &str) -> Option<TopicMessage> {
        self.messenger().last_published(topic)
    }

    /// The map that all members share.
    #[must_use]
    pub fn state(&self) -> SharedState<'_> {
        self.messenger().state()
    }

    /// Streams the content of a reader, of any length, and waits until the other program has all of it. `progress` is called with
    /// the number of bytes sent so far. Returns the total.
    ///
    /// No data is sent until the other program starts to read the stream.
    ///
    /// # Errors
    /// [`TransferError`]. The other program sees an error too.
    pub async fn send_stream(
        &self,
        to: &str,
        name: &str,
        reader: impl AsyncRead + Unpin,
        progress: impl FnMut(u64),
    ) -> Result<u64, TransferError> {
        self.messenger().send_stream(to, name, reader, progress).await
    }

    /// Takes streams of this name from now on.
    ///
    /// # Errors
    /// [`NameInUse`].
    pub fn receive_streams(&self, name: &str) -> Result<Streams, NameInUse> {
        self.messenger().receive_streams(name)
    }
}
