//! Sessions: state that survives the loss of the member that has it.
//!
//! Each session has an **owner**, which answers for it, and a **backup** with a copy. Both follow from the session's key and the members
//! (`placement`), so everybody knows whom to ask. When members come or go, sessions move.
//!
//! A member becomes the owner by a greater **term** (`ownership`): it asks all other members for what they have, takes the newest, and copies it to
//! the backup. Whoever has answered takes nothing of smaller terms any more, so a former owner that was paused or cut off can't store
//! anything: its backup refuses. Nor does it tell anything old, since it asks the backup before it answers. That is the only way in
//! which a session moves, whether a member has died, left, returned or is new.
//!
//! After members have changed, each looks through what it has, and offers the owners what belongs to them (`rebalance`).
//!
//! # What is certain
//!
//! A state that its backup has acknowledged is not lost with one member. An owner is **sure** if at most one member has not answered it, or if
//! more than half have. Else another owner may be on the other side of a partition: it goes on with what it knows, says that nothing is
//! safe, and yields to the other one afterwards.
//!
//! Deliberately absent: who the members are (the shell tells), agreement of a majority on each write. If an owner and its backup are lost
//! together, so are their sessions.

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
/// How long several members may take that have not answered. They are busy, since so many can't be gone without anybody knowing, and asking
/// again would make it worse.
const BUSY_ANSWER_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a member that has not answered is not waited for, and gets no copies, unless it says something.
const UNRESPONSIVE_PERIOD: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// Look for sessions that belong elsewhere.
    Rebalance,
    /// Forget what nobody has used.
    Tidy,
    /// An answer about this session is late.
    Late(String),
}

/// The sessions of one member. See the module.
#[derive(Debug)]
pub struct Sessions {
    own: NodeId,
    /// A session that nobody uses is forgotten after this time.
    idle: Duration,
    /// Bytes that a member keeps.
    limit: usize,
    hosts: Vec<Host>,
    entries: BTreeMap<String, Entry>,
    held: usize,
    migrations: u64,
    /// The member that does not answer though it is here, and until when it is not waited for.
    mute: Option<(NodeId, Instant)>,
    timers: Timers<Timer>,
    outputs: VecDeque<SessionOutput>,
}

impl Sessions {
    /// None yet. Sessions are forgotten `idle` after their last use, and take at most `limit` bytes.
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

    /// There is another member that sessions can go to.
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

    /// A program wants something of a session. The answer comes with this number.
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

    /// Another member says something.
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

    /// Does what is due.
    pub fn handle_timeout(&mut self, now: Instant) {
        while let Some(timer) = self.timers.pop_due(now) {
            match timer {
                Timer::Rebalance => self.rebalance(now),
                Timer::Tidy => self.tidy(now),
                Timer::Late(key) => self.late(now, &key),
            }
        }
    }

    /// No session is moving, and none is going to.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.timers.get(&Timer::Rebalance).is_none()
            && !self.entries.values().any(|entry| matches!(entry.role, Role::Taking { .. }))
    }

    /// The next thing to do.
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
