//! REST: describes this server as a node of a storage network. A server that is embedded in a member describes that member instead.

use axum::Json;
use axum::extract::State;
use meetpoint_proto::{NodeId, NodeName};
use serde::Serialize;
use utoipa::ToSchema;

use super::signed::Caller;
use crate::http::App;
use crate::http::api::status::StunPorts;
use crate::http::middleware::problem::Problem;
use crate::http::state::process_summary::ProcessSummary;
use crate::service::DEFAULT_CLUSTER;
use crate::util::clock::UnixMs;

/// The capabilities of every server. Others depend on its configuration.
const CAPABILITIES: [&str; 3] = ["blocks", "registry", "stun"];

/// A node, as it describes itself.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct NodeInfo {
    /// The id of the member in which the server runs, else the server's `seed_key`.
    node_id: String,
    /// The member's name. `null` for a standalone server.
    #[schema(example = "alice")]
    name: Option<String>,
    /// The software version.
    #[schema(example = "0.1.0")]
    version: String,
    /// The services that the server offers: `blocks`, `registry`, `relay`, `stun`.
    capabilities: Vec<&'static str>,
    /// The time since the server's start.
    uptime_ms: u64,
    /// The ports on which the server listens.
    ports: Ports,
}

/// The ports of a server.
#[derive(Serialize, ToSchema)]
pub(super) struct Ports {
    /// The port of this interface, with and without TLS.
    #[schema(example = 8080)]
    http: u16,
    /// The ports of STUN, and of TURN if the server relays.
    stun: StunPorts,
}

/// A node's status.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct NodeStatus {
    /// The node's id, as in `/node/info`.
    node_id: String,
    /// `running`, or `draining` if the server is about to shut down.
    #[schema(example = "running")]
    status: &'static str,
    /// The time since the server's start.
    uptime_ms: u64,
    /// The server's clock, in milliseconds since 1970.
    now: i64,
    /// Nodes of the cluster `default` that are present here.
    active_nodes: usize,
}

/// Checks the caller, and returns the id and name of the member in which the server runs, if the caller may reach it. Else the server's id.
async fn identity(app: &App, caller: Option<NodeId>) -> Result<(String, Option<String>), Problem> {
    let access = app.blocks().check_asker(DEFAULT_CLUSTER, caller).await?;
    let member: Vec<(NodeId, NodeName)> = app.member.get().into_iter().cloned().collect();
    Ok(match app.blocks().reachable(access.as_ref(), member, Clone::clone).await?.pop() {
        Some((id, name)) => (id.to_string(), Some(name.to_string())),
        None => (app.keys.seed_identity.public_key().to_string(), None),
    })
}

/// Describes this server.
///
/// A server that runs inside a member describes that member. A node of the cluster `default` authenticates as for a block.
#[utoipa::path(
    get, path = "/node/info", tag = "blocks", operation_id = "get_node_info", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = NodeInfo, description = "The description"))
)]
pub(super) async fn info(
    Caller(caller): Caller,
    State(app): State<App>,
    process: ProcessSummary,
) -> Result<Json<NodeInfo>, Problem> {
    let (node_id, name) = identity(&app, caller).await?;
    let relay = app.stun.is_relaying.then_some("relay");
    let mut capabilities: Vec<_> = CAPABILITIES.into_iter().chain(relay).collect();
    capabilities.sort_unstable();
    Ok(Json(NodeInfo {
        node_id,
        name,
        version: process.version,
        capabilities,
        uptime_ms: process.uptime_ms,
        ports: Ports { http: process.http_port, stun: process.stun },
    }))
}

/// Shows this server's status and the number of present nodes.
///
/// A node of the cluster `default` authenticates as for a block.
#[utoipa::path(
    get, path = "/node/status", tag = "blocks", operation_id = "get_node_status", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = NodeStatus, description = "The status"))
)]
pub(super) async fn status(
    Caller(caller): Caller,
    State(app): State<App>,
    process: ProcessSummary,
) -> Result<Json<NodeStatus>, Problem> {
    let (node_id, _) = identity(&app, caller).await?;
    Ok(Json(NodeStatus {
        node_id,
        status: if process.is_draining { "draining" } else { "running" },
        uptime_ms: process.uptime_ms,
        now: UnixMs::now().0,
        active_nodes: app.blocks().active_nodes(DEFAULT_CLUSTER).await?,
    }))
}
