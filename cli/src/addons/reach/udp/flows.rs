//! The table of a connection's flows. A flow expires when it is idle, or is evicted when there are too many.

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// A flow ends after this time without a datagram in either direction, as RFC 4787 recommends to NATs (REQ-5).
pub(super) const FLOW_IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// Most flows of one connection. Each takes a socket on the offering machine.
pub(super) const MAX_FLOWS: usize = 512;

/// The flows by number, each with the time of its last datagram.
pub(super) struct Flows<T>(HashMap<u32, (T, Instant)>);

impl<T> Default for Flows<T> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<T> Flows<T> {
    /// Records a datagram of a flow, and returns the flow's value unless it has ended.
    pub(super) fn heard(&mut self, now: Instant, number: u32) -> Option<&T> {
        let (flow, heard) = self.0.get_mut(&number)?;
        *heard = now;
        Some(flow)
    }

    /// Adds a flow. If there are too many, the one that has been idle for longest is evicted and returned.
    pub(super) fn begin(&mut self, now: Instant, number: u32, flow: T) -> Option<T> {
        let mut ended = None;
        if self.0.len() >= MAX_FLOWS {
            let silent = self.0.iter().min_by_key(|(_, (_, heard))| *heard).map(|(number, _)| *number);
            ended = silent.and_then(|number| self.0.remove(&number)).map(|(flow, _)| flow);
        }
        self.0.insert(number, (flow, now));
        ended
    }

    /// Removes the flows that have been idle for too long.
    pub(super) fn end_silent(&mut self, now: Instant) {
        self.0.retain(|_, (_, heard)| now.saturating_duration_since(*heard) < FLOW_IDLE_TIMEOUT);
    }

    pub(super) fn has(&self, number: u32) -> bool {
        self.0.contains_key(&number)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_flow_expires() {
        let start = Instant::now();
        let mut flows = Flows::default();
        flows.begin(start, 1, "one");
        flows.begin(start, 2, "two");
        let later = start + FLOW_IDLE_TIMEOUT / 2;
        assert_eq!(flows.heard(later, 2), Some(&"two"));
        flows.end_silent(start + FLOW_IDLE_TIMEOUT);
        assert!(!flows.has(1) && flows.has(2));
        flows.end_silent(later + FLOW_IDLE_TIMEOUT);
        assert!(flows.is_empty());
    }

    #[test]
    fn new_flow_evicts_the_longest_idle_one() {
        let start = Instant::now();
        let at = |number: usize| start + Duration::from_millis(number as u64);
        let mut flows = Flows::default();
        for number in 0..MAX_FLOWS {
            assert_eq!(flows.begin(at(number), number as u32, number), None);
        }
        flows.heard(at(MAX_FLOWS), 0);
        assert_eq!(flows.begin(at(MAX_FLOWS), u32::MAX, MAX_FLOWS), Some(1));
        assert!(flows.has(0) && flows.has(u32::MAX) && !flows.has(1));
    }
}
