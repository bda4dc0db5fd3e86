//! Chooses which peers can act as intermediate hops, forwarding this node's datagrams to other
//! peers.

use meetpoint_proto::NodeId;
use web_time::{Duration, Instant};

use super::{Agent, Timer};
use crate::path::Input;

/// How often the node searches for paths that might be quicker through other peers.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);
/// Peers that are tried in turn for one path.
const MAX_CARRIERS: usize = 16;

impl Agent {
    /// Turns detours on or off.
    pub(super) fn set_detours(&mut self, now: Instant, after: Option<Duration>) {
        self.detours = after;
        self.look_for_detours(now);
    }

    /// Gives each busy path the peers that are nearer to this node than the path's peer. A detour through any other can't be
    /// quicker.
    pub(super) fn look_for_detours(&mut self, now: Instant) {
        self.timers.set(Timer::Detours, self.detours.map(|_| now + SEARCH_INTERVAL));
        let direct = self.peers.iter().filter(|(_, peer)| peer.is_direct() && !peer.path.uses_data_channel());
        let mut near: Vec<(Duration, NodeId)> =
            direct.filter_map(|(id, peer)| Some((peer.path.smoothed_rtt()?, *id))).collect();
        near.sort_unstable();
        // A carrier would learn of a peer that the rules may hide from it.
        let is_on = self.detours.is_some() && !self.env.has_rules;
        for id in self.peers.keys().copied().collect::<Vec<NodeId>>() {
            let Some(path) = self.peers.get(&id).map(|peer| &peer.path) else { continue };
            let trip = path.smoothed_rtt().filter(|_| is_on && path.is_busy(now));
            let nearer = near.iter().take_while(|(near, _)| trip.is_some_and(|trip| *near < trip));
            let carriers: Vec<NodeId> = nearer
                .map(|(_, carrier)| *carrier)
                .filter(|carrier| *carrier != id)
                .take(MAX_CARRIERS)
                .collect();
            if !carriers.is_empty() || path.has_detours() {
                let after = self.detours.unwrap_or_default();
                self.feed_path(now, id, Input::Carriers { carriers: &carriers, after });
            }
        }
    }
}
