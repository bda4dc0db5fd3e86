//! Manages rooms. A room is a named group of nodes, and everyone in it is notified when a node
//! enters or leaves.
//!
//! Rooms are kept only in memory, so a node re-enters its rooms at the start of each session.
//!
//! The submodules handle related tasks:
//!
//! * `bans` removes members from rooms and keeps them out.
//! * `stays` continues a node's stay after it has reconnected.

mod bans;
mod stays;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Instant;

use meetpoint_proto::access::check_room_name;
use meetpoint_proto::name::MAX_NAME_LEN;
use meetpoint_proto::wire::{
    MAX_ROOM_MEMBERS, MAX_ROOMS_PER_NODE, Profile, Refusal, RoomMember, RoomStay, RoomUpdate, ServerMessage,
    encode,
};
use meetpoint_proto::{ClusterName, Code, NodeId};

use crate::api::{ConnId, Departure, Event, Output, RoomChange};
use crate::state::RoomEntry;
use crate::{Broker, millis};

/// A page of members ends after this size, because a connection's buffers do not shrink. One
/// member has at most 14 KiB.
const PAGE_BYTES: usize = 16 << 10;

impl Broker {
    /// Returns the name and member count of each room that sorts after `after`.
    pub fn rooms(&self, cluster: &ClusterName, after: &str) -> impl Iterator<Item = (&str, usize)> {
        let range = (Bound::Excluded(after), Bound::Unbounded);
        let rooms = self.clusters.get(cluster).map(|cluster| cluster.access.rooms.range::<str, _>(range));
        rooms.into_iter().flatten().map(|(name, members)| (name.as_str(), members.len()))
    }

    /// Returns the members of a room.
    pub fn room_members(&self, cluster: &ClusterName, room: &str) -> impl Iterator<Item = &RoomMember> {
        let members = self.clusters.get(cluster).and_then(|cluster| cluster.access.rooms.get(room));
        members.into_iter().flat_map(BTreeMap::values).map(|entry| &entry.member)
    }

    /// Returns the rooms that a node is in.
    #[must_use]
    pub fn rooms_of(&self, cluster: &ClusterName, node: &NodeId) -> Vec<String> {
        let authorization = self.clusters.get(cluster).and_then(|cluster| self.authorization(cluster, node));
        authorization.into_iter().flat_map(|authorization| &authorization.rooms).cloned().collect()
    }

    /// Returns the other nodes in a node's rooms.
    #[must_use]
    pub fn room_mates(&self, cluster: &ClusterName, node: &NodeId) -> BTreeSet<NodeId> {
        self.rooms_of(cluster, node)
            .iter()
            .filter_map(|room| self.clusters.get(cluster)?.access.rooms.get(room))
            .flat_map(BTreeMap::keys)
            .filter_map(|conn| Some(self.presence(*conn)?.node))
            .filter(|mate| mate != node)
            .collect()
    }

    /// Handles a member's request to enter a room.
    pub(crate) fn handle_enter_room(
        &mut self,
        now: Instant,
        conn: ConnId,
        room: &str,
        metadata: BTreeMap<String, String>,
        stay: Option<RoomStay>,
    ) {
        let profile = Profile { metadata, ..Profile::default() };
        let checked = self.check_entry(now, conn, room, &profile, stay);
        self.note_entry(now, conn, stay.is_some(), checked.as_ref().err());

        if let Err(refusal) = checked {
            // The response to the longest request has to fit in a frame too.
            let shown: String = room.chars().take(16 * MAX_NAME_LEN).collect();
            self.send_update(now, conn, frame(&shown, RoomUpdate::Refused(refusal)));
            if self.end_room_membership(now, conn, room, Departure::Denied) {
                self.rooms_changed(now, conn, true);
            }
            return;
        }

        let order = self.order_of_entry(now, conn, room, stay);
        self.write_room_entry(now, conn, room, order, profile.metadata);
        let members = self.cluster_of(conn).and_then(|cluster| cluster.access.rooms.get(room));
        let others = members.into_iter().flatten().filter(|(other, _)| **other != conn);
        let pages = pages(room, others.map(|(_, entry)| entry.json.as_str()));
        for page in pages {
            self.send_update(now, conn, page);
        }

        self.send_receipt(now, conn, room, stay.is_some());
        self.rooms_changed(now, conn, false);
    }

    fn check_entry(
        &mut self,
        now: Instant,
        conn: ConnId,
        room: &str,
        profile: &Profile,
        stay: Option<RoomStay>,
    ) -> Result<(), Refusal> {
        let now_unix_s = self.unix_ms(now) / 1000;
        let member = self.with_cluster_mut(conn).filter(|(_, cluster)| cluster.config.home.is_none());
        let (presence, cluster) = member.ok_or_else(|| Refusal::new(Code::NotHome))?;

        check_room_name(room)
            .map_err(|error| Refusal { hint: error.to_string(), ..Refusal::new(Code::BadName) })?;
        profile.check().map_err(|error| Refusal::new(Code::BadMessage).detail(error))?;
        if let Some(stay) = stay {
            cluster.check_stay(now_unix_s, room, presence, &stay)?;
        }

        let authorization = &presence.access.authorization;
        if !authorization.may_enter(cluster.access.rules.as_deref(), room) {
            return Err(forbidden(room));
        }
        // This check comes second so that strangers cannot read the moderator's reason.
        cluster.access.check_bans(now_unix_s, room, presence.node, authorization)?;

        let is_new = !authorization.rooms.contains(room);
        if is_new && authorization.rooms.len() >= MAX_ROOMS_PER_NODE {
            return Err(Refusal::new(Code::TooManyRooms));
        }
        if is_new && cluster.access.rooms.get(room).is_some_and(|members| members.len() >= MAX_ROOM_MEMBERS) {
            return Err(Refusal::new(Code::RoomFull));
        }

        presence.access.entries.take(now).map_err(|next| {
            Refusal::new(Code::RateLimited)
                .detail("the node is entering rooms too frequently")
                .retry_after_ms(millis(next - now))
        })
    }

    /// Writes a member's entry in a room, and notifies the other members if it has changed.
    fn write_room_entry(
        &mut self,
        now: Instant,
        conn: ConnId,
        room: &str,
        order: u64,
        metadata: BTreeMap<String, String>,
    ) {
        let Some((presence, cluster)) = self.with_cluster_mut(conn) else { return };
        let authorization = &mut presence.access.authorization;
        authorization.former_rooms.remove(room);
        let has_entered = authorization.rooms.insert(room.to_owned());
        let member = RoomMember {
            id: presence.node,
            name: presence.name.to_string(),
            attributes: authorization.subject.attributes().clone(),
            metadata,
            pass: authorization.pass_for_peers(),
            order,
        };

        let json = encode(&member);
        let members = cluster.access.rooms.entry(room.to_owned()).or_default();
        let has_changed = members.remove(&conn).is_none_or(|entry| entry.json != json);
        let others = members.keys().copied().collect();
        members.insert(conn, RoomEntry { member: member.clone(), json });

        if has_entered {
            let event = event(&presence.cluster, room, &member, None, members.len());
            self.outputs.push_back(event);
        }
        if has_changed {
            self.notify_room(now, others, &frame(room, RoomUpdate::Joined(vec![member])));
        }
    }

    /// Updates a member's entries in all of its rooms after its attributes have changed.
    pub(crate) fn update_room_entries(&mut self, now: Instant, conn: ConnId) {
        let Some((presence, cluster)) = self.with_cluster(conn) else { return };
        let entry =
            |room: &String| Some((room.clone(), cluster.access.rooms.get(room)?.get(&conn)?.member.clone()));
        let entries: Vec<_> = presence.access.authorization.rooms.iter().filter_map(entry).collect();

        for (room, member) in entries {
            self.write_room_entry(now, conn, &room, member.order, member.metadata);
        }
    }

    /// Handles a member's request to leave a room, and confirms it.
    pub(crate) fn handle_leave_room(&mut self, now: Instant, conn: ConnId, room: &str) {
        if check_room_name(room).is_err() {
            return;
        }

        if self.end_room_membership(now, conn, room, Departure::Left) {
            self.rooms_changed(now, conn, true);
        }
        self.send_update(now, conn, frame(room, RoomUpdate::Exited));
    }

    /// Removes a member from the rooms that it may no longer be in. Returns whether there were any,
    /// in which case the caller must review its permits.
    pub(crate) fn leave_forbidden_rooms(&mut self, now: Instant, conn: ConnId) -> bool {
        let Some((presence, cluster)) = self.with_cluster(conn) else { return false };
        let authorization = &presence.access.authorization;
        let rules = cluster.access.rules.as_deref();
        let rooms: Vec<String> = authorization
            .rooms
            .iter()
            .filter(|room| !authorization.may_enter(rules, room))
            .cloned()
            .collect();

        for room in &rooms {
            self.end_room_membership(now, conn, room, Departure::Denied);
            self.send_update(now, conn, frame(room, RoomUpdate::Refused(forbidden(room))));
        }

        !rooms.is_empty()
    }

    /// Removes a room from a member's current or former rooms, and deletes its entry there. Returns
    /// whether it had the room, in which case the caller must review its permits.
    fn end_room_membership(&mut self, now: Instant, conn: ConnId, room: &str, departure: Departure) -> bool {
        let Some(presence) = self.presence_mut(conn) else { return false };
        if !presence.access.authorization.rooms.remove(room) {
            return presence.access.authorization.former_rooms.remove(room);
        }
        let name = presence.cluster.clone();
        // A node that has lost its permission may continue with a new pass.
        self.delete_room_entry(now, &name, room, conn, departure, departure != Departure::Denied);
        true
    }

    /// Deletes a connection's entry from a room's table and notifies the remaining members. The
    /// node's own list of rooms is not changed, so this also works after its session has ended.
    pub(crate) fn delete_room_entry(
        &mut self,
        now: Instant,
        name: &ClusterName,
        room: &str,
        conn: ConnId,
        departure: Departure,
        is_final: bool,
    ) {
        let Some(cluster) = self.clusters.get_mut(name) else { return };
        let Some(members) = cluster.access.rooms.get_mut(room) else { return };
        let Some(RoomEntry { member, .. }) = members.remove(&conn) else { return };

        cluster.access.room_returns.partial_lists.remove(&(conn, room.to_owned()));
        self.outputs.push_back(event(name, room, &member, Some(departure), members.len()));
        if departure == Departure::Disconnected {
            cluster.access.room_returns.note_disconnect(now, room, member.id);
        }

        if members.is_empty() {
            cluster.access.rooms.remove(room);
        } else if departure != Departure::Closed {
            // Reporting each departure from a closing room would take a message for every pair.
            let others = members.keys().copied().collect();
            self.notify_room(now, others, &left_frame(room, member.id, is_final));
        }
    }

    fn notify_room(&mut self, now: Instant, members: Vec<ConnId>, frame: &Arc<str>) {
        for conn in members {
            self.send_update(now, conn, Arc::clone(frame));
        }
    }

    fn rooms_changed(&mut self, now: Instant, conn: ConnId, has_left: bool) {
        let Some(presence) = self.presence(conn).filter(|_| self.has_rules(conn)) else { return };
        let name = presence.cluster.clone();
        let node = presence.node;

        self.review_permits_of(now, &name, node, has_left);
        self.retry_own_requests(now, conn);
        self.retry_waiting_for(now, conn);
    }
}

fn event(
    cluster: &ClusterName,
    room: &str,
    member: &RoomMember,
    departure: Option<Departure>,
    member_count: usize,
) -> Output {
    let owner = member.attributes.owner.clone();
    let change = RoomChange { room: room.to_owned(), node: member.id, owner, departure, member_count };
    Output::Event(Event::Room { cluster: cluster.clone(), change })
}

fn forbidden(room: &str) -> Refusal {
    Refusal::new(Code::AccessDenied)
        .detail(format!("room:{room} is not allowed by the access rules or the node's pass"))
}

fn frame(room: &str, update: RoomUpdate) -> Arc<str> {
    encode(&ServerMessage::Room { room: room.to_owned(), update, receipt: None, is_final: false }).into()
}

fn left_frame(room: &str, member: NodeId, is_final: bool) -> Arc<str> {
    let update = RoomUpdate::Left(member);
    encode(&ServerMessage::Room { room: room.to_owned(), update, receipt: None, is_final }).into()
}

/// Puts encoded members into frames.
fn pages<'a>(room: &str, members: impl Iterator<Item = &'a str>) -> Vec<Arc<str>> {
    let mut lists: Vec<String> = Vec::new();
    for member in members {
        match lists.last_mut().filter(|list| list.len() < PAGE_BYTES) {
            Some(list) => list.extend([",", member]),
            None => lists.push(member.to_owned()),
        }
    }

    // The list comes after the room's name, which may also contain brackets.
    let empty = frame(room, RoomUpdate::Joined(Vec::new()));
    let (head, tail) = empty.rsplit_once("[]").unwrap_or_default();
    lists.iter().map(|list| format!("{head}[{list}]{tail}").into()).collect()
}
