//! Establishes and maintains the network path to one peer.
//!
//! A [`PathAgent`] is the equivalent of a WebRTC ICE agent for a single peer: it performs hole
//! punching, selects the candidate pair that carries data, and keeps that pair alive. It knows
//! nothing about servers, other peers or the rest of the node, so it can be read and tested in
//! isolation (`tests.rs` connects two of them through a simulated NAT). Its owner passes in a
//! [`Context`] with the state that all paths share: pacing, extra sockets, and this node's
//! addresses and allocations.
//!
//! # Lifecycle
//!
//! 1. When the server introduces two nodes, each receives a **ticket** ([`TicketParams`])
//!    containing the peer's candidates and a key for each direction. Both nodes send connectivity
//!    checks to all candidates at the same time ([`punch`]), from the main socket and through each
//!    relay allocation. If an authenticated check arrives from an address that the peer did not
//!    advertise, the node responds and immediately checks that address too. If a symmetric NAT is
//!    involved, the nodes follow complementary plans ([`plan`]) to predict or guess its ports
//!    ([`guesses`]).
//! 2. A pair becomes **valid** when the peer responds to a check that this node sent on it. The
//!    best valid pair is **selected** ([`pairs`]) and reported as [`Output::Path`]. Direct pairs
//!    are preferred over relayed ones, and the fastest pair wins among those of the same kind.
//! 3. **Consent checks** keep the pairs valid. If a pair may have broken, for example because a
//!    local address changed or the peer sent from a new address, all pairs are checked immediately
//!    ([`validation`]). Pairs that drop data are avoided ([`black_hole`]).
//! 4. A **relayed** path periodically requests a new ticket to try for a direct connection. In the
//!    meantime, the path moves to the best available relay ([`relay_choice`]).
//! 5. While data is flowing, the path measures routes through other peers. A route that is
//!    consistently faster is used as a **detour** ([`detours`]).
//! 6. The path is finished when it has no pairs and no tickets left ([`PathAgent::is_finished`]).
//!    Its owner decides whether to request a new introduction. The path can also recover
//!    without one ([`revival`]).
//!
//! If either node is a page, the only possible direct pair is a [`data_channel`].
//!
//! # Invariants
//!
//! * Nothing is sent to a peer without a ticket, and the per-address rate limit in [`pace`] is
//!   never exceeded.
//! * The node ignores checks that are not authenticated with a ticket's key. A response must match
//!   a check this node sent and arrive on the same pair.
//! * Port guessing is limited to the IP address and port range in the ticket, and all tickets
//!   share the limits in [`guess_pace`] and [`sockets`].

mod black_hole;
mod checks;
mod context;
mod data_channel;
mod detours;
mod doubts;
mod guess_pace;
mod guesses;
mod guessing;
mod history;
mod keys;
mod pace;
mod pairs;
mod plan;
mod predict;
mod punch;
mod relay_choice;
mod revival;
mod signaling;
mod sockets;
#[cfg(test)]
mod tests;
mod tickets;
mod validation;

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::explain::BlackHole;
use meetpoint_proto::wire::{Candidate, PortWindow, TicketOutcome};
use meetpoint_proto::{NatBehavior, NodeId, SortedMap, TicketId};
use web_time::{Duration, Instant};

use crate::api::{AllocationId, BackoffConfig, Base, CandidatePair, DataLoss, Path, PathKind};
use crate::backoff::Backoff;
use crate::data_channel::{DataChannelCommand, DataChannelEvent, DataChannelId};
use crate::small::SmallTimers;
use crate::stun::{Datagram, Observation};
use black_hole::Detector;
pub(crate) use context::{Allocation, Allocations, Budget, Context};
use data_channel::Channels;
pub(crate) use data_channel::{ChannelParams, Targets};
use detours::Detours;
use keys::Keys;
pub(crate) use keys::{TicketKeys, senders};
use pairs::{Change, Pairs};
pub use plan::{Forbidden, Plan, plan};
use punch::Punch;
use relay_choice::RelayChoice;
use revival::LastPairs;
use validation::{Cause, PathValidation};

/// The backoff between attempts to upgrade a relayed path to a direct one. Each attempt requires a
/// new introduction and another round of connectivity checks, and NATs that block a direct path
/// will keep blocking it until one of the networks changes.
const UPGRADE_BACKOFF: BackoffConfig =
    BackoffConfig { base: Duration::from_secs(15), max: Duration::from_secs(600), give_up_after: None };
/// The interval between upgrade attempts if the known NAT behaviors rule out a direct path. A node
/// still retries right after its own network changes.
const RELAY_ONLY_UPGRADE_INTERVAL: Duration = Duration::from_secs(30 * 60);
/// The maximum interval between upgrade attempts while data is flowing. It does not apply if an
/// attempt requires port guessing.
const BUSY_UPGRADE_INTERVAL: Duration = Duration::from_secs(15);
/// The minimum delay before an upgrade attempt. After a network change, it gives the server time to
/// observe the new mapping.
const UPGRADE_DELAY: Duration = Duration::from_secs(1);

/// This node's parameters for one hole punching attempt (a *ticket*).
#[derive(Debug)]
pub(crate) struct TicketParams {
    pub(crate) keys: TicketKeys,
    /// The addresses at which the peer may be reachable.
    pub(crate) candidates: Vec<Candidate>,
    /// The behavior of this node's NAT, if known.
    pub(crate) own: Option<NatBehavior>,
    /// The behavior of the peer's NAT, if known.
    pub(crate) peer: Option<NatBehavior>,
    /// The ports that the peer's NAT may use, if it is symmetric.
    pub(crate) window: Option<PortWindow>,
    /// The delay before the first check.
    pub(crate) start_in: Duration,
    /// The time until the ticket expires.
    pub(crate) expires_in: Duration,
    /// Whether this node initiates checks. A passive node waits for the peer's checks.
    pub(crate) is_active: bool,
    /// Whether the server issued the ticket unprompted, as a connectivity test. Only older servers
    /// do this.
    pub(crate) is_probe: bool,
    /// Whether this node requested the introduction.
    pub(crate) is_requested: bool,
    /// When connection setup began. Used to report the setup time to the application.
    pub(crate) since: Instant,
}

/// An input to [`PathAgent::handle`].
pub(crate) enum Input<'a> {
    /// A new ticket for this peer has arrived.
    Introduced(Box<TicketParams>),
    /// The peer can also be reached at these relayed addresses.
    Relayed { ticket: TicketId, remotes: &'a [SocketAddr] },
    /// The peer sent a check, which [`PathAgent::authenticate`] has matched to this ticket.
    Check { pair: CandidatePair, ticket: TicketId, check: &'a Datagram<'a> },
    /// A response to one of this path's checks has arrived.
    CheckResponse { pair: CandidatePair, response: &'a Datagram<'a> },
    /// The latest introduction allows a data channel.
    ChannelParams(ChannelParams),
    /// The peer sent a signal, which [`PathAgent::authenticate`] has matched to this ticket.
    Signal { pair: CandidatePair, ticket: TicketId, message: &'a Datagram<'a> },
    /// The driver reports a change of a data channel.
    DataChannel { id: DataChannelId, event: DataChannelEvent },
    /// The driver has opened `count` of the sockets requested by [`Output::OpenSockets`].
    SocketsOpened { ticket: TicketId, first: u16, count: u16 },
    /// A relay has granted this node a new allocation.
    Allocated(AllocationId),
    /// An allocation has moved to this node's new NAT mapping, so the pairs that use it have to be
    /// checked again.
    AllocationMoved(AllocationId),
    /// An allocation was lost or released.
    AllocationLost(AllocationId),
    /// The TURN channel that this pair needs to carry data was bound or lost.
    Channel { pair: CandidatePair, is_bound: bool },
    /// This node's NAT has assigned it a new mapping.
    Rebound,
    /// Some pairs may have stopped working, so all of them must be checked again.
    Revalidate,
    /// This node's network has changed, so pairs that failed before may work now.
    NewNetwork,
    /// The cluster has become more restrictive. Cancels all tickets and drops the pairs that are no
    /// longer allowed.
    Restrict,
    /// The `carriers` are other peers that can forward datagrams to this one, ordered nearest
    /// first. A route through a carrier is used once it has been consistently faster for the
    /// duration `after`.
    Carriers { carriers: &'a [NodeId], after: Duration },
    /// The server has chosen these relays for the path.
    RelayChoice(Vec<IpAddr>),
    /// The server or its set of relays has changed.
    NewRelays,
    /// Data is flowing.
    Busy,
    /// Data is being sent, but none is being received.
    Unheard,
    /// The process was frozen at `since`, and is running again.
    Continued { since: Instant },
    /// Data has stopped flowing in both directions.
    Paused,
    /// Full-size packets are being sent. `is_doubted` is set if they appear to be getting lost.
    ProbeSize { is_doubted: bool },
    /// The driver has detected data loss.
    DataLost(DataLoss),
    /// The application is using the path, so it should be restored if it is lost.
    Hold,
    /// The application is opening a new connection over the existing path. The path is validated in
    /// parallel, because the peer may have been killed and restarted elsewhere without notice.
    Reused,
    /// The application no longer uses the path.
    Release,
    /// An upgrade attempt's [`Output::Introduce`] request was not granted.
    IntroductionFailed,
    /// One of the nodes has no capacity for this ticket.
    Declined(TicketId),
    /// The peer is no longer a member. Cancels all tickets and closes the path.
    Revoked,
}

/// An action or event that the path's owner has to handle.
#[derive(Debug)]
pub(crate) enum Output {
    /// Send a check or a check response.
    Transmit { pair: CandidatePair, payload: Vec<u8>, ttl: Option<u8> },
    /// Create TURN permissions for these addresses before sending to them through the allocation.
    Permit { allocation: AllocationId, remotes: Vec<SocketAddr> },
    /// Bind a TURN channel for this pair, if it uses an allocation. `allows_head_start` means that
    /// a first check has just been sent, so a handshake packet cannot disturb the peer's NAT.
    Bind { pair: CandidatePair, allows_head_start: bool },
    /// Open `count` extra sockets for port guessing, after closing any unused sockets from earlier
    /// attempts.
    OpenSockets { first: u16, count: u16, ipv6: bool },
    /// Open, connect or close a data channel.
    DataChannel { id: DataChannelId, command: DataChannelCommand },
    /// Send data on this path from now on. `None` means that no pair is left.
    Path(Option<Path>),
    /// The selected pair responds again after a silence.
    Recovered,
    /// Accept the peer's data on this pair as well.
    AcceptFrom(CandidatePair),
    /// The last pair has failed. This is not emitted when the path is released.
    Lost {
        /// Whether the application is still using the path.
        is_held: bool,
    },
    /// The peer is reachable, so pending requests for it can complete.
    Reached,
    /// A check and its response have refreshed the NAT mappings, so the next check is not needed
    /// for another keepalive interval.
    MappingRefreshed,
    /// This node's NAT mapping may have changed. Query the STUN server, unless it has already
    /// confirmed the mapping after `since`.
    Observe { since: Option<Instant> },
    /// The peer or its relay has seen the main socket at this address.
    /// `is_new` is set for the first response on a pair.
    Observed { seen: Observation, is_new: bool },
    /// The path may need an allocation.
    Allocate,
    /// The value of [`PathAgent::needs_stream`] has changed.
    StreamDemand,
    /// The path needs allocations on [`PathAgent::chosen_relays`].
    RelayDemand,
    /// Report the current and failed relays to the server, so that it can choose the best ones.
    Relayed { relays: Vec<IpAddr>, failed: Vec<IpAddr> },
    /// A pair has started to drop data (`Some`), or all pairs have recovered (`None`).
    BlackHole(Option<BlackHole>),
    /// Request a new introduction to the peer.
    Introduce(Reason),
    /// The peer's first check for this ticket arrived before the path had sent anything to that
    /// address.
    Unsolicited { ticket: TicketId, from: IpAddr },
    /// Report a ticket's outcome and round-trip time to the server.
    Outcome { ticket: TicketId, outcome: TicketOutcome, rtt: Option<Duration> },
    /// A ticket has finished. The plan is included for use in error messages.
    TicketEnded { ticket: TicketId, plan: Plan },
    /// A ticket is about to expire without a path, and without its share of port guesses.
    Starved(TicketId),
    /// This node's NAT assigns ports sequentially, and the last known port is now out of date.
    PortsUsed,
    /// The path only existed for a server-initiated connectivity test and can be released.
    Unused,
}

/// Why a path requests a new introduction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reason {
    /// One of the nodes has, or appears to have, a new address.
    Roam,
    /// The path is relayed and is trying to become direct.
    Upgrade,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Ticket(TicketId),
    Consent,
    Validation,
    Reachability,
    Reuse,
    SizeTest,
    Stall,
    HoldDown,
    Upgrade,
    Detours,
    RelayReport,
    MissingRelay,
    FailedRelays,
    Signal,
    ChannelCheck,
    ChannelDeadline,
    ChannelBackoff,
    Standby,
    Revival,
}

/// The state machine for the path to one peer.
#[derive(Debug)]
pub(crate) struct PathAgent {
    peer: NodeId,
    keys: Keys,
    pairs: Pairs,
    last_pairs: LastPairs,
    tickets: SortedMap<TicketId, Punch>,
    validation: Option<PathValidation>,
    /// The earliest time at which a new connection can trigger another validation.
    next_reuse_validation: Option<Instant>,
    doubts: doubts::Doubts,
    detector: Detector,
    /// The peer's private addresses that have already been checked from the current network.
    tried_private: Vec<SocketAddr>,
    detours: Detours,
    /// Set if the path can use a data channel.
    channels: Option<Box<Channels>>,
    relay_choice: RelayChoice,
    /// Set while the path is relayed and is trying to become direct.
    upgrade_backoff: Option<Backoff>,
    /// Whether this node requested the path and the application is still using it.
    is_held: bool,
    /// Whether the NAT behaviors in the latest introduction rule out a direct path.
    is_relay_only: bool,
    /// Whether the latest introduction makes a direct path unlikely.
    expects_relay: bool,
    /// Whether the peer's NAT uses address- and port-dependent filtering, according to the latest
    /// introduction.
    is_strict: bool,
    /// Whether the latest ticket required no port guessing, which makes another attempt cheap.
    is_cheap_to_punch: bool,
    timers: SmallTimers<Timer>,
    outputs: VecDeque<Output>,
}

impl PathAgent {
    /// Creates a path that is waiting for its first ticket.
    pub(crate) fn new(own: NodeId, peer: NodeId) -> Self {
        Self {
            peer,
            keys: Keys::new(own, peer),
            pairs: Pairs::new(own < peer),
            last_pairs: LastPairs::default(),
            tickets: SortedMap::default(),
            validation: None,
            next_reuse_validation: None,
            doubts: doubts::Doubts::default(),
            tried_private: Vec::new(),
            detector: Detector::default(),
            detours: Detours::default(),
            channels: None,
            relay_choice: RelayChoice::default(),
            upgrade_backoff: None,
            is_held: false,
            is_relay_only: false,
            expects_relay: false,
            is_strict: false,
            is_cheap_to_punch: false,
            timers: SmallTimers::default(),
            outputs: VecDeque::new(),
        }
    }

    /// Handles an input. Call [`PathAgent::poll_output`] afterward until it returns `None`.
    pub(crate) fn handle(&mut self, now: Instant, cx: &mut Context<'_>, input: Input<'_>) {
        match input {
            Input::Introduced(introduced) => self.on_introduced(now, cx, *introduced),
            Input::Relayed { ticket, remotes } => self.on_relayed_candidates(now, cx, ticket, remotes),
            Input::ChannelParams(params) => self.set_channel_params(now, cx, params),
            Input::Signal { pair, ticket, message } => self.on_signal(now, cx, pair, ticket, message),
            Input::DataChannel { id, event } => self.on_channel_event(now, cx, id, event),
            Input::Check { pair, .. } | Input::CheckResponse { pair, .. }
                if self.is_foreign_channel(pair) =>
            {
                cx.counters.unsolicited += 1;
            }
            Input::Check { pair, ticket, check } => self.on_check(now, cx, pair, ticket, check),
            Input::CheckResponse { pair, response } => self.on_check_response(now, cx, pair, response),
            Input::SocketsOpened { ticket, first, count } => {
                if let Some(punch) = self.tickets.get_mut(&ticket) {
                    punch.on_sockets_opened(first, count);
                }
            }
            Input::Allocated(id) => self.on_allocated(now, cx, id),
            Input::AllocationMoved(id) => {
                if self.pairs.uses_allocation(id) {
                    self.pairs.check_selected(now);
                    self.check_consent(now, cx);
                }
            }
            Input::AllocationLost(id) => {
                self.last_pairs.retain(|pair| pair.base != Base::Relay(id));
                let change = self.pairs.allocation_lost(id);
                self.report_change(cx, change);
            }
            Input::Channel { pair, is_bound: true } => self.on_channel_bound(cx, pair),
            Input::Channel { pair, is_bound: false } => self.retain(cx, |other| other != pair),
            Input::Rebound => self.rebound(now, cx),
            Input::Revalidate => self.start_validation(now, cx, Cause::Other),
            Input::NewNetwork => {
                self.tried_private.clear();
                self.retry_relays();
                self.restart_upgrades(now);
                self.reset_channel_backoff();
            }
            Input::Restrict => {
                self.restrict(now, cx);
                self.restrict_channel(cx);
            }
            Input::Carriers { carriers, after } => self.set_carriers(now, cx, carriers, after),
            Input::RelayChoice(relays) => self.relays_chosen(now, cx, relays),
            Input::NewRelays => self.retry_relays(),
            Input::Busy => self.on_busy(now),
            Input::Continued { since } if self.is_busy(since) => self.doubt(now),
            Input::Continued { .. } => {}
            Input::Unheard => {
                self.leave_detour();
                self.pairs.check_selected_if_responsive(now);
                self.check_consent(now, cx);
            }
            Input::Paused => {
                self.pairs.check_selected_if_responsive(now);
                self.check_consent(now, cx);
            }
            Input::ProbeSize { is_doubted } => self.test_size(now, cx, is_doubted),
            Input::DataLost(loss) => self.data_lost(now, cx, loss),
            Input::Hold => self.is_held = true,
            Input::Reused => {
                self.pairs.mark_busy(now);
                self.validate_reused(now, cx);
            }
            Input::Release => self.release(cx),
            Input::IntroductionFailed => self.schedule_upgrade(now, cx),
            Input::Declined(ticket) => self.end_ticket(now, cx, ticket),
            Input::Revoked => {
                self.end_all_tickets(now, cx);
                self.release(cx);
            }
        }

        self.reconcile(now, cx);
    }

    /// Handles all timers that have expired.
    pub(crate) fn handle_timeout(&mut self, now: Instant, cx: &mut Context<'_>) {
        while let Some(timer) = self.timers.pop_due(now) {
            match timer {
                Timer::Ticket(ticket) => self.run_ticket(now, cx, ticket),
                Timer::Consent => self.check_consent(now, cx),
                Timer::Validation => self.run_validation(now, cx),
                Timer::Reachability => self.on_reachability_timeout(),
                Timer::Reuse => self.validate_reused(now, cx),
                Timer::SizeTest => self.follow_probe(now, cx),
                Timer::Stall => self.probe_stalled_pair(now, cx),
                Timer::HoldDown => self.set_avoids_udp(cx, false),
                Timer::Upgrade => self.request_upgrade(now, cx),
                Timer::RelayReport => self.review_relays(now, cx),
                Timer::MissingRelay => self.seek_relays(now),
                Timer::FailedRelays => self.retry_relays(),
                Timer::Detours => self.measure_detours(now, cx),
                Timer::Standby => self.restore_standby(now),
                Timer::Revival => self.check_lost_pairs(now, cx),
                Timer::ChannelDeadline => self.fail_channel(now, cx),
                // `review_channel` takes the step that each of these timers has delayed.
                Timer::Signal | Timer::ChannelCheck | Timer::ChannelBackoff => {}
            }

            self.reconcile(now, cx);
        }
    }

    /// Records that the peer's data is arriving. This causes no output, and changes no timer.
    pub(crate) fn on_data(&mut self, now: Instant) {
        self.pairs.on_data(now);
    }

    /// Returns the next time at which [`PathAgent::handle_timeout`] should be called.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next()
    }

    /// Returns the oldest pending output.
    pub(crate) fn poll_output(&mut self) -> Option<Output> {
        if self.outputs.is_empty() {
            // Most paths are idle, so they should not each keep a buffer.
            self.outputs.shrink_to_fit();
        }

        self.outputs.pop_front()
    }

    /// Returns whether a pair has been selected to carry data.
    pub(crate) fn is_open(&self) -> bool {
        self.pairs.selected().is_some()
    }

    /// Returns whether the path is direct or relayed, or `None` if it is not open.
    pub(crate) fn kind(&self) -> Option<PathKind> {
        self.pairs.kind()
    }

    /// Returns whether this node requested the path, which makes it responsible for restoring the
    /// path.
    pub(crate) fn is_held(&self) -> bool {
        self.is_held
    }

    /// Returns whether the path has neither a selected pair nor a ticket that could produce one.
    pub(crate) fn is_finished(&self) -> bool {
        !self.is_open() && self.tickets.is_empty()
    }

    /// Returns the ticket that authenticates a check, or `None` if this peer did not send it.
    pub(crate) fn authenticate(&self, check: &Datagram<'_>) -> Option<TicketId> {
        self.keys.authenticate(check)
    }

    /// Returns whether data is flowing on the path.
    pub(crate) fn is_busy(&self, now: Instant) -> bool {
        self.pairs.is_busy(now)
    }

    /// Returns the smoothed round-trip time of the selected pair, ignoring any detour.
    pub(crate) fn smoothed_rtt(&self) -> Option<Duration> {
        self.pairs.smoothed_rtt()
    }

    /// Returns whether any route through another peer is being measured or used.
    pub(crate) fn has_detours(&self) -> bool {
        !self.detours.is_empty()
    }

    /// Returns the number of active tickets.
    pub(crate) fn ticket_count(&self) -> usize {
        self.tickets.len()
    }

    /// Returns whether the path is using an allocation or may need one soon. Tickets that arrived
    /// while the path was idle do not count, since no data is waiting on their outcome.
    pub(crate) fn needs_allocation(&self) -> bool {
        self.pairs.uses_any_allocation() || self.tickets.values().any(|punch| !punch.is_path_idle)
    }

    /// Returns whether the path is relayed or the NATs rule out a direct path.
    pub(crate) fn is_relayed(&self) -> bool {
        self.is_relay_only || self.kind() == Some(PathKind::Relayed)
    }

    /// Returns whether a valid pair uses this allocation. While a ticket is active, this includes
    /// pairs that the peer may consider valid because this node has responded on them.
    pub(crate) fn uses(&self, id: AllocationId) -> bool {
        self.pairs.uses_allocation(id) || (!self.tickets.is_empty() && self.pairs.accepts_through(id))
    }

    /// Returns whether a pair goes through this node's or the peer's allocation.
    pub(crate) fn uses_turn(&self, pair: CandidatePair) -> bool {
        !matches!(pair.base, Base::Carrier(_)) && self.pairs.kind_of(pair) == PathKind::Relayed
    }

    /// Returns whether this pair carries the peer's data.
    pub(crate) fn is_selected(&self, pair: CandidatePair) -> bool {
        self.pairs.selected() == Some(pair)
    }

    /// Returns whether a valid pair uses this allocation and no other pair could replace it.
    pub(crate) fn depends_on(&self, id: AllocationId) -> bool {
        self.pairs.depends_on(id)
    }

    fn push(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    /// Brings reports and timers up to date after an input or timeout, and cleans up if the path
    /// has finished.
    fn reconcile(&mut self, now: Instant, cx: &mut Context<'_>) {
        self.review_channel(now, cx);
        self.review_relays(now, cx);
        self.report_black_holes(now);

        // A path can become relayed without a ticket, by falling back to a standby relay.
        if self.upgrade_backoff.is_none() {
            self.schedule_upgrade(now, cx);
        }
        self.timers.set(Timer::Consent, self.pairs.deadline());

        if self.is_finished() {
            let revival_at = self.timers.get(&Timer::Revival);
            self.timers = SmallTimers::default();
            self.timers.set(Timer::Revival, revival_at);
            self.validation = None;
            self.upgrade_backoff = None;
            self.detours = Detours::default();

            // The driver may be accepting data on pairs that never became valid.
            if self.pairs.clear_inbound() {
                self.push(Output::Path(None));
            }
        }

        let sockets = self.pairs.extra_sockets().chain(self.socket_for_revival());
        cx.budget.sockets.set_used(self.peer, sockets.collect());
    }

    /// Sends the consent checks that are due and handles pairs that have stopped responding.
    fn check_consent(&mut self, now: Instant, cx: &mut Context<'_>) {
        let mut selected_unanswered = 0;
        while let Some((pair, unanswered)) = self.pairs.next_consent(now, cx.stream_lag, cx.is_repair_queued)
        {
            let Some(ticket) = self.keys.proven() else { continue };

            // A check that pacing blocks counts as lost. Retries on the selected pair are exempt,
            // or a few tickets could use up the allowance and make a working path expire.
            let is_paced = self.send_check(now, cx, ticket, pair).is_err();
            if self.pairs.selected() == Some(pair) {
                selected_unanswered = unanswered;
                if is_paced && unanswered > 1 {
                    self.send_unpaced(now, cx, ticket, pair, None);
                }
            }
        }

        let change = self.pairs.select();
        let has_no_alternative = change == Change::None;
        self.report_change(cx, change);
        self.on_unanswered_checks(now, selected_unanswered, has_no_alternative);
    }

    /// Reports a change of the selected pair to the owner.
    fn report_change(&mut self, cx: &mut Context<'_>, change: Change) {
        match change {
            Change::None => {}
            Change::Selected(path) => {
                self.last_pairs.remember_if_first(path.pair, path.kind);
                self.push(Output::Path(self.path()));
                if path.kind == PathKind::Direct && self.upgrade_backoff.take().is_some() {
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

    /// Drops the pairs for which `keep` returns `false`, and reports any resulting change.
    fn retain(&mut self, cx: &mut Context<'_>, keep: impl Fn(CandidatePair) -> bool) {
        let change = self.pairs.retain(keep);
        self.report_change(cx, change);
    }

    /// Adds pairs through a new allocation to all active tickets.
    fn on_allocated(&mut self, now: Instant, cx: &mut Context<'_>, id: AllocationId) {
        for ticket in self.ticket_ids() {
            let advertised = self.tickets.get(&ticket).map(Punch::advertised).unwrap_or_default();
            self.add_relayed_pairs(now, cx, ticket, &advertised, Some(id));
        }

        if self.needs_stream() {
            // Earlier introductions could not use this allocation.
            self.doubts.allow_next(now);
            self.ask_for_relayed_pairs(now, cx);
        }
    }

    /// Handles a new TURN channel, which allows its pair to carry data.
    fn on_channel_bound(&mut self, cx: &mut Context<'_>, pair: CandidatePair) {
        if self.pairs.accepts_from(pair) {
            self.push(Output::AcceptFrom(pair));
        } else if !self.pairs.is_valid(pair) {
            return;
        }

        let change = self.pairs.mark_ready(pair);
        self.report_change(cx, change);
        self.push(Output::Reached);
    }

    /// Returns the IDs of the active tickets, so that the caller can modify `self` while iterating.
    fn ticket_ids(&self) -> Vec<TicketId> {
        self.tickets.keys().copied().collect()
    }

    fn end_all_tickets(&mut self, now: Instant, cx: &mut Context<'_>) {
        for ticket in self.ticket_ids() {
            self.end_ticket(now, cx, ticket);
        }
    }

    /// Cancels all tickets and drops the pairs to addresses that are no longer allowed.
    fn restrict(&mut self, now: Instant, cx: &mut Context<'_>) {
        self.end_all_tickets(now, cx);

        let network = cx.network;
        self.retain(cx, |pair| network.may_answer(pair.remote));
    }

    /// Drops all pairs without reporting the path as lost.
    fn release(&mut self, cx: &mut Context<'_>) {
        self.upgrade_backoff = None;
        self.timers.set(Timer::Upgrade, None);
        self.is_held = false;
        self.last_pairs = LastPairs::default();

        if self.pairs.retain(|_| false) == Change::Lost {
            self.push(Output::Path(None));
        }
        self.close_channel(cx);
    }

    /// Schedules the next attempt to upgrade a relayed path to a direct one.
    ///
    /// Only one side needs to try, so this is left to the node that requested the path.
    fn schedule_upgrade(&mut self, now: Instant, cx: &mut Context<'_>) {
        if !self.is_held || !self.tickets.is_empty() || self.kind() != Some(PathKind::Relayed) {
            return;
        }

        let min_interval = if self.is_relay_only { RELAY_ONLY_UPGRADE_INTERVAL } else { Duration::ZERO };
        let backoff = self.upgrade_backoff.get_or_insert_with(|| Backoff::new(UPGRADE_BACKOFF));
        let delay = UPGRADE_DELAY + backoff.next_delay(cx.rng).max(min_interval);

        self.upgrade_by(now + delay);
    }

    /// Ensures that the next upgrade starts no later than `at`.
    fn upgrade_by(&mut self, at: Instant) {
        let due = self.timers.get(&Timer::Upgrade).map_or(at, |due| due.min(at));
        self.timers.set(Timer::Upgrade, Some(due));
    }

    /// Records that data is flowing. A busy relayed path attempts upgrades more often, since
    /// retrying is the only way to find out that a firewall has stopped blocking the direct route.
    fn on_busy(&mut self, now: Instant) {
        self.pairs.mark_busy(now);

        if self.is_cheap_to_punch
            && let Some(due) = self.timers.get(&Timer::Upgrade)
        {
            self.timers.set(Timer::Upgrade, Some(due.min(now + BUSY_UPGRADE_INTERVAL)));
        }
    }

    /// Resets the backoff and schedules an early upgrade after this node's network has changed,
    /// regardless of which node requested the path.
    fn restart_upgrades(&mut self, now: Instant) {
        if self.kind() == Some(PathKind::Relayed) {
            self.upgrade_backoff = Some(Backoff::new(UPGRADE_BACKOFF));
            self.timers.set(Timer::Upgrade, Some(now + UPGRADE_DELAY));
        }
    }

    /// Requests an introduction for an upgrade, if the path is still relayed.
    fn request_upgrade(&mut self, now: Instant, cx: &mut Context<'_>) {
        // An attempt that will probably fail is not worth adding to a queue.
        let is_too_costly = self.expects_relay && !self.pairs.response_lag().is_zero();

        if self.kind() != Some(PathKind::Relayed) {
            self.upgrade_backoff = None;
        } else if is_too_costly || self.pairs.is_udp_avoided() {
            self.schedule_upgrade(now, cx);
        } else {
            self.push(Output::Introduce(Reason::Upgrade));
        }
    }
}
