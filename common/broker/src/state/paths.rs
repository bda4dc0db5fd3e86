//! The table of paths between a member and its peers, as reported by the nodes at both ends.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use meetpoint_proto::wire::TicketOutcome;
use meetpoint_proto::{NodeId, TicketId};

use crate::api::PathView;

/// The reports on the paths of one presence, by peer. Both presences of a pair have the report.
#[derive(Debug, Default)]
pub(crate) struct PathReports(pub(crate) BTreeMap<NodeId, PathReport>);

#[derive(Debug, Clone, Copy)]
pub(crate) struct PathReport {
    pub(crate) at: Instant,
    pub(crate) ticket: TicketId,
    pub(crate) outcome: TicketOutcome,
    pub(crate) rtt: Option<Duration>,
}

impl PathReport {
    /// The two nodes may report different ends of one ticket. The better one counts.
    fn yields_to(&self, newer: &Self) -> bool {
        let rank = |outcome: TicketOutcome| match outcome {
            TicketOutcome::Failed => 0,
            TicketOutcome::Relayed => 1,
            TicketOutcome::Direct { .. } => 2,
        };
        self.ticket != newer.ticket || rank(newer.outcome) > rank(self.outcome)
    }

    pub(crate) fn view(&self, now: Instant, a: NodeId, b: NodeId) -> PathView {
        let ago = now.saturating_duration_since(self.at);
        PathView { nodes: [a.min(b), a.max(b)], outcome: self.outcome, rtt: self.rtt, ago }
    }
}

impl PathReports {
    /// False if a better report on the same ticket is there.
    pub(crate) fn note(&mut self, peer: NodeId, report: PathReport) -> bool {
        if self.0.get(&peer).is_some_and(|known| !known.yields_to(&report)) {
            return false;
        }
        self.0.insert(peer, report);
        true
    }

    /// The peers to which there is a path.
    pub(crate) fn peers(&self) -> impl Iterator<Item = &NodeId> {
        let connected = self.0.iter().filter(|(_, known)| known.outcome != TicketOutcome::Failed);
        connected.map(|(peer, _)| peer)
    }

    /// Forgets a path that was given up. Returns false if there was none; the report of a failed introduction is kept.
    pub(crate) fn end(&mut self, peer: &NodeId) -> bool {
        let had_path = self.0.get(peer).is_some_and(|known| known.outcome != TicketOutcome::Failed);
        had_path && self.0.remove(peer).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "a test starts its own clock")]
    fn the_better_outcome_counts() {
        let start = Instant::now();
        let node = |number: usize| {
            let mut bytes = [0; 32];
            bytes[..8].copy_from_slice(&number.to_be_bytes());
            NodeId::from_bytes(bytes)
        };
        let report = |number: u64, ticket: u8, outcome| PathReport {
            at: start + Duration::from_millis(number),
            ticket: TicketId::from_bytes([ticket; 16]),
            outcome,
            rtt: None,
        };
        let direct = TicketOutcome::Direct { elapsed_ms: 7 };
        let mut paths = PathReports::default();
        assert!(paths.note(node(0), report(0, 1, direct)));
        assert!(!paths.note(node(0), report(1, 1, TicketOutcome::Failed)), "the other side has a path");
        assert!(paths.note(node(0), report(2, 2, TicketOutcome::Failed)), "a later introduction counts");
        assert!(paths.note(node(0), report(3, 2, TicketOutcome::Relayed)));
    }
}
