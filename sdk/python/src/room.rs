//! Python bindings for rooms, which are named groups that notify their members when a node enters
//! or leaves.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use meetpoint::{Node, RoomMember};
use meetpoint_bindings::{self as bindings, Failure, Kind};
use pyo3::prelude::*;

use crate::arrivals::Arrivals;
use crate::channel::Channel;
use crate::futures::{exception, make};
use crate::operation::Operation;

/// The fields of `RoomMember` in Python.
type Fields = (String, String, Option<String>, Vec<String>, BTreeMap<String, String>, u64);

/// The fields of `RoomEvent` in Python.
type EventFields = (bool, Fields, bool, bool);

pub(crate) fn fields(member: RoomMember) -> Fields {
    (member.id.to_string(), member.name, member.owner, member.tags, member.metadata, member.order)
}

/// Converts an event. Leaving the room is the regular end of the events.
fn event(next: Result<(bool, RoomMember), Failure>) -> Result<Option<EventFields>, Failure> {
    match next {
        Ok((joined, member)) => {
            let has_returned = member.has_returned();
            let may_return = member.may_return();
            Ok(Some((joined, fields(member), has_returned, may_return)))
        }
        Err(failure) if failure.kind == Kind::NodeEnded && !failure.is_unexpected => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// A room that this node is in.
#[pyclass(frozen)]
pub(crate) struct Room {
    pub(crate) room: Arc<bindings::Room>,
    pub(crate) node: Weak<Node>,
}

#[pymethods]
impl Room {
    fn members(&self) -> Vec<Fields> {
        self.room.members().into_iter().map(fields).collect()
    }

    fn is_complete(&self) -> bool {
        self.room.is_complete()
    }

    fn order(&self) -> u64 {
        self.room.order()
    }

    /// Starts a loop over the events, which lasts until Python drops the result.
    fn events(&self) -> Arrivals {
        Arrivals::new(Arc::new(self.room.events()), async |events| Ok(event(events.next().await)?.map(make)))
    }

    fn next(&self) -> Operation {
        let room = Arc::clone(&self.room);
        Operation::new(async move { event(room.next().await) })
    }

    fn next_joined(&self) -> Operation {
        let room = Arc::clone(&self.room);
        Operation::new(async move { room.next_joined().await.map(fields) })
    }

    fn channel(&self, py: Python<'_>, name: &str, is_reliable: bool) -> PyResult<Channel> {
        let channel = self.room.channel(name, is_reliable).map_err(|failure| exception(py, failure))?;
        Ok(Channel::new(channel, self.node.upgrade()))
    }

    fn leave(&self) {
        self.room.leave();
    }
}
