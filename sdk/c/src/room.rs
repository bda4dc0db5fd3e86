//! The C API for rooms, which are named groups in which nodes can discover each other.

use std::collections::BTreeMap;
use std::ffi::{CString, c_char, c_int};

use meetpoint_bindings::Room;
use sdk::RoomMember;

use crate::error::{Status, c_text};
use crate::ffi::{Out, Pairs, Text, enter, free, given, handle, text_or_null};
use crate::node::Node;
use crate::wait::wait;

/// `meetpoint_member`
struct Member {
    id: CString,
    name: CString,
    owner: Option<CString>,
    tags: Vec<CString>,
    metadata: BTreeMap<String, CString>,
}

impl Member {
    fn new(member: RoomMember) -> Self {
        Self {
            id: c_text(member.id.to_string()),
            name: c_text(member.name),
            owner: member.owner.map(c_text),
            tags: member.tags.into_iter().map(c_text).collect(),
            metadata: member.metadata.into_iter().map(|(key, value)| (key, c_text(value))).collect(),
        }
    }
}

/// `meetpoint_members`
struct Members(Vec<Member>);

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_room(
    node: Option<&Node>,
    name: Text<'_>,
    metadata: Pairs<'_>,
    room: Out<'_, *mut Room>,
) -> Status {
    enter(|| {
        let node = &given(node, "node")?.endpoint.node;
        let out = given(room, "room")?;
        let pairs = if metadata.is_null() { Vec::new() } else { metadata.read()? };
        let metadata = pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        out.write(handle(Room::new(wait(node.room_with(name.read("name")?, metadata))?)));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_room_next(
    room: Option<&Room>,
    joined: Out<'_, c_int>,
    member: Out<'_, *mut Member>,
) -> Status {
    enter(|| {
        let to_joined = given(joined, "joined")?;
        let to_member = given(member, "member")?;
        let (joined, member) = wait(given(room, "room")?.next())?;
        to_joined.write(c_int::from(joined));
        to_member.write(handle(Member::new(member)));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_room_next_joined(room: Option<&Room>, member: Out<'_, *mut Member>) -> Status {
    enter(|| {
        let out = given(member, "member")?;
        out.write(handle(Member::new(wait(given(room, "room")?.next_joined())?)));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_room_members(room: Option<&Room>, members: Out<'_, *mut Members>) -> Status {
    enter(|| {
        let out = given(members, "members")?;
        out.write(handle(Members(given(room, "room")?.members().into_iter().map(Member::new).collect())));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_room_leave(room: Option<&Room>) -> Status {
    enter(|| given(room, "room").map(Room::leave))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_room_free(room: Option<Box<Room>>) {
    free(room);
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_members_get(members: Option<&Members>, index: usize) -> Option<&Member> {
    members?.0.get(index)
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_members_free(members: Option<Box<Members>>) {
    free(members);
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_member_id(member: Option<&Member>) -> *const c_char {
    text_or_null(member.map(|member| &member.id))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_member_name(member: Option<&Member>) -> *const c_char {
    text_or_null(member.map(|member| &member.name))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_member_owner(member: Option<&Member>) -> *const c_char {
    text_or_null(member.and_then(|member| member.owner.as_ref()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_member_tag(member: Option<&Member>, index: usize) -> *const c_char {
    text_or_null(member.and_then(|member| member.tags.get(index)))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_member_metadata(member: Option<&Member>, key: Text<'_>) -> *const c_char {
    text_or_null(member.and_then(|member| member.metadata.get(key.read("key").ok()?)))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_member_free(member: Option<Box<Member>>) {
    free(member);
}
