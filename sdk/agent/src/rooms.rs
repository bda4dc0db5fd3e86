//! Tracks the rooms (named groups of nodes) that this node has entered, and their members.
//!
//! The server forgets a node's rooms when its session closes, so the node re-enters them each time
//! it joins. This is transparent to the application, which only sees the membership changes that
//! occurred while the node was disconnected.

use std::collections::BTreeMap;

use meetpoint_proto::wire::{
    ClientMessage, MAX_ROOM_MEMBERS, MAX_ROOMS_PER_NODE, ROOM_RETURN_TIMEOUT, Refusal, RoomMember,
    RoomReceipt, RoomStay, RoomUpdate,
};
use meetpoint_proto::{Code, NodeId, NodeName, SortedMap, SortedSet};
use web_time::{Duration, Instant};

use crate::api::{Event, Output, RoomNews};
use crate::env::Env;

/// A full room, and as many members that may not come back.
const MAX_MEMBERS: usize = 2 * MAX_ROOM_MEMBERS;
/// How long to wait for members that the server has already reported to others as having left. They
/// may have been cut off together with this node, and then return at about the same time.
const SHARED_OUTAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// Bounds on a delay that the server orders.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(100);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    NoServer,
    Entering,
    Deferred(Instant),
    AwaitsPass,
    /// With the time at which missing members count as gone.
    Inside(Option<Instant>),
}

struct Room {
    name: String,
    metadata: BTreeMap<String, String>,
    state: State,
    /// `None` until the node has entered the room for the first time.
    stay: Option<RoomStay>,
    /// The values of the most recent [`RoomNews::Listed`].
    listed: (u64, bool),
    /// A pass was fetched because the server refused this room.
    has_fresh_pass: bool,
    members: SortedMap<NodeId, RoomMember>,
    /// When the pass of each verified member expires.
    expiries: SortedMap<NodeId, u64>,
    /// The members that the server has not named since the node entered again.
    missing: SortedSet<NodeId>,
}

impl Room {
    fn tell(&self, env: &mut Env, news: RoomNews) {
        env.push(Output::Room { room: self.name.clone(), news });
    }

    fn enter(&mut self, env: &mut Env) {
        self.state = State::Entering;
        self.missing = self.members.keys().copied().collect();
        env.send(ClientMessage::EnterRoom {
            room: self.name.clone(),
            metadata: self.metadata.clone(),
            stay: self.stay,
        });
    }

    fn entered(&mut self, env: &mut Env, now: Instant, receipt: Option<&RoomReceipt>) {
        let awaited = receipt.and_then(|receipt| receipt.awaited.as_ref());
        if let Some(awaited) = awaited {
            let gone: Vec<_> = self.missing.iter().copied().filter(|id| !awaited.contains(id)).collect();
            for id in gone {
                self.missing.remove(&id);
                self.remove(env, id);
            }
        }

        let limit = if awaited.is_some() { SHARED_OUTAGE_TIMEOUT } else { ROOM_RETURN_TIMEOUT };
        let wait = receipt.map_or(Duration::MAX, |receipt| Duration::from_millis(receipt.wait_ms));
        self.state = State::Inside((!self.missing.is_empty()).then(|| now + wait.min(limit)));
        self.has_fresh_pass = false;

        let order = receipt.map_or(0, |receipt| receipt.order);
        self.set_listed(env, order, receipt.is_none_or(|receipt| !receipt.is_partial));
        if self.stay.is_none() {
            self.tell(env, RoomNews::Entered);
        }
        self.stay = Some(receipt.map_or(self.stay.unwrap_or_default(), |receipt| receipt.stay));
    }

    fn set_listed(&mut self, env: &mut Env, order: u64, is_complete: bool) {
        if std::mem::replace(&mut self.listed, (order, is_complete)) != self.listed {
            self.tell(env, RoomNews::Listed { order, is_complete });
        }
    }

    /// Whether a moderator ended this stay. Only the application may decide to enter again.
    fn is_removed(&self, code: Code) -> bool {
        self.stay.is_some() && matches!(code, Code::RemovedFromRoom | Code::RoomClosed)
    }

    fn needs_new_pass(&self, code: Code) -> bool {
        let may_help = matches!(code, Code::AccessDenied | Code::RemovedFromRoom | Code::RoomClosed);
        may_help && !self.has_fresh_pass && !self.is_removed(code)
    }

    fn add(&mut self, env: &mut Env, now: Instant, mut member: RoomMember) {
        let fits = self.members.len() < MAX_MEMBERS || self.members.contains_key(&member.id);
        if !fits || member.name.parse::<NodeName>().is_err() {
            env.counters.control_refused += 1;
            return;
        }

        // The member has entered anew without this node seeing it leave.
        let is_other_stay =
            |known: &RoomMember| known.order.min(member.order) > 0 && known.order != member.order;
        if self.members.get(&member.id).is_some_and(is_other_stay) {
            self.end_stay(env, member.id);
        }

        self.missing.remove(&member.id);
        if let Err(reason) = self.verify(env, now, &mut member) {
            // A known member keeps its previous identity until that pass expires.
            return env.event(Event::PeerRejected { id: member.id, reason });
        }

        if self.members.get(&member.id) != Some(&member) {
            self.members.insert(member.id, member.clone());
            self.tell(env, RoomNews::Joined(Box::new(member)));
        }
    }

    /// Takes the member's identity from its pass, if this node verifies its peers.
    fn verify(&mut self, env: &mut Env, now: Instant, member: &mut RoomMember) -> Result<(), String> {
        let pass = member.pass.take();
        let Some(verifier) = &mut env.verifier else { return Ok(()) };

        let claims = verifier.verify(now, member.id, pass.as_ref())?;
        if !claims.terms.has_room(&self.name) {
            return Err(format!("its pass (JWT) does not include the room {:?}", self.name));
        }

        member.name = claims.name.to_string();
        member.attributes = claims.attributes;
        verifier.watch(now, claims.terms.until_unix_s);
        self.expiries.insert(member.id, claims.terms.until_unix_s);
        Ok(())
    }

    fn remove(&mut self, env: &mut Env, id: NodeId) {
        self.expiries.remove(&id);
        if self.members.remove(&id).is_some() {
            self.tell(env, RoomNews::Left(id));
        }
    }

    fn end_stay(&mut self, env: &mut Env, id: NodeId) {
        self.expiries.remove(&id);
        self.members.remove(&id);
        self.tell(env, RoomNews::StayEnded(id));
    }
}

/// The rooms that the application is in, or waits for.
#[derive(Default)]
pub(crate) struct Rooms {
    rooms: Vec<Room>,
    /// A room for each leave that the server has not confirmed. Its updates concern the earlier stay.
    leaving: Vec<String>,
    /// Whether the home server has rooms; `None` while the node is not there.
    is_supported: Option<bool>,
}

impl Rooms {
    pub(crate) fn enter(&mut self, env: &mut Env, name: String, metadata: BTreeMap<String, String>) {
        let room = Room {
            name,
            metadata,
            state: State::NoServer,
            stay: None,
            listed: (0, true),
            has_fresh_pass: false,
            members: SortedMap::default(),
            expiries: SortedMap::default(),
            missing: SortedSet::default(),
        };
        if self.rooms.len() >= MAX_ROOMS_PER_NODE {
            return room.tell(env, RoomNews::Refused(Refusal::new(Code::TooManyRooms)));
        }
        self.rooms.push(room);
        self.enter_all(env, State::NoServer);
    }

    pub(crate) fn leave(&mut self, env: &mut Env, name: String) {
        self.rooms.retain(|room| room.name != name);
        if self.is_supported == Some(true) {
            self.leaving.push(name.clone());
            env.send(ClientMessage::LeaveRoom { room: name });
        }
    }

    /// A presence at the home server has begun, or with `None` ended.
    pub(crate) fn set_server(&mut self, env: &mut Env, is_supported: Option<bool>) {
        self.is_supported = is_supported;
        self.leaving.clear();
        for room in &mut self.rooms {
            room.state = State::NoServer;
            room.has_fresh_pass = false;
            if room.stay.is_some() {
                room.set_listed(env, room.listed.0, false);
            }
        }
        self.enter_all(env, State::NoServer);
    }

    /// The attempt to replace the pass has ended, in whatever way.
    pub(crate) fn pass_settled(&mut self, env: &mut Env) {
        self.enter_all(env, State::AwaitsPass);
    }

    fn enter_all(&mut self, env: &mut Env, state: State) {
        match self.is_supported {
            Some(true) => {
                self.rooms.iter_mut().filter(|room| room.state == state).for_each(|room| room.enter(env));
            }
            // During an upgrade the next leader may have rooms again.
            Some(false) => {
                for room in self.rooms.extract_if(.., |room| room.stay.is_none()) {
                    let hint = "the server is too old to support rooms; upgrade the server".to_owned();
                    room.tell(
                        env,
                        RoomNews::Refused(Refusal { hint, ..Refusal::new(Code::ProtocolVersion) }),
                    );
                }
            }
            None => {}
        }
    }

    /// Takes the server's news. `fetch_pass` returns `false` if an earlier pass is under way, which may lack the room too.
    pub(crate) fn update(
        &mut self,
        env: &mut Env,
        now: Instant,
        name: &str,
        update: RoomUpdate,
        receipt: Option<&RoomReceipt>,
        fetch_pass: impl FnOnce(&mut Env) -> bool,
    ) {
        if let Some(at) = self.leaving.iter().position(|room| room == name) {
            if matches!(update, RoomUpdate::Exited) {
                self.leaving.swap_remove(at);
            }
            return;
        }
        let is_meant = |room: &&mut Room| room.name == name && room.state != State::NoServer;
        let Some(room) = self.rooms.iter_mut().find(is_meant) else { return };
        match update {
            RoomUpdate::Joined(members) => members.into_iter().for_each(|member| room.add(env, now, member)),
            RoomUpdate::Left(id) => room.remove(env, id),
            RoomUpdate::Exited => env.counters.control_refused += 1,
            RoomUpdate::Entered => room.entered(env, now, receipt),
            RoomUpdate::Refused(Refusal { code, retry_after_ms: Some(ms), .. }) if !room.is_removed(code) => {
                room.state =
                    State::Deferred(now + Duration::from_millis(ms).clamp(MIN_RETRY_DELAY, MAX_RETRY_DELAY));
            }
            RoomUpdate::Refused(refusal) if env.pass.is_some() && room.needs_new_pass(refusal.code) => {
                room.state = State::AwaitsPass;
                room.has_fresh_pass = fetch_pass(env);
            }
            RoomUpdate::Refused(refusal) => {
                room.tell(env, RoomNews::Refused(refusal));
                self.rooms.retain(|room| room.name != name);
            }
        }
    }

    pub(crate) fn on_final_departure(&mut self, env: &mut Env, name: &str, id: NodeId) {
        if let Some(room) =
            self.rooms.iter_mut().find(|room| room.name == name && room.state != State::NoServer)
            && !self.leaving.contains(&room.name)
        {
            room.end_stay(env, id);
        }
    }

    /// Removes the verified members with an expired pass.
    pub(crate) fn expire_passes(&mut self, env: &mut Env, now: Instant) {
        for room in &mut self.rooms {
            let Some(verifier) = &mut env.verifier else { return };
            let expired =
                room.expiries.iter().filter(|(_, until_unix_s)| !verifier.watch(now, **until_unix_s));

            for id in expired.map(|(id, _)| *id).collect::<Vec<_>>() {
                room.remove(env, id);
            }
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let due = |room: &Room| match room.state {
            State::Deferred(at) | State::Inside(Some(at)) => Some(at),
            _ => None,
        };
        self.rooms.iter().filter_map(due).min()
    }

    pub(crate) fn handle_timeout(&mut self, env: &mut Env, now: Instant) {
        for room in &mut self.rooms {
            match room.state {
                State::Deferred(at) if at <= now => room.enter(env),
                State::Inside(Some(at)) if at <= now => {
                    room.state = State::Inside(None);
                    for id in std::mem::take(&mut room.missing).iter() {
                        room.remove(env, *id);
                    }
                }
                _ => {}
            }
        }
    }
}
