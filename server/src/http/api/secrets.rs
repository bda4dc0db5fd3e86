//! Endpoints for listing, adding and deleting cluster secrets.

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

/// A request to add a cluster secret.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewClusterSecret {
    /// An existing secret to import, starting with `mps1`. If omitted, the server generates one.
    #[schema(min_length = 60, max_length = 60)]
    #[serde(default, deserialize_with = "secret")]
    secret: Option<String>,
}

/// Information about a cluster secret. The secret's value is not included.
#[derive(Serialize, ToSchema)]
pub(crate) struct ClusterSecretView {
    /// The secret's public ID, which does not reveal its value. Nodes and the cluster's other
    /// servers use the same ID for this secret.
    id: String,
    /// When the secret was added, in milliseconds since the Unix epoch.
    created_unix_ms: i64,
}

/// A newly added cluster secret.
#[derive(Serialize, ToSchema)]
pub(crate) struct CreatedClusterSecret {
    /// The secret's ID and creation time.
    secret: ClusterSecretView,
    /// The generated secret, or `null` if you imported one. The server does not store this value,
    /// so it cannot be retrieved later.
    value: Option<String>,
}

/// The active secrets of a cluster.
#[derive(Serialize, ToSchema)]
pub(crate) struct ClusterSecretList {
    /// Up to eight secrets, newest first.
    items: Vec<ClusterSecretView>,
}

impl From<&ClusterSecretRow> for ClusterSecretView {
    fn from(row: &ClusterSecretRow) -> Self {
        Self { id: row.id.to_string(), created_unix_ms: row.created_ms }
    }
}

/// List cluster secrets
///
/// Secret values are not included in the response.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/secrets", tag = "cluster-secrets", operation_id = "list_cluster_secrets", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = ClusterSecretList, description = "The active cluster secrets")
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

/// Add a cluster secret
///
/// Nodes can join with any of the cluster's secrets. To rotate a secret without disconnecting any
/// nodes, add a new secret, distribute it to the nodes, and then delete the old one.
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

/// Delete a cluster secret
///
/// Nodes that have already joined with the secret remain members and can still reconnect.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/secrets/{id}", tag = "cluster-secrets", operation_id = "drop_cluster_secret", security(("admin" = [])),
    params(("id" = String, Path, description = "The secret's ID")),
    responses(
        (status = NO_CONTENT, description = "The secret was deleted")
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
