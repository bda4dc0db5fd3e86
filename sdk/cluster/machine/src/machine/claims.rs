//! The effects of a claim about a member: events, timers and gossip.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use meetpoint_proto::NodeId;

use super::{Membership, Timer};
use crate::api::{Event, Reason};
use crate::record::{Claim, Confirmation, MAX_DETAILS, Profile, Standing, accuser};
use crate::view::Effect;

/// How long it is remembered that a member left or was replaced, so that late gossip does not bring it back.
const LEFT_MEMBER_TTL: Duration = Duration::from_secs(600);

impl Membership {
    /// Merges a claim about any member. True if it was new.
    pub(super) fn learn(&mut self, now: Instant, claim: Claim) -> bool {
        let node = claim.node;
        if node == self.view.own {
            self.contradict(now, &claim);
            return false;
        }
        let known = self.view.get(&node).map(|member| member.profile.started_unix_ms);
        if known.is_none() && !claim.standing.is_registered() {
            // The member was never known here, and will not be.
            return false;
        }
        let is_updated = self.view.get(&node).is_some_and(|member| member.profile != claim.profile);
        match self.view.merge(now, claim) {
            Effect::Nothing => return false,
            Effect::Confirmed => self.time_suspicion(now, node),
            Effect::New => self.moved(now, node, None),
            Effect::Changed(former) => self.changed(now, node, former, known, is_updated),
        }
        self.look_for_namesake(now, node);
        self.settle_name(now, node);
        true
    }

    /// Handles a new incarnation or standing of a member. `known` is the former start time of its process, and `is_updated`
    /// says that its profile has changed.
    fn changed(
        &mut self,
        now: Instant,
        node: NodeId,
        former: Standing,
        known: Option<u64>,
        is_updated: bool,
    ) {
        let Some(member) = self.view.get(&node) else { return };
        let is_same_process = known.is_none_or(|known| known == member.profile.started_unix_ms);
        if former.is_present() && member.standing.is_present() && !is_same_process {
            // The member was started again with its key before anybody had noticed that it was gone.
            self.event(Event::Down { node, reason: Reason::Replaced });
            return self.moved(now, node, Some(Standing::Left));
        }
        if former == member.standing && is_updated {
            self.event(Event::Updated(node));
        }
        self.moved(now, node, Some(former));
    }

    /// Makes a claim about another member in its present incarnation.
    pub(super) fn declare(&mut self, now: Instant, node: NodeId, standing: Standing) {
        let Some(member) = self.view.get(&node) else { return };
        let accusers = BTreeSet::from([accuser(&self.view.own)]);
        let claim = Claim { standing, accusers, ..member.claim() };
        if self.learn(now, claim) {
            self.news.add(node);
        }
    }

    /// An operator has removed a member: no incarnation brings it back.
    pub(super) fn remove(&mut self, now: Instant, node: NodeId) {
        let Some(member) = self.view.get(&node) else { return };
        let claim = Claim { standing: Standing::Removed, incarnation: u64::MAX, ..member.claim() };
        if self.learn(now, claim) {
            self.news.add(node);
        }
    }

    /// Declares that a dead member will not be back. If it returns anyway, it is a member again.
    pub(super) fn give_up(&mut self, now: Instant, node: NodeId) {
        if self.view.get(&node).is_some_and(|member| member.standing == Standing::Dead) {
            self.declare(now, node, Standing::Left);
        }
    }

    /// A member has another standing, or is new.
    fn moved(&mut self, now: Instant, node: NodeId, former: Option<Standing>) {
        let Some(member) = self.view.get(&node) else { return };
        let standing = member.standing;
        let was_present = former.is_some_and(Standing::is_present);
        self.timers.set(Timer::Suspicion(node), None);
        match standing {
            Standing::Alive | Standing::Suspect if !was_present => {
                self.overlay.insert(node);
                self.counters.topology_changes += 1;
                self.timers.set(Timer::Forget(node), None);
                self.announce(node, former.is_some());
                if self.partition.returned(&node) {
                    self.event(Event::Healed);
                }
            }
            Standing::Alive if former == Some(Standing::Suspect) => self.event(Event::Trusted(node)),
            Standing::Alive | Standing::Suspect => {}
            Standing::Dead | Standing::Left | Standing::Removed => {
                self.overlay.remove(&node);
                if standing == Standing::Dead {
                    self.retry_soon(now);
                } else {
                    self.timers.set(Timer::Forget(node), Some(now + LEFT_MEMBER_TTL));
                }
                if was_present {
                    self.counters.topology_changes += 1;
                    self.gone(now, node);
                    self.announce_successor(node);
                }
            }
        }
        if standing == Standing::Suspect && former != Some(Standing::Suspect) {
            self.counters.suspicions += 1;
            self.event(Event::Suspected(node));
            self.time_suspicion(now, node);
            // This member's own probe confirms the suspicion, or lets the suspect refute it at once.
            self.detector.doubt(now, node, false);
        }
    }

    /// Reports that a member is down, or a partition if many are.
    fn gone(&mut self, now: Instant, node: NodeId) {
        let Some(member) = self.view.get(&node) else { return };
        if self.unannounced.remove(&node) {
            return;
        }
        let reason = match member.standing {
            Standing::Removed => Reason::Removed,
            _ if self.view.namesakes(&node).any(|other| other.standing.is_present()) => Reason::Replaced,
            Standing::Left => Reason::GracefulShutdown,
            _ => Reason::HeartbeatTimeout,
        };
        if reason != Reason::HeartbeatTimeout {
            return self.event(Event::Down { node, reason });
        }
        if self.partition.contains(&node) {
            // The member is reported as part of the partition.
            return;
        }
        let silent: BTreeSet<NodeId> = self.view.suspects().chain([node]).collect();
        let here = self.view.present() + 1 - silent.len();
        let Some(is_new) = self.partition.add(now, self.config.suspicion * 2, &silent, here) else {
            return self.event(Event::Down { node, reason });
        };
        self.counters.partitions += u64::from(is_new);
        self.event(Event::Partition { here, there: self.partition.len() });
        for other in silent.into_iter().filter(|other| *other != node) {
            self.declare(now, other, Standing::Dead);
        }
    }

    /// Handles a claim about this member. A false one is refuted by a higher incarnation.
    fn contradict(&mut self, now: Instant, claim: &Claim) {
        let own = self.view.own();
        if claim.standing == Standing::Removed {
            self.has_left = true;
            return self.event(Event::Down { node: claim.node, reason: Reason::Removed });
        }
        if (claim.incarnation, claim.standing) <= (own.incarnation, own.standing) {
            return;
        }
        self.detector.was_suspected();
        self.renew(now, claim.incarnation + 1, own.profile.clone());
    }

    fn renew(&mut self, now: Instant, incarnation: u64, profile: Profile) {
        let own = self.view.own().claim();
        self.view.merge(now, Claim { incarnation, profile, standing: Standing::Alive, ..own });
        self.news.add(self.view.own);
    }

    /// Tells all members that this one is in the joint phase of a change of the quorum rule.
    pub(super) fn confirm(&mut self, now: Instant, confirmation: Confirmation) {
        let own = self.view.own().claim();
        let (incarnation, confirmation) = (own.incarnation + 1, Some(confirmation));
        self.view.merge(now, Claim { incarnation, confirmation, ..own });
        self.news.add(self.view.own);
    }

    /// Sets new details. They are gossiped to all members, so only the latest are announced, at most once a period.
    pub(super) fn describe(&mut self, now: Instant, mut details: Vec<u8>) {
        details.truncate(MAX_DETAILS);
        self.pending_details = Some(details);
        if self.timers.get(&Timer::Details).is_none() {
            self.publish_details(now);
        }
    }

    pub(super) fn publish_details(&mut self, now: Instant) {
        let own = self.view.own();
        let Some(details) = self.pending_details.take().filter(|details| *details != own.profile.details)
        else {
            return;
        };
        let profile = Profile { details, ..own.profile.clone() };
        self.renew(now, own.incarnation + 1, profile);
        self.timers.set(Timer::Details, Some(now + self.config.period));
    }
}
