//! Finds the clusters that admit nodes which can only be relayed, but have no relay.

use meetpoint_proto::ClusterName;
use tracing::warn;

use super::App;
use crate::warning::Warning;

/// Whether a cluster's nodes can be relayed, by this server or by a linked seed.
pub(super) fn has_relay(app: &App, cluster: &ClusterName) -> bool {
    let seeds = app.links.linker.sites.links.seeds(cluster);
    app.stun.is_relaying || seeds.iter().any(|seed| !seed.site.relay.ips.is_empty())
}

/// Returns a warning for each cluster that admits relayed nodes but has no relay.
pub(super) fn warnings(app: &App) -> Vec<Warning> {
    let clusters = app.service.cache().clusters();
    let lacking =
        clusters.values().filter(|cluster| cluster.limits.admit_relayed && !has_relay(app, &cluster.name));
    lacking.map(|cluster| Warning::NoRelay(cluster.name.clone())).collect()
}

/// Logs the warnings.
pub(crate) fn log(app: &App) {
    for warning in warnings(app) {
        warn!(code = warning.code(), "{warning}");
    }
}
