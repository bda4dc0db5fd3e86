//! Chooses which server the node connects to next.
//!
//! If a node knows of several servers for its cluster, it tries them in rounds. Each round starts
//! with the server that last worked. The others follow in order of priority, and servers of equal
//! priority are picked at random by weight (see "Usage rules" in RFC 2782). There is no delay
//! between attempts within a round. If one server is slow to connect, the others are tried in
//! parallel, and the node uses the first to respond. For backoff purposes, a round in which no
//! server admits the node counts as a single failure. A server that has asked the node to retry
//! later is skipped until then.
//!
//! The *home* server is the one that holds the cluster key. Any other server admits the node as a
//! *visitor*, based on the membership certificate issued by the home server. A visitor keeps
//! looking for its home server, using a separate backoff timer. It switches as soon as it can
//! connect to a server that might be the home server. If the new server rejects the node, the node
//! falls back to the previous one.
//!
//! A token for resuming a session is only ever sent to the server that issued it.
//!
//! A server discovered through DNS is marked as withdrawn when it disappears from the domain's
//! records. An existing session with that server continues, but the node does not reconnect to it.
//! A withdrawn server's index may be reused for another server.

use meetpoint_proto::id::ResumeToken;
use meetpoint_proto::srv;
use rand_chacha::rand_core::Rng;
use web_time::{Duration, Instant};

use crate::api::{BackoffConfig, ServerRank};
use crate::backoff::Backoff;

/// Servers known at once; the shell knows fewer.
const MAX_SERVERS: usize = 64;
/// How long the shell may take to try a server. The shell's own timeout is shorter.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(15);

/// The state of one server.
#[derive(Debug)]
struct ServerState {
    /// `None`: the server was withdrawn.
    rank: Option<ServerRank>,
    /// The server has ordered the node to wait until then.
    not_before: Option<Instant>,
    /// The token that resumes the last presence at this server.
    resume: Option<ResumeToken>,
    /// The server is not the cluster's home.
    is_foreign: bool,
}

impl ServerState {
    fn new(rank: ServerRank) -> Self {
        Self { rank: Some(rank), not_before: None, resume: None, is_foreign: false }
    }

    fn is_free(&self, now: Instant) -> bool {
        self.rank.is_some() && self.not_before.is_none_or(|at| at <= now)
    }
}

/// The known servers, and the order in which they are tried.
#[derive(Debug)]
pub(crate) struct Servers {
    known: Vec<ServerState>,
    current: usize,
    last_good: Option<usize>,
    /// Still to be tried in this round, the next one at the end.
    left: Vec<usize>,
    /// The number of servers that have refused in this round because they can't serve this node.
    unfit: usize,
    /// Whether a server was overloaded in this round.
    has_seen_overload: bool,
    /// The longest pause that a server has requested in this round, among those too short to count as an assigned retry time.
    pause: Duration,
    trials: Backoff,
    last_tried: usize,
}

impl Servers {
    pub(crate) fn new(ranks: Vec<ServerRank>, backoff: BackoffConfig) -> Self {
        Self {
            known: ranks.into_iter().map(ServerState::new).collect(),
            current: 0,
            last_good: None,
            left: Vec::new(),
            unfit: 0,
            has_seen_overload: false,
            pause: Duration::ZERO,
            trials: Backoff::new(backoff),
            last_tried: 0,
        }
    }

    /// Adds a server, changes the rank of one, or withdraws it. True if it is a new one, which is then the last of this
    /// round.
    pub(crate) fn set(&mut self, server: usize, rank: Option<ServerRank>) -> bool {
        let is_next = server == self.known.len() && server < MAX_SERVERS;
        match (self.known.get_mut(server), rank) {
            (Some(known), Some(_)) if known.rank.is_some() || server == self.current => {
                known.rank = rank;
                return false;
            }
            (Some(known), Some(rank)) => *known = ServerState::new(rank),
            (None, Some(rank)) if is_next => self.known.push(ServerState::new(rank)),
            (None, _) => return false,
            (Some(known), None) => {
                known.rank = None;
                self.left.retain(|left| *left != server);
                self.last_good = self.last_good.filter(|good| *good != server);
                return false;
            }
        }
        self.left.insert(0, server);
        true
    }

    fn is_withdrawn(&self, server: usize) -> bool {
        self.known.get(server).is_none_or(|known| known.rank.is_none())
    }

    /// The servers that were not withdrawn.
    fn present(&self) -> impl Iterator<Item = usize> {
        (0..self.known.len()).filter(|server| !self.is_withdrawn(*server))
    }

    /// The servers still to be tried in this round.
    pub(crate) fn left(&self) -> &[usize] {
        &self.left
    }

    /// Switches to a server that has answered before the current one, which is then tried later. Returns `false` if that server is
    /// not eligible.
    pub(crate) fn prefer(&mut self, now: Instant, server: usize) -> bool {
        let is_one = server != self.current && self.known.get(server).is_some_and(|known| known.is_free(now));
        if is_one {
            self.left.retain(|at| *at != server);
            if !self.is_withdrawn(self.current) {
                self.left.insert(0, self.current);
            }
            self.current = server;
        }
        is_one
    }

    /// The server that the node is trying, or is connected to.
    pub(crate) fn current(&self) -> usize {
        self.current
    }

    /// Returns the number of servers besides the current one.
    pub(crate) fn others(&self) -> usize {
        self.present().filter(|server| *server != self.current).count()
    }

    /// Returns the servers that have not told the node to wait.
    pub(crate) fn free(&self, now: Instant) -> impl Iterator<Item = usize> {
        self.present().filter(move |server| self.known[*server].is_free(now))
    }

    /// Returns another server than the current one. The servers take turns.
    pub(crate) fn next_other(&mut self, now: Instant) -> Option<usize> {
        self.next_in_turn(now, |servers, server| server != servers.current)
    }

    fn next_in_turn(&mut self, now: Instant, is_eligible: fn(&Self, usize) -> bool) -> Option<usize> {
        let count = self.known.len();
        let mut in_turn = (1..=count).map(|step| (self.last_tried + step) % count);

        self.last_tried = in_turn.find(|at| is_eligible(self, *at) && self.known[*at].is_free(now))?;
        Some(self.last_tried)
    }

    /// Begins a round: the first server to try. Without `now` no server can have ordered anything yet.
    pub(crate) fn begin(&mut self, now: Option<Instant>, rng: &mut impl Rng) -> usize {
        let free = |at: &usize| now.is_none_or(|now| self.known[*at].is_free(now));
        let mut waiting: Vec<usize> = self.present().filter(free).collect();
        if waiting.is_empty() {
            waiting = self.present().collect();
        }
        let first = self.last_good.and_then(|good| waiting.iter().position(|at| *at == good));
        let mut order: Vec<usize> = first.map(|first| waiting.remove(first)).into_iter().collect();
        while !waiting.is_empty() {
            let next = self.draw(&waiting, rng);
            order.push(waiting.remove(next));
        }
        order.reverse();
        self.left = order;
        self.has_seen_overload = false;
        (self.unfit, self.pause) = (0, Duration::ZERO);
        self.next().unwrap_or(self.current)
    }

    /// Draws one of the waiting servers, and returns its index in `waiting`.
    fn draw(&self, waiting: &[usize], rng: &mut impl Rng) -> usize {
        let ranks: Vec<ServerRank> =
            waiting.iter().map(|at| self.known[*at].rank.unwrap_or_default()).collect();
        srv::draw(&ranks, || rng.next_u64()).unwrap_or_default()
    }

    /// The next server of this round.
    pub(crate) fn next(&mut self) -> Option<usize> {
        self.current = self.left.pop()?;
        Some(self.current)
    }

    /// The round ends here, even if some servers were not tried: the node was a member.
    pub(crate) fn end_round(&mut self) {
        self.left.clear();
        self.unfit = 0;
    }

    /// The current server has ordered the node to come back not before that time.
    pub(crate) fn order(&mut self, until: Instant) {
        self.known[self.current].not_before = Some(until);
    }

    /// Ends the round. The next one begins with the current server, at the time that it has ordered.
    pub(crate) fn wait_for_current(&mut self) {
        let until = self.known[self.current].not_before;
        self.known.iter_mut().for_each(|known| known.not_before = known.not_before.max(until));
        self.last_good = Some(self.current);
        self.end_round();
    }

    /// Excludes the current server until `until`, and begins a round among the others. Returns its first server, or `None` if no
    /// other is available.
    pub(crate) fn leave(&mut self, now: Instant, until: Instant, rng: &mut impl Rng) -> Option<usize> {
        let is_other_free =
            self.known.iter().enumerate().any(|(at, known)| at != self.current && known.is_free(now));
        if !is_other_free {
            return None;
        }
        self.order(until);
        Some(self.begin(Some(now), rng))
    }

    /// The current server has asked for a short pause.
    pub(crate) fn record_pause(&mut self, pause: Duration) {
        self.pause = self.pause.max(pause);
    }

    /// Notes that the current server can't serve this node, and whether that shows that it is not the cluster's home.
    pub(crate) fn mark_unusable(&mut self, is_foreign: bool) {
        self.unfit += 1;
        self.known[self.current].is_foreign |= is_foreign;
    }

    /// Notes that the current server can't serve this node for now, so that the next round need not
    /// begin with it.
    pub(crate) fn pass_over(&mut self, is_foreign: bool) {
        self.last_good.take_if(|good| *good == self.current);
        self.known[self.current].is_foreign |= is_foreign;
    }

    /// Notes that the current server is overloaded. If it is the second one in this round, the
    /// others of its priority are skipped, because trying them would only multiply the load.
    pub(crate) fn mark_overloaded(&mut self) {
        self.last_good.take_if(|good| *good == self.current);

        if std::mem::replace(&mut self.has_seen_overload, true) {
            let priority = |server: usize| self.known[server].rank.map(|rank| rank.priority);
            self.left.retain(|server| priority(*server) != priority(self.current));
        }
    }

    /// Whether no server can serve this node.
    pub(crate) fn are_all_unfit(&self) -> bool {
        self.unfit > 0 && self.unfit >= self.present().count()
    }

    /// The delay after a round without success, which advances the backoff if the round was a failure. `spent` is the part of it
    /// that an unanswered attempt has taken already.
    pub(crate) fn wait(
        &self,
        now: Instant,
        spent: Duration,
        backoff: &mut Backoff,
        rng: &mut impl Rng,
    ) -> Duration {
        let assigned = self.present().filter_map(|at| self.known[at].not_before).filter(|at| *at > now).min();
        let assigned = assigned.map(|at| at - now);
        if self.is_any_free(now) || assigned.is_none() {
            // The failures of a server that is gone must not make the node miss the time that another one has assigned.
            let delay = self.pause + backoff.next_delay(rng).saturating_sub(spent);
            return assigned.map_or(delay, |assigned| delay.min(assigned));
        }
        assigned.unwrap_or_default()
    }

    /// Whether at least one server has not ordered the node to wait.
    pub(crate) fn is_any_free(&self, now: Instant) -> bool {
        self.known.iter().any(|known| known.is_free(now))
    }

    /// The token to show the current server.
    pub(crate) fn resume(&self) -> Option<ResumeToken> {
        self.known[self.current].resume
    }

    pub(crate) fn forget_session(&mut self) {
        self.known[self.current].resume = None;
    }

    /// The current server has taken the node.
    pub(crate) fn welcomed(&mut self, is_visitor: bool, token: Option<ResumeToken>) {
        self.last_good = Some(self.current);
        self.end_round();
        let known = &mut self.known[self.current];
        known.not_before = None;
        known.is_foreign = is_visitor;
        known.resume = token.or(known.resume);
    }

    /// The node needs no other server, so later trials begin with short delays again.
    pub(crate) fn end_trials(&mut self) {
        self.trials.reset();
    }

    /// When to try another server for the first time, or again; `None` if no other server may be the home.
    pub(crate) fn next_trial(&mut self, now: Instant, base: Duration, rng: &mut impl Rng) -> Option<Instant> {
        let is_any = (0..self.known.len()).any(|at| self.may_be_home(at));
        is_any.then(|| now + base + self.trials.next_delay(rng))
    }

    fn may_be_home(&self, at: usize) -> bool {
        at != self.current && !self.is_withdrawn(at) && !self.known[at].is_foreign
    }

    /// The server to try now, and when the answer is overdue. The servers take turns.
    pub(crate) fn next_to_try(&mut self, now: Instant) -> (Option<usize>, Instant) {
        (self.next_in_turn(now, Self::may_be_home), now + TRIAL_TIMEOUT)
    }

    /// Goes to a server that has opened; the present one is next if that does not take the node. Returns `false` if that server is
    /// not eligible.
    pub(crate) fn move_to(&mut self, server: usize) -> bool {
        if server >= self.known.len() || !self.may_be_home(server) {
            return false;
        }
        self.end_round();
        if !self.is_withdrawn(self.current) {
            self.left.push(self.current);
        }
        self.current = server;
        true
    }
}
