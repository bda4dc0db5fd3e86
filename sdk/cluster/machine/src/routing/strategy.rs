//! The strategies that pick a member for a call.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::NodeId;

use super::history::Handicap;
use super::samples::Bounds;
use super::target::{Capacity, Nearness, Target};
use crate::rank::mix;

/// Up to this many members are all compared. With more, a random sample of [`SAMPLE_LEN`] is compared.
const MAX_COMPARED: usize = 32;
const SAMPLE_LEN: u64 = 8;
/// The random part of a member's cost, equal to a latency difference of a fifth.
const COST_NOISE: f64 = 0.2;

/// How the members for calls are picked.
#[derive(Clone, Default)]
pub enum Strategy {
    /// The member that will probably answer first, judged by its load, latency, free capacity and location, and by the weight
    /// that its earlier calls have earned it.
    #[default]
    Adaptive,
    /// As [`Strategy::Adaptive`] with these fixed weights: it learns none for the members.
    Weighing(Weights),
    /// Each member in turn.
    RoundRobin,
    /// The member with the fewest calls of this caller.
    LeastConnections,
    /// The member with fewer calls of this caller, out of two that are drawn at random.
    TwoChoices,
    /// A random member, weighted by capacity.
    Weighted,
    /// Each member of the same rack in turn; if there is none, of the same data center, and then elsewhere.
    Locality,
    /// A function of the program's own.
    Own(Arc<Choice>),
}

/// A custom strategy: returns the index of a member in the list, which is never empty.
pub type Choice = dyn Fn(&[Candidate]) -> usize + Send + Sync;

/// How much each property of a member counts. Only the proportions matter.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Weights {
    /// Calls that the member is working on.
    pub load: f64,
    /// The member's time for one call.
    pub latency: f64,
    /// The share of the member's capacity that its program reports as in use.
    pub resources: f64,
    /// The member's distance: the same rack, the same data center, or elsewhere.
    pub locality: f64,
}

impl Default for Weights {
    fn default() -> Self {
        Self { load: 0.3, latency: 0.3, resources: 0.2, locality: 0.2 }
    }
}

/// A member as a custom strategy sees it.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Candidate {
    /// The member.
    pub id: NodeId,
    /// This caller's calls that the member has not answered yet.
    pub in_flight: u32,
    /// The member's time for one call; zero before its first answer.
    pub pace: Duration,
    /// The member's relative capacity.
    pub capacity: f64,
    /// The member's location relative to the caller.
    pub near: Nearness,
}

impl fmt::Debug for Strategy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Adaptive => "Adaptive",
            Self::Weighing(weights) => return f.debug_tuple("Weighing").field(weights).finish(),
            Self::RoundRobin => "RoundRobin",
            Self::LeastConnections => "LeastConnections",
            Self::TwoChoices => "TwoChoices",
            Self::Weighted => "Weighted",
            Self::Locality => "Locality",
            Self::Own(_) => "Own",
        })
    }
}

impl Strategy {
    /// Picks a target. `chance` is a random number, and `turn` increases by one with each call.
    pub(super) fn pick(
        &self,
        now: Instant,
        targets: &[Arc<Target>],
        chance: u64,
        turn: u64,
        is_free: impl Fn(&&Arc<Target>) -> bool,
    ) -> Option<Arc<Target>> {
        let free = || targets.iter().filter(|target| is_free(target));
        let calls = |target: &&Arc<Target>| target.in_flight();
        let chosen = match self {
            Self::Adaptive => best_drawn(now, targets, chance, None, &is_free),
            Self::Weighing(weights) => best_drawn(now, targets, chance, Some(weights), &is_free),
            Self::TwoChoices => drawn(targets, chance, 2).filter(&is_free).min_by_key(calls),
            Self::LeastConnections => {
                free().min_by_key(|target| (target.in_flight(), mix(target.name ^ chance)))
            }
            Self::RoundRobin => in_turn(targets, turn).find(&is_free),
            Self::Weighted => weighted(now, free, chance),
            Self::Locality => {
                let nearest = free().map(|target| target.capacity().near).min()?;
                in_turn(targets, turn).find(|target| target.capacity().near == nearest && is_free(target))
            }
            Self::Own(choose) => {
                let all: Vec<&Arc<Target>> = free().collect();
                let seen: Vec<Candidate> = all.iter().map(|target| candidate(target)).collect();
                if seen.is_empty() { None } else { all.get(choose(&seen)).copied() }
            }
        };
        chosen.or_else(|| in_turn(targets, turn).find(is_free)).cloned()
    }
}

fn candidate(target: &Target) -> Candidate {
    let Capacity { capacity, near, .. } = target.capacity();
    Candidate { id: target.id, in_flight: target.in_flight(), pace: target.pace(), capacity, near }
}

/// All targets, starting at another one each time.
fn in_turn(targets: &[Arc<Target>], turn: u64) -> impl Iterator<Item = &Arc<Target>> + Clone {
    let first = turn.checked_rem(targets.len() as u64).unwrap_or(0) as usize;
    targets.iter().cycle().skip(first).take(targets.len())
}

/// A random sample of `count` targets, possibly with duplicates.
fn drawn(targets: &[Arc<Target>], chance: u64, count: u64) -> impl Iterator<Item = &Arc<Target>> + Clone {
    (1..=count).filter_map(move |draw| {
        let at = mix(chance.wrapping_add(draw)).checked_rem(targets.len() as u64)?;
        targets.get(at as usize)
    })
}

/// The member with the least cost. Without `fixed` weights the learned ones count too.
fn best_drawn<'a>(
    now: Instant,
    targets: &'a [Arc<Target>],
    chance: u64,
    fixed: Option<&Weights>,
    is_free: &impl Fn(&&Arc<Target>) -> bool,
) -> Option<&'a Arc<Target>> {
    let all = in_turn(targets, chance).take(if targets.len() <= MAX_COMPARED { MAX_COMPARED } else { 0 });
    let some = drawn(targets, chance, if targets.len() <= MAX_COMPARED { 0 } else { SAMPLE_LEN });
    let compared = || all.clone().chain(some.clone()).filter(|target| is_free(target));
    // A member that has not answered yet is taken to be like the quickest.
    let quickest = compared().map(|target| target.pace()).filter(|pace| !pace.is_zero()).min();
    let quickest = quickest.unwrap_or(Duration::from_millis(1));
    let weights = &fixed.copied().unwrap_or_default();
    let best = fixed.is_none().then(|| best_bounds(now, compared()));
    let costs = compared().zip(0_u64..).map(|(target, at)| {
        // Members that are nearly as good get nearly as many calls.
        let noise = weights.load * COST_NOISE * unit(mix(chance.wrapping_sub(at)));
        let handicap = best.map(|best| target.history.bounds(now).handicap(best));
        let handicap = handicap
            .filter(|it| *it != Handicap::NONE && !target.history.pass_over(targets.len().min(MAX_COMPARED)));
        (cost(now, target, quickest, weights, handicap.unwrap_or(Handicap::NONE)) + noise, target)
    });
    costs.min_by(|(a, _), (b, _)| a.total_cmp(b)).map(|(_, target)| target)
}

/// The best latency and the fewest errors that any of these members certainly has.
pub(super) fn best_bounds<'a>(now: Instant, targets: impl Iterator<Item = &'a Arc<Target>>) -> Bounds {
    targets.map(|target| target.history.bounds(now)).fold(Bounds::UNKNOWN, Bounds::best)
}

/// The logarithm of a product, so that the weights are its exponents. With equal weights of load and latency the first two factors are
/// the time that an answer will take.
fn cost(now: Instant, target: &Target, quickest: Duration, weights: &Weights, handicap: Handicap) -> f64 {
    let Capacity { used, near, .. } = target.capacity();
    let free = (1.0 - used).clamp(0.05, 1.0);
    let distance = match near {
        Nearness::Rack => 1.0,
        Nearness::Datacenter => 2.0,
        Nearness::Elsewhere => 4.0_f64,
    };
    // Do not count a learned slowdown twice if the current service time already shows it.
    let pace = target.pace_now(now, quickest);
    let shown = (pace / quickest.as_micros() as f64).min(handicap.slowdown);
    weights.load * target.load(now).ln()
        + weights.latency * (pace * (handicap.weight() * shown).recip().max(1.0)).ln()
        - weights.resources * free.ln()
        + weights.locality * distance.ln()
}

/// Maps a random number to the range from 0 to 1.
fn unit(chance: u64) -> f64 {
    (chance >> 11) as f64 / (1_u64 << 53) as f64
}

fn weighted<'a, I: Iterator<Item = &'a Arc<Target>>>(
    now: Instant,
    free: impl Fn() -> I,
    chance: u64,
) -> Option<&'a Arc<Target>> {
    let weight = |target: &Target| target.capacity().capacity.max(0.0) * target.share(now);
    let all: f64 = free().map(|target| weight(target)).sum();
    let mut left = all * unit(chance);
    free().find(|target| {
        left -= weight(target);
        left < 0.0
    })
}
