//! Records the votes and entries that servers have confirmed to each other, so that a server detects a rollback of its disk.
//!
//! Raft relies on each server keeping the votes that it has given and the entries that it has stored. A disk that comes from a backup, or
//! from an earlier snapshot of its machine, has lost some of them. So each server records the confirmations of the others, and at its start
//! asks them for its own. Until it has the answer, it accepts no entry and gives no vote.
//!
//! A server that lacks entries keeps its identity: it votes as if it had them, so only for servers that do, and can't be elected until the
//! leader has sent them. So it never helps to lose an entry that it had confirmed, and two of three servers continue even if one of them
//! was rolled back.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::errors::NetworkError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest, VoteResponse};
use openraft::type_config::alias::{LeaderIdOf, VoteOf};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use crate::log::failed;
use crate::rpc::Response;
use crate::types::{LogId, Membership, Metrics, Raft, Types, state};
use crate::{Consensus, Ended, RETRY_INTERVAL};

/// How long to wait for each other server, even one that is not needed for a majority: it may know of more than the others.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a request waits for this server to learn its own confirmations. The leader repeats the request.
const READY_TIMEOUT: Duration = Duration::from_secs(2);
/// The interval for storing new confirmations and for checking whether any server leads.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The newest vote and the newest entry that a server has confirmed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Confirmed {
    /// The leader that the server has voted for, or followed.
    pub(crate) leader: Option<LeaderIdOf<Types>>,
    /// The newest entry that was on the server's disk.
    pub(crate) last: Option<LogId>,
}

impl Confirmed {
    /// The state that an append request shows of the leader's disk. A follower that accepts the request confirms the same.
    pub(crate) fn by(rpc: &AppendEntriesRequest<Types>) -> Self {
        let last = rpc.entries.last().map(|entry| entry.log_id).or(rpc.prev_log_id);
        Self { leader: Some(rpc.vote.leader_id), last }
    }

    /// Raises both fields to those of `to`. False if nothing changed.
    fn raise(&mut self, to: &Self) -> bool {
        let before = self.clone();
        self.leader = self.leader.max(to.leader);
        self.last = self.last.max(to.last);
        *self != before
    }
}

/// The confirmations of all servers. Clones share their state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Confirmations {
    others: Arc<Mutex<Others>>,
    /// This server's own confirmation before its start; `None` until it is known.
    own: Arc<watch::Sender<Option<Confirmed>>>,
}

#[derive(Debug, Default)]
struct Others {
    confirmed: BTreeMap<u64, Confirmed>,
    has_changed: bool,
}

impl Confirmations {
    /// Loads the stored confirmations. The log's newest entry counts as a confirmation of the leader that wrote it.
    pub(crate) fn load(&self, confirmed: BTreeMap<u64, Confirmed>, newest: Option<LogId>) {
        *self.others.lock() = Others { confirmed, has_changed: false };
        if let Some(last) = newest {
            self.note(last.leader_id.node_id, &Confirmed { leader: Some(last.leader_id), last: newest });
        }
    }

    /// The confirmations to store, if they have changed since the last call.
    pub(crate) fn take_unstored(&self) -> Option<BTreeMap<u64, Confirmed>> {
        let mut others = self.others.lock();
        std::mem::take(&mut others.has_changed).then(|| others.confirmed.clone())
    }

    /// The newest confirmation of a server to this one.
    fn of(&self, server: u64) -> Confirmed {
        self.others.lock().confirmed.get(&server).cloned().unwrap_or_default()
    }

    /// Marks the confirmations as changed again, because storing them has failed.
    pub(crate) fn keep_unstored(&self) {
        self.others.lock().has_changed = true;
    }

    /// Answers a server that asks for its own confirmation, and adds the membership if that is applied.
    pub(crate) fn tell(&self, server: u64, now: &Metrics) -> Response {
        let members = &now.membership_config;
        let is_agreed = now.last_applied >= *members.log_id();
        let members = if is_agreed { Membership::clone(members) } else { Membership::default() };
        Response::Confirmed(self.of(server), members)
    }

    pub(crate) fn note(&self, server: u64, confirmed: &Confirmed) {
        let mut others = self.others.lock();
        let is_new = others.confirmed.entry(server).or_default().raise(confirmed);
        others.has_changed |= is_new;
    }

    /// Records the state of the leader's disk. It needs storing only when the leader changes: until then the log's newest entry implies it.
    pub(crate) fn note_leader(&self, rpc: &AppendEntriesRequest<Types>) {
        let mut others = self.others.lock();
        let known = others.confirmed.entry(rpc.vote.leader_id.node_id).or_default();
        let is_new = known.leader < Some(rpc.vote.leader_id);
        known.raise(&Confirmed::by(rpc));
        others.has_changed |= is_new;
    }

    /// Records a follower's answer to an append request. `asked` is the confirmation that a full success means.
    pub(crate) fn note_answer(&self, server: u64, asked: &Confirmed, answer: &AppendEntriesResponse<Types>) {
        let last = match answer {
            AppendEntriesResponse::Success => asked.last,
            AppendEntriesResponse::PartialSuccess(last) => *last,
            AppendEntriesResponse::Conflict => None,
            AppendEntriesResponse::HigherVote(_) => return,
        };
        self.note(server, &Confirmed { last, ..asked.clone() });
    }

    /// Sets this server's own confirmation, after which it may vote and accept entries.
    fn begin(&self, own: Confirmed) {
        self.own.send_replace(Some(own));
    }

    /// Waits until this server knows its own confirmation.
    pub(crate) async fn ready(&self) -> io::Result<()> {
        let mut own = self.own.subscribe();
        let known = timeout(READY_TIMEOUT, own.wait_for(Option::is_some)).await;
        known
            .map(drop)
            .map_err(|_| failed("it does not know yet what it had confirmed before it was started"))
    }

    /// Whether a log that ends at `last` has all entries that this server had confirmed.
    pub(crate) fn is_met_by(&self, last: Option<LogId>) -> bool {
        self.own.borrow().as_ref().is_some_and(|own| last >= own.last)
    }

    /// Whether this server may ask for votes.
    pub(crate) async fn may_campaign(&self, rpc: &VoteRequest<Types>) -> Result<(), NetworkError<Types>> {
        self.ready().await.map_err(|error| NetworkError::new(&error))?;
        let lacks = || NetworkError::new(&failed("this server lacks changes that it had confirmed"));
        if self.is_met_by(rpc.last_log_id) { Ok(()) } else { Err(lacks()) }
    }

    /// Refuses the vote to a candidate that lacks entries which this server had confirmed.
    pub(crate) fn refuse(&self, raft: &Raft, own: Option<LogId>) -> VoteResponse<Types> {
        let had = self.own.borrow().as_ref().and_then(|own| own.last);
        VoteResponse::new(state(raft).vote, own.max(had), false)
    }
}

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
    use openraft::type_config::alias::VoteOf;

    use super::*;
    use crate::types::Address;

    fn log_id(term: u64, index: u64) -> LogId {
        LogId::new(LeaderIdOf::<Types> { term, node_id: 1 }, index)
    }

    /// The confirmation that the leader asks of server 2, whose log ends with this entry.
    fn sent(last: LogId) -> Confirmed {
        let rpc = AppendEntriesRequest {
            vote: VoteOf::<Types>::new_committed(3, 1),
            prev_log_id: Some(last),
            entries: Vec::new(),
            leader_commit: None,
        };
        Confirmed::by(&rpc)
    }

    #[test]
    fn only_accepted_entries_count_as_confirmed() {
        let confirmations = Confirmations::default();
        confirmations.note_answer(2, &sent(log_id(3, 9)), &AppendEntriesResponse::Success);
        assert_eq!(confirmations.of(2), sent(log_id(3, 9)));
        assert!(confirmations.take_unstored().is_some());
        // Server 2 answers the same once more, has less, or follows another server.
        confirmations.note_answer(2, &sent(log_id(3, 9)), &AppendEntriesResponse::Success);
        confirmations.note_answer(2, &sent(log_id(3, 12)), &AppendEntriesResponse::Conflict);
        let higher = AppendEntriesResponse::HigherVote(VoteOf::<Types>::new(4, 1));
        confirmations.note_answer(2, &sent(log_id(3, 12)), &higher);
        assert_eq!((confirmations.of(2), confirmations.take_unstored()), (sent(log_id(3, 9)), None));
        confirmations.note_answer(
            2,
            &sent(log_id(3, 12)),
            &AppendEntriesResponse::PartialSuccess(Some(log_id(3, 10))),
        );
        assert_eq!(confirmations.of(2).last, Some(log_id(3, 10)));
    }

    #[test]
    fn joining_server_is_not_mistaken_for_a_removed_one() {
        let members = |servers: &[u64], index| {
            let address = |id: &u64| {
                (*id, Address { name: id.to_string(), raft: format!("10.0.0.{id}:8081"), is_edge: false })
            };
            let nodes: BTreeMap<u64, Address> = servers.iter().map(address).collect();
            let voters = nodes.keys().copied().collect();
            let members = openraft::Membership::new(vec![voters], nodes).expect("members");
            Membership::new(Some(log_id(1, index)), members)
        };
        let (two, three) = (&[1, 2][..], &[1, 2, 3][..]);
        assert!(!was_removed(3, &members(three, 8), &members(two, 7)), "the others' answer is older");
        assert!(was_removed(3, &members(three, 8), &members(two, 9)));
        assert!(!was_removed(3, &members(two, 7), &members(three, 8)));
    }

    #[test]
    fn votes_go_only_to_candidates_with_all_confirmed_entries() {
        let confirmations = Confirmations::default();
        assert!(!confirmations.is_met_by(Some(log_id(9, 9))), "it does not know yet what it had confirmed");
        confirmations.begin(sent(log_id(3, 9)));
        assert!(!confirmations.is_met_by(None) && !confirmations.is_met_by(Some(log_id(3, 8))));
        assert!(confirmations.is_met_by(Some(log_id(3, 9))) && confirmations.is_met_by(Some(log_id(4, 2))));
    }
}
