//! Problems with the data directory of a replicated server, as detected by
//! `addons/replication/disk.rs`.

use std::fmt;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// A disk that needs longer for one small write counts as hung.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// A trouble of one of several servers. Servers exchange it as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Trouble {
    /// The disk does not complete writes.
    DiskHung,
    /// The server keeps a copy with changes that the other servers have lost.
    Diverged {
        /// The copy's folder, relative to the data directory.
        folder: String,
        /// The sentence that says what was lost.
        loss: String,
    },
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::DiskHung => f.write_str(
                "disk writes are hanging; check the volume that contains the data directory (--data)",
            ),
            Self::Diverged { folder, loss } => {
                write!(
                    f,
                    "{loss}; the previous data was saved to {folder} in the data directory. No other \
                     server has these changes, so move {folder} somewhere safe instead of deleting it"
                )
            }
        }
    }
}

/// The latest findings. Reading them waits for no disk and no other server.
#[derive(Default)]
pub(crate) struct Troubles {
    /// The start of the disk's probe, while one is under way.
    pub(crate) probing_since: Mutex<Option<Instant>>,
    /// This server's diverged copies.
    pub(crate) diverged: Mutex<Vec<Trouble>>,
    /// The troubles of all servers that answer, each with the server's name. A follower does not update them.
    pub(crate) of_all: Mutex<Vec<(String, Trouble)>>,
}

impl Troubles {
    pub(crate) fn is_disk_hung(&self) -> bool {
        self.probing_since.lock().is_some_and(|since| since.elapsed() >= PROBE_TIMEOUT)
    }

    pub(crate) fn own(&self) -> Vec<Trouble> {
        let mut own = self.diverged.lock().clone();
        own.extend(self.is_disk_hung().then_some(Trouble::DiskHung));
        own
    }
}
