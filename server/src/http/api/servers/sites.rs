//! Endpoint for listing all servers and seeds, along with their state and load.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use meetpoint_broker::{RelayRoundTrip, seed_relay_id, server_relay_id};
use serde::Serialize;
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::Reader;
use crate::http::middleware::problem::Problem;
use crate::http::state::raft_group::ServerState;
use crate::seeds::relays::{DOWN, Relay, state_name};
use crate::service::Cluster;
use crate::store::seeds::SeedRow;

/// A site, which is either a server or a seed that runs on a separate machine. Unknown values are
/// `null`.
#[derive(Serialize, ToSchema)]
pub(crate) struct SiteView {
    /// The site's relay ID: `server:ID` or `seed:NAME`. A seed's ID is unique only within its
    /// cluster.
    id: String,
    /// The name of the server or seed.
    name: String,
    /// The cluster that the seed belongs to. `null` for a server.
    cluster: Option<String>,
    /// The site's role: `single` (a standalone server), `leader`, `follower`, `edge` or `seed`.
    role: &'static str,
    /// The Meetpoint version that the site is running.
    version: Option<String>,
    /// The region assigned by the operator.
    region: Option<String>,
    /// The state of the site's relay: `open`, `full`, `draining`, `failing` or `down`.
    state: &'static str,
    /// The round-trip time between the leader and this site, in milliseconds.
    link_rtt_ms: Option<f64>,
    /// The typical round-trip time that nodes measure to this site, in milliseconds.
    node_rtt_ms: Option<f64>,
    /// The number of nodes connected to the server. `null` for a seed.
    nodes: Option<usize>,
    /// The number of allocations on the site's relay.
    allocations: Option<u64>,
    /// The number of allocations at which the relay is considered full. Idle allocations held by
    /// nodes do not count toward this limit.
    capacity: Option<u64>,
    /// The number of bytes that the site has relayed since it started.
    relayed_bytes: Option<u64>,
    /// The free disk space available to the site's data directory, in bytes.
    disk_free_bytes: Option<u64>,
    /// For a replicated server, the number of changes that it has not replicated yet.
    lag: Option<u64>,
}

/// A list of all servers and seeds.
#[derive(Serialize, ToSchema)]
pub(crate) struct SiteList {
    /// The servers, followed by the seeds sorted by cluster and name.
    items: Vec<SiteView>,
}

impl SiteView {
    fn new(
        id: String,
        name: String,
        role: &'static str,
        relay: Option<&Relay>,
        measured: &[RelayRoundTrip],
    ) -> Self {
        let report = relay.map(|relay| &relay.report).filter(|report| !report.version.is_empty());
        let millis = |time: Duration| time.as_micros() as f64 / 1000.0;
        Self {
            name,
            cluster: None,
            role,
            version: report.map(|report| report.version.clone()),
            region: relay.and_then(|relay| relay.region.clone()),
            state: relay.map_or(DOWN, |relay| state_name(relay.state)),
            link_rtt_ms: report.and_then(|report| report.link_rtt).map(millis),
            node_rtt_ms: measured.iter().find(|trip| trip.relay == id).map(|trip| millis(trip.typical)),
            nodes: None,
            allocations: relay.and_then(Relay::allocations),
            capacity: relay.and_then(|relay| relay.capacity),
            relayed_bytes: report.map(|report| report.relayed_bytes),
            disk_free_bytes: report.and_then(|report| report.disk_free_bytes),
            lag: None,
            id,
        }
    }
}

/// List all servers and seeds with their state and load
#[utoipa::path(
    get, path = "/v1/sites", tag = "server", operation_id = "list_sites", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = SiteList, description = "All servers and seeds"))
)]
pub(crate) async fn list(_: Reader, State(app): State<App>) -> Result<Json<SiteList>, Problem> {
    let mut items = servers(&app).await?;
    let clusters = app.service.cache().clusters();
    for cluster in clusters.values() {
        items.extend(seeds(&app, cluster).await?);
    }
    Ok(Json(SiteList { items }))
}

async fn servers(app: &App) -> Result<Vec<SiteView>, Problem> {
    let measured = app.broker.query(|broker| broker.relay_round_trips(None, None)).await?;
    let members = app.broker.connections_by_server().await?;
    let relays = app.links.linker.sites.relays.of_servers();
    let own = app.raft_group.servers.as_ref().map(|servers| servers.own());
    let view = |server: Option<u64>, name: String, role: &'static str| {
        let id = server_relay_id(server);
        let relay = relays.iter().find(|relay| relay.report.id == id);
        let key = server.filter(|_| server != own);
        let nodes = Some(members.get(&key).copied().unwrap_or(0));
        SiteView { nodes, ..SiteView::new(id, name, role, relay, &measured) }
    };
    let Some(servers) = &app.raft_group.servers else {
        return Ok(vec![view(None, "server".to_owned(), "single")]);
    };
    let of_group = |ServerState { id, name, role, lag, .. }| {
        let behind = lag.map(|lag| lag.changes);
        let site = view(Some(id), name, if role == "learner" { "follower" } else { role });
        // A server of an earlier release replicates, but does not report.
        let state = match behind {
            Some(_) if site.state == DOWN => "open",
            Some(_) => site.state,
            None => DOWN,
        };
        SiteView { state, lag: behind, ..site }
    };
    Ok(servers.list().into_iter().map(of_group).collect())
}

async fn seeds(app: &App, cluster: &Cluster) -> Result<Vec<SiteView>, Problem> {
    let sites = &app.links.linker.sites;
    let seeds: Vec<&SeedRow> = cluster
        .seeds
        .iter()
        .filter(|seed| seed.approved && !seed.is_unidentified() && sites.is_remote(seed))
        .collect();
    if seeds.is_empty() {
        return Ok(Vec::new());
    }
    let name = cluster.name.clone();
    let measured = app.broker.query(move |broker| broker.relay_round_trips(Some(&name), None)).await?;
    let view = |seed: &SeedRow| {
        let name = &seed.addr.name;
        let relay = sites.relays.of_seed(&cluster.name, seed);
        let site = SiteView::new(seed_relay_id(name), name.to_string(), "seed", relay.as_ref(), &measured);
        SiteView {
            cluster: Some(cluster.name.to_string()),
            region: seed.placement.region.clone(),
            capacity: site.capacity.or(seed.placement.capacity.map(u64::from)),
            ..site
        }
    };
    Ok(seeds.into_iter().map(view).collect())
}
