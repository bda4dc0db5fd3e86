//! The C API for the members of a room and the peers of a node.

use std::collections::BTreeMap;
use std::ffi::{CString, c_char, c_int};

use sdk::{Peer, RoomMember};

use crate::call::{enter, free};
use crate::error::{Status, c_text};
use crate::ffi::{Out, Text, given, handle, text_or_null};
use crate::node::Node;
use crate::pollable::Pollable;

/// `meetpoint_member`
#[derive(Default)]
pub(crate) struct Member {
    id: CString,
    name: CString,
    owner: Option<CString>,
    tags: Vec<CString>,
    metadata: BTreeMap<String, CString>,
    order: u64,
    has_returned: bool,
    may_return: bool,
}

impl Member {
    pub(crate) fn new(member: RoomMember) -> Self {
        Self {
            order: member.order,
            has_returned: member.has_returned(),
            may_return: member.may_return(),
            id: c_text(member.id.to_string()),
            name: c_text(member.name),
            owner: member.owner.map(c_text),
            tags: member.tags.into_iter().map(c_text).collect(),
            metadata: member.metadata.into_iter().map(|(key, value)| (key, c_text(value))).collect(),
        }
    }

    pub(crate) fn of_peer(peer: Peer) -> Self {
        Self { id: c_text(peer.id.to_string()), name: c_text(peer.name), ..Self::default() }
    }
}

/// `meetpoint_members`
pub(crate) struct Members(pub(crate) Vec<Member>);

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_peers(node: Option<&Pollable<Node>>, peers: Out<'_, *mut Members>) -> Status {
    enter(|| {
        let online = given(node, "node")?.endpoint.node.peers();
        given(peers, "peers")?.write(handle(Members(online.into_iter().map(Member::of_peer).collect())));
        Ok(())
    })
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
extern "C" fn meetpoint_member_order(member: Option<&Member>) -> u64 {
    member.map_or(0, |member| member.order)
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_member_has_returned(member: Option<&Member>) -> c_int {
    member.is_some_and(|member| member.has_returned).into()
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_member_may_return(member: Option<&Member>) -> c_int {
    member.is_some_and(|member| member.may_return).into()
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_member_free(member: Option<Box<Member>>) {
    free(member);
}
