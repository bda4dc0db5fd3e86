//! What an application knows if it applies each of a node's events in order.

use std::collections::BTreeSet;

use meetpoint_agent::Event;
use meetpoint_proto::{Code, EffectiveNetwork, NodeId, Reachability};

/// The fold of a node's events. Each event only changes its own subject, so a change that has no
/// event leaves the result wrong.
#[derive(Debug, Default)]
pub struct Reported {
    pub is_connected: bool,
    /// Why the server has last turned the node away.
    pub refusal: Option<Code>,
    pub network: Option<EffectiveNetwork>,
    pub reachability: Option<Reachability>,
    pub peers: BTreeSet<NodeId>,
}

impl Reported {
    pub(super) fn apply(&mut self, event: &Event) {
        match event {
            Event::Joined { effective, .. } => {
                self.is_connected = true;
                self.network.get_or_insert(*effective);
            }
            Event::Disconnected { refusal, .. } => {
                self.is_connected = false;
                self.refusal = refusal.as_ref().map(|refusal| refusal.code);
            }
            Event::ClusterChanged { effective } => self.network = Some(*effective),
            Event::Classified { class, observed, relayed, .. } => {
                self.reachability = Some(Reachability::of(*class, *relayed, *observed));
            }
            Event::Peer(peer) => {
                self.peers.insert(peer.id);
            }
            Event::PeerLeft { id, .. } => {
                self.peers.remove(id);
            }
            _ => {}
        }
    }
}
