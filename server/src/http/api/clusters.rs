//! Endpoints for listing, adding, updating and removing clusters.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_broker::OriginPattern;
use meetpoint_proto::{ClusterName, ClusterNetwork, PublicKey};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::addons;
use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, Path, Reader, whole};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::{Cluster, Foreign};
use crate::util::clock::UnixMs;

/// The highest `max_nodes` of a cluster: about 200 MB of registry.
const MAX_NODES: u32 = 1_000_000;
/// The maximum number of stored origins per cluster. Each joining page is compared with all of
/// them.
const MAX_ORIGINS: usize = 64;

/// A cluster served by this server.
#[derive(Serialize, ToSchema)]
pub(crate) struct ClusterView {
    /// The cluster's name.
    #[schema(example = "default")]
    name: String,
    /// Whether this is a foreign cluster, that is, one with a different home server. Members of a
    /// foreign cluster authenticate with their membership certificates and are not stored in this
    /// server's registry.
    foreign: bool,
    /// The network type that the cluster was created with: `PRIVATE`, `PUBLIC` or `DYNAMIC`. Always
    /// `DYNAMIC` for a foreign cluster.
    #[serde(rename = "type")]
    #[schema(example = "DYNAMIC")]
    kind: &'static str,
    /// The effective network type: `PUBLIC` or `PRIVATE`. For a foreign cluster, this is the
    /// effective network type of this server's own cluster.
    #[schema(example = "PUBLIC")]
    effective: &'static str,
    /// The cluster's public key. Other servers need it to admit the cluster's members (see
    /// `--foreign-cluster`).
    public_key: String,
    /// Whether nodes can join without a token.
    open_join: bool,
    /// Whether the cluster admits nodes that are reachable only through a relay.
    admit_relayed: bool,
    /// The origins from which web pages may join.
    allowed_origins: Vec<String>,
    /// Additional allowed origins from the server's `--allow-origin` setting.
    configured_origins: Vec<String>,
    /// The maximum number of registered nodes. `null` for a foreign cluster.
    #[schema(example = 100_000)]
    max_nodes: Option<i64>,
    /// The number of registered nodes, both online and offline. Always 0 for a foreign cluster.
    nodes: i64,
    /// The number of online nodes.
    nodes_present: usize,
    /// When the cluster was created, in milliseconds since the Unix epoch.
    created_unix_ms: i64,
}

/// The cluster settings to update.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ClusterChange {
    /// Whether to admit nodes that are reachable only through a relay.
    admit_relayed: Option<bool>,
    /// Replaces the origins from which web pages may join. Each has the form `https://example.org`,
    /// `https://*.example.org`, `http://localhost:*` or `*`. Pages that are no longer allowed are
    /// disconnected.
    #[schema(max_items = 64)]
    allowed_origins: Option<Vec<String>>,
    /// The maximum number of registered nodes. Lowering the limit does not remove existing nodes.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 1_000_000, example = 1000)]
    max_nodes: Option<u32>,
}

/// A request to add a cluster.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewCluster {
    /// The cluster's name.
    #[schema(pattern = "^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$", example = "fleet")]
    name: String,
    /// The network type: `PRIVATE`, `PUBLIC` or `DYNAMIC` (the default). It cannot be changed
    /// later.
    #[serde(rename = "type")]
    kind: Option<String>,
    /// To add a foreign cluster, set this to the cluster's `public_key` as reported by its home
    /// server.
    public_key: Option<String>,
}

/// The clusters served by this server.
#[derive(Serialize, ToSchema)]
pub(crate) struct ClusterList {
    /// The clusters, sorted by name.
    items: Vec<ClusterView>,
}

/// List clusters
#[utoipa::path(
    get, path = "/v1/clusters", tag = "clusters", operation_id = "list_clusters", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = ClusterList, description = "The clusters served by this server")
    )
)]
pub(crate) async fn list(_: Reader, State(app): State<App>) -> Result<Json<ClusterList>, Problem> {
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

/// Get a cluster
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}", tag = "clusters", operation_id = "get_cluster", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = ClusterView, description = "The cluster")
    )
)]
pub(crate) async fn get(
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

/// Add a cluster
///
/// The server starts serving the cluster immediately and remembers it across restarts. By default,
/// this server becomes the cluster's home server. To add a cluster with a different home server (a
/// foreign cluster), set `public_key`. Adding a cluster that already exists has no effect.
#[utoipa::path(
    post, path = "/v1/clusters", tag = "clusters", operation_id = "add_cluster", security(("admin" = [])),
    request_body = NewCluster,
    responses(
        (status = CREATED, body = ClusterView, description = "The cluster was added"),
        (status = OK, body = ClusterView, description = "The cluster already exists")
    )
)]
pub(crate) async fn add(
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
            return Err(invalid(
                "type",
                &"must be omitted for a foreign cluster; its home server sets the type",
            ));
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

/// Remove a cluster
///
/// If this server is the cluster's home server, the cluster must not have any registered nodes. Its
/// tokens and secrets are deleted along with it.
///
/// Removing a foreign cluster disconnects its members from this server. If the foreign cluster is
/// configured with a command-line flag, it is added again the next time the server starts.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}", tag = "clusters", operation_id = "remove_cluster", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "The cluster was removed")
    )
)]
pub(crate) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(cluster): Path<String>,
) -> Result<StatusCode, Problem> {
    app.service.remove_cluster(UnixMs::now(), &actor, &cluster).await?;
    addons::cluster_removed(&app).await;
    Ok(StatusCode::NO_CONTENT)
}

/// Update a cluster
///
/// Omitted fields are left unchanged.
#[utoipa::path(
    patch, path = "/v1/clusters/{cluster}", tag = "clusters", operation_id = "change_cluster", security(("admin" = [])),
    request_body = ClusterChange,
    responses(
        (status = OK, body = ClusterView, description = "The updated cluster")
    )
)]
pub(crate) async fn change(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Body(change): Body<ClusterChange>,
) -> Result<Json<ClusterView>, Problem> {
    if let Some(max_nodes) = change.max_nodes
        && !(1..=MAX_NODES).contains(&max_nodes)
    {
        let detail = format!("max_nodes: must be between 1 and {MAX_NODES}, got {max_nodes}");
        return Err(Problem::new(ProblemCode::Invalid, detail));
    }
    let ClusterChange { admit_relayed, allowed_origins, max_nodes } = change;
    if let Some(origins) = allowed_origins {
        app.service.set_origins(UnixMs::now(), &actor, &cluster, &parse_origins(&origins)?).await?;
    }

    let max_nodes = max_nodes.map(i64::from);
    let changed =
        app.service.limit_cluster(UnixMs::now(), &actor, &cluster, admit_relayed, max_nodes).await?;
    if admit_relayed == Some(true) {
        crate::http::state::missing_relay::log(&app);
    }
    Ok(Json(view(&app, &changed).await?))
}

fn parse_origins(texts: &[String]) -> Result<Vec<OriginPattern>, Problem> {
    let invalid = |reason| Problem::new(ProblemCode::Invalid, format!("allowed_origins: {reason}"));
    if texts.len() > MAX_ORIGINS {
        return Err(invalid(format!(
            "too many origins (limit {MAX_ORIGINS}); use a wildcard for subdomains"
        )));
    }

    texts
        .iter()
        .map(|text| text.parse::<OriginPattern>().map_err(|error| invalid(error.to_string())))
        .collect()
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
        allowed_origins: cluster.allowed_origins.iter().map(ToString::to_string).collect(),
        configured_origins: cluster.configured_origins.iter().map(ToString::to_string).collect(),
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
        allowed_origins: Vec::new(),
        configured_origins: Vec::new(),
        max_nodes: None,
        nodes: 0,
        created_unix_ms: cluster.created_ms,
        nodes_present: app.broker.query(move |broker| broker.present(&name)).await?,
    })
}
