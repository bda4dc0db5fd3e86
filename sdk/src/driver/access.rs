//! The driver's part of passes, rules and rooms.

use std::collections::BTreeMap;
use std::time::Instant;

use meetpoint_agent::{Input, RoomNews};
use meetpoint_proto::MembershipCertificate;

use super::Driver;
use crate::api::pass;
use crate::api::room::{RoomError, RoomWriter};

impl Driver {
    /// Calls the backend in a task of its own, so that a slow one delays nothing else.
    pub(super) fn fetch_pass(&self) {
        let Some((backend, _)) = self.parts.pass.clone() else { return };
        let key = self.parts.id;
        let passes = self.passes.clone();
        self.spawn("pass", async move {
            tokio::select! {
                // The agent asks for one pass at a time, so this fails only if the driver is gone.
                fetched = pass::fetch(&backend, key) => drop(passes.try_send(fetched.ok())),
                () = passes.closed() => {}
            }
        });
    }

    pub(super) fn set_membership(&self, membership: MembershipCertificate) {
        self.parts.shared.set_server_time(self.parts.agent.server_unix_ms(Instant::now()));
        self.parts.shared.set_needs_home(self.parts.agent.needs_home());
        self.parts.shared.set_membership(membership);
    }

    pub(super) fn set_has_rules(&self, has_rules: bool) {
        self.parts.shared.set_needs_home(self.parts.agent.needs_home());
        self.parts.mux.set_forwarding(self.parts.detours.is_some() && !has_rules);
    }

    pub(super) fn enter_room(&mut self, writer: RoomWriter, metadata: BTreeMap<String, String>) {
        self.leave_dropped_rooms();
        if self.rooms.iter().any(|room| room.name == writer.name) {
            writer.fail(RoomError::InUse);
        } else if !writer.is_abandoned() {
            self.feed(Input::EnterRoom { room: writer.name.clone(), metadata });
            self.rooms.push(writer);
        }
    }

    pub(super) fn leave_dropped_rooms(&mut self) {
        while let Some(at) = self.rooms.iter().position(RoomWriter::is_abandoned) {
            let room = self.rooms.swap_remove(at);
            self.feed(Input::LeaveRoom(room.name.clone()));
        }
    }

    pub(super) fn room_news(&mut self, name: &str, news: RoomNews) {
        let Some(at) = self.rooms.iter().position(|room| room.name == name) else { return };
        match news {
            RoomNews::Refused(_) => self.rooms.swap_remove(at).write(news),
            _ => self.rooms[at].write(news),
        }
    }
}
