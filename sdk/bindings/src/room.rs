//! A room handle that can be shared between threads or tasks.
//!
//! One caller can list the members or leave the room while another is waiting for events.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use meetpoint::{RoomError, RoomEvent, RoomMember};
use tokio_util::sync::CancellationToken;

use crate::failure::{Failure, Kind};

/// A room that this node is in. Dropping it leaves the room.
#[derive(Debug)]
pub struct Room {
    entered: Mutex<Option<meetpoint::Room>>,
    /// Serialises the readers, because the room wakes only the last one.
    turn: tokio::sync::Mutex<()>,
    left: CancellationToken,
}

impl Room {
    /// Wraps a room of the SDK.
    #[must_use]
    pub fn new(room: meetpoint::Room) -> Self {
        Self {
            entered: Mutex::new(Some(room)),
            turn: tokio::sync::Mutex::new(()),
            left: CancellationToken::new(),
        }
    }

    /// The other members at present.
    #[must_use]
    pub fn members(&self) -> Vec<RoomMember> {
        self.entered().as_ref().map(meetpoint::Room::members).unwrap_or_default()
    }

    /// The next event: whether a member is in the room now, and that member. Cancelling loses nothing.
    ///
    /// # Errors
    /// [`Kind::Refused`] if the node may not stay, [`Kind::NodeEnded`] if it has left the room or has ended.
    pub async fn next(&self) -> Result<(bool, RoomMember), Failure> {
        loop {
            match self.read(|room, cx| pin!(room.next()).poll(cx)).await? {
                RoomEvent::Joined(member) => return Ok((true, member)),
                RoomEvent::Left(member) => return Ok((false, member)),
                _ => {}
            }
        }
    }

    /// See [`meetpoint::Room::next_joined`]. Cancelling loses no member.
    ///
    /// # Errors
    /// As [`Room::next`].
    pub async fn next_joined(&self) -> Result<RoomMember, Failure> {
        self.read(|room, cx| pin!(room.next_joined()).poll(cx)).await
    }

    /// Leaves the room, and ends the calls that wait.
    pub fn leave(&self) {
        *self.entered() = None;
        self.left.cancel();
    }

    /// Locks the room only for each poll. The room's channel keeps the waker when the polled future is dropped.
    async fn read<T>(
        &self,
        poll: impl Fn(&mut meetpoint::Room, &mut Context<'_>) -> Poll<Result<T, RoomError>>,
    ) -> Result<T, Failure> {
        let _turn = self.turn.lock().await;
        let next = poll_fn(|cx| self.entered().as_mut().map_or(Poll::Pending, |room| poll(room, cx)));
        match self.left.run_until_cancelled(next).await {
            Some(outcome) => Ok(outcome?),
            None => Err(Failure::new(
                Kind::NodeEnded,
                "this node has left the room; enter the room \
                again to get a new handle",
            )),
        }
    }

    fn entered(&self) -> MutexGuard<'_, Option<meetpoint::Room>> {
        self.entered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
