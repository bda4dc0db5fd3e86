//! Runs the control channel to the server, and probes other servers.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use meetpoint_agent::{Input, Limit, Trial};
use meetpoint_proto::host_proof::HostTrust;
use meetpoint_proto::wire::{ClientMessage, Refusal, ServerMessage};
use meetpoint_proto::{Code, addr};
use tokio::sync::mpsc;

use super::server_probes::Probes;
use super::{Driver, Stage};
use crate::api::explain::{OwnNetwork, Sighting};
use crate::clock;
use crate::network::interfaces::{self, Gateway};
use crate::server::control::{self, Channel, ControlEvent};
use crate::server::stream::ClosesConnections;
use crate::server::stream::OpenError;
use crate::sources::SourceEvent;
use crate::sources::pool::ConnectFailure;

/// The capacity of the queue of control events. Each event is at most 64 KiB.
const CONTROL_QUEUE: usize = 64;

/// The capacity of the queue of [`control::probe_server`] results. The agent probes one server at a
/// time.
const TRIAL_QUEUE: usize = 4;

/// An event of a [`ServerLink`].
#[allow(clippy::large_enum_variant, reason = "never stored, and boxing would allocate for each message")]
pub(super) enum LinkEvent {
    /// The control channel with this number has reported an event.
    Control { number: u64, event: ControlEvent },
    /// The probe of a server has completed.
    Probed { server: usize, trial: Trial },
}

/// How the machine reaches a server.
#[derive(Debug, PartialEq)]
pub(super) struct ServerRoute {
    pub(super) server: SocketAddr,
    /// The local address from which the machine sends to the server.
    pub(super) source: Option<IpAddr>,
    pub(super) gateway: Option<Gateway>,
}

/// The current control channel, and the state that carries over to the next one.
pub(super) struct ServerLink {
    channel: Option<Channel>,
    /// Identifies the current channel. Events with any other number are stale.
    channel_number: u64,
    /// The agent's number for the server of the latest channel.
    server: usize,
    /// The route of the latest channel that has opened, as it was last read.
    route: Option<ServerRoute>,
    /// Whether the latest channel is a WebSocket on which nothing has arrived. Some proxies allow a
    /// WebSocket to open and then drop its frames, so the next channel tries long polling first.
    is_websocket_silent: bool,
    /// Whether a permanent failure has been logged since the node last joined.
    has_warned: bool,
    closes_connections: ClosesConnections,
    /// The seeds in the latest welcome, until the agent has verified it.
    welcome_seeds: (Vec<String>, Option<HostTrust>),
    event_sender: mpsc::Sender<(u64, ControlEvent)>,
    events: mpsc::Receiver<(u64, ControlEvent)>,
    trial_sender: mpsc::Sender<(usize, Trial)>,
    trials: mpsc::Receiver<(usize, Trial)>,
    probes: Probes,
}

impl ServerLink {
    pub(super) fn new() -> Self {
        let (event_sender, events) = mpsc::channel(CONTROL_QUEUE);
        let (trial_sender, trials) = mpsc::channel(TRIAL_QUEUE);

        Self {
            channel: None,
            channel_number: 0,
            server: 0,
            route: None,
            is_websocket_silent: false,
            has_warned: false,
            closes_connections: Arc::default(),
            welcome_seeds: (Vec::new(), None),
            event_sender,
            events,
            trial_sender,
            trials,
            probes: Probes::default(),
        }
    }

    /// Waits for the next event. This method is cancel safe.
    pub(super) async fn next(&mut self) -> LinkEvent {
        tokio::select! {
            Some((number, event)) = self.events.recv() => LinkEvent::Control { number, event },
            Some((server, trial)) = self.trials.recv() => LinkEvent::Probed { server, trial },
            else => std::future::pending().await,
        }
    }

    /// Returns the agent's number for the server of the latest channel.
    pub(super) fn server(&self) -> usize {
        self.server
    }

    pub(super) fn closes_connections(&self) -> ClosesConnections {
        Arc::clone(&self.closes_connections)
    }

    pub(super) fn take_welcome_seeds(&mut self) -> (Vec<String>, Option<HostTrust>) {
        std::mem::take(&mut self.welcome_seeds)
    }

    /// Makes the next channel try a WebSocket first, even if the latest one has been silent.
    pub(super) fn retry_websocket(&mut self) {
        self.is_websocket_silent = false;
    }

    /// Reads the route to the server again, and returns it if it has changed.
    pub(super) fn refresh_route(&mut self) -> Option<&ServerRoute> {
        let server = self.route.as_ref()?.server;
        let source = interfaces::source_towards(server);
        let route = Some(ServerRoute { server, source, gateway: interfaces::default_gateway() });
        if route == self.route {
            return None;
        }

        self.route = route;
        self.retry_websocket();
        self.route.as_ref()
    }

    /// Closes the channel once its queued messages have been sent, and ignores its further events.
    pub(super) fn close_channel(&mut self) {
        self.channel = None;
        self.channel_number += 1;
    }

    /// Discards all queued and future events.
    pub(super) fn close_queues(&mut self) {
        self.events.close();
        // A channel that is still opening waits for the reply to one of these events.
        while self.events.try_recv().is_ok() {}
        self.trials.close();
    }
}

impl Driver {
    pub(super) fn open_control(&mut self, server: usize) {
        self.link.channel_number += 1;
        self.link.server = server;

        if self.parts.servers.is_withdrawn(server) {
            // The agent only tries a withdrawn server if it knows no other.
            self.link.channel = None;
            self.set_failure(Some(ConnectFailure::Withdrawn));
            return self.feed(Input::ControlClosed);
        }

        let Some(options) = self.parts.servers.get(server).cloned() else { return };
        let polling_first = std::mem::take(&mut self.link.is_websocket_silent);
        let max_peers = self.parts.mux.paths().max_peers();
        let events = self.link.event_sender.clone();
        let (channel, task) =
            Channel::open(options, polling_first, max_peers, self.link.channel_number, events);

        self.spawn("control channel", task);
        self.link.channel = Some(channel);
    }

    pub(super) fn send_control(&mut self, mut message: ClientMessage) {
        if let ClientMessage::Connect { peer, traceparent, .. } = &mut message {
            *traceparent = self.parts.shared.traced_connects.of(peer);
        }

        if self.link.channel.as_ref().is_some_and(|channel| !channel.send(message)) {
            // The channel is stuck, so report it to the agent as closed.
            self.parts.mux.limits.reached(Limit::ControlQueue);
            self.link.close_channel();
            self.feed(Input::ControlClosed);
        }
    }

    pub(super) fn try_server(&mut self, server: usize) {
        let Some(options) = self.parts.servers.get(server).cloned() else { return };
        let trials = self.link.trial_sender.clone();
        let probing = self.link.probes.start(server, control::probe_server(options));

        self.spawn("server probe", async move {
            let Some(trial) = probing.await else {
                return;
            };
            // The driver may have stopped.
            let _ = trials.send((server, trial)).await;
        });
    }

    pub(super) fn on_link_event(&mut self, event: LinkEvent) {
        match event {
            LinkEvent::Control { number, event } => self.on_control_event(number, event),
            LinkEvent::Probed { server, trial } => self.feed(Input::ServerTried { server, trial }),
        }
    }

    fn on_control_event(&mut self, number: u64, event: ControlEvent) {
        if matches!(event, ControlEvent::Message(ServerMessage::Ping { .. })) {
            self.handle_queued_packets();
        }
        if number != self.link.channel_number {
            return;
        }

        match event {
            ControlEvent::Connected { local, binding, reply } => {
                // A new network restarts the attempt, which should happen before the node joins.
                self.report_interfaces();
                self.perform();

                if number == self.link.channel_number {
                    // The channel may have been cancelled.
                    let _ = reply.send(self.parts.agent.early_join(clock::now(), local, binding));
                }
            }
            ControlEvent::Opened { local, remote, seeds, is_polling, has_early_join } => {
                if !has_early_join {
                    self.parts.agent.cancel_early_join();
                }
                self.parts.shared.set_polls(is_polling);

                // Add the seeds before the server can redirect this node.
                for seed in seeds {
                    self.on_source_event(&SourceEvent::of_seed(seed));
                }

                // The agent restarts the attempt if this reveals a new network, such as NAT64.
                self.report_interfaces();
                self.perform();

                if number == self.link.channel_number {
                    self.link.is_websocket_silent = !is_polling;
                    self.on_control_opened(addr::unmap(local), addr::unmap(remote));
                }
            }
            ControlEvent::Message(ServerMessage::Rejected(refusal))
                if self.may_have_private_route(&refusal) =>
            {
                self.link.close_channel();
                self.set_failure(Some(ConnectFailure::Refused(refusal)));
                self.link.is_websocket_silent = false;
                self.feed(Input::ControlClosed);
            }
            ControlEvent::Message(message) => {
                self.link.is_websocket_silent = false;
                self.inspect_message(&message);
                self.feed(Input::ControlMessage(message));
            }
            ControlEvent::Closed(error) => self.on_control_closed(error),
        }
    }

    /// Returns `true` once if a private cluster rejects the node's public address, and the server's
    /// name may also have a private one. This is common on a home network with global IPv6.
    fn may_have_private_route(&self, refusal: &Refusal) -> bool {
        let server = self.parts.servers.get(self.link.server);

        refusal.code == Code::PublicNodeInPrivateCluster
            && server.is_some_and(|options| options.server.host.parse::<IpAddr>().is_err())
            && self.parts.egress.prefer_private()
    }

    fn on_control_opened(&mut self, local: SocketAddr, remote: SocketAddr) {
        let gateway = interfaces::default_gateway();
        self.link.route = Some(ServerRoute { server: remote, source: Some(local.ip()), gateway });

        self.feed(Input::ControlOpened { local, remote: self.parts.egress.nat64.incoming(remote) });
    }

    /// Handles a channel that has closed, or has failed to open with `error`.
    fn on_control_closed(&mut self, error: Option<OpenError>) {
        self.link.channel = None;

        let input = match &error {
            Some(error) if error.is_overload() => Input::ControlShed,
            Some(error) if error.is_foreign() => Input::ControlIntercepted,
            _ => Input::ControlClosed,
        };
        let failure = match error {
            Some(error) => {
                tracing::debug!(%error, "failed to open control channel");
                ConnectFailure::Open(Arc::new(error))
            }
            None => ConnectFailure::Broke,
        };

        self.set_failure(Some(failure));
        self.report_interfaces();
        self.feed(input);
    }

    /// Applies the parts of a server's message that concern the driver.
    fn inspect_message(&mut self, message: &ServerMessage) {
        match message {
            ServerMessage::Welcome(welcome) => {
                self.link.welcome_seeds = (welcome.seeds.clone(), welcome.trust.clone());
            }
            ServerMessage::Seeds { seeds, trust } if self.parts.agent.is_at_home() => {
                self.update_trust(seeds, trust.as_ref());
                self.replace_servers(seeds);
            }
            ServerMessage::Pong { .. } => self.link.probes.cancel(self.link.server),
            ServerMessage::Redirect { seeds } => self.follow_redirect(seeds),
            ServerMessage::PassRefused(refusal) => {
                tracing::warn!(
                    refusal = %refusal.code,
                    hint = refusal.hint.as_str(),
                    detail = refusal.detail.as_deref(),
                    "server rejected the renewed pass"
                );
            }
            ServerMessage::Introduction(introduction) => {
                let peer = introduction.certificate.node_id;
                self.note_arrival(peer, &introduction.certificate.name);
                if self.parts.shared.path(&peer).is_some() {
                    self.expect_claim(clock::now(), peer);
                }

                let observed = self.parts.agent.observed_addrs();
                let own = OwnNetwork {
                    ips: observed.iter().map(SocketAddr::ip).filter(|ip| addr::is_public(*ip)).collect(),
                    alternate_stun_port: self.parts.agent.alternate_stun_port(),
                };
                self.parts.shared.note_introduction(own, peer, Sighting::of_peer(introduction));

                if let Some(traceparent) = &introduction.traceparent {
                    self.parts.shared.traced_introductions.note(peer, traceparent);
                }
            }
            _ => {}
        }
    }

    /// Records why the current server has not admitted the node, for
    /// [`Builder::start`](crate::Builder::start) and
    /// [`Node::server_error`](crate::Node::server_error).
    pub(super) fn set_failure(&mut self, failure: Option<ConnectFailure>) {
        let has_failed = failure.is_some();
        self.link.has_warned &= has_failed;

        // A member retries forever, so nothing else would tell its user to intervene.
        if let Some(failure) = failure.as_ref().filter(|failure| failure.is_permanent())
            && matches!(*self.parts.stage.borrow(), Stage::Joined)
            && !std::mem::replace(&mut self.link.has_warned, true)
        {
            tracing::warn!("failed to rejoin the cluster; retrying: {failure}");
        }

        self.parts.failures.set(self.link.server, failure);

        let failures = &self.parts.failures;
        self.parts.shared.set_server_error(has_failed.then(|| failures.to_string()));

        self.parts.stage.send_if_modified(|stage| match stage {
            Stage::Starting(newest) => {
                newest.clone_from(failures);
                true
            }
            Stage::Joined | Stage::Ended(_) | Stage::GivenUp(_) => false,
        });
    }
}
