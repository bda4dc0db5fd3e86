//! Probes that this member makes for others (SWIM's `ping-req`).

use std::collections::BTreeMap;
use std::time::Instant;

use meetpoint_proto::NodeId;

/// Requests that are remembered at a time.
const MAX_REQUESTS: usize = 64;

/// Requests of other members to probe a third one for them.
#[derive(Debug, Default)]
pub(crate) struct IndirectProbes {
    /// The deadline of each request, by target and requester.
    until: BTreeMap<(NodeId, NodeId), Instant>,
}

impl IndirectProbes {
    /// Remembers a request until its deadline. False if there are too many.
    pub(crate) fn add(&mut self, now: Instant, until: Instant, asker: NodeId, target: NodeId) -> bool {
        self.until.retain(|_, until| now < *until);
        let has_room = self.until.len() < MAX_REQUESTS;
        if has_room {
            self.until.insert((target, asker), until);
        }
        has_room
    }

    /// Removes the requests for a target that has answered, and returns their requesters.
    pub(crate) fn answered(&mut self, target: NodeId) -> Vec<NodeId> {
        if self.until.is_empty() {
            return Vec::new();
        }
        let (first, last) = ((target, NodeId::from_bytes([0; 32])), (target, NodeId::from_bytes([255; 32])));
        let askers: Vec<NodeId> = self.until.range(first..=last).map(|((_, asker), _)| *asker).collect();
        for asker in &askers {
            self.until.remove(&(target, *asker));
        }
        askers
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "a test starts its own clock")]
    fn requests_for_the_dead_make_room_again() {
        let (now, second) = (Instant::now(), Duration::from_secs(1));
        let node = |n: u8| NodeId::from_bytes([n; 32]);
        let mut requests = IndirectProbes::default();
        for n in 0..64 {
            assert!(requests.add(now, now + second, node(n), node(200)));
        }
        assert!(!requests.add(now, now + second, node(64), node(201)));
        assert!(requests.add(now + second, now + 2 * second, node(64), node(201)));
        assert_eq!((requests.answered(node(200)), requests.answered(node(201))), (vec![], vec![node(64)]));
    }
}
