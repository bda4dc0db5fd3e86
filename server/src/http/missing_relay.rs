//! Finds the clusters that admit nodes which can only be relayed, but have no relay.

use tracing::warn;

use super::App;
use crate::warning::Warning;

/// Whether nodes can be relayed.
pub(crate) fn has_relay(app: &App) -> bool {
    app.stun.is_relaying
}

/// One warning for each such cluster.
pub(super) fn warnings(app: &App) -> Vec<Warning> {
    let clusters = app.service.cache().clusters();
    let lacking = clusters.values().filter(|cluster| cluster.limits.admit_relayed && !has_relay(app));
    lacking.map(|cluster| Warning::NoRelay(cluster.name.clone())).collect()
}

/// Logs the warnings.
pub(crate) fn log(app: &App) {
    for warning in warnings(app) {
        warn!(code = warning.code(), "{warning}");
    }
}
