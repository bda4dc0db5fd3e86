//! Rooms, which are named groups in which nodes can discover each other.

mod events;
mod mates;
mod messages;
mod roster;

use std::collections::BTreeMap;
use std::sync::Arc;

use meetpoint_agent::RoomNews;
use meetpoint_proto::NodeId;
use meetpoint_proto::access::check_room_name;
use meetpoint_proto::name::NameError;
use meetpoint_proto::wire::{Profile, ProfileError, Refusal};
use parking_lot::Mutex;
use thiserror::Error;
use tokio::sync::mpsc;
use web_time::Instant;

use super::command::Command;
use super::dialer::Dialer;
use super::peer_ref::PeerRef;
use super::shared::Shared;
use crate::clock;
pub use events::RoomEvents;
pub(super) use mates::RoomMates;
use messages::Messenger;
pub(super) use messages::Messengers;
pub use messages::{Channel, Message, MessageError, Missed, MissedReason, Payload};
use roster::Roster;

/// Another node that is in a [`Room`].
///
/// You can pass a reference to a member to [`Node::connect`].
///
/// [`Node::connect`]: crate::Node::connect
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RoomMember {
    /// The member's ID, which is its public key.
    pub id: NodeId,
    /// The member's node name.
    pub name: String,
    /// The user who owns the node, if any. This value is provided by the server, unless you use
    /// [`Builder::trust_issuer`](crate::Builder::trust_issuer).
    pub owner: Option<String>,
    /// The node's tags. They have the same source as the owner.
    pub tags: Vec<String>,
    /// The metadata that the member passed to [`Node::room_with`]. The server does not verify it.
    ///
    /// [`Node::room_with`]: crate::Node::room_with
    pub metadata: BTreeMap<String, String>,
    /// The member's position in the order of entry. See [`Room::order`].
    pub order: u64,
    has_returned: EventDetail,
    may_return: EventDetail,
}

/// A property of an event. It does not affect whether two members are equal.
#[derive(Debug, Clone, Copy, Default, Eq)]
struct EventDetail(bool);

impl PartialEq for EventDetail {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl RoomMember {
    /// In a [`RoomEvent::Joined`], returns `true` if the member is back after a short disconnect.
    ///
    /// It is then the same process as before, and receives the messages that were kept for it.
    #[must_use]
    pub fn has_returned(&self) -> bool {
        self.has_returned.0
    }

    /// In a [`RoomEvent::Left`], returns `true` if the member has only lost its server connection.
    ///
    /// It may also have crashed. If it has not returned within two minutes, it is gone.
    #[must_use]
    pub fn may_return(&self) -> bool {
        self.may_return.0
    }
}

impl From<&RoomMember> for PeerRef {
    fn from(member: &RoomMember) -> Self {
        member.id.into()
    }
}

impl From<&Arc<RoomMember>> for PeerRef {
    fn from(member: &Arc<RoomMember>) -> Self {
        member.id.into()
    }
}

/// A change in the membership of a room, returned by [`Room::next`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum RoomEvent {
    /// A node entered the room or was already in it, or the information about a member changed.
    Joined(RoomMember),
    /// A node left the room. If a member restarts, this is followed by a new `Joined`.
    Left(RoomMember),
}

/// An error indicating that the node could not enter a room, or is no longer in it.
#[derive(Debug, Clone, Error)]
#[non_exhaustive]
pub enum RoomError {
    /// The room name is invalid.
    #[error("{0}")]
    Name(NameError),
    /// The metadata is invalid or too large.
    #[error("{0}")]
    Metadata(ProfileError),
    /// This node is already in the room through another [`Room`] handle.
    #[error("this node is already in the room; use the existing handle, or drop it first")]
    InUse,
    /// The node was denied entry to the room or was removed from it. The [`Refusal`] contains the
    /// reason.
    ///
    /// If the code is [`RemovedFromRoom`](crate::Code::RemovedFromRoom) or
    /// [`RoomClosed`](crate::Code::RoomClosed), [`Refusal::detail`] is the moderator's reason.
    #[error("{}: {}", .0.code, .0.hint)]
    Refused(Refusal),
    /// This node has shut down.
    #[error("this node has shut down; start a new one")]
    NodeEnded,
}

impl RoomError {
    /// Returns `true` if the same call may succeed later without a change of configuration.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.code.is_transient())
    }
}

/// A handle to a room, which is a named group in which nodes can discover each other.
///
/// Enter a room with [`Node::room`]. The handle does not keep the node alive.
///
/// # Leaving
///
/// Dropping the handle leaves the room and closes any connections that depend on a `same-room`
/// access rule. The node first delivers the messages that are queued on its [channels](Channel).
///
/// In a cluster with access rules, the node delays leaving to avoid losing data. If its connections
/// to other members are already closing, it waits for them to finish delivering their data. If you
/// are still holding one of those connections open, it waits only one second.
///
/// # Reconnecting
///
/// While the node is disconnected from the server, the list of members does not change. After
/// reconnecting, the node enters the room again automatically. It does not if a moderator removed
/// it or closed the room in the meantime. Members that were also disconnected have five seconds to
/// return before they are reported as having left, or 40 seconds if the server has just started.
///
/// # Examples
///
/// ```no_run
/// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
/// use meetpoint::RoomEvent;
///
/// let mut room = node.room("lobby").await?;
/// while let Ok(event) = room.next().await {
///     match event {
///         RoomEvent::Joined(member) => println!("{} is here", member.name),
///         RoomEvent::Left(member) => println!("{} left", member.name),
///         _ => {}
///     }
/// }
/// # Ok(())
/// # }
/// ```
///
/// [`Node::room`]: crate::Node::room
#[derive(Debug)]
#[must_use = "the node leaves the room when this handle is dropped"]
pub struct Room {
    events: RoomEvents,
    shared: Arc<Shared>,
    messenger: Arc<Messenger>,
}

impl Room {
    pub(crate) async fn enter(
        dialer: &Dialer,
        name: &str,
        metadata: BTreeMap<String, String>,
    ) -> Result<Self, RoomError> {
        check_room_name(name).map_err(|error| RoomError::Name(error.into()))?;
        let profile = Profile { metadata, ..Profile::default() };
        profile.check().map_err(RoomError::Metadata)?;

        dialer.shared.messengers.wait_for_displaced(name).await;

        let roster = Arc::default();
        dialer.shared.room_mates.add(&roster);
        let (events, changed) = RoomEvents::new(Arc::clone(&roster));
        let messenger = Messenger::start(dialer, name);
        let mut room = Self { events, shared: Arc::clone(&dialer.shared), messenger: Arc::clone(&messenger) };

        let writer = RoomWriter { name: name.to_owned(), roster, messenger, changed, dropped_at: None };
        let command = Command::EnterRoom { writer, metadata: profile.metadata };
        dialer.commands.send(command).await.map_err(|_| RoomError::NodeEnded)?;
        room.events.wait(|roster, _| roster.is_entered.then_some(())).await?;
        Ok(room)
    }

    /// Opens a reliable [`Channel`] for messages of up to 1 MiB.
    ///
    /// The node receives messages on this channel from now on, until it leaves the room. Senders
    /// wait up to ten seconds for a member to open a channel, so call this soon after entering.
    ///
    /// # Errors
    ///
    /// Fails if the name is empty or longer than 64 bytes, or if 32 other channels are open.
    pub fn channel(&self, name: &str) -> Result<Channel, MessageError> {
        Channel::open(&self.messenger, name, true)
    }

    /// Opens a [`Channel`] that sends messages of up to 1,024 bytes as datagrams.
    ///
    /// These messages can be lost or reordered without a report, but never wait for a
    /// retransmission. Use them for frequent updates, such as positions.
    ///
    /// # Errors
    ///
    /// Fails in the same way as [`Room::channel`].
    pub fn unreliable_channel(&self, name: &str) -> Result<Channel, MessageError> {
        Channel::open(&self.messenger, name, false)
    }

    /// Returns the other nodes that are currently in the room.
    ///
    /// The list is up to date even if you have not read all events with [`Room::next`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(room: meetpoint::Room) -> Result<(), Box<dyn std::error::Error>> {
    /// for member in room.members() {
    ///     println!("{} is in the room", member.name);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn members(&self) -> Vec<RoomMember> {
        self.events.roster.lock().members.values().cloned().collect()
    }

    /// Returns whether [`Room::members`] contains all members that are online.
    ///
    /// This is `false` while the node is disconnected from the server, and for up to 40 seconds
    /// after a server restart, while members may still be returning.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        !self.events.roster.lock().is_partial
    }

    /// Returns this node's position in the order of entry.
    ///
    /// A member that entered earlier has a lower [`order`](RoomMember::order). All members see the
    /// same values, and they stay the same across reconnections and server restarts. They are not
    /// consecutive, and they are all 0 if the server is too old to assign them.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # fn example(room: &meetpoint::Room) {
    /// let is_host = room.is_complete() && room.members().iter().all(|member| room.order() < member.order);
    /// # }
    /// ```
    #[must_use]
    pub fn order(&self) -> u64 {
        self.events.roster.lock().order
    }

    /// Waits for the next change in the room's membership.
    ///
    /// The first events are a [`RoomEvent::Joined`] for each node that was already in the room. All
    /// later changes follow in order. If you fall more than 4,096 events behind, the pending events
    /// are merged so that they describe only the net change.
    ///
    /// # Errors
    ///
    /// Once this node is no longer in the room and all pending events have been read, this method
    /// returns one of these errors:
    ///
    /// - [`RoomError::Refused`] if the server no longer allows the node in the room.
    /// - [`RoomError::NodeEnded`] if this node has shut down.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is used in `tokio::select!` and another branch completes
    /// first, no event is lost.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(mut room: meetpoint::Room) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::RoomEvent;
    ///
    /// if let RoomEvent::Left(member) = room.next().await? {
    ///     println!("{} left", member.name);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn next(&mut self) -> Result<RoomEvent, RoomError> {
        self.events.next().await
    }

    /// Waits for the next new member and returns it.
    ///
    /// Nodes that were already in the room when this node entered also count as new. This method
    /// reads from the same queue as [`Room::next`]. It discards departures, updates to known
    /// members, and arrivals of members that have since left.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Room::next`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe in that no new member is lost if it is canceled. Events that it
    /// has already discarded are not restored.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut room = node.room("game-7").await?;
    /// let opponent = room.next_joined().await?;
    /// println!("playing against {}", opponent.name);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn next_joined(&mut self) -> Result<RoomMember, RoomError> {
        self.events.next_joined().await
    }

    /// Subscribes to the room's events, without affecting [`Room::next`] or other subscriptions.
    ///
    /// The subscription starts with a [`RoomEvent::Joined`] for each current member. It does not
    /// keep the node in the room. After this handle is dropped, it fails with
    /// [`RoomError::NodeEnded`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # fn example(room: &meetpoint::Room) {
    /// let mut events = room.events();
    /// tokio::spawn(async move {
    ///     while let Ok(event) = events.next().await {
    ///         println!("{event:?}");
    ///     }
    /// });
    /// # }
    /// ```
    #[must_use]
    pub fn events(&self) -> RoomEvents {
        RoomEvents::new(Arc::clone(&self.events.roster)).0
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        self.messenger.leaving.cancel();
        self.events.changes.close();
        self.shared.room_dropped.notify_one();
    }
}

/// The driver's side of a [`Room`]. Dropping it closes the room's event stream.
#[derive(Debug)]
pub(crate) struct RoomWriter {
    pub(crate) name: String,
    roster: Arc<Mutex<Roster>>,
    messenger: Arc<Messenger>,
    changed: mpsc::Sender<()>,
    pub(crate) dropped_at: Option<Instant>,
}

impl RoomWriter {
    pub(crate) fn is_abandoned(&self) -> bool {
        self.changed.is_closed()
    }

    /// Returns whether messages or their acknowledgements may still be on their way.
    pub(crate) fn is_delivering(&self) -> bool {
        !self.messenger.tasks.is_empty()
    }

    pub(crate) fn has_member(&self, id: &NodeId) -> bool {
        self.roster.lock().members.contains_key(id)
    }

    pub(crate) fn write(&self, news: RoomNews) {
        // The lock keeps the application from seeing a member to which it cannot send yet.
        let mut roster = self.roster.lock();
        match &news {
            RoomNews::Refused(refusal) => _ = self.messenger.refusal.set(refusal.clone()),
            RoomNews::Listed { order, is_complete } => self.messenger.on_listed(*order, *is_complete),
            // An older server causes no `Listed`.
            RoomNews::Entered => self.messenger.on_listed(roster.order, !roster.is_partial),
            _ => {}
        }

        let ended = if let RoomNews::StayEnded(id) = news { Some(id) } else { None };
        if let Some(event) = roster.apply(clock::now(), news) {
            self.messenger.apply(event);
        }
        if let Some(id) = ended {
            self.messenger.forget(id);
        }
    }

    pub(crate) fn fail(self, error: RoomError) {
        self.roster.lock().error = Some(error);
    }
}

impl Drop for RoomWriter {
    fn drop(&mut self) {
        self.messenger.stop();
        self.roster.lock().close();
    }
}
