//! Reports which peers the server lists as online.
//!
//! The application gets an event for each change, including those that happen while the node is
//! disconnected or dormant. After such a gap, the node keeps its list and the server sends its own.
//! The peers that are still missing once the server's list is complete have left.

use meetpoint_proto::name::is_same_name;
use meetpoint_proto::wire::PeerInfo;
use meetpoint_proto::{NodeId, NodeName, SortedMap, SortedSet};
use web_time::{Duration, Instant};

use super::{Agent, Timer};
use crate::api::{Event, Limit, Output};

/// The number of peers that are listed, unless `max_peers` is higher.
const MAX_LISTED_PEERS: usize = 1_024;
/// How long to wait for missing peers if the server does not mark its list as complete. It has then
/// usually just restarted, and idle peers take up to 30 s to reconnect.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(40);

/// The peers that the application considers online.
#[derive(Debug, Default)]
pub(super) struct PeerList {
    names: SortedMap<NodeId, NodeName>,
    /// The peers that the server has not listed again since the last gap.
    unconfirmed: SortedSet<NodeId>,
}

impl PeerList {
    /// Marks all peers as unconfirmed, because the server is about to send a new list.
    pub(super) fn doubt_all(&mut self) {
        self.unconfirmed = self.names.keys().copied().collect();
    }
}

impl Agent {
    /// Prepares for the list of a new session.
    pub(super) fn await_peer_list(&mut self, now: Instant) {
        self.peer_list.doubt_all();

        let has_doubts = !self.peer_list.unconfirmed.is_empty();
        self.timers.set(Timer::PeerList, has_doubts.then(|| now + COMPLETION_TIMEOUT));
    }

    /// Reports the peers that the server has not listed again as gone.
    pub(super) fn complete_peer_list(&mut self) {
        self.timers.set(Timer::PeerList, None);

        for id in std::mem::take(&mut self.peer_list.unconfirmed) {
            self.unlist(id, true);
        }
    }

    /// Passes a peer on to the application, unless it is not trusted or has an invalid name.
    pub(super) fn on_peer_listed(&mut self, now: Instant, peer: PeerInfo) {
        let Some(peer) = self.verified_entry(now, peer) else { return };
        let Ok(name) = peer.name.parse::<NodeName>() else {
            self.env.counters.control_refused += 1;
            return;
        };
        if peer.id == self.id {
            return;
        }

        let list = &mut self.peer_list;
        let is_new = !list.names.contains_key(&peer.id);
        if is_new && list.names.len() >= MAX_LISTED_PEERS.max(self.env.max_peers) {
            return self.env.push(Output::LimitReached(Limit::Peers));
        }
        if list.unconfirmed.remove(&peer.id) || is_new {
            self.requests.arrived(now, &peer.id, &name);
        }

        // A peer that restarts without a key file returns under the same name with another ID.
        let has_name =
            |id: &&NodeId| list.names.get(*id).is_some_and(|old| is_same_name(old.as_str(), &peer.name));
        let predecessor = list.unconfirmed.iter().find(has_name).copied();
        list.names.insert(peer.id, name);
        if let Some(predecessor) = predecessor {
            self.unlist(predecessor, true);
        }

        self.rendezvous.peer_classified(peer.id, peer.class);
        if let Some(known) = self.peers.get_mut(&peer.id) {
            known.is_present = peer.name == known.name.as_str();
        }
        self.env.event(Event::Peer(peer));
    }

    pub(super) fn on_peer_left(&mut self, now: Instant, id: NodeId, silent: bool) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.is_present = false;
        }

        self.unlist(id, silent);
        self.repeat_requests_for(now, id);
    }

    /// Removes a peer from the list, and reports that it is offline.
    pub(super) fn unlist(&mut self, id: NodeId, silent: bool) {
        self.peer_list.names.remove(&id);
        self.peer_list.unconfirmed.remove(&id);
        self.listed_until.remove(&id);

        self.env.event(Event::PeerLeft { id, silent });
    }
}
