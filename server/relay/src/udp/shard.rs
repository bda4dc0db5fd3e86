//! The event loop of a shard, which is a thread with its own STUN server and sockets.
//!
//! The kernel assigns clients to shards by their address and port, so a client always reaches the
//! same shard. In each iteration, the thread receives a batch from every ready socket and then
//! sends all of the resulting packets. Handling a packet never blocks on another thread.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use meetpoint_io::frame_queue;
use meetpoint_turn::{Input, ListenerId, Output, Relay, RelayId, ShardMessage, StunServer};
use meetpoint_xdp::KernelChannels;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tracing::{debug, error, trace};

use super::cross_shard::ShardLinks;
use super::inbox::{InboxReceiver, Inboxes, Message, SharedHandle, StreamInput};
use super::outbox::Outbox;
use super::relay_sockets::RelaySockets;
use super::socket_types::{IcmpError, Ready, SocketKind, Via};
use super::system::{self, Poller, Receiver};
use crate::keys::RelayKeys;
use crate::sockets::bind_relay;
use crate::stun_channel::{StunObservation, StunRequest};

/// The most messages handled in one round, so that many of them do not delay packets.
const MAX_MESSAGES_PER_ROUND: usize = 256;
/// The most errors read from a relay socket in one round.
const MAX_ERRORS_PER_ROUND: usize = 16;
/// How often the machine is told the wall time, by which credentials expire, and changed keys.
const WALL_INTERVAL: Duration = Duration::from_millis(500);
/// A pause after an error of the poller, which could return at once again and again.
const ERROR_PAUSE: Duration = Duration::from_millis(10);
/// WSAEMFILE, or ENFILE and EMFILE. The standard library has no stable error kind for them.
const OUT_OF_DESCRIPTORS: &[i32] = if cfg!(windows) { &[10_024] } else { &[23, 24] };

/// A token of the poller is a listener's index, `INBOX_TOKEN`, or a relay socket's index with `RELAY_TOKEN_BIT` set.
const INBOX_TOKEN: u64 = 1 << 32;
const RELAY_TOKEN_BIT: u64 = 1 << 33;

/// A listener's socket.
pub(super) struct ListenerSocket {
    pub(super) socket: UdpSocket,
    pub(super) kind: SocketKind,
}

/// A shard whose thread does not run yet.
pub(super) struct Shard {
    machine: StunServer,
    poller: Poller,
    listeners: Vec<ListenerSocket>,
    kernel: Option<KernelChannels>,
    channels: ShardChannels,
    relays: RelaySockets,
}

/// The shard's channels to the rest of the server.
pub(super) struct ShardChannels {
    pub(super) messages: InboxReceiver,
    pub(super) inboxes: Inboxes,
    pub(super) observations: mpsc::Sender<StunObservation>,
    pub(super) keys: watch::Receiver<RelayKeys>,
    /// Checked in each round. The caller that cancels it also has to wake the thread.
    pub(super) stop: CancellationToken,
}

/// The state of a running shard.
struct RunningShard {
    machine: StunServer,
    poller: Poller,
    messages: InboxReceiver,
    receiver: Receiver,
    sockets: Sockets,
    kernel: Option<KernelChannels>,
    observations: mpsc::Sender<StunObservation>,
    keys: watch::Receiver<RelayKeys>,
    next_wall: Instant,
    stop: CancellationToken,
}

/// A shard's sockets, and the packets that wait to be sent.
struct Sockets {
    listeners: Vec<ListenerSocket>,
    relays: RelaySockets,
    out: Egress,
}

/// The queues of outgoing packets: to UDP sockets, to other shards, and to connections.
struct Egress {
    outbox: Outbox,
    links: ShardLinks,
    /// Connections over TCP and TLS, by listener and remote address.
    streams: HashMap<(ListenerId, SocketAddr), frame_queue::Sender>,
    /// The id of the first listener for TCP or TLS. All lower ids are those of UDP listeners.
    first_stream: u8,
}

impl Shard {
    /// `listeners` has each socket at the index of its [`ListenerId`].
    pub(super) fn new(
        machine: StunServer,
        listeners: Vec<ListenerSocket>,
        kernel: Option<KernelChannels>,
        channels: ShardChannels,
        shares_ports: bool,
    ) -> io::Result<Self> {
        let mut poller = Poller::new(channels.messages.wakeup(), INBOX_TOKEN)?;
        for (listener, index) in listeners.iter().zip(0..) {
            poller.watch(&listener.socket, index)?;
        }
        Ok(Self { machine, poller, listeners, kernel, channels, relays: RelaySockets::new(shares_ports) })
    }

    /// Serves until it is told to stop.
    pub(super) fn run(self) {
        let Self { machine, poller, listeners, kernel, channels, relays } = self;
        let ShardChannels { messages, inboxes, observations, keys, stop } = channels;
        let first_stream = listeners.len() as u8;
        let out = Egress {
            outbox: Outbox::new(),
            links: ShardLinks::new(inboxes),
            streams: HashMap::new(),
            first_stream,
        };
        let running = RunningShard {
            machine,
            poller,
            messages,
            receiver: Receiver::new(),
            sockets: Sockets { listeners, relays, out },
            kernel,
            observations,
            keys,
            next_wall: Instant::now(),
            stop,
        };
        running.run();
    }
}

impl RunningShard {
    fn run(mut self) {
        // Set the wall time before the first datagram: checking credentials needs it.
        self.sync_wall_time(Instant::now());
        apply_keys(&mut self.keys, &mut self.machine, Instant::now());
        let mut ready = Vec::new();
        while !self.stop.is_cancelled() {
            ready.clear();
            if let Err(error) = self.poller.wait(&mut ready, self.timeout())
                && error.kind() != io::ErrorKind::Interrupted
            {
                debug!(%error, "failed to poll STUN sockets");
                std::thread::sleep(ERROR_PAUSE);
            }
            self.round(&ready);
        }
    }

    /// Handles everything that is ready or due, and sends what follows from it.
    fn round(&mut self, ready: &[Ready]) {
        let now = Instant::now();
        for event in ready {
            self.handle_event(now, *event);
        }
        if self.next_wall <= now {
            self.sync_wall_time(now);
        }
        if self.machine.poll_timeout().is_some_and(|due| due <= now) {
            self.machine.handle_timeout(now);
        }
        self.execute(now);
        self.sockets.flush();
        if let Some(kernel) =
            self.kernel.as_mut().filter(|kernel| kernel.poll_timeout().is_some_and(|due| due <= now))
        {
            kernel.renew(now, |id, traffic| self.machine.renew_offload(now, id, traffic));
            self.execute(now);
        }
    }

    /// The time until something is due.
    fn timeout(&self) -> Duration {
        let timers =
            [self.machine.poll_timeout(), self.kernel.as_ref().and_then(KernelChannels::poll_timeout)];
        let due = timers.into_iter().flatten().fold(self.next_wall, Instant::min);
        due.saturating_duration_since(Instant::now())
    }

    fn sync_wall_time(&mut self, now: Instant) {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let unix_ms = u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX);
        self.machine.handle(now, Input::Wall { unix_ms });
        // Revoked keys end allocations also while no client sends.
        apply_changed_keys(&mut self.keys, &mut self.machine, now);
        self.next_wall = now + WALL_INTERVAL;
    }

    fn handle_event(&mut self, now: Instant, Ready { token, has_errors }: Ready) {
        match (token, u8::try_from(token)) {
            (INBOX_TOKEN, _) => self.read_inbox(now),
            (_, Ok(listener)) => self.receive(now, ListenerId(listener)),
            _ => {
                let index = (token & u64::from(u32::MAX)) as usize;
                if has_errors {
                    self.receive_errors(now, index);
                }
                self.receive_relayed(now, index);
            }
        }
        if self.sockets.out.outbox.is_full() {
            self.sockets.flush();
        }
    }

    fn receive(&mut self, now: Instant, id: ListenerId) {
        let Self { machine, receiver, sockets, keys, .. } = self;
        let Some(listener) = sockets.listeners.get(usize::from(id.0)) else { return };
        let out = &mut sockets.out;
        let received = receiver.receive(&listener.socket, listener.kind, |local, source, payload| {
            // Apply key changes after receiving, so that a client that already has a new key can use it.
            apply_changed_keys(keys, machine, now);
            if let Some(relay) = machine.datagram(now, id, local, source, payload) {
                out.relay(&relay);
            }
        });
        if let Err(error) = received {
            debug!(%error, "failed to receive on STUN socket");
        }
        self.execute(now);
    }

    fn receive_relayed(&mut self, now: Instant, index: usize) {
        let Self { machine, receiver, sockets, .. } = self;
        let Some((id, relay)) = sockets.relays.at(index) else { return };
        let out = &mut sockets.out;
        let received = relay.receive(receiver, |_, peer, payload| {
            if let Some(relay) = machine.relayed(now, id, peer, payload) {
                out.relay(&relay);
            }
        });
        if let Err(error) = received {
            trace!(%error, "failed to receive on relay socket");
        }
    }

    /// Reads ICMP errors about datagrams that were sent from a relay socket.
    fn receive_errors(&mut self, now: Instant, index: usize) {
        for _ in 0..MAX_ERRORS_PER_ROUND {
            let Some((id, relay)) = self.sockets.relays.at(index) else { return };
            match system::next_error(&relay.socket) {
                Ok(Some(IcmpError { peer, kind, code, data })) => {
                    self.machine.handle(now, Input::Icmp { at: id, peer, kind, code, data });
                }
                Ok(None) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(error) => {
                    trace!(%error, "failed to read the error queue of a relay socket");
                    return;
                }
            }
        }
    }

    fn read_inbox(&mut self, now: Instant) {
        for _ in 0..MAX_MESSAGES_PER_ROUND {
            match self.messages.next() {
                None => return,
                Some(Message::Broker(request)) => self.machine.handle(now, input_of(now, request)),
                Some(Message::Inside(batch)) => {
                    let Self { machine, sockets, .. } = self;
                    batch.unpack(|from, holder, to, payload| {
                        if let Some(relay) = machine.from_shard(now, from, holder, to, payload) {
                            sockets.out.relay(&relay);
                        }
                    });
                }
                Some(Message::FromShard(message)) => self.machine.handle(now, Input::FromShard(message)),
                Some(Message::Adopt(socket, message)) => self.adopt(now, socket, message),
                Some(Message::SharedSocket(handle)) => self.use_shared_socket(handle),
                Some(Message::Policy(policy)) => self.machine.handle(now, Input::Policy(policy)),
                Some(Message::Addresses(addresses)) => self.machine.handle(now, Input::Addresses(addresses)),
                Some(Message::Query(query)) => query.answer(&mut self.machine),
                Some(Message::Stream(input)) => self.stream(now, input),
            }
            self.execute(now);
        }
    }

    fn stream(&mut self, now: Instant, input: StreamInput) {
        match input {
            StreamInput::Opened { listener, source, replies } => {
                self.sockets.out.streams.insert((listener, source), replies);
            }
            StreamInput::Frame { listener, source, bytes } => {
                apply_changed_keys(&mut self.keys, &mut self.machine, now);
                if let Some(relay) = self.machine.datagram(now, listener, None, source, &bytes) {
                    self.sockets.out.relay(&relay);
                }
            }
            StreamInput::Closed { listener, source } => {
                self.sockets.out.streams.remove(&(listener, source));
                self.machine.handle(now, Input::Disconnected { listener, source });
            }
        }
    }

    /// Carries out the outputs of the STUN server.
    fn execute(&mut self, now: Instant) {
        while let Some(output) = self.machine.poll_output() {
            match output {
                Output::Transmit { listener, local, to, payload } => {
                    self.sockets.out.send(listener, local, to, [&payload, &[], &[]]);
                }
                Output::Probe { from, to, payload } => self.probe(from, to, &payload),
                Output::Observed { username, source, .. } => self.observed(&username, source),
                Output::Claimed { presence, source } => {
                    self.report_observation(StunObservation::Claimed { presence, source });
                }
                Output::Allocated { presence, relayed } => {
                    self.report_observation(StunObservation::Allocated {
                        presence,
                        relayed: relayed.into_iter().flatten().collect(),
                    });
                }
                // For the broker this is the same as a node that can't be reached: no probe arrives.
                Output::DialBackImpossible { to, .. } => trace!(
                    %to,
                    "no suitable source address for dial-back"
                ),
                Output::TransmitRelayed { from, to, payload, dont_fragment } => {
                    let relay = Relay::ToPeer { from, to, payload: &payload, dont_fragment };
                    self.sockets.out.relay(&relay);
                }
                Output::OpenRelay { id, bind } => self.open_relay(now, id, bind),
                Output::CloseStream { listener, client } => {
                    self.sockets.out.streams.remove(&(listener, client));
                }
                Output::CloseRelay { id } => drop(self.take_relay(id)),
                Output::StartOffload { id, offload } => {
                    if let Some(kernel) = &mut self.kernel {
                        kernel.start(now, id, &offload);
                    }
                }
                Output::StopOffload { id } => {
                    let traffic = self.kernel.as_mut().map(|kernel| kernel.stop(id)).unwrap_or_default();
                    self.machine.handle(now, Input::OffloadStopped { id, traffic });
                }
                Output::ToShard { shard, message } => {
                    self.sockets.out.links.send(shard, Message::FromShard(message));
                }
                Output::HandOver { id, shard, message } => {
                    let socket = self.take_relay(id);
                    if socket.is_some() || self.sockets.relays.are_shared {
                        self.sockets.out.links.send(shard, Message::Adopt(socket, message));
                    }
                }
            }
        }
    }

    /// Sends a dial-back from a new socket. A failure is treated like a lost packet.
    fn probe(&self, from: ListenerId, to: SocketAddr, payload: &[u8]) {
        let Some(listener) = self.sockets.listeners.get(usize::from(from.0)) else { return };
        let sent = || {
            let from = SocketAddr::new(listener.socket.local_addr()?.ip(), 0);
            UdpSocket::bind(from)?.send_to(payload, to)
        };
        if let Err(error) = sent() {
            debug!(%error, %to, "failed to send dial-back");
        }
    }

    fn observed(&self, username: &str, source: SocketAddr) {
        let Some(presence) = meetpoint_turn::node_presence(username) else { return };
        self.report_observation(StunObservation::Observed { presence, source });
    }

    fn report_observation(&self, seen: StunObservation) {
        if self.observations.try_send(seen).is_err() {
            trace!("broker queue is full; dropping STUN observation");
        }
    }

    fn open_relay(&mut self, now: Instant, id: RelayId, bind: SocketAddr) {
        if self.sockets.relays.are_shared {
            return self.machine.handle(now, Input::RelayOpened { id });
        }

        let opened = bind_relay(bind).and_then(|socket| self.watch(id, Arc::new(socket)));
        let input = match opened {
            Ok(()) => Input::RelayOpened { id },
            Err(error) => {
                debug!(%error, %bind, "failed to open relay socket");
                if error.raw_os_error().is_some_and(|code| OUT_OF_DESCRIPTORS.contains(&code)) {
                    Input::OutOfDescriptors { id }
                } else {
                    Input::RelayFailed { id, is_port_taken: error.kind() == io::ErrorKind::AddrInUse }
                }
            }
        };
        self.machine.handle(now, input);
    }

    /// Removes a relay socket. It is closed unless the caller keeps it.
    fn take_relay(&mut self, id: RelayId) -> Option<Arc<UdpSocket>> {
        // Packets that are queued for this socket are sent first.
        self.sockets.flush();
        let socket = self.sockets.relays.take(id)?;
        self.poller.unwatch(&socket, relay_token(id));
        Some(socket)
    }

    /// Takes a relay socket of another shard.
    fn adopt(&mut self, now: Instant, socket: Option<Arc<UdpSocket>>, message: ShardMessage) {
        let Some((id, socket)) = self.machine.adopt(now, message).zip(socket) else { return };
        if let Err(error) = self.watch(id, socket) {
            debug!(%error, "failed to take over relay socket from another shard");
        }
    }

    /// Adds the socket of a shared port, or replaces it after the relay's address has changed.
    fn use_shared_socket(&mut self, SharedHandle { id, socket, is_reader }: SharedHandle) {
        self.take_relay(id);

        if !is_reader {
            self.sockets.relays.insert(id, socket);
        } else if let Err(error) = self.watch(id, socket) {
            error!(%error, "failed to poll a shared relay port");
        }
    }

    fn watch(&mut self, id: RelayId, socket: Arc<UdpSocket>) -> io::Result<()> {
        self.poller.watch(&socket, relay_token(id))?;
        self.sockets.relays.insert(id, socket);
        Ok(())
    }
}

impl Sockets {
    fn flush(&mut self) {
        let Self { listeners, relays, out } = self;
        out.outbox.flush(|via, group| {
            let socket = match via {
                Via::Listener { index, .. } => {
                    listeners.get(usize::from(index)).map(|listener| &listener.socket)
                }
                Via::Relay { index, dont_fragment } => relays.ready_to_send(index, dont_fragment),
            };
            if let Some(socket) = socket {
                group.send(socket);
            }
        });
        out.links.flush();
    }
}

impl Egress {
    /// Adds a relayed packet.
    fn relay(&mut self, relay: &Relay<'_>) {
        match relay {
            Relay::ToPeer { from, to, payload, dont_fragment } => {
                let via = Via::Relay { index: from.index() as u32, dont_fragment: *dont_fragment };
                self.outbox.push(via, *to, [payload, &[], &[]]);
            }
            Relay::ToShard { shard, from, holder, to, payload } => {
                self.links.push(*shard, *from, *holder, *to, payload);
            }
            Relay::ToClient { listener, local, to, head, payload, tail } => {
                self.send(*listener, *local, *to, [head, payload, tail]);
            }
        }
    }

    fn send(&mut self, listener: ListenerId, local: Option<IpAddr>, to: SocketAddr, parts: [&[u8]; 3]) {
        if listener.0 < self.first_stream {
            self.outbox.push(Via::Listener { index: listener.0, local }, to, parts);
        } else if let Some(replies) = self.streams.get(&(listener, to)) {
            // If the client does not read, this is lost, as a datagram would be.
            let _ = replies.send(parts.concat());
        }
    }
}

fn relay_token(id: RelayId) -> u64 {
    RELAY_TOKEN_BIT | id.index() as u64
}

/// Gives the machine the current keys for credentials.
fn apply_keys(keys: &mut watch::Receiver<RelayKeys>, machine: &mut StunServer, now: Instant) {
    let RelayKeys { secrets, users, restrictions } = keys.borrow_and_update().clone();
    machine.handle(now, Input::Secrets(secrets));
    machine.handle(now, Input::Users(users));
    machine.handle(now, Input::Restrictions(restrictions));
}

/// Gives the machine the current keys if they have changed.
fn apply_changed_keys(keys: &mut watch::Receiver<RelayKeys>, machine: &mut StunServer, now: Instant) {
    if keys.has_changed().unwrap_or(false) {
        apply_keys(keys, machine, now);
    }
}

/// The input for a request of the broker.
fn input_of(now: Instant, request: StunRequest) -> Input<'static> {
    match request {
        StunRequest::DialBack { to, nonce, .. } => Input::DialBack { to, nonce: *nonce.as_bytes() },
        // See `StunRequest::removed`.
        StunRequest::Introduced { a, b, .. } if a == b => Input::Removed { node: a },
        StunRequest::Introduced { a, b, lifetime } => Input::Introduced { a, b, until: now + lifetime },
        StunRequest::Ended { presence } => Input::Parted { node: presence },
    }
}
