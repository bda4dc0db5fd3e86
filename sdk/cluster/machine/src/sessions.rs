//! Sessions: state that survives the loss of the member that has it.
//!
//! Each session has an **owner**, which answers for it, and a **backup** with a copy. Both follow from the session's key and the
//! members (`placement`), so every member can compute them. When members come or go, sessions move.
//!
//! A member becomes the owner by a greater **term** (`ownership`): it asks all other members for their state, takes the newest,
//! and copies it to the backup. A member that has answered accepts no smaller terms any more, so a former owner that was paused
//! or cut off can't store anything: its backup refuses. Nor does it return stale state, since it asks the backup before it
//! answers. Sessions move only in this way, whether a member has died, left, returned or is new.
//!
//! After a change of the members, each one scans its sessions and offers them to their new owners (`rebalance`).
//!
//! # Guarantees
//!
//! A state that its backup has acknowledged is not lost with one member. An owner is **sure** if at most one member has not
//! answered it, or if more than half have. Else another owner may be on the other side of a partition: this owner goes on with
//! the state that it has, reports that writes have no backup, and yields to the other one afterwards.
//!
//! Deliberately absent: the list of members (the shell provides it), agreement of a majority on each write. If an owner and its
//! backup are lost together, so are their sessions.

mod api;
mod entry;
mod ownership;
mod placement;
mod rebalance;

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint_proto::{NodeId, Timers};

pub use api::{
    Host, Presence, SessionAnswer, SessionCounters, SessionMessage, SessionOutput, SessionRequest,
};
use api::{MessageKind, Version};
use entry::{Entry, Role};

use crate::rank::hash;

/// How long other members may take to answer. If one alone has not answered by then, this member goes on without it.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);
/// The timeout if several members have not answered. They are probably busy, since so many can't be gone unnoticed, and asking
/// again would add load.
const BUSY_ANSWER_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a member that has not answered is not waited for, and gets no copies, unless it sends a message.
const UNRESPONSIVE_PERIOD: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// Look for sessions that belong elsewhere.
    Rebalance,
    /// Remove idle sessions.
    Tidy,
    /// An answer about this session is late.
    Late(String),
}

/// The sessions that one member owns or backs up, and the protocol that moves them.
#[derive(Debug)]
pub struct Sessions {
    own: NodeId,
    /// A session that nobody uses is forgotten after this time.
    idle: Duration,
    /// The most bytes that the member keeps.
    limit: usize,
    hosts: Vec<Host>,
    entries: BTreeMap<String, Entry>,
    held: usize,
    migrations: u64,
    /// The member that is present but does not answer, and until when it is not waited for.
    mute: Option<(NodeId, Instant)>,
    timers: Timers<Timer>,
    outputs: VecDeque<SessionOutput>,
}

impl Sessions {
    /// A member without sessions. Sessions are forgotten `idle` after their last use, and take at most `limit` bytes.
    #[must_use]
    pub fn new(own: NodeId, idle: Duration, limit: usize) -> Self {
        Self {
            own,
            idle,
            limit,
            hosts: Vec::new(),
            entries: BTreeMap::new(),
            held: 0,
            migrations: 0,
            mute: None,
            timers: Timers::new(),
            outputs: VecDeque::new(),
        }
    }

    /// Sessions are forgotten this long after their last use from now on.
    pub fn set_idle(&mut self, idle: Duration) {
        self.idle = idle;
    }

    /// This member.
    #[must_use]
    pub fn own(&self) -> NodeId {
        self.own
    }

    /// The other members that keep sessions, and answer.
    #[must_use]
    pub fn others(&self) -> Vec<NodeId> {
        let is_there = |host: &&Host| host.id != self.own && host.presence != Presence::Away;
        self.hosts.iter().filter(is_there).map(|host| host.id).collect()
    }

    /// Whether there is another member that can take over sessions.
    #[must_use]
    pub fn has_heirs(&self) -> bool {
        self.hosts.iter().any(|host| host.id != self.own && host.presence == Presence::Here)
    }

    /// The member that a session belongs to, which should be asked for it. `None`: no member keeps sessions.
    #[must_use]
    pub fn owner(&self, key: &str) -> Option<NodeId> {
        self.owner_except(key, &[])
    }

    /// The member that a session belongs to if these members do not answer.
    #[must_use]
    pub fn owner_except(&self, key: &str, silent: &[NodeId]) -> Option<NodeId> {
        placement::owner(&self.hosts, hash(key.as_bytes()), silent).map(|host| host.id)
    }

    /// All members that keep sessions, this one included.
    pub fn set_hosts(&mut self, now: Instant, hosts: Vec<Host>) {
        if hosts != self.hosts {
            self.hosts = hosts;
            self.hosts_changed(now);
        }
    }

    /// Handles a program's request about a session. The answer carries this number.
    pub fn ask(&mut self, now: Instant, number: u64, key: &str, request: SessionRequest) {
        let can_be_sure = self.is_sure(0);
        let entry = self.entry(now, key);
        entry.used = now;
        let is_taking = match &entry.role {
            Role::Owner(owner) if owner.is_sure || !can_be_sure => {
                return self.serve(now, key, number, request);
            }
            // A partition has just healed, and the other side may have had an owner too.
            Role::Owner(_) | Role::Copy => false,
            Role::Taking { .. } => true,
        };
        entry.requests.push((number, request));
        if !is_taking {
            self.take(now, key);
        }
    }

    /// Handles a message from another member.
    pub fn handle(&mut self, now: Instant, from: NodeId, message: SessionMessage) {
        if self.mute.take_if(|(mute, _)| *mute == from).is_some() {
            self.rebalance_soon(now);
        }
        let SessionMessage { key, about } = message;
        match about {
            MessageKind::Take { term, known } => self.asked_for(now, from, &key, term, known),
            MessageKind::Took { term, newer } => self.took(now, from, &key, term, newer),
            MessageKind::Outranked { promised } => self.outranked(now, &key, promised),
            MessageKind::Copy { version, state } => self.keep(now, from, &key, version, state),
            MessageKind::Copied { version, is_kept } => self.copied(now, from, &key, version, is_kept),
            MessageKind::Yours { version } => self.offered(now, from, &key, version),
            MessageKind::Forget { version } => self.forget(&key, version),
            MessageKind::Check { term } => self.asked_whether(now, from, &key, term),
            MessageKind::Checked { term } => self.checked(now, from, &key, term),
        }
    }

    /// When [`Self::handle_timeout`] is due.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next()
    }

    /// Handles the timers that are due; then poll the outputs.
    pub fn handle_timeout(&mut self, now: Instant) {
        while let Some(timer) = self.timers.pop_due(now) {
            match timer {
                Timer::Rebalance => self.rebalance(now),
                Timer::Tidy => self.tidy(now),
                Timer::Late(key) => self.late(now, &key),
            }
        }
    }

    /// Whether no session is moving, and none is about to.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.timers.get(&Timer::Rebalance).is_none()
            && !self.entries.values().any(|entry| matches!(entry.role, Role::Taking { .. }))
    }

    /// The next output.
    pub fn poll_output(&mut self) -> Option<SessionOutput> {
        self.outputs.pop_front()
    }

    /// Counters of the sessions that this member has.
    #[must_use]
    pub fn counters(&self) -> SessionCounters {
        let mut counters = SessionCounters { migrations: self.migrations, ..SessionCounters::default() };
        for entry in self.entries.values().filter(|entry| entry.state.is_some()) {
            match entry.role {
                Role::Copy => counters.copies += 1,
                Role::Taking { .. } | Role::Owner(_) => counters.owned += 1,
            }
        }
        counters
    }

    fn entry(&mut self, now: Instant, key: &str) -> &mut Entry {
        if !self.entries.contains_key(key) {
            let entry = Entry::new(now);
            self.held += entry.len(key);
            self.entries.insert(key.to_owned(), entry);
            if self.timers.get(&Timer::Tidy).is_none() {
                self.timers.set(Timer::Tidy, Some(now + self.tidy_every()));
            }
        }
        #[allow(clippy::expect_used, reason = "it was inserted above")]
        self.entries.get_mut(key).expect("it is there")
    }

    fn remove(&mut self, key: &str) {
        if let Some(entry) = self.entries.remove(key) {
            self.held -= entry.len(key);
            self.timers.set(Timer::Late(key.to_owned()), None);
        }
    }

    fn set_state(&mut self, key: &str, version: Version, state: Option<Bytes>) {
        if let Some(entry) = self.entries.get_mut(key) {
            self.held -= entry.len(key);
            (entry.version, entry.state) = (version, state);
            self.held += entry.len(key);
        }
    }

    /// The member that does not answer, if there is one.
    fn mute(&self, now: Instant) -> Option<NodeId> {
        let (mute, _) = self.mute.filter(|(_, until)| now < *until)?;
        // A member that is known to be away is not waited for anyway.
        let is_here = |host: &Host| host.id == mute && host.presence != Presence::Away;
        self.hosts.iter().any(is_here).then_some(mute)
    }

    fn has_room(&self, state: Option<&Bytes>) -> bool {
        state.is_none_or(|state| self.held + state.len() <= self.limit)
    }

    fn send(&mut self, to: NodeId, key: &str, about: MessageKind) {
        let message = SessionMessage { key: key.to_owned(), about };
        self.outputs.push_back(SessionOutput::Send { to, message });
    }

    fn answer(&mut self, number: u64, answer: SessionAnswer) {
        self.outputs.push_back(SessionOutput::Answer { number, answer });
    }
}
