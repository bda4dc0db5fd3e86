//! The HTTP port while another server leads: clients' connections go on to that one, as they are. Their TLS ends there, and their
//! address is told.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_relay::TLS_HANDSHAKE;
use tokio::io::copy_bidirectional_with_sizes;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::RETRY_INTERVAL;
use super::accept;
use super::channel::Channel;
use super::mux::StreamOpener;
use super::peer::Network;
use super::rpc::{Client, Request, SiteText};
use super::types::{Address, Metrics, Raft, leader, until};
use crate::http::handoff::ConnectionHandoff;
use crate::http::process::Process;
use crate::http::serve::Arrival;
use crate::relay::RunningTurn;
use crate::trusted_proxies::TrustedProxies;

/// How long a client may say nothing.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// How long it waits for a server that leads. An election takes less.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// For each direction of each client: control messages are small.
const BUFFER_BYTES: usize = 2 * 1024;

/// Passes the connections of clients on to the leading server.
#[derive(Clone)]
pub(super) struct LeaderProxy {
    raft: Raft,
    network: Network,
    /// Where nodes that come here are observed and relayed.
    turn: RunningTurn,
    process: Process,
    /// To the listener of this server.
    handoff: ConnectionHandoff,
    proxies: Arc<TrustedProxies>,
    /// Clients that come while it is made wait for it.
    link: Arc<Mutex<Option<LeaderLink>>>,
}

/// The connection to the leading server, which carries all clients.
#[derive(Clone)]
struct LeaderLink {
    to: u64,
    opener: StreamOpener,
    /// Another server leads. One that is cut off does not end its connections itself.
    over: CancellationToken,
}

impl LeaderProxy {
    pub(super) fn new(
        raft: Raft,
        network: Network,
        turn: RunningTurn,
        process: Process,
        handoff: ConnectionHandoff,
        proxies: TrustedProxies,
    ) -> Self {
        Self { raft, network, turn, process, handoff, proxies: Arc::new(proxies), link: Arc::default() }
    }

    /// Runs until stopped. Clients that wait for a leading server then go to whichever leads next, maybe this one. The other connections
    /// end with the way to the leading server.
    pub(super) async fn run(self, listener: TcpListener, stop: CancellationToken) {
        accept::each(listener, stop, move |stream, client| {
            let proxy = self.clone();
            async move {
                if let Err(error) = proxy.pass_on(stream, client).await {
                    debug!(%client, %error, "a connection to the leading server ended");
                }
            }
        })
        .await;
    }

    async fn pass_on(&self, mut stream: TcpStream, mut client: SocketAddr) -> io::Result<()> {
        stream.set_nodelay(true)?;
        client = timeout(HEAD_TIMEOUT, self.proxies.read_client_addr(&mut stream, client)).await??;
        let mut first = [0];
        // A client that only measures latency closes the connection without sending anything.
        if timeout(HEAD_TIMEOUT, stream.peek(&mut first)).await?? == 0 {
            return Ok(());
        }
        let link = tokio::select! {
            listener = self.handoff.listener() => {
                return listener.send(Arrival::from((stream, client))).await.map_err(io::Error::other);
            }
            link = timeout(LEADER_TIMEOUT, self.any_link()) => link,
        };
        let Ok(LeaderLink { opener, over, .. }) = link else {
            self.process.serve(stream, client).await;
            return Ok(());
        };
        let mut to_leader = opener.open().await?;
        let whose = Client { addr: client, is_tls: first == [TLS_HANDSHAKE] };
        Channel::on(&mut to_leader).send_frame(&whose.to_frame(stream.local_addr()?)?).await?;
        let copy = copy_bidirectional_with_sizes(&mut stream, &mut to_leader, BUFFER_BYTES, BUFFER_BYTES);
        over.run_until_cancelled(copy).await.transpose().map(drop)
    }

    /// The way to whichever server leads next, if the leading one has just ended.
    async fn any_link(&self) -> LeaderLink {
        loop {
            match self.link().await {
                Ok(link) => return link,
                Err(error) => debug!(%error, "the leading server does not answer; trying again"),
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn link(&self) -> io::Result<LeaderLink> {
        let mut link = self.link.lock().await;
        loop {
            let is_there = |now: &Metrics| now.current_leader.is_some_and(|id| id != now.id);
            let now = until(&self.raft, None, is_there).await?;
            let Some((to, address)) = now.current_leader.zip(leader(&now)) else {
                sleep(RETRY_INTERVAL).await;
                continue;
            };
            let is_usable =
                |link: &&LeaderLink| link.to == to && !link.opener.has_ended() && !link.over.is_cancelled();
            if let Some(link) = link.as_ref().filter(is_usable) {
                return Ok(link.clone());
            }
            let mut moved = self.turn.addresses.subscribe();
            let connected = tokio::select! {
                connected = self.connect(to, &address, now.id) => connected?,
                () = self.replaced(to) => continue,
            };
            let new = LeaderLink { to, opener: StreamOpener::new(connected), over: CancellationToken::new() };
            let (proxy, over) = (self.clone(), new.over.clone());
            tokio::spawn(async move {
                // The leading server knows where nodes are observed and relayed by the way that they have come.
                tokio::select! {
                    () = proxy.replaced(to) => {}
                    _ = moved.changed() => {}
                }
                over.cancel();
            });
            *link = Some(new.clone());
            return Ok(new);
        }
    }

    async fn connect(&self, leader: u64, address: &Address, own: u64) -> io::Result<Channel> {
        let mut channel = self.network.reach(leader, address).await?;
        channel.send(&Request::Clients { via: own, site: SiteText::from(&self.turn.site()) }).await?;
        Ok(channel)
    }

    /// Waits until another server leads, or this one's part in the consensus ends.
    async fn replaced(&self, leader: u64) {
        let _ = until(&self.raft, None, |now| now.current_leader.is_some_and(|id| id != leader)).await;
    }
}
