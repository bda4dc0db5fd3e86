//! Folds a node's events into its standing in the cluster.
//!
//! The getters, the watchable [`NodeState`] and the first events of a new subscription are all
//! derived from this one fold, so they always agree with the events.

use meetpoint_proto::{ClusterNetwork, EffectiveNetwork, NatBehavior};

use super::event::{Classification, Event};
use super::state::{NodeState, ServerState};

/// The latest event of each kind that concerns the node itself.
#[derive(Debug, Default)]
pub(super) struct Standing {
    /// The latest [`Event::Joined`], with the current effective network.
    joined: Option<Event>,
    pub(super) classification: Option<Classification>,
    pub(super) behavior: Option<NatBehavior>,
    /// The latest [`Event::Disconnected`], until the node has rejoined.
    disconnected: Option<Event>,
    /// The event that has shut the node down.
    last: Option<Event>,
    has_ended: bool,
}

impl Standing {
    pub(super) fn apply(&mut self, event: &Event) {
        match event {
            Event::Joined { .. } => {
                self.joined = Some(event.clone());
                self.disconnected = None;
            }
            Event::ClusterChanged { effective: new } => {
                if let Some(Event::Joined { effective, .. }) = &mut self.joined {
                    *effective = *new;
                }
            }
            Event::Classified(found) => self.classification = Some(*found),
            Event::Behavior(found) => {
                self.behavior = Some(*found).filter(|nat| *nat != NatBehavior::default());
            }
            Event::Disconnected { .. } => self.disconnected = Some(event.clone()),
            Event::Rejected(_) | Event::GivenUp(_) | Event::TaskFailed(_) | Event::Left => {
                self.last = Some(event.clone());
                self.end();
            }
            Event::PeerJoined(_) | Event::PeerLeft(_) | Event::PeerRemoved(_) | Event::Missed(_) => {}
        }
    }

    /// Records that the node has shut down. There is no event for that if it was dropped.
    pub(super) fn end(&mut self) {
        self.has_ended = true;
        self.disconnected = None;
    }

    pub(super) fn network(&self) -> Option<(ClusterNetwork, EffectiveNetwork)> {
        match self.joined {
            Some(Event::Joined { kind, effective, .. }) => Some((kind, effective)),
            _ => None,
        }
    }

    /// Returns the events that bring a new subscriber up to date, given those for the peers.
    pub(super) fn replay(&self, peers: impl Iterator<Item = Event>) -> impl Iterator<Item = Event> {
        let before = [
            self.joined.clone(),
            self.classification.map(Event::Classified),
            self.behavior.map(Event::Behavior),
        ];
        let after = [self.disconnected.clone(), self.last.clone()];

        before.into_iter().flatten().chain(peers).chain(after.into_iter().flatten())
    }

    pub(super) fn summary(&self, server_error: Option<&str>) -> NodeState {
        let server = if self.has_ended {
            ServerState::Ended { reason: self.end_reason() }
        } else if self.joined.is_none() || self.disconnected.is_some() {
            ServerState::Disconnected { error: server_error.unwrap_or_default().to_owned() }
        } else {
            ServerState::Connected
        };

        NodeState {
            server,
            network: self.network().map_or(EffectiveNetwork::Private, |(_, effective)| effective),
            reachability: self.classification.map(|found| found.reachability()),
            nat: self.behavior,
        }
    }

    fn end_reason(&self) -> String {
        match &self.last {
            Some(Event::Rejected(refusal)) => {
                format!("the server rejected the node: {}: {}", refusal.code, refusal.hint)
            }
            Some(Event::GivenUp(failures)) => {
                format!("the node gave up trying to reach a server: {failures}")
            }
            Some(Event::TaskFailed(failure)) => failure.to_string(),
            Some(_) => "the node has left the cluster".to_owned(),
            None => "the node was dropped".to_owned(),
        }
    }
}
