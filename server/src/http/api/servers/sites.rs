//! REST: all servers and seeds, with their state and load.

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

/// A server, or a seed on another machine. Values that are not known are `null`.
#[derive(Serialize, ToSchema)]
pub(crate) struct SiteView {
    /// The relay's id: `server:ID`, or `seed:NAME`, which is unique in its cluster.
    id: String,
    /// The name of the server or seed.
    name: String,
    /// The cluster of a seed.
    cluster: Option<String>,
    /// `single`, `leader`, `follower`, `edge` or `seed`.
    role: &'static str,
    /// The version of its program.
    version: Option<String>,
    /// The region that the operator has given it.
    region: Option<String>,
    /// `open`, `full`, `draining`, `failing` or `down`.
    state: &'static str,
    /// The round trip from the leading server.
    link_rtt_ms: Option<f64>,
    /// The typical round trip that nodes have measured.
    node_rtt_ms: Option<f64>,
    /// The nodes that are connected to a server.
    nodes: Option<usize>,
    /// The allocations at its relay.
    allocations: Option<u64>,
    /// The number of allocations at which it is full. Idle ones of nodes do not count.
    capacity: Option<u64>,
    /// The bytes that it has relayed since its start.
    relayed_bytes: Option<u64>,
    /// The free space for its data directory.
    disk_free_bytes: Option<u64>,
    /// The number of changes that one of several servers does not have yet.
    lag: Option<u64>,
}

/// The servers and seeds.
#[derive(Serialize, ToSchema)]
pub(crate) struct SiteList {
    /// The servers, and then the seeds by cluster and name.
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

/// Lists all servers and seeds with their state and load.
#[utoipa::path(
    get, path = "/v1/sites", tag = "server", operation_id = "list_sites", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = SiteList, description = "The servers and seeds"))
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
    let seeds: Vec<&SeedRow> =
        cluster.seeds.iter().filter(|seed| seed.approved && sites.is_remote(seed)).collect();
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
