//! Exchanges the descriptions of a data channel over the relayed pair.
//!
//! Signals are STUN indications that are encrypted and authenticated with a ticket's keys. Unlike a
//! QUIC connection, they need no handshake and no permission beyond the ticket, and they do not
//! keep an unused path alive. A node without data channels ignores them.
//!
//! Each node repeats its complete description until the peer acknowledges it. Candidates are only
//! ever appended, so their number serves as the description's version.

use std::collections::VecDeque;

use meetpoint_proto::TicketId;
use meetpoint_proto::rate::FixedWindow;
use web_time::{Duration, Instant};

use super::{Context, Output, PathAgent, Timer};
use crate::api::CandidatePair;
use crate::data_channel::{DataChannelCommand, Description, Signal, SignalBody};
use crate::stun::{self, Datagram, TransactionId};

/// The delay before a description is first repeated.
const RETRANSMIT_DELAY: Duration = Duration::from_millis(250);
/// The number of times that this delay is doubled.
const MAX_DOUBLINGS: u32 = 3;
/// The number of offers that are accepted from a peer within [`OFFER_WINDOW`]. Each one costs a
/// certificate and a round of ICE checks.
const MAX_OFFERS: u32 = 8;
const OFFER_WINDOW: Duration = Duration::from_secs(10);
/// The number of sessions that are remembered, so that a late offer cannot replace a newer one.
const MAX_PAST_SESSIONS: usize = 32;

/// The two descriptions of one channel.
#[derive(Debug)]
pub(super) struct Exchange {
    pub(super) session: u64,
    /// This node's description, until the peer has acknowledged it.
    unacknowledged: Option<Description>,
    transmissions: u32,
    remote: Option<Description>,
}

impl Exchange {
    pub(super) fn new(session: u64) -> Self {
        Self { session, unacknowledged: None, transmissions: 0, remote: None }
    }

    pub(super) fn set_local(&mut self, description: Description) {
        self.unacknowledged = Some(description);
        self.transmissions = 0;
    }

    /// Returns whether the description has been repeated too often for packet loss to explain it.
    pub(super) fn was_ignored(&self) -> bool {
        self.transmissions > 2 * MAX_DOUBLINGS
    }
}

/// Rejects offers that are outdated or too frequent.
#[derive(Debug)]
pub(super) struct OfferFilter {
    rate: FixedWindow,
    sessions: VecDeque<u64>,
}

impl Default for OfferFilter {
    fn default() -> Self {
        Self { rate: FixedWindow::new(MAX_OFFERS, OFFER_WINDOW), sessions: VecDeque::new() }
    }
}

impl OfferFilter {
    fn admit(&mut self, now: Instant, session: u64) -> bool {
        if self.sessions.contains(&session) || self.rate.take(now).is_err() {
            return false;
        }

        self.sessions.push_front(session);
        self.sessions.truncate(MAX_PAST_SESSIONS);
        true
    }
}

impl PathAgent {
    /// Handles an indication that was authenticated with `ticket`.
    pub(super) fn on_signal(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        pair: CandidatePair,
        ticket: TicketId,
        message: &Datagram<'_>,
    ) {
        let Some(channels) = &mut self.channels else { return };
        if !self.keys.is_new(message.id()) {
            cx.counters.checks_repeated += 1;
            return;
        }
        let plaintext = self.keys.get(ticket).and_then(|keys| message.signal(&keys.recv));
        let Some(Signal { session, body }) = plaintext.as_deref().and_then(Signal::decode) else {
            cx.counters.malformed += 1;
            return;
        };
        channels.has_peer_signaled = true;

        let is_offer = !channels.params.setup.is_offerer && matches!(body, SignalBody::Description(_));
        if is_offer && channels.offers.admit(now, session) {
            self.close_channel(cx);
            self.open_channel(now, cx, session);
        }

        let current = self.attempt().map(|attempt| &mut attempt.exchange);
        let Some(exchange) = current.filter(|exchange| exchange.session == session) else { return };
        match body {
            SignalBody::Description(description) => {
                let version = description.candidates.len();
                if exchange.remote.as_ref().is_none_or(|known| known.candidates.len() < version) {
                    exchange.remote = Some(description);
                    self.connect_channel();
                }
                self.send_signal(cx, pair, session, SignalBody::Ack(version as u8));
            }
            SignalBody::Ack(version) => {
                exchange.unacknowledged.take_if(|local| local.candidates.len() == usize::from(version));
            }
            SignalBody::Close => self.fail_channel(now, cx),
        }
    }

    /// Gives the driver the peer's description, with the candidates that may be checked.
    pub(super) fn connect_channel(&mut self) {
        let Some(channels) = &self.channels else { return };
        let Some(attempt) = &channels.current else { return };
        let Some(mut remote) = attempt.exchange.remote.clone() else { return };

        remote.candidates = channels.params.targets.select(&remote.candidates);
        self.push(Output::DataChannel { id: attempt.id, command: DataChannelCommand::Connect(remote) });
    }

    /// Sends or repeats this node's description while the channel is still connecting.
    pub(super) fn send_description_if_due(&mut self, now: Instant, cx: &mut Context<'_>) {
        if self.timers.get(&Timer::Signal).is_some() {
            return;
        }
        let Some(pair) = self.pairs.selected() else { return };
        let Some(attempt) = self.attempt().filter(|attempt| !attempt.is_open) else { return };
        let exchange = &mut attempt.exchange;
        let Some(description) = exchange.unacknowledged.clone() else { return };

        let session = exchange.session;
        let delay = RETRANSMIT_DELAY * (1 << exchange.transmissions.min(MAX_DOUBLINGS));
        exchange.transmissions += 1;

        self.timers.set(Timer::Signal, Some(now + delay));
        self.send_signal(cx, pair, session, SignalBody::Description(description));
    }

    pub(super) fn send_signal(
        &mut self,
        cx: &mut Context<'_>,
        pair: CandidatePair,
        session: u64,
        body: SignalBody,
    ) {
        let Some(keys) = self.keys.proven().and_then(|ticket| self.keys.get(ticket)) else { return };
        let Some(plaintext) = (Signal { session, body }).encode() else { return };

        let payload =
            stun::signal(TransactionId::random(cx.rng), self.keys.check_name(), &keys.send, plaintext);
        self.push(Output::Transmit { pair, payload, ttl: None });
    }
}
