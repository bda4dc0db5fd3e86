//! Tracks peers that have shut down, until they return or another node takes their name.

use meetpoint_proto::NodeId;

use super::Driver;
use crate::socket::paths::Departure;

/// The number of names to remember. Connections to a peer whose name is forgotten time out instead.
const MAX_DEPARTED_NAMES: usize = 256;

impl Driver {
    pub(super) fn note_departure(&mut self, peer: NodeId) {
        self.parts.mux.paths().set_departure(&peer, Some(Departure::Left));

        if let Some(name) = self.parts.shared.peer_name(&peer) {
            if self.departed.len() >= MAX_DEPARTED_NAMES {
                self.departed.pop_first();
            }
            self.departed.insert(name, peer);
        }
    }

    /// Records that a peer is online. In a large cluster, an introduction may be the only sign.
    pub(super) fn note_arrival(&mut self, peer: NodeId, name: &str) {
        let paths = self.parts.mux.paths();
        if paths.has_left(&peer) {
            paths.set_departure(&peer, None);
        }

        if let Some(previous) = self.departed.remove(name)
            && paths.has_left(&previous)
        {
            paths.set_departure(&previous, Some(Departure::Replaced));
        }
    }
}
