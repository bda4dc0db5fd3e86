//! The driver's side of access control: fetching passes (JWTs), applying access rules, and entering
//! and leaving rooms.

use std::collections::BTreeMap;

use meetpoint_agent::{Input, RoomNews};
use meetpoint_proto::wire::{MAX_ROOMS_PER_NODE, Pass, Refusal};
use meetpoint_proto::{Code, MembershipCertificate, NodeId};
use web_time::{Duration, Instant};

use super::Driver;
use crate::api::pass;
use crate::api::room::{RoomError, RoomWriter};
use crate::clock;

/// How long a connection that the application still holds keeps the node in a dropped room. A
/// program that is exiting drops the connection within this time.
const HELD_TIMEOUT: Duration = Duration::from_secs(1);
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The rooms that the application has entered.
#[derive(Default)]
pub(super) struct Rooms {
    writers: Vec<RoomWriter>,
    /// The next check of the dropped rooms that are waiting for connections to close.
    due: Option<Instant>,
}

impl Rooms {
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.due
    }

    pub(super) fn clear(&mut self) {
        self.writers.clear();
    }
}

impl Driver {
    /// Calls the backend in a task of its own, so that a slow one delays nothing else.
    pub(super) fn fetch_pass(&self) {
        let Some((backend, _)) = self.parts.pass.clone() else { return };
        let key = self.parts.id;
        let passes = self.parts.application.pass_sender();

        // The callback is the application's code, and may depend on its runtime.
        self.tasks.on(&self.parts.quic.runtimes.application).spawn("pass", async move {
            tokio::select! {
                // The agent asks for one pass at a time, so this fails only if the driver is gone.
                fetched = pass::fetch(&backend, key) => drop(passes.try_send(fetched)),
                () = passes.closed() => {}
            }
        });
    }

    pub(super) fn pass_fetched(&mut self, fetched: Result<Pass, String>) {
        self.pass_error = fetched.as_ref().err().cloned();
        self.feed(Input::Pass(fetched.ok()));
    }

    /// Records that the server has rejected the pass, and adds why it has not been replaced.
    pub(super) fn note_rejected_pass(&self, refusal: &mut Refusal) {
        let problem = match refusal.code {
            Code::PassExpired => "has expired",
            Code::BadPass => "is no longer valid",
            _ => return,
        };

        self.parts.connections.set_pass_rejected(true);
        if let Some(error) = &self.pass_error {
            refusal.hint = format!(
                "the pass (JWT) {problem}, and fetching a new one from the application's backend failed \
                 ({error}); the node will keep trying"
            );
        }
    }

    pub(super) fn log_rejected_peer(&mut self, peer: NodeId, reason: &str) {
        if self.rejection_warnings.take(clock::now()).is_ok() {
            tracing::warn!(%peer, "rejected an untrusted peer: {reason}");
        } else {
            tracing::debug!(%peer, "rejected an untrusted peer: {reason}");
        }
    }

    pub(super) fn set_membership(&self, membership: MembershipCertificate) {
        self.parts.shared.set_server_time(self.parts.agent.server_unix_ms(clock::now()));
        self.parts.shared.set_needs_home(self.parts.agent.needs_home());
        self.parts.shared.set_membership(membership);
    }

    pub(super) fn set_has_rules(&self, has_rules: bool) {
        self.parts.shared.set_needs_home(self.parts.agent.needs_home());
        self.parts.mux.set_forwarding(self.parts.detours.is_some() && !has_rules);
    }

    pub(super) fn enter_room(&mut self, writer: RoomWriter, metadata: BTreeMap<String, String>) {
        self.leave_dropped_rooms();
        let is_full = self.rooms.writers.len() >= MAX_ROOMS_PER_NODE;
        self.leave_rooms(&|_, room| room.is_abandoned() && (is_full || room.name == writer.name));

        if self.rooms.writers.iter().any(|room| room.name == writer.name) {
            writer.fail(RoomError::InUse);
        } else if !writer.is_abandoned() {
            self.feed(Input::EnterRoom { room: writer.name.clone(), metadata });
            self.rooms.writers.push(writer);
        }
    }

    pub(super) fn leave_dropped_rooms(&mut self) {
        let now = clock::now();
        for room in self.rooms.writers.iter_mut().filter(|room| room.is_abandoned()) {
            room.dropped_at.get_or_insert(now);
        }

        self.leave_rooms(&|driver, room| driver.may_leave(now, room));
        self.rooms.due =
            self.rooms.writers.iter().any(RoomWriter::is_abandoned).then(|| now + CHECK_INTERVAL);
    }

    /// Leaving may revoke the members' permits, so their connections must deliver their data first.
    fn may_leave(&self, now: Instant, room: &RoomWriter) -> bool {
        let Some(dropped_at) = room.dropped_at else { return false };
        if room.is_delivering() {
            return false;
        }

        let mut open = self.parts.connections.open();
        open.retain(|state| room.has_member(&state.peer) && !state.is_for_room());
        let is_held = open.iter().any(|state| !state.is_lingering());
        !self.parts.agent.has_rules() || open.is_empty() || (is_held && dropped_at + HELD_TIMEOUT <= now)
    }

    fn leave_rooms(&mut self, is_due: &dyn Fn(&Self, &RoomWriter) -> bool) {
        while let Some(at) = self.rooms.writers.iter().position(|room| is_due(self, room)) {
            let room = self.rooms.writers.swap_remove(at);
            self.feed(Input::LeaveRoom(room.name.clone()));
        }
    }

    pub(super) fn on_room_update(&mut self, name: &str, update: RoomNews) {
        let Some(at) = self.rooms.writers.iter().position(|room| room.name == name) else { return };
        match update {
            RoomNews::Refused(_) => self.rooms.writers.swap_remove(at).write(update),
            _ => self.rooms.writers[at].write(update),
        }
    }
}
