//! A rate limiter backed by a fixed-size hash table.
//!
//! Each key hashes to a bucket of four entries. When a bucket is full, the entry with the lowest
//! count is evicted, so the table never grows or needs pruning. A flood of one-off requests from
//! many addresses cannot evict a heavy user, and the hash is randomly seeded to keep attackers from
//! targeting a specific bucket. An attacker with enough addresses could still fill the table, but
//! per-address limits would be ineffective against such an attacker anyway.
//!
//! The `governor` crate is not a good fit: its keyed store needs periodic pruning, and it does not
//! provide the temporary bans or retry times needed here.

use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

use super::{Block, Key, Policy};

/// The number of buckets. With [`ENTRIES_PER_BUCKET`] entries each, the table holds 8192 keys in about 600
/// KB.
const BUCKETS: usize = 2048;
/// A bucket is read at each event, so it is small enough for a few cache lines.
const ENTRIES_PER_BUCKET: usize = 4;

/// The limiter's decision on an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The event is allowed.
    Pass {
        /// Further events in this window.
        remaining: u32,
        /// The time until the window ends.
        reset: Duration,
    },
    /// The event is refused.
    Refuse {
        /// The time to wait before the next attempt.
        wait: Duration,
    },
}

#[derive(Clone, Copy)]
struct Entry {
    key: Key,
    passed: u32,
    refused: u32,
    blocked: bool,
    /// The end of the window, or of the block.
    until: Instant,
}

/// Counts events by key and holds them against a policy.
pub(crate) struct Limiter {
    policy: Policy,
    hasher: RandomState,
    buckets: Vec<[Option<Entry>; ENTRIES_PER_BUCKET]>,
}

impl Limiter {
    pub(crate) fn new(policy: Policy) -> Self {
        Self { policy, hasher: RandomState::new(), buckets: vec![[None; ENTRIES_PER_BUCKET]; BUCKETS] }
    }

    /// How long this key still has to wait, if it has to. Does not count as an event.
    pub(crate) fn wait(&self, now: Instant, key: Key) -> Option<Duration> {
        let bucket = &self.buckets[self.bucket_of(key)];
        let entry = bucket.iter().flatten().find(|entry| entry.key == key && entry.until > now)?;
        let is_used_up = entry.blocked || entry.passed >= self.policy.quota.max.get();
        is_used_up.then(|| entry.until - now)
    }

    /// Counts an event.
    pub(crate) fn count(&mut self, now: Instant, key: Key) -> Verdict {
        let Policy { quota, block } = self.policy;
        let entry = self.entry(now, key);
        if entry.blocked {
            // Attempts during a block do not prolong it.
        } else if entry.passed < quota.max.get() {
            entry.passed += 1;
            return Verdict::Pass { remaining: quota.max.get() - entry.passed, reset: entry.until - now };
        } else {
            entry.refused = entry.refused.saturating_add(1);
            if let Block::After { refused, duration } = block
                && entry.refused >= refused.get()
            {
                entry.blocked = true;
                entry.until = now + duration;
            }
        }
        Verdict::Refuse { wait: entry.until - now }
    }

    /// Returns the key's entry, or a fresh one if it is missing or has expired.
    fn entry(&mut self, now: Instant, key: Key) -> &mut Entry {
        let fresh =
            Entry { key, passed: 0, refused: 0, blocked: false, until: now + self.policy.quota.window };
        let index = self.bucket_of(key);
        let bucket = &mut self.buckets[index];
        let rank = |slot: &Option<Entry>| match slot {
            Some(entry) if entry.key == key => (0, 0, 0),
            None => (1, 0, 0),
            Some(entry) if entry.until <= now => (2, 0, 0),
            Some(entry) => (3 + u8::from(entry.blocked), entry.refused, entry.passed),
        };
        let mut slot = 0;
        for other in 1..ENTRIES_PER_BUCKET {
            if rank(&bucket[other]) < rank(&bucket[slot]) {
                slot = other;
            }
        }
        let live = bucket[slot].filter(|entry| entry.key == key && entry.until > now);
        bucket[slot].insert(live.unwrap_or(fresh))
    }

    fn bucket_of(&self, key: Key) -> usize {
        (self.hasher.hash_one(key) % BUCKETS as u64) as usize
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    const WINDOW: Duration = Duration::from_secs(60);
    const BLOCK: Duration = Duration::from_secs(300);

    fn limiter(quota: &str, block: &str) -> Limiter {
        Limiter::new(Policy { quota: quota.parse().unwrap(), block: block.parse().unwrap() })
    }

    fn key(n: u32) -> Key {
        Key::source(IpAddr::from((0x1400_0000 + n).to_be_bytes()))
    }

    fn refuses(verdict: Verdict) -> Option<Duration> {
        match verdict {
            Verdict::Pass { .. } => None,
            Verdict::Refuse { wait } => Some(wait),
        }
    }

    #[test]
    fn a_window_gives_its_maximum_and_then_a_wait() {
        let mut limiter = limiter("3/60s", "off");
        let start = Instant::now();
        for remaining in [2, 1, 0] {
            assert_eq!(limiter.wait(start, key(1)), None);
            assert_eq!(limiter.count(start, key(1)), Verdict::Pass { remaining, reset: WINDOW });
        }
        assert_eq!(limiter.wait(start, key(1)), Some(WINDOW));
        let later = start + WINDOW / 4;
        // Further attempts change nothing: without a block the wait ends with the window.
        for _ in 0..100 {
            assert_eq!(refuses(limiter.count(later, key(1))), Some(WINDOW * 3 / 4));
        }
        assert_eq!(refuses(limiter.count(later, key(2))), None, "another one is not concerned");
        let end = start + WINDOW;
        assert_eq!(limiter.wait(end, key(1)), None);
        assert_eq!(limiter.count(end, key(1)), Verdict::Pass { remaining: 2, reset: WINDOW });
    }

    #[test]
    fn repeated_refusals_cause_a_temporary_block() {
        let mut limiter = limiter("3/60s", "2/300s");
        let start = Instant::now();
        for _ in 0..3 {
            limiter.count(start, key(1));
        }
        assert_eq!(refuses(limiter.count(start, key(1))), Some(WINDOW));
        let later = start + WINDOW / 2;
        assert_eq!(refuses(limiter.count(later, key(1))), Some(BLOCK));
        assert_eq!(
            limiter.wait(start + WINDOW, key(1)),
            Some(BLOCK - WINDOW / 2),
            "the window is over, the block is not"
        );
        // Attempts during the block do not prolong it.
        assert_eq!(refuses(limiter.count(later + BLOCK / 2, key(1))), Some(BLOCK / 2));
        assert_eq!(limiter.wait(later + BLOCK, key(1)), None);
        assert_eq!(refuses(limiter.count(later + BLOCK, key(1))), None);
    }

    #[test]
    fn events_far_apart_do_not_add_up() {
        let mut limiter = limiter("5/60s", "1/300s");
        let mut now = Instant::now();
        for _ in 0..50 {
            assert_eq!(refuses(limiter.count(now, key(1))), None);
            now += WINDOW / 4;
        }
    }

    #[test]
    fn a_flood_of_sources_takes_no_more_room() {
        let mut limiter = limiter("20/60s", "off");
        let now = Instant::now();
        for _ in 0..20 {
            limiter.count(now, key(0));
        }
        for n in 1..50_000 {
            limiter.count(now, key(n));
        }
        assert_eq!(limiter.buckets.len(), BUCKETS);
        assert!(limiter.wait(now, key(0)).is_some(), "who came once must not wash out who came often");
    }

    #[test]
    fn blocked_key_is_not_evicted_by_busy_ones() {
        let mut limiter = limiter("20/60s", "1/300s");
        let now = Instant::now();
        for _ in 0..21 {
            limiter.count(now, key(0));
        }
        for n in 1..50_000 {
            limiter.count(now, key(n));
            limiter.count(now, key(n));
        }
        assert_eq!(limiter.wait(now, key(0)), Some(BLOCK));
    }

    #[test]
    fn principals_and_sources_are_counted_separately() {
        let mut limiter = limiter("1/60s", "off");
        let now = Instant::now();
        let keys = [
            key(1),
            Key::Admin,
            Key::Viewer,
            Key::Node(meetpoint_proto::NodeId::from_bytes([1; 32])),
            Key::Node(meetpoint_proto::NodeId::from_bytes([2; 32])),
        ];
        for key in keys {
            assert_eq!(refuses(limiter.count(now, key)), None);
        }
        for key in keys {
            assert!(limiter.wait(now, key).is_some());
        }
    }
}
