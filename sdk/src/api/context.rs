//! The parts of a node that add-on clients need.

use meetpoint_proto::ClusterName;
use tokio_util::sync::CancellationToken;
use web_time::Instant;

use super::dialer::Dialer;
use crate::clock;
use crate::key::NodeKey;

#[derive(Debug)]
pub(crate) struct NodeContext {
    pub(crate) dialer: Dialer,
    pub(crate) key: NodeKey,
    pub(crate) cluster: ClusterName,
    pub(crate) datacenter: Option<String>,
    pub(crate) started: Instant,
    /// A random number that distinguishes this run of the node from other runs with the same key.
    pub(crate) run_id: u64,
    /// Canceled when the node shuts down.
    pub(crate) cancel: CancellationToken,
}

impl NodeContext {
    pub(crate) fn new(
        dialer: Dialer,
        key: NodeKey,
        cluster: ClusterName,
        datacenter: Option<String>,
        cancel: CancellationToken,
    ) -> Result<Self, getrandom::Error> {
        Ok(Self {
            dialer,
            key,
            cluster,
            datacenter,
            started: clock::now(),
            run_id: getrandom::u64()?,
            cancel,
        })
    }
}
