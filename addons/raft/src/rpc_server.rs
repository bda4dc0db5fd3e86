//! The server side of the connections between servers (`--raft-addr`).

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf, VoteOf};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tracing::{debug, info, warn};

use crate::ProcessResponse;
use crate::channel::Channel;
use crate::codec::failed;
use crate::consensus::Consensus;
use crate::handle::{state, until};
use crate::machine::of_file;
use crate::release::STORE_GROUPS;
use crate::rpc::{Request, Response, SiteAddresses};
use crate::types::{Address, LogId, Membership, Types, leader};
use crate::{membership, takeover};

/// The time limit for making the first snapshot, and for purging the log that it covers.
const JOIN_TIMEOUT: Duration = Duration::from_secs(600);

/// Serves the requests of other servers that are not part of the consensus. Each `serve_` function owns the connection until it ends.
pub trait Handler: Send + Sync {
    /// Serves the clients that the server `via` passes on; the other end of [`Consensus::connect_clients`].
    fn serve_clients(&self, channel: Channel, via: u64, site: SiteAddresses)
    -> BoxFuture<'_, io::Result<()>>;

    /// Serves the control connections that the server `via` holds; the other end of [`Consensus::connect_control`].
    fn serve_control(&self, channel: Channel, via: u64, site: SiteAddresses)
    -> BoxFuture<'_, io::Result<()>>;

    /// Serves the STUN server of another server; the other end of [`Consensus::connect_stun`].
    fn serve_stun(&self, channel: Channel, server: u64) -> BoxFuture<'_, io::Result<()>>;

    /// Answers an HTTP request about this process; the other end of [`Consensus::ask_process`].
    fn process<'a>(&'a self, path: &'a str) -> BoxFuture<'a, io::Result<ProcessResponse>>;
}

impl Consensus {
    /// Serves another server's connection in a new task. `tls` must offer [`ALPN`](crate::ALPN).
    ///
    /// `unproven` is dropped once the peer has proven the secret, or has failed to. The caller uses
    /// it to limit unauthenticated connections.
    pub fn accept(
        &self,
        stream: TcpStream,
        from: SocketAddr,
        tls: TlsAcceptor,
        handler: Arc<dyn Handler>,
        unproven: impl Send + 'static,
    ) {
        let server = RpcServer { tls, consensus: self.clone(), handler };
        let stop = self.tasks.stop();
        self.tasks.spawn("connection", async move {
            match stop.run_until_cancelled(server.serve(stream, unproven)).await.unwrap_or(Ok(())) {
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                    warn!(from = %from.ip(), "rejected server connection: shared secret does not match");
                }
                Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                    warn!(from = %from.ip(), %error, "rejected server connection");
                }
                Err(error) => debug!(%from, %error, "connection from another server failed"),
                Ok(()) => {}
            }
        });
    }
}

/// Answers the requests of other servers.
struct RpcServer {
    tls: TlsAcceptor,
    consensus: Consensus,
    handler: Arc<dyn Handler>,
}

impl RpcServer {
    async fn serve(self, stream: TcpStream, unproven: impl Send) -> io::Result<()> {
        let channel = Channel::accept(stream, &self.tls, &self.consensus.network.credentials).await?;
        drop(unproven);

        let mut led_by = None;
        let ended = self.answer(channel, &mut led_by).await;
        if let Some(vote) = led_by {
            takeover::campaign_if_leader_exited(&self.consensus.raft, vote).await;
        }
        ended
    }

    /// Answers requests until the connection ends. Sets `led_by` if it is a leader's.
    async fn answer(&self, mut channel: Channel, led_by: &mut Option<VoteOf<Types>>) -> io::Result<()> {
        let Consensus { raft, registry, restart, .. } = &self.consensus;
        loop {
            let request: Request = channel.receive_request().await?;
            if let Some(rejection) = registry.reject_abandoned(&request) {
                return channel.send(&rejection).await;
            }

            *led_by = request.leader().or(*led_by);
            if let Some(question) = registry.ask_history(&request).filter(|_| channel.speaks(STORE_GROUPS)) {
                channel.send(&question).await?;
                continue;
            }
            let response = match request {
                Request::Snapshot { vote, last, membership, len } => {
                    self.install(&mut channel, vote, (last, membership), len).await
                }
                Request::For(id) if id == state(raft).id => Ok(Response::Here(restart.started_ms)),
                Request::For(_) => {
                    self.consensus.second_service.suspect(registry).await?;
                    Err(failed("this address now belongs to a different server"))
                }
                Request::Join { id, address } => {
                    let schema = channel.release().schema;
                    self.join(id, address, schema).await
                }
                Request::Clients { via, site } => {
                    return self.handler.serve_clients(channel, via, site).await;
                }
                Request::Control { via, site } => {
                    return self.handler.serve_control(channel, via, site).await;
                }
                Request::Restart => {
                    restart.begin();
                    Ok(Response::Done)
                }
                Request::Stun(server) => return self.handler.serve_stun(channel, server).await,
                Request::Blocks | Request::Logs => return Ok(()),
                Request::Lag(server) => self.consensus.report_lag(server).map(Response::Lag),
                Request::IsFit if self.consensus.is_fit() => Ok(Response::Done),
                Request::IsFit => Err(failed("the server is not ready to take over as leader")),
                Request::Order { store, order } => self.consensus.group(&store)?.obey(order).await,
                Request::Group { store, generation } => {
                    let Err(error) = self.consensus.group(&store)?.serve(&mut channel, generation).await
                    else {
                        return Ok(());
                    };
                    return channel.send(&Response::Failed(error.to_string())).await;
                }
                Request::Process(path) => {
                    let answer = channel.report_progress_during(self.handler.process(&path)).await;
                    answer.map(|ProcessResponse { status, media_type, body }| Response::Process {
                        status,
                        media_type,
                        body,
                    })
                }
                request => registry.answer(request).await,
            };
            let response = response.unwrap_or_else(|error| Response::Failed(error.to_string()));
            channel.send(&response).await?;
        }
    }

    async fn install(
        &self,
        channel: &mut Channel,
        vote: VoteOf<Types>,
        (last_log_id, last_membership): (Option<LogId>, Membership),
        len: u64,
    ) -> io::Result<Response> {
        let draft = self.consensus.machine.draft()?;
        let mut file = tokio::fs::File::create(draft.path()).await?;
        let arrived = tokio::io::copy(&mut channel.stream().take(len), &mut file).await?;
        file.sync_all().await?;
        if arrived != len {
            return Err(failed("the snapshot is incomplete"));
        }
        let meta = SnapshotMetaOf::<Types> { last_log_id, last_membership };
        let snapshot = SnapshotOf::<Types, _> { meta, snapshot: draft.path().to_path_buf() };
        self.consensus.registry.install(vote, of_file(snapshot)).await
    }

    /// Adds a new server, or updates the entry of a known one.
    async fn join(&self, id: u64, address: Address, schema: i64) -> io::Result<Response> {
        let now = state(&self.consensus.raft);
        if now.current_leader != Some(now.id) {
            return Ok(Response::NotLeading(leader(&now)));
        }
        self.consensus.network.registry.check_joiner(schema).await?;
        self.ensure_snapshot().await?;
        info!(name = address.name, addr = address.raft, "server is joining");
        membership::add_or_update(&self.consensus.raft, id, address).await.map_err(failed)?;
        Ok(Response::Done)
    }

    /// Replaces the beginning of the log by a snapshot, unless that was done before. Changes from before there were several servers are in
    /// no log, so a new server has to start from a snapshot.
    async fn ensure_snapshot(&self) -> io::Result<()> {
        if state(&self.consensus.raft).purged.is_some() {
            return Ok(());
        }
        self.consensus.raft.trigger().snapshot().await.map_err(failed)?;
        let taken = until(&self.consensus.raft, Some(JOIN_TIMEOUT), |now| now.snapshot.is_some()).await?;
        let upto = taken.snapshot.map_or(0, |log_id| log_id.index);
        self.consensus.raft.trigger().purge_log(upto).await.map_err(failed)?;
        until(&self.consensus.raft, Some(JOIN_TIMEOUT), |now| now.purged.is_some()).await.map(drop)
    }
}
