//! The exchange of whole views: how a newcomer learns the cluster, how gaps are repaired, and how partitions find each other again.

use std::time::{Duration, Instant};

use meetpoint_proto::NodeId;

use super::{Membership, Timer};
use crate::overlay::RINGS;
use crate::record::{Member, Standing};
use crate::view::group;
use crate::wire::{GROUPS, Kind, Writer};

/// A member compares its view with one neighbour's about once in this many periods.
const COMPARE_PERIODS: u32 = 10;
/// Dead members are tried once in this many periods, and less often when the last death is longer ago than ten minutes.
const RETRY_PERIODS: u32 = 5;
const RETRY_PERIODS_LATER: u32 = 60;
const RECENT_DEATH: Duration = Duration::from_secs(600);
/// The contacts that are asked for their view at a time, and the most that are remembered.
const CONTACTS_AT_ONCE: usize = 3;
const MAX_CONTACTS: usize = 1_024;
/// How long the members of a large cluster wait for gossip about a new contact.
const NEWCOMER_PERIODS: u32 = 5;

impl Membership {
    pub(super) fn start_exchange(&mut self, now: Instant) {
        self.timers.set(Timer::Contacts, Some(now));
        self.set_often(now, Timer::Compare, COMPARE_PERIODS);
        self.set_often(now, Timer::Retry, RETRY_PERIODS);
    }

    pub(super) fn contact(&mut self, now: Instant, node: NodeId) {
        if self.view.get(&node).is_some_and(|member| member.standing == Standing::Removed) {
            // The operator has undone the removal: the server names only members.
            self.view.forget(&node);
        }
        if node == self.view.own || self.contacts.len() >= MAX_CONTACTS || !self.contacts.insert(node) {
            return;
        }

        // If everyone asked each newcomer, a large cluster would open a path between all members.
        // The newcomer asks for itself, so gossip usually introduces it first.
        let is_small = self.contacts.len() <= 2 * RINGS;
        let at = if is_small { now } else { now + self.config.period * NEWCOMER_PERIODS };
        self.timers.set(Timer::Contacts, self.timers.get(&Timer::Contacts).into_iter().chain([at]).min());
        self.look_at_quorum();
    }

    pub(super) fn await_others(&mut self, until: Instant) {
        self.awaits_others = true;
        self.timers.set(Timer::Contacts, Some(until));
    }

    /// Drops a contact that is away or is not a member. A member without contacts founds its own cluster.
    pub(super) fn drop_contact(&mut self, node: &NodeId) {
        if self.contacts.remove(node) {
            self.look_at_quorum();
        }
    }

    /// Asks contacts that are not in the view for theirs: at first to join, later to find the other side of a partition.
    pub(super) fn ask_contacts(&mut self, now: Instant) {
        if self.contacts.is_empty() {
            self.has_founded = true;
            self.look_at_quorum();
        }
        let strangers = self.contacts.iter().filter(|node| !self.view.is_present(node)).copied().collect();
        for node in self.some_of(strangers, CONTACTS_AT_ONCE) {
            self.send(node, Kind::Digests(self.view.digests()));
        }
        let periods = if self.joined.is_some() { RETRY_PERIODS_LATER } else { 1 };
        if !self.contacts.is_empty() {
            self.set_often(now, Timer::Contacts, periods);
        }
    }

    pub(super) fn compare(&mut self, now: Instant) {
        let neighbours = self.neighbours.iter().copied().collect();
        for node in self.some_of(neighbours, 1) {
            self.send(node, Kind::Digests(self.view.digests()));
        }
        self.set_often(now, Timer::Compare, COMPARE_PERIODS);
    }

    /// Sends a member all entries of the groups in which its digests differ.
    pub(super) fn send_difference(&mut self, to: NodeId, theirs: &[u64; GROUPS]) {
        let ours = self.view.digests();
        if ours == *theirs {
            return;
        }
        let mut frames = vec![Writer::new(Kind::Difference)];
        let differs = |member: &&Member| ours[group(&member.id)] != theirs[group(&member.id)];
        for member in self.view.iter().filter(differs) {
            if !frames.last_mut().is_some_and(|frame| frame.add(member)) {
                let mut frame = Writer::new(Kind::Difference);
                frame.add(member);
                frames.push(frame);
            }
        }
        frames.into_iter().for_each(|frame| self.push_frame(to, frame));
    }

    /// Shortens the wait for the next retry, which is long while no member has died recently.
    pub(super) fn retry_soon(&mut self, now: Instant) {
        let due = now + self.config.period * RETRY_PERIODS;
        self.timers.set(Timer::Retry, self.timers.get(&Timer::Retry).into_iter().chain([due]).min());
    }

    /// Checks whether a dead member is back, or was only on the other side of a partition. A member that is away for longer than
    /// [`Config::retry_dead_for`](crate::Config::retry_dead_for) is considered gone by the side that has the quorum, and no
    /// longer counts for it.
    pub(super) fn retry_dead(&mut self, now: Instant) {
        let dead = self.view.iter().filter(|member| member.standing == Standing::Dead);
        let dead: Vec<(NodeId, Instant)> = dead.map(|member| (member.id, member.since)).collect();
        let is_recent = dead.iter().any(|(_, since)| now < *since + RECENT_DEATH);
        let is_gone = |since: Instant| now >= since + self.config.retry_dead_for;
        let (gone, dead): (Vec<_>, Vec<_>) = dead.into_iter().partition(|(_, since)| is_gone(*since));
        if self.has_quorum {
            gone.into_iter().for_each(|(node, _)| self.declare(now, node, Standing::Left));
        }
        for node in self.some_of(dead.into_iter().map(|(node, _)| node).collect(), 1) {
            self.ping(node);
        }
        self.set_often(now, Timer::Retry, if is_recent { RETRY_PERIODS } else { RETRY_PERIODS_LATER });
    }
}
