//! Rooms: presence by a name.

mod roster;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use meetpoint_agent::RoomNews;
use meetpoint_proto::name::NameError;
use meetpoint_proto::wire::{Profile, ProfileError, Refusal};
use meetpoint_proto::{NodeId, NodeName};
use parking_lot::Mutex;
use thiserror::Error;
use tokio::sync::mpsc;

use super::command::Command;
use super::protocol::{Dialer, PeerRef};
use super::shared::Shared;
use roster::Roster;

/// Another node in a room.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RoomMember {
    /// The node's key.
    pub id: NodeId,
    /// The node's name.
    pub name: String,
    /// Its owner, as the server attests it.
    pub owner: Option<String>,
    /// Its tags, as the server attests them.
    pub tags: Vec<String>,
    /// Its own description, which nobody has checked.
    pub metadata: BTreeMap<String, String>,
}

impl From<&RoomMember> for PeerRef {
    fn from(member: &RoomMember) -> Self {
        member.id.into()
    }
}

/// A change of a room's members.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum RoomEvent {
    /// A node is in the room, or its description has changed.
    Joined(RoomMember),
    /// A node has left.
    Left(RoomMember),
}

/// Why a node is not in a room.
#[derive(Debug, Clone, Error)]
#[non_exhaustive]
pub enum RoomError {
    /// The room's name is invalid.
    #[error("invalid room name: {0}")]
    Name(NameError),
    /// The metadata exceeds its limits.
    #[error("{0}")]
    Metadata(ProfileError),
    /// Another handle of this node has the room.
    #[error("this node is already in the room; use the existing handle, or drop it first")]
    InUse,
    /// The node may not enter, or not stay.
    #[error("{}: {}", .0.code, .0.hint)]
    Refused(Refusal),
    /// This node has ended.
    #[error("this node has shut down; start a new one")]
    NodeEnded,
}

/// A room that this node is in, from [`Node::room`](crate::Node::room). Dropping it leaves the room, which closes connections that only a
/// `same-room` rule allows. It does not keep the node running.
///
/// Under rules the node stays until its connections to members have delivered their last data, but only for 1 s if it still holds one.
///
/// Without a server the members stay as they were. Afterwards the node enters again, and a member that is not back within 40 s has left.
#[derive(Debug)]
#[must_use = "dropping it leaves the room"]
pub struct Room {
    roster: Arc<Mutex<Roster>>,
    changes: mpsc::Receiver<()>,
    shared: Arc<Shared>,
}

impl Room {
    pub(crate) async fn enter(
        dialer: &Dialer,
        name: &str,
        metadata: BTreeMap<String, String>,
    ) -> Result<Self, RoomError> {
        name.parse::<NodeName>().map_err(RoomError::Name)?;
        let profile = Profile { metadata, ..Profile::default() };
        profile.check().map_err(RoomError::Metadata)?;
        let (changed, changes) = mpsc::channel(1);
        let mut room = Self { roster: Arc::default(), changes, shared: Arc::clone(&dialer.shared) };
        let writer =
            RoomWriter { name: name.to_owned(), roster: Arc::clone(&room.roster), changed, dropped_at: None };
        let command = Command::EnterRoom { writer, metadata: profile.metadata };
        dialer.commands.send(command).await.map_err(|_| RoomError::NodeEnded)?;
        room.wait(|roster| roster.is_entered.then_some(())).await?;
        Ok(room)
    }

    /// The other members at present, whichever events have been read.
    #[must_use]
    pub fn members(&self) -> Vec<RoomMember> {
        self.roster.lock().members.values().cloned().collect()
    }

    /// The next event: first the members that were there, then all changes in order. A reader that lags by 4,096 events gets only their
    /// net effect. Cancelling loses nothing.
    ///
    /// # Errors
    /// [`RoomError`] once this node is no longer in the room.
    pub async fn next(&mut self) -> Result<RoomEvent, RoomError> {
        self.wait(|roster| roster.pop().map(|(event, _)| event)).await
    }

    /// Reads events until one names a new member that is still there. Cancelling loses no such member.
    ///
    /// # Errors
    /// As [`Room::next`].
    pub async fn next_joined(&mut self) -> Result<RoomMember, RoomError> {
        self.wait(Roster::pop_joined).await
    }

    async fn wait<T>(&mut self, take: fn(&mut Roster) -> Option<T>) -> Result<T, RoomError> {
        loop {
            let found = take(&mut self.roster.lock());
            if let Some(found) = found {
                return Ok(found);
            }
            if self.changes.recv().await.is_none() {
                return Err(self.roster.lock().error.clone().unwrap_or(RoomError::NodeEnded));
            }
        }
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        self.changes.close();
        self.shared.room_dropped.notify_one();
    }
}

/// The driver's end of a [`Room`], which ends when this is dropped.
#[derive(Debug)]
pub(crate) struct RoomWriter {
    pub(crate) name: String,
    roster: Arc<Mutex<Roster>>,
    changed: mpsc::Sender<()>,
    pub(crate) dropped_at: Option<Instant>,
}

impl RoomWriter {
    pub(crate) fn is_abandoned(&self) -> bool {
        self.changed.is_closed()
    }

    pub(crate) fn has_member(&self, id: &NodeId) -> bool {
        self.roster.lock().members.contains_key(id)
    }

    pub(crate) fn write(&self, news: RoomNews) {
        self.roster.lock().apply(news);
        // A full channel wakes the reader as well.
        let _ = self.changed.try_send(());
    }

    pub(crate) fn fail(self, error: RoomError) {
        self.roster.lock().error = Some(error);
    }
}

impl Drop for RoomWriter {
    fn drop(&mut self) {
        self.roster.lock().members.clear();
    }
}
