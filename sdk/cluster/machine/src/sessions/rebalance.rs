//! Rebalancing: after a change of the members, sessions move to their new owners, and unneeded copies are removed.

use std::time::{Duration, Instant};

use meetpoint_proto::NodeId;

use super::api::{Host, MessageKind, Presence, Version};
use super::entry::{Entry, Owner, Role};
use super::{Sessions, Timer, placement};
use crate::rank::hash;

/// Time between a change of the members and the first moves, since members often come or change together. Sessions that are asked
/// for do not wait.
const REBALANCE_DELAY: Duration = Duration::from_secs(1);
/// Sessions that are moved at once. The next ones follow after [`MOVE_INTERVAL`].
const MAX_MOVES: usize = 500;
const MOVE_INTERVAL: Duration = Duration::from_millis(50);
/// How long a session is remembered that was asked for and never stored.
const EMPTY_SESSION_TTL: Duration = Duration::from_secs(10);

/// A step that brings a session where it belongs.
enum Move {
    Take,
    Offer(NodeId),
}

impl Sessions {
    pub(super) fn hosts_changed(&mut self, now: Instant) {
        let is_here = |host: &&Host| host.presence != Presence::Away;
        let here: Vec<NodeId> = self.hosts.iter().filter(is_here).map(|host| host.id).collect();
        let is_gone = |host: &NodeId| !here.contains(host);
        let (mut taking, mut stuck) = (Vec::new(), Vec::new());
        for (key, entry) in &mut self.entries {
            match &entry.role {
                Role::Taking { waiting, .. } if waiting.iter().any(is_gone) => taking.push(key.clone()),
                // The backup whose answer is awaited is gone.
                Role::Owner(owner)
                    if (!owner.is_copied || entry.is_asked())
                        && owner.backup.as_ref().is_some_and(is_gone) =>
                {
                    stuck.push(key.clone());
                }
                // New members may have a state for the session.
                Role::Owner(_) if entry.is_void() && !entry.is_asked() => entry.role = Role::Copy,
                Role::Taking { .. } | Role::Owner(_) | Role::Copy => {}
            }
        }
        for key in taking {
            self.no_longer_waits(now, &key, is_gone);
        }
        for key in stuck {
            self.take(now, &key);
        }
        // A member that leaves waits for this.
        let is_urgent = self.hosts.iter().any(|host| host.presence == Presence::Leaving);
        self.timers.set(Timer::Rebalance, Some(if is_urgent { now } else { now + REBALANCE_DELAY }));
    }

    pub(super) fn rebalance_soon(&mut self, now: Instant) {
        if self.timers.get(&Timer::Rebalance).is_none() {
            self.timers.set(Timer::Rebalance, Some(now + REBALANCE_DELAY));
        }
    }

    /// Moves some of the sessions that are not where they belong.
    pub(super) fn rebalance(&mut self, now: Instant) {
        let misplaced = self.entries.iter().filter_map(|(key, entry)| {
            let to_do = self.to_do(now, key, entry)?;
            // The session may be on its way.
            let is_new = entry.moved.is_none_or(|moved| now >= moved + REBALANCE_DELAY);
            Some((key.clone(), is_new.then_some(to_do)))
        });
        let (mut moves, mut next) = (Vec::new(), None);
        for (key, to_do) in misplaced {
            next = Some(now + REBALANCE_DELAY);
            moves.extend(to_do.map(|to_do| (key, to_do)));
            if moves.len() >= MAX_MOVES {
                next = Some(now + MOVE_INTERVAL);
                break;
            }
        }
        // A member that did not answer may be of use again then.
        self.mute.take_if(|(_, until)| now >= *until);
        let next = next.or_else(|| self.mute.map(|(_, until)| until));
        self.timers.set(Timer::Rebalance, next);
        for (key, to_do) in moves {
            let Some(entry) = self.entries.get_mut(&key) else { continue };
            entry.moved = Some(now);
            let version = entry.version;
            match to_do {
                Move::Take => self.take(now, &key),
                Move::Offer(owner) => self.send(owner, &key, MessageKind::Yours { version }),
            }
        }
    }

    /// `None`: the session is where it belongs, or is on its way.
    fn to_do(&self, now: Instant, key: &str, entry: &Entry) -> Option<Move> {
        if entry.is_void() || matches!(entry.role, Role::Taking { .. }) {
            return None;
        }
        let hashed = hash(key.as_bytes());
        let owner = placement::owner(&self.hosts, hashed, &[])?.id;
        let mute = self.mute(now);
        let backup = || placement::backup(&self.hosts, hashed, owner, mute.as_slice());
        match &entry.role {
            Role::Owner(as_is) if owner == self.own => {
                (as_is.backup != backup() || as_is.is_sure != self.is_sure(0)).then_some(Move::Take)
            }
            Role::Copy if owner == self.own => Some(Move::Take),
            Role::Copy
                if entry.version.term.is_some_and(|term| term.owner == owner)
                    && entry.version.term == entry.promised
                    && backup() == Some(self.own) =>
            {
                None
            }
            Role::Owner(_) | Role::Copy | Role::Taking { .. } => Some(Move::Offer(owner)),
        }
    }

    /// Handles [`MessageKind::Yours`]: another member has a session that it thinks belongs to this one.
    pub(super) fn offered(&mut self, now: Instant, from: NodeId, key: &str, version: Version) {
        // The other member may know already that it leaves.
        if ![self.own, from].map(Some).contains(&self.owner(key)) {
            return;
        }
        let entry = self.entry(now, key);
        match &entry.role {
            Role::Taking { .. } => {}
            Role::Owner(owner) if entry.version >= version => {
                // If the backup has nothing yet the other member's copy may be needed.
                let is_needed = !owner.is_copied || owner.backup == Some(from);
                let version = entry.version;
                if !is_needed {
                    self.send(from, key, MessageKind::Forget { version });
                }
            }
            Role::Owner(_) | Role::Copy => self.take(now, key),
        }
    }

    /// The owner has this version, and needs no copy of this member.
    pub(super) fn forget(&mut self, key: &str, version: Version) {
        let is_over = |entry: &Entry| entry.version <= version && !entry.is_asked();
        if self.entries.get(key).is_some_and(is_over) {
            self.remove(key);
        }
    }

    pub(super) fn tidy_every(&self) -> Duration {
        (self.idle / 10).clamp(Duration::from_secs(1), EMPTY_SESSION_TTL)
    }

    /// Removes sessions that were idle for too long.
    pub(super) fn tidy(&mut self, now: Instant) {
        let is_over = |entry: &Entry| {
            let life = match &entry.role {
                _ if entry.is_void() => EMPTY_SESSION_TTL,
                // The owner's idle time counts from a use that the copy may have missed.
                Role::Copy => self.idle * 2,
                Role::Owner(_) | Role::Taking { .. } => self.idle,
            };
            now >= entry.used + life && !entry.is_asked()
        };
        let over: Vec<String> =
            self.entries.iter().filter(|(_, entry)| is_over(entry)).map(|(key, _)| key.clone()).collect();
        for key in over {
            if let Some(Entry { role: Role::Owner(Owner { backup: Some(backup), .. }), version, .. }) =
                self.entries.get(&key)
            {
                let (backup, version) = (*backup, *version);
                self.send(backup, &key, MessageKind::Forget { version });
            }
            self.remove(&key);
        }
        let next = (!self.entries.is_empty()).then(|| now + self.tidy_every());
        self.timers.set(Timer::Tidy, next);
    }
}
