//! openraft's network traits, on top of [`Network`].

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use openraft::OptionalSend;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use tokio::fs::File;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::Store;
use crate::channel::Channel;
use crate::machine::{Content, Snapshot};
use crate::network::Network;
use crate::rpc::{Appended, Ballot, Request, Response};
use crate::types::{Address, Confirmed, Types, Vote};

/// The time limit for a step of a snapshot: sending the registry or a part of a store, or installing either.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);
/// The pause after a store's snapshot has broken off: the next one costs as much.
const SNAPSHOT_RETRY_DELAY: Duration = Duration::from_secs(3);

/// One other server, as openraft uses it.
pub(crate) struct Peer {
    network: Network,
    server: u64,
    address: Address,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, server: u64, address: &Address) -> Peer {
        Peer { network: self.clone(), server, address: address.clone() }
    }
}

impl Peer {
    async fn ask(&self, request: Request) -> Result<Response, RPCError<Types>> {
        let answer = self.network.ask(self.server, &self.address, &request).await;
        if matches!(&request, Request::Append(rpc) if !rpc.entries.is_empty() || answer.is_err()) {
            self.network.followers.note_stored(self.server, &answer);
        }
        answer.map_err(|error| Unreachable::new(&error).into())
    }

    async fn ask_vote(
        &self,
        rpc: &VoteRequest<Types>,
        kind: fn(Ballot) -> Request,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.network.log.confirmations.may_campaign(rpc).await?;
        // In a store's group, the registry's leader has asked for each election.
        let is_transfer = rpc.leadership_transfer_from.is_some() || self.network.store.is_some();
        match self.ask(kind(Ballot { vote: rpc.vote, last: rpc.last_log_id, is_transfer })).await? {
            Response::Voted(answer) => Ok(answer),
            answer => Err(NetworkError::new(&answer.refusal()).into()),
        }
    }

    async fn send_snapshot(&self, vote: Vote, Snapshot { meta, snapshot }: Snapshot) -> io::Result<Vote> {
        let mut channel = self.network.reach(self.server, &self.address).await?;
        let last = meta.last_log_id;
        let answer = match snapshot {
            Content::File(path) => {
                // The other server compares histories at a heartbeat, before its registry is replaced.
                let heartbeat = AppendEntriesRequest {
                    vote,
                    prev_log_id: None,
                    entries: Vec::new(),
                    leader_commit: None,
                };
                self.network.ask(self.server, &self.address, &Request::Append(Box::new(heartbeat))).await?;
                let mut file = self.open_registry(&channel, &path).await?;
                let len = file.metadata().await?.len();
                channel
                    .send(&Request::Snapshot { vote, last, membership: meta.last_membership, len })
                    .await?;
                timeout(SNAPSHOT_TIMEOUT, tokio::io::copy(&mut file, channel.stream())).await??;
                channel.stream().flush().await?;
                timeout(SNAPSHOT_TIMEOUT, channel.receive()).await??
            }
            Content::Store(store) => {
                let (machine, checkpoint) = *store;
                match self
                    .network
                    .exchange(self.server, &mut channel, &Request::Checkpoint { vote, checkpoint })
                    .await?
                {
                    Response::SendStore => self.send_store(channel, &*machine.store).await?,
                    answer => answer,
                }
            }
        };
        let Response::Installed(theirs) = answer else { return Err(answer.refusal()) };
        if theirs == vote {
            self.network.log.confirmations.note(self.server, &Confirmed { leader: None, last });
        }
        Ok(theirs)
    }

    /// Opens a snapshot of the registry, in the schema of the other server.
    async fn open_registry(&self, channel: &Channel, path: &Path) -> io::Result<File> {
        let Some(schema) = self.network.older(channel).await? else { return File::open(path).await };
        let copy = path.with_extension(format!("for-{:016x}", self.server));
        // A server that was killed may have left it.
        let _ = std::fs::remove_file(&copy);
        let copied = schema.snapshot(path, &copy).await;
        let file = File::open(&copy).await;
        // The open file stays until it is sent.
        let _ = std::fs::remove_file(&copy);
        copied.and(file)
    }

    async fn send_store(&self, mut channel: Channel, store: &dyn Store) -> io::Result<Response> {
        let (sender, mut parts) = mpsc::channel::<Vec<u8>>(1);
        let send = async move {
            while let Some(part) = parts.recv().await {
                // If the other server has closed the connection, its answer says why.
                let Ok(()) = timeout(SNAPSHOT_TIMEOUT, channel.send_frame(&part)).await? else {
                    return channel.receive().await;
                };
                self.network.followers.note_progress(self.server);
            }
            channel.send_frame(&[]).await?;
            timeout(SNAPSHOT_TIMEOUT, channel.receive()).await?
        };
        let (exported, answer) = tokio::join!(store.export(sender), send);
        if !matches!(answer, Ok(Response::Installed(_))) {
            sleep(SNAPSHOT_RETRY_DELAY).await;
        }
        exported.and(answer)
    }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Content;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let begun = Instant::now();
        let asked = Confirmed::by(&rpc);
        let prev = rpc.prev_log_id;
        let is_complete = rpc.leader_commit.is_some() && asked.last >= rpc.leader_commit;
        let answer = self.ask(Request::Append(Box::new(rpc))).await?;
        let Response::Appended(answer) = answer else {
            return Err(NetworkError::new(&answer.refusal()).into());
        };
        if !matches!(answer, Appended::HigherVote(_)) {
            self.network.followers.note(self.server, begun);
        }
        match answer {
            Appended::Success if is_complete => self.network.followers.note_current(self.server, begun),
            Appended::Conflict => self.network.followers.note_conflict(self.server),
            _ => {}
        }
        self.network.log.confirmations.note_answer(self.server, &asked, &answer);
        Ok(answer.result(prev, asked.last))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let answer = self.ask_vote(&rpc, Request::Vote).await?;
        if answer.vote_granted {
            self.network
                .log
                .confirmations
                .note(self.server, &Confirmed { leader: Some(rpc.vote.leader_id), last: None });
        }
        Ok(answer)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask_vote(&rpc, Request::PreVote).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let sent = tokio::select! {
            closed = cancel => return Err(closed.into()),
            sent = self.send_snapshot(vote, snapshot) => sent,
        };
        self.network.followers.note_stored(self.server, &sent);
        sent.map(SnapshotResponse::new).map_err(|error| Unreachable::new(&error).into())
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        self.ask(Request::Lead(rpc)).await.map(|_| Ok(()))
    }
}
