//! Applies the agent's events to the node's state, and publishes them to the application.

use meetpoint_agent::Event as AgentEvent;
use meetpoint_proto::NodeId;

use super::{Driver, Stage};
use crate::api::event::{Classification, Event, Peer};
use crate::clock;
use crate::socket::paths::Departure;
use crate::sources::pool::ConnectFailure;

impl Driver {
    /// Updates the node's state, and then publishes the event unless it is internal.
    pub(super) fn publish(&mut self, mut event: AgentEvent) {
        self.apply(&mut event);

        let has_joined = matches!(event, AgentEvent::Joined { .. });
        self.parts.shared.publish(match event {
            AgentEvent::Joined { effective, kind, again } => Event::Joined {
                id: self.parts.id,
                cluster: self.parts.cluster.clone(),
                kind,
                effective,
                again,
                server: self.parts.failures.label(self.link.server()).to_owned(),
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
            AgentEvent::AccessLapsed(id) => {
                return self.parts.mux.paths().set_departure(&id, Some(Departure::Lapsed));
            }
            AgentEvent::PeerRenamed(id) => return self.rename_peer(&id),
            AgentEvent::Disconnected { refusal, retry_in } => Event::Disconnected { refusal, retry_in },
        });

        // This makes `Builder::start` return, so the event must have updated the node's state
        // first.
        if has_joined {
            self.parts.stage.send_replace(Stage::Joined);
        }
    }

    /// Applies the parts of an event that concern the driver.
    fn apply(&mut self, event: &mut AgentEvent) {
        match event {
            AgentEvent::Joined { again, .. } => {
                if *again {
                    self.port_mapping.suspect_restart();
                }

                // A new leader resumes the node without a new certificate.
                self.parts.shared.set_server_time(self.parts.agent.server_unix_ms(clock::now()));
                self.parts.connections.set_pass_rejected(false);
                self.parts.failures.note_join();
                self.set_failure(None);
                self.learn_servers();
                let server = self.parts.servers.get(self.link.server()).cloned();
                self.parts.shared.set_server(server, self.parts.agent.is_at_home());
                self.parts.sources.set_has_server(true);
            }
            AgentEvent::Disconnected { refusal, .. } => {
                self.parts.shared.set_server(None, false);
                self.parts.sources.set_has_server(false);
                if let Some(refusal) = refusal {
                    self.note_rejected_pass(refusal);
                    self.set_failure(Some(ConnectFailure::Refused(refusal.clone())));
                } else if self.parts.shared.server_error().is_none() {
                    self.set_failure(Some(ConnectFailure::Broke));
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
    }

    fn rename_peer(&self, peer: &NodeId) {
        if let Some(name) = self.parts.agent.peer_name(peer) {
            self.parts.shared.rename_peer(peer, name.as_str());
        }
    }
}
