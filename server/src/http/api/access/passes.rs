//! The endpoint that explains why a pass (JWT) would be accepted or rejected.

use axum::Json;
use axum::extract::State;
use meetpoint_proto::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Body, Path, Reader};
use crate::http::middleware::problem::Problem;
use crate::util::clock::UnixMs;

/// A pass to check.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PassToCheck {
    /// The JWT.
    pass: String,
    /// The ID of the node that would present the pass. Defaults to the node that it is bound to.
    #[schema(value_type = Option<String>, pattern = "^[a-z2-7]{51}[aq]$")]
    node: Option<NodeId>,
}

/// The result of checking a pass. Fields that were not evaluated before a rejection are empty.
#[derive(Serialize, ToSchema)]
pub(crate) struct PassCheck {
    /// Whether the server would accept the pass now.
    accepted: bool,
    /// The error code that the node would receive, such as `bad_pass` or `locked_out`.
    code: Option<String>,
    /// The reason for the rejection.
    reason: Option<String>,
    /// The name of the issuer that signed the pass.
    issuer: Option<String>,
    /// Whether the pass is for relay credentials rather than for a node.
    relay: bool,
    /// The node's ID.
    node: Option<String>,
    /// The name that the node would have.
    name: Option<String>,
    /// The owner, including the issuer's owner prefix.
    owner: Option<String>,
    /// The tags that the node would have.
    tags: Vec<String>,
    /// The rooms that the pass lists. Access rules are not considered.
    rooms: Vec<String>,
    /// When the pass expires, in milliseconds since the Unix epoch.
    expires_unix_ms: Option<u64>,
    /// Problems that do not cause a rejection: missing or ignored claims, and rooms that the pass
    /// cannot enter after a removal.
    warnings: Vec<String>,
    /// The decoded header. Do not trust it unless the pass is accepted.
    #[schema(value_type = Option<serde_json::Map<String, Value>>)]
    header: Option<Value>,
    /// The decoded claims. Do not trust them unless the pass is accepted.
    #[schema(value_type = Option<serde_json::Map<String, Value>>)]
    claims: Option<Value>,
}

/// Check a pass
///
/// Evaluates a pass (JWT) as if a node were joining with it, without admitting the node. The status
/// is 200 even if the pass would be rejected.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/passes/check", tag = "access", operation_id = "check_pass",
    security(("viewer" = []), ("admin" = [])),
    request_body = PassToCheck,
    responses(
        (status = OK, body = PassCheck, description = "Whether the pass would be accepted, and why")
    )
)]
pub(crate) async fn check(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Body(body): Body<PassToCheck>,
) -> Result<Json<PassCheck>, Problem> {
    let cluster = app.service.cluster(&cluster)?;
    let report = app.service.check_pass(UnixMs::now(), &cluster, &body.pass, body.node).await?;
    let (header, claims) = meetpoint_proto::pass::decode(body.pass.trim()).unzip();

    Ok(Json(PassCheck {
        accepted: report.rejection.is_none(),
        code: report.rejection.as_ref().map(|error| error.code().to_string()),
        reason: report.rejection.map(|error| error.to_string()),
        issuer: report.issuer,
        relay: report.is_for_relay,
        node: report.node.map(|node| node.to_string()),
        name: report.name.map(|name| name.to_string()),
        owner: report.owner,
        tags: report.tags,
        rooms: report.rooms,
        expires_unix_ms: report.until_unix_s.map(|unix_s| unix_s * 1000),
        warnings: report.warnings,
        header,
        claims,
    }))
}
