//! One server's part in one Raft group, that of the registry or that of a store: its openraft instance, and its answers to the others.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use openraft::EntryPayload;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use tokio::sync::SetOnce;
use tracing::warn;

use crate::abandoned::{Abandoned, is_stranger};
use crate::codec::failed;
use crate::handle::{Raft, state, until_leader};
use crate::history::History;
use crate::log::Log;
use crate::loss::Loss;
use crate::machine::{Machine, Snapshot};
use crate::network::Network;
use crate::rpc::{Appended, Request, Response};
use crate::types::{Confirmed, LogId, Types, Vote};

pub(crate) struct Participant {
    pub(crate) raft: Raft,
    pub(crate) network: Network,
    machine: Machine,
    /// Only the registry's group has any.
    abandoned: Abandoned,
    /// Counts the append requests, heartbeats included, of all leaders.
    pub(crate) appends_received: AtomicU64,
    /// This server has applied all entries that were committed at this time.
    pub(crate) current_at: Mutex<Option<Instant>>,
    /// The next such time, and the entry that has to be applied for it.
    awaited: Mutex<Option<(Instant, LogId)>>,
    pub(crate) loss: SetOnce<Loss>,
    /// The last leader whose history was compared with this server's.
    compared: Mutex<Option<Vote>>,
}

impl Participant {
    pub(crate) async fn start(
        id: u64,
        config: openraft::Config,
        network: Network,
        machine: Machine,
    ) -> io::Result<Self> {
        let config = openraft::Config {
            cluster_name: "meetpoint".to_owned(),
            // A leader whose disk was rolled back would resume its term, and reuse log ids that the others have for other entries.
            enable_leader_restore: Some(false),
            // The leader resends entries that a follower has lost.
            allow_log_reversion: Some(true),
            ..config
        };
        let config = Arc::new(config.validate().map_err(failed)?);
        let raft = Raft::new(id, config, network.clone(), machine.log().clone(), machine.clone())
            .await
            .map_err(failed)?;
        network.attach(&raft);
        // openraft's core answers this, so afterwards the metrics show the state from the disk.
        raft.is_initialized().await.map_err(failed)?;
        Ok(Self {
            raft,
            network,
            abandoned: Abandoned::load(machine.log()).await?,
            machine,
            appends_received: AtomicU64::default(),
            current_at: Mutex::default(),
            awaited: Mutex::default(),
            loss: SetOnce::new(),
            compared: Mutex::default(),
        })
    }

    pub(crate) fn log(&self) -> &Log {
        self.machine.log()
    }

    /// Whether this server leads the group, and a majority answers it.
    pub(crate) fn has_lease(&self) -> bool {
        self.network.followers.has_leader_lease(&state(&self.raft))
    }

    /// Waits for openraft to end by itself, for example because its log can't be written.
    pub(crate) async fn failure(&self) -> io::Error {
        // Only that end ends this wait.
        let _ = until_leader(&self.raft, |_| false).await;
        state(&self.raft).running_state.err().map_or_else(|| failed("Raft has stopped"), failed)
    }

    pub(crate) async fn shutdown(&self) {
        if let Err(error) = self.raft.shutdown().await {
            warn!(%error, "Raft did not shut down cleanly");
        }
        if let Err(error) = self.log().flush().await {
            warn!(%error, "failed to flush the Raft log");
        }
    }

    /// The final response on a connection, if the request is from a server that a recovery has left
    /// behind.
    pub(crate) fn reject_abandoned(&self, request: &Request) -> Option<Response> {
        self.abandoned.reject(request, &self.raft.metrics().borrow_watched())
    }

    /// The request for a new leader's history, if that has to precede the answer to this request.
    pub(crate) fn ask_history(&self, request: &Request) -> Option<Response> {
        request.leader().filter(|vote| Some(*vote) != *self.compared.lock())?;
        state(&self.raft).last_applied.max(self.stored()).map(Response::ShowHistory)
    }

    /// A command that the store has. The store may be ahead of its checkpoint, from which openraft begins.
    pub(crate) fn stored(&self) -> Option<LogId> {
        if let Machine::Store(machine) = &self.machine { machine.own(machine.position()) } else { None }
    }

    async fn compare(&self, vote: Vote, entry: LogId, leader: &History) -> io::Result<Response> {
        self.log().confirmations.ready().await?;
        let is_newest = vote.leader_id >= state(&self.raft).vote.leader_id.max(entry.leader_id);
        if self.log().history(entry).await?.diverges(entry, leader, is_newest) {
            // Another connection may have found it too.
            let _ = self.loss.set(Loss::new(entry, leader.applied));
            return Err(failed("the server has applied changes that the leader does not have"));
        }
        *self.compared.lock() = Some(vote);
        Ok(Response::Done)
    }

    /// Answers the requests that all groups have.
    pub(crate) async fn answer(&self, request: Request) -> io::Result<Response> {
        let raft = &self.raft;
        let confirmations = &self.log().confirmations;
        match request {
            Request::Append(rpc) => self.append(*rpc).await,
            Request::Vote(ballot) | Request::PreVote(ballot)
                if !confirmations.is_met_by(ballot.last)
                    || is_stranger(ballot.vote.leader_id.node_id, &state(raft)) =>
            {
                let newest = self.log().newest().await?;
                Ok(Response::Voted(confirmations.refuse(state(raft).vote, newest)))
            }
            Request::Vote(ballot) => {
                raft.vote(ballot.request(state(raft).vote)).await.map(Response::Voted).map_err(failed)
            }
            Request::PreVote(ballot) => {
                raft.pre_vote(ballot.request(state(raft).vote)).await.map(Response::Voted).map_err(failed)
            }
            Request::Lead(rpc) => {
                raft.handle_transfer_leader(rpc).await.map(|_| Response::Done).map_err(failed)
            }
            Request::Confirmed(server) => Ok(confirmations.tell(server, &state(raft))),
            Request::History { vote, entry, history } => self.compare(vote, entry, &history).await,
            _ => Err(failed("request is not supported by this replication group")),
        }
    }

    async fn append(&self, rpc: AppendEntriesRequest<Types>) -> io::Result<Response> {
        self.appends_received.fetch_add(1, Ordering::Relaxed);
        for entry in &rpc.entries {
            if let Machine::Store(machine) = &self.machine
                && let EntryPayload::Normal(change) = &entry.payload
            {
                machine.store.admit(&change.command())?;
            }
        }
        self.log().confirmations.ready().await?;
        self.log().confirmations.note_leader(&rpc);
        let sent = Confirmed::by(&rpc).last;
        let committed = rpc.leader_commit;
        let result = self.raft.append_entries(rpc).await.map_err(failed)?;
        if result.is_ok()
            && let Some(committed) = committed
        {
            let mut awaited = self.awaited.lock();
            let (at, entry) = *awaited.get_or_insert((Instant::now(), committed));
            if self.raft.metrics().borrow_watched().last_applied >= Some(entry) {
                *self.current_at.lock() = Some(at);
                *awaited = None;
            }
        }
        Ok(Response::Appended(Appended::of(&result, sent)))
    }

    pub(crate) async fn install(&self, vote: Vote, snapshot: Snapshot) -> io::Result<Response> {
        self.log().confirmations.ready().await?;
        let installed = self.raft.install_full_snapshot(vote, snapshot).await.map_err(failed)?;
        Ok(Response::Installed(installed.vote))
    }
}
