//! Chooses the server that campaigns in a store's group, or that founds the group. Pure.
//!
//! The choice of a candidate is only a hint: Raft's election decides. A group is founded if there is none that can elect a leader: in a new
//! service, after an upgrade, a restore or a recovery. That needs the answers of all voting servers, so that the newest copy is among them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::types::{Generation, LogId, Members, Position, Vote};

/// One server's state in a store's group.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Standing {
    /// The server's vote in the registry's group. It takes no order to found from an earlier leader.
    pub(crate) registry_vote: Vote,
    pub(crate) generation: Generation,
    /// The newest entry of its log, and the newest that it had confirmed before its start.
    pub(crate) last: Option<LogId>,
    pub(crate) had: Option<LogId>,
    pub(crate) members: Members,
    /// The position and the rank of its store.
    pub(crate) position: Option<Position>,
    pub(crate) rank: Vec<u64>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Campaign(u64),
    /// A server founds the generation with this number.
    Found {
        by: u64,
        number: u64,
    },
}

impl Standing {
    pub(crate) fn newest(&self) -> Option<Position> {
        self.last.map(|entry| Position { generation: self.generation, entry }).max(self.position)
    }
}

/// The next step for the registry's leader, whose vote is `leader`. `None` if more of the `servers` have to answer.
pub(crate) fn decide(leader: Vote, servers: &Members, answers: &BTreeMap<u64, Standing>) -> Option<Step> {
    let own = leader.leader_id.node_id;
    let generation = answers.values().map(|answer| answer.generation).max()?;
    let candidates = answers.iter().filter(|(id, answer)| {
        answer.generation == generation
            && answer.last >= answer.had
            && answer.members.voter_ids().any(|voter| voter == **id)
    });
    let mut needed: BTreeSet<u64> = servers.voter_ids().collect();
    if let Some((id, best)) = candidates.max_by_key(|(id, answer)| (answer.last, **id == own)) {
        let supports =
            |answer: &&Standing| answer.generation < generation || answer.last.max(answer.had) <= best.last;
        let elects = |voters: &BTreeSet<u64>| {
            2 * voters.iter().filter_map(|id| answers.get(id)).filter(supports).count() > voters.len()
        };
        if best.members.get_joint_config().iter().all(elects) {
            return Some(Step::Campaign(*id));
        }
        needed.extend(best.members.voter_ids().filter(|id| servers.get_node(id).is_some()));
    }
    if !needed.iter().all(|id| answers.get(id).is_some_and(|answer| answer.registry_vote == leader)) {
        return None;
    }
    let by = servers.voter_ids().max_by_key(|id| (answers[id].newest(), &answers[id].rank, *id == own))?;
    let newest = answers[&by].newest().map_or(generation, |newest| newest.generation.max(generation));
    Some(Step::Found { by, number: newest.number + 1 })
}

#[cfg(test)]
mod tests {
    use openraft::testing::log_id;

    use super::*;
    use crate::types::{Address, Types};

    fn members(count: u64) -> Members {
        (1..=count).map(|id| (id, Address::default())).collect::<BTreeMap<_, _>>().into()
    }

    /// A server with the copy of an earlier release.
    fn upgraded(rank: u64) -> Standing {
        Standing {
            registry_vote: Vote::new_committed(2, 1),
            generation: Generation::default(),
            last: None,
            had: None,
            members: Members::default(),
            position: None,
            rank: vec![rank],
        }
    }

    /// One of three voters.
    fn voter(last: u64, had: u64) -> Standing {
        Standing {
            generation: Generation { number: 1, ..Generation::default() },
            last: Some(log_id::<Types>(1, 1, last)),
            had: Some(log_id::<Types>(1, 1, had)),
            members: members(3),
            ..upgraded(0)
        }
    }

    #[test]
    fn a_majority_elects_and_only_all_voters_found() {
        let found = |by, number| Some(Step::Found { by, number });
        let of_former_leader = Standing { registry_vote: Vote::new_committed(1, 2), ..upgraded(0) };
        for (case, servers, answers, expected) in [
            ("equal logs", 3, vec![voter(5, 0), voter(5, 0)], Some(Step::Campaign(1))),
            ("the leader was away", 3, vec![voter(4, 0), voter(5, 0)], Some(Step::Campaign(2))),
            ("no majority", 3, vec![voter(5, 0)], None),
            ("the holder is away", 3, vec![voter(4, 0), voter(3, 5)], None),
            ("both holders were rolled back", 3, vec![voter(3, 5), voter(4, 0), voter(3, 5)], found(2, 2)),
            ("recovery", 1, vec![voter(5, 0)], found(1, 2)),
            ("mixed releases", 3, vec![upgraded(7), upgraded(7)], None),
            ("upgrade", 3, vec![upgraded(7), upgraded(6), upgraded(8)], found(3, 1)),
            ("a former leader may still order", 2, vec![upgraded(0), of_former_leader], None),
        ] {
            let answers = (1..).zip(answers).collect();
            assert_eq!(decide(Vote::new_committed(2, 1), &members(servers), &answers), expected, "{case}");
        }
    }
}
