//! A map from users to timestamps whose copies share their unchanged parts.
//!
//! Each relay thread and each link to a seed holds its own snapshot of the restrictions. The
//! entries are spread over 4,096 buckets in a two-level tree, so changing one user copies a single
//! bucket, and comparing two snapshots skips the buckets that they share.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

/// The children of each tree node. With 100,000 users, a bucket holds about 25 entries.
const FANOUT: usize = 64;

type Level<T> = Arc<[T; FANOUT]>;
type Bucket = Arc<BTreeMap<String, u64>>;

/// A timestamp for each user. Cloning takes constant time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserTimes {
    root: Level<Level<Bucket>>,
    len: usize,
}

impl UserTimes {
    /// Returns a user's timestamp.
    #[must_use]
    pub fn get(&self, user: &str) -> Option<&u64> {
        let (branch, bucket) = position(user);
        self.root[branch][bucket].get(user)
    }

    /// Sets a user's timestamp, or removes it if `time` is `None`.
    pub fn set(&mut self, user: &str, time: Option<u64>) {
        if self.get(user).copied() == time {
            return;
        }

        let (branch, bucket) = position(user);
        let branch = Arc::make_mut(&mut Arc::make_mut(&mut self.root)[branch]);
        let bucket = Arc::make_mut(&mut branch[bucket]);
        let previous = match time {
            Some(time) => bucket.insert(user.to_owned(), time),
            None => bucket.remove(user),
        };
        self.len = self.len + usize::from(time.is_some()) - usize::from(previous.is_some());
    }

    /// Returns the number of users.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no users.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns all entries, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &u64)> {
        self.root.iter().flat_map(|branch| branch.iter()).flat_map(|bucket| bucket.iter())
    }

    /// Returns the users whose entries differ between the two maps.
    pub fn differences<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a String> {
        self.unshared_buckets(other).flat_map(|(ours, theirs)| {
            let changed = ours.keys().filter(|user| ours.get(*user) != theirs.get(*user));
            changed.chain(theirs.keys().filter(|user| !ours.contains_key(*user)))
        })
    }

    fn unshared_buckets<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = (&'a Bucket, &'a Bucket)> {
        unshared(&self.root, &other.root).flat_map(|(ours, theirs)| unshared(ours, theirs))
    }
}

impl Default for UserTimes {
    fn default() -> Self {
        Self { root: level_of(&level_of(&Bucket::default())), len: 0 }
    }
}

impl FromIterator<(String, u64)> for UserTimes {
    fn from_iter<I: IntoIterator<Item = (String, u64)>>(entries: I) -> Self {
        let mut times = Self::default();
        for (user, time) in entries {
            times.set(&user, Some(time));
        }
        times
    }
}

fn level_of<T>(child: &Arc<T>) -> Level<Arc<T>> {
    Arc::new(std::array::from_fn(|_| Arc::clone(child)))
}

fn unshared<'a, T>(
    a: &'a Level<Arc<T>>,
    b: &'a Level<Arc<T>>,
) -> impl Iterator<Item = (&'a Arc<T>, &'a Arc<T>)> {
    a.iter().zip(b.iter()).filter(|(a, b)| !Arc::ptr_eq(a, b))
}

fn position(user: &str) -> (usize, usize) {
    let [branch, bucket, ..] = BuildHasherDefault::<DefaultHasher>::default().hash_one(user).to_le_bytes();
    (usize::from(branch) % FANOUT, usize::from(bucket) % FANOUT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_copies_one_small_bucket_and_leaves_snapshots_intact() {
        let before: UserTimes = (0..10_000).map(|user| (format!("user{user}"), 1)).collect();

        for (user, time, len) in
            [("new", Some(2), 10_001), ("user7", Some(2), 10_000), ("user7", None, 9_999)]
        {
            let mut after = before.clone();
            after.set(user, time);

            assert_eq!(after.get(user).copied(), time);
            assert_eq!([after.len(), after.iter().count()], [len; 2]);
            assert!(before.differences(&after).eq([user]));
            assert!(before.unshared_buckets(&after).map(|(copied, _)| copied.len()).sum::<usize>() < 20);
        }
    }
}
