//! The background task that detects a rollback of this server's disk, by asking the others for its confirmations.
//!
//! The task also stores the [`Confirmations`](crate::confirmations::Confirmations) of the other servers at intervals.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use openraft::raft::VoteRequest;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::codec::failed;
use crate::handle::state;
use crate::participant::Participant;
use crate::types::{Confirmed, Members, Membership, Vote};
use crate::{HAD, RETRY_INTERVAL};

/// How long to wait for each other server, even one that is not needed for a majority: it may know of more than the others.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval for storing new confirmations.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The answers of other servers to the question for this server's confirmation.
#[derive(Default)]
struct Answers {
    by: BTreeSet<u64>,
    /// The newest confirmation of this server that any of them knows.
    had: Confirmed,
    /// The newest agreed membership.
    members: Membership,
}

impl Participant {
    /// Learns this server's own confirmation from the `servers`, after which it takes part in the group.
    pub(crate) async fn recall(&self, servers: impl Fn() -> Members) -> io::Result<()> {
        let id = state(&self.raft).id;
        let store = self.network.store.map_or("registry", |(name, _)| name);
        let has = self.log().newest().await?;
        let mut heard = Answers { had: self.log().had().await?, ..Answers::default() };
        let known = has.max(heard.had.last);
        // A store that is ahead of the log shows that the log has lost entries.
        heard.had.last = heard.had.last.max(self.stored());
        let mut has_forgotten = false;
        let mut limit = ANSWER_TIMEOUT;
        loop {
            let servers = servers();
            self.ask_all(&servers, &mut heard, limit).await;
            if heard.had.last > known && !std::mem::replace(&mut has_forgotten, true) {
                warn!(
                    store,
                    newest = has.map(|log_id| log_id.index),
                    confirmed = heard.had.last.map(|log_id| log_id.index),
                    "this server is missing changes that it previously acknowledged, possibly \
                     because its disk was restored from a backup; it cannot become leader until it \
                     contacts a majority of the other servers and catches up"
                );
            }
            if is_enough(id, &servers, &heard.by, has_forgotten) {
                break;
            }
            sleep(RETRY_INTERVAL).await;
            // Distant servers need longer for a connection.
            limit = 3 * ANSWER_TIMEOUT;
        }
        if let Some(leader) = heard.had.leader.filter(|leader| *leader > state(&self.raft).vote.leader_id) {
            // Repeats the vote that the disk has lost.
            let again = VoteRequest::new(Vote::new(leader.term, leader.node_id), has.max(heard.had.last));
            let again = VoteRequest { leadership_transfer_from: Some(state(&self.raft).vote), ..again };
            self.raft.vote(again).await.map_err(failed)?;
        }
        if has_forgotten {
            self.log().set_note(HAD, &heard.had).await?;
        }
        self.log().confirmations.begin(heard.had);
        Ok(())
    }

    /// Keeps storing the confirmations of the others. To be called after [`recall`](Self::recall).
    pub(crate) async fn store_confirmations(&self) -> Infallible {
        let confirmations = &self.log().confirmations;
        let mut lacks = self.log().newest().await.is_ok_and(|has| !confirmations.is_met_by(has));
        loop {
            sleep(POLL_INTERVAL).await;
            if let Err(error) = self.log().store_confirmed().await {
                warn!(%error, "failed to store acknowledgments from other servers; retrying");
            }
            if lacks && confirmations.is_met_by(state(&self.raft).last_applied) {
                lacks = false;
                info!(
                    store = self.network.store.map(|(name, _)| name),
                    "recovered all previously acknowledged changes"
                );
            }
        }
    }

    /// The newest committed membership that any other server reports.
    pub(crate) async fn newest_membership_of_others(&self) -> Membership {
        let mut heard = Answers::default();
        self.ask_all(state(&self.raft).membership_config.membership(), &mut heard, ANSWER_TIMEOUT).await;
        heard.members
    }

    /// Asks the servers that have not answered yet.
    async fn ask_all(&self, servers: &Members, heard: &mut Answers, limit: Duration) {
        let own = state(&self.raft).id;
        let mut asked = FuturesUnordered::new();
        for (id, address) in servers.nodes().filter(|(id, _)| **id != own && !heard.by.contains(id)) {
            asked.push(async move { (*id, timeout(limit, self.network.recall(*id, address, own)).await) });
        }
        while let Some((id, answer)) = asked.next().await {
            if let Ok(Ok((confirmed, members))) = answer {
                heard.by.insert(id);
                heard.had.raise(&confirmed);
                if members.log_id() > heard.members.log_id() {
                    heard.members = members;
                }
            }
        }
    }
}

/// Whether a majority of the voters has answered. A server counts itself, unless it knows that it has forgotten something.
fn is_enough(own: u64, servers: &Members, heard: &BTreeSet<u64>, has_forgotten: bool) -> bool {
    let voters: Vec<u64> = servers.voter_ids().filter(|id| *id != own || !has_forgotten).collect();
    let answers = voters.iter().filter(|id| **id == own || heard.contains(id)).count();
    voters.is_empty() || 2 * answers > voters.len() || servers.get_node(&own).is_some_and(|own| own.is_edge)
}
