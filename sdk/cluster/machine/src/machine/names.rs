//! Unique names among living members, and leaving the cluster.
//!
//! People know a member by its name, so a process that comes back under a name replaces the former process, whatever its key is.
//! The server admits a second process only after it has lost the first one; the newcomer probes to find out whether that one is
//! still alive. Until that is clear, programs learn only of the first one.

use std::time::Instant;

use meetpoint_proto::NodeId;

use super::{Membership, Timer};
use crate::api::Event;
use crate::record::{Claim, Member, Standing};
use crate::wire::Kind;

impl Membership {
    /// If two living members have the same name, the one that started later gives way. A dead member's name is free at once: the
    /// new member probes it, and declares it gone after a period without an answer.
    pub(super) fn look_for_namesake(&mut self, now: Instant, node: NodeId) {
        let (own, Some(other)) = (self.view.own(), self.view.get(&node)) else { return };
        let is_rival = other.standing.is_present() && other.profile.name == own.profile.name;
        let age = |member: &Member| (member.profile.started_unix_ms, member.id);
        if is_rival && age(other) < age(own) {
            if self.name_conflicts.insert(node) {
                self.timers.set(Timer::NameConflict(node), Some(now + self.config.period));
            }
            self.ping(node);
        }
    }

    /// Among members with the same name, the one that answers replaces those that do not. Otherwise a member that has crashed and
    /// is back would also count as missing, and after a few crashes no majority would be left.
    pub(super) fn settle_name(&mut self, now: Instant, node: NodeId) {
        let Some(member) = self.view.get(&node) else { return };
        let all = || self.view.namesakes(&node).chain([member]);
        if !all().any(|member| member.standing == Standing::Alive) {
            return;
        }
        let is_silent = |member: &&Member| matches!(member.standing, Standing::Suspect | Standing::Dead);
        let silent: Vec<NodeId> = all().filter(is_silent).map(|member| member.id).collect();
        silent.into_iter().for_each(|node| self.declare(now, node, Standing::Left));
    }

    /// Whether the member is present and was announced to the program.
    pub(super) fn has_name(&self, member: &Member) -> bool {
        member.standing.is_present() && !self.unannounced.contains(&member.id)
    }

    /// Whether no other member has this member's name, or had it later.
    pub(super) fn is_last_of_name(&self, member: &Member) -> bool {
        let started = |member: &Member| (member.profile.started_unix_ms, member.id);
        let is_later = |other: &Member| {
            self.has_name(other) || !other.standing.is_present() && started(other) > started(member)
        };
        self.has_name(member)
            || !member.standing.is_present() && !self.view.namesakes(&member.id).any(is_later)
    }

    /// Announces a present member to the program, unless another member still has its name.
    pub(super) fn announce(&mut self, node: NodeId, is_known: bool) {
        let returned = is_known || self.view.namesakes(&node).next().is_some();
        if self.view.namesakes(&node).any(|other| self.has_name(other)) {
            self.unannounced.insert(node);
        } else {
            self.event(Event::Up { node, returned });
        }
    }

    /// After a member is gone, announces the member that has its name now.
    pub(super) fn announce_successor(&mut self, node: NodeId) {
        let successor = self.view.namesakes(&node).find(|other| self.unannounced.contains(&other.id));
        if let Some(successor) = successor.map(|member| member.id)
            && !self.view.namesakes(&successor).any(|other| self.has_name(other))
        {
            self.unannounced.remove(&successor);
            self.event(Event::Up { node: successor, returned: true });
        }
    }

    /// Declares the other member of this name gone, since it has not answered.
    pub(super) fn replace(&mut self, now: Instant, node: NodeId) {
        self.name_conflicts.remove(&node);
        self.declare(now, node, Standing::Left);
    }

    /// Leaves the cluster, since the other member of this name has answered.
    pub(super) fn give_up_name(&mut self, now: Instant, by: NodeId) {
        let Some(member) = self.view.get(&by) else { return };
        let started_unix_ms = member.profile.started_unix_ms;
        self.leave(now);
        self.event(Event::NameTaken { by, started_unix_ms });
    }

    /// Tells the neighbours that this member leaves. They pass it on.
    pub(super) fn leave(&mut self, now: Instant) {
        let own = self.view.own().claim();
        self.view.merge(now, Claim { standing: Standing::Left, ..own });
        self.news.add(self.view.own);
        for node in self.neighbours.clone() {
            self.send(node, Kind::Gossip);
        }
        self.has_left = true;
    }
}
