//! A group while it has readers at the leader: it gives each entry to one of them, in the order in which they ask.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use meetpoint_proto::logs::{GroupInfo, Job, Refusal};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, OnceCell};
use tokio::time::sleep_until;

use crate::claims::{Claims, ReaderId};
use crate::error::Result;
use crate::replica::Replica;
use crate::store::{LogKey, millis, read};

pub(crate) struct Group {
    pub(crate) id: u64,
    /// The time limit of a job, as the newest reader has found it in the store.
    pub(crate) timeout: Mutex<Option<Duration>>,
    name: String,
    log: LogKey,
    /// No entry is given out earlier, so that the readers of the previous leader can say what they hold.
    opens_at: Instant,
    is_loaded: OnceCell<()>,
    claims: Mutex<Claims>,
    /// Held by the reader that gets the next entries. The others wait in order.
    turn: tokio::sync::Mutex<()>,
    /// Notified when an entry is released, or when a finished entry makes room below the limit of unfinished ones.
    changed: Notify,
    last_reader: AtomicU64,
    readers: AtomicU32,
}

impl Group {
    pub(crate) fn new(log: LogKey, name: &str, id: u64, opens_at: Instant) -> Self {
        Self {
            id,
            timeout: Mutex::default(),
            name: name.to_owned(),
            log,
            opens_at,
            is_loaded: OnceCell::new(),
            claims: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            changed: Notify::new(),
            last_reader: AtomicU64::new(0),
            readers: AtomicU32::new(0),
        }
    }

    /// Reads the unfinished entries, once.
    pub(crate) async fn load(&self, replica: &Replica) -> Result<()> {
        let (log, name, id) = (self.log.clone(), self.name.clone(), self.id);
        let load = async || {
            let stored =
                replica.read(move |db| Ok((read::group(db, &log, &name)?, read::unfinished(db, id)?)));
            let (group, unfinished) = stored.await?;
            // If the group was deleted meanwhile, its first reader learns that.
            self.claims().load(group.map_or(0, |group| group.next), unfinished);
            Ok(())
        };
        self.is_loaded.get_or_try_init(load).await.copied()
    }

    pub(crate) fn claims(&self) -> MutexGuard<'_, Claims> {
        self.claims.lock()
    }

    /// Adds a reader that holds these entries from an earlier connection.
    pub(crate) fn add_reader(&self, holding: &[u64]) -> ReaderId {
        let (now, reader) = (Instant::now(), self.last_reader.fetch_add(1, Relaxed));
        self.readers.fetch_add(1, Relaxed);
        let mut claims = self.claims();
        holding.iter().for_each(|number| claims.reclaim(now, reader, *number));
        self.changed.notify_one();
        reader
    }

    /// Removes a reader, whose entries go to the others.
    pub(crate) fn remove_reader(&self, reader: ReaderId) {
        self.readers.fetch_sub(1, Relaxed);
        let (now, mut claims) = (Instant::now(), self.claims());
        for number in claims.held_by(now, reader, Duration::ZERO) {
            claims.withdraw(reader, number);
            claims.release(now, number);
        }
        self.changed.notify_one();
    }

    /// As [`Claims::finish`].
    pub(crate) fn finish(&self, number: u64) -> bool {
        let mut claims = self.claims();
        if claims.fresh().1 == 0 {
            self.changed.notify_one();
        }
        claims.finish(number)
    }

    pub(crate) fn release(&self, number: u64, delay: Duration) {
        self.claims().release(Instant::now() + delay, number);
        self.changed.notify_one();
    }

    /// Waits for up to `max` entries for a reader. Once `is_wanted` is false, it claims none.
    pub(crate) async fn take(
        &self,
        replica: &Replica,
        reader: ReaderId,
        max: usize,
        is_wanted: impl Fn() -> bool,
    ) -> Result<Result<Vec<Job>, Refusal>> {
        let _turn = self.turn.lock().await;
        if Instant::now() < self.opens_at {
            sleep_until(self.opens_at.into()).await;
        }
        let mut log = replica.watch(&self.log);
        loop {
            let (id, due) = (self.id, self.claims().due(Instant::now(), max));
            let (from, room) = self.claims().fresh();
            let found = replica.read(move |db| read::candidates(db, id, &due, (from, room.min(max)))).await?;
            let read::Candidates { mut jobs, gone } =
                ok_or_refuse!(found.ok_or_else(|| Refusal::NoGroup(self.name.clone())));
            let is_idle = jobs.is_empty() && gone.is_empty();
            let next_due = {
                let (now, mut claims) = (Instant::now(), self.claims());
                for number in gone {
                    claims.finish(number);
                }
                if !is_wanted() {
                    return Ok(Ok(Vec::new()));
                }
                jobs.retain(|job| claims.claim(now, reader, job.entry.number));
                claims.poll_timeout()
            };
            if !jobs.is_empty() {
                return Ok(Ok(jobs));
            }
            if is_idle {
                tokio::select! {
                    () = log.changed() => {}
                    () = self.changed.notified() => {}
                    () = sleep_until(next_due.unwrap_or_else(Instant::now).into()), if next_due.is_some() => {}
                }
            }
        }
    }

    /// Adds the leader's in-memory state to a group's stored state.
    pub(crate) fn describe(&self, info: &mut GroupInfo) {
        let (held, longest) = self.claims().holds(Instant::now());
        (info.readers, info.held, info.held_longest_ms) =
            (self.readers.load(Relaxed), held as u32, millis(longest));
    }
}
