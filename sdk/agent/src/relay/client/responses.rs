//! Handles TURN responses and request timeouts.
//!
//! A server may redirect the client to another server with error 300 (Try Alternate, RFC 8489,
//! section 10). For the client to follow a redirect, the response must be authenticated, and the
//! target must be an untried address from the server's welcome message. Redirects are never
//! followed on a stream, because only the driver can open a stream and verify the server's
//! identity.

use std::net::SocketAddr;

use meetpoint_proto::addr;
use web_time::{Duration, Instant};

use super::peers::{PEER_RETRY_DELAY, PERMISSION_REFRESH_INTERVAL, report_full};
use super::{
    Client, ClientEvent, FIRST_RTO, Phase, REFUSED_RETRY_DELAY, RETRY_DELAY, STREAM_TIMEOUT, TIMED_OUT,
    Transaction,
};
use crate::api::{Limit, Output};
use crate::env::Env;
use crate::stun::{Class, Datagram, TransactionId, TurnRequest};

/// Maximum number of consecutive challenges. Beyond this, the server is assumed to have rejected
/// the credential.
const MAX_CHALLENGES: u32 = 3;
/// Maximum number of redirects to follow for one allocation.
pub(super) const MAX_REDIRECTIONS: usize = 2;
/// Retry delay after error 441 (Wrong Credentials), which means that an allocation from another
/// session still occupies the socket.
pub(super) const MISMATCH_RETRY_DELAY: Duration = Duration::from_secs(2);
/// Retry delay after error 486 (Allocation Quota Reached). Some of this user's other allocations
/// have to be released first.
pub(super) const QUOTA_RETRY_DELAY: Duration = Duration::from_secs(60);

impl Client {
    /// Handles a response. Returns `true` if its transaction ID matches a pending request, even if
    /// the response is an error or fails authentication.
    pub(crate) fn handle(&mut self, env: &mut Env, now: Instant, response: &Datagram<'_>) -> bool {
        let Some(transaction) = self.transactions.get(&response.id()) else { return false };
        let challenges = transaction.challenges;
        self.record_response(now, transaction.started);

        let is_authenticated =
            self.credential.as_ref().is_some_and(|credential| response.verify(credential.key()));
        match (response.class(), response.error_code()) {
            (Class::Success, _) if is_authenticated => {
                if let Some(transaction) = self.remove_transaction(response.id()) {
                    self.handle_success(env, now, &transaction.request, response);
                }
            }
            (Class::Error, Some(401 | 438)) => self.handle_challenge(env, now, response, challenges),
            (Class::Error, Some(300)) if is_authenticated => self.handle_redirect(env, now, response),
            (Class::Error, Some(code)) if is_authenticated => {
                self.handle_error(env, now, response.id(), code);
            }
            // The response is forged or corrupted, so keep waiting for the real one.
            _ => env.counters.unsolicited += 1,
        }

        self.send_queued(env, now);
        true
    }

    /// Handles error 401 (Unauthenticated) or 438 (Stale Nonce) by retrying the request with the
    /// new nonce. `challenges` is the number of consecutive challenges before this one.
    fn handle_challenge(&mut self, env: &mut Env, now: Instant, response: &Datagram<'_>, challenges: u32) {
        if challenges >= MAX_CHALLENGES {
            self.handle_error(env, now, response.id(), 401);
            return;
        }

        let Some(credential) = response.challenge(&self.access.username, &self.access.password) else {
            // Anyone who saw the request can forge an unauthenticated error. If the client already
            // has a key, it ignores the error and waits for the response to the next
            // retransmission.
            if self.credential.is_none() {
                self.handle_error(env, now, response.id(), 401);
            }
            return;
        };

        self.credential = Some(credential);
        if let Some(transaction) = self.remove_transaction(response.id()) {
            self.start_request(env, now, transaction.request, challenges + 1);
        }
    }

    /// Handles an authenticated success response to `request`.
    fn handle_success(
        &mut self,
        env: &mut Env,
        now: Instant,
        request: &TurnRequest,
        response: &Datagram<'_>,
    ) {
        self.close_previous_stream(env);

        match (request, self.phase) {
            (TurnRequest::Allocate { .. }, Phase::Allocating) => {
                for relayed in response.relayed() {
                    self.relayed[usize::from(relayed.is_ipv6())].get_or_insert(relayed);
                }
                if self.relayed.iter().all(Option::is_none) {
                    self.fail(REFUSED_RETRY_DELAY);
                    return;
                }

                self.phase = Phase::Granted;
                self.ticket = response.mobility_ticket().map(<[u8]>::to_vec);
                self.schedule_refresh(env, now, response.lifetime());
                self.events.push_back(ClientEvent::Granted);
            }
            (TurnRequest::Refresh(_), Phase::Clearing) => {
                self.phase = Phase::Allocating;
                self.allocate(env, now);
            }
            (TurnRequest::Refresh(_), Phase::Closing) => self.phase = Phase::Closed,
            (TurnRequest::Refresh(_), Phase::Granted) => self.schedule_refresh(env, now, response.lifetime()),
            (TurnRequest::Follow { .. }, Phase::Granted) => {
                self.ticket = response.mobility_ticket().map(<[u8]>::to_vec);
                self.schedule_refresh(env, now, response.lifetime());
                self.events.push_back(ClientEvent::Moved);
            }
            (TurnRequest::Permit(peers), Phase::Granted) => {
                for &peer in peers {
                    self.schedule_peer_refresh(peer, now + PERMISSION_REFRESH_INTERVAL);
                }
            }
            (TurnRequest::Bind { peer, .. }, Phase::Granted) if !self.is_obsolete(request) => {
                self.schedule_peer_refresh(*peer, now + PERMISSION_REFRESH_INTERVAL);
                self.handle_channel_bound(*peer);
            }
            _ => {}
        }
    }

    /// Follows a redirect if it is allowed, and treats it as an error otherwise.
    fn handle_redirect(&mut self, env: &mut Env, now: Instant, response: &Datagram<'_>) {
        let transaction = self.transactions.get(&response.id());
        let is_allocate =
            transaction.is_some_and(|pending| matches!(pending.request, TurnRequest::Allocate { .. }));
        let to = match response.alternate_server().map(addr::unmap) {
            Some(to) if is_allocate && self.may_redirect_to(to) => to,
            _ => {
                self.handle_error(env, now, response.id(), 300);
                return;
            }
        };

        self.remove_transaction(response.id());
        self.redirected_from.push(self.access.server);
        self.access.server = to;

        // The nonce is only valid on the previous server, so the new server will send its own
        // challenge.
        self.credential = None;
        self.allocate(env, now);
    }

    /// Returns whether the client may follow a redirect to `to`. In addition to the conditions in
    /// the module documentation, the address family must not change (RFC 8489, section 14.15).
    fn may_redirect_to(&self, to: SocketAddr) -> bool {
        let is_listed = self.access.others.contains(&to.ip()) && to.port() != 0;
        let is_new = to != self.access.server && !self.redirected_from.contains(&to);
        let is_same_family = to.is_ipv6() == self.access.server.is_ipv6();

        is_listed
            && is_new
            && is_same_family
            && !self.is_stream()
            && self.redirected_from.len() < MAX_REDIRECTIONS
    }

    /// Handles an error response, or a timeout if `code` is [`TIMED_OUT`].
    pub(super) fn handle_error(&mut self, env: &mut Env, now: Instant, id: TransactionId, code: u16) {
        let Some(Transaction { request, .. }) = self.remove_transaction(id) else { return };

        match (&request, code) {
            (TurnRequest::Permit(_) | TurnRequest::Bind { .. }, 508) => report_full(env, now),
            (TurnRequest::Allocate { .. }, 486 | 508) if !env.is_over_relay_quota => {
                env.relay_limit = Some((Limit::RelayAllocations, now + retry_delay(code)));
                env.push(Output::LimitReached(Limit::RelayAllocations));
            }
            _ => {}
        }

        match (request, code) {
            // 437 (Allocation Mismatch): delete the stale allocation on this socket, then retry.
            (TurnRequest::Allocate { .. }, 437) if !self.has_cleared => {
                self.has_cleared = true;
                self.phase = Phase::Clearing;
                self.start_request(env, now, TurnRequest::Refresh(Duration::ZERO), 0);
            }
            // The stale allocation was already gone.
            (TurnRequest::Refresh(_), 437) if self.phase == Phase::Clearing => {
                self.phase = Phase::Allocating;
                self.allocate(env, now);
            }
            // 405 (Mobility Forbidden): the server supports mobility, but not for this client.
            (TurnRequest::Allocate { is_mobile: true }, 405) => {
                self.start_request(env, now, TurnRequest::Allocate { is_mobile: false }, 0);
            }
            // The server has no allocation for this address. The node's address may have changed,
            // so these three arms try to move the allocation with the mobility ticket.
            (TurnRequest::Refresh(_), 437) if self.phase == Phase::Granted && self.try_move(env, now) => {}
            (TurnRequest::Permit(peers), 437) if self.phase == Phase::Granted && self.ticket.is_some() => {
                for peer in peers {
                    self.schedule_peer_refresh(peer, now + FIRST_RTO);
                }
                self.probe(env, now);
            }
            (TurnRequest::Bind { peer, .. }, 437)
                if self.phase == Phase::Granted && self.ticket.is_some() =>
            {
                self.schedule_peer_refresh(peer, now + FIRST_RTO);
                self.probe(env, now);
            }
            (TurnRequest::Refresh(_), _) if self.phase == Phase::Closing => self.phase = Phase::Closed,
            // The stream may only be slow or stalled. Closing it would disconnect all of its peers.
            (TurnRequest::Refresh(_), TIMED_OUT) if self.is_granted() && self.is_stream() => {
                self.note_stream_timeout(now);
                self.probe(env, now);
            }
            // A queue may be delaying the response. A silent allocation is already being replaced,
            // and is released once no path uses it.
            (TurnRequest::Refresh(lifetime), TIMED_OUT) if self.is_granted() && self.is_silent => {
                self.start_request(env, now, TurnRequest::Refresh(lifetime), 0);
            }
            // Only the response to this request contains the next ticket.
            (TurnRequest::Follow { .. }, TIMED_OUT) if self.is_stream() => {
                self.note_stream_timeout(now);
                self.request_move(env, now);
            }
            // The credential may be from an earlier session, so the error says nothing about a new
            // allocation.
            (TurnRequest::Follow { .. }, _) if self.is_stream() => self.fail(Duration::ZERO),
            // The allocation is gone, and a new one can be requested immediately.
            (TurnRequest::Follow { .. }, 405 | 437) | (TurnRequest::Refresh(_), 437) => {
                self.fail(Duration::ZERO);
            }
            (TurnRequest::Allocate { .. } | TurnRequest::Refresh(_) | TurnRequest::Follow { .. }, code) => {
                self.fail(retry_delay(code));
            }
            // Without a mobility ticket, 437 means that the allocation is gone.
            (TurnRequest::Permit(_) | TurnRequest::Bind { .. }, 437) => self.fail(Duration::ZERO),
            // A single peer may have caused the error, so retry each one separately.
            (TurnRequest::Permit(peers), _) if peers.len() > 1 => {
                for peer in peers {
                    self.enqueue(env, now, TurnRequest::Permit(vec![peer]));
                }
            }
            (TurnRequest::Permit(peers), _) => {
                for peer in peers {
                    self.schedule_peer_refresh(peer, now + PEER_RETRY_DELAY);
                }
            }
            (TurnRequest::Bind { peer, .. }, _) => self.handle_bind_failed(now, peer),
        }

        self.last_error = self.is_closed().then_some(code);
    }

    /// Reports a stream as silent, unless it has made progress while a request was timing out.
    fn note_stream_timeout(&mut self, now: Instant) {
        if self.last_progress.is_none_or(|at| now >= at + STREAM_TIMEOUT) {
            self.mark_silent();
        }
    }

    /// Returns whether the allocation has failed because the relay did not respond.
    pub(crate) fn is_unanswered(&self) -> bool {
        self.last_error == Some(TIMED_OUT)
    }

    /// Returns whether the relay responded with an error, as opposed to being unreachable.
    pub(crate) fn is_rejected(&self) -> bool {
        self.last_error.is_some_and(|code| code != TIMED_OUT)
    }

    /// Returns whether an allocation from an earlier session still occupies this socket.
    pub(crate) fn is_socket_occupied(&self) -> bool {
        self.last_error == Some(441)
    }

    /// Returns whether the relay rejected the allocation because of a quota or a lack of capacity.
    pub(crate) fn is_refused(&self) -> bool {
        matches!(self.last_error, Some(486 | 508))
    }

    /// Returns whether the relay had no room for the allocation or has deleted it.
    pub(crate) fn is_displaced(&self) -> bool {
        self.is_refused() || self.last_error == Some(437)
    }
}

/// Returns how long to wait before requesting a new allocation after the error `code`.
const fn retry_delay(code: u16) -> Duration {
    match code {
        TIMED_OUT | 437 | 508 => RETRY_DELAY,
        486 => QUOTA_RETRY_DELAY,
        // An allocation from an earlier session is still being released.
        441 => MISMATCH_RETRY_DELAY,
        _ => REFUSED_RETRY_DELAY,
    }
}
