//! Runs the control channel to the server, and probes other servers.

use std::sync::Arc;

use meetpoint_agent::{Input, Limit};
use meetpoint_proto::addr;
use meetpoint_proto::wire::{ClientMessage, ServerMessage};
use web_time::Instant;

use super::{Driver, Stage};
use crate::network::interfaces;
use crate::server::control::{self, Channel, ControlEvent};
use crate::sources::SourceEvent;
use crate::sources::pool::ConnectFailure;

impl Driver {
    pub(super) fn open_control(&mut self, server: usize) {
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

    pub(super) fn send_control(&mut self, mut message: ClientMessage) {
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

    pub(super) fn try_server(&self, server: usize) {
        let Some(options) = self.parts.servers.get(server).cloned() else { return };
        let trials = self.trials.clone();
        self.spawn("server probe", async move {
            let trial = control::probe_server(options).await;
            // The driver may be gone.
            let _ = trials.send((server, trial)).await;
        });
    }

    pub(super) fn control_event(&mut self, number: u64, event: ControlEvent) {
        if matches!(event, ControlEvent::Message(ServerMessage::Ping { .. })) {
            self.handle_queued_packets();
        }
        if number != self.channel_number {
            return;
        }
        match event {
            ControlEvent::Connected { local, binding, reply } => {
                // A new network restarts the attempt, which should happen before the node joins.
                self.report_interfaces();
                self.perform();
                if number == self.channel_number {
                    // The channel may have been cancelled.
                    let _ = reply.send(self.parts.agent.early_join(Instant::now(), local, binding));
                }
            }
            ControlEvent::Opened { local, remote, seeds, is_polling, has_early_join } => {
                if !has_early_join {
                    self.parts.agent.cancel_early_join();
                }
                self.parts.shared.set_polls(is_polling);
                // Add the seeds before the server can tell this node to join elsewhere.
                seeds.into_iter().for_each(|seed| self.heard_of(&SourceEvent::of_seed(seed)));
                self.report_interfaces();
                self.perform();
                if number != self.channel_number {
                    // The agent has started anew because of a new network, such as NAT64.
                    return;
                }
                self.is_websocket_mute = !is_polling;
                let (local, remote) = (addr::unmap(local), addr::unmap(remote));
                self.server_addr = Some(remote);
                self.route = (Some(local.ip()), interfaces::default_gateway());
                self.feed(Input::ControlOpened { local, remote: self.parts.egress.nat64.incoming(remote) });
            }
            ControlEvent::Message(message) => {
                self.is_websocket_mute = false;
                self.note(&message);
                self.feed(Input::ControlMessage(message));
            }
            ControlEvent::Closed(error) => {
                self.channel = None;
                let input = match &error {
                    Some(error) if error.is_overload() => Input::ControlShed,
                    Some(error) if error.is_foreign() => Input::ControlIntercepted,
                    _ => Input::ControlClosed,
                };

                self.set_failure(Some(match error {
                    Some(error) => {
                        tracing::debug!(%error, "failed to open control channel");
                        ConnectFailure::Open(Arc::new(error))
                    }
                    None => ConnectFailure::Broke,
                }));
                self.report_interfaces();
                self.feed(input);
            }
        }
    }

    /// Keeps the parts of a server's message that are for the shell.
    fn note(&mut self, message: &ServerMessage) {
        match message {
            ServerMessage::Welcome(welcome) => self.welcome_seeds.clone_from(&welcome.seeds),
            ServerMessage::Seeds { seeds } if self.parts.agent.is_at_home() => self.replace_servers(seeds),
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
                if let Some(behavior) = introduction.peer {
                    self.parts.shared.set_peer_behavior(peer, behavior);
                }
                if let Some(traceparent) = &introduction.traceparent {
                    self.parts.shared.traced_introductions.note(peer, traceparent);
                }
            }
            _ => {}
        }
    }

    /// Notes why the present server has not admitted the node, for [`Builder::start`](crate::Builder::start) and
    /// [`Node::server_error`](crate::Node::server_error).
    pub(super) fn set_failure(&mut self, failure: Option<ConnectFailure>) {
        let is_away = failure.is_some();
        self.parts.failures.set(self.server, failure);
        let failures = &self.parts.failures;
        self.parts.shared.set_server_error(is_away.then(|| failures.to_string()));
        self.parts.stage.send_if_modified(|stage| match stage {
            Stage::Starting(newest) => {
                newest.clone_from(failures);
                true
            }
            Stage::Joined | Stage::Ended(_) | Stage::GivenUp(_) => false,
        });
    }
}
