//! The membership machine: its state, its inputs and outputs, and the work after each step. The submodules handle frames and
//! timers, by subject.

mod claims;
mod exchange;
mod frames;
mod names;
mod quorum;
mod replacements;
mod suspects;

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use meetpoint_proto::{NodeId, NodeName, Timers};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::api::{Counters, Event, Input, Output};
use crate::config::Config;
use crate::detector::Detector;
use crate::gossip::GossipQueue;
use crate::indirect::IndirectProbes;
use crate::overlay::Overlay;
use crate::partition::Partition;
use crate::quorum::QuorumRecord;
use crate::record::{Claim, Member, Profile, Standing};
use crate::view::View;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Detector,
    /// A round of gossip is sent.
    News,
    /// The program's next details may be announced.
    Details,
    /// A neighbour's view is compared with this one.
    Compare,
    /// Nodes that may know the cluster are asked.
    Contacts,
    /// Dead members are tried again.
    Retry,
    /// The confirmations of a change of the quorum rule are counted.
    Confirmations,
    /// Dead members that were replaced are given up.
    Replacements,
    /// The deadline for refuting a suspicion.
    Suspicion(NodeId),
    /// An earlier member with this one's name has had its time to answer.
    NameConflict(NodeId),
    /// A member that left is forgotten.
    Forget(NodeId),
}

/// One member's view of its cluster. See the [crate] for the model.
#[derive(Debug)]
pub struct Membership {
    config: Config,
    view: View,
    overlay: Overlay,
    neighbours: BTreeSet<NodeId>,
    detector: Detector,
    requests: IndirectProbes,
    news: GossipQueue,
    /// When the last round of gossip was sent.
    last_round: Option<Instant>,
    partition: Partition,
    /// Nodes that may know the cluster.
    contacts: BTreeSet<NodeId>,
    /// When another member first sent its view.
    joined: Option<Instant>,
    /// This member had no contacts at its start, so the others join it.
    has_founded: bool,
    /// See [`Input::Return`].
    awaits_others: bool,
    /// Members with this one's name that were there before, and have not answered yet.
    name_conflicts: BTreeSet<NodeId>,
    /// Members whose name another member still has. They are reported to the program once the name is free.
    unannounced: BTreeSet<NodeId>,
    /// The details that the program has set, until they may be announced.
    pending_details: Option<Vec<u8>>,
    /// See [`Input::AwaitQuorumRecord`] for `None`.
    record: Option<QuorumRecord>,
    /// The record is the first that this member has had.
    started_in_change: bool,
    /// The most members that were alive at once, less those that have left since.
    size: usize,
    has_quorum: bool,
    has_left: bool,
    timers: Timers<Timer>,
    outputs: VecDeque<Output>,
    counters: Counters,
    rng: ChaCha8Rng,
}

impl Membership {
    /// A member that starts at `now`. `seed` must be unpredictable. Without an [`Input::Contact`] it founds a cluster.
    #[must_use]
    pub fn new(now: Instant, config: Config, id: NodeId, profile: Profile, seed: [u8; 32]) -> Self {
        let mut rng = ChaCha8Rng::from_seed(seed);
        let detector = Detector::new(&config, ChaCha8Rng::from_rng(&mut rng));
        let incarnation = profile.started_unix_ms;
        let own = Claim {
            node: id,
            incarnation,
            standing: Standing::Alive,
            accusers: BTreeSet::new(),
            profile,
            confirmation: None,
        };
        let mut membership = Self {
            config,
            view: View::new(now, own),
            overlay: Overlay::new(id),
            neighbours: BTreeSet::new(),
            detector,
            requests: IndirectProbes::default(),
            news: GossipQueue::default(),
            last_round: None,
            partition: Partition::default(),
            contacts: BTreeSet::new(),
            joined: None,
            has_founded: false,
            awaits_others: false,
            name_conflicts: BTreeSet::new(),
            unannounced: BTreeSet::new(),
            pending_details: None,
            record: Some(QuorumRecord::default()),
            started_in_change: false,
            size: 1,
            has_quorum: false,
            has_left: false,
            timers: Timers::new(),
            outputs: VecDeque::new(),
            counters: Counters::default(),
            rng,
        };
        membership.news.add(id);
        membership.start_exchange(now);
        membership
    }

    /// Takes an input; then poll the outputs.
    pub fn handle(&mut self, now: Instant, input: Input<'_>) {
        if self.has_left {
            return;
        }
        self.notice_sleep(now);
        match input {
            Input::Frame { from, bytes } => self.receive(now, from, bytes),
            Input::Contact(node) => self.contact(now, node),
            Input::NoMember(node) => self.drop_contact(&node),
            Input::Disconnected(node) => {
                self.drop_contact(&node);
                self.detector.doubt(now, node, true);
            }
            Input::Return(within) => self.await_others(now + within),
            Input::Removed(node) => self.remove(now, node),
            Input::Gone(node) => self.give_up(now, node),
            Input::Details(details) => self.describe(now, details),
            Input::AwaitQuorumRecord => {
                self.record = None;
                self.look_at_quorum();
            }
            Input::QuorumRecord(record) => self.adopt(now, record),
            Input::Leave => self.leave(now),
        }
        self.settle(now);
    }

    /// Handles the timers that are due; then poll the outputs.
    pub fn handle_timeout(&mut self, now: Instant) {
        if self.has_left {
            return;
        }
        self.notice_sleep(now);
        while let Some(timer) = self.timers.pop_due(now) {
            match timer {
                Timer::Detector => self.detector.handle_timeout(now),
                Timer::News => self.spread(now),
                Timer::Details => self.publish_details(now),
                Timer::Compare => self.compare(now),
                Timer::Contacts => self.ask_contacts(now),
                Timer::Retry => self.retry_dead(now),
                Timer::Confirmations => self.count_confirmations(now),
                Timer::Replacements => self.give_up_replaced(now),
                Timer::Suspicion(node) => self.suspicion_ends(now, node),
                Timer::NameConflict(node) => self.replace(now, node),
                Timer::Forget(node) => self.view.forget(&node),
            }
            self.settle(now);
        }
    }

    /// When to call [`Self::handle_timeout`] next.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next().filter(|_| !self.has_left)
    }

    /// The next output.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// This member's id.
    #[must_use]
    pub const fn id(&self) -> NodeId {
        self.view.own
    }

    /// All members that are known, this one, the dead and those who left lately included. Each name is there once: with the member that has
    /// it, or that had it last.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.view.iter().filter(|member| self.is_last_of_name(member))
    }

    /// The members that have this name or had it.
    pub fn named(&self, name: &NodeName) -> impl Iterator<Item = &Member> {
        self.view.named(name)
    }

    /// The member with this id.
    #[must_use]
    pub fn member(&self, node: &NodeId) -> Option<&Member> {
        self.view.get(node)
    }

    /// The details of this member, also if the others don't know them yet.
    #[must_use]
    pub fn details(&self) -> &[u8] {
        self.pending_details.as_deref().unwrap_or(&self.view.own().profile.details)
    }

    /// Whether this member knows the cluster: another member has sent its view, or there is none that could.
    #[must_use]
    pub fn has_joined(&self) -> bool {
        self.joined.is_some() || self.has_founded || self.contacts.is_empty() && !self.awaits_others
    }

    /// Whether every contact is known to be a member or not. Members that start together may hear from each other first, and from
    /// the older members a moment later.
    #[must_use]
    pub fn knows_contacts(&self) -> bool {
        self.contacts.iter().all(|node| self.view.get(node).is_some())
    }

    /// Whether this member has left, was removed, or has given up its name. No outputs follow those already queued.
    #[must_use]
    pub const fn has_left(&self) -> bool {
        self.has_left
    }

    /// How many members are on the other side of a partition now; 0 without one.
    #[must_use]
    pub fn parted(&self) -> usize {
        self.partition.len()
    }

    /// Whether the given member is on the other side of a partition.
    #[must_use]
    pub fn is_parted(&self, node: &NodeId) -> bool {
        self.partition.contains(node) && !self.view.is_present(node)
    }

    /// Counters of what this member has done.
    #[must_use]
    pub const fn counters(&self) -> Counters {
        self.counters
    }

    /// Whether the first view of the cluster may still be arriving.
    fn has_just_joined(&self, now: Instant) -> bool {
        self.joined.is_none_or(|joined| now <= joined + self.config.period)
    }

    fn event(&mut self, event: Event) {
        if !event.member().is_some_and(|node| self.unannounced.contains(&node)) {
            self.outputs.push_back(Output::Event(event));
        }
    }

    /// Carries out the consequences of the last step.
    fn settle(&mut self, now: Instant) {
        if let Some(neighbours) =
            self.overlay.take_change().filter(|neighbours| *neighbours != self.neighbours)
        {
            self.detector.watch(now, &neighbours);
            self.neighbours.clone_from(&neighbours);
            self.outputs.push_back(Output::Neighbours(neighbours));
        }
        self.take_findings(now);
        self.set_news_timer(now);
        let next = self.detector.poll_timeout();
        if next != self.timers.get(&Timer::Detector) {
            self.timers.set(Timer::Detector, next);
        }
        if self.view.take_change() {
            self.track_size(now);
            self.look_at_quorum();
        }
    }

    /// A random sample of `count` of these nodes.
    fn some_of(&mut self, mut nodes: Vec<NodeId>, count: usize) -> Vec<NodeId> {
        let count = count.min(nodes.len());
        for place in 0..count {
            let left = nodes.len() - place;
            let drawn = place + usize::try_from(self.rng.next_u64() % left as u64).unwrap_or_default();
            nodes.swap(place, drawn);
        }
        nodes.truncate(count);
        nodes
    }

    /// Sets a periodic timer, with jitter.
    fn set_often(&mut self, now: Instant, timer: Timer, periods: u32) {
        let part = f64::from(self.rng.next_u32()) / f64::from(u32::MAX);
        let period: Duration = self.config.period * periods;
        self.timers.set(timer, Some(now + period.mul_f64(0.75 + 0.5 * part)));
    }
}
