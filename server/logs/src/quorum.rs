//! Which servers are enough to choose a batch, and to learn all batches that were chosen. Pure.
//!
//! The *holders* are the servers that the registry names: a majority of them has every chosen batch. While they differ from the voting
//! servers, a batch needs a majority of both, and then the leader records the voters as the new holders.

use std::collections::BTreeSet;

/// Servers, by their ids in the consensus.
pub type ServerSet = BTreeSet<u64>;

/// The servers of the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Membership {
    /// This server.
    pub own: u64,
    /// The servers that vote.
    pub voters: ServerSet,
    /// All servers, edge servers and learners included.
    pub all: ServerSet,
}

impl Membership {
    /// The holders that still belong to the service. If none does, as after a restoration, the voters take their place.
    fn remaining(&self, holders: &ServerSet) -> ServerSet {
        if holders.is_disjoint(&self.all) { self.voters.clone() } else { holders & &self.all }
    }

    /// Whether these servers include every remaining holder.
    pub(crate) fn has_all(&self, holders: &ServerSet, servers: &ServerSet) -> bool {
        self.remaining(holders).is_subset(servers)
    }

    /// Whether these servers are a majority of the holders. Holders that an operator has removed are not waited for.
    pub(crate) fn has_majority(&self, holders: &ServerSet, servers: &ServerSet) -> bool {
        let holders = if holders.is_disjoint(&self.all) { &self.voters } else { holders };
        2 * holders.intersection(servers).count() > holders.len() || self.has_all(holders, servers)
    }

    /// Whether a batch that these servers have stored is chosen.
    pub(crate) fn is_chosen(&self, holders: &ServerSet, servers: &ServerSet) -> bool {
        self.has_majority(holders, servers) && self.has_majority(&self.voters, servers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_needs_a_majority_of_holders_and_of_voters() {
        let set = |ids: &str| ids.bytes().map(u64::from).collect::<ServerSet>();
        for (holders, voters, stored, expect) in [
            ("abc", "abc", "a", false),
            ("abc", "abc", "ab", true),
            ("abc", "abc", "ae", false),
            ("a", "abc", "a", false),
            ("a", "abc", "bc", false),
            ("a", "abc", "ac", true),
            ("abc", "abd", "ad", false),
            ("abc", "abd", "ab", true),
            ("abc", "a", "a", true),
            ("xyz", "abc", "bc", true),
            ("", "abc", "a", false),
        ] {
            let all = &set(voters) | &set("e");
            let members = Membership { own: u64::from(b'a'), voters: set(voters), all };
            assert_eq!(members.is_chosen(&set(holders), &set(stored)), expect, "{holders} {voters} {stored}");
        }
    }
}
