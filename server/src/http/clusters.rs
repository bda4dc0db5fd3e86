//! Clusters.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_proto::{ClusterName, ClusterNetwork, PublicKey};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::App;
use super::extract::{Admin, Body, Path, Reader, whole};
use super::problem::{Problem, ProblemCode};
use crate::clock::UnixMs;
use crate::service::{Cluster, Foreign};

/// Some 200 MB of registry.
const MAX_NODES: u32 = 1_000_000;

/// A cluster.
#[derive(Serialize, ToSchema)]
pub(super) struct ClusterView {
    /// Its name.
    #[schema(example = "default")]
    name: String,
    /// Its home is another server: members are admitted by their membership certificates, and nothing of them is stored.
    foreign: bool,
    /// What it was created as: `PRIVATE`, `PUBLIC` or `DYNAMIC`. A foreign one is `DYNAMIC` here.
    #[serde(rename = "type")]
    #[schema(example = "DYNAMIC")]
    kind: &'static str,
    /// Its effective network type: `PUBLIC` or `PRIVATE`. For a foreign cluster it is that of this server's own.
    #[schema(example = "PUBLIC")]
    effective: &'static str,
    /// The public half of its key: what another server needs to admit its members (`--foreign-cluster`).
    public_key: String,
    /// Nodes need no token.
    open_join: bool,
    /// Nodes that can only be relayed are admitted.
    admit_relayed: bool,
    /// How many nodes it may have. `null` for a foreign cluster.
    #[schema(example = 100_000)]
    max_nodes: Option<i64>,
    /// Registered nodes, present or not. None of a foreign cluster.
    nodes: i64,
    /// Nodes that are present.
    nodes_present: usize,
    /// When it was created.
    created_unix_ms: i64,
}

/// Changes to a cluster.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ClusterChange {
    /// Admit nodes that can only be relayed.
    admit_relayed: Option<bool>,
    /// How many nodes it may have. Those that it has stay.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 1_000_000, example = 1000)]
    max_nodes: Option<u32>,
}

/// A cluster to serve.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewCluster {
    /// Its name.
    #[schema(example = "fleet")]
    name: String,
    /// `PRIVATE`, `PUBLIC` or `DYNAMIC`, which it is if nothing is given. It never changes.
    #[serde(rename = "type")]
    kind: Option<String>,
    /// `public_key` of the cluster at its home, if that is another server.
    public_key: Option<String>,
}

/// All clusters of the server.
#[derive(Serialize, ToSchema)]
pub(super) struct ClusterList {
    /// By name.
    items: Vec<ClusterView>,
}

/// Lists the clusters.
#[utoipa::path(
    get, path = "/v1/clusters", tag = "clusters", operation_id = "list_clusters", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = ClusterList, description = "The clusters")
    )
)]
pub(super) async fn list(_: Reader, State(app): State<App>) -> Result<Json<ClusterList>, Problem> {
    let mut items = Vec::new();
    let foreign = app.service.cache().foreign();
    for cluster in app.service.cache().clusters().values().filter(|own| !foreign.contains_key(&own.name)) {
        items.push(view(&app, cluster).await?);
    }
    for cluster in foreign.values() {
        items.push(foreign_view(&app, cluster).await?);
    }
    items.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(Json(ClusterList { items }))
}

/// Shows a cluster.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}", tag = "clusters", operation_id = "get_cluster", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = ClusterView, description = "The cluster")
    )
)]
pub(super) async fn get(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
) -> Result<Json<ClusterView>, Problem> {
    let name = app.service.cluster_name(&cluster)?;
    let view = match app.service.cache().foreign().get(&name) {
        Some(foreign) => foreign_view(&app, foreign).await?,
        None => view(&app, &*app.service.cluster(&cluster)?).await?,
    };
    Ok(Json(view))
}

/// Serves another cluster, at once and after each restart. This server is its home, unless `public_key` is that of a cluster of
/// another server. Asking again for what is served already changes nothing.
#[utoipa::path(
    post, path = "/v1/clusters", tag = "clusters", operation_id = "add_cluster", security(("admin" = [])),
    request_body = NewCluster,
    responses(
        (status = CREATED, body = ClusterView, description = "It is served now"),
        (status = OK, body = ClusterView, description = "It was served already")
    )
)]
pub(super) async fn add(
    Admin(actor): Admin,
    State(app): State<App>,
    Body(new): Body<NewCluster>,
) -> Result<(StatusCode, Json<ClusterView>), Problem> {
    let invalid = |field: &str, error: &dyn std::fmt::Display| {
        Problem::new(ProblemCode::Invalid, format!("{field}: {error}"))
    };
    let name: ClusterName = new.name.parse().map_err(|error| invalid("name", &error))?;
    let (view, is_new) = match (new.public_key, new.kind) {
        (Some(_), Some(_)) => {
            return Err(invalid("type", &"a foreign cluster has the one of its home; leave it out"));
        }
        (Some(key), None) => {
            let key: PublicKey = key.parse().map_err(|error| invalid("public_key", &error))?;
            key.key().map_err(|error| invalid("public_key", &error))?;
            let (cluster, is_new) = app.service.add_foreign(UnixMs::now(), &actor, name, key).await?;
            (foreign_view(&app, &cluster).await?, is_new)
        }
        (None, kind) => {
            let kind = kind.map_or(Ok(ClusterNetwork::Dynamic), |kind| kind.parse());
            let kind = kind.map_err(|error| invalid("type", &error))?;
            let (cluster, is_new) = app.service.add_cluster(UnixMs::now(), &actor, name, kind).await?;
            (view(&app, &cluster).await?, is_new)
        }
    };
    Ok((if is_new { StatusCode::CREATED } else { StatusCode::OK }, Json(view)))
}

/// Serves a cluster no longer. Visitors of a foreign one are disconnected, and if a flag names it, it comes back with the next
/// start. One whose home this server is must have no registered nodes; its tokens and secrets are removed with it.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}", tag = "clusters", operation_id = "remove_cluster", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "It is not served any more")
    )
)]
pub(super) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(cluster): Path<String>,
) -> Result<StatusCode, Problem> {
    app.service.remove_cluster(UnixMs::now(), &actor, &cluster).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Changes a cluster. What is left out stays as it is.
#[utoipa::path(
    patch, path = "/v1/clusters/{cluster}", tag = "clusters", operation_id = "change_cluster", security(("admin" = [])),
    request_body = ClusterChange,
    responses(
        (status = OK, body = ClusterView, description = "The cluster as it is now")
    )
)]
pub(super) async fn change(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Body(change): Body<ClusterChange>,
) -> Result<Json<ClusterView>, Problem> {
    if change.max_nodes.is_some_and(|most| !(1..=MAX_NODES).contains(&most)) {
        return Err(Problem::new(ProblemCode::Invalid, "max_nodes: from 1 to 1000000"));
    }
    let ClusterChange { admit_relayed, max_nodes } = change;
    let max_nodes = max_nodes.map(i64::from);
    let changed =
        app.service.limit_cluster(UnixMs::now(), &actor, &cluster, admit_relayed, max_nodes).await?;
    Ok(Json(view(&app, &changed).await?))
}

async fn view(app: &App, cluster: &Cluster) -> Result<ClusterView, Problem> {
    let name = cluster.name.clone();
    Ok(ClusterView {
        name: name.to_string(),
        foreign: false,
        kind: cluster.kind.as_str(),
        effective: cluster.effective.as_str(),
        public_key: cluster.public_key().to_string(),
        open_join: cluster.open_join,
        admit_relayed: cluster.limits.admit_relayed,
        max_nodes: Some(cluster.limits.max_nodes),
        nodes: app.service.node_count(name.as_str()).await?,
        nodes_present: app.broker.query(move |broker| broker.present(&name)).await?,
        created_unix_ms: cluster.created_ms,
    })
}

async fn foreign_view(app: &App, cluster: &Foreign) -> Result<ClusterView, Problem> {
    let name = cluster.name.clone();
    Ok(ClusterView {
        name: name.to_string(),
        foreign: true,
        kind: ClusterNetwork::Dynamic.as_str(),
        effective: app.service.cache().effective_here().as_str(),
        public_key: cluster.home.to_string(),
        open_join: false,
        admit_relayed: false,
        max_nodes: None,
        nodes: 0,
        created_unix_ms: cluster.created_ms,
        nodes_present: app.broker.query(move |broker| broker.present(&name)).await?,
    })
}
