//! Detects clusters that have no relay, either because none is configured or because the seed
//! running the relay is down.

use std::net::IpAddr;

use meetpoint_proto::{AddressClass, ClusterName, EffectiveNetwork, addr};
use tracing::warn;

use crate::http::App;
use crate::service::Cluster;
use crate::types::warning::Warning;

/// Returns whether a cluster's nodes can use the TURN relay of this server or of a linked seed.
pub(crate) fn has_turn_relay(app: &App, cluster: &ClusterName) -> bool {
    app.stun.is_relaying || has_relay_at_seed(app, cluster)
}

fn has_relay_at_seed(app: &App, cluster: &ClusterName) -> bool {
    let seeds = app.links.linker.sites.links.seeds(cluster);
    seeds.iter().any(|seed| !seed.site.relay.ips.is_empty())
}

/// Returns a warning if only nodes in the server's own network can use a public cluster's relay.
fn private_relay(app: &App, cluster: &ClusterName) -> Option<Warning> {
    let relay_ips = app.stun.addresses.now().relay_ips();
    let ips: Vec<IpAddr> = relay_ips.into_iter().flatten().map(|ip| ip.seen).collect();
    let ip = *ips.first()?;

    let is_private = ips.iter().all(|ip| addr::classify(*ip) == AddressClass::Private);
    (is_private && !has_relay_at_seed(app, cluster))
        .then(|| Warning::RelayPrivate { cluster: cluster.clone(), ip })
}

/// Returns a warning for each seed that is down, and for each cluster that needs a relay and has none.
pub(crate) fn warnings(app: &App) -> Vec<Warning> {
    let clusters = app.service.cache().clusters();
    clusters.values().flat_map(|cluster| of_cluster(app, cluster)).collect()
}

fn of_cluster(app: &App, cluster: &Cluster) -> Vec<Warning> {
    let linker = &app.links.linker;
    let linked = linker.sites.links.seeds(&cluster.name);
    let mut warnings = Vec::new();
    let mut awaits_seed = false;

    for seed in cluster.seeds.iter().filter(|seed| seed.approved && linker.sites.is_remote(seed)) {
        let name = &seed.addr.name;
        let is_unverified = seed.public_key.is_none();
        // A seed that has been reached before may bring its relay back.
        awaits_seed |= !is_unverified && linked.iter().all(|linked| linked.name != *name);
        if linker.failure(&cluster.name, name).is_some() {
            warnings.push(Warning::SeedDown {
                cluster: cluster.name.clone(),
                seed: name.clone(),
                is_unverified,
            });
        }
    }

    if cluster.limits.admit_relayed
        && !awaits_seed
        && !cluster.enables_relay()
        && !has_turn_relay(app, &cluster.name)
    {
        warnings.push(Warning::NoRelay(cluster.name.clone()));
    }
    if cluster.effective == EffectiveNetwork::Public && !awaits_seed {
        warnings.extend(private_relay(app, &cluster.name));
    }
    warnings
}

/// Logs the warnings.
pub(crate) fn log(app: &App) {
    for warning in warnings(app) {
        warn!(code = warning.code(), "{warning}");
    }
}
