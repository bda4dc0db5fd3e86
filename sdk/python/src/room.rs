//! Python bindings for rooms, which are named groups that notify their members when a node enters
//! or leaves.

use std::collections::BTreeMap;
use std::sync::Arc;

use meetpoint::RoomMember;
use meetpoint_bindings::{self as bindings, Kind};
use pyo3::prelude::*;

use crate::arrivals::{Arrivals, arrival};

/// The fields of `RoomMember` in Python.
type Fields = (String, String, Option<String>, Vec<String>, BTreeMap<String, String>);

fn fields(member: RoomMember) -> Fields {
    (member.id.to_string(), member.name, member.owner, member.tags, member.metadata)
}

/// A room that this node is in.
#[pyclass(frozen)]
pub(crate) struct Room(pub(crate) Arc<bindings::Room>);

#[pymethods]
impl Room {
    fn members(&self) -> Vec<Fields> {
        self.0.members().into_iter().map(fields).collect()
    }

    fn member(&self, id: &str) -> Option<Fields> {
        let id: meetpoint::NodeId = id.parse().ok()?;
        self.0.members().into_iter().find(|member| member.id == id).map(fields)
    }

    /// The room's events: whether a member is in the room now, and that member.
    fn events(&self) -> Arrivals {
        Arrivals::new(Arc::clone(&self.0), async |room| match room.next().await {
            Ok((joined, member)) => arrival((joined, fields(member))),
            Err(failure) if failure.kind == Kind::NodeEnded => Ok(None),
            Err(failure) => Err(failure),
        })
    }

    fn leave(&self) {
        self.0.leave();
    }
}
