//! What a change of a seed does to the cluster's connected nodes.
//!
//! The forecast comes from the admission rules. It can't know whether a node's UDP will reach the seed.

use std::collections::BTreeMap;

use meetpoint_broker::Forecast;
use meetpoint_proto::rules::PROBATION_MS;
use meetpoint_proto::{Code, EffectiveNetwork};
use serde::Serialize;
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::problem::Problem;
use crate::http::state::missing_relay::has_relay;
use crate::store::seeds::SeedRow;

/// Nodes that are named for each reason of rejection, in the data and in the sentence.
const MAX_LISTED_NODES: usize = 1000;
const MAX_NODES_IN_SUMMARY: usize = 10;

const NO_RELAY: &str = "This server has no relay: unless another seed has one, nodes whose NATs allow no direct path can't connect. \
                        Start it with --public or --relay-ip to have one.";

/// What a change of a seed does to the cluster and its connected nodes.
#[derive(Serialize, ToSchema)]
pub(crate) struct SeedEffect {
    /// The cluster's effective network before the change: `PRIVATE` or `PUBLIC`.
    effective_before: &'static str,
    /// The cluster's effective network after the change.
    effective: &'static str,
    /// How many nodes begin to look for their public addresses. The `reachability` of each node shows the result.
    upgraded: usize,
    /// The nodes that no longer meet the admission rules, by reason. They are rejected after a minute.
    rejected: Vec<SeedRejection>,
    /// Whether this server has a relay.
    relay: bool,
    /// The same in sentences, for people.
    summary: Vec<String>,
}

/// The nodes that will be rejected for one reason.
#[derive(Serialize, ToSchema)]
pub(crate) struct SeedRejection {
    /// The reason: a stable code.
    code: &'static str,
    /// Advice on what to do.
    hint: &'static str,
    /// How many nodes will be rejected.
    count: usize,
    /// Their names in order, at most 1,000.
    nodes: Vec<String>,
}

/// A cluster before a change. It is read first, because nodes react to the change at once.
pub(super) struct Baseline {
    effective: EffectiveNetwork,
    /// The verdicts on the connected nodes, should the effective network change.
    forecasts: Vec<Forecast>,
    has_relay: bool,
}

impl Baseline {
    pub(super) async fn read(app: &App, cluster: &str) -> Result<Self, Problem> {
        let cluster = app.service.cluster(cluster)?;
        let effective = cluster.effective;
        let has_relay = has_relay(app, &cluster.name);
        let other = match effective {
            EffectiveNetwork::Private => EffectiveNetwork::Public,
            EffectiveNetwork::Public => EffectiveNetwork::Private,
        };
        let mut forecasts = app.broker.query(move |broker| broker.forecast(&cluster.name, other)).await?;
        if !app.keys.seed_identity.http.ip().is_loopback() {
            // A node that came by loopback moves to another address of the listener.
            for forecast in &mut forecasts {
                forecast.rejection.take_if(|code| *code == Code::LoopbackInPublicCluster);
            }
        }
        Ok(Self { effective, forecasts, has_relay })
    }

    /// The effect of a change after which the cluster has this effective network.
    pub(super) fn effect(&self, effective: EffectiveNetwork) -> SeedEffect {
        let changes = effective != self.effective;
        let is_public = effective == EffectiveNetwork::Public;
        let judged = if changes { self.forecasts.as_slice() } else { &[] };
        let upgraded = judged.iter().filter(|node| is_public && node.rejection.is_none()).count();
        let rejected = rejections(judged);

        let verb = if changes { "becomes" } else { "stays" };
        let mut summary = vec![format!("The cluster {verb} effectively {effective}.")];
        if upgraded > 0 {
            summary.push(format!(
                "{} will be upgraded, if UDP passes to the seed's STUN port.",
                node_count(upgraded)
            ));
        }
        summary.extend(rejected.iter().map(SeedRejection::sentence));
        if is_public && !self.has_relay {
            summary.push(NO_RELAY.to_owned());
        }
        SeedEffect {
            effective_before: self.effective.as_str(),
            effective: effective.as_str(),
            upgraded,
            rejected,
            relay: self.has_relay,
            summary,
        }
    }
}

impl SeedEffect {
    /// Adds advice for a new seed whose address may lead to this server through a router.
    pub(super) fn with_advice_for(mut self, app: &App, seed: &SeedRow) -> Self {
        if seed.awaits_arrival() && !app.links.linker.sites.is_here(seed) {
            let host = &seed.addr.host;
            self.summary.push(format!(
                "If {host} leads to this server through a router without hairpinning, the seed is up only after the \
                 first node has connected from outside. Start the server with --external-ip {host} to avoid that wait."
            ));
        }
        self
    }
}

impl SeedRejection {
    fn sentence(&self) -> String {
        let Self { code, hint, count, nodes } = self;
        let names = nodes[..nodes.len().min(MAX_NODES_IN_SUMMARY)].join(", ");
        let more = if *count > MAX_NODES_IN_SUMMARY { ", ..." } else { "" };
        let seconds = PROBATION_MS / 1000;
        format!(
            "{} ({names}{more}) will be rejected after {seconds} s with {code}: {hint}.",
            node_count(*count)
        )
    }
}

fn rejections(forecasts: &[Forecast]) -> Vec<SeedRejection> {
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
