//! Which reader of a group has which entry, and which entry is given out next. Pure.
//!
//! This state is only in the leader's memory. The store knows which entries are unfinished; a new leader begins with those, and readers tell
//! it what they still hold.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// The most entries of a group that are held or wait for another attempt. No new entry is given out beyond it.
const MAX_UNFINISHED: usize = 65_536;

/// A reader, unique in its group.
pub(crate) type ReaderId = u64;

#[derive(Debug, Clone, Copy)]
struct Hold {
    reader: ReaderId,
    since: Instant,
}

/// The unfinished entries of one group, by number.
#[derive(Debug, Default)]
pub(crate) struct Claims {
    /// Entries from this number on were never given out.
    cursor: u64,
    held: BTreeMap<u64, Hold>,
    /// Entries below the cursor that wait for a reader.
    ready: BTreeSet<u64>,
    /// Entries below the cursor that become ready at a time.
    delayed: BTreeSet<(Instant, u64)>,
}

impl Claims {
    /// Begins with the stored state: the entries from `next` on, and the `unfinished` ones below.
    pub(crate) fn load(&mut self, next: u64, unfinished: impl IntoIterator<Item = u64>) {
        self.cursor = next;
        self.ready.extend(unfinished);
    }

    /// The number from which new entries are to be read, and how many of them can be given out.
    pub(crate) fn fresh(&self) -> (u64, usize) {
        (self.cursor, MAX_UNFINISHED.saturating_sub(self.held.len() + self.ready.len() + self.delayed.len()))
    }

    /// Up to `max` entries that wait for another attempt, the oldest first.
    pub(crate) fn due(&mut self, now: Instant, max: usize) -> Vec<u64> {
        let due = self.delayed.extract_if(..=(now, u64::MAX), |_| true).map(|(_, number)| number);
        self.ready.extend(due.filter(|number| !self.held.contains_key(number)));
        self.ready.iter().take(max).copied().collect()
    }

    /// When the next delayed entry becomes due.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.delayed.first().map(|(at, _)| *at)
    }

    /// Gives a due or a new entry to a reader. False if it was finished or given to another one since it was read.
    pub(crate) fn claim(&mut self, now: Instant, reader: ReaderId, number: u64) -> bool {
        let is_free = number >= self.cursor || self.ready.remove(&number);
        if is_free {
            self.cursor = self.cursor.max(number + 1);
            self.held.insert(number, Hold { reader, since: now });
        }
        is_free
    }

    /// Gives a reader an entry that it held on an earlier connection. Entries that the cursor skips become ready.
    pub(crate) fn reclaim(&mut self, now: Instant, reader: ReaderId, number: u64) {
        let (cursor, room) = self.fresh();
        if number >= cursor + room as u64 {
            return;
        }
        self.ready.extend(cursor..number);
        self.ready.remove(&number);
        self.cursor = cursor.max(number + 1);
        self.held.insert(number, Hold { reader, since: now });
    }

    /// Forgets an entry that is done or no longer in the log, whoever has it. False if it was never given out.
    pub(crate) fn finish(&mut self, number: u64) -> bool {
        self.held.remove(&number);
        self.ready.remove(&number);
        number < self.cursor
    }

    /// Takes an entry from a reader. False if the reader does not hold it. Only [`release`](Self::release) brings it back.
    pub(crate) fn withdraw(&mut self, reader: ReaderId, number: u64) -> bool {
        let is_held = self.held.get(&number).is_some_and(|hold| hold.reader == reader);
        if is_held {
            self.held.remove(&number);
        }
        is_held
    }

    /// Schedules an entry for redelivery at `at`.
    pub(crate) fn release(&mut self, at: Instant, number: u64) {
        self.delayed.insert((at, number));
    }

    /// The entries that a reader has held for at least this long, the lowest number first.
    pub(crate) fn held_by(&self, now: Instant, reader: ReaderId, at_least: Duration) -> Vec<u64> {
        let is_meant =
            |hold: &Hold| hold.reader == reader && now.saturating_duration_since(hold.since) >= at_least;
        self.held.iter().filter(|(_, hold)| is_meant(hold)).map(|(number, _)| *number).collect()
    }

    /// How many entries are held, and for how long the oldest hold has lasted.
    pub(crate) fn holds(&self, now: Instant) -> (usize, Duration) {
        let oldest = self.held.values().map(|hold| hold.since).min().unwrap_or(now);
        (self.held.len(), now.saturating_duration_since(oldest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn entry_has_one_holder_and_returns_after_its_delay() {
        let (now, mut claims) = (Instant::now(), Claims::default());
        claims.load(5, [2]);
        assert_eq!(claims.due(now, 9), [2]);
        assert!(claims.claim(now, 1, 2) && claims.claim(now, 1, 5));
        assert!(!claims.claim(now, 2, 2) && !claims.claim(now, 2, 5) && !claims.withdraw(2, 5));
        assert!(claims.withdraw(1, 5));
        claims.release(now + SECOND, 5);
        assert_eq!((claims.due(now, 9), claims.poll_timeout()), (vec![], Some(now + SECOND)));
        assert_eq!(claims.due(now + SECOND, 9), [5]);
        assert_eq!(claims.held_by(now + SECOND, 1, SECOND), [2]);
    }

    #[test]
    fn new_leader_leaves_entries_with_the_readers_that_hold_them() {
        let (now, mut claims) = (Instant::now(), Claims::default());
        claims.load(5, [2]);
        claims.reclaim(now, 1, 8);
        claims.reclaim(now, 2, 6);
        claims.reclaim(now, 2, u64::MAX);
        assert_eq!((claims.due(now, 9), claims.fresh().0), (vec![2, 5, 7], 9));
        assert!(claims.finish(8) && !claims.finish(9), "entry 9 was never given out");
    }
}
