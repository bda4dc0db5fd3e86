//! Connect requests for peers that are on their way back.
//!
//! After a restart or a change of the leader, nodes come back one by one, and the first ones ask for peers that are not back yet. So for
//! [`Limits::return_timeout`](crate::Limits::return_timeout) a request for a registered node waits, unless this broker has seen that node leave.

use std::collections::BTreeSet;
use std::time::Instant;

use meetpoint_proto::{ClusterName, NodeId};

use crate::Broker;
use crate::api::{ConnId, Output};
use crate::state::Timer;

/// The time in which the nodes of the broker before come back.
#[derive(Debug)]
pub(crate) struct Returns {
    until: Instant,
    /// The nodes that have been present in that time, and have left.
    left: BTreeSet<(ClusterName, NodeId)>,
}

impl Broker {
    /// Begins the time for returns at the first call. A later one frees its memory.
    pub(crate) fn time_returns(&mut self, now: Instant) {
        let until = now + self.limits.return_timeout;
        let returns = self.returns.get_or_insert_with(|| Returns { until, left: BTreeSet::new() });
        if returns.until <= now {
            returns.left.clear();
        }
    }

    pub(crate) fn note_departure(&mut self, now: Instant, cluster: &ClusterName, node: NodeId) {
        if let Some(returns) = self.returns.as_mut().filter(|returns| now < returns.until) {
            returns.left.insert((cluster.clone(), node));
        }
    }

    /// Lets a request wait for a node, whose key may be unknown. False if that is not expected back.
    pub(crate) fn await_return(
        &mut self,
        now: Instant,
        conn: ConnId,
        request: u32,
        node: Option<NodeId>,
    ) -> bool {
        let asker = self.presence(conn).filter(|asker| asker.requests.contains_key(&request));
        let (Some(asker), Some(Returns { until, left })) = (asker, &self.returns) else { return false };
        if *until <= now || node.is_some_and(|node| left.contains(&(asker.cluster.clone(), node))) {
            return false;
        }
        self.timers.set(Timer::Request(conn, request), Some(*until));
        self.outputs.extend(node.map(|node| Output::Awaited { node }));
        true
    }
}
