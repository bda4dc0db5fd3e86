//! Freezes the process of a node or the server. Its timers stop, while its operating system keeps receiving.

use std::time::{Duration, Instant};

use super::world::{Arrival, World};

impl World {
    /// Freezes a node until [`Self::thaw`] is called.
    pub fn freeze(&mut self, node: usize) {
        self.nodes[node].backlog.get_or_insert_default();
    }

    /// Lets a frozen node continue. A real node may see its overdue timers before or after the data
    /// that is waiting in its sockets.
    pub fn thaw(&mut self, node: usize, runs_timers_first: bool) {
        let delay = Duration::from_micros(runs_timers_first.into());

        for arrival in self.nodes[node].backlog.take().unwrap_or_default() {
            self.push(delay, arrival);
        }
    }

    /// Returns the next timeouts of the broker and the STUN server, unless the server is frozen.
    pub(super) fn server_deadlines(&self) -> [Option<Instant>; 2] {
        if self.live.is_server_frozen() {
            [None; 2]
        } else {
            [self.broker.poll_timeout(), self.stun.poll_timeout()]
        }
    }

    /// Returns the frozen node that an arrival is meant for. Datagrams are handled by `at_host`.
    pub(super) fn frozen_recipient(&self, arrival: &Arrival) -> Option<usize> {
        let node = match arrival {
            Arrival::ToNode { conn, .. } | Arrival::ClosedAtNode { conn } => self.conns.get(conn)?.node,
            Arrival::ControlOpened { node, .. }
            | Arrival::ProbeOpened { node }
            | Arrival::RouteTold { node, .. }
            | Arrival::SocketsOpened { node, .. }
            | Arrival::StreamOpened { node, .. }
            | Arrival::Frame { node, .. }
            | Arrival::Carried { node, .. } => *node,
            _ => return None,
        };

        self.nodes[node].backlog.is_some().then_some(node)
    }
}
