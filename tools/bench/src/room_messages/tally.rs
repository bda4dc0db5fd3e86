//! Checks the messages that the members received, and computes the figures.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use meetpoint::NodeId;
use serde::Deserialize;

use crate::workload::{Figure, figure};

/// One message at one recipient.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Arrival {
    pub(super) from: NodeId,
    pub(super) number: u32,
    pub(super) latency_ms: f64,
}

pub(super) struct Tally {
    expected: usize,
    /// The number of messages that arrived again, or after a later one.
    out_of_order: usize,
    /// Sorted. A histogram's buckets would be wider than the difference from a raw stream.
    latencies_ms: Vec<f64>,
    cpu: Duration,
}

impl Tally {
    /// Takes the arrivals at each member, after each one has broadcast `count` messages.
    pub(super) fn new(members: &[Vec<Arrival>], count: u32, cpu: Duration) -> Self {
        let mut latencies_ms = Vec::new();
        let mut out_of_order = 0;

        for arrivals in members {
            let mut senders: HashMap<NodeId, BTreeSet<u32>> = HashMap::new();
            for arrival in arrivals {
                let numbers = senders.entry(arrival.from).or_default();
                if numbers.last().is_some_and(|&highest| arrival.number <= highest) {
                    out_of_order += 1;
                }
                if numbers.insert(arrival.number) {
                    latencies_ms.push(arrival.latency_ms);
                }
            }
        }

        latencies_ms.sort_by(f64::total_cmp);
        let expected = members.len() * (members.len() - 1) * count as usize;
        Self { expected, out_of_order, latencies_ms, cpu }
    }

    pub(super) fn faults(&self) -> usize {
        self.lost() + self.out_of_order
    }

    pub(super) fn figures(&self) -> Vec<Figure> {
        let delivered = self.latencies_ms.len() as f64;
        vec![
            figure("delivered", delivered, 0),
            figure("lost", self.lost() as f64, 0),
            figure("repeated or reordered", self.out_of_order as f64, 0),
            figure("median, ms", self.percentile_ms(50), 2),
            figure("p99, ms", self.percentile_ms(99), 2),
            figure("CPU time per delivery, µs", 1e6 * self.cpu.as_secs_f64() / delivered, 0),
        ]
    }

    fn lost(&self) -> usize {
        self.expected - self.latencies_ms.len()
    }

    /// A lost message counts as infinitely late.
    fn percentile_ms(&self, percent: usize) -> f64 {
        let rank = (self.expected * percent).div_ceil(100);
        self.latencies_ms.get(rank - 1).copied().unwrap_or(f64::INFINITY)
    }
}
