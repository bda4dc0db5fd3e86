//! The kinds of faults, and their random order.

use std::fmt;
use std::path::Path;

use clap::ValueEnum;
use meetpoint_test_support::rng::SeededRng;

/// Gives one process another clock. It is in Debian's package `libfaketime`.
pub(super) const FAKETIME: &str = "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1";

pub(super) const COMPILER: &str = "/usr/bin/cc";

/// The faults of which two may hit at once. They keep all synced data, so nothing acknowledged may be lost.
pub(super) const PAIRED: [Kind; 8] = [
    Kind::Kill,
    Kind::Pause,
    Kind::Partition,
    Kind::OneWay,
    Kind::FullDisk,
    Kind::PowerCut,
    Kind::SlowLine,
    Kind::HangingDisk,
];

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Kind {
    /// SIGKILL, and a new start.
    Kill,
    /// SIGTERM, and a new start, as for an upgrade.
    Restart,
    /// SIGSTOP and SIGCONT.
    Pause,
    /// Other servers can't reach the server. Clients can.
    Partition,
    /// The server's packets reach the other servers, but theirs do not reach it.
    OneWay,
    FullDisk,
    /// Data that was not synced is lost.
    PowerCut,
    /// The disk is rolled back to an earlier state.
    SetBack,
    /// The disk gets a copy of another server's, which goes on.
    Clone,
    /// All files belong to another user.
    Owners,
    /// The clock is wrong by hours.
    Clock,
    /// This server alone gets a backup of the service.
    Restore,
    /// The server's upload is slower than its load needs.
    SlowLine,
    /// No sync of a file returns. A leader has to hand over.
    HangingDisk,
    /// The whole service goes back to a backup, under running readers.
    ServiceRestore,
    /// Two servers have a fault each at the same time.
    Pair,
}

/// The server or servers that a fault hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Victim {
    Leader,
    Other,
    All,
}

/// One fault: its kind and its victim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fault {
    pub(super) kind: Kind,
    pub(super) victim: Victim,
}

impl Kind {
    /// The file that this kind of fault needs on this machine, if any.
    pub(super) fn needs(self) -> Option<&'static str> {
        match self {
            Self::Owners => Some("/usr/bin/setpriv"),
            Self::Clock => Some(FAKETIME),
            Self::SlowLine => Some("/usr/sbin/tc"),
            Self::HangingDisk => Some(COMPILER),
            _ => None,
        }
    }

    /// Whether this machine has the file that it needs.
    pub(super) fn is_available(self) -> bool {
        self.needs().is_none_or(|path| Path::new(path).exists())
    }

    /// Whether the server needs a disk of its own for it.
    pub(super) const fn is_of_disks(self) -> bool {
        matches!(self, Self::FullDisk | Self::PowerCut)
    }

    const fn victims(self) -> &'static [Victim] {
        match self {
            Self::Kill | Self::PowerCut => &[Victim::Leader, Victim::Other, Victim::All],
            Self::ServiceRestore => &[Victim::All],
            _ => &[Victim::Leader, Victim::Other],
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.kind {
            Kind::Kill => "SIGKILL",
            Kind::Restart => "restart",
            Kind::Pause => "pause",
            Kind::Partition => "partition",
            Kind::OneWay => "one-way partition",
            Kind::FullDisk => "full disk",
            Kind::PowerCut => "power cut",
            Kind::SetBack => "older copy of the disk",
            Kind::Clone => "copy of another server's disk instead of that",
            Kind::Owners => "other owner of all files",
            Kind::Clock => "wrong clock",
            Kind::Restore => "restored backup instead of the data",
            Kind::SlowLine => "slow line",
            Kind::HangingDisk => "hanging disk",
            Kind::ServiceRestore => "restore",
            Kind::Pair => "two faults at once, the first",
        })?;
        f.write_str(match self.victim {
            Victim::Leader => " of the leading server",
            Victim::Other => " of another server",
            Victim::All => " of all servers",
        })
    }
}

/// Faults of all kinds in random order: each kind comes once before any comes again.
#[derive(Debug)]
pub(super) struct Faults {
    rng: SeededRng,
    kinds: Vec<Kind>,
    left: Vec<Kind>,
}

impl Faults {
    /// Faults of these kinds, of which there is at least one.
    pub(super) fn new(seed: u64, kinds: Vec<Kind>) -> Self {
        Self { rng: SeededRng::new(seed), kinds, left: Vec::new() }
    }

    pub(super) fn next(&mut self) -> Fault {
        if self.left.is_empty() {
            self.left.clone_from(&self.kinds);
        }
        let at = self.rng.below(self.left.len() as u64) as usize;
        let kind = self.left.swap_remove(at);
        Fault { kind, victim: self.rng.pick(kind.victims()) }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_kind_of_fault_occurs() {
        let mut source = Faults::new(1, Kind::value_variants().to_vec());
        let first: BTreeSet<Kind> = (0..16).map(|_| source.next().kind).collect();
        assert_eq!(first.len(), 16, "{first:?}");
        let all: BTreeSet<Fault> = (0..400).map(|_| source.next()).collect();
        assert_eq!(all.len(), 33, "{all:?}");
    }
}
