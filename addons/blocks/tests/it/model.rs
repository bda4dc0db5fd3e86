//! Model test: the directory and a plain map give the same answers, whatever nodes send and in whatever order.
//! Two copies that apply the same commands stay identical, although only one of them loses its caches.

use std::collections::{BTreeMap, BTreeSet};

use meetpoint_directory::{Block, Directory, Settings};
use meetpoint_proto::NodeId;
use meetpoint_proto::directory::{Batch, MAX_SKEW_MS, Metadata, Update};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::replicas::{Pair, export, import};
use crate::{DAY_MS, HOUR_MS, NOW_MS, id, location, metadata, node, plant, used};

/// More than a block's record has room for.
const NODES: u16 = 8;
const BLOCKS: [&str; 5] = ["a", "b", "c", "d", "e"];

#[derive(Debug, Clone)]
enum Step {
    /// A batch that arrives late, or is made by a clock that is ahead.
    Send {
        from: u16,
        batch: u8,
        late_ms: u64,
        ahead_ms: u64,
        changes: Vec<(usize, Change)>,
    },
    Forget(u16),
    /// Time passes, and the directory is tidied.
    Wait(u64),
    Reopen,
    /// Another server imports the directory, and leads.
    TakeOver,
}

#[derive(Debug, Clone)]
enum Change {
    Held(bool),
    Used(u32),
    Known { redundancy: Option<u32>, expires_ms: Option<u64> },
}

fn step() -> impl Strategy<Value = Step> {
    let metadata = (proptest::option::of(0..4_u32), proptest::option::weighted(0.3, 0..40 * HOUR_MS));
    let change = prop_oneof![
        4 => any::<bool>().prop_map(Change::Held),
        1 => (1..100_u32).prop_map(Change::Used),
        1 => metadata.prop_map(|(redundancy, expires_ms)| Change::Known { redundancy, expires_ms }),
    ];
    let changes = proptest::collection::vec((0..BLOCKS.len(), change), 1..8);
    let delays = prop_oneof![
        (0..DAY_MS).prop_map(|late_ms| (late_ms, 0)),
        (0..MAX_SKEW_MS).prop_map(|ahead_ms| (0, ahead_ms))
    ];
    prop_oneof![
        12 => (0..NODES, any::<u8>(), delays, changes).prop_map(|(from, batch, (late_ms, ahead_ms), changes)| {
            Step::Send { from, batch: batch % 32, late_ms, ahead_ms, changes }
        }),
        1 => (0..NODES).prop_map(Step::Forget),
        2 => (0..30 * HOUR_MS).prop_map(Step::Wait),
        1 => Just(Step::Reopen),
        1 => Just(Step::TakeOver),
    ]
}

/// The expected content of the directory. As in the store, a block is gone a day after its last holder left.
#[derive(Default)]
struct Model {
    now_ms: u64,
    /// Arrival times, by node and batch id.
    batches: BTreeMap<(u16, u8), u64>,
    /// By block and node: the time stamp, and since when the node has it.
    locations: BTreeMap<(usize, u16), (u64, Option<u64>)>,
    known: BTreeMap<usize, (u64, Metadata)>,
    uses: BTreeMap<usize, Vec<(u64, u32)>>,
    /// Blocks that were ever named, and when the last holder left or they were first named.
    left: BTreeMap<usize, u64>,
}

impl Model {
    fn holders(&self, block: usize) -> Vec<(u64, NodeId)> {
        let all = self.locations.iter().filter(|((of, _), _)| *of == block);
        let mut holders: Vec<_> =
            all.filter_map(|((_, from), (_, since))| Some(((*since)?, node(*from)))).collect();
        holders.sort();
        holders
    }

    /// Returns whether the batch is new.
    fn apply(&mut self, from: u16, batch: u8, stamp_ms: u64, changes: &[(usize, Change)]) -> bool {
        if self.batches.contains_key(&(from, batch)) {
            return false;
        }
        self.batches.insert((from, batch), self.now_ms);
        for (block, change) in changes {
            match change {
                Change::Held(held) => self.locate(*block, from, *held, stamp_ms),
                Change::Used(uses) => {
                    self.left.entry(*block).or_insert(self.now_ms);
                    self.uses.entry(*block).or_default().push((stamp_ms, *uses));
                }
                Change::Known { .. } => {
                    if self.known.get(block).is_none_or(|(newest, _)| *newest <= stamp_ms) {
                        self.left.entry(*block).or_insert(self.now_ms);
                        self.known.insert(*block, (stamp_ms, change.metadata()));
                    }
                }
            }
        }
        true
    }

    fn locate(&mut self, block: usize, from: u16, held: bool, stamp_ms: u64) {
        let before = self.locations.get(&(block, from)).copied();
        if before.is_some_and(|(newest, _)| newest > stamp_ms) {
            return;
        }
        let since = before.and_then(|(_, since)| since);
        self.locations.insert((block, from), (stamp_ms, held.then(|| since.unwrap_or(stamp_ms))));
        if since.is_some() || held {
            let left_ms = self.left.entry(block).or_insert(self.now_ms);
            if since.is_some() && !held {
                *left_ms = self.now_ms;
            }
        }
    }

    fn forget(&mut self, from: u16) -> u64 {
        self.batches.retain(|(of, _), _| *of != from);
        let held = |(_, of): &(usize, u16), since: &Option<u64>| *of == from && since.is_some();
        let gone: Vec<_> =
            self.locations.iter().filter(|(key, (_, since))| held(key, since)).map(|(key, _)| *key).collect();
        for key in &gone {
            self.locations.remove(key);
            self.left.insert(key.0, self.now_ms);
        }
        // The node's tombstones stay in the store, under a number that is never reused.
        self.locations.retain(|(_, of), _| *of != from);
        gone.len() as u64
    }

    fn tidy(&mut self) {
        let now_ms = self.now_ms;
        self.batches.retain(|_, came_ms| *came_ms + DAY_MS > now_ms);
        for block in 0..BLOCKS.len() {
            let expires = self.known.get(&block).and_then(|(_, metadata)| metadata.expires);
            let is_expired = expires.is_some_and(|expires| expires <= now_ms);
            if is_expired {
                self.locations.retain(|(of, _), _| *of != block);
            }
            let left_ms = self.left.get(&block).copied().unwrap_or(now_ms);
            if is_expired || (self.holders(block).is_empty() && left_ms + DAY_MS <= now_ms) {
                self.known.remove(&block);
                self.uses.remove(&block);
                self.left.remove(&block);
            }
        }
        self.locations.retain(|_, (stamp_ms, since)| since.is_some() || *stamp_ms + DAY_MS > now_ms);
    }

    fn temperature(&self, block: usize) -> f64 {
        let uses = self.uses.get(&block).into_iter().flatten();
        uses.map(|(at_ms, uses)| f64::from(*uses) * (-((self.now_ms - at_ms) as f64) / HOUR_MS as f64).exp2())
            .sum()
    }
}

impl Change {
    fn metadata(&self) -> Metadata {
        match self {
            Self::Known { redundancy, expires_ms } => Metadata {
                redundancy: *redundancy,
                expires: expires_ms.map(|after_ms| NOW_MS + after_ms),
                ..Metadata::default()
            },
            _ => Metadata::default(),
        }
    }

    fn update(&self, block: usize) -> Update {
        match self {
            Self::Held(held) => location(BLOCKS[block], *held),
            Self::Used(uses) => used(BLOCKS[block], f64::from(*uses)),
            Self::Known { .. } => metadata(BLOCKS[block], self.metadata()),
        }
    }
}

async fn compare(directory: &Directory, model: &Model) {
    let mut blocks = 0;
    for (number, name) in BLOCKS.iter().enumerate() {
        let found = directory.block(&plant(), &id(name), model.now_ms).await.expect("readable");
        let holders = model.holders(number);
        blocks += u64::from(!holders.is_empty());
        let known = model.known.get(&number).map(|(_, metadata)| metadata.clone());
        let is_expired = known.as_ref().and_then(|known| known.expires).is_some_and(|at| at <= model.now_ms);
        let Some(Block { holders: found, metadata, temperature, .. }) = found else {
            assert!(is_expired || (holders.is_empty() && known.is_none()), "{name} is missing");
            continue;
        };
        assert!(!is_expired, "{name} has expired");
        assert_eq!(found.iter().map(|at| (at.since_ms, at.node)).collect::<Vec<_>>(), holders, "{name}");
        assert_eq!(metadata, known, "{name}");
        let expected = model.temperature(number);
        assert!((temperature - expected).abs() <= expected * 1e-9, "{name}: {temperature}, not {expected}");
    }
    let totals = directory.totals(&plant()).await.expect("totals");
    let held = model.locations.values().filter(|(_, since)| since.is_some()).count();
    assert_eq!((totals.blocks, totals.locations), (blocks, held as u64));
    for absent in 0..NODES {
        compare_missing(directory, model, (0..NODES).filter(|at| *at != absent).map(node).collect()).await;
    }
}

async fn compare_missing(directory: &Directory, model: &Model, present: BTreeSet<NodeId>) {
    let (mut found, mut after) = (BTreeMap::new(), None);
    loop {
        let page = directory.missing(&plant(), present.clone(), after, 2).await.expect("a page");
        after = page.last().map(|missing| missing.id.clone());
        if page.is_empty() {
            break;
        }
        for missing in page {
            let holders = missing.holders.into_iter().collect::<BTreeSet<_>>();
            assert_eq!(found.insert(missing.id, (holders, missing.wanted)), None, "it is there twice");
        }
    }
    let mut expected = BTreeMap::new();
    for (number, name) in BLOCKS.iter().enumerate() {
        let all: BTreeSet<_> = model.holders(number).into_iter().map(|(_, node)| node).collect();
        let holders: BTreeSet<_> = all.intersection(&present).copied().collect();
        let wanted = model.known.get(&number).and_then(|(_, known)| known.redundancy);
        let wanted = wanted.unwrap_or(Settings::default().redundancy);
        if !all.is_empty() && holders.len() < wanted as usize {
            expected.insert(id(name), (holders, wanted));
        }
    }
    assert_eq!(found, expected);
}

async fn play(steps: Vec<Step>) {
    let folder = tempfile::tempdir().expect("a folder");
    let pair = Pair::new(folder.path());
    let [first, second] = &pair.copies;
    let mut directory = pair.led_by(0);
    let mut model = Model { now_ms: NOW_MS, ..Model::default() };
    for step in steps {
        match step {
            Step::Send { from, batch, late_ms, ahead_ms, mut changes } => {
                let timestamp = model.now_ms - late_ms + ahead_ms;
                let stamp_ms = timestamp.min(model.now_ms);
                changes.retain(|(_, change)| change.metadata().check_times(stamp_ms).is_ok());
                if changes.is_empty() {
                    continue;
                }
                let updates = changes.iter().map(|(block, change)| change.update(*block)).collect();
                let sent = Batch { batch_id: batch.to_string(), timestamp, updates };
                let accepted = directory.apply(&plant(), node(from), model.now_ms, sent.into()).await;
                let is_new = model.apply(from, batch, stamp_ms, &changes);
                assert_eq!(accepted.expect("accepted").repeated, !is_new);
            }
            Step::Forget(from) => {
                assert_eq!(
                    directory.forget(&plant(), node(from)).await.expect("forgotten"),
                    model.forget(from)
                );
            }
            Step::Wait(wait_ms) => {
                model.now_ms += wait_ms;
                directory.tidy(model.now_ms).await.expect("tidied");
                model.tidy();
            }
            Step::Reopen => second.close().await,
            Step::TakeOver => {
                import(second, &export(first).await).await.expect("imported");
                directory = pair.led_by(1);
            }
        }
        assert_eq!(export(first).await, export(second).await);
        compare(&directory, &model).await;
    }
}

proptest! {
    // The seed is fixed, so that a failure shows again.
    #![proptest_config(ProptestConfig {
        cases: 12,
        rng_seed: RngSeed::Fixed(7),
        failure_persistence: None,
        max_shrink_iters: 200,
        ..ProptestConfig::default()
    })]

    #[test]
    fn directory_agrees_with_the_model(steps in proptest::collection::vec(step(), 1..40)) {
        tokio::runtime::Runtime::new().expect("a runtime").block_on(play(steps));
    }
}
