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

/// Information about the server and the node that it runs in.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct NodeInfo {
    /// The ID of the node in which the server is embedded. For a standalone server, this is the
    /// server's `seed_key`.
    node_id: String,
    /// The name of the node in which the server is embedded, or `null` for a standalone server.
    #[schema(example = "alice")]
    name: Option<String>,
    /// The Meetpoint version.
    #[schema(example = "0.1.0")]
    version: String,
    /// The services that the server provides. Possible values are `blocks`, `registry`, `relay` and
    /// `stun`.
    capabilities: Vec<&'static str>,
    /// The server's uptime in milliseconds.
    uptime_ms: u64,
    /// The ports that the server listens on.
    ports: Ports,
}

/// The ports that a server listens on.
#[derive(Serialize, ToSchema)]
pub(super) struct Ports {
    /// The port of the HTTP API, which accepts both plain HTTP and TLS.
    #[schema(example = 8080)]
    http: u16,
    /// The STUN ports. If the relay is enabled, they also serve TURN.
    stun: StunPorts,
}

/// The current status of the server.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct NodeStatus {
    /// The same node ID that `GET /node/info` returns.
    node_id: String,
    /// Either `running`, or `draining` if the server is preparing to shut down.
    #[schema(example = "running")]
    status: &'static str,
    /// The server's uptime in milliseconds.
    uptime_ms: u64,
    /// The current server time, in milliseconds since the Unix epoch.
    now: i64,
    /// The number of nodes in the `default` cluster that are online on this server.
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

/// Get information about this server
///
/// If the server is embedded in a node, the response contains that node's ID and name.
///
/// A node in the `default` cluster can authenticate by signing the request, as described for
/// `GET /v1/clusters/{cluster}/blocks/{block}`.
#[utoipa::path(
    get, path = "/node/info", tag = "blocks", operation_id = "get_node_info", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = NodeInfo, description = "The server information"))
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

/// Get the server status and the number of online nodes
///
/// A node in the `default` cluster can authenticate by signing the request, as described for
/// `GET /v1/clusters/{cluster}/blocks/{block}`.
#[utoipa::path(
    get, path = "/node/status", tag = "blocks", operation_id = "get_node_status", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = NodeStatus, description = "The server status"))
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
