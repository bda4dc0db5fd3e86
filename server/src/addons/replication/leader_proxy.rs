//! The HTTP port while another server leads.
//!
//! This server ends the TLS of its clients, and holds their control connections ([`crate::http::control::link`]). TURN goes to its own
//! relay, and nodes read logs from its own copy ([`log_reads`]). All other connections are passed on to the leader, together with each
//! client's address. A leader of an earlier release gets all of them, unchanged.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use meetpoint_broker::{RelayAccess, Site};
use meetpoint_ingress::Ingress;
use meetpoint_io::frame_queue::tune_socket;
use meetpoint_io::tasks::Tasks;
use meetpoint_logs::Logs;
use meetpoint_proto::wire::StunServer;
use meetpoint_raft::{Address, Channel, Consensus, RETRY_INTERVAL, SiteAddresses};
use meetpoint_relay::{ConnectionPermit, STUN_REQUEST, StreamKind, TLS_HANDSHAKE};
use socket2::SockRef;
use tokio::io::{AsyncBufReadExt as _, BufReader, copy_bidirectional_with_sizes};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, watch};
use tokio::time::{sleep, timeout};
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::client_header::ClientHeader;
use super::{accept, log_reads, visitors};
use crate::config::ServeConfig;
use crate::http::api::health::process::Process;
use crate::http::control::link::{ControlUpgrade, HeldConnections, is_control_request};
use crate::http::listener::arrival::{Arrival, ByteStream, Security, Wire};
use crate::http::listener::handoff::Handoff;
use crate::http::listener::tls::TlsTerminator;
use crate::lifecycle::controls::Controls;
use crate::net::gate::Gate;
use crate::net::mux::{self, StreamOpener};
use crate::relay::RunningTurn;
use crate::service::broker_channel::Via;

/// The time limit for a client's first bytes, and at the leader for the header of its stream and for the listener.
pub(super) const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a client waits for a leader. An election takes less.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// The buffer for each direction of each client: control messages are small.
const BUFFER_BYTES: usize = 2 * 1024;
/// The buffer for a client's first bytes, which tell whether it asks for a control channel.
const START_BYTES: usize = 512;

/// The parts that take a client's connection until its first request is known.
pub(super) struct Front {
    gate: Gate,
    tls: TlsTerminator,
    control: ControlUpgrade,
    logs: Logs,
}

impl Front {
    pub(super) fn new(
        config: &ServeConfig,
        controls: &Controls,
        tls: Arc<rustls::ServerConfig>,
        held: HeldConnections,
        tasks: Tasks,
        logs: Logs,
    ) -> Self {
        let relay = controls.reloader().process().machines.clone();
        Self {
            tls: TlsTerminator::new(tls, &controls.gate().joins, true),
            control: ControlUpgrade::new(held, tasks, relay, controls, config.access_limits.head_timeout),
            gate: controls.gate().clone(),
            logs,
        }
    }
}

/// Passes the connections of clients on to the leading server.
#[derive(Clone)]
pub(super) struct LeaderProxy {
    consensus: Consensus,
    tasks: Tasks,
    /// The STUN and TURN server for the nodes that connect here.
    turn: RunningTurn,
    process: Process,
    /// The queue to this server's own listener, for when it begins to lead.
    handoff: Handoff<Arrival>,
    front: Arc<Front>,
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
    takes_terminated_clients: bool,
}

impl LeaderLink {
    async fn open(&self, header: &ClientHeader) -> io::Result<mux::Stream> {
        let mut to_leader = self.opener.open().await?;
        Channel::on(&mut to_leader).send_frame(&header.to_frame()?).await?;
        Ok(to_leader)
    }

    async fn forward(self, mut stream: impl ByteStream, header: &ClientHeader) -> io::Result<()> {
        let mut to_leader = self.open(header).await?;
        let copy = copy_bidirectional_with_sizes(&mut stream, &mut to_leader, BUFFER_BYTES, BUFFER_BYTES);
        self.over.run_until_cancelled(copy).await.transpose().map(drop)
    }
}

impl LeaderProxy {
    pub(super) fn new(
        consensus: Consensus,
        tasks: Tasks,
        turn: RunningTurn,
        process: Process,
        handoff: Handoff<Arrival>,
        front: Arc<Front>,
    ) -> Self {
        Self { consensus, tasks, turn, process, handoff, front, link: Arc::default() }
    }

    /// A copy that has its own connection to the leader.
    pub(super) fn with_own_link(&self) -> Self {
        Self { link: Arc::default(), ..self.clone() }
    }

    /// Runs until it is dropped. Clients that still wait for a leader then go to whichever server leads next, maybe this one. Forwarded
    /// connections end with the connection to the leader.
    pub(super) async fn run(self, listener: TcpListener) {
        let proxy = self.clone();
        let serve = move |stream, client, permit| async move {
            if let Err(error) = proxy.pass_on(stream, client, permit).await {
                debug!(%client, %error, "forwarded client connection closed");
            }
        };
        accept::clients(listener, &self.front.gate, &self.tasks, serve).await;
    }

    async fn pass_on(
        &self,
        stream: TcpStream,
        client: SocketAddr,
        mut permit: ConnectionPermit,
    ) -> io::Result<()> {
        stream.set_nodelay(true)?;
        tune_socket(&SockRef::from(&stream));
        let mut first = [0];
        // A client that only measures latency closes the connection without sending anything.
        if timeout(HEAD_TIMEOUT, stream.peek(&mut first)).await?? == 0 {
            return Ok(());
        }
        let link = tokio::select! {
            listener = self.handoff.listener() => {
                drop(permit);
                return listener.send(Arrival::from((stream, client))).await.map_err(io::Error::other);
            }
            link = timeout(LEADER_TIMEOUT, self.any_link()) => link,
        };
        let Ok(link) = link else {
            self.process.serve(stream, client).await;
            return Ok(());
        };
        let security = if first == [TLS_HANDSHAKE] { Security::Handshake } else { Security::Plain };
        let header = ClientHeader { addr: client, security, arrived_at: Some(stream.local_addr()?) };
        if link.takes_terminated_clients {
            self.terminate(stream, header, link, permit).await
        } else {
            permit.set_source(None).map_err(io::Error::other)?;
            link.forward(stream, &header).await
        }
    }

    /// Ends a client's TLS. Holds its connection if it asks for a control channel, and else forwards it.
    async fn terminate(
        &self,
        stream: TcpStream,
        mut header: ClientHeader,
        link: LeaderLink,
        mut permit: ConnectionPermit,
    ) -> io::Result<()> {
        let Front { tls, control, logs, .. } = &*self.front;
        let open = async {
            if !matches!(header.security, Security::Handshake) {
                return io::Result::Ok(Either::Left(stream));
            }
            let (stream, binding) = tls.accept(stream).await?;
            header.security = Security::Terminated(binding);
            Ok(Either::Right(stream))
        };
        let mut stream = BufReader::with_capacity(START_BYTES, timeout(HEAD_TIMEOUT, open).await??);
        if is_control_request(timeout(HEAD_TIMEOUT, stream.fill_buf()).await??) {
            return control.serve(stream, header.addr, header.security).await;
        }
        if stream.buffer().first() == Some(&STUN_REQUEST) {
            let kind =
                if matches!(header.security, Security::Plain) { StreamKind::Tcp } else { StreamKind::Tls };
            self.turn.handle.adopt(stream, header.addr, kind).await;
            return Ok(());
        }
        // From here on the leader counts the connection against its source.
        permit.set_source(None).map_err(io::Error::other)?;
        if log_reads::is_session_request(stream.buffer()) {
            let to_leader = link.open(&header).await?;
            // Boxed, because most connections never get here.
            let session = Box::pin(log_reads::serve(logs, stream, to_leader));
            return link.over.run_until_cancelled(session).await.unwrap_or(Ok(()));
        }
        link.forward(stream, &header).await
    }

    /// Connects to the leader, retrying until one answers: the known leader may have just ended.
    pub(super) async fn any_link(&self) -> LeaderLink {
        let mut link = self.link.lock().await;
        let known = link.as_ref();
        let attempt = |to, address| async move {
            let is_usable =
                |link: &&LeaderLink| link.to == to && !link.opener.has_ended() && !link.over.is_cancelled();
            match known.filter(is_usable) {
                Some(link) => Some(link.clone()),
                None => self.connect(to, &address).await,
            }
        };
        let found = self.consensus.retry_with_leader(attempt).await;
        link.insert(found).clone()
    }

    /// Opens the connection to a leader. `None`, after a pause, if that fails.
    async fn connect(&self, to: u64, address: &Address) -> Option<LeaderLink> {
        let mut moved = self.turn.addresses.subscribe();
        let connected =
            match self.consensus.connect_clients(to, address, addresses_of(&self.turn.site())).await {
                Ok(connected) => connected,
                Err(error) => {
                    debug!(%error, "failed to connect to the leader; retrying");
                    sleep(RETRY_INTERVAL).await;
                    return None;
                }
            };
        let new = LeaderLink {
            to,
            takes_terminated_clients: connected.takes_terminated_clients(),
            opener: multiplex(connected, &self.tasks),
            over: CancellationToken::new(),
        };
        let (proxy, over) = (self.clone(), new.over.clone());
        self.tasks.spawn("leader connection monitor", async move {
            let _over = over.drop_guard();
            // The leader has got this server's addresses with the connection, so a change of them needs a new one.
            tokio::select! {
                () = proxy.consensus.leader_replaced(to) => {}
                _ = moved.changed() => {}
            }
        });
        Some(new)
    }
}

/// The leader's end: passes a client's connection on to the HTTP listener, or a visitor's to the ingress. Waits while this server begins to lead.
pub(super) async fn receive_client(
    mut stream: mux::Stream,
    via: Via,
    handoff: Handoff<Arrival>,
    ingress: watch::Receiver<Weak<Ingress>>,
) {
    let Ok(Ok(head)) = timeout(HEAD_TIMEOUT, Channel::on(&mut stream).receive_frame()).await else { return };
    if let Some(header) = visitors::header(&head) {
        visitors::receive(Either::Right(Box::new(stream)), header, ingress).await;
    } else if let Some(ClientHeader { addr, security, arrived_at }) = ClientHeader::from_frame(&head) {
        let wire: Wire = Either::Right(Box::new(stream));
        let arrival = Arrival { wire, security, source: addr, at: arrived_at, via: Some(via), hop: None };
        if let Ok(listener) = timeout(HEAD_TIMEOUT, handoff.listener()).await {
            // Sending fails only if the listener has ended meanwhile.
            let _ = listener.send(arrival).await;
        }
    }
}

fn multiplex(channel: Channel, tasks: &Tasks) -> StreamOpener {
    let (opener, running) = StreamOpener::new(channel.into_inner(), mux_config());
    tasks.spawn("connection to the leader", running);
    opener
}

/// Converts a site to the form in which it is sent to the leader.
pub(super) fn addresses_of(Site { stun, relay }: &Site) -> SiteAddresses {
    let stun = stun.iter().map(|stun| (stun.primary, stun.alternate, stun.alternate_port)).collect();
    SiteAddresses { stun, ips: relay.ips.clone(), tcp: relay.tcp, tls: relay.tls }
}

/// The inverse of [`addresses_of`].
pub(super) fn site_of(SiteAddresses { stun, ips, tcp, tls }: SiteAddresses) -> Site {
    let server = |(primary, alternate, alternate_port)| StunServer { primary, alternate, alternate_port };
    Site { stun: stun.into_iter().map(server).collect(), relay: RelayAccess { ips, tcp, tls } }
}

/// The multiplexer's settings between servers. Both sides have proven the secret of all servers, so the buffers need no limit.
pub(super) fn mux_config() -> yamux::Config {
    let mut config = yamux::Config::default();
    // The listeners of both servers limit the clients. yamux multiplies this number by the credit of a stream.
    let max_streams = usize::MAX / 2 / yamux::DEFAULT_CREDIT as usize;
    config.set_max_connection_receive_window(None).set_max_num_streams(max_streams);
    config
}
