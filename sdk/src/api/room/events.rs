//! One reader's view of the events of a room.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::mpsc;

#[cfg(doc)]
use super::Room;
use super::roster::{EventQueue, Roster};
use super::{RoomError, RoomEvent, RoomMember};

/// An independent subscription to the events of a room, created by [`Room::events`].
#[derive(Debug)]
pub struct RoomEvents {
    pub(super) roster: Arc<Mutex<Roster>>,
    pub(super) changes: mpsc::Receiver<()>,
    queue: Arc<Mutex<EventQueue>>,
}

impl RoomEvents {
    /// Waits for the next event. This is cancel safe.
    ///
    /// # Errors
    ///
    /// Fails in the same way as [`Room::next`].
    pub async fn next(&mut self) -> Result<RoomEvent, RoomError> {
        self.wait(|_, queue| queue.pop().map(|(event, _)| event)).await
    }

    /// Waits for a member that this subscription has not reported yet. This is cancel safe.
    ///
    /// # Errors
    ///
    /// Fails in the same way as [`Room::next_joined`].
    pub async fn next_joined(&mut self) -> Result<RoomMember, RoomError> {
        self.wait(|roster, queue| queue.pop_joined(&roster.members)).await
    }

    /// Subscribes to a roster. The returned sender closes when the subscription is dropped.
    pub(super) fn new(roster: Arc<Mutex<Roster>>) -> (Self, mpsc::Sender<()>) {
        let (changed, changes) = mpsc::channel(1);
        let queue = roster.lock().subscribe(changed.clone());
        (Self { roster, changes, queue }, changed)
    }

    pub(super) async fn wait<T>(
        &mut self,
        take: fn(&Roster, &mut EventQueue) -> Option<T>,
    ) -> Result<T, RoomError> {
        loop {
            let found = take(&self.roster.lock(), &mut self.queue.lock());
            if let Some(found) = found {
                return Ok(found);
            }
            if self.changes.recv().await.is_none() {
                return Err(self.roster.lock().error.clone().unwrap_or(RoomError::NodeEnded));
            }
        }
    }
}
