//! Ownership of a session: how a member acquires it, and how it serves requests as the owner.

use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint_proto::NodeId;

use super::api::{MessageKind, Presence, SessionAnswer, SessionRequest, Term, Version};
use super::entry::{Entry, Owner, Role};
use super::{ANSWER_TIMEOUT, BUSY_ANSWER_TIMEOUT, Sessions, Timer, UNRESPONSIVE_PERIOD, placement};
use crate::rank::hash;

/// The delay before another attempt to own a session that another member wants too, so that one of the two can finish.
const OWNERSHIP_RETRY_DELAY: Duration = Duration::from_millis(50);
/// How long an owner answers reads after its backup has confirmed that no other member owns the session. Another member becomes the owner
/// without its knowledge only if it has been silent for longer.
const READ_LEASE: Duration = Duration::from_millis(250);

impl Sessions {
    /// Starts to take over a session: asks all other members for their state.
    pub(super) fn take(&mut self, now: Instant, key: &str) {
        let own = self.own;
        let others: Vec<(NodeId, Presence)> =
            self.hosts.iter().map(|host| (host.id, host.presence)).filter(|(id, _)| *id != own).collect();
        let mute = self.mute(now);
        let is_waited_for =
            |(id, presence): &&(NodeId, Presence)| *presence != Presence::Away && Some(*id) != mute;
        let waiting: Vec<NodeId> = others.iter().filter(is_waited_for).map(|(id, _)| *id).collect();
        let entry = self.entry(now, key);
        let term = Term { number: entry.promised.map_or(0, |term| term.number) + 1, owner: own };
        let (known, is_alone) = (entry.version, waiting.is_empty());
        entry.promised = Some(term);
        entry.role = Role::Taking { waiting, since: now };
        for (host, _) in others {
            self.send(host, key, MessageKind::Take { term, known });
        }
        if is_alone {
            return self.taken(now, key);
        }
        self.timers.set(Timer::Late(key.to_owned()), Some(now + ANSWER_TIMEOUT));
    }

    /// Handles [`MessageKind::Take`]: another member is taking over the session.
    pub(super) fn asked_for(&mut self, now: Instant, from: NodeId, key: &str, term: Term, known: Version) {
        let entry = self.entry(now, key);
        if let Some(promised) = entry.promised.filter(|promised| *promised >= term) {
            return self.send(from, key, MessageKind::Outranked { promised });
        }
        let newer = (entry.version > known).then(|| (entry.version, entry.state.clone()));
        if !entry.is_void() {
            // Rebalancing then checks whether the copy is still needed.
            self.rebalance_soon(now);
        }
        self.send(from, key, MessageKind::Took { term, newer });
        self.outranked(now, key, term);
    }

    /// A member has answered [`MessageKind::Take`].
    pub(super) fn took(
        &mut self,
        now: Instant,
        from: NodeId,
        key: &str,
        term: Term,
        newer: Option<(Version, Option<Bytes>)>,
    ) {
        let Some(entry) = self.entries.get(key).filter(|entry| entry.promised == Some(term)) else { return };
        let newer = newer.filter(|(version, _)| *version > entry.version);
        match &entry.role {
            Role::Taking { .. } => {}
            // The member was not waited for, and has a newer state after all.
            Role::Owner(_) if newer.is_some() => return self.take(now, key),
            Role::Owner(_) | Role::Copy => return,
        }
        if let Some((version, state)) = newer {
            self.set_state(key, version, state);
            // Writes made in the meantime are lost.
            self.send_away_stores(key);
        }
        self.no_longer_waits(now, key, |host| *host == from);
    }

    /// Goes on without some of the members that were asked.
    pub(super) fn no_longer_waits(&mut self, now: Instant, key: &str, is_gone: impl Fn(&NodeId) -> bool) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        if let Role::Taking { waiting, .. } = &mut entry.role {
            waiting.retain(|host| !is_gone(host));
            if waiting.is_empty() {
                self.taken(now, key);
            }
        }
    }

    /// Completes the takeover. The members that are still in `waiting` did not answer.
    fn taken(&mut self, now: Instant, key: &str) {
        let Some(Entry { role: Role::Taking { waiting: silent, .. }, .. }) = self.entries.get(key) else {
            return;
        };
        let mut silent = silent.clone();
        silent.extend(self.mute(now).filter(|mute| !silent.contains(mute)));
        let is_sure = self.is_sure(silent.len());
        let backup = || placement::backup(&self.hosts, hash(key.as_bytes()), self.own, &silent);
        let backup = if is_sure { backup() } else { None };
        let is_silent = !silent.is_empty();
        let Some(entry) = self.entries.get_mut(key) else { return };
        if is_sure && !entry.is_void() {
            let is_new = entry.version.term.is_some_and(|term| term.owner != self.own);
            entry.version.term = entry.promised;
            self.migrations += u64::from(is_new && entry.state.is_some());
        }
        entry.role =
            Role::Owner(Owner { backup, is_copied: entry.is_void(), copied: now, checked: now, is_sure });
        let requests = std::mem::take(&mut entry.requests);
        self.timers.set(Timer::Late(key.to_owned()), None);
        if is_silent {
            self.rebalance_soon(now);
        }
        self.copy(now, key);
        for (number, request) in requests {
            self.serve(now, key, number, request);
        }
    }

    /// Handles a refusal because another member has a greater term.
    pub(super) fn outranked(&mut self, now: Instant, key: &str, promised: Term) {
        let is_own = self.owner(key) == Some(self.own);
        let Some(entry) = self.entries.get_mut(key) else { return };
        if entry.promised >= Some(promised) {
            return;
        }
        entry.promised = Some(promised);
        entry.role = Role::Copy;
        let again = (is_own && entry.is_asked()).then_some(now + OWNERSHIP_RETRY_DELAY);
        self.timers.set(Timer::Late(key.to_owned()), again);
        if !is_own {
            self.send_away(key);
        }
    }

    /// Redirects all waiting requests to the new owner.
    fn send_away(&mut self, key: &str) {
        self.send_away_stores(key);
        let requests = self.entries.get_mut(key).map(|entry| std::mem::take(&mut entry.requests));
        for (number, _) in requests.unwrap_or_default() {
            self.answer(number, SessionAnswer::Moved);
        }
    }

    fn send_away_stores(&mut self, key: &str) {
        let unsaved = self.entries.get_mut(key).map(|entry| std::mem::take(&mut entry.unsaved));
        for (_, number) in unsaved.unwrap_or_default() {
            self.answer(number, SessionAnswer::Moved);
        }
    }

    /// Serves a request for a session that this member owns.
    pub(super) fn serve(&mut self, now: Instant, key: &str, number: u64, request: SessionRequest) {
        let Some(entry) = self.entries.get(key) else { return };
        let Role::Owner(owner) = &entry.role else { return };
        let state = match request {
            SessionRequest::Get if owner.backup.is_some() && now >= owner.checked + READ_LEASE => {
                return self.check(now, key, number);
            }
            SessionRequest::Get => return self.answer(number, SessionAnswer::State(entry.state.clone())),
            SessionRequest::Put(state) => Some(state),
            SessionRequest::Remove => None,
        };
        if !self.has_room(state.as_ref()) {
            return self.answer(number, SessionAnswer::Full);
        }
        let term = if owner.is_sure { entry.promised } else { entry.version.term };
        let version = Version { term, count: entry.version.count + 1 };
        self.set_state(key, version, state);
        if let Some(entry) = self.entries.get_mut(key) {
            entry.unsaved.push((version.count, number));
        }
        self.copy(now, key);
    }

    /// Asks the backup whether this member still owns the session, before it returns the state.
    fn check(&mut self, now: Instant, key: &str, number: u64) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        let (Role::Owner(Owner { backup: Some(backup), .. }), Some(term)) = (&entry.role, entry.promised)
        else {
            return;
        };
        let (backup, is_first) = (*backup, entry.requests.is_empty());
        entry.requests.push((number, SessionRequest::Get));
        if is_first {
            self.send(backup, key, MessageKind::Check { term });
            self.await_backup(now, key);
        }
    }

    /// Handles [`MessageKind::Check`] from the owner. It also counts as a use of the copy.
    pub(super) fn asked_whether(&mut self, now: Instant, from: NodeId, key: &str, term: Term) {
        let known = self.entries.get_mut(key);
        let promised = known.and_then(|entry| {
            entry.used = now;
            entry.promised
        });
        let about = match promised.filter(|promised| *promised > term) {
            Some(promised) => MessageKind::Outranked { promised },
            None => MessageKind::Checked { term },
        };
        self.send(from, key, about);
    }

    /// Handles [`MessageKind::Checked`] from the backup.
    pub(super) fn checked(&mut self, now: Instant, from: NodeId, key: &str, term: Term) {
        let Some(entry) = self.entries.get_mut(key).filter(|entry| entry.promised == Some(term)) else {
            return;
        };
        let Role::Owner(owner) = &mut entry.role else { return };
        if owner.backup != Some(from) {
            return;
        }
        owner.checked = now;
        if owner.is_copied {
            self.timers.set(Timer::Late(key.to_owned()), None);
        }
        for (number, request) in std::mem::take(&mut entry.requests) {
            self.serve(now, key, number, request);
        }
    }

    fn await_backup(&mut self, now: Instant, key: &str) {
        let late = Timer::Late(key.to_owned());
        if self.timers.get(&late).is_none() {
            self.timers.set(late, Some(now + ANSWER_TIMEOUT));
        }
    }

    /// Sends the state to the backup. If there is none, the waiting writers are told so.
    fn copy(&mut self, now: Instant, key: &str) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        let (is_void, version, state) = (entry.is_void(), entry.version, entry.state.clone());
        let Role::Owner(owner) = &mut entry.role else { return };
        owner.copied = now;
        let Some(backup) = owner.backup else { return self.saved(key, version.count, false) };
        if !is_void {
            owner.is_copied = false;
            self.send(backup, key, MessageKind::Copy { version, state });
            self.await_backup(now, key);
        }
    }

    /// Stores the owner's state as its backup.
    pub(super) fn keep(
        &mut self,
        now: Instant,
        from: NodeId,
        key: &str,
        version: Version,
        state: Option<Bytes>,
    ) {
        let has_room = self.has_room(state.as_ref());
        let entry = self.entry(now, key);
        if let Some(promised) = entry.promised.filter(|promised| Some(*promised) > version.term) {
            return self.send(from, key, MessageKind::Outranked { promised });
        }
        entry.used = now;
        let is_newer = version > entry.version;
        if let Some(term) = version.term {
            self.outranked(now, key, term);
        }
        if has_room && is_newer {
            self.set_state(key, version, state);
        }
        self.send(from, key, MessageKind::Copied { version, is_kept: has_room });
    }

    /// The backup has answered.
    pub(super) fn copied(&mut self, now: Instant, from: NodeId, key: &str, version: Version, is_kept: bool) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        let Role::Owner(owner) = &mut entry.role else { return };
        if owner.backup != Some(from) || version.term != entry.version.term {
            return;
        }
        // The backup would have refused if another member owned the session.
        (owner.is_copied, owner.checked) = (version == entry.version, now);
        let is_asked = !owner.is_copied || !entry.requests.is_empty();
        let late = is_asked.then_some(now + ANSWER_TIMEOUT);
        self.timers.set(Timer::Late(key.to_owned()), late);
        self.saved(key, version.count, is_kept && self.is_sure(0));
    }

    /// Answers the writes that the backup has stored, or never will.
    fn saved(&mut self, key: &str, count: u64, has_backup: bool) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        let answered: Vec<_> = entry.unsaved.extract_if(.., |(stored, _)| *stored <= count).collect();
        for (_, number) in answered {
            self.answer(number, SessionAnswer::Stored { has_backup });
        }
    }

    /// No other member can own a session if at most one has not answered, or if more than half have. `silent` does not include
    /// the members that are known to be away.
    pub(super) fn is_sure(&self, silent: usize) -> bool {
        let away = self.hosts.iter().filter(|host| host.presence == Presence::Away).count();
        let missing = away + silent;
        missing <= 1 || missing * 2 < self.hosts.len()
    }

    /// A member that was asked has not answered in time.
    pub(super) fn late(&mut self, now: Instant, key: &str) {
        let is_own = self.owner(key) == Some(self.own);
        let mute = self.mute(now);
        let Some(entry) = self.entries.get(key) else { return };
        let (silent, since) = match &entry.role {
            Role::Taking { waiting, since } => (waiting.clone(), *since),
            Role::Owner(owner) => (owner.backup.into_iter().collect(), owner.copied.max(owner.checked)),
            Role::Copy if is_own && entry.is_asked() => return self.take(now, key),
            Role::Copy => return self.send_away(key),
        };
        let is_taking = matches!(entry.role, Role::Taking { .. });
        match silent[..] {
            [one] if mute.is_none() => {
                self.mute = Some((one, now + UNRESPONSIVE_PERIOD));
                self.rebalance_soon(now);
            }
            _ if now < since + BUSY_ANSWER_TIMEOUT => {
                return self.timers.set(Timer::Late(key.to_owned()), Some(now + ANSWER_TIMEOUT));
            }
            _ => {}
        }
        if is_taking { self.taken(now, key) } else { self.take(now, key) }
    }
}
