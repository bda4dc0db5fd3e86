//! The change lists for programs that keep a copy: metadata by version, and used blocks by time.
//!
//! Metadata is in two lists: by the version of its last change, and by block. Forgotten metadata stays in them for a day.
//!
//! A server can't know whether its store was set back or deleted. So each session, which is one run of a single server or of a leader,
//! begins its versions at a number that follows from the time. The versions of a lost history then lie in a gap or after the last one.

use meetpoint_proto::directory::copy::Version;

use crate::error::DirectoryError;
use crate::keys::{self, BlockKey, Due};
use crate::report::MAX_AGE_MS;
use crate::store::Space;
use crate::values::{Reader, Record, Versioned};
use crate::write_batch::WriteBatch;

/// The most gaps that are remembered. A copy from before them has to compare.
const MAX_GAPS: usize = 16;

/// The range of versions from which a copy can be updated incrementally.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Versions {
    /// The newest version.
    pub(crate) last: u64,
    /// The oldest usable version. Forgotten blocks or gaps before it are no longer listed.
    dropped: u64,
    /// Pairs of versions between which this history has none, the newest first.
    gaps: [[u64; 2]; MAX_GAPS],
    /// The session that issued the newest version, or 0.
    pub(crate) session: u64,
}

impl Versions {
    pub(crate) fn encode(self) -> Vec<u8> {
        let numbers = [self.last, self.dropped].into_iter().chain(self.gaps.into_iter().flatten());
        numbers.chain([self.session]).flat_map(u64::to_be_bytes).collect()
    }

    /// Decodes the stored value, which is absent before the first change.
    pub(crate) fn read(value: Option<&[u8]>) -> Result<Self, DirectoryError> {
        let Some(value) = value else { return Ok(Self::default()) };
        Self::decode(value).ok_or(DirectoryError::Unreadable("version"))
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader(bytes);
        let last = reader.u64()?;
        let dropped = reader.u64()?;
        // The value of earlier releases ends after one gap.
        let mut number = || reader.u64().unwrap_or(0);
        let gaps = std::array::from_fn(|_| [number(), number()]);
        Some(Self { last, dropped, gaps, session: number() })
    }

    /// Whether all changes after a version are still in the lists.
    pub(crate) fn covers(self, Version(version): Version) -> bool {
        let is_own = self.gaps.iter().all(|&[before, begun]| version <= before || version >= begun);
        is_own && (self.dropped..=self.last).contains(&version)
    }

    /// Issues the next version.
    fn issue(&mut self, session: u64, now_ms: u64) -> u64 {
        if self.session != session {
            let begun = (((now_ms / 1_000) << 32) | ((now_ms % 1_000) << 22)).max(self.last + 1);
            self.gaps.rotate_right(1);
            let [_, oldest] = std::mem::replace(&mut self.gaps[0], [self.last, begun]);
            self.dropped = self.dropped.max(oldest);
            self.last = begun;
            self.session = session;
        }
        self.last += 1;
        self.last
    }
}

impl WriteBatch<'_> {
    /// Gives the metadata of a block a new version, after it was changed or forgotten.
    pub(crate) fn note_change(
        &mut self,
        cluster: u32,
        block: &BlockKey,
        is_forgotten: bool,
    ) -> Result<(), DirectoryError> {
        if let Some(before) = self.versioned(cluster, block)? {
            self.remove(Space::Lists, &keys::change(cluster, before.version, block));
        }
        let version = self.versions.issue(self.session, self.now_ms);
        let now = Versioned { version, is_forgotten };
        self.put(Space::Lists, &keys::versioned(cluster, block), &now.encode());
        self.put(Space::Lists, &keys::change(cluster, now.version, block), &[]);
        if is_forgotten {
            self.due(self.now_ms + MAX_AGE_MS, &Due::Forgotten(cluster, *block));
        }
        Ok(())
    }

    fn versioned(&self, cluster: u32, block: &BlockKey) -> Result<Option<Versioned>, DirectoryError> {
        let value = self.get(Space::Lists, &keys::versioned(cluster, block))?;
        value.map(|value| Versioned::decode(&value).ok_or(DirectoryError::Unreadable("version"))).transpose()
    }

    /// Drops the entries of a block that was forgotten a day ago, unless it has changed since.
    pub(crate) fn drop_forgotten(&mut self, cluster: u32, block: &BlockKey) -> Result<(), DirectoryError> {
        if let Some(Versioned { version, is_forgotten: true }) = self.versioned(cluster, block)? {
            self.remove(Space::Lists, &keys::versioned(cluster, block));
            self.remove(Space::Lists, &keys::change(cluster, version, block));
            self.versions.dropped = self.versions.dropped.max(version);
        }
        Ok(())
    }

    /// Moves a block to the minute of its last use.
    pub(crate) fn note_use(&mut self, block: &BlockKey, stored: Option<&Record>, now: Option<&Record>) {
        let place = |record: &Record| {
            let is_warm = record.heat.value > 0.0;
            is_warm.then(|| keys::used(record.cluster, keys::minute(record.heat.at_ms), block))
        };
        let [stored, now] = [stored, now].map(|record| record.and_then(place));
        if stored != now {
            stored.iter().for_each(|key| self.remove(Space::Lists, key));
            now.iter().for_each(|key| self.put(Space::Lists, key, &[]));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_of_another_history_are_never_covered() {
        let released = [105, 3, 50, 60].map(u64::to_be_bytes).concat();
        let mut versions = Versions::decode(&released).expect("versions");
        for session in 1..40 {
            let last = versions.issue(session, 1_800_000_000_000 + session);
            assert_eq!(Versions::decode(&versions.encode()), Some(versions));
            let covers = |version| versions.covers(Version(version));
            assert_eq!([2, 55, 106, last, last + 1].map(covers), [false, false, false, true, false]);
            assert_eq!(covers(105), session <= MAX_GAPS as u64);
        }
    }
}
