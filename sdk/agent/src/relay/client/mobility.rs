//! Moves an allocation to the node's new address, or to a new stream (RFC 8016).
//!
//! After an outage, TCP can take about as long again to retransmit, and a stream never resumes if
//! the node's address has changed. Moving the allocation to a new stream restores all of its peers
//! with one request, whereas a new allocation needs an introduction for each of them.

use web_time::Instant;

use super::{Client, ClientEvent, REQUESTED_LIFETIME};
use crate::api::{Output, Socket};
use crate::env::Env;
use crate::stun::{Credential, Datagram, TransactionId, TurnRequest};

impl Client {
    /// Handles a change in the node's NAT mapping. `new_credential` is the credential from the
    /// server's challenge to the new address.
    ///
    /// The allocation is only moved if `is_needed` is set. On an idle node, moving it is not worth
    /// the traffic.
    pub(crate) fn on_mapping_changed(
        &mut self,
        env: &mut Env,
        now: Instant,
        new_credential: Option<&Credential>,
        is_needed: bool,
    ) {
        if !is_needed {
            self.ticket = None;
        }
        if let Some(credential) = new_credential
            && !self.is_stream()
        {
            self.credential = Some(credential.of_user(&self.access.username, &self.access.password));
        }

        // Responses to pending refreshes would go to the old address, so stop waiting for them.
        if self.is_granted() {
            let refreshes = self.transactions.iter().filter(|(_, transaction)| transaction.is_refresh());
            let stale: Vec<TransactionId> = refreshes.map(|(id, _)| *id).collect();
            for id in stale {
                self.remove_transaction(id);
            }
        }

        self.probe(env, now);
    }

    /// Asks the server to move the allocation to the node's current address. Returns `false` if
    /// there is no mobility ticket, or if the client uses a stream, whose address never changes.
    pub(super) fn try_move(&mut self, env: &mut Env, now: Instant) -> bool {
        if self.is_stream() || self.ticket.is_none() {
            return false;
        }

        self.request_move(env, now);
        true
    }

    /// Returns whether the allocation has peers on a stalled stream, and could move to another one.
    pub(crate) fn needs_new_stream(&self) -> bool {
        // An unconfirmed move has probably used up the ticket.
        let has_ticket = self.ticket.is_some() && self.previous_stream.is_none();

        has_ticket && self.is_stream() && self.is_granted() && self.is_silent && !self.peers.is_empty()
    }

    /// Returns whether this client is new on its stream, and `response` is the relay's challenge to
    /// its first request.
    pub(crate) fn is_challenged_on_new_stream(&self, response: &Datagram<'_>) -> bool {
        self.is_stream()
            && self.credential.is_none()
            && self.transactions.contains_key(&response.id())
            && response.error_code() == Some(401)
    }

    /// Moves the allocation to the stream of `other`, on which the relay has sent `challenge`.
    pub(crate) fn take_over_stream(
        &mut self,
        env: &mut Env,
        now: Instant,
        other: &Self,
        challenge: &Datagram<'_>,
    ) {
        if let Socket::Stream(stream) = self.access.socket {
            self.previous_stream = Some(stream);
        }

        self.access.socket = other.access.socket;
        self.access.server = other.access.server;
        self.credential = challenge.challenge(&self.access.username, &self.access.password);
        self.record_progress(now);

        // The pending requests are stuck in the old stream.
        let pending: Vec<TransactionId> = self.transactions.keys().copied().collect();
        for id in pending {
            if let Some(transaction) = self.remove_transaction(id).filter(|pending| !pending.is_refresh()) {
                self.queued.push_front(transaction.request);
            }
        }
        self.request_move(env, now);

        let bound = self.remotes().filter(|remote| self.channel(*remote).is_some());
        let events: Vec<ClientEvent> = bound.map(|remote| ClientEvent::Bound { remote }).collect();
        self.events.extend(events);
    }

    pub(crate) fn close_previous_stream(&mut self, env: &mut Env) {
        if let Some(stream) = self.previous_stream.take() {
            env.push(Output::CloseStream { stream });
        }
    }

    pub(super) fn request_move(&mut self, env: &mut Env, now: Instant) {
        if let Some(ticket) = self.ticket.clone() {
            self.start_request(env, now, TurnRequest::Follow { lifetime: REQUESTED_LIFETIME, ticket }, 0);
        }
    }
}
