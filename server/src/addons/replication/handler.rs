//! The requests of other servers that are not part of the consensus, and the requests of operators about the servers.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use meetpoint_acme::Challenges;
use meetpoint_io::tasks::Tasks;
use meetpoint_raft::{Channel, Consensus, Handler, ProcessResponse, SiteAddresses};
use tokio::time::timeout;

use super::certificates::accept_challenge;
use super::leader_proxy::{HEAD_TIMEOUT, mux_config, receive_client, site_of};
use super::stun_router::StunRouter;
use crate::http::api::health::process::Process;
use crate::http::control::link::ControlLink;
use crate::http::state::raft_group::{Lag, RaftGroup, RemoveError, ServerState, Servers};
use crate::net::mux;
use crate::relay::fleet::{Request, Responder};
use crate::run::server::certificates::SHARE_CHALLENGE_PATH;
use crate::service::broker_channel::Via;

/// Passes each request of another server to the part of this server that answers it.
pub(super) struct PeerHandler {
    /// The queues to the parts that run only while this server leads.
    pub(super) raft_group: RaftGroup,
    pub(super) stun_router: StunRouter,
    pub(super) process: Process,
    pub(super) challenges: Challenges,
    pub(super) responder: Responder,
    pub(super) tasks: Tasks,
}

impl Handler for PeerHandler {
    fn serve_clients(
        &self,
        channel: Channel,
        via: u64,
        site: SiteAddresses,
    ) -> BoxFuture<'_, io::Result<()>> {
        let via = Via { server: via, site: Arc::new(site_of(site)) };
        let serve = move |stream| {
            self.tasks.spawn(
                "forwarded client",
                receive_client(
                    stream,
                    via.clone(),
                    self.raft_group.handoff.clone(),
                    self.raft_group.addons.publish.subscribe(),
                ),
            );
        };
        mux::accept(channel.into_inner(), mux_config(), serve).boxed()
    }

    fn serve_control(
        &self,
        channel: Channel,
        via: u64,
        site: SiteAddresses,
    ) -> BoxFuture<'_, io::Result<()>> {
        let via = Some(Via { server: via, site: Arc::new(site_of(site)) });
        Box::pin(async move {
            // This server may only begin to lead.
            let links = timeout(HEAD_TIMEOUT, self.raft_group.control_links.listener()).await?;
            let link = ControlLink { stream: channel.into_inner(), via };
            links.send(link).await.map_err(|_| io::ErrorKind::ConnectionAborted.into())
        })
    }

    fn serve_stun(&self, channel: Channel, server: u64) -> BoxFuture<'_, io::Result<()>> {
        self.stun_router.serve(channel, server).boxed()
    }

    fn process<'a>(&'a self, path: &'a str) -> BoxFuture<'a, io::Result<ProcessResponse>> {
        Box::pin(async move {
            if let Some(challenge) = path.strip_prefix(SHARE_CHALLENGE_PATH) {
                return accept_challenge(&self.challenges, challenge);
            }

            let Some(request) = Request::from_path(path) else {
                return self.process.tell(path).await.map_err(io::Error::other);
            };
            let body = self.responder.answer(request).await.to_string().into_bytes();
            Ok(ProcessResponse { status: 200, media_type: "application/json".to_owned(), body })
        })
    }
}

impl Servers for Consensus {
    fn list(&self) -> Vec<ServerState> {
        self.servers()
    }

    fn own(&self) -> u64 {
        self.own_id()
    }

    fn own_lag(&self) -> BoxFuture<'_, io::Result<Lag>> {
        Consensus::own_lag(self).boxed()
    }

    fn name(&self, server: u64) -> Option<String> {
        self.address_of(server).map(|address| address.name)
    }

    fn others(&self) -> Vec<u64> {
        let (_, all) = self.server_ids();
        all.into_iter().filter(|id| *id != self.own_id()).collect()
    }

    fn confirm(&self) -> BoxFuture<'_, bool> {
        self.confirm_leadership().boxed()
    }

    fn ask_process<'a>(
        &'a self,
        server: u64,
        path: &'a str,
        limit: Duration,
    ) -> BoxFuture<'a, io::Result<ProcessResponse>> {
        Consensus::ask_process(self, server, path, limit).boxed()
    }

    fn remove<'a>(&'a self, server: &'a str) -> BoxFuture<'a, Result<(), RemoveError>> {
        Consensus::remove(self, server).boxed()
    }

    fn restart<'a>(&'a self, server: &'a str) -> BoxFuture<'a, Result<(), RemoveError>> {
        Consensus::restart(self, server).boxed()
    }
}
