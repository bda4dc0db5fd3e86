//! Notifies a requester that its peer has declined an introduction, or has no capacity for it.
//!
//! The notice is an ordinary `connect_failed` message, so older nodes understand it too.

use std::time::{Duration, Instant};

use meetpoint_proto::wire::{Refusal, ServerMessage};
use meetpoint_proto::{Code, TicketId};

use crate::Broker;
use crate::api::ConnId;
use crate::state::Timer;

/// How long a requester waits before it tries a busy peer again. This outlasts a ticket that the
/// peer has declined shortly before its expiry.
const RETRY_DELAY_MS: u64 = 2_000;
/// A deferral is sent this long before the ticket expires, so that it arrives in time.
const DEFERRAL_NOTICE: Duration = Duration::from_millis(1_500);

const LAG_HINT: &str = "the peer is responding too slowly to accept new connections; it may be short of CPU \
                        time or bandwidth, so try again later";

impl Broker {
    pub(crate) fn schedule_deferral(&mut self, now: Instant, ticket: TicketId) {
        let at = self.limits.ticket_lifetime.checked_sub(DEFERRAL_NOTICE).map(|delay| now + delay);
        self.timers.set(Timer::Expiring(ticket), at);
    }

    /// Makes the requester try again if the target was overloaded during the attempt, instead of
    /// blaming the network. A requester that already has a relayed path ignores the notice.
    pub(crate) fn defer_if_target_lags(&mut self, now: Instant, ticket: TicketId) {
        let Some(record) = self.tickets.get(&ticket) else { return };

        if let Some(request) = record.request
            && self.has_lagged(now, record.target, self.limits.ticket_lifetime)
        {
            let refusal = Refusal { hint: LAG_HINT.to_owned(), ..Refusal::new(Code::TooManyIntroductions) };
            let refusal = refusal.retry_after_ms(RETRY_DELAY_MS);
            self.send(record.asker, ServerMessage::ConnectFailed { request, refusal });
        }
    }

    /// Removes a ticket that one of its two nodes has declined.
    pub(crate) fn handle_decline(&mut self, conn: ConnId, ticket: TicketId, code: Code) {
        let refusal = match code {
            Code::MaxPeers | Code::UntrustedPeer => Refusal::new(code),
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
