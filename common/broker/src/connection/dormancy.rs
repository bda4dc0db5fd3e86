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

impl Broker {
    /// A member has become dormant, or is awake and has had its address observed again.
    pub(crate) fn set_dormant(&mut self, now: Instant, conn: ConnId, is_dormant: bool) {
        let Some(presence) = self.presence_mut(conn) else { return };
        if std::mem::replace(&mut presence.is_dormant, is_dormant) == is_dormant {
            return;
        }
        presence.wanted_at = None;
        presence.access.listed.clear();
        presence.access.told = None;
        let is_observed = !presence.observed.is_empty();
        let is_settled =
            presence.class.is_some() && presence.probation.is_none() && presence.dial_back.is_none();
        self.keepalive_changed(now, conn);
        self.review_witness(now, conn);
        if is_dormant {
            if !is_settled {
                self.wake(now, conn);
            }
            return;
        }
        self.send_directory(conn);
        // The empty page ends the directory: the peers that it lacks have left.
        self.send(conn, ServerMessage::Peers { peers: Vec::new() });
        if is_observed {
            self.handle_mapping_change(now, conn);
        }
        self.retry_own_requests(now, conn);
        self.retry_waiting_for(now, conn);
    }

    /// Wakes a member if it is dormant, with one message for each dormancy.
    pub(crate) fn wake(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        if presence.is_dormant && presence.wanted_at.replace(now).is_none() {
            self.send(conn, ServerMessage::Wanted);
        }
    }
}
