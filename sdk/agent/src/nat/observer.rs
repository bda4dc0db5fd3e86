//! Discovers the main socket's NAT mapping by querying a STUN server, and keeps that mapping alive.
//!
//! Binding requests always go to the server's primary address. The server uses its alternate
//! address to test whether the node accepts unsolicited traffic (the *dial-back* test). If the main
//! socket had already sent to the alternate address, an address-restricted NAT would let the test
//! packet through, producing a false positive.
//!
//! The first request contains only the username, and the server responds with a challenge
//! (RFC 8489, section 9.2.4). Subsequent authenticated requests echo the nonce from the challenge,
//! proving that the node can receive packets at its source address.
//!
//! Routine refreshes use unauthenticated Binding requests, which are about a fifth of the size.
//! Their responses can be forged, so they are never trusted to change the mapping. If a response is
//! lost or reports a different mapping, the node follows up with an authenticated request. Each
//! nonce is bound to one source address, so a new mapping requires a new challenge.
//!
//! If the mapping changes, either the old one timed out or the NAT restarted. In both cases, peers
//! can no longer reach the node at its previous address.

use std::net::SocketAddr;

use rand_chacha::rand_core::Rng;
use web_time::{Duration, Instant};

use crate::backoff::scale;
use crate::env::Env;
use crate::stun::{self, Class, Credential, Datagram, TransactionId};

/// The initial retransmission timeout. RFC 8489, section 6.2.1 recommends 500 ms but allows less. A
/// shorter timeout is used because a joining node is waiting for the response.
const FIRST_RTO: Duration = Duration::from_millis(200);
/// The timeout for all later retransmissions. Two exchanges must complete within the server's 5 s
/// timeout, even with 25% packet loss. With exponential backoff, 2% of nodes would miss that
/// deadline.
const MAX_RTO: Duration = Duration::from_millis(300);
/// The maximum number of transmissions per request, spanning 4.4 s in total. This is Rc in RFC
/// 8489, where the default is 7.
const MAX_SENDS: u32 = 15;
/// The delay before retrying after a failed request. The node keeps trying because UDP may be
/// unblocked later.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// The maximum retry delay. If another server is responding, this one may be permanently
/// unreachable from the node's network, so the delay doubles after each failure. Otherwise, it
/// stays at [`RETRY_DELAY`].
const MAX_RETRY_DELAY: Duration = Duration::from_secs(160);
/// The maximum number of consecutive challenges. Beyond this, the server is assumed to have
/// rejected the credential.
const MAX_CHALLENGES: u32 = 3;

#[derive(Debug)]
enum State {
    /// Waiting until the next request is due.
    Idle { until: Instant },
    /// A request is in flight. `is_unauthenticated` is set for an unauthenticated refresh.
    InFlight { id: TransactionId, attempts: u32, retransmit_at: Instant, is_unauthenticated: bool },
}

/// Whether a STUN server is responding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ServerStatus {
    /// The first request has not completed yet.
    Unknown,
    /// The server has responded, and no request has timed out since.
    Responsive,
    /// A request timed out after all retransmissions, and there has been no response since.
    Unresponsive {
        /// Whether the control connection was silent too, so that UDP may not be the cause.
        was_server_overdue: bool,
    },
}

/// The result of passing a datagram to an observer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disposition {
    /// The datagram is not for this observer but may belong to another part of the agent.
    Ignored,
    /// The observer consumed the datagram.
    Consumed,
    /// The observer consumed the datagram, and the mapping has changed.
    MappingChanged,
}

/// Tracks the main socket's mapping as seen by one STUN server.
#[derive(Debug)]
pub(crate) struct Observer {
    server: SocketAddr,
    username: String,
    password: String,
    credential: Option<Credential>,
    /// The number of consecutive challenges received.
    challenges: u32,
    /// Whether the mapping appears to have changed since the last challenge, which invalidates the
    /// nonce.
    is_nonce_stale: bool,
    state: State,
    status: ServerStatus,
    /// The delay applied after the most recent request timed out.
    retry_delay: Duration,
    /// The mapped address, and when the server last reported it.
    mapped: Option<(SocketAddr, Instant)>,
    /// The deadline for refreshing the mapping ahead of a peer's next connectivity check, if one is
    /// expected.
    refresh_deadline: Option<Instant>,
}

impl Observer {
    /// Creates an observer whose first request is due immediately.
    pub(crate) fn new(now: Instant, server: SocketAddr, username: String, password: String) -> Self {
        Self {
            server,
            username,
            password,
            credential: None,
            challenges: 0,
            is_nonce_stale: false,
            state: State::Idle { until: now },
            status: ServerStatus::Unknown,
            retry_delay: RETRY_DELAY,
            mapped: None,
            refresh_deadline: None,
        }
    }

    pub(crate) fn server(&self) -> SocketAddr {
        self.server
    }

    /// Returns whether the server has responded and no request has timed out since.
    pub(crate) fn is_responsive(&self) -> bool {
        self.status == ServerStatus::Responsive
    }

    /// Returns the mapped address, or `None` if it is unknown or the server has stopped responding.
    pub(crate) fn live_mapping(&self) -> Option<SocketAddr> {
        if self.is_unresponsive() { None } else { self.mapped() }
    }

    /// Returns the credential derived from the server's challenge. Other requests from the same
    /// socket can reuse it.
    pub(crate) fn credential(&self) -> Option<&Credential> {
        self.credential.as_ref()
    }

    /// Returns whether requests are timing out.
    pub(crate) fn is_unresponsive(&self) -> bool {
        matches!(self.status, ServerStatus::Unresponsive { .. })
    }

    /// Returns whether the last request timed out while the control connection was working, which
    /// suggests that UDP to or from the server is blocked in this address family.
    pub(crate) fn seems_blocked(&self) -> bool {
        self.status == ServerStatus::Unresponsive { was_server_overdue: false }
    }

    /// Returns the mapped address that the server reported most recently.
    pub(crate) fn mapped(&self) -> Option<SocketAddr> {
        self.mapped.map(|(mapped, _)| mapped)
    }

    /// Returns the next time [`Self::handle_timeout`] should be called.
    pub(crate) fn deadline(&self) -> Instant {
        match self.state {
            State::Idle { until } => until,
            State::InFlight { retransmit_at, .. } => retransmit_at,
        }
    }

    /// Returns whether the server is responsive and a request to it is due or in flight.
    pub(crate) fn has_pending_request(&self, now: Instant) -> bool {
        self.is_responsive() && !matches!(self.state, State::Idle { until } if until > now)
    }

    /// Ensures that the next request is sent no later than `at`.
    pub(crate) fn refresh_by(&mut self, at: Instant) {
        if let State::Idle { until } = &mut self.state {
            *until = at.min(*until);
        }
    }

    /// Schedules the next request for `at`, or earlier if the mapping would otherwise go
    /// unconfirmed for more than `max_age`.
    ///
    /// A request that is already due or in flight is not rescheduled.
    pub(crate) fn schedule_refresh_at(&mut self, now: Instant, at: Instant, max_age: Duration) {
        self.refresh_deadline = Some(at);

        if let (State::Idle { until }, Some((_, confirmed_at))) = (&mut self.state, self.mapped)
            && *until > now
        {
            *until = at.min(confirmed_at + max_age);
        }
    }

    /// Returns whether the server last confirmed the mapping no earlier than `since - tolerance`.
    pub(crate) fn is_confirmed_since(&self, since: Instant, tolerance: Duration) -> bool {
        self.mapped.is_some_and(|(_, confirmed_at)| confirmed_at + tolerance >= since)
    }

    /// Discards the mapping and schedules an immediate request. Called after a network change.
    pub(crate) fn refresh(&mut self, now: Instant) {
        self.state = State::Idle { until: now };
        self.mapped = None;
    }

    /// Sends, retransmits or abandons a request if its timer has expired.
    ///
    /// `any_server_responds` indicates whether any STUN server is responding to the node.
    pub(crate) fn handle_timeout(&mut self, env: &mut Env, now: Instant, any_server_responds: bool) {
        match self.state {
            State::Idle { until } if until <= now => {
                let is_unauthenticated = self.credential.is_some() && self.mapped.is_some();
                self.send_request(env, now, is_unauthenticated);
            }
            State::InFlight { attempts, retransmit_at, .. }
                if retransmit_at <= now && attempts >= MAX_SENDS =>
            {
                let should_back_off = self.is_unresponsive() && any_server_responds;
                self.retry_delay =
                    if should_back_off { MAX_RETRY_DELAY.min(self.retry_delay * 2) } else { RETRY_DELAY };
                self.status = ServerStatus::Unresponsive { was_server_overdue: env.is_server_overdue };
                self.schedule_next(env, now, self.retry_delay);
            }
            // The server rate-limits unauthenticated requests per source address, so retry with an
            // authenticated one.
            State::InFlight { retransmit_at, is_unauthenticated: true, .. } if retransmit_at <= now => {
                self.send_request(env, now, false);
            }
            State::InFlight { id, attempts, retransmit_at, .. } if retransmit_at <= now => {
                self.transmit(env, now, id, attempts);
            }
            State::Idle { .. } | State::InFlight { .. } => {}
        }
    }

    /// Handles a datagram from the server if it is a response to the request in flight.
    pub(crate) fn handle(&mut self, env: &mut Env, now: Instant, datagram: &Datagram<'_>) -> Disposition {
        let State::InFlight { id, is_unauthenticated, .. } = self.state else { return Disposition::Ignored };
        if datagram.id() != id {
            return Disposition::Ignored;
        }

        self.status = ServerStatus::Responsive;

        match (datagram.class(), datagram.error_code()) {
            (Class::Success, _) if is_unauthenticated => {
                if self.mapped().is_none_or(|known| datagram.mapped() == Some(known)) {
                    return self.handle_success(env, now, datagram);
                }

                // An unauthenticated response can be forged, so confirm the change with an
                // authenticated request.
                self.is_nonce_stale = true;
                self.send_request(env, now, false);
            }
            (Class::Success, _) => {
                if self.credential.as_ref().is_some_and(|credential| datagram.verify(credential.key())) {
                    self.challenges = 0;
                    return self.handle_success(env, now, datagram);
                }
            }
            // 401 (Unauthenticated) or 438 (Stale Nonce).
            (Class::Error, Some(401 | 438)) => self.handle_challenge(env, now, datagram),
            (Class::Error, _) => self.schedule_next(env, now, RETRY_DELAY),
            (Class::Request | Class::Indication, _) => return Disposition::Ignored,
        }

        Disposition::Consumed
    }

    /// Records the mapping from an accepted response and schedules the next refresh.
    fn handle_success(&mut self, env: &mut Env, now: Instant, datagram: &Datagram<'_>) -> Disposition {
        let disposition = self.update_mapping(env, now, datagram.mapped());

        // Updating the mapping can change the keepalive interval, so read the interval last.
        let interval = env.keepalive.interval();
        self.schedule_next(env, now, interval);

        disposition
    }

    /// Stores the mapped address and tells the keepalive timer whether the previous mapping
    /// survived the idle period.
    fn update_mapping(&mut self, env: &mut Env, now: Instant, mapped: Option<SocketAddr>) -> Disposition {
        let Some(mapped) = mapped else { return Disposition::Consumed };
        let Some((previous, confirmed_at)) = self.mapped.replace((mapped, now)) else {
            return Disposition::Consumed;
        };

        let idle_time = now.saturating_duration_since(confirmed_at);
        if previous == mapped {
            env.keepalive.on_mapping_survived(idle_time);
            Disposition::Consumed
        } else {
            env.keepalive.on_mapping_changed(idle_time);
            Disposition::MappingChanged
        }
    }

    /// Repeats the request with a credential derived from the challenge. Backs off instead if the
    /// challenge is invalid or there have been too many.
    fn handle_challenge(&mut self, env: &mut Env, now: Instant, datagram: &Datagram<'_>) {
        self.credential = datagram.challenge(&self.username, &self.password);
        self.is_nonce_stale = false;
        self.challenges += 1;

        if self.credential.is_none() || self.challenges > MAX_CHALLENGES {
            self.challenges = 0;
            self.schedule_next(env, now, RETRY_DELAY);
        } else {
            self.send_request(env, now, false);
        }
    }

    /// Starts a new Binding transaction.
    fn send_request(&mut self, env: &mut Env, now: Instant, is_unauthenticated: bool) {
        let id = env.transaction_id();

        if is_unauthenticated {
            env.transmit_main(now, self.server, stun::binding(id));
            self.state =
                State::InFlight { id, attempts: 1, retransmit_at: now + FIRST_RTO, is_unauthenticated };
        } else {
            self.transmit(env, now, id, 0);
        }
    }

    /// Sends or retransmits a request that carries the username or full credential. `attempts` is
    /// the number of earlier transmissions.
    fn transmit(&mut self, env: &mut Env, now: Instant, id: TransactionId, attempts: u32) {
        let payload = match &self.credential {
            Some(credential) if !self.is_nonce_stale => stun::binding_authenticated(id, credential),
            // Sending only the username prompts the server to issue a challenge.
            _ => stun::binding_named(id, &self.username),
        };
        env.transmit_main(now, self.server, payload);

        let timeout = if attempts == 0 { FIRST_RTO } else { MAX_RTO };
        let retransmit_at = now + timeout;
        self.state = State::InFlight { id, attempts: attempts + 1, retransmit_at, is_unauthenticated: false };
    }

    /// Schedules the next request for approximately `delay` from now.
    fn schedule_next(&mut self, env: &mut Env, now: Instant, delay: Duration) {
        // Send up to 10% early so that nodes that joined together do not stay synchronized. An idle
        // node aligns the request with its other keepalives instead.
        let jittered = now + delay - scale(delay / 10, env.rng.next_u32());
        let mut until = env.keepalive.aligned_time(now + delay).unwrap_or(jittered);

        // Refresh just before a peer's next connectivity check, unless that would put two refreshes
        // too close together. A later refresh can be aligned with a later check.
        if let Some(refresh_deadline) = self.refresh_deadline.take()
            && refresh_deadline > now + delay / 4
        {
            until = until.min(refresh_deadline);
        }

        self.state = State::Idle { until };
    }
}
