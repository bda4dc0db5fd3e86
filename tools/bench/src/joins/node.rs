//! One node: the SDK's agent, and a WebSocket.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ed25519_dalek::SigningKey;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{SinkExt as _, StreamExt as _};
use meetpoint_agent::{Agent, BackoffConfig, Config, Event, Input, Interface, Output, ServerRank, Trial};
use meetpoint_proto::wire::{ClientMessage, Pass, ServerMessage, decode_server, encode};
use meetpoint_proto::{JoinToken, NodeId};
use meetpoint_test_support::passes;
use tokio::sync::OwnedSemaphorePermit;
use tokio_tungstenite::tungstenite::Message;
use tokio_util::sync::CancellationToken;

use super::dial::{Dialer, Opened, Socket, is_overload};
use super::stats::{Report, Reporter};
use crate::HarnessError;

/// The start of a page of the directory. Nodes read it but do not decode it, which would take the cores from the servers.
const DIRECTORY_PAGE: &str = r#"{"type":"peers","#;

/// One node in so many connects to the next one when the leader is killed.
const NODES_PER_CALLER: u32 = 20;
/// The place of the caller in each such group.
pub(super) const CALLER: u32 = 0;
/// The place of the node that asks for an introduction to the next one while all are connected.
pub(super) const PROBER: u32 = 2;
/// The time between the requests of two probers.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_millis(5);
/// The port that these nodes and their peers name as their candidate. Nothing is sent to it.
const CANDIDATE_PORT: u16 = 4000;
/// As long as the certificate of a node with a token, so that neither is renewed during a run.
const PASS_LIFETIME: Duration = Duration::from_secs(86_400);

/// The addresses and the token with which nodes join the server.
pub(super) struct Server {
    /// The HTTP addresses of this server and the others.
    http: Vec<SocketAddr>,
    /// Without a token, nodes join by passes.
    token: Option<JoinToken>,
    dialer: Dialer,
    /// Cancelled when the probers are to begin.
    pub(super) probing: CancellationToken,
    /// Cancelled when the leader has been killed.
    pub(super) killed: CancellationToken,
}

impl Server {
    pub(super) fn new(http: Vec<SocketAddr>, token: Option<&str>, tls: bool) -> Result<Self, HarnessError> {
        let token = token.map(str::parse::<JoinToken>).transpose();
        let token = token.map_err(|error| HarnessError::Unexpected(format!("the join token: {error}")))?;
        let dialer = Dialer::new(tls)?;
        Ok(Self { http, token, dialer, probing: CancellationToken::new(), killed: CancellationToken::new() })
    }
}

type Opening = BoxFuture<'static, io::Result<Box<Opened>>>;

/// A simulated node: an agent and its control connection.
pub(super) struct Node {
    agent: Agent,
    source: Ipv4Addr,
    server: Arc<Server>,
    socket: Option<Socket>,
    /// The connection that is being opened. The agent's timers keep running meanwhile.
    opening: Option<Opening>,
    trials: FuturesUnordered<BoxFuture<'static, (usize, Trial)>>,
    /// The node's place among those that are trying to join for the first time.
    waiting: Option<OwnedSemaphorePermit>,
    is_member: bool,
    call: Call,
    probe: Probe,
    number: u32,
}

/// A node's part in the introductions while all are connected. They bypass the agents, whose checks would fail and be repeated.
#[derive(Clone, Copy)]
enum Probe {
    None,
    Peer,
    Planned,
    Due(Instant),
    /// The request that was due at this time is open.
    Sent(Instant),
}

/// A node's connect to a peer when the leader is killed.
enum Call {
    /// The node makes none, or has got the answer.
    None,
    /// The name of the peer.
    Planned(String),
    Made,
}

enum Next {
    Frame(Option<Message>),
    Opened(io::Result<Box<Opened>>),
    Tried(usize, Trial),
    Alarm,
    LeaderKilled,
    Probing,
    ProbeDue(Instant),
}

impl Node {
    /// The node with this number, of `count`.
    pub(super) fn new(number: u32, count: u32, source: Ipv4Addr, server: Arc<Server>) -> Self {
        let mut seed = key_seed(number);
        let config = config(&seed, server.token.clone(), number);
        let sign = || Pass(passes::sign(NodeId::from(&config.key), &format!("user-{number}"), PASS_LIFETIME));
        let pass = server.token.is_none().then(sign);
        seed[31] = 2;
        let ranks = vec![ServerRank::default(); server.http.len()];
        let agent = Agent::with_servers(config, ranks, seed);
        let place = number % NODES_PER_CALLER;
        let probe = match place {
            PROBER if number + 1 < count => Probe::Planned,
            _ if place == PROBER + 1 => Probe::Peer,
            _ => Probe::None,
        };
        let mut node = Self {
            agent,
            source,
            server,
            socket: None,
            opening: None,
            trials: FuturesUnordered::new(),
            waiting: None,
            is_member: false,
            call: Call::None,
            probe,
            number,
        };
        if pass.is_some() {
            node.feed(Input::Pass(pass));
        }
        if place <= PROBER + 1 {
            let list = vec![Interface { ip: source.into(), prefix_len: 8 }];
            node.feed(Input::Interfaces { list, port_v4: Some(CANDIDATE_PORT), port_v6: None });
        }
        if place == CALLER && number + 1 < count {
            node.call = Call::Planned(node.peer());
        }
        node
    }

    /// The next node's name. With a pass it can't choose one, so its id stands in.
    fn peer(&self) -> String {
        let next = self.number + 1;
        match self.server.token {
            Some(_) => name(next),
            None => NodeId::from(&SigningKey::from_bytes(&key_seed(next))).to_string(),
        }
    }

    /// Joins when it is due, and stays until it is dropped or refused for good.
    pub(super) async fn run(
        mut self,
        due: Instant,
        waiting: Option<OwnedSemaphorePermit>,
        reporter: Reporter,
    ) {
        self.waiting = waiting;
        tokio::time::sleep_until(due.into()).await;
        self.agent.handle_timeout(Instant::now());
        let mut first = Some(due);
        while self.perform(&reporter, &mut first).await {
            match self.next().await {
                Next::Frame(Some(Message::Text(text))) if text.starts_with(DIRECTORY_PAGE) => {}
                Next::Frame(Some(Message::Text(text))) => match decode_server(&text) {
                    Ok(message) => self.take(message, &reporter),
                    Err(_) => self.close(),
                },
                Next::Frame(Some(Message::Close(_)) | None) => self.close(),
                Next::Frame(Some(_)) => {}
                Next::Opened(Ok(opened)) => {
                    let Opened { socket, local, remote } = *opened;
                    self.opening = None;
                    self.socket = Some(socket);
                    self.feed(Input::ControlOpened { local, remote });
                }
                Next::Opened(Err(error)) if is_overload(&error) => {
                    self.disconnect();
                    self.feed(Input::ControlShed);
                }
                Next::Opened(Err(_)) => self.close(),
                Next::Tried(server, trial) => self.feed(Input::ServerTried { server, trial }),
                Next::Alarm => self.agent.handle_timeout(Instant::now()),
                Next::Probing => {
                    self.probe =
                        Probe::Due(Instant::now() + PROBE_INTERVAL * (self.number / NODES_PER_CALLER));
                }
                Next::ProbeDue(at) => {
                    self.probe = Probe::Sent(at);
                    let peer = self.peer();
                    self.send(&ClientMessage::Connect { request: 1, peer, wait: false, traceparent: None })
                        .await;
                }
                Next::LeaderKilled => {
                    if let Call::Planned(peer) = std::mem::replace(&mut self.call, Call::Made) {
                        self.feed(Input::Connect { request: 1, peer, wait: false });
                    }
                }
            }
        }
    }

    fn take(&mut self, message: ServerMessage, reporter: &Reporter) {
        match (self.probe, &message) {
            (Probe::Sent(due), ServerMessage::Introduction(_)) => {
                return reporter.send(Report::Probed(due.elapsed()));
            }
            (Probe::Peer, ServerMessage::Introduction(_)) => return,
            _ => {}
        }
        match (&self.call, &message) {
            (Call::Made, ServerMessage::Welcome(_) | ServerMessage::Resumed(_)) => {
                reporter.send(Report::CallerServed);
            }
            (Call::Made, ServerMessage::Introduction(_) | ServerMessage::ConnectFailed { .. }) => {
                let is_introduced = matches!(message, ServerMessage::Introduction(_));
                reporter.send(Report::CallAnswered { is_introduced });
                self.call = Call::None;
            }
            _ => {}
        }
        self.feed(Input::ControlMessage(message));
    }

    /// Carries out the agent's outputs; false when the agent has ended.
    async fn perform(&mut self, reporter: &Reporter, first: &mut Option<Instant>) -> bool {
        while let Some(output) = self.agent.poll_output() {
            match output {
                Output::OpenControl { server } => self.open(server, reporter),
                Output::TryServer { server } => self.try_server(server, reporter),
                Output::CloseControl => self.disconnect(),
                Output::SendControl(message) => self.send(&message).await,
                Output::Event(Event::Joined { .. }) => {
                    self.waiting = None;
                    let is_resumed = std::mem::replace(&mut self.is_member, true);
                    let first_after = first.take().map(|due| due.elapsed());
                    reporter.send(Report::Joined { first_after, is_resumed });
                }
                Output::Event(Event::Disconnected { refusal, .. }) => {
                    reporter.send(Report::from_refusal(refusal.as_ref()));
                    if std::mem::take(&mut self.is_member) {
                        reporter.send(Report::Left);
                    }
                }
                Output::Ended(ended) => {
                    if let meetpoint_agent::Ended::Rejected(refusal) = ended {
                        reporter.send(Report::from_refusal(Some(&refusal)));
                    }
                    if self.is_member {
                        reporter.send(Report::Left);
                    }
                    return false;
                }
                // Everything else is about UDP and peers.
                _ => {}
            }
        }
        true
    }

    async fn send(&mut self, message: &ClientMessage) {
        let Some(socket) = &mut self.socket else { return };
        if socket.send(Message::text(encode(message))).await.is_err() {
            self.close();
        }
    }

    async fn next(&mut self) -> Next {
        let due = self.agent.poll_timeout();
        let probe_due = if let Probe::Due(at) = self.probe { Some(at) } else { None };
        let control = async {
            match (&mut self.socket, &mut self.opening) {
                (Some(socket), _) => Next::Frame(socket.next().await.and_then(Result::ok)),
                (None, Some(opening)) => Next::Opened(opening.await),
                (None, None) => std::future::pending().await,
            }
        };

        tokio::select! {
            // Messages come before timers, so that this process's lag is not blamed on the server.
            biased;
            next = control => next,
            Some((server, trial)) = self.trials.next() => Next::Tried(server, trial),
            _ = alarm(due) => Next::Alarm,
            at = alarm(probe_due) => Next::ProbeDue(at),
            () = self.server.probing.cancelled(), if matches!(self.probe, Probe::Planned) => Next::Probing,
            () = self.server.killed.cancelled(), if matches!(self.call, Call::Planned(_)) => Next::LeaderKilled,
        }
    }

    fn open(&mut self, server: usize, reporter: &Reporter) {
        // The agent emits no event when it abandons an unresponsive server for another one.
        if std::mem::take(&mut self.is_member) {
            reporter.send(Report::Left);
        }

        reporter.send(Report::Attempt);
        self.socket = None;
        self.opening = Some(self.dial(server));
    }

    /// Probes a server as the SDK does, by opening a control channel and closing it.
    fn try_server(&mut self, server: usize, reporter: &Reporter) {
        reporter.send(Report::Trial);

        let opening = self.dial(server);
        self.trials.push(Box::pin(async move {
            let Ok(mut opened) = opening.await else { return (server, Trial::Failed) };
            let _ = opened.socket.send(Message::Close(None)).await;
            (server, Trial::Opened)
        }));
    }

    fn dial(&self, index: usize) -> Opening {
        let server = Arc::clone(&self.server);
        let source = self.source;
        Box::pin(async move { server.dialer.dial(source, server.http[index]).await })
    }

    fn disconnect(&mut self) {
        self.socket = None;
        self.opening = None;
    }

    fn close(&mut self) {
        self.disconnect();
        self.feed(Input::ControlClosed);
    }

    fn feed(&mut self, input: Input<'_>) {
        self.agent.handle(Instant::now(), input);
    }
}

/// Waits until this time, and returns it. Without one it waits for ever.
async fn alarm(due: Option<Instant>) -> Instant {
    let Some(at) = due else { return std::future::pending().await };
    tokio::time::sleep_until(at.into()).await;
    at
}

/// The number of nodes at this place of their groups that have a next node.
pub(super) const fn count_at(place: u32, nodes: u32) -> u32 {
    nodes.saturating_sub(place + 1).div_ceil(NODES_PER_CALLER)
}

fn key_seed(number: u32) -> [u8; 32] {
    let mut seed = [0; 32];
    seed[..4].copy_from_slice(&number.to_be_bytes());
    seed[31] = 1;
    seed
}

fn name(number: u32) -> String {
    format!("node-{number}")
}

fn config(seed: &[u8; 32], token: Option<JoinToken>, number: u32) -> Config {
    Config {
        key: SigningKey::from_bytes(seed),
        cluster: "default".parse().expect("a name"),
        name: name(number).parse().expect("a name"),
        ephemeral: token.is_none(),
        token,
        secrets: Vec::new(),
        membership: None,
        profile: Default::default(),
        declared: None,
        node_addr: None,
        expect: None,
        renamable: false,
        version: "bench".to_owned(),
        backoff: BackoffConfig::default(),
    }
}
