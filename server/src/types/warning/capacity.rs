//! Warnings raised when the server is close to a capacity limit and may soon reject new nodes.

use std::fmt;

/// The use of a limit from which the status warns.
const WARNING_PERCENT: u64 = 80;

/// A limit that is nearly reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum CapacityWarning {
    /// The value of `--max-nodes`.
    Nodes(usize),
    /// The limit of open files of this process.
    OpenFiles(u64),
}

impl CapacityWarning {
    /// The warnings of a service with so many connected nodes.
    pub(crate) fn find(nodes: usize, max_nodes: usize) -> impl Iterator<Item = Self> {
        let of_nodes = is_near(nodes as u64, max_nodes as u64).then_some(Self::Nodes(max_nodes));
        let files = open_files().filter(|(open, limit)| is_near(*open, *limit));
        of_nodes.into_iter().chain(files.map(|(_, limit)| Self::OpenFiles(limit)))
    }

    pub(super) const fn code(self) -> &'static str {
        match self {
            Self::Nodes(_) => "near_max_nodes",
            Self::OpenFiles(_) => "near_max_open_files",
        }
    }
}

const fn is_near(used: u64, limit: u64) -> bool {
    used.saturating_mul(100) >= limit.saturating_mul(WARNING_PERCENT)
}

/// The open files and their limit. Since Linux 6.2 the folder's size is their number; listing it would take too long for a public route.
#[cfg(target_os = "linux")]
fn open_files() -> Option<(u64, u64)> {
    use nix::sys::resource::{Resource, getrlimit};

    let (limit, _) = getrlimit(Resource::RLIMIT_NOFILE).ok()?;
    Some((std::fs::metadata("/proc/self/fd").ok()?.len(), limit))
}

#[cfg(not(target_os = "linux"))]
const fn open_files() -> Option<(u64, u64)> {
    None
}

impl fmt::Display for CapacityWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nodes(limit) => write!(
                f,
                "the number of connected nodes has reached {WARNING_PERCENT}% of the limit \
                 ({limit}); raise --max-nodes on all servers",
            ),
            Self::OpenFiles(limit) => write!(
                f,
                "this server has reached {WARNING_PERCENT}% of its open file limit ({limit}), and \
                 each node needs a file descriptor; raise the hard limit (LimitNOFILE in systemd, \
                 --ulimit nofile in Docker), or add a server",
            ),
        }
    }
}
