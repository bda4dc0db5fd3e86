//! The free space on the disk of the logs. They leave a reserve, so that they never take the space that the registry needs.

use std::path::Path;

/// The reserve: this much, or a tenth of a smaller disk.
const RESERVE_BYTES: u64 = 256 << 20;

/// The space on a disk at one moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Disk {
    free: u64,
    total: u64,
}

impl Disk {
    /// The disk of a folder, which need not exist yet. A disk of unknown size counts as unlimited.
    pub(crate) fn of(folder: &Path) -> Self {
        let stats = folder.ancestors().take(2).find_map(|folder| fs4::statvfs(folder).ok());
        stats.map_or(Self { free: u64::MAX, total: u64::MAX }, |stats| Self {
            free: stats.available_space(),
            total: stats.total_space(),
        })
    }

    fn reserve(self) -> u64 {
        RESERVE_BYTES.min(self.total / 10)
    }

    /// Whether a leader with this disk takes new entries.
    pub(crate) fn has_room(self) -> bool {
        self.free >= self.reserve()
    }

    /// Whether the disk is so full that even the leader's batches are refused. If all disks have the same size, the leader stops
    /// well before that.
    pub(crate) fn is_exhausted(self) -> bool {
        self.free < self.reserve() / 2
    }

    /// Limits the write-ahead log to a twentieth of the disk.
    pub(crate) fn limit(self, bytes: u64) -> u64 {
        bytes.min(self.total / 20)
    }
}
