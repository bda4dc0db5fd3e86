//! What servers have confirmed to each other, so that one whose disk was set back finds out.
//!
//! A majority relies on what each server has confirmed: votes that it has given, and changes that are on its disk. A disk that comes from a
//! backup, or from an earlier snapshot of its machine, has forgotten some of that. So each server remembers what the others have confirmed to
//! it, and asks them for what it had confirmed itself when it starts. Before it knows that, it takes no change and gives no vote.
//!
//! If it lacks changes, it stays the same server: it votes as if it had them, so only for servers that do, and can't be elected itself until
//! the leading server has sent them. So it never helps to lose what it had confirmed, and two of three go on also if one of them is such a
//! server.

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

use super::log::failed;
use super::rpc::Response;
use super::types::{LogId, Membership, Metrics, Raft, Types, state};
use super::{RETRY_INTERVAL, RaftServer};
use crate::server::RunError;

/// Also for a server that is not needed for a majority, because it may know of more than the others.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// For this server to hear what it had confirmed. The leading server asks again.
const WAIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Between two looks whether there is something to store, and whether anybody leads.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The newest that a server has confirmed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Confirmed {
    /// The server that it has voted for, or followed.
    pub(super) leader: Option<LeaderIdOf<Types>>,
    /// The change that was on its disk.
    pub(super) last: Option<LogId>,
}

impl Confirmed {
    /// What a leading server says of its own disk, and who takes its changes says too.
    pub(super) fn by(rpc: &AppendEntriesRequest<Types>) -> Self {
        let last = rpc.entries.last().map(|entry| entry.log_id).or(rpc.prev_log_id);
        Self { leader: Some(rpc.vote.leader_id), last }
    }

    /// False if it was as new before.
    fn raise(&mut self, to: &Self) -> bool {
        let before = self.clone();
        self.leader = self.leader.max(to.leader);
        self.last = self.last.max(to.last);
        *self != before
    }
}

/// What each server has confirmed. Clones share their state.
#[derive(Debug, Clone, Default)]
pub(super) struct Memory {
    others: Arc<Mutex<Others>>,
    /// What this server had confirmed; `None` before it knows.
    own: Arc<watch::Sender<Option<Confirmed>>>,
}

#[derive(Debug, Default)]
struct Others {
    confirmed: BTreeMap<u64, Confirmed>,
    has_changed: bool,
}

impl Memory {
    /// What was stored, and the newest entry of the log.
    pub(super) fn load(&self, confirmed: BTreeMap<u64, Confirmed>, newest: Option<LogId>) {
        *self.others.lock() = Others { confirmed, has_changed: false };
        if let Some(last) = newest {
            self.note(last.leader_id.node_id, &Confirmed { leader: Some(last.leader_id), last: newest });
        }
    }

    /// What is to be stored, if there is anything new.
    pub(super) fn take_unstored(&self) -> Option<BTreeMap<u64, Confirmed>> {
        let mut others = self.others.lock();
        std::mem::take(&mut others.has_changed).then(|| others.confirmed.clone())
    }

    /// What a server has confirmed to this one.
    fn of(&self, server: u64) -> Confirmed {
        self.others.lock().confirmed.get(&server).cloned().unwrap_or_default()
    }

    /// What [`Self::take_unstored`] gave could not be stored.
    pub(super) fn keep_unstored(&self) {
        self.others.lock().has_changed = true;
    }

    /// What this server can tell another one about that.
    pub(super) fn tell(&self, server: u64, now: &Metrics) -> Response {
        let members = &now.membership_config;
        let is_agreed = now.last_applied >= *members.log_id();
        let members = if is_agreed { Membership::clone(members) } else { Membership::default() };
        Response::Confirmed(self.of(server), members)
    }

    pub(super) fn note(&self, server: u64, confirmed: &Confirmed) {
        let mut others = self.others.lock();
        let is_new = others.confirmed.entry(server).or_default().raise(confirmed);
        others.has_changed |= is_new;
    }

    /// What a leading server tells of its own disk. It is stored when another one leads: until then the newest entry of the log says it.
    pub(super) fn note_leader(&self, rpc: &AppendEntriesRequest<Types>) {
        let mut others = self.others.lock();
        let known = others.confirmed.entry(rpc.vote.leader_id.node_id).or_default();
        let is_new = known.leader < Some(rpc.vote.leader_id);
        known.raise(&Confirmed::by(rpc));
        others.has_changed |= is_new;
    }

    /// An answer to this server's changes, which would have confirmed all this.
    pub(super) fn note_answer(&self, server: u64, asked: &Confirmed, answer: &AppendEntriesResponse<Types>) {
        let last = match answer {
            AppendEntriesResponse::Success => asked.last,
            AppendEntriesResponse::PartialSuccess(last) => *last,
            AppendEntriesResponse::Conflict => None,
            AppendEntriesResponse::HigherVote(_) => return,
        };
        self.note(server, &Confirmed { last, ..asked.clone() });
    }

    /// This server had confirmed all this, and nothing newer.
    fn begin(&self, own: Confirmed) {
        self.own.send_replace(Some(own));
    }

    /// Waits until this server knows what it had confirmed.
    pub(super) async fn ready(&self) -> io::Result<()> {
        let mut own = self.own.subscribe();
        let known = timeout(WAIT_TIMEOUT, own.wait_for(Option::is_some)).await;
        known
            .map(drop)
            .map_err(|_| failed("it does not know yet what it had confirmed before it was started"))
    }

    /// Whether whoever has no newer change than this has all that this server had confirmed.
    pub(super) fn is_met_by(&self, last: Option<LogId>) -> bool {
        self.own.borrow().as_ref().is_some_and(|own| last >= own.last)
    }

    /// Whether this server may ask for votes.
    pub(super) async fn may_stand(&self, rpc: &VoteRequest<Types>) -> Result<(), NetworkError<Types>> {
        self.ready().await.map_err(|error| NetworkError::new(&error))?;
        let lacks = || NetworkError::new(&failed("this server lacks changes that it had confirmed"));
        if self.is_met_by(rpc.last_log_id) { Ok(()) } else { Err(lacks()) }
    }

    /// The answer to a server that lacks changes which this one had confirmed.
    pub(super) fn refuse(&self, raft: &Raft, own: Option<LogId>) -> VoteResponse<Types> {
        let had = self.own.borrow().as_ref().and_then(|own| own.last);
        VoteResponse::new(state(raft).vote, own.max(had), false)
    }
}

/// What this server has heard from others.
struct Heard {
    by: BTreeSet<u64>,
    /// What this server had confirmed itself.
    had: Confirmed,
    /// The newest that all have agreed upon.
    members: Membership,
}

impl RaftServer {
    /// Finds out what this server had confirmed, and keeps what others confirm. Ends if this server does not belong to them any more.
    pub(super) async fn remember(&self) -> RunError {
        match self.remember_as_member().await {
            Ok(()) => RunError::Removed,
            Err(error) => {
                error!(%error, "this server can't find out what it had confirmed to the others");
                RunError::TaskEnded("part in the consensus")
            }
        }
    }

    async fn remember_as_member(&self) -> io::Result<()> {
        // Answered by the consensus itself: after this its state is the one of the disk.
        self.raft.is_initialized().await.map_err(failed)?;
        let mut heard = self.heard_nothing();
        heard.had = self.machine.log.note(super::HAD).await?.unwrap_or_default();
        while !self.ask_all(&mut heard).await {
            sleep(RETRY_INTERVAL).await;
        }
        if self.is_removed(&heard) {
            return Ok(());
        }
        let mut lacks = self.recall(heard.had).await?;
        let mut signs = self.heard.load(Ordering::Relaxed);
        loop {
            sleep(LOOK_INTERVAL).await;
            if let Err(error) = self.machine.log.store_confirmed().await {
                warn!(%error, "what other servers have confirmed can't be stored; trying again");
            }
            let now = state(&self.raft);
            if lacks.take_if(|last| now.last_applied >= Some(*last)).is_some() {
                info!("this server has all changes again that it had confirmed");
            }
            let before = std::mem::replace(&mut signs, self.heard.load(Ordering::Relaxed));
            if signs == before && !self.network.followers.has_leader_lease(&now) {
                let mut heard = self.heard_nothing();
                self.ask_all(&mut heard).await;
                if self.is_removed(&heard) {
                    return Ok(());
                }
            }
        }
    }

    /// Takes part in the consensus from now on. Gives the newest change that this server lacks of those that it had confirmed.
    async fn recall(&self, had: Confirmed) -> io::Result<Option<LogId>> {
        let log = &self.machine.log;
        let has = log.newest().await?;
        if let Some(leader) = had.leader.filter(|leader| *leader > state(&self.raft).vote.leader_id) {
            // Gives the vote again that it has forgotten.
            let again =
                VoteRequest::new(VoteOf::<Types>::new(leader.term, leader.node_id), has.max(had.last));
            self.raft.vote(again).await.map_err(failed)?;
        }
        let lacks = had.last.filter(|last| Some(*last) > has);
        if let Some(last) = lacks {
            log.set_note(super::HAD, &had).await?;
            warn!(
                newest = has.map(|log_id| log_id.index),
                confirmed = last.index,
                "this server's disk is older than what it had confirmed to the others, for example because it comes from a backup: it gets \
                 the changes that it lacks, and can't lead before"
            );
        }
        self.network.memory.begin(had);
        Ok(lacks)
    }

    fn heard_nothing(&self) -> Heard {
        let members = Membership::clone(&state(&self.raft).membership_config);
        Heard { by: BTreeSet::from([self.id]), had: Confirmed::default(), members }
    }

    /// Asks those that have not answered yet. True if no more answers are needed.
    async fn ask_all(&self, heard: &mut Heard) -> bool {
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

    fn is_removed(&self, heard: &Heard) -> bool {
        was_removed(self.id, &state(&self.raft).membership_config, &heard.members)
    }
}

/// Whether the others have removed a server that still counts itself among them. One that is just being taken in may know of that before the
/// servers that it has asked.
fn was_removed(server: u64, own: &Membership, heard: &Membership) -> bool {
    let is_newer = heard.log_id() > own.log_id();
    is_newer && own.get_node(&server).is_some() && heard.get_node(&server).is_none()
}

/// Also of nobody: a new server has confirmed nothing.
fn is_majority(now: &Metrics, heard: &BTreeSet<u64>) -> bool {
    let voters: BTreeSet<u64> = now.membership_config.voter_ids().collect();
    voters.is_empty() || 2 * voters.intersection(heard).count() > voters.len()
}

#[cfg(test)]
mod tests {
    use openraft::type_config::alias::VoteOf;

    use super::super::types::Address;
    use super::*;

    fn log_id(term: u64, index: u64) -> LogId {
        LogId::new(LeaderIdOf::<Types> { term, node_id: 1 }, index)
    }

    /// What the leading server sends to server 2, which has this change and none after it.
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
    fn only_what_was_confirmed_counts() {
        let memory = Memory::default();
        memory.note_answer(2, &sent(log_id(3, 9)), &AppendEntriesResponse::Success);
        assert_eq!(memory.of(2), sent(log_id(3, 9)));
        assert!(memory.take_unstored().is_some());
        // Server 2 answers the same once more, has less, or follows another server.
        memory.note_answer(2, &sent(log_id(3, 9)), &AppendEntriesResponse::Success);
        memory.note_answer(2, &sent(log_id(3, 12)), &AppendEntriesResponse::Conflict);
        let higher = AppendEntriesResponse::HigherVote(VoteOf::<Types>::new(4, 1));
        memory.note_answer(2, &sent(log_id(3, 12)), &higher);
        assert_eq!((memory.of(2), memory.take_unstored()), (sent(log_id(3, 9)), None));
        memory.note_answer(
            2,
            &sent(log_id(3, 12)),
            &AppendEntriesResponse::PartialSuccess(Some(log_id(3, 10))),
        );
        assert_eq!(memory.of(2).last, Some(log_id(3, 10)));
    }

    #[test]
    fn a_server_that_is_being_taken_in_was_not_removed() {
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
    fn votes_go_to_who_has_what_was_confirmed() {
        let memory = Memory::default();
        assert!(!memory.is_met_by(Some(log_id(9, 9))), "it does not know yet what it had confirmed");
        memory.begin(sent(log_id(3, 9)));
        assert!(!memory.is_met_by(None) && !memory.is_met_by(Some(log_id(3, 8))));
        assert!(memory.is_met_by(Some(log_id(3, 9))) && memory.is_met_by(Some(log_id(4, 2))));
    }
}
