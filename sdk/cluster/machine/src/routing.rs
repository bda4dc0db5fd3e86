//! Load balancing: chooses the member that gets the next call of a service.
//!
//! Each caller decides for itself, from the results of its own calls: a [`Target`] is one member as this caller sees it, and a
//! [`Router`] has those of one service. Choosing reads atomics, and only a history has a short lock. When members come or go the
//! shell makes a new router with the targets that stay.
//!
//! * `target`: the statistics of one member: calls in flight, service time, other callers' load, failures.
//! * `history`, `samples`: what the calls of minutes and days have shown of one member, and the weight that follows.
//! * `strategy`: the strategies that pick a member.
//! * `hotspots`: keys with too many calls for one member.
//!
//! Two rules hold for every strategy. A member that fails several times in a row is left alone for a while, and then tried by one call.
//! A new member gets its full share only after some seconds. Calls with a key go to the member that the key names
//! ([`Router::choose`]), unless that one has much more to do than the others.

mod history;
mod hotspots;
mod samples;
mod strategy;
mod target;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

use meetpoint_proto::NodeId;

use crate::rank::{hash, mix, rank};

pub use history::{Assessment, History};
pub use hotspots::{Hotspot, Hotspots};
pub use strategy::{Candidate, Choice, Strategy, Weights};
pub use target::{Capacity, Nearness, Outcome, Target};

/// A member whose load exceeds the average by this factor gets no further calls by key.
const MAX_RELATIVE_LOAD: f64 = 1.25;

/// The key that a call belongs to.
#[derive(Debug, Clone, Copy)]
pub struct Key<'a> {
    /// Any bytes.
    pub bytes: &'a [u8],
    /// The number of members that share the key's calls: one, unless it is a [`Hotspot`].
    pub members: usize,
}

/// Chooses among the members that offer one service.
#[derive(Debug)]
pub struct Router {
    targets: Vec<Arc<Target>>,
    /// Counts the choices. Together with the seed it is the only source of randomness.
    choices: AtomicU64,
    seed: u64,
}

impl Router {
    /// A router to these members.
    #[must_use]
    pub fn new(targets: Vec<Arc<Target>>, seed: u64) -> Self {
        Self { targets, choices: AtomicU64::new(0), seed }
    }

    /// The members.
    #[must_use]
    pub fn targets(&self) -> &[Arc<Target>] {
        &self.targets
    }

    /// The member for the next call, none of which was `tried`. `None`: there is no other.
    ///
    /// With a key it is the same member for all callers as long as the members are the same (rendezvous hashing). When one comes or
    /// goes, only its own keys move.
    pub fn choose(
        &self,
        now: Instant,
        strategy: &Strategy,
        key: Option<Key<'_>>,
        tried: &[NodeId],
    ) -> Option<Arc<Target>> {
        let number = self.choices.fetch_add(1, Relaxed);
        let is_free = |target: &&Arc<Target>| !tried.contains(&target.id) && target.is_open(now);
        let chosen = match key {
            Some(key) => self.by_key(key, number, is_free),
            None => strategy.pick(now, &self.targets, mix(self.seed ^ number), number, is_free),
        };
        // All members have failed lately: one of them is better than none.
        chosen.or_else(|| self.targets.iter().find(|target| !tried.contains(&target.id)).cloned())
    }

    /// Returns the member that gets the calls with this key unless it is busy or failing.
    #[must_use]
    pub fn owner(&self, key: &[u8]) -> Option<NodeId> {
        let key = hash(key);
        self.targets.iter().max_by_key(|target| rank(target.name, key)).map(|target| target.id)
    }

    /// The weight that [`Strategy::Adaptive`] has learned for a member. `None` if it does not offer the service, or nothing is known.
    #[must_use]
    pub fn assess(&self, now: Instant, member: &NodeId) -> Option<Assessment> {
        let target = self.targets.iter().find(|target| target.id == *member)?;
        target.history.assess(now, strategy::best_bounds(now, self.targets.iter()))
    }

    fn by_key(
        &self,
        Key { bytes, members }: Key<'_>,
        number: u64,
        is_free: impl Fn(&&Arc<Target>) -> bool,
    ) -> Option<Arc<Target>> {
        let calls: u32 = self.targets.iter().map(|target| target.in_flight()).sum();
        let most = MAX_RELATIVE_LOAD * f64::from(calls + 1) / self.targets.len().max(1) as f64;
        let key = hash(bytes);
        let rank = |target: &&Arc<Target>| rank(target.name, key);
        let free = || self.targets.iter().filter(|target| is_free(target));
        if members > 1 {
            let mut ranked: Vec<_> = free().collect();
            ranked.sort_unstable_by_key(|target| std::cmp::Reverse(rank(target)));
            ranked.truncate(members);
            let turn = number as usize % ranked.len().max(1);
            ranked.rotate_left(turn);
            return ranked.into_iter().min_by_key(|target| target.in_flight()).cloned();
        }
        let has_room = |target: &&Arc<Target>| f64::from(target.in_flight()) < most.ceil();
        free().filter(has_room).max_by_key(rank).or_else(|| free().max_by_key(rank)).cloned()
    }
}
