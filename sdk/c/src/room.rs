//! The C API for rooms, which are named groups in which nodes can discover each other.

use std::ffi::c_int;
use std::sync::Arc;

use meetpoint_bindings::{Failure, RoomEvents};
use sdk::RoomMember;

use crate::attempt::{Attempt, Outcome, hand_out, within};
use crate::call::{enter, free};
use crate::error::Status;
use crate::ffi::{Out, Pairs, Text, given, handle};
use crate::member::{Member, Members};
use crate::node::{KeepAlive, Node, WeakKeepAlive};
use crate::pollable::{Pending, Pollable};

/// `meetpoint_room`
pub(crate) struct Room {
    pub(crate) room: Arc<meetpoint_bindings::Room>,
    pub(crate) leave_on_drop: Arc<LeaveOnDrop>,
    pub(crate) keep_alive: WeakKeepAlive,
    reading: Pending<(bool, RoomMember)>,
}

impl Room {
    fn new(room: sdk::Room, keep_alive: &KeepAlive) -> Self {
        let room = Arc::new(meetpoint_bindings::Room::new(room, keep_alive.endpoint.ending.clone()));
        let leave_on_drop = Arc::new(LeaveOnDrop(Arc::clone(&room)));
        Self { room, leave_on_drop, keep_alive: WeakKeepAlive::new(keep_alive), reading: Pending::default() }
    }

    /// Returns a subscription that starts with the current members.
    pub(crate) fn subscribe(&self) -> RoomEvents {
        // A loop that is alone would take over the position of `meetpoint_room_next`.
        let _other_loop = self.room.events();
        self.room.events()
    }
}

/// Leaves a room once its handle and all of its channels have been freed.
pub(crate) struct LeaveOnDrop(Arc<meetpoint_bindings::Room>);

impl Drop for LeaveOnDrop {
    fn drop(&mut self) {
        // Subscriptions and canceled tasks may still refer to the room.
        self.0.leave();
    }
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_room(
    node: Option<&Pollable<Node>>,
    name: Text<'_>,
    metadata: Pairs<'_>,
    room: Out<'_, *mut Pollable<Room>>,
) -> Status {
    enter(|| {
        given(room, "room")?.write(begin_room(node, &name, &metadata)?.finish()?.room);
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_begin_room(
    node: Option<&Pollable<Node>>,
    name: Text<'_>,
    metadata: Pairs<'_>,
    attempt: Out<'_, *mut Attempt>,
) -> Status {
    hand_out(attempt, || begin_room(node, &name, &metadata))
}

fn begin_room(
    node: Option<&Pollable<Node>>,
    name: &Text<'_>,
    metadata: &Pairs<'_>,
) -> Result<Attempt, Failure> {
    let node = given(node, "node")?;
    let name = name.read("name")?.to_owned();
    let metadata = if metadata.is_null() { Vec::new() } else { metadata.read()? };
    let keep_alive = node.keep_alive.clone();
    let node = Arc::clone(&node.endpoint.node);

    let work = move |limit| async move {
        Ok(within(limit, node.room_with(&name, metadata.into_iter().collect())).await??)
    };
    Ok(Attempt::begin(keep_alive.downgrade(), work, move |room| Outcome {
        room: handle(Pollable::new(Room::new(room, &keep_alive), keep_alive.downgrade())),
        ..Outcome::default()
    }))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_room_next(
    room: Option<&Pollable<Room>>,
    joined: Out<'_, c_int>,
    member: Out<'_, *mut Member>,
) -> Status {
    enter(|| {
        let to_joined = given(joined, "joined")?;
        let to_member = given(member, "member")?;
        let room = given(room, "room")?;
        let shared = Arc::clone(&room.room);

        let (joined, member) = room.run(&room.reading, async move { shared.next().await })?;
        to_joined.write(c_int::from(joined));
        to_member.write(handle(Member::new(member)));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_room_next_joined(
    room: Option<&Pollable<Room>>,
    member: Out<'_, *mut Member>,
) -> Status {
    enter(|| {
        let out = given(member, "member")?;
        let room = given(room, "room")?;

        // The first result may be a departure that `meetpoint_room_next` was waiting for.
        loop {
            let shared = Arc::clone(&room.room);
            let next = async move { Ok((true, shared.next_joined().await?)) };

            if let (true, member) = room.run(&room.reading, next)? {
                out.write(handle(Member::new(member)));
                return Ok(());
            }
        }
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_room_members(
    room: Option<&Pollable<Room>>,
    members: Out<'_, *mut Members>,
) -> Status {
    enter(|| {
        let out = given(members, "members")?;
        out.write(handle(Members(
            given(room, "room")?.room.members().into_iter().map(Member::new).collect(),
        )));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_room_is_complete(room: Option<&Pollable<Room>>) -> c_int {
    room.is_some_and(|room| room.room.is_complete()).into()
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_room_order(room: Option<&Pollable<Room>>) -> u64 {
    room.map_or(0, |room| room.room.order())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_room_leave(room: Option<&Pollable<Room>>) -> Status {
    enter(|| {
        given(room, "room")?.room.leave();
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_room_free(room: Option<Box<Pollable<Room>>>) {
    free(room);
}
