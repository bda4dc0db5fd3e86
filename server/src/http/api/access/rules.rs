//! Endpoints for managing a cluster's access rules and for checking which rules apply between two
//! nodes.

mod body;
mod query;
mod schema;

use axum::Json;
use axum::extract::State;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use meetpoint_broker::Broker;
use meetpoint_proto::NodeId;
use meetpoint_proto::access::{Allowed, Document, Rules, Subject};
use serde::Serialize;
use utoipa::ToSchema;

use self::body::{JSONC, RulesBody, lists_jsonc};
use self::query::{PairQuery, PutQuery};
use self::schema::AccessRules;
use crate::http::App;
use crate::http::middleware::extract::{Admin, Path, Query, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::ServiceError;
use crate::util::clock::UnixMs;

/// The largest document: 2,000 rules and as many tests, of 260 bytes each.
pub(crate) const MAX_BODY_BYTES: usize = 1 << 20;

/// Get the access rules
///
/// The response is standard JSON by default. If the rules contain comments, send
/// `Accept: application/jsonc` to get the text as it was submitted.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/rules", tag = "access", operation_id = "get_rules", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = AccessRules, description = "The cluster's access rules")
    )
)]
pub(crate) async fn get(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    app.service.cluster(&cluster)?;
    if lists_jsonc(&headers, &ACCEPT)
        && let Some(source) = app.service.rules_source(&cluster).await?
    {
        return Ok(([(CONTENT_TYPE, JSONC)], source).into_response());
    }

    Ok(Json(app.service.rules(&cluster).ok_or(ServiceError::NoRules)?.document()).into_response())
}

/// Replace the access rules
///
/// If the document is invalid or one of its tests fails, the request is rejected and the error's
/// `detail` points to the location of the problem. Existing connections that the new rules do not
/// allow are closed.
///
/// The document may contain `//` comments, `/* */` comments and trailing commas.
#[utoipa::path(
    put, path = "/v1/clusters/{cluster}/rules", tag = "access", operation_id = "put_rules", security(("admin" = [])),
    params(PutQuery),
    request_body = AccessRules,
    responses(
        (status = OK, body = AccessRules, description = "The new access rules")
    )
)]
pub(crate) async fn put(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(PutQuery { dry_run }): Query<PutQuery>,
    RulesBody { document, source }: RulesBody,
) -> Result<Json<Document>, Problem> {
    app.service.cluster(&cluster)?;
    let rules = tokio::task::spawn_blocking(move || Rules::new(document))
        .await
        .map_err(|_| Problem::new(ProblemCode::Internal, "failed to validate the access rules"))?
        .map_err(|error| Problem::new(ProblemCode::Invalid, error.to_string()))?;
    let document = rules.document().clone();
    if dry_run != Some(true) {
        app.service.put_rules(UnixMs::now(), actor, &cluster, rules, source).await?;
    }
    Ok(Json(document))
}

/// Remove the access rules
///
/// Without access rules, every node is allowed to perform every action.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/rules", tag = "access", operation_id = "remove_rules", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "The access rules were removed")
    )
)]
pub(crate) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(cluster): Path<String>,
) -> Result<StatusCode, Problem> {
    app.service.remove_rules(UnixMs::now(), actor, &cluster).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The actions that the access rules allow one node to perform on a peer.
#[derive(Serialize, ToSchema)]
pub(crate) struct AccessExplanation {
    /// Whether the cluster has access rules.
    has_rules: bool,
    /// The allowed actions, as patterns. Empty if the node is not allowed to connect to the peer.
    allowed: Vec<String>,
    /// The rules that allow these actions.
    rules: Vec<MatchingRule>,
    /// The rooms that both nodes have joined.
    shared_rooms: Vec<String>,
}

/// An access rule that matches the two nodes.
#[derive(Serialize, ToSchema)]
pub(crate) struct MatchingRule {
    /// The zero-based index of the rule in the document.
    index: usize,
    /// The rule's name.
    name: Option<String>,
    /// The actions that the rule allows, as patterns.
    allow: Vec<String>,
}

/// Explain which access rules match two nodes
///
/// Returns the actions that the node `from` may perform on the node `to`, and the rules that allow
/// them.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/rules/explain", tag = "access", operation_id = "explain_rules", security(("viewer" = []), ("admin" = [])),
    params(PairQuery),
    responses(
        (status = OK, body = AccessExplanation, description = "The allowed actions and the matching rules")
    )
)]
pub(crate) async fn explain(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(pair): Query<PairQuery>,
) -> Result<Json<AccessExplanation>, Problem> {
    let name = app.service.cluster(&cluster)?.name.clone();
    let (from_id, from) = subject(&app, &cluster, &pair.from).await?;
    let (to_id, to) = subject(&app, &cluster, &pair.to).await?;
    let rooms = move |broker: &Broker| [from_id, to_id].map(|node| broker.rooms_of(&name, &node));
    let [mut shared_rooms, of_peer] = app.broker.query(rooms).await?;
    shared_rooms.retain(|room| of_peer.contains(room));
    let Some(all) = app.service.rules(&cluster) else {
        return Ok(Json(AccessExplanation {
            has_rules: false,
            allowed: Allowed::all().0,
            rules: Vec::new(),
            shared_rooms,
        }));
    };
    let share_room = !shared_rooms.is_empty();
    let view = |index: usize| {
        let rule = &all.document().rules[index];
        MatchingRule { index, name: rule.name.clone(), allow: rule.allow.0.clone() }
    };
    let rules = all.between(&from, &to, share_room).into_iter().map(view).collect();
    Ok(Json(AccessExplanation {
        has_rules: true,
        allowed: all.allowed(&from, &to, share_room).0,
        rules,
        shared_rooms,
    }))
}

/// The node with this name or id, as the rules see it.
async fn subject(app: &App, cluster: &str, word: &str) -> Result<(NodeId, Subject), ServiceError> {
    let node = app.service.node_named(cluster, word).await?;
    let attestation = app.service.attestation(cluster, node.id.as_bytes()).await?;
    Ok((node.id, Subject::new(node.name.as_str(), attestation.attributes)))
}
