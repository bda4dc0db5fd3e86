//! Decides how much credit one connection grants, and when it has to give up.

use web_time::{Duration, Instant};

use super::budget::{Account, INITIAL_WINDOW, Room, Usage};
use super::frames::Frame;
use super::streams::{BASE_STREAM_WINDOW, Streams};

/// quinn's window once reviews have started.
const UNLIMITED_WINDOW: u64 = 1 << 60;
/// The most unused credit. It exceeds the peer's send buffer, so more would have no effect.
const MAX_CREDIT: u64 = 16 << 20;
/// Smaller amounts are not worth a packet, or an update of the budget.
const MIN_STEP: u64 = 8 << 10;
/// The most data between two reviews. Until the next one, it counts as unread.
const MAX_STEP: u64 = 1 << 20;
/// The space for unread datagrams that every connection has outside of the budget.
const INITIAL_DATAGRAM_SPACE: u64 = 8 << 10;
/// The parts of the free reserve that any connection may hold. A multiplexed connection gets more,
/// so that it can pause a few streams without waiting to become the leader.
const SINGLE_DIVISOR: u64 = 1_024;
const MULTIPLEXED_DIVISOR: u64 = 64;

/// The bounds of the time between reviews while the peer is waiting for credit.
const MIN_BLOCKED_DELAY: Duration = Duration::from_millis(2);
const MAX_BLOCKED_DELAY: Duration = Duration::from_secs(1);
/// The same while it is not waiting, and reviews only find out whether data has been read.
const MIN_IDLE_DELAY: Duration = Duration::from_millis(100);
const MAX_IDLE_DELAY: Duration = Duration::from_secs(10);
/// The shortest period for measuring the read rate. Otherwise, it is four round trips.
const MIN_PERIOD: Duration = Duration::from_millis(50);
/// A connection counts as paused or idle when nothing has happened for this long.
const PAUSE: Duration = Duration::from_secs(1);

/// How long streams may block each other before their connection is closed. The leader holds the
/// most and is closed first, which may free enough memory for the others.
const LEADER_STALL_TIMEOUT: Duration = Duration::from_secs(30);
const STALL_TIMEOUT: Duration = Duration::from_secs(40);
/// How long a connection with one known stream is blocked before it looks for others.
const HIDDEN_STREAM_DELAY: Duration = Duration::from_secs(10);
/// How long packets may be discarded. The connection would otherwise time out without a reason.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(120);

/// The receiving side of a connection. Offsets are sums over all streams.
#[derive(Debug)]
pub(super) struct Receiver {
    pub(super) streams: Streams,
    pub(super) is_multiplexed: bool,
    account: Option<Account>,
    usage: Usage,
    datagram_backlog: u64,
    quinn_window: u64,

    received: u64,
    read: u64,
    /// quinn's own count of `read`, which includes the data of some reset streams twice.
    reported_read: u64,
    /// The offset up to which the peer may send.
    limit: u64,
    /// The unused credit that the peer gets if there is enough memory.
    wanted_credit: u64,
    /// The unread data up to which reading earns new credit, even if memory is short.
    capacity: u64,
    /// A moving average of the bytes that are read per `period`.
    recent_reads: u64,
    period: Duration,
    /// While this is the leader, its highest amount of unread data and when it was reached.
    peak: Option<(u64, Instant)>,

    review: Review,
    /// The offset at which the next review is due.
    next_review: u64,
    /// The offset up to which the budget has been charged in advance.
    next_charge: u64,
    reviewed_at: Instant,
    granted_at: Instant,
    /// When a review last found new data or reads, or granted credit.
    changed_at: Instant,
    has_new_data: bool,
    is_discarding: bool,
    /// Whether discarding has ended, but the peer has not sent new data since.
    is_resuming: bool,
    has_reported: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Review {
    Unneeded,
    After(Duration),
    Requested,
    /// The connection must be closed, or has been.
    Never,
}

impl Receiver {
    pub(super) fn new(now: Instant, stream_window: u64) -> Self {
        Self {
            streams: Streams::new(stream_window),
            is_multiplexed: false,
            account: None,
            usage: Usage::default(),
            datagram_backlog: 0,
            quinn_window: INITIAL_WINDOW,
            received: 0,
            read: 0,
            reported_read: 0,
            limit: INITIAL_WINDOW,
            wanted_credit: INITIAL_WINDOW,
            capacity: 0,
            recent_reads: 0,
            period: MIN_PERIOD,
            peak: None,
            review: Review::Unneeded,
            next_review: u64::MAX,
            next_charge: 0,
            reviewed_at: now,
            granted_at: now,
            changed_at: now,
            has_new_data: false,
            is_discarding: false,
            is_resuming: false,
            has_reported: false,
        }
    }

    pub(super) fn open(&mut self, account: Account) {
        self.account = Some(account);
    }

    /// Releases everything except the unread data.
    pub(super) fn close(&mut self) {
        self.review = Review::Never;
        self.usage = Usage::default();
        self.lead(false);
        self.charge();
    }

    pub(super) const fn quinn_window(&self) -> u64 {
        self.quinn_window
    }

    /// Returns whether to request a probe from the peer. It restarts the peer's sending after
    /// packets were discarded, and reveals streams that have no credit for their first byte.
    pub(super) fn needs_probe(&self) -> bool {
        let is_stalled = self.credit() == 0 && self.reviewed_at >= self.changed_at + HIDDEN_STREAM_DELAY;

        self.is_resuming || (is_stalled && self.is_multiplexed && self.streams.is_single(self.unread()))
    }

    /// Returns whether the connection must be closed for lack of memory.
    pub(super) fn is_stuck(&self) -> bool {
        self.review == Review::Never
    }

    /// Returns the time until the next review, counted from when this value last changed.
    pub(super) const fn review_delay(&self) -> Option<Duration> {
        match self.review {
            Review::After(delay) => Some(delay),
            Review::Never => Some(Duration::ZERO),
            Review::Unneeded | Review::Requested => None,
        }
    }

    /// Enlarges [`Receiver::quinn_window`]. Applying it causes a call of [`Receiver::on_max_data`].
    pub(super) fn request_review(&mut self, rtt: Duration) {
        if !self.is_stuck() {
            self.review = Review::Requested;
            self.period = MIN_PERIOD.max(4 * rtt);
            self.quinn_window = UNLIMITED_WINDOW.max(self.quinn_window + 1);
        }
    }

    /// Returns how large the backlog of datagrams may be.
    pub(super) fn datagram_space(&mut self) -> u64 {
        let room = self.charge();
        INITIAL_DATAGRAM_SPACE + (self.datagram_backlog + room.common).max(room.reserve / SINGLE_DIVISOR)
    }

    /// Records the size of the backlog, and returns whether it counts toward the budget.
    pub(super) fn set_datagram_backlog(&mut self, bytes: u64) -> bool {
        self.datagram_backlog = bytes.saturating_sub(INITIAL_DATAGRAM_SPACE);
        self.charge();
        self.datagram_backlog > 0
    }

    /// Accounts for an incoming packet. Returns `false` if it must be discarded.
    pub(super) fn on_packet(&mut self, frames: impl Iterator<Item = Frame> + Clone) -> bool {
        if !self.admit(frames.clone()) {
            return false;
        }

        let before = self.received;
        let mut is_blocked = false;
        for frame in frames {
            match frame {
                Frame::Data { id, end, is_final } => self.received += self.streams.on_data(id, end, is_final),
                Frame::DataBlocked => is_blocked = true,
                _ => {}
            }
        }

        if self.received > before {
            self.has_new_data = true;
            is_blocked |= self.credit() == 0;
            self.on_activity(self.received >= self.next_review);
        }
        if is_blocked && self.wanted_credit < MAX_CREDIT {
            self.wanted_credit = MAX_CREDIT.min(4 * self.wanted_credit);
            self.schedule(Duration::ZERO);
        }
        true
    }

    /// Returns the limit to send for a stream, in place of the one that quinn has `offered`.
    pub(super) fn on_max_stream_data(&mut self, id: u64, offered: u64) -> u64 {
        self.on_activity(self.is_blocked());
        self.streams.grant(id, offered, self.unread())
    }

    /// Returns the limit to send for the connection, in place of the one that quinn has `offered`.
    pub(super) fn on_max_data(&mut self, now: Instant, offered: u64) -> u64 {
        if offered < UNLIMITED_WINDOW {
            self.count_reads(now, offered.saturating_sub(INITIAL_WINDOW));
            self.limit = offered;
        } else if !self.is_stuck() {
            self.count_reads(now, offered.saturating_sub(self.quinn_window));
            let room = self.charge();
            if self.is_discarding && !self.must_discard(room, 0, false) {
                self.is_discarding = false;
                self.is_resuming = true;
                self.granted_at = now;
            }

            self.grant(now, room);
            self.review = self.plan(now, room);
        }

        self.limit
    }

    const fn unread(&self) -> u64 {
        self.received - self.read
    }

    const fn credit(&self) -> u64 {
        self.limit.saturating_sub(self.received)
    }

    const fn is_blocked(&self) -> bool {
        self.credit() == 0 || self.is_discarding || self.is_resuming
    }

    fn charge(&mut self) -> Room {
        let admitted = self.received.max(self.next_charge) - self.read;

        self.usage.unread = admitted.saturating_sub(INITIAL_WINDOW) + self.datagram_backlog;
        self.account.as_mut().map(|account| account.update(self.usage)).unwrap_or_default()
    }

    fn lead(&self, needs_reserve: bool) -> bool {
        self.account.as_ref().is_some_and(|account| account.lead(needs_reserve))
    }

    fn on_activity(&mut self, is_urgent: bool) {
        if is_urgent {
            self.schedule(Duration::ZERO);
        } else if self.unread() > INITIAL_WINDOW {
            self.schedule(MIN_IDLE_DELAY);
        }
    }

    fn schedule(&mut self, delay: Duration) {
        match self.review {
            Review::Unneeded => self.review = Review::After(delay),
            Review::After(planned) => self.review = Review::After(planned.min(delay)),
            Review::Requested | Review::Never => {}
        }
    }

    /// Returns whether a packet is within the peer's credit, and there is memory for it.
    fn admit(&mut self, frames: impl Iterator<Item = Frame>) -> bool {
        let mut cost = 0_u64;
        let mut highest_cost = 0;
        let mut fills_gap = false;
        for frame in frames {
            if let Frame::Data { id, end, .. } = frame {
                let frame_cost = self.streams.cost(id, end);
                cost = cost.saturating_add(frame_cost);
                highest_cost = highest_cost.max(frame_cost);
                fills_gap |= frame_cost == 0;
            }
        }

        // The sum is too high if two frames belong to the same stream, so it proves no violation.
        if highest_cost > self.credit() || self.streams.is_overfull() {
            return false;
        }
        if cost == 0 || self.received + cost < self.next_charge {
            return true;
        }

        let room = self.charge();
        let is_discarded = self.must_discard(room, cost, fills_gap);
        if is_discarded && !self.is_discarding {
            self.schedule(Duration::ZERO);
        }
        self.is_discarding = is_discarded;
        self.is_resuming = false;

        // Packets are admitted a step at a time. Without the advance, every connection could exceed
        // the budget by that step.
        let free_window = INITIAL_WINDOW.saturating_sub(self.unread());
        let step = if cost <= free_window { free_window } else { MIN_STEP.max(cost) };
        self.next_charge = if is_discarded { 0 } else { self.received + step };
        self.charge();
        !is_discarded
    }

    fn must_discard(&self, room: Room, cost: u64, fills_gap: bool) -> bool {
        let is_needed = fills_gap || self.unread() <= INITIAL_WINDOW + self.recent_reads;
        let free = if is_needed { room.total } else { room.for_readers };

        self.account.is_some() && free < MIN_STEP.max(cost) && self.unread() + cost > INITIAL_WINDOW
    }

    fn count_reads(&mut self, now: Instant, reported: u64) {
        let bytes = reported.saturating_sub(self.reported_read).min(self.unread());
        self.reported_read = self.reported_read.max(reported);
        self.read += bytes;
        // A connection that has gone idle must not keep its advance.
        self.next_charge = 0;

        let weight = self.period.div_duration_f64(self.period + (now - self.reviewed_at));
        self.recent_reads = ((self.recent_reads + bytes) as f64 * weight) as u64;
        self.reviewed_at = now;

        if std::mem::take(&mut self.has_new_data) || bytes > 0 {
            self.changed_at = now;
        }
    }

    fn grant(&mut self, now: Instant, room: Room) {
        let unread = self.unread();
        let is_entangled = self.is_multiplexed && !self.streams.is_single(unread);
        // New streams replace finished ones in batches, so the need for memory fluctuates.
        let margin = unread / 4 + u64::from(BASE_STREAM_WINDOW);

        // Withholding credit drains a single stream. With several, it could block the only one that
        // is being read, so they may refill what the application has read.
        self.capacity = if is_entangled { self.capacity.min(unread + margin) } else { 0 };
        let mut credit = self.regular_credit(room).max(self.capacity.saturating_sub(unread));

        // A paused stream may be hiding another, which has no credit to send its first byte.
        let may_block = is_entangled || (self.is_multiplexed && now >= self.changed_at + PAUSE);
        let is_starved =
            may_block && credit.max(self.credit()) < INITIAL_WINDOW && self.streams.may_be_waiting();
        if self.compete(now, is_starved, room) && room.reserve >= MIN_STEP && self.streams.may_be_waiting() {
            credit = credit.max(room.reserve.min(margin));
        }

        let gain = credit.min(self.wanted_credit).saturating_sub(self.credit());
        if self.is_worth_granting(now, gain) {
            self.limit += gain;
            self.granted_at = now;
            self.changed_at = now;
            self.has_reported = false;
            if let (Some(account), Some(_)) = (&self.account, self.peak) {
                account.note_progress(now);
            }
        }

        self.capacity = self.capacity.max(unread + self.credit());
        self.usage.retained = (self.capacity - unread).min(unread.saturating_sub(INITIAL_WINDOW) / 4);
        self.usage.active = u64::from(now < self.granted_at + PAUSE);
        self.charge();
    }

    fn is_worth_granting(&self, now: Instant, gain: u64) -> bool {
        if self.credit() >= MIN_STEP {
            gain >= MIN_STEP && self.changed_at == now
        } else {
            gain >= MIN_STEP || (gain > 0 && now >= self.granted_at + MIN_IDLE_DELAY)
        }
    }

    /// Returns the credit that the connection can get without being the leader.
    fn regular_credit(&self, room: Room) -> u64 {
        let divisor = if self.is_multiplexed { MULTIPLEXED_DIVISOR } else { SINGLE_DIVISOR };
        // The credit of other active connections will soon become unread data too.
        let share = room.reserve / (divisor + 3 * room.competitors);
        let window = INITIAL_WINDOW + share + self.recent_reads.min(room.for_readers / 4);
        let common = if room.common >= MIN_STEP { room.common } else { 0 };

        common.max(window.saturating_sub(self.unread()))
    }

    /// Returns whether the connection is the leader, which it stays while its unread data grows.
    fn compete(&mut self, now: Instant, is_starved: bool, room: Room) -> bool {
        let unread = self.unread();
        let (peak, peaked_at) =
            self.peak.filter(|(peak, _)| unread <= *peak && !is_starved).unwrap_or((unread, now));
        // The more memory it holds, the more harm is done by mistaking a delay for completion.
        let patience = self.period.mul_f64(1.0 + (unread / MAX_CREDIT) as f64);
        let is_growing = self.peak.is_some() && now < peaked_at + patience;

        let is_leader = self.lead((is_starved || is_growing) && room.peer_reserve >= MIN_STEP);
        self.peak = is_leader.then_some((peak, peaked_at));
        is_leader
    }

    fn plan(&mut self, now: Instant, room: Room) -> Review {
        self.next_review = self.received + (self.credit() / 4).clamp(MIN_STEP, MAX_STEP).min(self.credit());

        if !self.is_blocked() {
            let is_charged = self.unread() > INITIAL_WINDOW || self.usage.active > 0 || self.peak.is_some();
            let delay = (now - self.changed_at).clamp(MIN_IDLE_DELAY, MAX_IDLE_DELAY);
            return if is_charged { Review::After(delay) } else { Review::Unneeded };
        }

        if let Some(account) = &self.account
            && (self.is_discarding || now >= self.granted_at + PAUSE)
            && !std::mem::replace(&mut self.has_reported, true)
        {
            account.report_shortage();
        }

        // The timeouts start when the application turns to this connection.
        if !self.is_discarding && !self.streams.may_be_waiting() {
            self.changed_at = now;
        }

        if self.deadline(room).is_some_and(|deadline| now >= deadline) {
            Review::Never
        } else {
            Review::After((now - self.granted_at).clamp(MIN_BLOCKED_DELAY, MAX_BLOCKED_DELAY))
        }
    }

    /// Returns when a blocked connection gives up, or `None` if it only waits for the application.
    fn deadline(&self, room: Room) -> Option<Instant> {
        if !self.streams.may_have_blocked_reader(self.unread()) {
            return self.is_discarding.then_some(self.changed_at + DISCARD_TIMEOUT);
        }
        if self.peak.is_some() || room.peer_reserve < MIN_STEP {
            return Some(self.changed_at + LEADER_STALL_TIMEOUT);
        }

        let progressed_at = self.account.as_ref()?.progressed_at().unwrap_or(self.changed_at);
        Some(progressed_at.max(self.changed_at) + STALL_TIMEOUT)
    }
}
