//! This server as a node of a storage network. One that runs inside a member tells that member instead.

use std::sync::{Arc, OnceLock};

use axum::Json;
use axum::extract::State;
use meetpoint_proto::{NodeId, NodeName};
use serde::Serialize;
use utoipa::ToSchema;

use super::App;
use super::problem::Problem;
use super::signed::Caller;
use super::status::StunPorts;
use crate::clock::{UnixMs, millis};
use crate::service::DEFAULT_CLUSTER;

/// The node that the surrounding program is. `GET /node/info` tells it instead of the server.
#[derive(Debug, Clone, Default)]
pub struct Member(Arc<OnceLock<(NodeId, NodeName)>>);

impl Member {
    /// Tells which node it is, once.
    pub fn set(&self, id: NodeId, name: NodeName) {
        // A program is one node, so a second call has nothing new.
        let _ = self.0.set((id, name));
    }

    pub(crate) fn get(&self) -> Option<&(NodeId, NodeName)> {
        self.0.get()
    }
}

/// What can be asked of any server. Others follow from its configuration.
const CAPABILITIES: [&str; 3] = ["blocks", "registry", "stun"];

/// A node, as it describes itself.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct NodeInfo {
    /// Its id: that of the member in which the server runs, else the server's `seed_key`.
    node_id: String,
    /// The member's name. `null`: this is a server by itself.
    #[schema(example = "alice")]
    name: Option<String>,
    /// The software version.
    #[schema(example = "0.1.0")]
    version: &'static str,
    /// What it does for others: `blocks`, `registry`, `relay`, `stun`.
    capabilities: Vec<&'static str>,
    /// Since its start.
    uptime_ms: u64,
    /// Where it answers.
    ports: Ports,
}

/// The ports of a server.
#[derive(Serialize, ToSchema)]
pub(super) struct Ports {
    /// This interface, with and without TLS.
    #[schema(example = 8080)]
    http: u16,
    /// STUN, and TURN if it relays.
    stun: StunPorts,
}

/// How a node is.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct NodeStatus {
    /// Its id, as in `/node/info`.
    node_id: String,
    /// `running`, or `draining` if it ends soon.
    #[schema(example = "running")]
    status: &'static str,
    /// Since its start.
    uptime_ms: u64,
    /// Its clock, in milliseconds since 1970.
    now: i64,
    /// Nodes of the cluster `default` that are present here.
    active_nodes: usize,
}

fn id(app: &App) -> String {
    app.member.get().map_or_else(|| app.keys.seed_identity.public_key().to_string(), |(id, _)| id.to_string())
}

fn uptime_ms(app: &App) -> u64 {
    millis(app.lifecycle.started.elapsed())
}

/// Describes this server or, if it runs inside a member, that member. A node of the cluster `default` can ask as for a block.
#[utoipa::path(
    get, path = "/node/info", tag = "blocks", operation_id = "get_node_info", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = NodeInfo, description = "The description"))
)]
pub(super) async fn info(Caller(caller): Caller, State(app): State<App>) -> Result<Json<NodeInfo>, Problem> {
    app.blocks.check_asker(DEFAULT_CLUSTER, caller).await?;
    let relay = app.stun.is_relaying.then_some("relay");
    let mut capabilities: Vec<_> = CAPABILITIES.into_iter().chain(relay).collect();
    capabilities.sort_unstable();
    Ok(Json(NodeInfo {
        node_id: id(&app),
        name: app.member.get().map(|(_, name)| name.to_string()),
        version: env!("CARGO_PKG_VERSION"),
        capabilities,
        uptime_ms: uptime_ms(&app),
        ports: Ports { http: app.keys.seed_identity.http.port(), stun: app.stun.ports },
    }))
}

/// Tells how this server is, and how many nodes are present. A node of the cluster `default` can ask as for a block.
#[utoipa::path(
    get, path = "/node/status", tag = "blocks", operation_id = "get_node_status", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = NodeStatus, description = "The status"))
)]
pub(super) async fn status(
    Caller(caller): Caller,
    State(app): State<App>,
) -> Result<Json<NodeStatus>, Problem> {
    app.blocks.check_asker(DEFAULT_CLUSTER, caller).await?;
    Ok(Json(NodeStatus {
        node_id: id(&app),
        status: if app.lifecycle.drain.is_on() { "draining" } else { "running" },
        uptime_ms: uptime_ms(&app),
        now: UnixMs::now().0,
        active_nodes: app.blocks.active_nodes(DEFAULT_CLUSTER).await?,
    }))
}
