//! Endpoints for revocations, which prevent removed nodes from rejoining.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_proto::wire::RevocationText;
use meetpoint_proto::{NodeId, number};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::parse_id;
use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, PageQuery, Path, Query, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::MAX_REVOCATIONS_PER_REQUEST;
use crate::store::revocations::RevocationRow;
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// A node that was removed and is not allowed to rejoin.
#[derive(Serialize, ToSchema)]
pub(crate) struct RevocationView {
    /// The node's ID, which is its public key in base32.
    id: String,
    /// The node's name at the time it was removed.
    #[schema(example = "alice")]
    name: String,
    /// When the node was removed, in milliseconds since the Unix epoch.
    revoked_unix_ms: i64,
    /// When the node's last membership certificate expires, in seconds since the Unix epoch. Until
    /// then, the server distributes the revocation to members and to other servers.
    told_until_unix_s: i64,
}

/// A batch of revocations signed by the home server of a foreign cluster.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ToldRevocations {
    /// Up to 16 revocations.
    #[schema(max_items = 16)]
    revocations: Vec<SignedRevocation>,
}

/// The revocation of a single node, signed with the cluster's key.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SignedRevocation {
    /// The node's ID, which is its public key in base32.
    #[schema(pattern = "^[a-z2-7]{51}[aq]$")]
    id: String,
    /// The revocation applies to membership certificates that expire at or before this time, in
    /// seconds since the Unix epoch.
    #[serde(deserialize_with = "number::required")]
    until_unix_s: u64,
    /// The signature created with the cluster's key.
    signature: String,
}

impl SignedRevocation {
    fn parse(&self) -> Result<RevocationText, Problem> {
        let bad = |what: &str| Problem::new(ProblemCode::Invalid, format!("revocations: invalid {what}"));
        let id = self.id.parse().map_err(|_| bad("id"))?;
        let signature = self.signature.parse().map_err(|_| bad("signature"))?;
        Ok(RevocationText { id, until_unix_s: self.until_unix_s, signature })
    }
}

/// A page of revoked nodes.
#[derive(Serialize, ToSchema)]
pub(crate) struct RevocationPage {
    /// The revoked nodes, sorted by ID.
    items: Vec<RevocationView>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
    next: Option<String>,
}

impl From<RevocationRow> for RevocationView {
    fn from(row: RevocationRow) -> Self {
        Self {
            id: row.node.to_string(),
            name: row.name.to_string(),
            revoked_unix_ms: row.revoked_ms,
            told_until_unix_s: row.until_s,
        }
    }
}

/// List revoked nodes
///
/// Returns the nodes that were removed from the cluster and are not allowed to rejoin.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/revocations", tag = "nodes", operation_id = "list_revocations", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<NodeId>),
    responses(
        (status = OK, body = RevocationPage, description = "A page of revoked nodes")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(page): Query<PageQuery<NodeId>>,
) -> Result<Json<RevocationPage>, Problem> {
    let (after, limit) = page.parse::<NodeId>()?;
    let Page { items: rows, next } = app.service.revocations(&cluster, after, limit).await?;
    Ok(Json(RevocationPage { items: rows.into_iter().map(RevocationView::from).collect(), next }))
}

/// Submit revocations for a foreign cluster
///
/// The cluster's home server calls this endpoint. The revoked nodes are disconnected, and their
/// membership certificates are no longer accepted. No API token is required, because each
/// revocation is signed with the cluster's key.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/revocations", tag = "nodes", operation_id = "tell_revocations",
    params(("cluster" = String, Path, description = "The foreign cluster's name")),
    request_body = ToldRevocations,
    responses(
        (status = NO_CONTENT, description = "The revocations were applied")
    )
)]
pub(crate) async fn tell(
    State(app): State<App>,
    Path(cluster): Path<String>,
    Body(body): Body<ToldRevocations>,
) -> Result<StatusCode, Problem> {
    if body.revocations.len() > MAX_REVOCATIONS_PER_REQUEST {
        return Err(Problem::new(
            ProblemCode::Invalid,
            format!(
                "revocations: too many entries: {} (limit {MAX_REVOCATIONS_PER_REQUEST})",
                body.revocations.len()
            ),
        ));
    }
    let told: Result<Vec<RevocationText>, Problem> =
        body.revocations.iter().map(SignedRevocation::parse).collect();
    app.service.take_revocations(&cluster, told?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Lift a node's revocation
///
/// The node can then rejoin. Like any new node, it needs a join token or a cluster secret.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/revocations/{id}", tag = "nodes", operation_id = "lift_revocation", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "The revocation was lifted")
    )
)]
pub(crate) async fn lift(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    app.service.restore_node(UnixMs::now(), &actor, &cluster, parse_id(&id)?).await?;
    Ok(StatusCode::NO_CONTENT)
}
