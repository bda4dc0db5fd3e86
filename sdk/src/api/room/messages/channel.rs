//! The application's handle for sending and receiving messages.

use std::fmt;
use std::sync::Arc;

use meetpoint_io::time::timeout;
use web_time::{Duration, Instant};

use super::mailbox::Mailbox;
use super::recipient::Recipient;
use super::wire::{MAX_DATAGRAM_BYTES, MAX_MESSAGE_BYTES};
use super::{Message, MessageError, Messenger, Missed, Payload, until};
use crate::api::peer_ref::PeerRef;
use crate::api::room::RoomMember;
use crate::clock;

/// How often a waiting call checks whether its recipients have stalled.
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A named channel for messages between the members of a room, created by [`Room::channel`] or
/// [`Room::unreliable_channel`].
///
/// On a reliable channel, each message arrives once, and in the order in which its sender sent it.
/// The node reconnects and retransmits as needed. If it has to give up, [`Channel::missed`] reports
/// the member. A message counts as delivered once the member can [`recv`](Channel::recv) it.
///
/// All handles with the same name share their incoming messages and reports, so each one is
/// returned to only one caller. A handle does not keep the node in the room.
///
/// # Examples
///
/// ```no_run
/// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
/// let room = node.room("lobby").await?;
/// let chat = room.channel("chat")?;
///
/// chat.broadcast("hello").await?;
/// while let Ok(message) = chat.recv().await {
///     println!("{}: {:?}", message.from.name, message.data.as_text());
/// }
/// # Ok(())
/// # }
/// ```
///
/// [`Room::channel`]: crate::Room::channel
/// [`Room::unreliable_channel`]: crate::Room::unreliable_channel
#[derive(Clone)]
pub struct Channel {
    messenger: Arc<Messenger>,
    mailbox: Arc<Mailbox>,
    is_reliable: bool,
}

impl Channel {
    /// Returns the name of the channel.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.mailbox.name
    }

    /// Sends a message to one member.
    ///
    /// This method queues the message, and then waits while more than 4 MiB are queued for the
    /// member, unless it has made no progress for ten seconds. Canceling that wait does not
    /// withdraw the message.
    ///
    /// # Errors
    ///
    /// Fails if the message is too large, if either node is not in the room, or if the member is
    /// already known to be unable to receive it. Later failures go to [`Channel::missed`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(chat: meetpoint::messages::Channel) -> Result<(), meetpoint::messages::MessageError> {
    /// let request = chat.recv().await?;
    /// chat.send(&request.from, "thanks").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn send(&self, to: impl Into<PeerRef>, data: impl Into<Payload>) -> Result<(), MessageError> {
        self.enqueue(Some(&to.into()), &data.into())?.await;
        Ok(())
    }

    /// Sends a message to all other members.
    ///
    /// This method waits as [`Channel::send`] does, but only for the fastest member. A member that
    /// falls 16 MiB behind [misses](Channel::missed) messages. To avoid that during a bulk
    /// transfer, call [`Channel::flush`] after every few megabytes.
    ///
    /// # Errors
    ///
    /// Fails if the message is too large, if the room has more than 64 members, or if this node is
    /// no longer in it. A problem with a single member is not an error.
    pub async fn broadcast(&self, data: impl Into<Payload>) -> Result<(), MessageError> {
        self.enqueue(None, &data.into())?.await;
        Ok(())
    }

    /// Waits for the next message. This is cancel safe.
    ///
    /// # Errors
    ///
    /// Returns [`MessageError::Left`] or [`MessageError::Removed`] once this node is no longer in
    /// the room and all messages have been read.
    pub async fn recv(&self) -> Result<Message, MessageError> {
        self.mailbox.next().await.ok_or_else(|| self.messenger.error())
    }

    /// Waits for the next report that a member may have missed messages. This is cancel safe.
    ///
    /// Unread reports with the same member and reason are merged. Returns `None` once this node has
    /// left the room and all reports have been read.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(chat: meetpoint::messages::Channel) {
    /// while let Some(missed) = chat.missed().await {
    ///     eprintln!("{missed}");
    /// }
    /// # }
    /// ```
    pub async fn missed(&self) -> Option<Missed> {
        let finished = async {
            self.messenger.leaving.cancelled().await;
            self.messenger.tasks.wait().await;
        };

        tokio::select! {
            report = until(&self.mailbox.settled, || self.mailbox.pop_report()) => Some(report),
            () = finished => self.mailbox.pop_report(),
        }
    }

    /// Waits until this node may have missed reliable messages, and returns their sender. This is
    /// cancel safe.
    ///
    /// That happens if the sender has given up on messages, and whenever a member leaves, because
    /// its last broadcast may have reached only some members. A gap is reported after you have
    /// [received](Channel::recv) the messages before it. Use it to request the current state from
    /// the other members. Returns `None` once this node has left the room.
    pub async fn next_gap(&self) -> Option<Arc<RoomMember>> {
        self.mailbox.next_gap().await
    }

    /// Waits until the reliable messages that were sent so far have been delivered, and returns the
    /// members for which that is not confirmed. This is cancel safe.
    ///
    /// The result contains the members that were [reported](Channel::missed) since the previous
    /// flush. It also contains those that are disconnected, have not opened the channel, or have
    /// made no progress for ten seconds, although the node keeps trying to reach them. Leaving
    /// waits for the messages too, so you do not need to flush first.
    ///
    /// If the list of members has never been [complete](crate::Room::is_complete), this method
    /// first waits for that, so that a broadcast reaches the members that are still returning.
    pub async fn flush(&self) -> Vec<Arc<RoomMember>> {
        let is_released =
            || (!self.messenger.latecomers.lock().is_holding(Some(&self.mailbox))).then_some(());
        until(&self.messenger.changed, is_released).await;

        let recipients: Vec<_> = self.messenger.recipients.lock().values().cloned().collect();
        let mut awaited = Vec::new();
        for recipient in &recipients {
            recipient.update(|state| {
                if let Some(index) = state.position(&self.mailbox) {
                    awaited.push((recipient, index, state.queue(index).request_ack()));
                }
            });
        }

        self.wait_until(|now| {
            awaited.retain(|&(recipient, index, last)| recipient.state.lock().queue(index).holds(last));
            awaited.iter().all(|&(recipient, index, _)| {
                let mut state = recipient.state.lock();
                state.is_absent() || !state.queue(index).is_worth_waiting_for(now)
            })
        })
        .await;

        let mut members: Vec<_> = self.mailbox.reported.lock().drain(..).collect();
        members.extend(awaited.iter().map(|(recipient, ..)| Arc::clone(&recipient.state.lock().member)));
        members.sort_by_key(|member| member.id);
        members.dedup_by_key(|member| member.id);
        members
    }

    /// Queues a message immediately, and returns the wait of [`Channel::send`] separately. The
    /// language bindings use this to keep the order of calls that are not awaited.
    #[doc(hidden)]
    pub fn enqueue(
        &self,
        to: Option<&PeerRef>,
        data: &Payload,
    ) -> Result<impl Future<Output = ()> + Send + use<>, MessageError> {
        let limit = if self.is_reliable { MAX_MESSAGE_BYTES } else { MAX_DATAGRAM_BYTES };
        if data.len() > limit {
            return Err(MessageError::TooLarge { len: data.len(), limit });
        }

        let recipients = self.messenger.address(to, self.is_reliable.then_some((&self.mailbox, data)))?;
        for recipient in &recipients {
            let queued = if self.is_reliable {
                recipient.push(&self.messenger, &self.mailbox, data, to.is_none())
            } else {
                recipient.push_unreliable(&self.mailbox.name, data)
            };
            match queued {
                Ok(()) => {}
                Err(missed) if to.is_some() => return Err(MessageError::Undeliverable(missed)),
                Err(missed) => self.mailbox.report(missed),
            }
        }

        let channel = self.clone();
        Ok(async move {
            tokio::task::consume_budget().await;
            channel.wait_until(|now| !channel.is_reliable || channel.has_space(now, &recipients)).await;
        })
    }

    pub(in crate::api::room) fn open(
        messenger: &Arc<Messenger>,
        name: &str,
        is_reliable: bool,
    ) -> Result<Self, MessageError> {
        Ok(Self { messenger: Arc::clone(messenger), mailbox: messenger.open(name)?, is_reliable })
    }

    /// Returns `true` if any recipient can take more, or if none of them is making progress.
    fn has_space(&self, now: Instant, recipients: &[Arc<Recipient>]) -> bool {
        let paces = recipients.iter().filter_map(|recipient| recipient.state.lock().pace(now, &self.mailbox));
        paces.max().is_none_or(|pace| pace.has_space)
    }

    async fn wait_until(&self, mut is_met: impl FnMut(Instant) -> bool) {
        loop {
            let settled = self.mailbox.settled.notified();
            if is_met(clock::now()) {
                return;
            }
            let _ = timeout(STALL_CHECK_INTERVAL, settled).await;
        }
    }
}

impl fmt::Debug for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Channel")
            .field("name", &self.name())
            .field("is_reliable", &self.is_reliable)
            .finish_non_exhaustive()
    }
}
