//! Collects the warnings for the status and the metrics.
//!
//! A warning must disappear with its cause, so those from the start are checked against the current
//! state each time.

use std::time::Instant;

use meetpoint_proto::EffectiveNetwork;

use crate::http::App;
use crate::http::middleware::problem::Problem;
use crate::http::state::missing_relay;
use crate::service::DEFAULT_CLUSTER;
use crate::store::seeds::SeedRow;
use crate::types::warning::{CapacityWarning, Warning};
use crate::util::clock::{UnixMs, millis};

/// Returns the warnings that apply now.
pub(super) async fn current(app: &App) -> Result<Vec<Warning>, Problem> {
    let now = UnixMs::now();
    let (suspicions, nodes) =
        app.broker.query(|broker| (broker.suspicions(Instant::now()), broker.member_count())).await?;

    let mut warnings = Vec::new();
    if app.service.cache().effective_here() == EffectiveNetwork::Private && !is_turn_only(app, nodes).await? {
        warnings.push(Warning::PrivateOnly { no_seed: app.controls.reloader().config().seeds.is_empty() });
    }
    for warning in &app.diagnostics.start_warnings {
        if still_applies(app, warning, now).await {
            warnings.push(warning.clone());
        }
    }

    warnings.extend(app.controls.reloader().warnings(now));
    warnings.extend(app.diagnostics.plain.is_seen().then_some(Warning::PlainHttp));
    warnings.extend(app.service.registry_fault().map(|fault| Warning::RegistryDamaged(fault.to_owned())));

    let group = &app.raft_group;
    warnings.extend(group.leaderless_since.map(|_| Warning::NoLeader));
    let troubles = group.troubles.of_all.lock().clone();
    warnings.extend(troubles.into_iter().map(|(name, trouble)| Warning::Server(name, trouble)));
    warnings.extend(group.list().iter().filter_map(|server| group.lag_warning(server)));

    warnings.extend(app.access.gate.proxies.warning());
    warnings.extend(app.keys.identity.warnings(now));
    warnings.extend(app.keys.api_tokens.warnings());
    warnings.extend(app.service.issuer_warnings());
    warnings.extend(app.service.scoped_token_warning(now));
    warnings.extend(app.stun.addresses.faults());
    warnings.extend(missing_relay::warnings(app));
    warnings.extend(app.service.leftover_token_warning().await);
    warnings.extend(CapacityWarning::find(nodes, app.access.max_nodes).map(Warning::Capacity));
    warnings.extend(suspicions.into_iter().map(Warning::Suspected));
    Ok(warnings)
}

/// Returns `true` if the server is set up for TURN clients, and no node is online or was rejected.
async fn is_turn_only(app: &App, nodes: usize) -> Result<bool, Problem> {
    if nodes > 0 || !app.controls.reloader().config().may_be_turn_only() {
        return Ok(false);
    }

    let cluster = app.service.cluster(DEFAULT_CLUSTER)?;
    Ok(app.broker.query(move |broker| broker.refused_after(&cluster.name, None).next().is_none()).await?)
}

/// Returns whether the cause of a warning from the start still exists.
async fn still_applies(app: &App, warning: &Warning, now: UnixMs) -> bool {
    let seeds = app.service.seeds(DEFAULT_CLUSTER).unwrap_or_default();
    let started_ms = now.0.saturating_sub_unsigned(millis(app.controls.uptime()));
    let is_verified = |seed: &SeedRow| seed.verified_ms >= Some(started_ms) || seed.is_assumed_local();

    match warning {
        // This one is derived from the current seeds instead.
        Warning::PrivateOnly { .. } => false,
        Warning::UnresolvedSeed(addr) => seeds.iter().any(|seed| seed.addr == *addr && !is_verified(seed)),
        Warning::SeedReturned(name) => app.service.seed(DEFAULT_CLUSTER, name.as_str()).is_ok(),
        Warning::NotASeed => {
            !seeds.iter().any(|seed| app.links.linker.sites.is_own(seed) && is_verified(seed))
        }
        Warning::JoinTokenRevoked => !app.service.has_created_join_token(now).await.unwrap_or(false),
        _ => true,
    }
}
