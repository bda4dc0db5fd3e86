//! The users of the log: writers of three kinds, readers, and the readers of a group. Each runs until it fails.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use meetpoint::logs::{self, Log, LogError, NewEntry, Refusal};
use meetpoint_test_support::rng::SeededRng;
use parking_lot::Mutex;
use tokio::sync::RwLock;
use tokio::time::sleep;

use super::check::{Action, Entry, Job, Observed, Operation, Value};
use meetpoint_test_support::harness::HarnessError;

/// Time between two operations of a writer. The entries of a thousand rounds have to fit on a server's small disk.
const OPERATION_INTERVAL: Duration = Duration::from_millis(40);
/// The recent ids of a writer, of which it repeats one with each append.
const REPEATED_IDS: usize = 32;
const GROUP: &str = "workers";

/// What all users share.
#[derive(Debug)]
pub(super) struct Users {
    began: Instant,
    /// Each operation holds it for reading.
    pub(super) gate: Arc<RwLock<()>>,
    pub(super) interval: Duration,
    last_value: AtomicU64,
    pub(super) observed: Mutex<Observed>,
}

impl Users {
    pub(super) fn new(readers: usize, slowdown: u32) -> Self {
        let observed = Mutex::new(Observed { followed: vec![Vec::new(); readers], ..Observed::default() });
        Self {
            began: Instant::now(),
            gate: Arc::default(),
            interval: OPERATION_INTERVAL * slowdown,

            last_value: AtomicU64::new(0),
            observed,
        }
    }

    /// The time since the history began.
    pub(super) fn now(&self) -> Duration {
        self.began.elapsed()
    }

    /// Records an operation that is answered now.
    pub(super) fn note(&self, asked: Duration, action: Action) {
        self.observed.lock().operations.push(Operation { asked, answered: self.now(), action });
    }

    /// The observations since the last call.
    pub(super) fn take_observed(&self) -> Observed {
        let mut observed = self.observed.lock();
        let fresh = Observed { followed: vec![Vec::new(); observed.followed.len()], ..Observed::default() };
        std::mem::replace(&mut *observed, fresh)
    }

    fn new_value(&self) -> Value {
        self.last_value.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Appends, and records the outcome. Returns the entry's number if it was acknowledged.
    async fn append(
        &self,
        log: &Log,
        (value, asked): (Value, Duration),
        options: impl FnOnce(NewEntry) -> NewEntry,
    ) -> Result<Option<u64>, HarnessError> {
        let outcome = log.append(options(NewEntry::new(value.to_le_bytes().to_vec()))).await;
        if let Err(error @ (LogError::Unknown(_) | LogError::Unavailable(_))) = &outcome {
            eprintln!("an append has failed: {error}");
        }
        match outcome {
            Ok(number) => self.note(asked, Action::Appended(Entry { number, value })),
            Err(LogError::Unknown(_)) => self.note(asked, Action::MaybeAppended(value)),
            Err(LogError::Refused(Refusal::Conflict { next })) => self.note(asked, Action::End(next - 1)),
            Err(ref error) if is_transient(error) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(outcome.ok())
    }

    pub(super) async fn append_plainly(&self, log: &Log) -> Result<(), HarnessError> {
        loop {
            sleep(self.interval).await;
            let _turn = self.gate.read().await;
            self.append(log, (self.new_value(), self.now()), |entry| entry).await?;
        }
    }

    /// Appends with ids. At the same time another node repeats the same append, or a recent one.
    pub(super) async fn append_with_ids(
        &self,
        log: &Log,
        other: &Log,
        seed: u64,
    ) -> Result<(), HarnessError> {
        let (mut recent, mut rng) = (VecDeque::new(), SeededRng::new(seed));
        loop {
            sleep(self.interval).await;
            let _turn = self.gate.read().await;
            recent.truncate(REPEATED_IDS - 1);
            // A repeat is the same operation, so it keeps the time of the first request.
            recent.push_front((self.new_value(), self.now()));
            let repeated = if rng.chance(500) { 0 } else { rng.below(recent.len() as u64) as usize };
            let append = |log, append: (Value, Duration)| {
                self.append(log, append, move |entry| entry.id(append.0.to_string()))
            };
            tokio::try_join!(append(log, recent[0]), append(other, recent[repeated]))?;
        }
    }

    /// Reads the log's end, and appends on the condition that it is still there.
    pub(super) async fn append_expecting(&self, log: &Log) -> Result<(), HarnessError> {
        loop {
            sleep(self.interval).await;
            let _turn = self.gate.read().await;
            let asked = self.now();
            let info = match log.info().await {
                Err(error) if is_transient(&error) => continue,
                info => info?,
            };
            // An answer that tells its age may be of any earlier moment.
            self.note(if info.age_ms.is_some() { Duration::ZERO } else { asked }, Action::End(info.last));
            let expected = info.last + 1;
            let number =
                self.append(log, (self.new_value(), self.now()), |entry| entry.expect(expected)).await?;
            if let Some(number) = number.filter(|number| *number != expected) {
                return Err(HarnessError::Unexpected(format!(
                    "an append that expected {expected} got {number}"
                )));
            }
        }
    }

    /// Reads from the first entry on.
    pub(super) async fn follow(&self, log: &Log, index: usize) -> Result<(), HarnessError> {
        let mut reader = log.read_from(1).await?;
        loop {
            let entry = entry(&reader.next().await?)?;
            self.observed.lock().followed[index].push(entry);
        }
    }

    /// Takes jobs one at a time, so that it is known when each was asked for, and acknowledges them.
    pub(super) async fn work(&self, log: &Log) -> Result<(), HarnessError> {
        let (mut group, mut acknowledgements) = (log.group(GROUP).await?, FuturesUnordered::new());
        let mut asked = self.now();
        loop {
            tokio::select! {
                job = group.next() => {
                    let job = job?;
                    let entry = entry(&job)?;
                    self.observed.lock().jobs.push(Job { asked, entry });
                    let confirmed = job.ack();
                    acknowledgements.push(async move { confirmed.await.map(|()| entry.number) });
                    asked = self.now();
                }
                Some(number) = acknowledgements.next() => self.observed.lock().done.push((number?, self.now())),
            }
        }
    }
}

/// Whether a fault explains an error. Nothing was changed then.
pub(super) const fn is_transient(error: &LogError) -> bool {
    matches!(
        error,
        LogError::Unavailable(_)
            | LogError::Refused(
                Refusal::Unavailable(_) | Refusal::Unreadable(_) | Refusal::Full(logs::Limit::Disk)
            )
    )
}

/// Repeats a call while a fault explains its failure.
pub(super) async fn repeat<T, F: Future<Output = Result<T, LogError>>>(
    call: impl Fn() -> F,
) -> Result<T, HarnessError> {
    loop {
        match call().await {
            Err(error) if is_transient(&error) || matches!(error, LogError::Unknown(_)) => {}
            outcome => return Ok(outcome?),
        }
        sleep(OPERATION_INTERVAL).await;
    }
}

pub(super) fn value(payload: &[u8]) -> Result<Value, HarnessError> {
    let bytes =
        payload.try_into().map_err(|_| HarnessError::Unexpected(format!("nobody has sent {payload:?}")))?;
    Ok(Value::from_le_bytes(bytes))
}

pub(super) fn entry(entry: &logs::Entry) -> Result<Entry, HarnessError> {
    Ok(Entry { number: entry.number, value: value(&entry.payload)? })
}
