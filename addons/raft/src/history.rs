//! Detects that a leader lacks entries which this server has applied. Pure.
//!
//! Raft rules that out only while disks keep their data. If a disk is rolled back while the only other holder of an entry is away, the
//! others go on without the entry. So a server compares histories with each new leader before it accepts anything from it.

use serde::{Deserialize, Serialize};

use crate::types::LogId;

/// A summary of one server's log, for the comparison at one entry.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct History {
    /// The pairs of consecutive entries whose leaders differ. They outlive the entries.
    pub(crate) boundaries: Vec<(LogId, LogId)>,
    pub(crate) last: Option<LogId>,
    pub(crate) applied: Option<LogId>,
    /// The random number of the compared entry, if the log still has it. A leader that was rolled back may use an id twice.
    pub(crate) proposal: Option<u64>,
    /// A majority follows this server.
    pub(crate) has_lease: bool,
}

impl History {
    /// Whether the log up to `until` passes over an entry.
    fn skips(&self, entry: Option<LogId>, until: Option<LogId>) -> bool {
        let skips = |(before, after): &(LogId, LogId)| {
            Some(*before) < entry && entry < Some(*after) && Some(*after) <= until
        };
        self.boundaries.iter().any(skips)
    }

    /// Whether this server has to give up its state, of which `entry` is part. `is_newest`: it knows of no later leader.
    pub(crate) fn diverges(&self, entry: LogId, leader: &Self, is_newest: bool) -> bool {
        let entry = Some(entry);
        if is_newest {
            let differs = self.proposal.zip(leader.proposal).is_some_and(|(own, other)| own != other);
            return differs || leader.last < entry || leader.skips(entry, leader.last);
        }
        // An earlier leader may lack entries and have uncommitted ones, so only applied entries count.
        leader.has_lease && (leader.skips(entry, leader.applied) || self.skips(leader.applied, entry))
    }
}

#[cfg(test)]
mod tests {
    use openraft::testing::log_id;

    use super::*;
    use crate::types::Types;

    /// A log from the terms of its entries, of which so many are applied.
    fn history(terms: &[u64], applied: usize) -> History {
        let ids: Vec<_> = (0..).zip(terms).map(|(index, term)| log_id::<Types>(*term, 1, index)).collect();
        let changes = ids.windows(2).filter(|pair| pair[0].leader_id != pair[1].leader_id);
        History {
            boundaries: changes.map(|pair| (pair[0], pair[1])).collect(),
            last: ids.last().copied(),
            applied: Some(ids[applied - 1]),
            proposal: None,
            has_lease: true,
        }
    }

    #[test]
    fn only_applied_entries_that_the_leader_lacks_are_a_divergence() {
        let reused = |proposal| History { proposal: Some(proposal), ..history(&[1, 1], 2) };
        for (case, own, leader, is_newest, expected) in [
            ("behind", history(&[1, 1], 2), history(&[1, 1, 1, 2], 4), true, false),
            ("uncommitted tail", history(&[1, 1, 1], 2), history(&[1, 1, 2], 3), true, false),
            ("lost tail", history(&[1, 1, 1], 3), history(&[1, 1, 2, 2], 2), true, true),
            ("lost term", history(&[1, 2], 2), history(&[1, 3, 4], 3), true, true),
            ("leader without its first entry", history(&[1, 1], 2), history(&[1], 1), true, true),
            ("reused id", reused(7), reused(8), true, true),
            ("deposed leader", history(&[1, 1, 3], 2), history(&[1, 2], 1), false, false),
            ("majority in an earlier term", history(&[1, 5], 2), history(&[1, 2], 2), false, true),
        ] {
            assert_eq!(own.diverges(own.applied.unwrap(), &leader, is_newest), expected, "{case}");
        }
    }
}
