//! Request handling that is common to all STUN and TURN methods.
//!
//! This module identifies the sender, checks its credentials, applies the response rate limits and
//! writes error responses.

use std::net::SocketAddr;
use std::time::Instant;

use meetpoint_stun::{IntegrityKey, Writer};

use crate::attr;
use crate::auth::{Login, LoginFault, Refusal, is_from_node};
use crate::budget::BudgetKey;
use crate::credentials::TimeLimited;
use crate::failed_logins::FailedLogin;
use crate::five_tuple::FiveTuple;
use crate::listeners::ListenerInfo;
use crate::message::{ALLOCATE, ATTRIBUTE_HEADER_LEN, BINDING, Class, HEADER_LEN, Message};
use crate::nonce::Origin;
use crate::refusals::{RefusalReason, Requester};
use crate::server::StunServer;

/// Length of a FINGERPRINT with its header.
pub(crate) const FINGERPRINT_LEN: usize = ATTRIBUTE_HEADER_LEN + 4;
/// Unknown attributes listed in a 420 response. The list is bounded because the sender of the request chooses its length.
pub(crate) const MAX_UNKNOWN: usize = 32;

/// The shortest request that gets a challenge, without its FINGERPRINT: an Allocate with nothing but
/// REQUESTED-TRANSPORT, which has 28 bytes. With the default realm, the challenge has three times
/// as many. A shorter request gets 400, because a challenge would amplify it more than that.
const SHORTEST_CHALLENGED_LEN: usize = HEADER_LEN + ATTRIBUTE_HEADER_LEN + 4;

/// A request and where it came from.
pub(crate) struct Request<'a> {
    pub(crate) now: Instant,
    pub(crate) listener: ListenerInfo,
    /// Where the response goes.
    pub(crate) tuple: FiveTuple,
    /// The source. An IPv4-mapped address, which a dual-stack socket reports, is given as IPv4.
    pub(crate) source: SocketAddr,
    pub(crate) message: Message<'a>,
    /// Request and listener are both on loopback, so the source cannot be spoofed from outside. No budget is charged.
    pub(crate) is_exempt: bool,
}

impl<'a> Request<'a> {
    pub(crate) fn new(now: Instant, listener: ListenerInfo, tuple: FiveTuple, message: Message<'a>) -> Self {
        let source = SocketAddr::new(tuple.client.ip().to_canonical(), tuple.client.port());
        let is_exempt = listener.addr.ip().is_loopback() && source.ip().is_loopback();
        Self { now, listener, tuple, source, message, is_exempt }
    }

    /// The budget that pays for the response if the request has no valid nonce. TCP's handshake has proven the source of a
    /// request on a stream.
    pub(crate) fn payer_without_nonce(&self) -> BudgetKey {
        if self.listener.transport.is_stream() {
            BudgetKey::Proven(self.source)
        } else {
            BudgetKey::Unproven(self.source.ip())
        }
    }

    /// Identifies the sender in a refusal, without verifying its credentials.
    pub(crate) fn sender(&self) -> Requester<'_> {
        let username = self.message.attribute(attr::USERNAME).unwrap_or_default();
        let user = str::from_utf8(username).ok().and_then(|name| TimeLimited::parse(name)?.user);
        Requester { guest: None, user: user.map_or(username, str::as_bytes), client: self.source }
    }

    /// The origin for which the request's nonce has to be valid.
    pub(crate) fn origin(&self) -> Origin {
        Origin { source: self.source, is_stream: self.listener.transport.is_stream() }
    }

    /// True if the source is certainly the sender's own, so that a long response can hit nobody else.
    pub(crate) fn is_unspoofed(&self) -> bool {
        self.is_exempt || self.listener.transport.is_stream()
    }
}

/// The errors of TURN (RFC 8656, section 19).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TurnError {
    BadRequest,
    Forbidden,
    /// RFC 8016, section 3.4.
    MobilityForbidden,
    AllocationMismatch,
    AddressFamilyNotSupported,
    WrongCredentials,
    UnsupportedTransport,
    PeerFamilyMismatch,
    AllocationQuotaReached,
    InsufficientCapacity,
}

impl TurnError {
    pub(crate) const fn code(self) -> u16 {
        match self {
            Self::BadRequest => 400,
            Self::Forbidden => 403,
            Self::MobilityForbidden => 405,
            Self::AllocationMismatch => 437,
            Self::AddressFamilyNotSupported => 440,
            Self::WrongCredentials => 441,
            Self::UnsupportedTransport => 442,
            Self::PeerFamilyMismatch => 443,
            Self::AllocationQuotaReached => 486,
            Self::InsufficientCapacity => 508,
        }
    }
}

/// Why a request gets an error response.
#[derive(Clone, Copy)]
pub(crate) enum Failure<'l> {
    /// 420 with these attributes.
    UnknownAttributes(&'l [u16]),
    /// The credential mechanism refuses it.
    Refused(Refusal),
    /// TURN refuses it.
    Turn(TurnError),
}

impl Failure<'_> {
    pub(crate) const BAD_REQUEST: Self = Self::Refused(Refusal::BadRequest);

    const fn code(self) -> u16 {
        match self {
            Self::Refused(refusal) => refusal.code(),
            Self::UnknownAttributes(_) => 420,
            Self::Turn(error) => error.code(),
        }
    }
}

impl StunServer {
    /// Checks nonce, budget and credentials of a request, and returns its credentials. If something is wrong, an error
    /// response has been sent, or the request was dropped.
    ///
    /// Credentials that have expired are good only for requests about an existing allocation. Whether they are good for a Refresh
    /// depends on the allocation, and is decided in [`crate::relay`].
    pub(crate) fn authenticated<'a>(&mut self, request: &Request<'a>) -> Option<Login<'a>> {
        let message = &request.message;
        let Some(unix_s) = self.unix_s(request.now) else {
            self.counters.dropped.no_wall_time += 1;
            return None;
        };
        let claim = self.auth.check_nonce(message, request.origin(), unix_s);
        let is_proven =
            claim.as_ref().is_ok_and(|claim| !claim.has_stream_nonce || request.origin().is_stream);
        let budget_key =
            if is_proven { BudgetKey::Proven(request.source) } else { request.payer_without_nonce() };
        let is_charged = is_proven && self.relay.as_mut().is_some_and(|relay| relay.take_request(request));
        if !is_charged && !self.take_source(request, budget_key) {
            return None;
        }
        let may_be_expired = !matches!(message.method(), BINDING | ALLOCATE);
        let known = self.relay.as_ref().and_then(|relay| relay.credential_at(&request.tuple));
        let login =
            claim.and_then(|claim| self.auth.check_login(message, &claim, known, unix_s, may_be_expired));

        let refusal = match login {
            Ok(login) => return Some(login),
            // The source may be spoofed, so the failure must not be recorded against it.
            Err(Refusal::BadLogin(_)) if !is_proven => Refusal::Unauthenticated,
            Err(refusal) => refusal,
        };
        self.fail(request, None, Failure::Refused(refusal));
        None
    }

    /// Charges the budget of `budget_key`. False if it is spent.
    pub(crate) fn take_source(&mut self, request: &Request<'_>, budget_key: BudgetKey) -> bool {
        let is_taken = request.is_exempt || self.budgets.take_source(request.now, budget_key);
        self.counters.dropped.source_budget += u64::from(!is_taken);
        is_taken
    }

    /// Sends an error response, unless it would be longer than the request and the budget for that is spent. With `login`
    /// it has the same integrity protection as the request.
    pub(crate) fn fail(&mut self, request: &Request<'_>, login: Option<&Login<'_>>, failure: Failure<'_>) {
        let message = &request.message;
        if let Failure::Refused(Refusal::BadLogin(fault)) = failure {
            self.note_failed_login(request, fault);
        }
        let failure = match failure {
            Failure::Refused(_)
                if !request.is_unspoofed() && len_without_fingerprint(message) < SHORTEST_CHALLENGED_LEN =>
            {
                Failure::BAD_REQUEST
            }
            failure => failure,
        };
        let mut writer = Writer::new(Class::Error, message.method(), message.transaction_id());
        writer.error_code(failure.code());
        match failure {
            Failure::Refused(Refusal::BadRequest) | Failure::Turn(_) => {}
            Failure::UnknownAttributes(kinds) => writer.unknown_attributes(kinds),
            Failure::Refused(Refusal::Unauthenticated | Refusal::BadLogin(_) | Refusal::StaleNonce) => {
                let unix_s = self.unix_s(request.now).unwrap_or_default();
                self.auth.write_challenge(&mut writer, Some(message), request.origin(), unix_s);
            }
        }
        protect(&mut writer, login.map(|login| &login.key), message.has_fingerprint());
        let is_free = writer.wire_len() <= message.wire_len() || login.is_some() || request.is_unspoofed();
        if !is_free && !self.budgets.take_amplified(request.now) {
            self.counters.dropped.amplified_budget += 1;
            return;
        }
        self.counters.errors.count(failure.code());
        self.counters.errors_by_method.of(message.method()).count(failure.code());
        self.transmit(request.tuple, writer.finish());
    }
}

impl StunServer {
    /// Counts bad credentials, except those of nodes, which get new ones by themselves.
    fn note_failed_login(&mut self, request: &Request<'_>, fault: LoginFault) {
        if is_from_node(&request.message) {
            return;
        }

        let username = request.message.attribute(attr::USERNAME).unwrap_or_default();
        self.counters.failed_logins.count(fault);
        self.refusals.record(request.now, RefusalReason::Login(fault), request.sender(), None);
        self.failed_logins.add(request.source.ip(), FailedLogin::new(fault, username));
    }
}

/// The length of a message without its FINGERPRINT, which the response repeats.
fn len_without_fingerprint(message: &Message<'_>) -> usize {
    message.wire_len() - if message.has_fingerprint() { FINGERPRINT_LEN } else { 0 }
}

/// The comprehension-required attributes of a message that the server does not know, each once, in their order.
pub(crate) fn unknown_attributes<'l>(
    message: &Message<'_>,
    is_known: impl Fn(u16) -> bool,
    list: &'l mut [u16; MAX_UNKNOWN],
) -> &'l [u16] {
    let mut count = 0;
    for attribute in message.attributes() {
        let kind = attribute.kind;
        let is_unknown = attr::is_comprehension_required(kind) && !is_known(kind);
        if is_unknown && count < MAX_UNKNOWN && !list[..count].contains(&kind) {
            list[count] = kind;
            count += 1;
        }
    }
    &list[..count]
}

/// Adds the last attributes of a response: the integrity under the request's key, if it had good credentials, and
/// FINGERPRINT if the request had one.
pub(crate) fn protect(writer: &mut Writer, key: Option<&IntegrityKey>, has_fingerprint: bool) {
    if let Some(key) = key {
        writer.integrity(key);
    }
    if has_fingerprint {
        writer.fingerprint();
    }
}
