//! The controlled ICE agent (RFC 8445), with consent freshness (RFC 7675).
//!
//! The node has one socket, so a candidate pair is identified by the page's address. The agent
//! sends checks to the page's candidates, which opens the node's own NAT. It responds to
//! authenticated checks from any source, because browsers hide their local addresses.
//!
//! A source address can be forged. An address is therefore only *confirmed* once it has responded
//! to one of our checks, and messages are only sent to a confirmed address.
//!
//! Nominations are ignored, because a browser may nominate several pairs and switch between them.
//! Instead, the agent follows the confirmed address from which the page sends its data.

mod checks;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_stun::{Message, TransactionId};

pub(crate) use checks::Checks;
pub use checks::{is_ice, requested_ufrag};

/// The number of candidates that a channel accepts from its page.
pub const MAX_CANDIDATES: usize = 8;
/// The number of candidates and check sources that are remembered. The oldest one is evicted.
pub(crate) const MAX_PAIRS: usize = 16;
/// The number of checks for a candidate, which spans about twelve seconds.
const CANDIDATE_CHECKS: u8 = 16;
/// The number of checks that a request triggers. It is low because the source may be forged.
const TRIGGERED_CHECKS: u8 = 3;
/// The number of DTLS datagrams that may be sent before an address is confirmed. This lets the
/// handshake start a round trip sooner.
const MAX_UNCONFIRMED_DATAGRAMS: u8 = 2;
/// The interval between checks doubles from the first value up to the second.
const FIRST_CHECK_INTERVAL: Duration = Duration::from_millis(100);
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The number of recent checks per pair for which a response is accepted.
const MAX_PENDING_CHECKS: usize = 8;
/// The timing of consent checks (RFC 7675, section 5.1).
const CONSENT_INTERVAL: Duration = Duration::from_secs(4);
/// The random part of the interval keeps the checks of many channels from synchronizing.
const CONSENT_JITTER: Duration = Duration::from_secs(2);
const CONSENT_LIFETIME: Duration = Duration::from_secs(30);

/// The state of one address of the page.
struct Pair {
    remote: SocketAddr,
    /// Whether an authenticated request or response has arrived from this address.
    is_source: bool,
    consent_until: Option<Instant>,
    pending: VecDeque<TransactionId>,
    checks_left: u8,
    next_check: Instant,
    interval: Duration,
}

impl Pair {
    fn is_confirmed(&self, now: Instant) -> bool {
        self.consent_until.is_some_and(|until| now < until)
    }

    /// Returns when the next check is due. Only the selected pair has its consent renewed.
    fn check_due(&self, selected: Option<SocketAddr>) -> Option<Instant> {
        let needs_consent = selected == Some(self.remote) && self.consent_until.is_some();
        (self.checks_left > 0 || needs_consent).then_some(self.next_check)
    }

    fn start_checks(&mut self, now: Instant, count: u8) {
        self.checks_left = self.checks_left.max(count);
        self.next_check = now;
        self.interval = FIRST_CHECK_INTERVAL;
    }
}

pub(crate) struct Agent {
    checks: Checks,
    pairs: Vec<Pair>,
    candidates: Vec<SocketAddr>,
    selected: Option<SocketAddr>,
    unconfirmed_datagrams_left: u8,
    /// The channel drains this after every input.
    transmits: VecDeque<(SocketAddr, Vec<u8>)>,
}

impl Agent {
    pub(crate) const fn new(checks: Checks) -> Self {
        Self {
            checks,
            pairs: Vec::new(),
            candidates: Vec::new(),
            selected: None,
            unconfirmed_datagrams_left: MAX_UNCONFIRMED_DATAGRAMS,
            transmits: VecDeque::new(),
        }
    }

    pub(crate) fn add_candidate(&mut self, now: Instant, remote: SocketAddr) {
        if self.candidates.len() == MAX_CANDIDATES || self.candidates.contains(&remote) {
            return;
        }

        self.candidates.push(remote);
        self.pair_or_insert(now, remote).start_checks(now, CANDIDATE_CHECKS);
        self.handle_timeout(now);
    }

    /// Processes a STUN message, and returns whether it was authenticated.
    pub(crate) fn handle(&mut self, now: Instant, source: SocketAddr, datagram: &[u8]) -> bool {
        let Ok(message) = Message::parse(datagram) else { return false };
        if !self.checks.is_valid_request(&message) {
            return self.handle_response(now, source, &message);
        }

        self.transmits.push_back((source, self.checks.response(message.transaction_id(), source)));
        let pair = self.pair_or_insert(now, source);
        pair.is_source = true;
        if !pair.is_confirmed(now) {
            pair.start_checks(now, TRIGGERED_CHECKS);
        }

        if self.consent_until().is_none() {
            self.selected = Some(source);
        }
        self.handle_timeout(now);
        true
    }

    fn handle_response(&mut self, now: Instant, source: SocketAddr, message: &Message<'_>) -> bool {
        let Some(pair) = self.pairs.iter_mut().find(|pair| pair.remote == source) else { return false };
        if !pair.pending.contains(&message.transaction_id()) || !self.checks.is_valid_response(message) {
            return false;
        }

        pair.pending.clear();
        pair.is_source = true;
        pair.consent_until = Some(now + CONSENT_LIFETIME);
        pair.checks_left = 0;
        let random = u32::from(message.transaction_id().0[0]);
        pair.next_check = now + CONSENT_INTERVAL + CONSENT_JITTER * random / 256;
        pair.interval = MAX_CHECK_INTERVAL;

        // A browser responds to checks before it knows our parameters, when it is not yet ready for
        // DTLS. Only a request may therefore select the first pair.
        if self.selected.is_some() && self.consent_until().is_none() {
            self.selected = Some(source);
        }
        true
    }

    /// Selects the source of authenticated data, if it is confirmed.
    pub(crate) fn follow(&mut self, now: Instant, source: SocketAddr) {
        if self.pair(source).is_some_and(|pair| pair.is_confirmed(now)) {
            self.selected = Some(source);
        }
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        for pair in &mut self.pairs {
            if pair.check_due(self.selected).is_none_or(|due| now < due) {
                continue;
            }

            let (id, request) = self.checks.request();
            self.transmits.push_back((pair.remote, request));
            pair.pending.push_front(id);
            pair.pending.truncate(MAX_PENDING_CHECKS);

            pair.checks_left = pair.checks_left.saturating_sub(1);
            pair.next_check = now + pair.interval;
            pair.interval = MAX_CHECK_INTERVAL.min(2 * pair.interval);
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.pairs.iter().filter_map(|pair| pair.check_due(self.selected)).min()
    }

    pub(crate) fn poll_transmit(&mut self) -> Option<(SocketAddr, Vec<u8>)> {
        self.transmits.pop_front()
    }

    /// Returns the destination for one DTLS datagram, or `None` if it must be dropped.
    pub(crate) fn next_destination(&mut self) -> Option<SocketAddr> {
        if self.consent_until().is_none() {
            self.unconfirmed_datagrams_left = self.unconfirmed_datagrams_left.checked_sub(1)?;
        }
        self.selected
    }

    /// Returns the address in use. During the handshakes, it may be unconfirmed.
    pub(crate) const fn selected(&self) -> Option<SocketAddr> {
        self.selected
    }

    /// Returns when the consent of the selected address expires, or `None` if it never gave any.
    pub(crate) fn consent_until(&self) -> Option<Instant> {
        self.pair(self.selected?)?.consent_until
    }

    pub(crate) fn addrs(&self) -> impl Iterator<Item = SocketAddr> {
        self.pairs.iter().map(|pair| pair.remote)
    }

    pub(crate) fn sources(&self) -> impl Iterator<Item = SocketAddr> {
        self.pairs.iter().filter(|pair| pair.is_source).map(|pair| pair.remote)
    }

    fn pair(&self, remote: SocketAddr) -> Option<&Pair> {
        self.pairs.iter().find(|pair| pair.remote == remote)
    }

    fn pair_or_insert(&mut self, now: Instant, remote: SocketAddr) -> &mut Pair {
        if let Some(index) = self.pairs.iter().position(|pair| pair.remote == remote) {
            return &mut self.pairs[index];
        }

        if self.pairs.len() == MAX_PAIRS {
            let oldest_unselected = usize::from(self.selected == Some(self.pairs[0].remote));
            self.pairs.remove(oldest_unselected);
        }

        let index = self.pairs.len();
        self.pairs.push(Pair {
            remote,
            is_source: false,
            consent_until: None,
            pending: VecDeque::new(),
            checks_left: 0,
            next_check: now,
            interval: FIRST_CHECK_INTERVAL,
        });
        &mut self.pairs[index]
    }
}
