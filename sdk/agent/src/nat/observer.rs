//! Has the main socket's mapping observed by the server, and keeps it alive.
//!
//! Bindings go to the server's primary address and to no other: a packet of the main socket to the
//! alternate address would open an address-restricted NAT for the very dial-back that is to prove
//! that the node can be reached unasked.
//!
//! The first Binding only names the user, and the server challenges it (RFC 8489, section 9.2.4);
//! all later ones carry the nonce, so the server sees one that was delivered to that very source.
//!
//! A refresh that only checks whether the mapping is unchanged is a plain Binding, a fifth of the size, with an unprotected answer.
//! If that answer names another mapping, or does not come, an authenticated Binding follows, and only its answer is believed. A
//! nonce is valid only for the source that it was made for, so after a move the first Binding again only names the user.
//!
//! The answers name the mapping. A changed mapping means that the NAT has forgotten the node or was restarted: no peer reaches it
//! where it used to be.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::backoff::scale;
use crate::env::Env;
use crate::stun::{self, Class, Credential, Datagram, TransactionId};

/// First retransmission. RFC 8489, section 6.2.1 suggests 500 ms and allows less; a node that
/// joins waits for the answer.
const FIRST_RTO: Duration = Duration::from_millis(200);
/// Longest retransmission timeout. Two exchanges must succeed within the server's timeout of 5 s, even where a quarter of all
/// packets gets lost; a doubling wait fails there for one node in fifty.
const MAX_RTO: Duration = Duration::from_millis(300);
/// Transmissions of one request (RFC 8489 calls it Rc and has 7): 4.4 s.
const MAX_SENDS: u32 = 15;
/// Delay between two attempts when nothing answers: UDP may be let through later.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// While another server answers, that delay doubles up to this: the address may be unreachable from this network for good.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(160);
/// Challenges answered in a row; more means that the credential is not accepted.
const MAX_CHALLENGES: u32 = 3;

#[derive(Debug)]
enum State {
    /// The next request is due then.
    Idle { until: Instant },
    /// A request is under way; a plain one, to see whether anything has changed.
    Asking { id: TransactionId, sent: u32, again_at: Instant, is_plain: bool },
}

/// Whether a server answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Contact {
    /// The first request is under way.
    Unknown,
    Answers,
    /// A request got no answer after all its transmissions, and nothing has answered since.
    Silent,
}

/// The result of giving a datagram to an observer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Handled {
    /// The datagram is for another part of the agent.
    Foreign,
    /// The datagram belongs to the observation.
    Taken,
    /// The datagram belongs to the observation, and shows another mapping than before.
    Moved,
}

/// The observation by one server.
#[derive(Debug)]
pub(crate) struct Observer {
    server: SocketAddr,
    username: String,
    password: String,
    credential: Option<Credential>,
    challenges: u32,
    /// The server was seen to give the node another mapping than the one that the challenge came to.
    is_outdated: bool,
    state: State,
    contact: Contact,
    /// The delay after the last request that got no answer.
    retry_delay: Duration,
    /// The mapping, and when the server last named it.
    mapped: Option<(SocketAddr, Instant)>,
    /// Shortly before a peer's next check, if that is known.
    before_check: Option<Instant>,
}

impl Observer {
    pub(crate) fn new(now: Instant, server: SocketAddr, username: String, password: String) -> Self {
        let state = State::Idle { until: now };
        Self {
            server,
            username,
            password,
            credential: None,
            challenges: 0,
            is_outdated: false,
            state,
            contact: Contact::Unknown,
            retry_delay: RETRY_DELAY,
            mapped: None,
            before_check: None,
        }
    }

    pub(crate) fn server(&self) -> SocketAddr {
        self.server
    }

    /// Whether the server has answered, and has not fallen silent since.
    pub(crate) fn answers(&self) -> bool {
        self.contact == Contact::Answers
    }

    /// The mapping, unless the server has fallen silent.
    pub(crate) fn live_mapping(&self) -> Option<SocketAddr> {
        self.mapped().filter(|_| !self.is_silent())
    }

    /// The credential that answers the server's challenge; other requests from the same socket can use it too.
    pub(crate) fn credential(&self) -> Option<&Credential> {
        self.credential.as_ref()
    }

    /// No UDP of this family gets to the server, or none back.
    pub(crate) fn is_silent(&self) -> bool {
        self.contact == Contact::Silent
    }

    /// The mapping that the server named last.
    pub(crate) fn mapped(&self) -> Option<SocketAddr> {
        self.mapped.map(|(mapped, _)| mapped)
    }

    pub(crate) fn deadline(&self) -> Instant {
        match self.state {
            State::Idle { until, .. } => until,
            State::Asking { again_at, .. } => again_at,
        }
    }

    /// Whether a request is due or under way, to a server that responded to the last one.
    pub(crate) fn is_asking(&self, now: Instant) -> bool {
        self.answers() && !matches!(self.state, State::Idle { until } if until > now)
    }

    /// Schedules an observation for `at` at the latest.
    pub(crate) fn look_by(&mut self, at: Instant) {
        if let State::Idle { until } = &mut self.state {
            *until = at.min(*until);
        }
    }

    /// Schedules an observation for `at`, and an earlier one if the mapping would otherwise go unobserved for longer than
    /// `longest`; at once only if that is imminent.
    pub(crate) fn look_at(&mut self, now: Instant, at: Instant, longest: Duration) {
        self.before_check = Some(at);
        if let (State::Idle { until }, Some((_, heard))) = (&mut self.state, self.mapped)
            && *until > now
        {
            *until = at.min(heard + longest);
        }
    }

    /// Whether the server has named the mapping since `then`, or at most `before` earlier.
    pub(crate) fn has_looked_since(&self, then: Instant, before: Duration) -> bool {
        self.mapped.is_some_and(|(_, heard)| heard + before >= then)
    }

    /// Asks at once: the network is another one, and so may be the mapping.
    pub(crate) fn refresh(&mut self, now: Instant) {
        self.state = State::Idle { until: now };
        self.mapped = None;
    }

    /// `has_answer` says that some server answers the node.
    pub(crate) fn handle_timeout(&mut self, env: &mut Env, now: Instant, has_answer: bool) {
        match self.state {
            State::Idle { until } if until <= now => {
                let is_plain = self.credential.is_some() && self.mapped.is_some();
                self.ask(env, now, is_plain);
            }
            State::Asking { sent, again_at, .. } if again_at <= now && sent >= MAX_SENDS => {
                let is_spare = self.is_silent() && has_answer;
                self.retry_delay =
                    if is_spare { MAX_RETRY_DELAY.min(self.retry_delay * 2) } else { RETRY_DELAY };
                self.contact = Contact::Silent;
                self.rest(env, now, self.retry_delay);
            }
            // The server does not answer plain Bindings if too many come from one address. It does answer authenticated ones.
            State::Asking { again_at, is_plain: true, .. } if again_at <= now => self.ask(env, now, false),
            State::Asking { id, sent, again_at, .. } if again_at <= now => self.transmit(env, now, id, sent),
            State::Idle { .. } | State::Asking { .. } => {}
        }
    }

    /// Takes a datagram of the server, if it is for this observer.
    pub(crate) fn handle(&mut self, env: &mut Env, now: Instant, datagram: &Datagram<'_>) -> Handled {
        let State::Asking { id, is_plain, .. } = self.state else { return Handled::Foreign };
        if datagram.id() != id {
            return Handled::Foreign;
        }
        self.contact = Contact::Answers;
        match (datagram.class(), datagram.error_code()) {
            (Class::Success, _) if is_plain => {
                if self.mapped().is_some_and(|known| datagram.mapped() != Some(known)) {
                    self.is_outdated = true;
                    self.ask(env, now, false);
                    return Handled::Taken;
                }
                let seen = self.compare(env, now, datagram.mapped());
                let refresh = env.keepalive.interval();
                self.rest(env, now, refresh);
                return seen;
            }
            (Class::Success, _) => {
                if self.credential.as_ref().is_some_and(|credential| datagram.verify(credential.key())) {
                    self.challenges = 0;
                    let seen = self.compare(env, now, datagram.mapped());
                    let refresh = env.keepalive.interval();
                    self.rest(env, now, refresh);
                    return seen;
                }
            }
            (Class::Error, Some(401 | 438)) => self.challenged(env, now, datagram),
            (Class::Error, _) => self.rest(env, now, RETRY_DELAY),
            (Class::Request | Class::Indication, _) => return Handled::Foreign,
        }
        Handled::Taken
    }

    /// Notes the mapping, which the server has named under the credential.
    fn compare(&mut self, env: &mut Env, now: Instant, mapped: Option<SocketAddr>) -> Handled {
        let Some(mapped) = mapped else { return Handled::Taken };
        let Some((before, heard)) = self.mapped.replace((mapped, now)) else { return Handled::Taken };
        let silence = now.saturating_duration_since(heard);
        if before == mapped {
            env.keepalive.held_for(silence);
            return Handled::Taken;
        }
        env.keepalive.moved_after(silence);
        Handled::Moved
    }

    fn challenged(&mut self, env: &mut Env, now: Instant, datagram: &Datagram<'_>) {
        self.credential = datagram.challenge(&self.username, &self.password);
        self.is_outdated = false;
        self.challenges += 1;
        if self.credential.is_none() || self.challenges > MAX_CHALLENGES {
            self.challenges = 0;
            self.rest(env, now, RETRY_DELAY);
        } else {
            self.ask(env, now, false);
        }
    }

    fn ask(&mut self, env: &mut Env, now: Instant, is_plain: bool) {
        let id = env.transaction_id();
        if is_plain {
            env.transmit_main(now, self.server, stun::binding(id));
            self.state = State::Asking { id, sent: 1, again_at: now + FIRST_RTO, is_plain };
        } else {
            self.transmit(env, now, id, 0);
        }
    }

    fn transmit(&mut self, env: &mut Env, now: Instant, id: TransactionId, sent: u32) {
        let payload = match self.credential.as_ref().filter(|_| !self.is_outdated) {
            Some(credential) => stun::binding_authenticated(id, credential),
            None => stun::binding_named(id, &self.username),
        };
        env.transmit_main(now, self.server, payload);
        let again_at = now + if sent == 0 { FIRST_RTO } else { MAX_RTO };
        self.state = State::Asking { id, sent: sent + 1, again_at, is_plain: false };
    }

    /// Waits for the next refresh, which is up to a tenth early, so that nodes which joined together do not ask together for ever.
    fn rest(&mut self, env: &mut Env, now: Instant, wait: Duration) {
        use rand_chacha::rand_core::Rng;
        let until = now + wait - scale(wait / 10, env.rng.next_u32());
        let until = env.keepalive.beat_for(now + wait).unwrap_or(until);
        // Just after an observation this one is not needed: the time of the next check is known soon.
        let before_check = self.before_check.take().filter(|at| *at > now + wait / 4);
        self.state = State::Idle { until: before_check.map_or(until, |at| until.min(at)) };
    }
}
