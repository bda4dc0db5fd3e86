//! A room handle that can be shared between threads or tasks.
//!
//! One caller can list the members or leave the room while another is waiting for events. Readers
//! that take turns share a position in the events. A reader that overlaps with a loop gets its own
//! subscription, so that neither of them misses an event.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use meetpoint::{RoomError, RoomEvent, RoomMember};
use tokio_util::sync::CancellationToken;

use crate::channel::Channel;
use crate::ending::Ending;
use crate::failure::{Failure, Kind};

type Subscription = Arc<tokio::sync::Mutex<meetpoint::RoomEvents>>;

/// A room that this node is in. Dropping it leaves the room.
#[derive(Debug)]
pub struct Room {
    entered: Mutex<Option<Entered>>,
    left: CancellationToken,
    ending: Ending,
}

#[derive(Debug)]
struct Entered {
    room: meetpoint::Room,
    /// The position of the readers that take turns.
    shared: Subscription,
    /// Whether a loop is reading from `shared`.
    is_in_loop: bool,
    /// The position of single calls, once one of them has overlapped with a loop.
    calls: Option<Subscription>,
}

impl Room {
    /// Wraps a room of the SDK.
    #[must_use]
    pub fn new(room: meetpoint::Room, ending: Ending) -> Self {
        let entered = Entered { shared: subscribe(&room), room, is_in_loop: false, calls: None };
        Self { entered: Mutex::new(Some(entered)), left: CancellationToken::new(), ending }
    }

    /// The other members at present.
    #[must_use]
    pub fn members(&self) -> Vec<RoomMember> {
        self.entered().as_ref().map(|entered| entered.room.members()).unwrap_or_default()
    }

    /// See [`meetpoint::Room::is_complete`]. It is `false` after leaving.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.entered().as_ref().is_some_and(|entered| entered.room.is_complete())
    }

    /// See [`meetpoint::Room::order`]. It is 0 after leaving.
    #[must_use]
    pub fn order(&self) -> u64 {
        self.entered().as_ref().map_or(0, |entered| entered.room.order())
    }

    /// Opens a channel for messages.
    ///
    /// # Errors
    /// As [`meetpoint::Room::channel`], or [`Kind::NodeEnded`] if the node has left the room.
    pub fn channel(self: &Arc<Self>, name: &str, is_reliable: bool) -> Result<Channel, Failure> {
        let entered = self.entered();
        let room = &entered.as_ref().ok_or_else(has_left)?.room;

        let inner = if is_reliable { room.channel(name) } else { room.unreliable_channel(name) }?;
        Ok(Channel { inner, room: Arc::clone(self) })
    }

    /// Starts a loop over the events. Drop the result when the loop exits.
    ///
    /// If there is no other reader, the loop continues where the previous one stopped. Otherwise,
    /// it starts with a join for each current member.
    #[must_use]
    pub fn events(self: &Arc<Self>) -> RoomEvents {
        let subscription = self.entered().as_mut().map(|entered| {
            if Arc::strong_count(&entered.shared) > 1 {
                return subscribe(&entered.room);
            }
            entered.is_in_loop = true;
            Arc::clone(&entered.shared)
        });
        RoomEvents { room: Arc::clone(self), subscription }
    }

    /// Waits for the next event, and returns whether the member is now in the room. This is cancel
    /// safe.
    ///
    /// # Errors
    /// [`Kind::Refused`] if the node may not stay, or [`Kind::NodeEnded`] if it has left the room
    /// or has shut down. It is [unexpected](Failure::is_unexpected) unless the program has caused
    /// that.
    pub async fn next(&self) -> Result<(bool, RoomMember), Failure> {
        self.next_from(self.subscription_for_calls()).await
    }

    /// See [`meetpoint::Room::next_joined`]. This is cancel safe.
    ///
    /// # Errors
    /// As [`Room::next`].
    pub async fn next_joined(&self) -> Result<RoomMember, Failure> {
        let subscription = self.subscription_for_calls().ok_or_else(has_left)?;
        self.until_left(async { subscription.lock().await.next_joined().await }).await
    }

    /// Leaves the room, and ends the calls that wait.
    pub fn leave(&self) {
        self.left.cancel();
        *self.entered() = None;
    }

    /// Adds the reason for the node's shutdown to an error, unless the program has left the room.
    pub(crate) fn explain(&self, error: impl Into<Failure>) -> Failure {
        if self.left.is_cancelled() { error.into() } else { self.ending.explain(error.into()) }
    }

    fn subscription_for_calls(&self) -> Option<Subscription> {
        let mut entered = self.entered();
        let Entered { room, shared, is_in_loop, calls } = entered.as_mut()?;

        if *is_in_loop && calls.is_none() {
            *calls = Some(subscribe(room));
        }
        Some(Arc::clone(calls.as_ref().unwrap_or(shared)))
    }

    async fn next_from(&self, subscription: Option<Subscription>) -> Result<(bool, RoomMember), Failure> {
        let subscription = subscription.ok_or_else(has_left)?;

        loop {
            match self.until_left(async { subscription.lock().await.next().await }).await? {
                RoomEvent::Joined(member) => return Ok((true, member)),
                RoomEvent::Left(member) => return Ok((false, member)),
                _ => {}
            }
        }
    }

    async fn until_left<T>(&self, read: impl Future<Output = Result<T, RoomError>>) -> Result<T, Failure> {
        tokio::select! {
            biased;
            () = self.left.cancelled() => Err(has_left()),
            outcome = read => outcome.map_err(|error| self.explain(error)),
        }
    }

    fn entered(&self) -> MutexGuard<'_, Option<Entered>> {
        self.entered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One loop over the events of a [`Room`].
#[derive(Debug)]
pub struct RoomEvents {
    room: Arc<Room>,
    /// `None` if the node had left the room before the loop started.
    subscription: Option<Subscription>,
}

impl RoomEvents {
    /// Waits for the next event of this loop. This is cancel safe.
    ///
    /// # Errors
    /// As [`Room::next`].
    pub async fn next(&self) -> Result<(bool, RoomMember), Failure> {
        self.room.next_from(self.subscription.clone()).await
    }
}

impl Drop for RoomEvents {
    fn drop(&mut self) {
        if let Some(entered) = self.room.entered().as_mut()
            && let Some(subscription) = self.subscription.take()
            && Arc::ptr_eq(&subscription, &entered.shared)
        {
            entered.is_in_loop = false;
        }
    }
}

fn subscribe(room: &meetpoint::Room) -> Subscription {
    Arc::new(tokio::sync::Mutex::new(room.events()))
}

fn has_left() -> Failure {
    Failure::new(Kind::NodeEnded, "this node has left the room; enter the room again to get a new handle")
}
