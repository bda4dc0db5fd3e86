//! The HTTP port while another server leads: passes the connections of clients on to the leader unchanged, together with each client's
//! address. A client's TLS ends at the leader.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use meetpoint_broker::{RelayAccess, Site};
use meetpoint_door::Door;
use meetpoint_proto::wire::StunServer;
use meetpoint_raft::{Channel, Consensus, RETRY_INTERVAL, SiteAddresses, Tasks, accept_each};
use meetpoint_relay::TLS_HANDSHAKE;
use serde::{Deserialize, Serialize};
use tokio::io::copy_bidirectional_with_sizes;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, watch};
use tokio::time::{sleep, timeout};
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::mux::{self, StreamOpener};
use super::visitors;
use crate::broker_channel::Via;
use crate::http::arrival::{Arrival, Wire};
use crate::http::handoff::ConnectionHandoff;
use crate::http::process::Process;
use crate::relay::RunningTurn;
use crate::trusted_proxies::TrustedProxies;

/// The time limit for a client's first bytes, and at the leader for the header of its stream and for the listener.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a client waits for a leader. An election takes less.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// The buffer for each direction of each client: control messages are small.
const BUFFER_BYTES: usize = 2 * 1024;

/// Passes the connections of clients on to the leading server.
#[derive(Clone)]
pub(super) struct LeaderProxy {
    consensus: Consensus,
    tasks: Tasks,
    /// The STUN and TURN server for the nodes that connect here.
    turn: RunningTurn,
    process: Process,
    /// The queue to this server's own listener, for when it begins to lead.
    handoff: ConnectionHandoff,
    proxies: Arc<TrustedProxies>,
    /// The connection to the leader. Clients that come while it is being opened wait for it.
    link: Arc<Mutex<Option<LeaderLink>>>,
}

/// The connection to the leading server, which carries all clients.
#[derive(Clone)]
pub(super) struct LeaderLink {
    to: u64,
    pub(super) opener: StreamOpener,
    /// Cancelled when the leader or this server's addresses change. A leader that is cut off does not close its connections itself.
    pub(super) over: CancellationToken,
}

impl LeaderProxy {
    pub(super) fn new(
        consensus: Consensus,
        tasks: Tasks,
        turn: RunningTurn,
        process: Process,
        handoff: ConnectionHandoff,
        proxies: TrustedProxies,
    ) -> Self {
        Self { consensus, tasks, turn, process, handoff, proxies: Arc::new(proxies), link: Arc::default() }
    }

    /// A copy that has its own connection to the leader.
    pub(super) fn with_own_link(&self) -> Self {
        Self { link: Arc::default(), ..self.clone() }
    }

    /// Runs until it is dropped. Clients that still wait for a leader then go to whichever server leads next, maybe this one. The other
    /// connections end with the connection to the leader.
    pub(super) async fn run(self, listener: TcpListener) {
        accept_each(listener, &self.tasks, |stream, client| {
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
        let header = ClientHeader { addr: client, is_tls: first == [TLS_HANDSHAKE] };
        Channel::on(&mut to_leader).send_frame(&header.to_frame(stream.local_addr()?)?).await?;
        let copy = copy_bidirectional_with_sizes(&mut stream, &mut to_leader, BUFFER_BYTES, BUFFER_BYTES);
        over.run_until_cancelled(copy).await.transpose().map(drop)
    }

    /// Connects to the leader, retrying until one answers: the known leader may have just ended.
    pub(super) async fn any_link(&self) -> LeaderLink {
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
            let Some((to, address)) = self.consensus.other_leader().await? else {
                sleep(RETRY_INTERVAL).await;
                continue;
            };
            let is_usable =
                |link: &&LeaderLink| link.to == to && !link.opener.has_ended() && !link.over.is_cancelled();
            if let Some(link) = link.as_ref().filter(is_usable) {
                return Ok(link.clone());
            }
            let mut moved = self.turn.addresses.subscribe();
            let site = addresses_of(&self.turn.site());
            let connected = tokio::select! {
                connected = self.consensus.connect_clients(to, &address, site) => connected?,
                () = self.consensus.leader_replaced(to) => continue,
            };
            let new = LeaderLink {
                to,
                opener: StreamOpener::new(connected, &self.tasks),
                over: CancellationToken::new(),
            };
            let (proxy, over) = (self.clone(), new.over.clone());
            self.tasks.spawn("watch over the connection to the leader", async move {
                let _over = over.drop_guard();
                // The leader has got this server's addresses with the connection, so a change of them needs a new one.
                tokio::select! {
                    () = proxy.consensus.leader_replaced(to) => {}
                    _ = moved.changed() => {}
                }
            });
            *link = Some(new.clone());
            return Ok(new);
        }
    }
}

/// The leader's end: passes a client's connection on to the HTTP listener, or a visitor's to the door. Waits while this server begins to lead.
pub(super) async fn receive_client(
    mut stream: mux::Stream,
    via: Via,
    handoff: ConnectionHandoff,
    door: watch::Receiver<Weak<Door>>,
) {
    let Ok(Ok(head)) = timeout(HEAD_TIMEOUT, Channel::on(&mut stream).receive_frame()).await else { return };
    if let Some(header) = visitors::header(&head) {
        visitors::receive(Either::Right(Box::new(stream)), header, door).await;
    } else if let Ok((ClientHeader { addr, is_tls }, at)) = ClientHeader::from_frame(&head) {
        let wire: Wire = Either::Right(Box::new(stream));
        let arrival = Arrival { wire, is_tls: Some(is_tls), source: addr, at, via: Some(via) };
        if let Ok(listener) = timeout(HEAD_TIMEOUT, handoff.listener()).await {
            // Sending fails only if the listener has ended meanwhile.
            let _ = listener.send(arrival).await;
        }
    }
}

/// The first frame on the stream of each client.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ClientHeader {
    addr: SocketAddr,
    /// The connection begins with a TLS handshake.
    is_tls: bool,
}

impl ClientHeader {
    /// Appends the address that the client has connected to. Servers of the first release neither send nor read that.
    fn to_frame(&self, arrived_at: SocketAddr) -> io::Result<Vec<u8>> {
        postcard::to_allocvec(&(self, arrived_at)).map_err(io::Error::other)
    }

    fn from_frame(frame: &[u8]) -> io::Result<(Self, Option<SocketAddr>)> {
        match postcard::from_bytes::<(Self, SocketAddr)>(frame) {
            Ok((client, arrived_at)) => Ok((client, Some(arrived_at))),
            Err(_) => Ok((postcard::from_bytes(frame).map_err(io::Error::other)?, None)),
        }
    }
}

/// Converts a site to the form in which it is sent to the leader.
fn addresses_of(Site { stun, relay }: &Site) -> SiteAddresses {
    let stun = stun.iter().map(|stun| (stun.primary, stun.alternate, stun.alternate_port)).collect();
    SiteAddresses { stun, ips: relay.ips.clone(), tcp: relay.tcp, tls: relay.tls }
}

/// The inverse of [`addresses_of`].
pub(super) fn site_of(SiteAddresses { stun, ips, tcp, tls }: SiteAddresses) -> Site {
    let server = |(primary, alternate, alternate_port)| StunServer { primary, alternate, alternate_port };
    Site { stun: stun.into_iter().map(server).collect(), relay: RelayAccess { ips, tcp, tls } }
}
