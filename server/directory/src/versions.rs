//! The change lists for programs that keep a copy: metadata by version, and used blocks by time.
//!
//! Metadata is in two lists: by the version of its last change, and by block. Forgotten metadata stays in them for a day.

use meetpoint_proto::directory::copy::Version;

use crate::error::DirectoryError;
use crate::keys::{self, BlockKey, Due};
use crate::report::MAX_AGE_MS;
use crate::store::Space;
use crate::values::{Reader, Record, Versioned};
use crate::write_batch::WriteBatch;

/// The range of versions from which a copy can be updated incrementally.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Versions {
    /// The newest version.
    pub(crate) last: u64,
    /// The newest version whose entry was dropped from the lists, a day after its block was forgotten.
    dropped: u64,
    /// The newest version that this server had when it took over. Versions between this and `begun` may be another server's.
    before: u64,
    begun: u64,
}

impl Versions {
    pub(crate) fn encode(self) -> [u8; 32] {
        let numbers = [self.last, self.dropped, self.before, self.begun];
        let mut bytes = [0; 32];
        bytes.chunks_exact_mut(8).zip(numbers).for_each(|(place, number)| {
            place.copy_from_slice(&number.to_be_bytes());
        });
        bytes
    }

    /// Decodes the stored value, which is absent before the first change.
    pub(crate) fn read(value: Option<&[u8]>) -> Result<Self, DirectoryError> {
        let Some(value) = value else { return Ok(Self::default()) };
        Self::decode(value).ok_or(DirectoryError::Unreadable("version"))
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader(bytes);
        let mut number = || reader.u64();
        Some(Self { last: number()?, dropped: number()?, before: number()?, begun: number()? })
    }

    /// Whether all changes after a version are still in the lists.
    pub(crate) fn covers(self, Version(version): Version) -> bool {
        let is_own = version <= self.before || version >= self.begun;
        is_own && (self.dropped..=self.last).contains(&version)
    }

    /// The versions after this server takes over at `now_ms`. No other server that took over has issued the versions that follow.
    pub(crate) fn take_over(self, now_ms: u64) -> Self {
        let begun = ((now_ms / 1_000) << 32).max(self.last + 1);
        Self { last: begun, begun, before: self.last, ..self }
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
        self.versions.last += 1;
        let now = Versioned { version: self.versions.last, is_forgotten };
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
    fn versions_of_another_server_are_not_covered() {
        let old = Versions { last: 105, dropped: 3, before: 0, begun: 0 };
        assert_eq!(Versions::decode(&old.encode()), Some(old));
        let covers = |versions: Versions, version| versions.covers(Version(version));
        assert_eq!([2, 3, 105, 106].map(|version| covers(old, version)), [false, true, true, false]);
        let new = old.take_over(1_800_000_000_000);
        let next = Versions { last: new.last + 1, ..new };
        // The former server may have issued 106.
        let table = [(105, true), (106, false), (new.last, true), (next.last, true), (next.last + 1, false)];
        for (version, expect) in table {
            assert_eq!(covers(next, version), expect, "{version}");
        }
    }
}
