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
type Fields = (String, String, Option<String>, Vec<String>, BTreeMap<String, String>);

pub(crate) fn fields(member: RoomMember) -> Fields {
    (member.id.to_string(), member.name, member.owner, member.tags, member.metadata)
}

/// Converts an event. Leaving the room is the regular end of the events.
fn event(next: Result<(bool, RoomMember), Failure>) -> Result<Option<(bool, Fields)>, Failure> {
    match next {
        Ok((joined, member)) => Ok(Some((joined, fields(member)))),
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
