//! Timer and sort implementations optimized for code size, for up to a few hundred entries.
//!
//! The standard library's sort functions add 10 to 25 KiB to the binary for each element type.
//! These replacements add a fraction of that and produce the same order, but each insertion takes
//! linear time.

use web_time::Instant;

/// At most one deadline for each key, the earliest first. The methods are those of [`meetpoint_proto::Timers`].
#[derive(Debug)]
pub(crate) struct SmallTimers<K>(Vec<(Instant, K)>);

impl<K> Default for SmallTimers<K> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: Ord> SmallTimers<K> {
    pub(crate) fn set(&mut self, key: K, at: Option<Instant>) {
        self.0.retain(|(_, other)| *other != key);
        if let Some(at) = at {
            let timer = (at, key);
            self.0.insert(self.0.partition_point(|other| *other < timer), timer);
        }
    }

    pub(crate) fn get(&self, key: &K) -> Option<Instant> {
        self.0.iter().find(|(_, other)| other == key).map(|(at, _)| *at)
    }

    pub(crate) fn next(&self) -> Option<Instant> {
        self.0.first().map(|(at, _)| *at)
    }

    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<K> {
        (self.next()? <= now).then(|| self.0.remove(0).1)
    }
}

/// A stable insertion sort.
pub(crate) fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    for mut at in 1..items.len() {
        while at > 0 && key(&items[at]) < key(&items[at - 1]) {
            items.swap(at, at - 1);
            at -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use meetpoint_proto::Timers;
    use proptest::collection::vec;
    use proptest::proptest;

    use super::*;

    proptest! {
        #[test]
        #[allow(clippy::disallowed_methods, reason = "a test starts its own clock")]
        fn timers_agree_with_the_large_ones(steps in vec((0..4_u8, 0..8_u8, 0..4_u64), 0..100)) {
            let start = Instant::now();
            let mut timers = SmallTimers::default();
            let mut model = Timers::new();
            for (operation, key, seconds) in steps {
                let at = start + Duration::from_secs(seconds);
                if operation == 0 {
                    assert_eq!(timers.pop_due(at), model.pop_due(at));
                } else {
                    let deadline = (operation > 1).then_some(at);
                    timers.set(key, deadline);
                    model.set(key, deadline);
                }
                assert_eq!(timers.next(), model.next());
                assert_eq!(timers.get(&key), model.get(&key));
            }
        }

        #[test]
        fn sort_agrees_with_the_stable_sort(mut items in vec(0..100_u8, 0..40)) {
            let mut expected = items.clone();
            expected.sort_by_key(|item| item / 10);
            sort_by_key(&mut items, |item| item / 10);
            assert_eq!(items, expected);
        }
    }
}
