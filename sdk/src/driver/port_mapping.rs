//! Maps the main socket's IPv4 port on the router while the agent requests it.

use std::net::SocketAddr;
use std::sync::Arc;

use super::Parts;
use crate::portmap::PortMap;
use crate::tasks::Tasks;

/// The driver's handle to the port mapping task. It outlives the replacement of a socket.
pub(super) struct PortMapping {
    /// This is `None` once the node is shutting down.
    task: Option<PortMap>,
    is_wanted: bool,
}

impl PortMapping {
    /// Starts the task. It does not contact the router until a mapping is wanted.
    pub(super) fn start(parts: &Parts, tasks: &Tasks) -> Self {
        Self { task: Some(spawn_task(parts, tasks)), is_wanted: false }
    }

    /// Waits until the mapped address changes, and returns it. This method is cancel safe.
    pub(super) async fn changed(&mut self) -> Option<SocketAddr> {
        match &mut self.task {
            Some(task) => task.changed().await,
            None => std::future::pending().await,
        }
    }

    pub(super) fn set_wanted(&mut self, is_wanted: bool) {
        self.is_wanted = is_wanted;
        if let Some(task) = &self.task {
            task.want(is_wanted);
        }
    }

    /// Looks up the router again, because it may have changed.
    pub(super) fn recheck_gateway(&self) {
        if let Some(task) = &self.task {
            task.recheck_gateway();
        }
    }

    /// Checks the mapping after an outage, which a restart of the router may have caused.
    pub(super) fn suspect_restart(&self) {
        if let Some(task) = &self.task {
            task.suspect_restart();
        }
    }

    /// Starts over with the current port. Returns `false` if the node is shutting down.
    pub(super) fn restart(&mut self, parts: &Parts, tasks: &Tasks) -> bool {
        let Some(task) = &mut self.task else { return false };

        // Dropping the old handle deletes its mapping.
        *task = spawn_task(parts, tasks);
        task.want(self.is_wanted);
        true
    }

    /// Deletes the mapping and stops the task.
    pub(super) fn stop(&mut self) {
        self.task = None;
    }
}

/// Returns the main socket's IPv4 port, or 0 if it has none.
pub(super) fn ipv4_port(parts: &Parts) -> u16 {
    parts.mux.local_addrs().find(SocketAddr::is_ipv4).map_or(0, |addr| addr.port())
}

fn spawn_task(parts: &Parts, tasks: &Tasks) -> PortMap {
    let (portmap, task) = PortMap::new(ipv4_port(parts), parts.port_lease, Arc::clone(&parts.egress));

    // A node works without a port mapping.
    tasks.spawn_isolated("port mapping", task);
    portmap
}
