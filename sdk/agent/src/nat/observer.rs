//! Discovers the main socket's NAT mapping using one STUN server and keeps the mapping alive.
//!
//! Binding requests are only sent to the server's primary address. Sending to the alternate address
//! from the main socket would open an address-restricted NAT for that address. That would defeat
//! the dial-back test, in which the server sends from the alternate address to find out whether the
//! node accepts unsolicited traffic.
//!
//! The first request contains only the username, and the server responds with a challenge (RFC
//! 8489, section 9.2.4). Authenticated requests then include the nonce from that challenge, which
//! proves to the server that the node can receive packets at its source address.
//!
//! Routine refreshes use plain Binding requests, which are a fifth of the size but get an
//! unauthenticated response. If that response is lost or reports a different mapping, the node
//! sends an authenticated request and trusts only the response to that. A nonce is only valid for
//! the source address it was issued to, so a new mapping requires a new challenge.
//!
//! A changed mapping means that the NAT has expired the old one or has restarted. Peers can then no
//! longer reach the node at its previous address.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rand_chacha::rand_core::Rng;

use crate::backoff::scale;
use crate::env::Env;
use crate::stun::{self, Class, Credential, Datagram, TransactionId};

/// The initial retransmission timeout. RFC 8489, section 6.2.1 recommends 500 ms but allows less. A
/// shorter timeout is used because a joining node is waiting for the response.
const FIRST_RTO: Duration = Duration::from_millis(200);
/// The timeout for all later retransmissions. Two exchanges must complete within the server's 5 s
/// timeout, even with 25% packet loss. With exponential backoff, one node in fifty would fail under
/// those conditions.
const MAX_RTO: Duration = Duration::from_millis(300);
/// The maximum number of transmissions per request, spanning 4.4 s in total. This is Rc in RFC
/// 8489, where the default is 7.
const MAX_SENDS: u32 = 15;
/// The delay before retrying after a failed request. The node keeps trying because UDP may be
/// unblocked later.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// The maximum retry delay. The delay doubles only while another server is responding, because this
/// server may then be permanently unreachable from the node's network.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(160);
/// The maximum number of consecutive challenges. Beyond this, the server is assumed to have
/// rejected the credential.
const MAX_CHALLENGES: u32 = 3;

#[derive(Debug)]
enum State {
    /// Waiting until the next request is due.
    Idle { until: Instant },
    /// A request is in flight. `is_plain` is set for an unauthenticated refresh.
    InFlight { id: TransactionId, sent: u32, retransmit_at: Instant, is_plain: bool },
}

/// Whether a STUN server is responding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Contact {
    /// The first request has not completed yet.
    Unknown,
    /// The server has responded, and no request has timed out since.
    Responsive,
    /// A request timed out after all retransmissions, and there has been no response since.
    Silent,
}

/// The result of passing a datagram to an observer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Handled {
    /// The datagram is not for this observer but may belong to another part of the agent.
    Foreign,
    /// The observer consumed the datagram.
    Consumed,
    /// The observer consumed the datagram, and the mapping has changed.
    Moved,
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
    contact: Contact,
    /// The delay applied after the most recent request timed out.
    retry_delay: Duration,
    /// The mapped address, and when the server last reported it.
    mapped: Option<(SocketAddr, Instant)>,
    /// A time shortly before a peer's next check, if known. The mapping should be refreshed by
    /// then.
    before_check: Option<Instant>,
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
            contact: Contact::Unknown,
            retry_delay: RETRY_DELAY,
            mapped: None,
            before_check: None,
        }
    }

    pub(crate) fn server(&self) -> SocketAddr {
        self.server
    }

    /// Returns whether the server has responded and no request has timed out since.
    pub(crate) fn answers(&self) -> bool {
        self.contact == Contact::Responsive
    }

    /// Returns the mapped address, unless the server has stopped responding.
    pub(crate) fn live_mapping(&self) -> Option<SocketAddr> {
        if self.is_silent() { None } else { self.mapped() }
    }

    /// Returns the credential derived from the server's challenge. Other requests from the same
    /// socket can reuse it.
    pub(crate) fn credential(&self) -> Option<&Credential> {
        self.credential.as_ref()
    }

    /// Returns whether requests are timing out, which suggests that UDP to or from the server is
    /// blocked in this address family.
    pub(crate) fn is_silent(&self) -> bool {
        self.contact == Contact::Silent
    }

    /// Returns the mapped address that the server reported most recently.
    pub(crate) fn mapped(&self) -> Option<SocketAddr> {
        self.mapped.map(|(mapped, _)| mapped)
    }

    /// Returns when [`Self::handle_timeout`] should be called next.
    pub(crate) fn deadline(&self) -> Instant {
        match self.state {
            State::Idle { until } => until,
            State::InFlight { retransmit_at, .. } => retransmit_at,
        }
    }

    /// Returns whether the server is responsive and a request to it is due or in flight.
    pub(crate) fn is_asking(&self, now: Instant) -> bool {
        self.answers() && !matches!(self.state, State::Idle { until } if until > now)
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
        self.before_check = Some(at);

        if let (State::Idle { until }, Some((_, confirmed_at))) = (&mut self.state, self.mapped)
            && *until > now
        {
            *until = at.min(confirmed_at + max_age);
        }
    }

    /// Returns whether the server has confirmed the mapping since `since`, or at most `tolerance`
    /// before it.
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
                let is_plain = self.credential.is_some() && self.mapped.is_some();
                self.send_request(env, now, is_plain);
            }
            State::InFlight { sent, retransmit_at, .. } if retransmit_at <= now && sent >= MAX_SENDS => {
                let should_back_off = self.is_silent() && any_server_responds;
                self.retry_delay =
                    if should_back_off { MAX_RETRY_DELAY.min(self.retry_delay * 2) } else { RETRY_DELAY };
                self.contact = Contact::Silent;
                self.schedule_next(env, now, self.retry_delay);
            }
            // The server rate-limits plain Binding requests per source address, but it still
            // responds to authenticated ones.
            State::InFlight { retransmit_at, is_plain: true, .. } if retransmit_at <= now => {
                self.send_request(env, now, false);
            }
            State::InFlight { id, sent, retransmit_at, .. } if retransmit_at <= now => {
                self.transmit(env, now, id, sent);
            }
            State::Idle { .. } | State::InFlight { .. } => {}
        }
    }

    /// Handles a datagram from the server if it is a response to the request in flight.
    pub(crate) fn handle(&mut self, env: &mut Env, now: Instant, datagram: &Datagram<'_>) -> Handled {
        let State::InFlight { id, is_plain, .. } = self.state else { return Handled::Foreign };
        if datagram.id() != id {
            return Handled::Foreign;
        }

        self.contact = Contact::Responsive;

        match (datagram.class(), datagram.error_code()) {
            (Class::Success, _) if is_plain => {
                if self.mapped().is_none_or(|known| datagram.mapped() == Some(known)) {
                    return self.handle_success(env, now, datagram);
                }

                // A plain response can be forged, so confirm the change with an authenticated
                // request.
                self.is_nonce_stale = true;
                self.send_request(env, now, false);
            }
            (Class::Success, _) => {
                if self.credential.as_ref().is_some_and(|credential| datagram.verify(credential.key())) {
                    self.challenges = 0;
                    return self.handle_success(env, now, datagram);
                }
            }
            // These codes are "Unauthenticated" and "Stale Nonce".
            (Class::Error, Some(401 | 438)) => self.handle_challenge(env, now, datagram),
            (Class::Error, _) => self.schedule_next(env, now, RETRY_DELAY),
            (Class::Request | Class::Indication, _) => return Handled::Foreign,
        }

        Handled::Consumed
    }

    /// Records the mapping from an accepted response and schedules the next refresh.
    fn handle_success(&mut self, env: &mut Env, now: Instant, datagram: &Datagram<'_>) -> Handled {
        let handled = self.update_mapping(env, now, datagram.mapped());

        // Read the interval afterward, because the update may have adjusted it.
        let interval = env.keepalive.interval();
        self.schedule_next(env, now, interval);

        handled
    }

    /// Stores the mapped address and tells the keepalive timer whether the previous mapping
    /// survived the idle period.
    fn update_mapping(&mut self, env: &mut Env, now: Instant, mapped: Option<SocketAddr>) -> Handled {
        let Some(mapped) = mapped else { return Handled::Consumed };
        let Some((previous, confirmed_at)) = self.mapped.replace((mapped, now)) else {
            return Handled::Consumed;
        };

        let idle_time = now.saturating_duration_since(confirmed_at);
        if previous == mapped {
            env.keepalive.held_for(idle_time);
            Handled::Consumed
        } else {
            env.keepalive.moved_after(idle_time);
            Handled::Moved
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
    fn send_request(&mut self, env: &mut Env, now: Instant, is_plain: bool) {
        let id = env.transaction_id();

        if is_plain {
            env.transmit_main(now, self.server, stun::binding(id));
            self.state = State::InFlight { id, sent: 1, retransmit_at: now + FIRST_RTO, is_plain };
        } else {
            self.transmit(env, now, id, 0);
        }
    }

    /// Sends or retransmits a request that carries the username or full credential. `sent` is the
    /// number of earlier transmissions.
    fn transmit(&mut self, env: &mut Env, now: Instant, id: TransactionId, sent: u32) {
        let payload = match &self.credential {
            Some(credential) if !self.is_nonce_stale => stun::binding_authenticated(id, credential),
            // Sending only the username prompts the server to issue a challenge.
            _ => stun::binding_named(id, &self.username),
        };
        env.transmit_main(now, self.server, payload);

        let timeout = if sent == 0 { FIRST_RTO } else { MAX_RTO };
        let retransmit_at = now + timeout;
        self.state = State::InFlight { id, sent: sent + 1, retransmit_at, is_plain: false };
    }

    /// Schedules the next request for approximately `delay` from now.
    fn schedule_next(&mut self, env: &mut Env, now: Instant, delay: Duration) {
        // Send up to 10% early so that nodes that joined together do not stay synchronized. An idle
        // node aligns the request with its other keepalives instead.
        let jittered = now + delay - scale(delay / 10, env.rng.next_u32());
        let mut until = env.keepalive.beat_for(now + delay).unwrap_or(jittered);

        // Refresh just before a peer's next connectivity check. If that would be too soon after
        // this request, skip it; the next refresh can be aligned with the check after that.
        if let Some(before_check) = self.before_check.take()
            && before_check > now + delay / 4
        {
            until = until.min(before_check);
        }

        self.state = State::Idle { until };
    }
}
