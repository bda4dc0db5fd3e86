//! The port for other servers (`--raft-addr`).

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::raft::AppendEntriesRequest;
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf, VoteOf};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::blocks::{self, BlocksCopy};
use super::channel::{Channel, Key};
use super::log::failed;
use super::machine::Machine;
use super::memory::Memory;
use super::rpc::{Client, Request, Response};
use super::servers::Restart;
use super::stun_router::StunRouter;
use super::types::{Address, LogId, Membership, Raft, Types, leader, state, until};
use super::{accept, mux, servers, takeover};
use crate::blocks::LedBlocks;
use crate::broker_channel::Via;
use crate::http::handoff::ConnectionHandoff;
use crate::http::process::{Process, ProcessResponse};
use crate::http::serve::{Arrival, Wire};

/// For a first snapshot, and for a new server to have caught up.
const JOIN_TIMEOUT: Duration = Duration::from_secs(600);
/// For the first bytes of a client's connection, which are sent with its opening, and for this server to lead.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);

/// Answers the requests of other servers.
#[derive(Clone)]
pub(super) struct RpcServer {
    pub(super) tls: TlsAcceptor,
    pub(super) key: Key,
    pub(super) raft: Raft,
    pub(super) machine: Machine,
    pub(super) handoff: ConnectionHandoff,
    pub(super) stun_router: StunRouter,
    pub(super) blocks: LedBlocks,
    pub(super) blocks_copy: BlocksCopy,
    pub(super) restart: Restart,
    pub(super) process: Process,
    /// Signs of life of leading servers.
    pub(super) heard: Arc<AtomicU64>,
    /// Cancelled if this server has founded a second service.
    pub(super) is_second: CancellationToken,
}

impl RpcServer {
    pub(super) async fn run(self, listener: TcpListener, stop: CancellationToken) {
        let all = stop.clone();
        accept::each(listener, stop, move |stream, from| {
            let (server, stop) = (self.clone(), all.clone());
            async move {
                match stop.run_until_cancelled(server.serve(stream)).await.unwrap_or(Ok(())) {
                    Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                        warn!(from = %from.ip(), "refused: the secret of the servers differs");
                    }
                    Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                        warn!(from = %from.ip(), %error, "refused");
                    }
                    Err(error) => debug!(%from, %error, "a connection of another server ended"),
                    Ok(()) => {}
                }
            }
        })
        .await;
    }

    async fn serve(self, stream: TcpStream) -> io::Result<()> {
        let mut channel = Channel::accept(stream, &self.tls, &self.key).await?;
        let mut led_by = None;
        loop {
            let request = match (channel.receive().await, led_by) {
                (Ok(request), _) => request,
                (Err(error), None) => return Err(error),
                (Err(error), Some(vote)) => {
                    takeover::campaign_if_leader_exited(&self.raft, vote).await;
                    return Err(error);
                }
            };
            let response = match request {
                Request::Append(rpc) => {
                    led_by = Some(rpc.vote);
                    self.heard.fetch_add(1, Ordering::Relaxed);
                    self.append(*rpc).await
                }
                Request::Vote(rpc) | Request::PreVote(rpc) if !self.memory().is_met_by(rpc.last_log_id) => {
                    let newest = self.machine.log.newest().await;
                    newest.map(|own| Response::Voted(self.memory().refuse(&self.raft, own)))
                }
                Request::Vote(rpc) => self.raft.vote(rpc).await.map(Response::Voted).map_err(failed),
                Request::PreVote(rpc) => self.raft.pre_vote(rpc).await.map(Response::Voted).map_err(failed),
                Request::Lead(rpc) => {
                    self.raft.handle_transfer_leader(rpc).await.map(|_| Response::Done).map_err(failed)
                }
                Request::Snapshot { vote, last, membership, len } => {
                    self.install(&mut channel, vote, (last, membership), len).await
                }
                Request::For(id) if id == state(&self.raft).id => Ok(Response::Here(self.restart.started_ms)),
                Request::For(_) => {
                    self.suspect_second_service();
                    Err(failed("another server has this address now"))
                }
                Request::Join { id, address } => self.join(id, address).await,
                Request::Clients { via, site } => {
                    let via = Via { server: via, site: Arc::new(site.into()) };
                    let serve =
                        |stream| drop(tokio::spawn(welcome(stream, via.clone(), self.handoff.clone())));
                    return mux::accept(channel, serve).await;
                }
                Request::Restart => {
                    self.restart.begin();
                    Ok(Response::Done)
                }
                Request::Stun(server) => return self.stun_router.serve(channel, server).await,
                Request::Blocks => return blocks::serve(&self.blocks, channel).await,
                Request::HasBlocks if self.blocks_copy.is_whole().await => Ok(Response::Done),
                Request::HasBlocks => Err(failed("it has no whole directory of blocks")),
                Request::Process(path) => {
                    let told = self.process.tell(&path).await.map_err(failed);
                    told.map(|ProcessResponse { status, media_type, body }| Response::Process {
                        status,
                        media_type,
                        body,
                    })
                }
                Request::Confirmed(server) => Ok(self.memory().tell(server, &state(&self.raft))),
            };
            let response = response.unwrap_or_else(|error| Response::Failed(error.to_string()));
            channel.send(&response).await?;
        }
    }

    fn memory(&self) -> &Memory {
        &self.machine.log.memory
    }

    /// Others want to talk to a server with another number that had this address. If this one belongs to them, it has joined anew. If it is
    /// alone, it has founded a second service.
    fn suspect_second_service(&self) {
        let now = state(&self.raft);
        if now.membership_config.nodes().map(|(id, _)| *id).eq([now.id]) {
            self.is_second.cancel();
        }
    }

    async fn append(&self, rpc: AppendEntriesRequest<Types>) -> io::Result<Response> {
        self.memory().ready().await?;
        self.memory().note_leader(&rpc);
        self.raft.append_entries(rpc).await.map(Response::Appended).map_err(failed)
    }

    async fn install(
        &self,
        channel: &mut Channel,
        vote: VoteOf<Types>,
        (last_log_id, last_membership): (Option<LogId>, Membership),
        len: u64,
    ) -> io::Result<Response> {
        let draft = self.machine.draft()?;
        let mut file = tokio::fs::File::create(draft.path()).await?;
        let arrived = tokio::io::copy(&mut channel.stream().take(len), &mut file).await?;
        file.sync_all().await?;
        if arrived != len {
            return Err(failed("the snapshot is incomplete"));
        }
        self.memory().ready().await?;
        let meta = SnapshotMetaOf::<Types> { last_log_id, last_membership };
        let snapshot = SnapshotOf::<Types, _> { meta, snapshot: draft.path().to_path_buf() };
        let installed = self.raft.install_full_snapshot(vote, snapshot).await.map_err(failed)?;
        Ok(Response::Installed(installed.vote))
    }

    /// Takes in a new server, or one that has changed.
    async fn join(&self, id: u64, address: Address) -> io::Result<Response> {
        let now = state(&self.raft);
        if now.current_leader != Some(now.id) {
            return Ok(Response::NotLeading(leader(&now)));
        }
        self.cover().await?;
        info!(name = address.name, addr = address.raft, "a server joins");
        servers::take_in(&self.raft, id, address).await.map_err(failed)?;
        Ok(Response::Done)
    }

    /// Changes that were made before there were several servers are in no log. So the first snapshot takes the place of the log's
    /// beginning: who is new gets the snapshot then.
    async fn cover(&self) -> io::Result<()> {
        if state(&self.raft).purged.is_some() {
            return Ok(());
        }
        self.raft.trigger().snapshot().await.map_err(failed)?;
        let taken = until(&self.raft, Some(JOIN_TIMEOUT), |now| now.snapshot.is_some()).await?;
        let upto = taken.snapshot.map_or(0, |place| place.index);
        self.raft.trigger().purge_log(upto).await.map_err(failed)?;
        until(&self.raft, Some(JOIN_TIMEOUT), |now| now.purged.is_some()).await.map(drop)
    }
}

/// Passes a client's connection on to the HTTP listener. It waits while this server begins to lead.
async fn welcome(mut stream: mux::Stream, via: Via, handoff: ConnectionHandoff) {
    let head = timeout(HEAD_TIMEOUT, Channel::on(&mut stream).receive_frame()).await;
    if let Ok(Ok((Client { addr, is_tls }, at))) = head.map(|head| Client::from_frame(&head?)) {
        let wire: Wire = Either::Right(Box::new(stream));
        let arrival = Arrival { wire, is_tls: Some(is_tls), source: addr, at, via: Some(via) };
        if let Ok(listener) = timeout(HEAD_TIMEOUT, handoff.listener()).await {
            // A listener that ends serves nobody any more.
            let _ = listener.send(arrival).await;
        }
    }
}
