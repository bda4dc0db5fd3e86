//! Handles dormant members: nodes that are sleeping and keep only their control connection open.
//!
//! A dormant member keeps its network class. It receives no introductions, directory updates or
//! dial-backs (reachability tests), and is never asked to send a dial-back to another node.
//! Admission timeouts are not paused while a member sleeps, so the broker wakes any member whose
//! classification is incomplete.

use std::time::Instant;

use meetpoint_proto::wire::ServerMessage;

use crate::Broker;
use crate::api::ConnId;
use crate::classification::Trigger;

impl Broker {
    /// Handles a member that has become dormant, or that is awake and has been observed again.
    pub(crate) fn set_dormant(&mut self, now: Instant, conn: ConnId, is_dormant: bool) {
        let Some(presence) = self.presence_mut(conn) else { return };
        if !presence.liveness.set_dormant(is_dormant) {
            return;
        }

        presence.access.listed.clear();
        presence.access.sent_directory = None;
        let is_observed = presence.addresses.is_observed();
        let is_classified = presence.classification.is_complete();

        self.keepalive_changed(now, conn);
        self.review_witness(now, conn);
        if is_dormant {
            if !is_classified {
                self.wake(now, conn);
            }
            return;
        }

        self.send_directory(conn);
        // The empty page ends the directory: the peers that it lacks have left.
        self.send(conn, ServerMessage::Peers { peers: Vec::new() });
        if is_observed {
            self.classify(now, conn, Trigger::WokeUp);
        }
        self.retry_own_requests(now, conn);
        self.retry_waiting_for(now, conn);
    }

    /// Wakes a member if it is dormant, with one message for each dormancy.
    pub(crate) fn wake(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        if presence.liveness.wake(now) {
            self.send(conn, ServerMessage::Wanted);
        }
    }
}
