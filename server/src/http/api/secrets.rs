//! REST: lists, adds and drops cluster secrets.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_proto::ClusterSecret;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, Path, Reader, secret};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::ServiceError;
use crate::store::cluster_secrets::ClusterSecretRow;
use crate::util::clock::UnixMs;

/// A cluster secret to add.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewClusterSecret {
    /// A secret that was created elsewhere, `mps1...`. If absent, the server creates one.
    #[schema(min_length = 60, max_length = 60)]
    #[serde(default, deserialize_with = "secret")]
    secret: Option<String>,
}

/// A cluster secret, without its value.
#[derive(Serialize, ToSchema)]
pub(crate) struct ClusterSecretView {
    /// Identifies the secret without revealing it. Nodes and the cluster's other servers use the same id.
    id: String,
    /// When the secret was added.
    created_unix_ms: i64,
}

/// A cluster secret that was just added.
#[derive(Serialize, ToSchema)]
pub(crate) struct CreatedClusterSecret {
    /// The secret's id and creation time.
    secret: ClusterSecretView,
    /// The secret itself, if this request has made it. It is shown here, once, and kept nowhere.
    value: Option<String>,
}

/// The cluster secrets in use.
#[derive(Serialize, ToSchema)]
pub(crate) struct ClusterSecretList {
    /// The newest first. There are at most eight.
    items: Vec<ClusterSecretView>,
}

impl From<&ClusterSecretRow> for ClusterSecretView {
    fn from(row: &ClusterSecretRow) -> Self {
        Self { id: row.id.to_string(), created_unix_ms: row.created_ms }
    }
}

/// Lists the cluster secrets in use, without their values.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/secrets", tag = "cluster-secrets", operation_id = "list_cluster_secrets", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = ClusterSecretList, description = "The cluster secrets")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
) -> Result<Json<ClusterSecretList>, Problem> {
    let rows = app.service.secrets(&cluster).await?;
    Ok(Json(ClusterSecretList { items: rows.iter().map(ClusterSecretView::from).collect() }))
}

/// Adds a cluster secret; nodes can join with any of them.
///
/// To replace one, add another, give it to the nodes, and drop the old one: no node is disconnected.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/secrets", tag = "cluster-secrets", operation_id = "add_cluster_secret", security(("admin" = [])),
    request_body = NewClusterSecret,
    responses(
        (status = CREATED, body = CreatedClusterSecret, description = "The new cluster secret")
    )
)]
pub(crate) async fn add(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Body(body): Body<NewClusterSecret>,
) -> Result<(StatusCode, Json<CreatedClusterSecret>), Problem> {
    app.keys.check_not_raft_secret(body.secret.as_deref())?;
    let given = body.secret.as_deref().map(str::parse::<ClusterSecret>).transpose();
    let given = given.map_err(|error| Problem::new(ProblemCode::Invalid, format!("secret: {error}")))?;
    let is_made_here = given.is_none();
    let (row, secret) = app.service.add_secret(UnixMs::now(), &actor, &cluster, given).await?;
    let value = is_made_here.then(|| secret.reveal());
    Ok((StatusCode::CREATED, Json(CreatedClusterSecret { secret: (&row).into(), value })))
}

/// Drops a cluster secret.
///
/// Nodes that have joined with it stay members and can come back.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/secrets/{id}", tag = "cluster-secrets", operation_id = "drop_cluster_secret", security(("admin" = [])),
    params(("id" = String, Path, description = "The secret's id")),
    responses(
        (status = NO_CONTENT, description = "Dropped")
    )
)]
pub(crate) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    let id = id.parse().map_err(|_| Problem::from(ServiceError::UnknownSecret))?;
    app.service.drop_secret(UnixMs::now(), &actor, &cluster, id).await?;
    Ok(StatusCode::NO_CONTENT)
}
