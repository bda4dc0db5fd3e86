//! The background task that detects a rollback of this server's disk, or its removal, by asking the others for its confirmations.
//!
//! The task also stores the [`Confirmations`](crate::confirmations::Confirmations) of the other servers at intervals.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::raft::VoteRequest;
use openraft::type_config::alias::VoteOf;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use crate::RETRY_INTERVAL;
use crate::codec::failed;
use crate::consensus::{Consensus, Ended};
use crate::handle::state;
use crate::types::{Confirmed, LogId, Membership, Metrics, Types};

/// How long to wait for each other server, even one that is not needed for a majority: it may know of more than the others.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval for storing new confirmations and for checking whether any server leads.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The answers of other servers to the question for this server's confirmation.
struct Answers {
    by: BTreeSet<u64>,
    /// The newest confirmation of this server that any of them knows.
    had: Confirmed,
    /// The newest agreed membership.
    members: Membership,
}

impl Consensus {
    /// Learns this server's own confirmation, then keeps storing those of the others. Returns if this server was removed, or fails.
    pub(crate) async fn track_confirmations(&self) -> Ended {
        match self.track_until_removed().await {
            Ok(()) => Ended::Removed,
            Err(error) => {
                error!(%error, "this server can't find out what it had confirmed to the others");
                Ended::Failed
            }
        }
    }

    async fn track_until_removed(&self) -> io::Result<()> {
        // openraft's core answers this, so afterwards the metrics show the state from the disk.
        self.raft.is_initialized().await.map_err(failed)?;
        let mut heard = self.no_answers();
        heard.had = self.machine.log.note(crate::HAD).await?.unwrap_or_default();
        while !self.ask_all(&mut heard).await {
            sleep(RETRY_INTERVAL).await;
        }
        if self.is_removed(&heard) {
            return Ok(());
        }
        let mut lacks = self.recall(heard.had).await?;
        let mut appends = self.appends_received.load(Ordering::Relaxed);
        loop {
            sleep(POLL_INTERVAL).await;
            if let Err(error) = self.machine.log.store_confirmed().await {
                warn!(%error, "what other servers have confirmed can't be stored; trying again");
            }
            let now = state(&self.raft);
            if lacks.take_if(|last| now.last_applied >= Some(*last)).is_some() {
                info!("this server has all changes again that it had confirmed");
            }
            let before = std::mem::replace(&mut appends, self.appends_received.load(Ordering::Relaxed));
            if appends == before && !self.network.followers.has_leader_lease(&now) {
                let mut heard = self.no_answers();
                self.ask_all(&mut heard).await;
                if self.is_removed(&heard) {
                    return Ok(());
                }
            }
        }
    }

    /// Lets this server take part in the consensus. Returns the newest entry that it had confirmed, if it lacks that entry.
    async fn recall(&self, had: Confirmed) -> io::Result<Option<LogId>> {
        let log = &self.machine.log;
        let has = log.newest().await?;
        if let Some(leader) = had.leader.filter(|leader| *leader > state(&self.raft).vote.leader_id) {
            // Repeats the vote that the disk has lost.
            let again =
                VoteRequest::new(VoteOf::<Types>::new(leader.term, leader.node_id), has.max(had.last));
            self.raft.vote(again).await.map_err(failed)?;
        }
        let lacks = had.last.filter(|last| Some(*last) > has);
        if let Some(last) = lacks {
            log.set_note(crate::HAD, &had).await?;
            warn!(
                newest = has.map(|log_id| log_id.index),
                confirmed = last.index,
                "this server's disk is older than what it had confirmed to the others, for example because it comes from a backup: it gets \
                 the changes that it lacks, and can't lead before"
            );
        }
        self.network.confirmations.begin(had);
        Ok(lacks)
    }

    fn no_answers(&self) -> Answers {
        let members = Membership::clone(&state(&self.raft).membership_config);
        Answers { by: BTreeSet::from([self.id]), had: Confirmed::default(), members }
    }

    /// Asks the servers that have not answered yet. True if no more answers are needed.
    async fn ask_all(&self, heard: &mut Answers) -> bool {
        let now = state(&self.raft);
        let others = now.membership_config.nodes().filter(|(id, _)| !heard.by.contains(id));
        let asks = others.map(async |(id, address)| {
            let answer = timeout(ANSWER_TIMEOUT, self.network.recall(*id, address, self.id)).await;
            (*id, answer.map_err(io::Error::from).flatten())
        });
        for (id, answer) in join_all(asks).await {
            if let Ok((confirmed, members)) = answer {
                heard.by.insert(id);
                heard.had.raise(&confirmed);
                if members.log_id() > heard.members.log_id() {
                    heard.members = members;
                }
            }
        }
        is_majority(&now, &heard.by) || self.address.is_edge
    }

    fn is_removed(&self, heard: &Answers) -> bool {
        was_removed(self.id, &state(&self.raft).membership_config, &heard.members)
    }
}

/// Whether the others have removed a server that still counts itself among them. A server that is just being added may know of that before
/// the servers that it has asked.
fn was_removed(server: u64, own: &Membership, heard: &Membership) -> bool {
    let is_newer = heard.log_id() > own.log_id();
    is_newer && own.get_node(&server).is_some() && heard.get_node(&server).is_none()
}

/// Whether a majority of the voters has answered. True if there are no voters: a new server has confirmed nothing.
fn is_majority(now: &Metrics, heard: &BTreeSet<u64>) -> bool {
    let voters: BTreeSet<u64> = now.membership_config.voter_ids().collect();
    voters.is_empty() || 2 * voters.intersection(heard).count() > voters.len()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use openraft::type_config::alias::LeaderIdOf;

    use super::*;
    use crate::types::Address;

    #[test]
    fn joining_server_is_not_mistaken_for_a_removed_one() {
        let members = |servers: &[u64], index| {
            let address = |id: &u64| {
                (*id, Address { name: id.to_string(), raft: format!("10.0.0.{id}:8081"), is_edge: false })
            };
            let nodes: BTreeMap<u64, Address> = servers.iter().map(address).collect();
            let voters = nodes.keys().copied().collect();
            let members = openraft::Membership::new(vec![voters], nodes).expect("members");
            Membership::new(Some(LogId::new(LeaderIdOf::<Types> { term: 1, node_id: 1 }, index)), members)
        };
        let (two, three) = (&[1, 2][..], &[1, 2, 3][..]);
        assert!(!was_removed(3, &members(three, 8), &members(two, 7)), "the others' answer is older");
        assert!(was_removed(3, &members(three, 8), &members(two, 9)));
        assert!(!was_removed(3, &members(two, 7), &members(three, 8)));
    }
}
