//! Performs the actions that the agent (the node's sans-I/O state machine) requests.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_agent::{Base, CandidatePair, Ended, Input, Limit, Output, Socket, StreamId, StreamTransport};
use meetpoint_proto::NodeId;
use meetpoint_proto::explain::RateLimited;
use meetpoint_proto::wire::{ClientMessage, Refusal};
use web_time::Instant;

use super::probe::{Probe, ProbeDatagram};
use super::relay_stream;
use super::{Driver, Stage};
use crate::api::event::{Classification, Event, Peer};
use crate::api::path_info::PathInfo;
use crate::api::shared::{Identity, NoUdp};
use crate::quic::phrases::{NO_SERVER, REJECTED};
use crate::server::control::{self, Channel};
use crate::server::relay_route::RelayRoute;
use crate::socket::mux::Evidence;
use crate::socket::paths::{Departure, Route, SyntheticAddr};
use crate::sources::pool::ConnectFailure;

impl Driver {
    /// Carries out all outputs that there are.
    pub(super) fn perform(&mut self) {
        while let Some(output) = self.parts.agent.poll_output() {
            match output {
                Output::OpenControl { server } => self.open_control(server),
                Output::TryServer { server } => self.try_server(server),
                Output::CloseControl => {
                    self.channel = None;
                    self.channel_number += 1;
                }
                Output::SendControl(message) => self.send_control(message),
                Output::Transmit { socket, to, payload, ttl } => self.transmit(socket, to, &payload, ttl),
                Output::OpenSockets { first, count, ipv6 } => {
                    let count = self.parts.mux.punch_sockets().open(first, count, ipv6, &self.tasks);
                    self.feed(Input::SocketsOpened { first, count });
                }
                Output::CloseSockets { keep } => self.parts.mux.punch_sockets().close_others(&keep),
                Output::ReplaceSocket { server } => self.parts.mux.retire_stale(server),
                Output::MapPort { wanted } => {
                    self.wants_port_mapping = wanted && self.parts.maps_port;
                    if let Some(portmap) = &self.portmap {
                        portmap.want(self.wants_port_mapping);
                    }
                }
                Output::TraceRoute { number, to, payload, most } => {
                    let task = self.routes.trace(number, to, payload, most, &self.parts.egress);
                    self.spawn("route trace", task);
                }
                Output::OpenProbe { ipv6 } => {
                    self.probe = self.open_probe(ipv6);
                    let port = self.probe.as_ref().and_then(Probe::port);
                    self.feed(Input::ProbeOpened { port });
                }
                Output::CloseProbe => self.probe = None,
                Output::OpenSurvey { ipv6 } => self.survey = self.open_probe(ipv6),
                Output::CloseSurvey => self.survey = None,
                Output::OpenStream { stream, to, transport } => self.open_stream(stream, to, transport),
                Output::CloseStream { stream } => self.parts.mux.streams().close(stream),
                Output::DataChannel { peer, id, command } => self.command_data_channel(peer, id, command),
                Output::LimitReached(limit) => self.parts.mux.limits.reached(limit),
                Output::Channel { pair, channel } => self.parts.mux.paths().set_channel(pair, channel),
                Output::Path { peer, path } => {
                    self.path(peer, path);
                    let is_stranded = path.is_none() && !self.parts.shared.unused(&peer);
                    self.feed(Input::Stranded { peer, is_stranded });
                }
                Output::Hear { peer, pair } => {
                    self.accept_from(peer, pair);
                    self.head_start_after_check(peer, pair);
                }
                Output::ChannelRequested { peer, pair, channel } => {
                    self.give_head_start(peer, pair, Route::Relayed(channel), Evidence::Candidate);
                }
                Output::OpenIntroducer { peer } => self.open_introducer(peer),
                Output::CloseIntroducer { peer } => self.meet.close_introducer(&peer),
                Output::ToIntroducer { peer, message } => self.send_to_introducer(peer, message),
                Output::ConnectEnded { request, result } => self.connect_ended(request, result),
                Output::Membership(membership) => self.set_membership(*membership),
                Output::FetchPass => self.fetch_pass(),
                Output::Permit { peer, permit } => self.parts.shared.set_permit(&peer, *permit),
                Output::RateLimited { peer, limit } => {
                    self.parts.shared.set_rate_limited(&peer, RateLimited { limit, at: Instant::now() });
                }
                Output::RelayQuota { exhausted } => self.set_relay_quota(exhausted),
                Output::Rules(has_rules) => self.set_has_rules(has_rules),
                Output::Room { room, news } => self.room_news(&room, news),
                Output::Lease { lease, news } => self.lease_news(lease, news),
                Output::Event(event) => self.publish(event),
                Output::Ended(ended) => self.end(ended),
            }
        }
        self.share_obstacles();
    }

    fn share_obstacles(&self) {
        let blocked = self.parts.agent.blocked_udp_port().map(NoUdp::Blocked);
        self.parts.shared.set_no_udp(self.parts.is_relay_only.then_some(NoUdp::RelayOnly).or(blocked));
        self.parts.shared.set_has_relay(self.parts.agent.has_relay());
    }

    fn open_control(&mut self, server: usize) {
        self.channel_number += 1;
        self.server = server;
        if self.parts.servers.is_withdrawn(server) {
            // The agent tries a withdrawn server only if it knows no other.
            self.channel = None;
            self.set_failure(Some(ConnectFailure::Withdrawn));
            return self.feed(Input::ControlClosed);
        }
        let Some(options) = self.parts.servers.get(server).cloned() else { return };
        let polling_first = std::mem::take(&mut self.is_websocket_mute);
        let max_peers = self.parts.mux.paths().max_peers();
        let (channel, task) = Channel::open(
            options,
            polling_first,
            max_peers,
            self.channel_number,
            self.control_events.clone(),
        );
        self.spawn("control channel", task);
        self.channel = Some(channel);
    }

    fn send_control(&mut self, mut message: ClientMessage) {
        if let ClientMessage::Connect { peer, traceparent, .. } = &mut message {
            *traceparent = self.parts.shared.traced_connects.of(peer);
        }

        if self.channel.as_ref().is_some_and(|channel| !channel.send(message)) {
            // The channel is stuck. To the agent it is closed.
            self.parts.mux.limits.reached(Limit::ControlQueue);
            self.channel = None;
            self.channel_number += 1;
            self.feed(Input::ControlClosed);
        }
    }

    fn try_server(&self, server: usize) {
        let Some(options) = self.parts.servers.get(server).cloned() else { return };
        let trials = self.trials.clone();
        self.spawn("server probe", async move {
            let trial = control::probe_server(options).await;
            // The driver may be gone.
            let _ = trials.send((server, trial)).await;
        });
    }

    fn open_probe(&self, ipv6: bool) -> Option<Probe> {
        Probe::open(ipv6, Arc::clone(&self.parts.egress), self.probe_datagrams.clone(), &self.tasks)
    }

    fn probe_of(&self, socket: Socket) -> Option<&Probe> {
        if socket == Socket::Survey { self.survey.as_ref() } else { self.probe.as_ref() }
    }

    /// Passes a datagram to the agent, unless its socket was closed meanwhile.
    pub(super) fn probe_datagram(&mut self, datagram: &ProbeDatagram) {
        for socket in [Socket::Probe, Socket::Survey] {
            if self.probe_of(socket).is_some_and(|probe| probe.number() == datagram.number) {
                self.datagram(socket, datagram.received, datagram.source, &datagram.bytes);
            }
        }
    }

    fn open_stream(&mut self, stream: StreamId, to: SocketAddr, transport: StreamTransport) {
        let polling = self.parts.shared.polls().then(|| Arc::clone(&self.closes_connections));
        let known = self.parts.servers.get(self.server).zip(self.parts.agent.relay_access(stream));
        let route =
            known.and_then(|(control, relay)| RelayRoute::new(control, relay, to, transport, polling));
        let Some(route) = route else {
            return self.feed(Input::Stream { stream, open: false });
        };

        let frames = self.parts.mux.streams().open(stream);
        let task = relay_stream::StreamTask {
            stream,
            to,
            transport,
            route,
            mux: Arc::clone(&self.parts.mux),
            events: self.stream_events.clone(),
        };
        // Not cancelled with the node: it still carries the packets that close the connections.
        self.tasks.spawn("relay stream", relay_stream::run(task, frames));
    }

    fn transmit(&self, socket: Socket, to: SocketAddr, payload: &[u8], ttl: Option<u8>) {
        let sent = match (socket, self.probe_of(socket)) {
            (Socket::Main | Socket::Extra(_) | Socket::Probe | Socket::Survey, _)
                if self.parts.is_relay_only =>
            {
                Ok(())
            }
            (Socket::Main, _) => self.parts.mux.send_to(to, payload, ttl),
            (Socket::Extra(number), _) => self.parts.mux.punch_sockets().send_to(number, to, payload, ttl),
            (Socket::Probe | Socket::Survey, Some(probe)) => probe.send_to(to, payload),
            (Socket::Stream(stream), _) => {
                let is_sent = self.parts.mux.streams().send(stream, payload.into());
                if is_sent { Ok(()) } else { Err(io::ErrorKind::NotConnected.into()) }
            }
            (Socket::DataChannel(id), _) => {
                self.parts.mux.data_channels().send(&self.parts.mux, id, payload, payload.len());
                Ok(())
            }
            (Socket::Carrier(carrier), _) => match SyntheticAddr::from_socket_addr(to) {
                Some(peer) => self.parts.mux.send_by(&carrier, peer, payload),
                None => Ok(()),
            },
            (Socket::Probe | Socket::Survey, None) => Ok(()),
        };
        if let Err(error) = sent {
            // As if lost in the network: the agent repeats what matters.
            tracing::trace!(%to, %error, "failed to send datagram");
        }
    }

    /// There is a path to a peer, another one, or none any more.
    fn path(&mut self, peer: NodeId, path: Option<meetpoint_agent::Path>) {
        let Some(path) = path else {
            tracing::trace!(%peer, "path lost");
            self.parts.allowlist.revoke(&peer);
            self.parts.mux.paths().remove(&peer);
            self.forget_later(Instant::now(), peer);
            return self.parts.shared.forget_path(&peer);
        };
        tracing::trace!(%peer, remote = %path.pair.remote, kind = ?path.kind, "path changed");
        let extra = match path.pair.base {
            Base::Extra(number) => Some(number),
            Base::Main | Base::Relay(_) | Base::Carrier(_) | Base::DataChannel(_) => None,
        };
        self.parts.mux.punch_sockets().carry(path.pair.remote, extra);
        self.accept_from(peer, path.pair);
        self.parts.mux.paths().set_rtt(&peer, path.rtt);
        // Publish the path before the route: a connection that the route wakes reads it at once.
        let name = self.parts.agent.peer_name(&peer).map(ToString::to_string);
        let capabilities = self.parts.agent.peer_capabilities(&peer).iter().map(ToString::to_string);
        let identity =
            Identity { name: name.unwrap_or_default().into(), capabilities: capabilities.collect() };
        let mut info = PathInfo::from(path);
        if let Some(carrier) = info.detour.and_then(|detour| self.parts.shared.path(&detour.through)) {
            info.remote = carrier.borrow().remote;
        }
        if let Base::DataChannel(id) = path.pair.base {
            let hidden = SocketAddr::from(([0; 4], 0));
            info.remote = self.parts.mux.data_channels().remote_addr(id).unwrap_or(hidden);
        }
        let permit = self.parts.agent.peer_permit(&peer);
        self.parts.shared.set_path(peer, identity, permit, info, self.parts.agent.black_hole(&peer));
        if let Err(error) = self.parts.mux.paths().set(&peer, path.pair) {
            self.parts.shared.forget_path(&peer);
            tracing::warn!(%peer, remote = %path.pair.remote, %error, "failed to set path to peer");
        } else {
            self.pathless.set(peer, None);
        }
        self.parts.quic.review_early_handshake(Instant::now(), &peer);
        self.parts.mux.end_head_start(&peer);
        self.parts.mux.release_early_packets(Instant::now());
    }

    fn accept_from(&mut self, peer: NodeId, pair: CandidatePair) {
        if self.parts.shared.path(&peer).is_none() {
            let now = Instant::now();
            self.forget_later(now, peer);
            self.make_room_for_peer(now);
        }

        // The agent has verified a new pass, or it would not accept the peer.
        if self.parts.mux.paths().has_expired(&peer) {
            self.parts.mux.paths().set_departure(&peer, None);
        }

        if !self.parts.allowlist.admit(peer) {
            return self.parts.mux.limits.reached(Limit::Peers);
        }
        if let Err(error) = self.parts.mux.paths().accept_from(&peer, pair) {
            tracing::warn!(%peer, remote = %pair.remote, %error, "failed to add peer address");
        }
    }

    fn set_relay_quota(&self, exhausted: bool) {
        self.parts.shared.set_over_relay_quota(exhausted);
        if exhausted {
            tracing::warn!(
                "this user's daily relay quota is used up; only direct connections work until midnight UTC, \
                 or until the operator raises the quota"
            );
        }
    }

    fn connect_ended(&mut self, request: u32, result: Result<NodeId, Refusal>) {
        let Some(mut request) = self.connects.take(request) else { return };
        let unanswered = result.as_ref().err().map(|refusal| request.take_retryable_callers(refusal));
        if let Some(callers) = unanswered.filter(|callers| !callers.is_empty()) {
            self.connect(request.target.name_or_id.clone(), request.target.wait, callers);
        }
        let result = result.map(|peer| (peer, self.parts.shared.use_peer(peer)));
        for caller in request.into_callers() {
            // If all callers have cancelled the use is dropped, and so released.
            let _ = caller.send(result.clone());
        }
    }

    fn publish(&mut self, mut event: meetpoint_agent::Event) {
        use meetpoint_agent::Event as AgentEvent;
        match &mut event {
            AgentEvent::Joined { .. } => {
                // A new leader resumes the node without a new certificate.
                self.parts.shared.set_server_time(self.parts.agent.server_unix_ms(Instant::now()));
                self.parts.connections.set_pass_rejected(false);
                self.set_failure(None);
                self.learn_servers();
                let server = self.parts.servers.get(self.server).cloned();
                self.parts.shared.set_server(server, self.parts.agent.is_at_home());
                self.parts.sources.set_has_server(true);
            }
            AgentEvent::Disconnected { refusal, .. } => {
                self.parts.shared.set_server(None, false);
                self.parts.sources.set_has_server(false);
                if let Some(refusal) = refusal {
                    self.note_rejected_pass(refusal);
                    self.set_failure(Some(ConnectFailure::Refused(refusal.clone())));
                }
            }
            AgentEvent::Peer(peer) => {
                self.parts.mux.paths().set_departure(&peer.id, None);
                self.note_arrival(peer.id, &peer.name);
                if let Some(process) = peer.process {
                    if self.parts.mux.paths().process(&peer.id).is_some_and(|known| known != process) {
                        self.outdate(&peer.id);
                    }
                    self.parts.mux.paths().set_process(&peer.id, process);
                }
            }
            AgentEvent::PeerLeft { id, silent } => {
                self.outdate(id);
                self.parts.mux.paths().forget_process(id);
                if !*silent {
                    self.note_departure(*id);
                }
            }
            AgentEvent::PeerRemoved(id) => self.parts.mux.paths().set_departure(id, Some(Departure::Removed)),
            _ => {}
        }

        let has_joined = matches!(event, AgentEvent::Joined { .. });
        self.parts.shared.publish(match event {
            AgentEvent::Joined { effective, kind, again } => Event::Joined {
                id: self.parts.id,
                cluster: self.parts.cluster.clone(),
                kind,
                effective,
                again,
                server: self.parts.failures.label(self.server).to_owned(),
            },
            AgentEvent::Classified { class, evidence, observed, relayed } => {
                Event::Classified(Classification { class, evidence, observed, relayed })
            }
            AgentEvent::ClusterChanged { effective } => Event::ClusterChanged { effective },
            AgentEvent::Behavior(behavior) => Event::Behavior(behavior),
            AgentEvent::Peer(peer) => Event::PeerJoined(Peer {
                id: peer.id,
                name: peer.name,
                class: peer.class,
                relayed: peer.relayed,
            }),
            AgentEvent::PeerLeft { id, .. } => Event::PeerLeft(id),
            AgentEvent::PeerRemoved(id) => Event::PeerRemoved(id),
            AgentEvent::PeerRejected { id, reason } => return self.log_rejected_peer(id, &reason),
            AgentEvent::PeerExpired(id) => {
                return self.parts.mux.paths().set_departure(&id, Some(Departure::Expired));
            }
            AgentEvent::PeerRenamed(id) => return self.rename_peer(&id),
            AgentEvent::Disconnected { refusal, retry_in } => Event::Disconnected { refusal, retry_in },
        });

        // This makes `Builder::start` return, so the event must have updated the node's state first.
        if has_joined {
            self.parts.stage.send_replace(Stage::Joined);
        }
    }

    fn rename_peer(&self, peer: &NodeId) {
        if let Some(name) = self.parts.agent.peer_name(peer) {
            self.parts.shared.rename_peer(peer, name.as_str());
        }
    }

    fn end(&mut self, ended: Ended) {
        self.ended = true;
        let failures = &self.parts.failures;
        let (event, stage) = match &ended {
            Ended::Left => (Event::Left, Stage::Ended(ended.clone())),
            Ended::Rejected(refusal) => (Event::Rejected(refusal.clone()), Stage::Ended(ended.clone())),
            Ended::NoServer => (Event::GivenUp(failures.to_string()), Stage::GivenUp(failures.clone())),
        };
        self.parts.shared.publish(event);
        self.parts.stage.send_replace(stage);
        // After the event, so that a program whose calls fail finds the reason there.
        match ended {
            Ended::Left => {}
            Ended::Rejected(refusal) => {
                let (reason, _remedy) = refusal.code.reason_and_remedy();
                self.abort_connections(&format!("{REJECTED}{reason}"));
            }
            Ended::NoServer => self.abort_connections(NO_SERVER),
        }
    }
}
