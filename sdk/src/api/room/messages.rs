//! Messages between the members of a room.
//!
//! A node that has opened a channel connects to each member. That connection carries messages in one
//! direction only, so it follows the direction of the access rules, and simultaneous connects need
//! no tie-breaker. Each channel has its own stream and [`queue`] per member, so neither a frozen
//! member nor an unread channel delays the others.
//!
//! A [`recipient`] holds the queues for one member, and its [`sending`] task empties them. On the
//! other side, [`receiving`] acknowledges a message once it is in the channel's [`mailbox`].
//! [`latecomers`] covers the members that a broadcast could not be addressed to.
//!
//! Locks are taken in this order: the roster, `recipients`, `members`, `latecomers`, a recipient,
//! a mailbox.

mod channel;
mod error;
mod latecomers;
mod mailbox;
mod message;
mod queue;
mod receiving;
mod recipient;
mod sending;
mod wire;

use std::collections::VecDeque;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use meetpoint_io::time::{sleep, timeout};
use meetpoint_proto::name::is_same_name;
use meetpoint_proto::wire::{ROOM_RETURN_TIMEOUT, Refusal};
use meetpoint_proto::{NodeId, SortedMap};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use web_time::Instant;

use super::{RoomEvent, RoomMember};
use crate::api::dialer::Dialer;
use crate::api::peer_ref::PeerRef;
use crate::clock;
pub use channel::Channel;
pub use error::{MessageError, Missed, MissedReason};
use latecomers::{CatchUp, Latecomers};
use mailbox::Mailbox;
pub use message::{Message, Payload};
pub(super) use queue::DELIVERY_TIMEOUT;
pub(crate) use receiving::Messengers;
use recipient::Recipient;

/// A broadcast is uploaded once for each member, which does not scale to larger rooms.
const MAX_BROADCAST_MEMBERS: usize = 64;
const MAX_CHANNELS: usize = 32;
/// The number of disconnected members for which messages are kept.
const MAX_ABSENT_RECIPIENTS: usize = 64;

/// Sends and receives the messages of one stay in a room.
pub(super) struct Messenger {
    room: String,
    /// Lets other members distinguish a reconnect from entering the room anew.
    stay_id: u64,
    entered_at: Instant,
    dialer: Dialer,
    members: Mutex<SortedMap<NodeId, Arc<RoomMember>>>,
    mailboxes: Mutex<SortedMap<Arc<str>, Arc<Mailbox>>>,
    latecomers: Mutex<Latecomers>,
    /// Notified when `members`, `mailboxes` or `latecomers` changes.
    changed: Notify,
    recipients: Mutex<SortedMap<NodeId, Arc<Recipient>>>,
    /// The members that left before the first channel was opened. They may only be disconnected.
    early_departures: Mutex<VecDeque<(Instant, Arc<RoomMember>)>>,
    senders: receiving::Senders,
    next_id: AtomicU64,
    /// Canceled when the node starts to leave the room. Queued messages are still delivered.
    pub(super) leaving: CancellationToken,
    /// Canceled when the node is no longer in the room.
    left: CancellationToken,
    /// Why the server removed this node from the room.
    pub(super) refusal: OnceLock<Refusal>,
    /// The tasks that must finish before the node leaves the room.
    pub(super) tasks: TaskTracker,
}

impl Messenger {
    pub(super) fn start(dialer: &Dialer, room: &str) -> Arc<Self> {
        let stay_id = getrandom::u64().unwrap_or_else(|_| clock::unix_ms() << 20);
        let messenger = Arc::new(Self {
            room: room.to_owned(),
            stay_id,
            entered_at: clock::now(),
            dialer: dialer.clone(),
            members: Mutex::default(),
            mailboxes: Mutex::default(),
            latecomers: Mutex::default(),
            changed: Notify::new(),
            recipients: Mutex::default(),
            early_departures: Mutex::default(),
            senders: receiving::Senders::default(),
            next_id: AtomicU64::new(stay_id),
            leaving: dialer.connections.ending.child_token(),
            left: dialer.connections.aborting.child_token(),
            refusal: OnceLock::new(),
            tasks: TaskTracker::new(),
        });

        messenger.tasks.close();
        dialer.shared.messengers.add(&messenger);
        messenger
    }

    /// Stops immediately, and reports the queued messages as missed.
    pub(super) fn stop(&self) {
        self.leaving.cancel();
        self.left.cancel();
    }

    /// Records this node's order, and whether the list of members is complete.
    pub(super) fn on_listed(&self, order: u64, is_complete: bool) {
        self.latecomers.lock().on_listed(order, is_complete);
        self.changed.notify_waiters();
    }

    /// Follows a change in the room's membership.
    pub(super) fn apply(self: &Arc<Self>, event: RoomEvent) {
        let mut recipients = self.recipients.lock();

        match event {
            RoomEvent::Joined(member) => {
                let member = Arc::new(member);
                self.early_departures.lock().retain(|(_, departed)| departed.id != member.id);
                if let Some(recipient) = recipients.get(&member.id) {
                    recipient.set_present(Arc::clone(&member));
                }

                let is_new = self.members.lock().insert(member.id, Arc::clone(&member)).is_none();
                let catch_up =
                    if is_new { self.latecomers.lock().on_member(member.order) } else { CatchUp::default() };
                if self.connects_in_advance() || !catch_up.is_empty() {
                    recipients.get_or_insert_with(member.id, || sending::start_with(self, &member, catch_up));
                }
            }
            RoomEvent::Left(member) if self.mailboxes.lock().is_empty() => {
                self.members.lock().remove(&member.id);

                let mut departures = self.early_departures.lock();
                departures.truncate(MAX_ABSENT_RECIPIENTS - 1);
                departures.push_front((clock::now(), Arc::new(member)));
            }
            RoomEvent::Left(member) => {
                let id = member.id;
                self.members.lock().remove(&id);

                // If it has crashed, its last messages may have reached only some of the members.
                let member = Arc::new(member);
                for mailbox in self.mailboxes.lock().values() {
                    mailbox.report_gap(&member);
                }

                let cannot_return =
                    recipients.get(&id).is_some_and(|recipient| !recipient.set_absent(clock::now()));

                let dropped = if cannot_return { Some(id) } else { excess_absent(&recipients) };
                if let Some(recipient) = dropped.and_then(|id| recipients.remove(&id)) {
                    recipient.remove();
                }
            }
        }
        self.changed.notify_waiters();
    }

    /// Stops keeping messages for a member that will not return.
    pub(super) fn forget(&self, id: NodeId) {
        let mut recipients = self.recipients.lock();
        self.early_departures.lock().retain(|(_, departed)| departed.id != id);

        if let Some(recipient) = recipients.remove(&id) {
            recipient.remove();
        }
    }

    fn open(self: &Arc<Self>, name: &str) -> Result<Arc<Mailbox>, MessageError> {
        if name.is_empty() || name.len() > wire::MAX_NAME_BYTES {
            return Err(MessageError::Name(name.to_owned()));
        }

        let mut recipients = self.recipients.lock();
        let mut mailboxes = self.mailboxes.lock();
        if mailboxes.len() >= MAX_CHANNELS && !mailboxes.contains_key(name) {
            return Err(MessageError::TooManyChannels);
        }
        let is_first = mailboxes.is_empty();
        let name: Arc<str> = name.into();
        let mailbox = mailboxes
            .get_or_insert_with(Arc::clone(&name), || Arc::new(Mailbox::new(name, self.leaving.clone())));
        let mailbox = Arc::clone(mailbox);
        drop(mailboxes);

        if is_first && self.connects_in_advance() {
            for member in self.members.lock().values() {
                recipients.insert(member.id, sending::start(self, member));
            }
            for (left_at, member) in self.early_departures.lock().drain(..) {
                if clock::since(left_at) < DELIVERY_TIMEOUT {
                    recipients
                        .get_or_insert_with(member.id, || sending::start(self, &member))
                        .set_absent(left_at);
                }
            }
        }
        self.changed.notify_waiters();
        Ok(mailbox)
    }

    /// Returns whether every member gets a recipient, which keeps its messages if it disconnects.
    fn connects_in_advance(&self) -> bool {
        let has_channels = !self.mailboxes.lock().is_empty();
        has_channels && !self.leaving.is_cancelled() && self.members.lock().len() < MAX_BROADCAST_MEMBERS
    }

    /// Returns the recipients of a message to one member, or of a broadcast. `reliable` is the
    /// message with its channel, unless it is a datagram.
    fn address(
        self: &Arc<Self>,
        to: Option<&PeerRef>,
        reliable: Option<(&Arc<Mailbox>, &Payload)>,
    ) -> Result<Vec<Arc<Recipient>>, MessageError> {
        let mut recipients = self.recipients.lock();
        if self.leaving.is_cancelled() {
            return Err(self.error());
        }
        let members = self.members.lock();

        let Some(PeerRef(to)) = to else {
            if members.len() >= MAX_BROADCAST_MEMBERS {
                return Err(MessageError::TooManyMembers(members.len() + 1));
            }
            for member in members.values() {
                recipients.get_or_insert_with(member.id, || sending::start(self, member));
            }
            if let Some((mailbox, data)) = reliable
                && self.latecomers.lock().on_broadcast(mailbox, data)
            {
                self.wait_for_latecomers();
            }
            return Ok(recipients.values().cloned().collect());
        };

        let id = to.parse().ok().or_else(|| {
            let known = recipients.values().map(|recipient| Arc::clone(&recipient.state.lock().member));
            Some(members.values().cloned().chain(known).find(|member| is_same_name(&member.name, to))?.id)
        });
        if let Some(member) = id.and_then(|id| members.get(&id)) {
            recipients.get_or_insert_with(member.id, || sending::start(self, member));
        }

        let recipient = id.and_then(|id| recipients.get(&id)).cloned();
        Ok(vec![recipient.ok_or_else(|| MessageError::NotMember(to.clone()))?])
    }

    /// Keeps the node in the room while it holds broadcasts for members that may still return.
    fn wait_for_latecomers(self: &Arc<Self>) {
        let messenger = Arc::clone(self);
        let running = [self.tasks.token(), self.dialer.connections.supervisors.token()];

        self.dialer.background.spawn("room latecomers", async move {
            let is_released = || (!messenger.latecomers.lock().is_holding(None)).then_some(());
            let released = messenger.left.run_until_cancelled(until(&messenger.changed, is_released));
            let limit = ROOM_RETURN_TIMEOUT + queue::STALL_TIMEOUT;

            let lingered = async {
                messenger.leaving.cancelled().await;
                sleep(messenger.dialer.connections.settings.linger.unwrap_or(limit)).await;
            };
            let is_complete = tokio::select! {
                released = timeout(limit, released) => released.is_ok(),
                () = lingered => false,
            };
            if !is_complete {
                tracing::warn!(
                    room = messenger.room,
                    "the server has not confirmed that all members have returned after its restart, so some \
                     may miss this node's first broadcasts"
                );
            }

            messenger.latecomers.lock().stop_holding();
            messenger.changed.notify_waiters();
            drop(running);
        });
    }

    fn member(&self, id: NodeId) -> Option<Arc<RoomMember>> {
        self.members.lock().get(&id).cloned()
    }

    fn mailbox(&self, name: &str) -> Option<Arc<Mailbox>> {
        self.mailboxes.lock().get(name).cloned()
    }

    /// Returns an ID for a queue or an inbox that also differs from those of earlier processes.
    fn new_id(&self) -> u64 {
        self.next_id.fetch_add(1, Relaxed)
    }

    /// Returns the error for calls that are made after leaving.
    fn error(&self) -> MessageError {
        self.refusal.get().cloned().map_or(MessageError::Left, MessageError::Removed)
    }
}

/// Omits the queues, so that logging a room does not reveal messages.
impl fmt::Debug for Messenger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Messenger").field("room", &self.room).finish_non_exhaustive()
    }
}

/// Selects the member that has been absent the longest, if there are too many.
fn excess_absent(recipients: &SortedMap<NodeId, Arc<Recipient>>) -> Option<NodeId> {
    let absent =
        recipients.iter().filter_map(|(id, recipient)| Some((recipient.state.lock().absent_since?, *id)));

    if absent.clone().count() <= MAX_ABSENT_RECIPIENTS {
        return None;
    }
    absent.min().map(|(_, id)| id)
}

/// Waits until `check` returns a value, and calls it again whenever `changed` notifies its waiters.
async fn until<T>(changed: &Notify, mut check: impl FnMut() -> Option<T>) -> T {
    loop {
        let notified = changed.notified();
        if let Some(value) = check() {
            return value;
        }
        notified.await;
    }
}
