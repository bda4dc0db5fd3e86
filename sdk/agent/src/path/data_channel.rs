//! Opens, verifies and replaces the data channel of a path on which at least one node is a page.
//!
//! One node is the *offerer*: the page, or the lower ID of two pages. It opens a channel as soon as
//! it is introduced, so that the browser gathers candidates while the relayed pair is checked. The
//! other node opens its end when the offer arrives (see [`super::signaling`]).
//!
//! An open channel is a direct candidate pair, and has to pass the usual checks. A browser can
//! close it at any time, so a relayed pair stays on standby for as long as the channel is in use.

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::addr::{self, AddressClass};
use rand_chacha::rand_core::Rng;
use web_time::{Duration, Instant};

use super::signaling::{Exchange, OfferFilter};
use super::{Context, Output, PathAgent, Reason, Timer};
use crate::api::{BackoffConfig, Base, CandidatePair, PathKind};
use crate::backoff::Backoff;
use crate::data_channel::{
    DataChannelCommand, DataChannelEvent, DataChannelId, DataChannelSetup, IceCandidate, SignalBody,
};
use crate::synthetic::SyntheticAddr;

/// How long signaling, ICE, DTLS and SCTP may take together.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);
/// How long an open channel is kept although it does not pass a check.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval between those checks.
const VERIFY_INTERVAL: Duration = Duration::from_millis(250);
/// The backoff between offers. NATs that block one channel usually block the next one too.
const RETRY_BACKOFF: BackoffConfig =
    BackoffConfig { base: Duration::from_secs(1), max: Duration::from_secs(300), give_up_after: None };
/// The backoff is only reset by a channel that has lasted this long, which limits flapping.
const STABLE_TIME: Duration = Duration::from_secs(30);
/// The delay between offers to a peer that has never responded, and probably lacks the feature.
const UNSUPPORTED_RETRY_DELAY: Duration = Duration::from_secs(600);
/// The delay before a lost standby pair is restored. A node that is leaving is gone by then.
const STANDBY_DELAY: Duration = Duration::from_secs(1);
/// The minimum interval between the introductions that restore a lost standby pair.
const STANDBY_RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// What the latest introduction allows for a data channel.
#[derive(Debug)]
pub(crate) struct ChannelParams {
    pub(crate) setup: DataChannelSetup,
    pub(crate) targets: Targets,
}

/// The addresses to which ICE checks may be sent. They come from the server, so that a peer cannot
/// direct checks at a third party.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Targets {
    /// The candidates of a native node.
    Native(Vec<SocketAddr>),
    /// The IP addresses at which the server has seen a page. `is_nearby` means that this node is
    /// also a page, and may be on the same private network.
    Page { seen: Vec<IpAddr>, is_nearby: bool },
}

impl Targets {
    /// Returns the candidates to check, given those that the peer has signaled.
    pub(super) fn select(&self, signaled: &[IceCandidate]) -> Vec<IceCandidate> {
        let (seen, is_nearby) = match self {
            Self::Native(addrs) => return addrs.iter().copied().map(IceCandidate::Addr).collect(),
            Self::Page { seen, is_nearby } => (seen, *is_nearby),
        };

        let is_allowed = |candidate: &IceCandidate| match candidate {
            // Only a host on the local link can claim such a name, and only browsers resolve it.
            IceCandidate::Mdns { .. } => true,
            IceCandidate::Addr(addr) => {
                let ip = addr.ip();
                let is_private = addr::canonical(ip) == ip && addr::classify(ip) == AddressClass::Private;
                addr.port() != 0 && (seen.contains(&ip) || (is_nearby && is_private))
            }
        };
        signaled.iter().copied().filter(is_allowed).collect()
    }
}

/// The data channel state of one path.
#[derive(Debug)]
pub(super) struct Channels {
    pub(super) params: ChannelParams,
    pub(super) current: Option<Attempt>,
    pub(super) offers: OfferFilter,
    pub(super) has_peer_signaled: bool,
    backoff: Backoff,
}

/// One data channel, from its creation until it closes.
#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) id: DataChannelId,
    pub(super) exchange: Exchange,
    pub(super) is_open: bool,
    is_private_only: bool,
    verified_at: Option<Instant>,
}

impl PathAgent {
    /// Returns whether a data channel carries the data.
    pub(crate) fn uses_data_channel(&self) -> bool {
        self.pairs.is_data_channel_selected()
    }

    /// Applies the parameters from an introduction, and makes the first offer.
    pub(super) fn set_channel_params(&mut self, now: Instant, cx: &mut Context<'_>, params: ChannelParams) {
        if let Some(channels) = &mut self.channels {
            let has_moved = channels.params.targets != params.targets;
            channels.params = params;
            if has_moved {
                self.reset_channel_backoff();
                self.connect_channel();
            }
        } else {
            self.channels = Some(Box::new(Channels {
                params,
                current: None,
                offers: OfferFilter::default(),
                has_peer_signaled: false,
                backoff: Backoff::new(RETRY_BACKOFF),
            }));
        }

        self.offer_if_due(now, cx);
        self.add_channel_to_tickets(now, cx);
    }

    /// Allows an immediate offer, because one of the networks has changed.
    pub(super) fn reset_channel_backoff(&mut self) {
        if let Some(channels) = &mut self.channels {
            channels.backoff.reset();
            self.timers.set(Timer::ChannelBackoff, None);
        }
    }

    /// Handles a report from the driver.
    pub(super) fn on_channel_event(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        id: DataChannelId,
        event: DataChannelEvent,
    ) {
        let Some(attempt) = self.attempt().filter(|attempt| attempt.id == id) else { return };

        match event {
            DataChannelEvent::Described(description) => {
                attempt.exchange.set_local(description);
                self.timers.set(Timer::Signal, None);
            }
            DataChannelEvent::Opened if attempt.is_open => {}
            DataChannelEvent::Opened => {
                attempt.is_open = true;
                self.timers.set(Timer::ChannelDeadline, None);
                self.add_channel_to_tickets(now, cx);
            }
            DataChannelEvent::Closed => self.fail_channel(now, cx),
        }
    }

    /// Returns whether a pair uses a data channel that has closed, or belongs to another peer.
    pub(super) fn is_foreign_channel(&self, pair: CandidatePair) -> bool {
        let current = self.channels.as_ref().and_then(|channels| channels.current.as_ref());
        matches!(pair.base, Base::DataChannel(_))
            && current.is_none_or(|attempt| self.channel_pair(attempt.id) != pair)
    }

    /// Takes the next step that is due. This runs after every input and timeout.
    pub(super) fn review_channel(&mut self, now: Instant, cx: &mut Context<'_>) {
        if self.channels.is_none() {
            return;
        }
        if self.is_finished() {
            return self.close_channel(cx);
        }

        if self.is_open() {
            self.offer_if_due(now, cx);
            self.send_description_if_due(now, cx);
        }

        match self.open_channel_pair() {
            Some(pair) if self.pairs.is_valid(pair) => self.maintain_channel(now),
            Some(pair) => self.verify_channel(now, cx, pair),
            None => {}
        }
    }

    /// Closes a channel that may use public addresses, because the cluster has become private.
    pub(super) fn restrict_channel(&mut self, cx: &mut Context<'_>) {
        if self.attempt().is_some_and(|attempt| !attempt.is_private_only) {
            self.close_channel(cx);
        }
        self.channels.take_if(|channels| !channels.params.setup.is_private_only);
    }

    /// Closes the channel, notifies the peer and delays the next offer.
    pub(super) fn fail_channel(&mut self, now: Instant, cx: &mut Context<'_>) {
        let Some(channels) = &mut self.channels else { return };
        let Some(attempt) = &channels.current else { return };
        let session = attempt.exchange.session;

        if attempt.verified_at.is_some_and(|at| now >= at + STABLE_TIME) {
            channels.backoff.reset();
        }
        let is_unsupported = !channels.has_peer_signaled && attempt.exchange.was_ignored();
        let delay =
            if is_unsupported { UNSUPPORTED_RETRY_DELAY } else { channels.backoff.next_delay(cx.rng) };
        self.timers.set(Timer::ChannelBackoff, Some(now + delay));

        self.close_channel(cx);
        if let Some(pair) = self.pairs.selected() {
            self.send_signal(cx, pair, session, SignalBody::Close);
        }
    }

    /// Closes the channel, if there is one, and moves the data to the next best pair.
    pub(super) fn close_channel(&mut self, cx: &mut Context<'_>) {
        let current = self.channels.as_mut().and_then(|channels| channels.current.take());
        let Some(Attempt { id, .. }) = current else { return };

        for timer in [Timer::Signal, Timer::ChannelCheck, Timer::ChannelDeadline, Timer::Standby] {
            self.timers.set(timer, None);
        }
        self.retain(cx, |pair| pair.base != Base::DataChannel(id));
        self.push(Output::DataChannel { id, command: DataChannelCommand::Close });
    }

    /// Opens this node's end of a new channel.
    pub(super) fn open_channel(&mut self, now: Instant, cx: &mut Context<'_>, session: u64) {
        let Some(channels) = &mut self.channels else { return };
        let setup = channels.params.setup.clone();

        cx.budget.last_data_channel = cx.budget.last_data_channel.wrapping_add(1);
        let id = DataChannelId(cx.budget.last_data_channel);
        channels.current = Some(Attempt {
            id,
            exchange: Exchange::new(session),
            is_open: false,
            is_private_only: setup.is_private_only,
            verified_at: None,
        });

        self.timers.set(Timer::ChannelDeadline, Some(now + OPEN_TIMEOUT));
        self.push(Output::DataChannel { id, command: DataChannelCommand::Open(setup) });
    }

    /// Requests an introduction, which finds a new relayed pair.
    pub(super) fn restore_standby(&mut self, now: Instant) {
        self.timers.set(Timer::Standby, Some(now + STANDBY_RETRY_INTERVAL));
        self.push(Output::Allocate);
        self.push(Output::Introduce(Reason::Roam));
    }

    pub(super) fn attempt(&mut self) -> Option<&mut Attempt> {
        self.channels.as_mut()?.current.as_mut()
    }

    fn offer_if_due(&mut self, now: Instant, cx: &mut Context<'_>) {
        let Some(Channels { params, current: None, .. }) = self.channels.as_deref() else { return };
        let is_reachable = params.targets != Targets::Native(Vec::new());

        if params.setup.is_offerer && is_reachable && self.timers.get(&Timer::ChannelBackoff).is_none() {
            let session = cx.rng.next_u64();
            self.open_channel(now, cx, session);
        }
    }

    /// Lets the active tickets check an open channel, so that they report a direct outcome.
    fn add_channel_to_tickets(&mut self, now: Instant, cx: &mut Context<'_>) {
        let Some(pair) = self.open_channel_pair() else { return };

        for ticket in self.ticket_ids() {
            if let Some(punch) = self.tickets.get_mut(&ticket) {
                punch.add_late(now, &[pair]);
            }
            self.run_ticket(now, cx, ticket);
        }
    }

    /// Checks an open channel that has not been verified yet, or has stopped responding.
    fn verify_channel(&mut self, now: Instant, cx: &mut Context<'_>, pair: CandidatePair) {
        if self.timers.get(&Timer::ChannelDeadline).is_none() {
            self.timers.set(Timer::ChannelDeadline, Some(now + VERIFY_TIMEOUT));
        }

        if self.timers.get(&Timer::ChannelCheck).is_none()
            && let Some(ticket) = self.keys.proven()
        {
            // A check that pacing suppresses is retried like a lost one.
            let _ = self.send_check(now, cx, ticket, pair);
            self.timers.set(Timer::ChannelCheck, Some(now + VERIFY_INTERVAL));
        }
    }

    /// Ensures that the server learns of a verified channel, and that it has a standby pair.
    fn maintain_channel(&mut self, now: Instant) {
        self.timers.set(Timer::ChannelDeadline, None);
        let Some(channels) = &mut self.channels else { return };
        let Some(attempt) = &mut channels.current else { return };

        let is_unreported = attempt.verified_at.is_none() && channels.params.setup.is_offerer;
        attempt.verified_at.get_or_insert(now);
        if is_unreported && self.tickets.is_empty() {
            // A path can only be reported as the outcome of a ticket.
            self.push(Output::Introduce(Reason::Roam));
        }

        if self.pairs.valid().any(|pair| self.pairs.kind_of(pair) == PathKind::Relayed) {
            self.timers.set(Timer::Standby, None);
        } else if self.timers.get(&Timer::Standby).is_none() {
            self.timers.set(Timer::Standby, Some(now + STANDBY_DELAY));
        }
    }

    fn open_channel_pair(&self) -> Option<CandidatePair> {
        let attempt = self.channels.as_ref()?.current.as_ref()?;
        attempt.is_open.then(|| self.channel_pair(attempt.id))
    }

    fn channel_pair(&self, id: DataChannelId) -> CandidatePair {
        CandidatePair { base: Base::DataChannel(id), remote: SyntheticAddr::of(&self.peer).socket_addr() }
    }
}
