//! Records the votes and entries that servers have confirmed to each other, so that a server detects a rollback of its disk.
//!
//! Raft relies on each server keeping the votes that it has given and the entries that it has stored. A disk that comes from a backup, or
//! from an earlier snapshot of its machine, has lost some of them. So each server records the confirmations of the others, and at its start
//! asks them for its own. Until it has the answer, it accepts no entry and gives no vote.
//!
//! A server that lacks entries keeps its identity: it votes as if it had them, so only for servers that do, and can't be elected until the
//! leader has sent them. So it never helps to lose an entry that it had confirmed. It asks a majority of the *other* voters, since it
//! has forgotten its own part.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::NetworkError;
use openraft::raft::{AppendEntriesRequest, VoteRequest, VoteResponse};
use openraft::type_config::alias::VoteOf;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::codec::failed;
use crate::rpc::{Appended, Response};
use crate::types::{Confirmed, LogId, Membership, Metrics, Types};

/// How long a request waits for this server to learn its own confirmations. The leader repeats the request.
const READY_TIMEOUT: Duration = Duration::from_secs(2);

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
    pub(crate) fn note_answer(&self, server: u64, asked: &Confirmed, answer: &Appended) {
        let last = match answer {
            Appended::Success => asked.last,
            Appended::PartialSuccess(last) => *last,
            Appended::Conflict => None,
            Appended::HigherVote(_) => return,
        };
        self.note(server, &Confirmed { last, ..asked.clone() });
    }

    /// Sets this server's own confirmation, after which it may vote and accept entries.
    pub(crate) fn begin(&self, own: Confirmed) {
        self.own.send_replace(Some(own));
    }

    /// Waits until this server knows its own confirmation.
    pub(crate) async fn ready(&self) -> io::Result<Confirmed> {
        let mut own = self.own.subscribe();
        let known = timeout(READY_TIMEOUT, own.wait_for(Option::is_some))
            .await
            .ok()
            .and_then(|own| own.ok()?.clone());
        known.ok_or_else(|| {
            failed("the server has restarted and is still determining which changes it had acknowledged")
        })
    }

    /// Whether a log that ends at `last` has all entries that this server had confirmed.
    pub(crate) fn is_met_by(&self, last: Option<LogId>) -> bool {
        self.own.borrow().as_ref().is_some_and(|own| last >= own.last)
    }

    /// Whether this server may ask for votes.
    pub(crate) async fn may_campaign(&self, rpc: &VoteRequest<Types>) -> Result<(), NetworkError<Types>> {
        self.ready().await.map_err(|error| NetworkError::new(&error))?;
        let lacks =
            || NetworkError::new(&failed("this server is missing changes that it previously acknowledged"));
        if self.is_met_by(rpc.last_log_id) { Ok(()) } else { Err(lacks()) }
    }

    /// Refuses the vote to a candidate that lacks entries which this server had confirmed. `vote` is this server's current one.
    pub(crate) fn refuse(&self, vote: VoteOf<Types>, own: Option<LogId>) -> VoteResponse<Types> {
        let had = self.own.borrow().as_ref().and_then(|own| own.last);
        VoteResponse::new(vote, own.max(had), false)
    }
}

#[cfg(test)]
mod tests {
    use openraft::type_config::alias::LeaderIdOf;

    use super::*;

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
        confirmations.note_answer(2, &sent(log_id(3, 9)), &Appended::Success);
        assert_eq!(confirmations.of(2), sent(log_id(3, 9)));
        assert!(confirmations.take_unstored().is_some());
        // Server 2 answers the same once more, has less, or follows another server.
        confirmations.note_answer(2, &sent(log_id(3, 9)), &Appended::Success);
        confirmations.note_answer(2, &sent(log_id(3, 12)), &Appended::Conflict);
        let higher = Appended::HigherVote(VoteOf::<Types>::new(4, 1));
        confirmations.note_answer(2, &sent(log_id(3, 12)), &higher);
        assert_eq!((confirmations.of(2), confirmations.take_unstored()), (sent(log_id(3, 9)), None));
        confirmations.note_answer(2, &sent(log_id(3, 12)), &Appended::PartialSuccess(Some(log_id(3, 10))));
        assert_eq!(confirmations.of(2).last, Some(log_id(3, 10)));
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
