//! Tracks the valid candidate pairs to one peer and selects the one that carries data.
//!
//! A pair becomes valid when this node sends a connectivity check on it and gets a response. The
//! response must be authenticated with the peer's key and come from the address the check was sent
//! to. Periodic consent checks (RFC 7675) then keep the pair valid. If they go unanswered, the peer
//! is unreachable or has withdrawn its consent, and the pair must not be used.
//!
//! Selection applies these preferences in order:
//!
//! 1. A responsive pair over an unresponsive one.
//! 2. A pair that neither node has [deprioritized](avoidance).
//! 3. A direct pair over a relayed one.
//! 4. Among relayed pairs, the one on the server's preferred relay. If that is a tie, a pair that
//!    uses one relay allocation wins over a pair that uses two.
//! 5. The lowest round-trip time (RTT). A small improvement only changes the selection if it
//!    persists.

mod avoidance;
mod quality;
mod standby;

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::SortedMap;
use meetpoint_proto::addr;
use web_time::{Duration, Instant};

use super::detours::is_worth_switching;
use crate::api::{AllocationId, Base, CandidatePair, Path, PathKind};
use crate::health::{MAX_DELAY, RecentDelay};
use crate::small::SmallTimers;
use crate::stun::Avoidance;
use avoidance::Penalty;
use quality::Quality;
pub(super) use standby::Via;

/// The interval between consent checks while data is flowing. RFC 7675, section 5.1 specifies 5 s
/// with 20% jitter. An idle path only sends enough checks to keep the NAT mappings alive.
const CONSENT_INTERVAL: Duration = Duration::from_secs(5);
/// The interval between consent checks while a check is unanswered.
const CONSENT_RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The number of consecutive unanswered checks after which a pair is dropped. Reaching this limit
/// usually takes five seconds. With 25% loss in each direction, a false positive occurs once every
/// few hours.
const MAX_UNANSWERED: u32 = 10;
/// How long the selected pair may be unresponsive while its repair is queued. If all peers of a
/// stalled hub gave up their paths, it could not introduce them again before their connections time
/// out. With the regular interval, this is the limit of RFC 7675.
const OVERLOAD_TIMEOUT: Duration = Duration::from_secs(25);
/// How long the selected pair may be unresponsive while the peer's data still arrives. If a link
/// slows down, checks wait behind all the data in its queue. There must be a limit, because the
/// source of that data could be forged.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the peer's data counts as arriving after the driver has reported it.
const DATA_TIMEOUT: Duration = Duration::from_secs(4);
/// The number of consecutive unanswered checks after which another pair is selected if possible.
/// Reaching this limit usually takes two seconds, and the unresponsive pair continues to be
/// checked. With 25% loss in each direction, a false positive occurs every few minutes and is
/// corrected by the next response.
pub(super) const FAILOVER_THRESHOLD: u32 = 4;
/// The number of consecutive unanswered checks after which the node tests whether its own NAT
/// mapping has changed.
pub(super) const MAPPING_CHECK_THRESHOLD: u32 = 2;
/// How long the path counts as busy after the driver reports that data is flowing.
const BUSY_TIMEOUT: Duration = Duration::from_secs(15);
/// How long relayed pairs are kept as a fallback after a direct pair is selected. Most direct pairs
/// that fail do so early, when a NAT drops an idle mapping.
const RELAY_STANDBY_TIME: Duration = Duration::from_secs(60);
/// The maximum number of valid pairs of each kind (direct or relayed) to one peer.
const MAX_PAIRS: usize = 4;
/// The pair limit while both nodes have a second allocation over a stream. It allows eight pairs
/// per address family.
const MAX_PAIRS_WITH_STREAMS: usize = 16;
/// The pair limit once the server has chosen relays. While moving from two relays to two others, a
/// path uses all four and needs three pairs per address family on each.
const MAX_PAIRS_WITH_CHOICE: usize = 24;
/// The maximum number of relayed addresses to remember for one peer. This covers two address
/// families for an allocation and its replacement on each of four relays.
const MAX_RELAYS: usize = 16;
/// The maximum number of pairs on which the peer's data is accepted in addition to the selected
/// one. The peer may have selected any pair that it has recently checked.
const MAX_INBOUND_PAIRS: usize = 16;
/// Another pair is selected immediately if it improves the RTT by more than this amount and by more
/// than 25%.
const CLEAR_RTT_GAIN: Duration = Duration::from_millis(5);
/// How long a pair has to stay slightly faster (see [`is_worth_switching`]) before it is selected.
const MIN_STEADY_TIME: Duration = Duration::from_secs(60);
/// A penalty added to the RTT of IPv4 pairs so that IPv6 wins a near tie.
const IPV4_HANDICAP: Duration = Duration::from_millis(1);
/// A penalty added to the RTT of pairs with a public remote address. Private addresses are
/// preferred because cloud providers charge for traffic between public ones.
const PUBLIC_HANDICAP: Duration = Duration::from_millis(5);
/// Gives each new sample a weight of 1/8 in the smoothed RTT, as in RFC 6298.
const RTT_SHIFT: u32 = 3;
/// The number of initial samples during which a lower RTT replaces the smoothed value outright. The
/// first sample can be inflated by address resolution or a radio waking up, and smoothing alone
/// would take minutes to correct that.
const EARLY_SAMPLES: u8 = 5;

/// The state of a valid pair.
#[derive(Debug)]
struct ValidPair {
    kind: PathKind,
    /// Whether the pair uses an allocation on both ends. Such a pair doubles the relaying work, and
    /// breaks when either node rejoins.
    is_double_relayed: bool,
    via: Via,
    /// The index of the pair's relay in the server's list of chosen relays.
    relay_rank: usize,
    /// The smoothed RTT.
    smoothed: Duration,
    latest_rtt: Duration,
    rtt_samples: u8,
    /// This node's source address on this pair, as the peer sees it.
    reflexive_addr: Option<SocketAddr>,
    /// The number of consent checks sent since the last response.
    unanswered: u32,
    /// Whether one of the peer's checks has arrived while those were unanswered.
    is_heard: bool,
    /// When this pair became slightly faster than the selected one, if it still is.
    faster_since: Option<Instant>,
    /// Whether the pair can carry data. A pair through an allocation needs a TURN channel first.
    is_ready: bool,
    /// Whether the pair uses an allocation that this node reaches over a stream instead of UDP.
    is_stream: bool,
    drops_long_packets: bool,
    own_avoidance: Option<Avoidance>,
    peer_avoidance: Option<Avoidance>,
}

impl ValidPair {
    fn record_rtt(&mut self, rtt: Duration) {
        let is_early_minimum = self.rtt_samples < EARLY_SAMPLES && rtt < self.smoothed;

        self.smoothed = if is_early_minimum { rtt } else { smooth(self.smoothed, rtt) };
        self.latest_rtt = rtt;
        self.rtt_samples = self.rtt_samples.saturating_add(1);
    }

    /// Returns the sort key that orders pairs before their RTTs are compared. Lower is better.
    fn rank(&self) -> (bool, Penalty, PathKind, usize, bool) {
        let is_unresponsive = self.unanswered >= FAILOVER_THRESHOLD;
        (is_unresponsive, self.penalty(), self.kind, self.relay_rank, self.is_double_relayed)
    }
}

/// A change of the selected pair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    /// There is nothing to report.
    None,
    /// A different pair was selected, or the RTT of the selected pair changed significantly.
    Selected(Path),
    /// No usable pair is left.
    Lost,
}

/// A verified response to one of this node's checks.
#[derive(Debug)]
pub(super) struct CheckResponse {
    pub(super) pair: CandidatePair,
    /// Whether the pair can already carry data.
    pub(super) is_ready: bool,
    pub(super) is_stream: bool,
    pub(super) via: Via,
    pub(super) peer_avoidance: Option<Avoidance>,
    pub(super) rtt: Duration,
    /// The longest time that this node's NAT is known to keep an idle mapping.
    pub(super) keepalive: Duration,
    /// A random value that adds jitter to the consent interval.
    pub(super) random: u32,
}

/// The valid pairs to one peer.
#[derive(Debug, Default)]
pub(super) struct Pairs {
    /// Whether this node's ID is lower than the peer's. Used as a tiebreaker.
    has_lower_id: bool,
    /// Whether data was lost over UDP, in which case only pairs over a stream are trusted.
    avoids_udp: bool,
    valid: SortedMap<CandidatePair, ValidPair>,
    selected: Option<CandidatePair>,
    /// The path that was last reported to the owner.
    reported: Option<Path>,
    /// How long it took to establish the path.
    elapsed: Duration,
    /// When the path became direct, if it still is.
    direct_since: Option<Instant>,
    /// When the path stops counting as busy, unless the driver reports more traffic.
    busy_until: Option<Instant>,
    /// When the driver last reported that the peer's data is arriving.
    data_at: Option<Instant>,
    /// The peer's relayed addresses, oldest first.
    relays: Vec<SocketAddr>,
    /// The relays that the server has chosen for this path, best first.
    chosen: Vec<IpAddr>,
    quality: Quality,
    /// The peer's direct addresses that share an IP address with a relay. This happens when the
    /// peer and the relay are behind the same NAT.
    direct_at_relay_ip: Vec<SocketAddr>,
    /// The pairs on which authenticated checks have arrived from the peer, most recent first.
    inbound: VecDeque<CandidatePair>,
    /// The time of the next consent check on each pair.
    consent: SmallTimers<CandidatePair>,
    /// How long the selected pair has recently taken to respond.
    delay: RecentDelay,
}

impl Pairs {
    pub(super) fn new(has_lower_id: bool) -> Self {
        Self { has_lower_id, ..Self::default() }
    }

    /// Returns the state for a lost path, which can still tell relayed pairs from direct ones, and
    /// a queue from distance.
    pub(super) fn into_lost(self) -> Self {
        let Self { has_lower_id, relays, direct_at_relay_ip, delay, .. } = self;
        Self { has_lower_id, relays, direct_at_relay_ip, delay, ..Self::default() }
    }

    /// Frees the spare capacity that hole punching has left behind.
    pub(super) fn shrink_to_fit(&mut self) {
        self.valid.shrink_to_fit();
        self.inbound.shrink_to_fit();
        self.relays.shrink_to_fit();
    }

    /// Returns the pair that carries data.
    pub(super) fn selected(&self) -> Option<CandidatePair> {
        self.selected
    }

    /// Returns whether the selected pair is direct or relayed.
    pub(super) fn kind(&self) -> Option<PathKind> {
        self.selected.and_then(|selected| self.valid.get(&selected)).map(|valid| valid.kind)
    }

    /// Returns the last reported RTT of the selected pair.
    pub(super) fn rtt(&self) -> Option<Duration> {
        self.reported.map(|path| path.rtt)
    }

    /// Returns the path that was last reported.
    pub(super) fn reported(&self) -> Option<Path> {
        self.reported
    }

    /// Returns the [lag](RecentDelay::lag) of the selected pair.
    pub(super) fn response_lag(&self) -> Duration {
        if self.selected.is_some() { self.delay.lag() } else { Duration::ZERO }
    }

    /// Returns whether the path is slow because of a queue.
    pub(super) fn is_congested(&self) -> bool {
        self.delay.is_congested()
    }

    /// Returns the smoothed RTT of the selected pair.
    pub(super) fn smoothed_rtt(&self) -> Option<Duration> {
        self.selected.and_then(|selected| self.valid.get(&selected)).map(|valid| valid.smoothed)
    }

    /// Classifies a pair. It is direct only if it leads from a local socket to an address that is
    /// not one of the peer's relayed addresses.
    pub(super) fn kind_of(&self, pair: CandidatePair) -> PathKind {
        match pair.base {
            Base::DataChannel(_) => PathKind::Direct,
            Base::Main | Base::Extra(_) if !self.relays.contains(&pair.remote) => PathKind::Direct,
            Base::Main | Base::Extra(_) | Base::Relay(_) | Base::Carrier(_) => PathKind::Relayed,
        }
    }

    /// Records one of the peer's relayed addresses. If the list is full, the oldest address that no
    /// valid pair uses is evicted.
    pub(super) fn add_relay(&mut self, remote: SocketAddr) {
        self.relays.retain(|known| *known != remote);

        let is_unused = |known: &SocketAddr| self.valid.keys().all(|pair| pair.remote != *known);
        if self.relays.len() >= MAX_RELAYS
            && let Some(oldest) = self.relays.iter().position(is_unused)
        {
            self.relays.remove(oldest);
        }

        self.relays.push(remote);
    }

    /// Handles a check that came from a relay's IP address. Its source is assumed to be a relayed
    /// address, unless the peer has advertised it as a direct one.
    pub(super) fn presume_relay(&mut self, remote: SocketAddr) {
        if !self.direct_at_relay_ip.contains(&remote) {
            self.add_relay(remote);
        }
    }

    /// Records the addresses that an introduction lists as direct even though they share an IP
    /// address with a relay.
    pub(super) fn set_direct_at_relay_ip(&mut self, addrs: Vec<SocketAddr>) {
        self.relays.retain(|relayed| !addrs.contains(relayed));
        self.direct_at_relay_ip = addrs;
    }

    pub(super) fn is_valid(&self, pair: CandidatePair) -> bool {
        self.valid.contains_key(&pair)
    }

    /// Returns all valid pairs.
    pub(super) fn valid(&self) -> impl Iterator<Item = CandidatePair> + '_ {
        self.valid.keys().copied()
    }

    /// Returns whether a pair is worth checking and not yet valid. Relayed pairs are no longer
    /// checked once the direct path is stable.
    pub(super) fn should_check(&self, now: Instant, pair: CandidatePair) -> bool {
        !self.is_valid(pair) && (self.kind_of(pair) == PathKind::Direct || !self.is_direct_stable(now))
    }

    /// Returns whether the path has been direct for long enough to do without a relayed fallback.
    fn is_direct_stable(&self, now: Instant) -> bool {
        self.direct_since.is_some_and(|since| now >= since + RELAY_STANDBY_TIME)
            && !self.is_selected_avoided()
            && !self.is_data_channel_selected()
    }

    pub(super) fn is_data_channel_selected(&self) -> bool {
        self.selected.is_some_and(|pair| matches!(pair.base, Base::DataChannel(_)))
    }

    /// Returns the time at which the next consent check is due.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.consent.next()
    }

    /// Starts accepting the peer's data on a pair after an authenticated check has arrived on it.
    /// Returns `true` if the pair was not accepted before.
    pub(super) fn accept_from(&mut self, pair: CandidatePair) -> bool {
        let position = self.inbound.iter().position(|known| *known == pair);
        if let Some(index) = position {
            self.inbound.remove(index);
        }

        self.inbound.push_front(pair);
        self.inbound.truncate(MAX_INBOUND_PAIRS);

        position.is_none()
    }

    /// Returns whether the peer's data is accepted on this pair.
    pub(super) fn accepts_from(&self, pair: CandidatePair) -> bool {
        self.inbound.contains(&pair)
    }

    /// Stops accepting the peer's data on all pairs. Returns `true` if any pair was accepted.
    pub(super) fn clear_inbound(&mut self) -> bool {
        !std::mem::take(&mut self.inbound).is_empty()
    }

    /// Handles a verified check response. Marks the pair as valid, schedules its next consent check
    /// and updates the selection.
    ///
    /// `elapsed` is the connection setup time. It is only recorded for the first pair, and for the
    /// first direct pair of a relayed path.
    pub(super) fn on_response(
        &mut self,
        now: Instant,
        response: &CheckResponse,
        elapsed: Duration,
    ) -> Change {
        let pair = response.pair;
        let kind = self.kind_of(pair);
        if !self.is_valid(pair) && !self.make_room(kind) {
            return Change::None;
        }

        // Rating the relay needs the number of unanswered checks, so it must precede the update.
        self.rate_relay(now, response);
        self.update_pair(response, kind);
        if self.selected.is_none_or(|selected| selected == pair) {
            self.delay.record(response.rtt);
        }

        let interval = self.consent_interval(now, response);
        self.consent.set(pair, Some(now + interval));

        let is_upgrade = kind == PathKind::Direct && self.kind() == Some(PathKind::Relayed);
        if self.selected.is_none() || is_upgrade {
            self.elapsed = elapsed;
        }

        self.select_if_steadily_faster(now, pair);
        let change = self.select();
        if self.kind() == Some(PathKind::Direct) {
            self.direct_since.get_or_insert(now);
        }
        self.hasten_consent(now);

        change
    }

    /// Returns whether data is still sent on `pair`, although it has stopped responding.
    pub(super) fn is_selected_but_unresponsive(&self, pair: CandidatePair) -> bool {
        self.selected == Some(pair) && self.is_silent(pair)
    }

    /// Creates or updates the state of the pair that a response arrived on.
    fn update_pair(&mut self, response: &CheckResponse, kind: PathKind) {
        let pair = response.pair;
        let is_double_relayed = matches!(pair.base, Base::Relay(_)) && self.relays.contains(&pair.remote);

        let initial = ValidPair {
            kind,
            is_double_relayed,
            via: Via::default(),
            relay_rank: 0,
            smoothed: response.rtt,
            latest_rtt: response.rtt,
            rtt_samples: 0,
            reflexive_addr: None,
            unanswered: 0,
            is_heard: false,
            faster_since: None,
            is_ready: false,
            is_stream: response.is_stream,
            drops_long_packets: self.is_suspect(pair),
            own_avoidance: None,
            peer_avoidance: None,
        };
        let valid = self.valid.get_or_insert(pair, initial);

        valid.peer_avoidance = response.peer_avoidance;
        valid.kind = kind;
        valid.is_double_relayed = is_double_relayed;
        if kind == PathKind::Relayed {
            valid.via = response.via.or(valid.via);
            valid.relay_rank = valid.via.relay_rank(&self.chosen);
        }

        valid.is_ready |= response.is_ready;
        valid.record_rtt(response.rtt);
        valid.unanswered = 0;
        valid.is_heard = false;
    }

    /// Returns the jittered delay between a response and the next consent check.
    fn consent_interval(&self, now: Instant, response: &CheckResponse) -> Duration {
        let jitter = f64::from(response.random) / f64::from(u32::MAX);

        if self.is_busy(now) {
            CONSENT_INTERVAL.mul_f64(0.8 + 0.4 * jitter)
        } else {
            // Jitter must only shorten this interval, or the NAT mapping could expire.
            response.keepalive.mul_f64(0.9 + 0.1 * jitter)
        }
    }

    /// Selects `pair` if it has been slightly faster than the selected pair for
    /// [`MIN_STEADY_TIME`].
    fn select_if_steadily_faster(&mut self, now: Instant, pair: CandidatePair) {
        let Some(selected) = self.selected else { return };
        let Some(current) = self.valid.get(&selected) else { return };
        let current_rank = current.rank();
        let current_rtt = current.smoothed;

        let Some(valid) = self.valid.get_mut(&pair) else { return };
        let rtt = valid.smoothed + handicap(&pair).saturating_sub(handicap(&selected));
        let is_faster =
            valid.is_ready && valid.rank() == current_rank && is_worth_switching(rtt, current_rtt);
        if !is_faster {
            valid.faster_since = None;
            return;
        }

        let since = *valid.faster_since.get_or_insert(now);
        if now >= since + MIN_STEADY_TIME {
            self.selected = Some(pair);
            for valid in self.valid.values_mut() {
                valid.faster_since = None;
            }
        }
    }

    /// Records this node's source address on a pair, as seen by the peer. Returns `true` if the
    /// peer previously reported a different one.
    pub(super) fn update_reflexive_addr(&mut self, pair: CandidatePair, addr: Option<SocketAddr>) -> bool {
        let Some(valid) = self.valid.get_mut(&pair) else { return false };
        let previous = std::mem::replace(&mut valid.reflexive_addr, addr);

        previous.is_some() && addr.is_some() && previous != addr
    }

    /// Returns whether the driver has recently reported that data is flowing.
    pub(super) fn is_busy(&self, now: Instant) -> bool {
        self.busy_until.is_some_and(|until| now < until)
    }

    /// Records that data is flowing and switches consent checks to the rate that RFC 7675 requires.
    pub(super) fn mark_busy(&mut self, now: Instant) {
        self.busy_until = Some(now + BUSY_TIMEOUT);

        let latest = now + CONSENT_INTERVAL;
        for pair in self.valid.keys() {
            if self.consent.get(pair).is_some_and(|at| at > latest) {
                self.consent.set(*pair, Some(latest));
            }
        }

        self.hasten_consent(now);
    }

    pub(super) fn on_data(&mut self, now: Instant) {
        self.data_at = Some(now);
    }

    /// Postpones this node's consent check on an idle pair after the peer has checked it.
    ///
    /// The peer's check and the response refresh both NAT mappings, so whichever node checks first
    /// keeps the pair alive for both.
    pub(super) fn on_peer_check(&mut self, now: Instant, pair: CandidatePair, keepalive: Duration) {
        let Some(valid) = self.valid.get_mut(&pair) else { return };
        valid.is_heard = valid.unanswered > 0;

        let ValidPair { kind, via, is_heard, .. } = *valid;
        let is_on_former_relay = kind == PathKind::Relayed && self.has_left(via);
        if !is_heard && !is_on_former_relay && !self.is_busy(now) {
            self.consent.set(pair, Some(now + keepalive));
        }
    }

    /// Schedules an immediate check of the selected pair, unless one is already outstanding.
    pub(super) fn check_selected_if_responsive(&mut self, now: Instant) {
        let Some(pair) = self.selected else { return };

        if self.valid.get(&pair).is_some_and(|valid| valid.unanswered == 0) {
            self.consent.set(pair, Some(now));
        }
    }

    /// If data is flowing, schedules an immediate check of every pair that has no check
    /// outstanding.
    pub(super) fn check_responsive_pairs(&mut self, now: Instant) {
        if !self.is_busy(now) {
            return;
        }

        for (pair, _) in self.valid.iter().filter(|(_, valid)| valid.unanswered == 0) {
            self.consent.set(*pair, Some(now));
        }
    }

    /// Schedules an immediate check of the selected pair.
    pub(super) fn check_selected(&mut self, now: Instant) {
        if let Some(pair) = self.selected {
            self.consent.set(pair, Some(now));
        }
    }

    /// Makes room for another pair of this kind. Returns `false` if the limit has been reached and
    /// all existing pairs are responsive.
    ///
    /// At the limit, the pair with the most unanswered checks is evicted. A peer that keeps
    /// changing its address leaves dead pairs behind faster than consent checks remove them.
    fn make_room(&mut self, kind: PathKind) -> bool {
        let limit = if !self.chosen.is_empty() {
            MAX_PAIRS_WITH_CHOICE
        } else if self.needs_stream() {
            MAX_PAIRS_WITH_STREAMS
        } else {
            MAX_PAIRS
        };

        let same_kind = self.valid.iter().filter(|(_, valid)| valid.kind == kind);
        if same_kind.clone().count() < limit {
            return true;
        }

        let least_responsive = same_kind
            .filter(|(_, valid)| valid.unanswered > 0)
            .max_by_key(|(_, valid)| valid.unanswered)
            .map(|(pair, _)| *pair);
        let Some(evicted) = least_responsive else { return false };

        self.valid.remove(&evicted);
        self.consent.set(evicted, None);
        true
    }

    /// Marks a pair as ready to carry data and updates the selection.
    pub(super) fn mark_ready(&mut self, pair: CandidatePair) -> Change {
        if let Some(valid) = self.valid.get_mut(&pair) {
            valid.is_ready = true;
        }

        self.select()
    }

    /// Drops all pairs that use a lost allocation and updates the selection.
    pub(super) fn allocation_lost(&mut self, id: AllocationId) -> Change {
        self.inbound.retain(|pair| pair.base != Base::Relay(id));
        self.retain(|pair| pair.base != Base::Relay(id))
    }

    /// Returns the next pair that is due for a consent check, together with its number of
    /// unanswered checks including the new one.
    ///
    /// Pairs that are redundant or have been unresponsive for too long are dropped instead.
    pub(super) fn next_consent(
        &mut self,
        now: Instant,
        stream_lag: Duration,
        is_repair_queued: bool,
    ) -> Option<(CandidatePair, u32)> {
        let extended_timeout = if self.data_at.is_some_and(|at| now < at + DATA_TIMEOUT) {
            QUEUE_TIMEOUT
        } else if is_repair_queued {
            OVERLOAD_TIMEOUT
        } else {
            Duration::ZERO
        };

        while let Some(pair) = self.consent.pop_due(now) {
            let is_redundant = self.is_redundant(now, pair);
            let Some(valid) = self.valid.get_mut(&pair) else { continue };

            let lag = if valid.is_stream { stream_lag } else { Duration::ZERO };
            let interval = CONSENT_RETRY_INTERVAL.max(self.delay.peak()).max(lag);

            let extensions = (valid.unanswered + 1).saturating_sub(MAX_UNANSWERED);
            let may_extend = self.selected == Some(pair)
                && interval * MAX_UNANSWERED + MAX_DELAY * extensions <= extended_timeout;

            if (extensions > 0 && !may_extend) || is_redundant {
                if !self.chosen.is_empty() {
                    self.inbound.retain(|known| *known != pair);
                }
                self.valid.remove(&pair);
                continue;
            }

            valid.unanswered += 1;
            let unanswered = valid.unanswered;
            let delay = if extensions > 0 { MAX_DELAY } else { interval };
            self.consent.set(pair, Some(now + delay));
            self.on_relay_check_due(now, pair);

            return Some((pair, unanswered));
        }

        None
    }

    /// Returns whether a relayed pair is no longer worth keeping.
    ///
    /// A pair is redundant if the path has moved to other relays or has a stable direct pair. An
    /// idle path also drops a pair in these cases:
    ///
    /// * The pair uses two allocations, and a better pair works on the same relay.
    /// * The pair uses the lower-ID node's allocation, and an equivalent pair uses the other node's
    ///   allocation. Both nodes apply this rule, so they keep the same pair without having to
    ///   coordinate.
    fn is_redundant(&self, now: Instant, pair: CandidatePair) -> bool {
        let Some(valid) = self.valid.get(&pair) else { return false };
        if valid.kind == PathKind::Direct {
            return false;
        }
        if self.has_left(valid.via) || self.is_direct_stable(now) {
            return true;
        }
        if self.is_busy(now) || self.needs_stream() {
            return false;
        }

        let is_via_lower_node =
            |pair: &CandidatePair| matches!(pair.base, Base::Relay(_)) == self.has_lower_id;

        // A data channel needs a relayed pair on standby, so it cannot make one redundant.
        let mut working = self.valid.iter().filter(|(pair, other)| {
            other.is_ready && other.unanswered == 0 && !matches!(pair.base, Base::DataChannel(_))
        });
        working.any(|(other_pair, other)| {
            if valid.is_double_relayed {
                other.relay_rank == valid.relay_rank && other.rank() < valid.rank()
            } else {
                other.rank() == valid.rank() && is_via_lower_node(&pair) && !is_via_lower_node(other_pair)
            }
        })
    }

    /// Selects the best pair and returns the change to report.
    pub(super) fn select(&mut self) -> Change {
        self.update_avoidance();

        let ready = self.valid.iter().filter(|(_, valid)| valid.is_ready);
        let best = ready.min_by_key(|(pair, valid)| (valid.rank(), valid.smoothed + handicap(pair), **pair));
        let Some((&best, best_valid)) = best else { return self.clear_selection() };

        // Keep the current pair unless the best one is clearly better, to avoid flapping.
        let current = self.selected.and_then(|current| Some((current, self.valid.get(&current)?)));
        let selected = match current {
            Some((current, valid)) if !should_switch((&best, best_valid), (&current, valid)) => current,
            _ => best,
        };
        self.selected = Some(selected);

        let kind = self.kind_of(selected);
        if kind == PathKind::Relayed {
            self.direct_since = None;
        }

        let rtt = self.valid.get(&selected).map_or(Duration::ZERO, |valid| valid.latest_rtt);
        let path = Path { pair: selected, kind, rtt, instead_of: None, elapsed: self.elapsed };
        if self.reported.is_some_and(|reported| !is_worth_reporting(&reported, &path)) {
            return Change::None;
        }

        self.reported = Some(path);
        Change::Selected(path)
    }

    /// Clears the selection because no pair can carry data.
    fn clear_selection(&mut self) -> Change {
        self.reported = None;
        self.direct_since = None;

        if self.selected.take().is_none() {
            return Change::None;
        }

        self.inbound.clear();
        Change::Lost
    }

    /// Returns the extra sockets that belong to a valid pair or have received the peer's checks.
    pub(super) fn extra_sockets(&self) -> impl Iterator<Item = u16> + '_ {
        self.valid.keys().chain(&self.inbound).filter_map(|pair| match pair.base {
            Base::Extra(number) => Some(number),
            Base::Main | Base::Relay(_) | Base::Carrier(_) | Base::DataChannel(_) => None,
        })
    }

    /// Returns whether any valid pair uses one of this node's allocations.
    pub(super) fn uses_any_allocation(&self) -> bool {
        self.valid.keys().any(|pair| matches!(pair.base, Base::Relay(_)))
    }

    /// Returns whether any valid pair uses this allocation.
    pub(super) fn uses_allocation(&self, id: AllocationId) -> bool {
        self.valid.keys().any(|pair| pair.base == Base::Relay(id))
    }

    /// Returns whether the peer's data is accepted through this allocation.
    pub(super) fn accepts_through(&self, id: AllocationId) -> bool {
        self.inbound.iter().any(|pair| pair.base == Base::Relay(id))
    }

    /// Returns whether a valid pair uses this allocation and no other pair could replace it.
    pub(super) fn depends_on(&self, id: AllocationId) -> bool {
        let is_replacement = |(pair, valid): (&CandidatePair, &ValidPair)| {
            pair.base != Base::Relay(id)
                && self.can_replace(id, *pair, valid)
                && valid.is_ready
                && valid.black_hole().is_none()
                && valid.unanswered < FAILOVER_THRESHOLD
        };

        self.uses_allocation(id) && !self.valid.iter().any(is_replacement)
    }

    /// Returns whether a pair has so many unanswered checks that an additional one would reveal
    /// nothing new.
    pub(super) fn is_silent(&self, pair: CandidatePair) -> bool {
        self.valid.get(&pair).is_some_and(|valid| valid.unanswered >= MAPPING_CHECK_THRESHOLD)
    }

    /// Returns whether the peer's checks still arrive on the selected pair, although this node's
    /// checks are unanswered.
    pub(super) fn is_selected_heard(&self) -> bool {
        self.selected.and_then(|pair| self.valid.get(&pair)).is_some_and(|valid| valid.is_heard)
    }

    /// Drops the pairs for which `keep` returns `false`, and updates the selection.
    pub(super) fn retain(&mut self, keep: impl Fn(CandidatePair) -> bool) -> Change {
        self.valid.retain(|pair, _| keep(*pair));
        self.select()
    }
}

/// Adds a sample to an exponentially weighted moving average.
fn smooth(smoothed: Duration, sample: Duration) -> Duration {
    let weight = 1u32 << RTT_SHIFT;
    (smoothed * (weight - 1) + sample) / weight
}

/// Returns whether the best pair should replace the current one immediately. RTTs are only compared
/// between pairs of the same rank.
fn should_switch(
    (best, best_valid): (&CandidatePair, &ValidPair),
    (current, current_valid): (&CandidatePair, &ValidPair),
) -> bool {
    if best_valid.rank() != current_valid.rank() || !current_valid.is_ready {
        return true;
    }

    handicap(best) < handicap(current) || is_clearly_faster(best_valid, current_valid)
}

/// Returns the penalty added to a pair's RTT for comparisons. It is zero for private IPv6
/// addresses, which are the most preferred.
fn handicap(pair: &CandidatePair) -> Duration {
    let family = if pair.remote.is_ipv4() { IPV4_HANDICAP } else { Duration::ZERO };
    let scope = if addr::is_public(pair.remote.ip()) { PUBLIC_HANDICAP } else { Duration::ZERO };

    family + scope
}

fn is_clearly_faster(best: &ValidPair, current: &ValidPair) -> bool {
    best.smoothed + CLEAR_RTT_GAIN < current.smoothed && best.smoothed < current.smoothed * 3 / 4
}

/// Returns whether a path differs enough from the last reported one to be reported. A new pair or
/// kind is always reported. An RTT change is reported if it exceeds both 20% and 1 ms.
fn is_worth_reporting(reported: &Path, path: &Path) -> bool {
    let rtt_change = reported.rtt.abs_diff(path.rtt);
    let threshold = (reported.rtt / 5).max(Duration::from_millis(1));

    reported.pair != path.pair || reported.kind != path.kind || rtt_change > threshold
}

#[cfg(test)]
mod tests;
