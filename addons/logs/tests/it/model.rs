//! Random appends, verdicts and removals, with the log's entries and its groups' counters compared to a model after each.

use std::collections::{BTreeMap, BTreeSet};

use meetpoint_logs::{Logs, Replica};
use meetpoint_proto::logs::{
    Append, Change, ENTRY_OVERHEAD, GroupSettings, Operation, Reply, Settings, Verdict,
};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use crate::rig::{CLUSTER, LOG, Session, change, create, entries, lead};

const GROUPS: [&str; 2] = ["a", "b"];
/// Each entry has a key of one byte and no payload.
const ENTRY_BYTES: u64 = ENTRY_OVERHEAD + 1;
const MAX_FAILURES: u32 = 2;

#[derive(Default)]
struct Group {
    /// The failures of each entry that the group waits for.
    waiting: BTreeMap<u64, u32>,
    held: BTreeSet<u64>,
    dead_letters: BTreeSet<u64>,
    missed: u64,
}

struct Model {
    settings: Settings,
    last: u64,
    /// The key of each entry.
    entries: BTreeMap<u64, String>,
    groups: [Group; 2],
}

impl Model {
    fn remove(&mut self, number: u64, is_missed: bool) {
        self.entries.remove(&number);
        for group in &mut self.groups {
            let was_open = group.waiting.remove(&number).is_some() | group.dead_letters.remove(&number);
            group.missed += u64::from(was_open && is_missed);
        }
    }

    fn append(&mut self, key: &str) {
        let replaced = self.entries.iter().find(|(_, known)| self.settings.is_compacted && *known == key);
        replaced.map(|(number, _)| *number).inspect(|number| self.remove(*number, false));
        self.last += 1;
        self.entries.insert(self.last, key.to_owned());
        for group in &mut self.groups {
            group.waiting.insert(self.last, 0);
        }
        if self.settings.max_bytes.is_some_and(|max| self.entries.len() as u64 * ENTRY_BYTES > max) {
            self.remove(*self.entries.keys().next().unwrap(), true);
        }
    }

    fn settle(&mut self, group: usize, number: u64, is_done: bool) {
        let Group { waiting, held, dead_letters, .. } = &mut self.groups[group];
        held.remove(&number);
        match waiting.remove(&number) {
            Some(failures) if !is_done && failures + 1 < MAX_FAILURES => {
                waiting.insert(number, failures + 1);
            }
            Some(_) if !is_done => drop(dead_letters.insert(number)),
            _ => {}
        }
    }

    async fn compare(&mut self, logs: &Logs, step: &str) {
        let is_open = |number: &u64| {
            self.groups
                .iter()
                .any(|group| group.waiting.contains_key(number) || group.dead_letters.contains(number))
        };
        self.entries.retain(|number, _| !self.settings.is_kept_until_read || is_open(number));
        let stored: BTreeMap<u64, String> =
            entries(logs).await.into_iter().map(|entry| (entry.number, entry.key.unwrap())).collect();
        assert_eq!(stored, self.entries, "{step}");
        let (info, len) = (logs.describe(CLUSTER, LOG).await.unwrap(), stored.len() as u64);
        assert_eq!((info.last, info.entries, info.bytes), (self.last, len, len * ENTRY_BYTES), "{step}");
        for (info, group) in info.groups.iter().zip(&self.groups) {
            assert_eq!(
                (info.behind, info.aside, info.missed),
                (group.waiting.len() as u64, group.dead_letters.len() as u64, group.missed),
                "{step}"
            );
        }
    }
}

async fn step(model: &mut Model, logs: &Logs, session: &mut Session, random: &mut ChaCha8Rng) {
    let (index, log) = (random.next_u32() as usize % GROUPS.len(), LOG.to_owned());
    let (reader, group) = (index as u64, &mut model.groups[index]);
    match random.next_u32() % 20 {
        0..6 => {
            let key = (random.next_u32() % 9).to_string();
            model.append(&key);
            change(logs, Change::Append { log, entry: Append { key: Some(key), ..Append::default() } }).await;
        }
        6..11 if group.waiting.keys().any(|number| !group.held.contains(number)) => {
            let Ok(Reply::Jobs(jobs)) = session.ask(9, Operation::Take { reader, max: 2 }).await else {
                panic!("no jobs")
            };
            for job in jobs {
                assert_eq!(group.waiting.get(&job.entry.number), Some(&job.failures), "{job:?}");
                assert!(group.held.insert(job.entry.number), "given out twice: {job:?}");
            }
        }
        6..17 if !group.held.is_empty() => {
            let number = *group.held.iter().nth(random.next_u32() as usize % group.held.len()).unwrap();
            let is_done = random.next_u32().is_multiple_of(2);
            let verdict = if is_done { Verdict::Done } else { Verdict::Failed("no".to_owned()) };
            session.ask(9, Operation::Settle { reader, number, verdict }).await.unwrap();
            model.settle(index, number, is_done);
        }
        17 => {
            group
                .waiting
                .extend(std::mem::take(&mut group.dead_letters).into_iter().map(|number| (number, 0)));
            change(logs, Change::Retry { log, group: GROUPS[index].to_owned(), number: None }).await;
        }
        18 => {
            group.dead_letters.clear();
            change(logs, Change::Dismiss { log, group: GROUPS[index].to_owned(), number: None }).await;
        }
        19 => {
            let before = model.last.saturating_sub(5);
            model.entries.clone().range(..before).for_each(|(number, _)| model.remove(*number, true));
            change(logs, Change::Trim { log, before }).await;
        }
        _ => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn log_and_groups_agree_with_the_model() {
    for seed in 0..8 {
        let [is_compacted, is_kept_until_read, is_small] = [1, 2, 4].map(|bit| seed & bit != 0);
        let max_bytes = is_small.then_some(6 * ENTRY_BYTES);
        let settings = Settings { max_bytes, is_compacted, is_kept_until_read, ..Settings::default() };
        let folder = tempfile::tempdir().unwrap();
        let logs = lead(Replica::new(folder.path()), None);
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        change(&logs, create(settings.clone())).await;
        let mut session = Session::open(&logs, 1);
        for (reader, group) in (0..).zip(GROUPS) {
            let settings = Some(GroupSettings {
                max_failures: MAX_FAILURES,
                retry_delay_ms: 0,
                ..GroupSettings::default()
            });
            let join = Operation::Join {
                log: LOG.to_owned(),
                group: group.to_owned(),
                settings,
                holding: Vec::new(),
            };
            session.ask(reader, join).await.unwrap();
        }
        let mut model = Model { settings, last: 0, entries: BTreeMap::new(), groups: Default::default() };
        for count in 0..120 {
            step(&mut model, &logs, &mut session, &mut random).await;
            model.compare(&logs, &format!("seed {seed}, step {count}")).await;
        }
    }
}
