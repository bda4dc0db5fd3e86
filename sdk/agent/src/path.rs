//! The path to one peer: hole punching, which candidate pair carries data, and how long.
//!
//! A [`PathAgent`] is what WebRTC calls an ICE agent, for one peer. It knows nothing of servers, of other peers or of the rest of
//! the node, and can be read and tested alone (`tests.rs` lets two of them meet through a small NAT). Its owner passes in the state
//! that all paths share (pacing, extra sockets, this node's addresses and allocations) as a [`Context`].
//!
//! # A path's life
//!
//! 1. **A ticket** ([`Introduced`]) brings the peer's candidates and a key for each direction. Both sides send checks to
//!    all candidates at the same time ([`punch`]), from the main socket and through each allocation. A valid check from an
//!    address that was not named is answered, and checked at once. Where a symmetric NAT is in the way, the two sides follow
//!    plans that fit each other ([`plan`]): they predict or guess ports ([`guesses`]).
//! 2. **A pair is valid** once a check of this node was answered on it. The best valid pair is **selected** ([`pairs`]) and told as
//!    [`Output::Path`]: a direct one rather than a relayed one, and among pairs of one kind the quickest.
//! 3. **Consent checks** keep it. When any pair may have broken (an address changed, the peer is heard from
//!    elsewhere) they are all checked at once ([`validation`]). A pair that drops data is passed over ([`black_hole`]).
//! 4. A path that is only **relayed** asks now and then for a new ticket, to become direct, and moves to the best relay ([`relay_choice`]).
//! 5. While data flows, routes through other peers are measured. One that stays quicker is taken as a **detour** ([`detours`]).
//! 6. When no pair and no ticket is left, the path is over ([`PathAgent::is_over`]). Whether the node asks for the peer again
//!    is its owner's decision.
//!
//! # Invariants
//!
//! * A datagram goes to a peer only under a ticket, and not more often to one address than [`pace`] allows.
//! * Only a check under a ticket's key is answered. Only the answer to a check of this node is believed, and only on the pair that
//!   the check was sent on.
//! * Ports are guessed only at an address and in a window that the ticket names, and under one ticket of the node at a time.

mod black_hole;
mod checks;
mod context;
mod detours;
mod guesses;
mod keys;
mod pace;
mod pairs;
mod plan;
mod predict;
mod punch;
mod relay_choice;
mod sockets;
#[cfg(test)]
mod tests;
mod tickets;
mod validation;

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_proto::explain::BlackHole;
use meetpoint_proto::wire::{Candidate, PortWindow, TicketOutcome};
use meetpoint_proto::{NatBehavior, NodeId, TicketId};

use crate::api::{AllocationId, BackoffConfig, CandidatePair, DataLoss, Path, PathKind};
use crate::backoff::Backoff;
use crate::small::{SmallMap, SmallTimers};
use crate::stun::Datagram;
use black_hole::Detector;
pub(crate) use context::{Allocation, Allocations, Budget, Context};
use detours::Detours;
use keys::Keys;
pub(crate) use keys::{TicketKeys, senders};
use pairs::{Change, Pairs};
pub use plan::{Forbidden, Plan, plan};
use punch::Punch;
use relay_choice::RelayChoice;
use validation::{Cause, PathValidation};

/// The backoff between two attempts to reach a relayed peer directly. Each costs a ticket and its checks, and a pair that its NATs
/// keep apart stays apart until a network changes.
const UPGRADE_BACKOFF: BackoffConfig =
    BackoffConfig { base: Duration::from_secs(15), max: Duration::from_secs(600), give_up_after: None };
/// Time between two attempts where the NATs keep the two apart, as far as both know them. Whichever side's network
/// changes tries at once.
const HOPELESS_UPGRADE_INTERVAL: Duration = Duration::from_secs(30 * 60);
/// The longest time between two attempts while data flows, unless an attempt has to guess ports.
const BUSY_UPGRADE_INTERVAL: Duration = Duration::from_secs(15);
/// Delay of an attempt after a change of the network: the new mapping has to be observed first.
const UPGRADE_DELAY: Duration = Duration::from_secs(1);

/// One side's half of a ticket.
#[derive(Debug)]
pub(crate) struct Introduced {
    pub(crate) keys: TicketKeys,
    /// Where the peer may be reached.
    pub(crate) candidates: Vec<Candidate>,
    /// The behavior of both sides' NATs.
    pub(crate) own: Option<NatBehavior>,
    pub(crate) peer: Option<NatBehavior>,
    /// Ports that the symmetric NAT of the peer may use.
    pub(crate) window: Option<PortWindow>,
    /// The time until the first check, and until the last.
    pub(crate) start_in: Duration,
    pub(crate) expires_in: Duration,
    /// `false`: answer checks, and send none first.
    pub(crate) is_active: bool,
    /// Neither side has asked; only older servers introduce so.
    pub(crate) is_probe: bool,
    /// This side has asked.
    pub(crate) is_asked: bool,
    /// The start of the time that is reported to the application.
    pub(crate) since: Instant,
}

/// An input to [`PathAgent::handle`].
pub(crate) enum Input<'a> {
    /// There is a ticket for both.
    Introduced(Box<Introduced>),
    /// The peer can also be reached at these relayed addresses.
    Relayed { ticket: TicketId, remotes: &'a [SocketAddr] },
    /// The peer's check under this ticket, as [`PathAgent::authenticate`] has found.
    Check { pair: CandidatePair, ticket: TicketId, check: &'a Datagram<'a> },
    /// The answer to a check that this path has sent.
    CheckResponse { pair: CandidatePair, answer: &'a Datagram<'a> },
    /// `count` of the sockets that [`Output::OpenSockets`] asked for are there.
    SocketsOpened { ticket: TicketId, first: u16, count: u16 },
    /// There is one more allocation.
    Allocated(AllocationId),
    /// An allocation has followed this node to another mapping: pairs through it have to show that they still work.
    AllocationMoved(AllocationId),
    /// An allocation is gone, or given up.
    AllocationLost(AllocationId),
    /// Data can go on this pair through an allocation, or no longer.
    Channel { pair: CandidatePair, is_there: bool },
    /// This node's NAT has given it another mapping.
    Rebound,
    /// Something else may have broken any pair: all of them are validated anew.
    Revalidate,
    /// This node's network has changed, and what was impossible may be possible.
    NewNetwork,
    /// End the pairs and checks that the cluster no longer allows.
    Restrict,
    /// These peers may carry datagrams to this one, the nearest first, once that has been quicker for `after`.
    Carriers { carriers: &'a [NodeId], after: Duration },
    /// The server has chosen these relays for the two.
    RelayChoice(Vec<IpAddr>),
    /// The server or its relays have changed.
    NewRelays,
    /// Data flows.
    Busy,
    /// Data goes out, and none comes back.
    Unheard,
    /// Data has stopped flowing in both directions.
    Paused,
    /// Packets of full size are sent; `is_doubted` if they seem to be lost.
    ProbeSize { is_doubted: bool },
    /// Data is lost.
    DataLost(DataLoss),
    /// The application uses the path: a lost one is to be found again.
    Hold,
    /// The application makes a new connection over the path that there is. Meanwhile the path has to show that it works: a peer that
    /// was killed, and may have started anew elsewhere, has said no goodbye.
    Reused,
    /// The application no longer uses the path.
    Release,
    /// The introduction that [`Output::Introduce`] asked for an upgrade was not granted.
    NotIntroduced,
    /// All tickets end: the peer is no member any more.
    Revoked,
}

/// An action that the path's owner has to carry out.
#[derive(Debug)]
pub(crate) enum Output {
    /// Send a check, or the answer to one.
    Transmit { pair: CandidatePair, payload: Vec<u8>, ttl: Option<u8> },
    /// Create permissions for these addresses, before anything is sent to them through the allocation.
    Permit { allocation: AllocationId, remotes: Vec<SocketAddr> },
    /// Bind a TURN channel for this pair, if it goes through an allocation.
    Bind(CandidatePair),
    /// Ports are guessed from now on, from `count` extra sockets, or from the main one if there are none. Sockets of earlier
    /// guesses that no path uses are to be closed first.
    OpenSockets { first: u16, count: u16, ipv6: bool },
    /// Data goes on this pair from now on; `None`: there is no pair any more.
    Path(Option<Path>),
    /// The peer's data is to be taken from this pair too.
    Hear(CandidatePair),
    /// The last pair has died, and not because it was released.
    Lost {
        /// The application uses the path.
        is_held: bool,
    },
    /// The peer is reached: requests for it are fulfilled.
    Reached,
    /// A check went by and was answered, so the NATs need the next one after the keepalive's interval only.
    KeptAlive,
    /// Observe the mapping, unless that was done after `since`: this node's NAT may have changed it.
    Observe { since: Option<Instant> },
    /// An allocation may be needed.
    Allocate,
    /// [`PathAgent::needs_stream`] has changed.
    StreamDemand,
    /// [`PathAgent::chosen_relays`] need allocations.
    RelayDemand,
    /// The report for the server's choice of relays.
    Relayed { relays: Vec<IpAddr>, failed: Vec<IpAddr> },
    /// Some pair drops data, or none does any more.
    BlackHole(Option<BlackHole>),
    /// The two should be introduced anew.
    Introduce(Reason),
    /// The first check of the peer under this ticket came from an address to which the path has sent nothing.
    Unsolicited { ticket: TicketId, from: IpAddr },
    /// The outcome of a ticket, and the round trip, for the server.
    Outcome { ticket: TicketId, outcome: TicketOutcome, rtt: Option<Duration> },
    /// A ticket is over. Its plan is for explanations to people.
    Over { ticket: TicketId, plan: Plan },
    /// This node's NAT assigns ports in sequence, and the last known port is outdated.
    PortsUsed,
    /// The path was made for a server's test, and is not used.
    Unused,
}

/// Why a path wants to be introduced anew.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reason {
    /// One of the two has moved, or seems to have.
    Roam,
    /// The path is only relayed.
    Upgrade,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Ticket(TicketId),
    Consent,
    Validation,
    Unreached,
    Reuse,
    SizeTest,
    HoldDown,
    Upgrade,
    Detours,
    RelayReport,
    MissingRelay,
    FailedRelays,
}

/// The path to one peer.
#[derive(Debug)]
pub(crate) struct PathAgent {
    peer: NodeId,
    keys: Keys,
    pairs: Pairs,
    tickets: SmallMap<TicketId, Punch>,
    validation: Option<PathValidation>,
    /// When a new connection may next cause a validation.
    next_reuse_validation: Option<Instant>,
    detector: Detector,
    /// The peer's private addresses that were checked from this network.
    tried_private: Vec<SocketAddr>,
    detours: Detours,
    relay_choice: RelayChoice,
    /// The path is only relayed, and tries to become direct.
    upgrades: Option<Backoff>,
    /// The application uses the path, and this side has asked for it.
    is_held: bool,
    /// Nothing but a relay connects the two, as far as was known of both NATs at the newest introduction.
    settles_for_relay: bool,
    /// The peer's NAT lets in nothing from an address and port that the peer has not sent to, as far as was known then.
    is_strict: bool,
    /// The newest ticket needed only plain checks, so another attempt is cheap.
    is_cheap_to_punch: bool,
    timers: SmallTimers<Timer>,
    outputs: VecDeque<Output>,
}

impl PathAgent {
    /// A path that waits for its first ticket.
    pub(crate) fn new(own: NodeId, peer: NodeId) -> Self {
        Self {
            peer,
            keys: Keys::new(own, peer),
            pairs: Pairs::new(own < peer),
            tickets: SmallMap::default(),
            validation: None,
            next_reuse_validation: None,
            tried_private: Vec::new(),
            detector: Detector::default(),
            detours: Detours::default(),
            relay_choice: RelayChoice::default(),
            upgrades: None,
            is_held: false,
            settles_for_relay: false,
            is_strict: false,
            is_cheap_to_punch: false,
            timers: SmallTimers::default(),
            outputs: VecDeque::new(),
        }
    }

    /// Takes an input; then poll the outputs.
    pub(crate) fn handle(&mut self, now: Instant, cx: &mut Context<'_>, input: Input<'_>) {
        match input {
            Input::Introduced(introduced) => self.introduced(now, cx, *introduced),
            Input::Relayed { ticket, remotes } => self.more_candidates(now, cx, ticket, remotes),
            Input::Check { pair, ticket, check } => self.checked(now, cx, pair, ticket, check),
            Input::CheckResponse { pair, answer } => self.answered(now, cx, pair, answer),
            Input::SocketsOpened { ticket, first, count } => {
                if let Some(punch) = self.tickets.get_mut(&ticket) {
                    punch.sockets_opened(first, count);
                }
            }
            Input::Allocated(id) => {
                for ticket in self.tickets.keys().copied().collect::<Vec<TicketId>>() {
                    let named = self.tickets.get(&ticket).map(Punch::named).unwrap_or_default();
                    self.add_relayed_pairs(now, cx, ticket, &named, Some(id));
                }
                if self.needs_stream() {
                    self.ask_for_relayed_pairs(now, cx);
                }
            }
            Input::AllocationMoved(id) if self.pairs.use_allocation(id) => {
                self.pairs.check_selected(now);
                self.check_consent(now, cx);
            }
            Input::AllocationMoved(_) => {}
            Input::AllocationLost(id) => {
                let change = self.pairs.allocation_lost(id);
                self.changed(cx, change);
            }
            Input::Channel { pair, is_there: true } => self.channel_made(cx, pair),
            Input::Channel { pair, is_there: false } => self.retain(cx, |other| other != pair),
            Input::Rebound => self.rebound(now, cx),
            Input::Revalidate => self.start_validation(now, cx, Cause::Other),
            Input::NewNetwork => {
                self.tried_private.clear();
                self.retry_relays();
                self.hasten_upgrade(now);
            }
            Input::Restrict => self.restrict(now, cx),
            Input::Carriers { carriers, after } => self.set_carriers(now, cx, carriers, after),
            Input::RelayChoice(relays) => self.relays_chosen(now, cx, relays),
            Input::NewRelays => self.retry_relays(),
            Input::Busy => self.busy(now),
            Input::Unheard => {
                self.leave_detour();
                self.pairs.unheard(now);
                self.check_consent(now, cx);
            }
            Input::Paused => {
                self.pairs.unheard(now);
                self.check_consent(now, cx);
            }
            Input::ProbeSize { is_doubted } => self.test_size(now, cx, is_doubted),
            Input::DataLost(loss) => self.data_lost(now, cx, loss),
            Input::Hold => self.is_held = true,
            Input::Reused => {
                self.pairs.busy(now);
                self.validate_reused(now, cx);
            }
            Input::Release => self.release(),
            Input::NotIntroduced => self.schedule_upgrade(now, cx),
            Input::Revoked => {
                for ticket in self.tickets.keys().copied().collect::<Vec<TicketId>>() {
                    self.end_ticket(now, cx, ticket);
                }
                self.release();
            }
        }
        self.settle(now, cx);
    }

    /// Handles expired timers.
    pub(crate) fn handle_timeout(&mut self, now: Instant, cx: &mut Context<'_>) {
        while let Some(timer) = self.timers.pop_due(now) {
            match timer {
                Timer::Ticket(ticket) => self.run_ticket(now, cx, ticket),
                Timer::Consent => self.check_consent(now, cx),
                Timer::Validation => self.run_validation(now, cx),
                Timer::Unreached => self.still_unreached(),
                Timer::Reuse => self.validate_reused(now, cx),
                Timer::SizeTest => self.follow_probe(now, cx),
                Timer::HoldDown => self.set_avoids_udp(cx, false),
                Timer::Upgrade => self.upgrade(),
                Timer::RelayReport => self.review_relays(now, cx),
                Timer::MissingRelay => self.seek_relays(now),
                Timer::FailedRelays => self.retry_relays(),
                Timer::Detours => self.measure_detours(now, cx),
            }
            self.settle(now, cx);
        }
    }

    /// When [`PathAgent::handle_timeout`] is next due.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next()
    }

    /// The next output, oldest first.
    pub(crate) fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// There is a pair that carries data.
    pub(crate) fn is_open(&self) -> bool {
        self.pairs.selected().is_some()
    }

    /// Direct or relayed, if the path is open.
    pub(crate) fn kind(&self) -> Option<PathKind> {
        self.pairs.kind()
    }

    /// Whether this side has asked for the path, and so repairs it.
    pub(crate) fn is_held(&self) -> bool {
        self.is_held
    }

    /// Neither a pair nor a ticket that may bring one is left.
    pub(crate) fn is_over(&self) -> bool {
        !self.is_open() && self.tickets.is_empty()
    }

    /// The ticket under whose key the peer made this check; `None`: it is not the peer's.
    pub(crate) fn authenticate(&self, check: &Datagram<'_>) -> Option<TicketId> {
        self.keys.authenticate(check)
    }

    /// Whether data flows on the path.
    pub(crate) fn is_busy(&self, now: Instant) -> bool {
        self.pairs.is_busy(now)
    }

    /// The usual round trip without a detour.
    pub(crate) fn usual_trip(&self) -> Option<Duration> {
        self.pairs.usual_trip()
    }

    /// Routes through other peers are measured, or one is in use.
    pub(crate) fn has_detours(&self) -> bool {
        !self.detours.is_empty()
    }

    /// The extra sockets that this path may go on by.
    pub(crate) fn extra_sockets(&self) -> impl Iterator<Item = u16> + '_ {
        self.pairs.extra_sockets()
    }

    /// An allocation is in use, or may soon be. A path without data on it lets a ticket find another pair in its own time.
    pub(crate) fn needs_allocation(&self) -> bool {
        self.pairs.use_relay() || self.tickets.values().any(|punch| !punch.is_unhurried)
    }

    /// Whether the path is relayed, or nothing but a relay connects the two.
    pub(crate) fn is_relayed(&self) -> bool {
        self.settles_for_relay || self.kind() == Some(PathKind::Relayed)
    }

    /// Some pair through this allocation is valid, or may have become so for the peer by this side's answer.
    pub(crate) fn uses(&self, id: AllocationId) -> bool {
        self.pairs.use_allocation(id) || (!self.tickets.is_empty() && self.pairs.accepts_through(id))
    }

    /// A valid pair goes through this allocation, and no other could take its place.
    pub(crate) fn depends_on(&self, id: AllocationId) -> bool {
        self.pairs.depend_on(id)
    }

    fn push(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    /// Sets the timer of consent checks. If the path is over, withdraws it from the shell.
    fn settle(&mut self, now: Instant, cx: &mut Context<'_>) {
        self.review_relays(now, cx);
        self.report_black_holes(now);
        if self.upgrades.is_none() {
            // A path may fall back to a relay on standby without any ticket.
            self.schedule_upgrade(now, cx);
        }
        self.timers.set(Timer::Consent, self.pairs.deadline());
        if self.is_over() {
            self.timers = SmallTimers::default();
            self.validation = None;
            (self.upgrades, self.detours) = (None, Detours::default());
            if self.pairs.forget_heard() {
                self.push(Output::Path(None));
            }
        }
    }

    /// Checks consent where it is due, and notices pairs that have died.
    fn check_consent(&mut self, now: Instant, cx: &mut Context<'_>) {
        let mut unanswered = 0;
        while let Some((pair, asked)) = self.pairs.next_consent(now) {
            let Some(ticket) = self.keys.proven() else { continue };
            // A check that is held back by pacing is as good as a lost one: the next comes soon.
            let _ = self.send_check(now, cx, ticket, pair);
            unanswered = if self.pairs.selected() == Some(pair) { asked } else { unanswered };
        }
        let change = self.pairs.select();
        let is_alone = change == Change::None;
        self.changed(cx, change);
        self.grown_silent(now, unanswered, is_alone);
    }

    /// Reports a change of the selected pair.
    fn changed(&mut self, cx: &mut Context<'_>, change: Change) {
        match change {
            Change::None => {}
            Change::Selected(path) => {
                self.push(Output::Path(self.path()));
                if path.kind == PathKind::Direct && self.upgrades.take().is_some() {
                    self.timers.set(Timer::Upgrade, None);
                }
            }
            Change::Lost => {
                self.push(Output::Path(None));
                cx.counters.paths_lost += 1;
                self.push(Output::Lost { is_held: self.is_held });
            }
        }
    }

    fn retain(&mut self, cx: &mut Context<'_>, fits: impl Fn(CandidatePair) -> bool) {
        let change = self.pairs.retain(fits);
        self.changed(cx, change);
    }

    /// Data can go on this pair from now on.
    fn channel_made(&mut self, cx: &mut Context<'_>, pair: CandidatePair) {
        if self.pairs.accepts_from(pair) {
            self.push(Output::Hear(pair));
        } else if !self.pairs.is_valid(pair) {
            return;
        }
        let change = self.pairs.ready(pair);
        self.changed(cx, change);
        self.push(Output::Reached);
    }

    fn restrict(&mut self, now: Instant, cx: &mut Context<'_>) {
        for ticket in self.tickets.keys().copied().collect::<Vec<TicketId>>() {
            self.end_ticket(now, cx, ticket);
        }
        let network = cx.network;
        self.retain(cx, |pair| network.may_answer(pair.remote));
    }

    fn release(&mut self) {
        self.upgrades = None;
        self.timers.set(Timer::Upgrade, None);
        self.is_held = false;
        if self.pairs.retain(|_| false) == Change::Lost {
            self.push(Output::Path(None));
        }
    }

    /// Sets the timer for the next attempt to make a relayed path direct, if this side has asked for the path: one side's attempts
    /// are enough.
    fn schedule_upgrade(&mut self, now: Instant, cx: &mut Context<'_>) {
        if !self.is_held || !self.tickets.is_empty() || self.kind() != Some(PathKind::Relayed) {
            return;
        }
        let least = if self.settles_for_relay { HOPELESS_UPGRADE_INTERVAL } else { Duration::ZERO };
        let backoff = self.upgrades.get_or_insert_with(|| Backoff::new(UPGRADE_BACKOFF));
        let delay = UPGRADE_DELAY + backoff.next_delay(cx.rng).max(least);
        self.timers.set(Timer::Upgrade, Some(now + delay));
    }

    /// Records that data flows. A relayed path then tries more often to become direct, because
    /// neither node is notified when a firewall between them opens.
    fn busy(&mut self, now: Instant) {
        self.pairs.busy(now);

        if let Some(due) = self.timers.get(&Timer::Upgrade).filter(|_| self.is_cheap_to_punch) {
            self.timers.set(Timer::Upgrade, Some(due.min(now + BUSY_UPGRADE_INTERVAL)));
        }
    }

    /// Schedules an early upgrade after a change of this node's network, whichever side has asked for the path.
    fn hasten_upgrade(&mut self, now: Instant) {
        if self.kind() == Some(PathKind::Relayed) {
            self.upgrades = Some(Backoff::new(UPGRADE_BACKOFF));
            self.timers.set(Timer::Upgrade, Some(now + UPGRADE_DELAY));
        }
    }

    fn upgrade(&mut self) {
        if self.kind() == Some(PathKind::Relayed) {
            self.push(Output::Introduce(Reason::Upgrade));
        } else {
            self.upgrades = None;
        }
    }
}
