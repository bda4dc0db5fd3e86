//! Predicts how adding, updating or deleting a seed affects the cluster's connected nodes.
//!
//! The prediction is based on the admission rules alone. It does not take into account whether a
//! node can actually reach the seed over UDP.

use std::collections::BTreeMap;

use meetpoint_broker::Forecast;
use meetpoint_proto::rules::PROBATION_MS;
use meetpoint_proto::{Code, EffectiveNetwork};
use serde::Serialize;
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::problem::Problem;
use crate::http::state::missing_relay::has_turn_relay;
use crate::service::{Actor, DEFAULT_CLUSTER};
use crate::store::seeds::SeedRow;
use crate::util::clock::UnixMs;

/// The maximum number of node names in a [`SeedRejection`].
const MAX_LISTED_NODES: usize = 1000;
/// The maximum number of node names in one sentence of the summary.
const MAX_NODES_IN_SUMMARY: usize = 10;

const NO_RELAY: &str = "This server has no relay. If no other seed has a relay either, nodes will \
                        be unable to connect when their NATs prevent a direct path. To enable the \
                        relay, register the server's seed with \"relay\": true (meetpoint seeds put \
                        --relay).";
const RELAY_ENABLED: &str = "The server will relay between nodes that cannot connect directly, and will \
                             admit nodes without UDP.";
const RELAY_DISABLED: &str = "The server will stop relaying between this cluster's nodes.";

/// The effect of a seed change on the cluster and its connected nodes.
#[derive(Serialize, ToSchema)]
pub(crate) struct SeedEffect {
    /// The cluster's effective network type before the change: `PRIVATE` or `PUBLIC`.
    effective_before: &'static str,
    /// The cluster's effective network type after the change.
    effective: &'static str,
    /// The number of nodes that will start discovering their public addresses. The result appears
    /// in each node's `reachability` field.
    upgraded: usize,
    /// The nodes that no longer satisfy the admission rules, grouped by reason. They are rejected
    /// after a grace period of one minute.
    rejected: Vec<SeedRejection>,
    /// Whether the cluster's nodes have a relay after the change.
    relay: bool,
    /// A human-readable summary of the effect, as a list of sentences.
    summary: Vec<String>,
}

/// A group of nodes that will be rejected for the same reason.
#[derive(Serialize, ToSchema)]
pub(crate) struct SeedRejection {
    /// A stable code that identifies the reason.
    code: &'static str,
    /// A suggested fix.
    hint: &'static str,
    /// The number of nodes that will be rejected.
    count: usize,
    /// The sorted names of the nodes. At most 1,000 are listed.
    nodes: Vec<String>,
}

/// The state of a cluster before a seed change.
///
/// This must be captured before the change is committed, because nodes react immediately.
pub(super) struct Baseline {
    effective: EffectiveNetwork,
    /// The predicted admission result for each connected node if the effective network type
    /// changes.
    forecasts: Vec<Forecast>,
    /// The seed that is being changed enables the relay.
    enables_relay: bool,
    /// The cluster has a relay regardless of that seed.
    has_other_relay: bool,
}

impl Baseline {
    /// Captures the cluster's current state and asks the broker what would happen to each node if
    /// the effective network type flipped.
    pub(super) async fn read(app: &App, cluster: &str, seed: &str) -> Result<Self, Problem> {
        let cluster = app.service.cluster(cluster)?;
        let effective = cluster.effective;

        let enables_relay = cluster.seed(seed).is_some_and(SeedRow::enables_relay);
        let enabling = cluster.seeds.iter().filter(|seed| seed.enables_relay()).count();
        let has_other_relay = has_turn_relay(app, &cluster.name) || enabling > usize::from(enables_relay);

        let opposite = match effective {
            EffectiveNetwork::Private => EffectiveNetwork::Public,
            EffectiveNetwork::Public => EffectiveNetwork::Private,
        };
        let mut forecasts = app.broker.query(move |broker| broker.forecast(&cluster.name, opposite)).await?;

        if !app.keys.seed_identity.http.ip().is_loopback() {
            // If the server also listens on a non-loopback address, nodes connected over loopback
            // will be redirected there, so they do not count as rejected.
            for forecast in &mut forecasts {
                forecast.rejection.take_if(|code| *code == Code::LoopbackInPublicCluster);
            }
        }

        Ok(Self { effective, forecasts, enables_relay, has_other_relay })
    }

    /// Stops admitting nodes without UDP if the change has disabled the cluster's only relay.
    pub(super) async fn stop_admitting_relayed(
        &self,
        app: &App,
        actor: &Actor,
        cluster: &str,
    ) -> Result<(), Problem> {
        let after = app.service.cluster(cluster)?;
        let has_lost_relay = self.enables_relay && !self.has_other_relay && !after.enables_relay();
        let is_configured = after.name.as_str() == DEFAULT_CLUSTER
            && app.controls.reloader().config().admit_relayed == Some(true);

        if has_lost_relay && !is_configured {
            app.service.limit_cluster(UnixMs::now(), actor, cluster, Some(false), None).await?;
        }
        Ok(())
    }

    /// Describes the effect of a change that leaves the cluster with the network type `effective`.
    /// `seed` is the changed seed, or `None` if it was deleted.
    pub(super) fn effect(&self, effective: EffectiveNetwork, seed: Option<&SeedRow>) -> SeedEffect {
        let is_changed = effective != self.effective;
        let is_public = effective == EffectiveNetwork::Public;
        let affected = if is_changed { self.forecasts.as_slice() } else { &[] };
        let upgraded = affected.iter().filter(|node| is_public && node.rejection.is_none()).count();
        let rejected = group_rejections(affected);

        let verb = if is_changed { "changes to" } else { "remains" };
        let mut summary = vec![format!("The cluster's effective network type {verb} {effective}.")];
        if upgraded > 0 {
            summary.push(format!(
                "{} will be upgraded to public connectivity if the seed's STUN port is reachable over UDP.",
                node_count(upgraded)
            ));
        }
        summary.extend(rejected.iter().map(SeedRejection::sentence));

        let had_relay = self.has_other_relay || self.enables_relay;
        let has_relay = self.has_other_relay || seed.is_some_and(SeedRow::enables_relay);
        if has_relay != had_relay {
            summary.push(if has_relay { RELAY_ENABLED } else { RELAY_DISABLED }.to_owned());
        }
        if is_public && !has_relay {
            summary.push(NO_RELAY.to_owned());
        }

        SeedEffect {
            effective_before: self.effective.as_str(),
            effective: effective.as_str(),
            upgraded,
            rejected,
            relay: has_relay,
            summary,
        }
    }
}

impl SeedEffect {
    /// Adds a hint about hairpinning if the seed is not yet verified. The seed's address may belong
    /// to a router that forwards traffic to this server.
    pub(super) fn with_hairpin_hint(mut self, app: &App, seed: &SeedRow) -> Self {
        if seed.needs_inbound_confirmation() && !app.links.linker.sites.has_local_address(seed) {
            let host = &seed.addr.host;
            self.summary.push(format!(
                "If {host} is a router that forwards the port to this server but does not support \
                 hairpinning, the seed will not be marked as up until a node connects from outside \
                 your network. To avoid this delay, start the server with --external-ip {host}."
            ));
        }

        self
    }
}

impl SeedRejection {
    /// Formats the rejection as a sentence for the summary.
    fn sentence(&self) -> String {
        let Self { code, hint, count, nodes } = self;
        let names = nodes[..nodes.len().min(MAX_NODES_IN_SUMMARY)].join(", ");
        let more = if *count > MAX_NODES_IN_SUMMARY { ", ..." } else { "" };
        let seconds = PROBATION_MS / 1000;

        format!(
            "{} ({names}{more}) will be rejected in {seconds} seconds with error {code}: {hint}.",
            node_count(*count)
        )
    }
}

/// Collects the nodes that will be rejected, grouped by error code.
fn group_rejections(forecasts: &[Forecast]) -> Vec<SeedRejection> {
    let mut by_code = BTreeMap::new();
    for forecast in forecasts {
        let Some(code) = forecast.rejection else { continue };
        let empty = SeedRejection { code: code.as_str(), hint: code.hint(), count: 0, nodes: Vec::new() };
        let rejection = by_code.entry(code.as_str()).or_insert(empty);
        rejection.count += 1;
        rejection.nodes.push(forecast.name.to_string());
    }

    for rejection in by_code.values_mut() {
        rejection.nodes.sort_unstable();
        rejection.nodes.truncate(MAX_LISTED_NODES);
    }

    by_code.into_values().collect()
}

fn node_count(count: usize) -> String {
    if count == 1 { "1 node".to_owned() } else { format!("{count} nodes") }
}
