//! Notifies a requester that its peer has no capacity for an introduction.
//!
//! The notice is an ordinary `connect_failed` message, so older nodes understand it too.

use meetpoint_proto::wire::{Refusal, ServerMessage};
use meetpoint_proto::{Code, TicketId};

use crate::Broker;
use crate::api::ConnId;

/// How long a requester waits before it tries a busy peer again. This outlasts a ticket that the
/// peer has declined shortly before its expiry.
const RETRY_DELAY_MS: u64 = 2_000;

impl Broker {
    /// Removes a ticket that one of its two nodes has declined.
    pub(crate) fn handle_decline(&mut self, conn: ConnId, ticket: TicketId, code: Code) {
        let refusal = match code {
            Code::MaxPeers => Refusal::new(code),
            Code::TooManyIntroductions => Refusal::new(code).retry_after_ms(RETRY_DELAY_MS),
            _ => return,
        };

        let Some(record) = self.tickets.get(&ticket) else { return };
        let requester = record.asker;
        if conn != requester && conn != record.target {
            return;
        }

        if conn != requester
            && let Some(request) = record.request
        {
            self.send(requester, ServerMessage::ConnectFailed { request, refusal });
        }
        self.end_ticket(ticket);
    }
}
