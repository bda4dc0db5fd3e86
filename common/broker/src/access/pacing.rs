//! Paces the delivery of permission changes and room updates to a member.
//!
//! A single change can generate thousands of messages for one member. Without pacing, they would
//! fill the connection's send queue, and the I/O layer would close the connection.

use std::sync::Arc;
use std::time::Instant;

use meetpoint_proto::access::Permit;
use meetpoint_proto::wire::{Refusal, ServerMessage, TAKES_PERMITS, encode};
use meetpoint_proto::{Code, NodeId};

use crate::Broker;
use crate::api::{ConnId, Limit, Output};
use crate::state::{Phase, Timer};

/// Twice a full room with the longest descriptions.
const MAX_BACKLOG_BYTES: usize = 8 << 20;
/// The additional room for each peer, because all permits of a hub can change at once.
const BACKLOG_BYTES_PER_PEER: usize = 1 << 10;

impl Broker {
    pub(crate) fn send_permit(
        &mut self,
        now: Instant,
        conn: ConnId,
        peer: NodeId,
        permit: Permit,
        lapsed: bool,
    ) {
        if let Some(presence) = self.presence_mut(conn).filter(|presence| presence.supports(TAKES_PERMITS)) {
            let frame = encode(&ServerMessage::Permit { peer, permit: Box::new(permit), lapsed });
            presence.backlog.get_or_insert_default().set_permit(peer, frame.into());
            self.flush(now, conn);
        }
    }

    pub(crate) fn send_update(&mut self, now: Instant, conn: ConnId, frame: Arc<str>) {
        if let Some(presence) = self.presence_mut(conn) {
            presence.backlog.get_or_insert_default().push_update(frame);
            self.flush(now, conn);
        }
    }

    pub(crate) fn backlog_due(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence(conn) else { return };
        let max_bytes = MAX_BACKLOG_BYTES + BACKLOG_BYTES_PER_PEER * presence.access.watched.len();

        if presence.backlog.as_ref().is_some_and(|backlog| backlog.bytes() > max_bytes) {
            self.report_limit(conn, Limit::SendQueue);
            self.close(
                now,
                conn,
                Refusal::new(Code::TooSlow).detail("the server's `send_queue` limit was reached"),
            );
        } else {
            self.flush(now, conn);
        }
    }

    fn flush(&mut self, now: Instant, conn: ConnId) {
        if self.timers.get(&Timer::Backlog(conn)).is_some() {
            return;
        }
        let Some(Phase::Member(presence)) = self.conns.get_mut(&conn).map(|state| &mut state.phase) else {
            return;
        };
        let Some(backlog) = &mut presence.backlog else { return };
        while backlog.bytes() > 0 {
            if let Err(next) = backlog.window.take(now) {
                return self.timers.set(Timer::Backlog(conn), Some(next));
            }
            self.outputs.extend(backlog.pop().map(|frame| Output::SendFrame { conn, frame }));
        }
    }
}
