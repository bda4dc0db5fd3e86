//! Shared state: a small map from keys to values that all members write and all have.
//!
//! The last write wins. "Last" is by a hybrid logical clock (Kulkarni and others, 2014), one for each key: the writer's wall clock, but
//! later than the write that it replaces, so a write that has seen another is later than that. Of two writes that have not seen each
//! other, the one with the later clock wins, and all members agree on it. That holds whatever the clocks say: a change is never dropped
//! because its time seems wrong. A wrong clock only decides between writes that have not seen each other.
//!
//! Changes are spread as they are made ([`crate::Topics`]). Lost changes are found by comparing digests with a neighbour from
//! time to time: keys fall into buckets, and only the entries of buckets that differ are sent.
//!
//! A deleted key leaves a tombstone for [`TOMBSTONE_TTL`], so that a member that was away does not bring it back.
//!
//! Deliberately absent: agreement. A write is acknowledged by nobody, and two members may see two writes in another order for a
//! moment.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use meetpoint_proto::NodeId;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Bytes of keys and values that one member may have written.
pub const MAX_WRITTEN_LEN: usize = 1 << 20;
/// The longest key, in bytes.
pub const MAX_KEY_LEN: usize = 255;
/// How long deletions are remembered.
pub const TOMBSTONE_TTL: Duration = Duration::from_secs(24 * 60 * 60);
/// Groups of keys that are compared.
const BUCKETS: usize = 256;
/// Bytes that an entry counts besides its key and value.
const ENTRY_COST: usize = 64;

/// The time and writer of a write. The later stamp wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Stamp {
    /// Milliseconds since 1970, and a count for writes within one.
    time: (u64, u32),
    /// The writer.
    pub by: NodeId,
}

impl Stamp {
    /// The stamp of a write at this time, later than the one that it replaces.
    fn after(replaced: Option<Self>, unix_ms: u64, by: NodeId) -> Self {
        let time = match replaced.map(|replaced| replaced.time) {
            Some((ms, count)) if ms >= unix_ms => match count.checked_add(1) {
                Some(count) => (ms, count),
                None => (ms.saturating_add(1), 0),
            },
            _ => (unix_ms, 0),
        };
        Self { time, by }
    }
}

/// A write, or a deletion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The key.
    pub key: String,
    /// The value; `None`: it was deleted.
    pub value: Option<Bytes>,
    /// The time and writer.
    pub stamp: Stamp,
}

impl Change {
    fn len(&self) -> usize {
        ENTRY_COST + self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// A digest of each bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest(Vec<u64>);

impl Digest {
    /// All buckets in one number.
    #[must_use]
    pub fn sum(&self) -> u64 {
        self.0.iter().fold(0, |sum, bucket| fnv(&(sum ^ bucket).to_le_bytes()))
    }
}

/// Why a value was not written. Nothing has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum WriteError {
    /// The key is empty or too long.
    #[error("invalid key: must be 1 to {MAX_KEY_LEN} bytes long")]
    Key,
    /// This member has written as much as it may.
    #[error(
        "shared state limit exceeded: this write would bring the member's total to {0} bytes (limit \
         {MAX_WRITTEN_LEN})"
    )]
    Full(usize),
}

/// The shared state, as one member has it.
#[derive(Debug)]
pub struct SharedState {
    own: NodeId,
    entries: BTreeMap<String, Change>,
    written: BTreeMap<NodeId, usize>,
    digest: Vec<u64>,
}

impl SharedState {
    /// An empty state.
    #[must_use]
    pub fn new(own: NodeId) -> Self {
        let (entries, written) = (BTreeMap::new(), BTreeMap::new());
        Self { own, entries, written, digest: vec![0; BUCKETS] }
    }

    /// Whether there are neither values nor deletions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// A value.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&Bytes> {
        self.entries.get(key)?.value.as_ref()
    }

    /// All keys that have a value, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Bytes)> {
        self.entries.values().filter_map(|entry| Some((entry.key.as_str(), entry.value.as_ref()?)))
    }

    /// Writes a value, or deletes it. The change is to be spread.
    ///
    /// # Errors
    /// [`WriteError`].
    pub fn write(&mut self, unix_ms: u64, key: &str, value: Option<Bytes>) -> Result<Change, WriteError> {
        if key.is_empty() || key.len() > MAX_KEY_LEN {
            return Err(WriteError::Key);
        }
        let known = self.entries.get(key);
        let stamp = Stamp::after(known.map(|known| known.stamp), unix_ms, self.own);
        let change = Change { key: key.to_owned(), value, stamp };
        let replaced = known.filter(|entry| entry.stamp.by == self.own).map_or(0, Change::len);
        let len = self.written.get(&self.own).copied().unwrap_or(0) + change.len() - replaced;
        if len > MAX_WRITTEN_LEN && change.value.is_some() {
            return Err(WriteError::Full(len));
        }
        self.insert(change.clone());
        Ok(change)
    }

    /// Merges another member's change. True if it was new; it should then be spread, unless it came from a topic.
    pub fn merge(&mut self, change: &Change) -> bool {
        let Change { key, stamp, .. } = change;
        if key.is_empty() || key.len() > MAX_KEY_LEN {
            return false;
        }
        if self.entries.get(key).is_some_and(|known| known.stamp >= *stamp) {
            return false;
        }
        let written = self.written.get(&stamp.by).copied().unwrap_or(0);
        if written + change.len() > 2 * MAX_WRITTEN_LEN {
            // The writer would have refused this change.
            return false;
        }
        self.insert(change.clone());
        true
    }

    fn insert(&mut self, change: Change) {
        self.digest[bucket(&change.key)] ^= hash(&change);
        *self.written.entry(change.stamp.by).or_default() += change.len();
        if let Some(former) = self.entries.insert(change.key.clone(), change) {
            self.forget(&former);
        }
    }

    fn forget(&mut self, former: &Change) {
        self.digest[bucket(&former.key)] ^= hash(former);
        if let Some(written) = self.written.get_mut(&former.stamp.by) {
            *written = written.saturating_sub(former.len());
        }
    }

    /// Forgets old deletions.
    pub fn tidy(&mut self, unix_ms: u64) {
        let oldest = unix_ms.saturating_sub(TOMBSTONE_TTL.as_millis() as u64);
        let is_old = |entry: &Change| entry.value.is_none() && entry.stamp.time.0 < oldest;
        let old: Vec<Change> = self.entries.values().filter(|entry| is_old(entry)).cloned().collect();
        for change in old {
            self.entries.remove(&change.key);
            self.forget(&change);
        }
        self.written.retain(|_, written| *written > 0);
    }

    /// The digest, to compare with a neighbour's.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Digest(self.digest.clone())
    }

    /// The entries where a neighbour's digest differs.
    #[must_use]
    pub fn differing(&self, theirs: &Digest) -> Vec<Change> {
        let differs = |entry: &&Change| {
            let at = bucket(&entry.key);
            theirs.0.get(at) != self.digest.get(at)
        };
        self.entries.values().filter(differs).cloned().collect()
    }
}

fn bucket(key: &str) -> usize {
    fnv(key.as_bytes()) as usize % BUCKETS
}

/// A write has one stamp, so key and stamp stand for its value too.
fn hash(change: &Change) -> u64 {
    let Stamp { time, by } = change.stamp;
    let stamp = [&time.0.to_le_bytes()[..], &time.1.to_le_bytes(), by.as_bytes(), change.key.as_bytes()];
    fnv(&stamp.concat())
}

/// FNV-1a, 64 bits: equal on all members and in all releases. It is not collision-resistant against an attacker.
fn fnv(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha20Rng;
    use rand_chacha::rand_core::{Rng, SeedableRng};

    use super::*;

    fn id(number: u8) -> NodeId {
        NodeId::from_bytes([number; 32])
    }

    fn value(text: &str) -> Option<Bytes> {
        Some(Bytes::copy_from_slice(text.as_bytes()))
    }

    fn entries(state: &SharedState) -> Vec<(String, Bytes)> {
        state.iter().map(|(key, value)| (key.to_owned(), value.clone())).collect()
    }

    /// Members write at random and lose half of each other's changes, then compare digests.
    #[test]
    fn members_converge_despite_lost_changes() {
        for seed in 0..32 {
            let mut rng = ChaCha20Rng::from_seed([seed; 32]);
            let mut members = [1, 2, 3].map(|number| SharedState::new(id(number)));
            for now in 0..300 {
                let writer = rng.next_u32() as usize % 3;
                let key = format!("k{}", rng.next_u32() % 20);
                let written = if rng.next_u32() % 4 == 0 { None } else { value(&now.to_string()) };
                // One clock is an hour ahead, another one two.
                let change = members[writer].write(now + 3_600_000 * writer as u64, &key, written).unwrap();
                for (at, member) in members.iter_mut().enumerate() {
                    if at != writer && rng.next_u32() % 2 == 0 {
                        member.merge(&change);
                    }
                }
            }
            for (one, other) in [(0, 1), (1, 2), (0, 1), (0, 2)] {
                let changes = members[one].differing(&members[other].digest());
                let back = members[other].differing(&members[one].digest());
                for change in &changes {
                    members[other].merge(change);
                }
                for change in &back {
                    members[one].merge(change);
                }
            }
            assert_eq!(entries(&members[0]), entries(&members[1]), "seed {seed}");
            assert_eq!(entries(&members[0]), entries(&members[2]), "seed {seed}");
            assert!(members[0].differing(&members[1].digest()).is_empty());
        }
    }

    #[test]
    fn a_write_that_has_seen_another_wins_whatever_the_clocks_say() {
        let (mut fast, mut slow) = (SharedState::new(id(9)), SharedState::new(id(1)));
        let first = fast.write(50_000, "k", value("first")).unwrap();
        assert!(slow.merge(&first));
        let second = slow.write(1_000, "k", value("second")).unwrap();
        assert!(fast.merge(&second) && !fast.merge(&first));
        assert_eq!(fast.get("k"), value("second").as_ref());
        // A stamp from the future on one key does not affect the stamps of other keys.
        assert_eq!(slow.write(1_001, "other", None).unwrap().stamp.time, (1_001, 0));
    }

    #[test]
    fn key_and_size_limits_are_enforced() {
        let mut state = SharedState::new(id(1));
        assert_eq!(state.write(1, "", value("x")), Err(WriteError::Key));
        assert_eq!(state.write(1, &"k".repeat(256), value("x")), Err(WriteError::Key));
        let half = Some(Bytes::from(vec![0; MAX_WRITTEN_LEN / 2]));
        for _ in 0..4 {
            state.write(1, "same", half.clone()).unwrap();
        }
        assert!(matches!(state.write(1, "other", half.clone()), Err(WriteError::Full(_))));
        state.write(1, "same", None).unwrap();
        state.write(1, "other", half).unwrap();
        // The greatest possible time does not overflow.
        let last = state.write(u64::MAX, "same", None).unwrap();
        assert!(state.write(1, "same", None).unwrap().stamp > last.stamp);
    }

    #[test]
    fn tombstones_expire() {
        let mut state = SharedState::new(id(1));
        state.write(1, "gone", value("x")).unwrap();
        state.write(2, "gone", None).unwrap();
        state.write(2, "there", value("x")).unwrap();
        let day = TOMBSTONE_TTL.as_millis() as u64;
        for (now, entries) in [(day, 2), (day + 3, 1)] {
            state.tidy(now);
            assert_eq!(state.entries.len(), entries);
        }
        let mut fresh = SharedState::new(id(1));
        fresh.write(2, "there", value("x")).unwrap();
        fresh.merge(&state.entries["there"]);
        assert_eq!(fresh.digest(), state.digest());
    }
}
