//! REST: single updates of a block, signed by the node or sent by an operator on its behalf.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use meetpoint_proto::directory::{Batch, Update};
use serde::Deserialize;
use serde_json::json;

use super::node_message::{NodeMessage, VerifiedMessage};
use super::path_alias::BlockPath;
use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, Denied, Path};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::Action;
use crate::util::clock::UnixMs;

/// Report that a block was used
///
/// Each reported use raises the block's temperature.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/blocks/{block}/temperature", tag = "blocks", operation_id = "heat_block", security((), ("admin" = [])),
    request_body(content = NodeMessage, description = "A message signed by the node, with a payload such as `{\"type\": \"TEMPERATURE\", \
        \"blockId\": \"films/1\", \"data\": {\"amount\": 1}, \"cluster\": \"default\"}`. With the \
        admin token, no signature is needed: send `nodeId` and `data` directly.", example = json!({"nodeId": "3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa", "data": {"amount": 1}})),
    responses((status = NO_CONTENT, description = "The update was stored"))
)]
pub(super) async fn heat(
    admin: Result<Admin, Denied>,
    State(app): State<App>,
    Path(place): Path<BlockPath>,
    Body(body): Body<NodeMessage>,
) -> Result<StatusCode, Response> {
    let sent = body.verify(admin, &place.cluster, &[("type", "TEMPERATURE"), ("blockId", &place.block)])?;
    store(app, place, sent).await.map_err(IntoResponse::into_response)
}

/// Report whether a node holds a block
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/blocks/{block}/location", tag = "blocks", operation_id = "locate_block", security((), ("admin" = [])),
    request_body(content = NodeMessage, description = "A message signed by the node, with a payload such as `{\"type\": \"LOCATION\", \"blockId\": \
        \"films/1\", \"data\": {\"held\": true}, \"cluster\": \"default\"}`. With the admin token, \
        no signature is needed: send `nodeId` and `data` directly.", example = json!({"nodeId": "3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa", "data": {"held": true}})),
    responses((status = NO_CONTENT, description = "The update was stored"))
)]
pub(super) async fn locate(
    admin: Result<Admin, Denied>,
    State(app): State<App>,
    Path(place): Path<BlockPath>,
    Body(body): Body<NodeMessage>,
) -> Result<StatusCode, Response> {
    let sent = body.verify(admin, &place.cluster, &[("type", "LOCATION"), ("blockId", &place.block)])?;
    store(app, place, sent).await.map_err(IntoResponse::into_response)
}

async fn store(
    app: App,
    BlockPath { cluster, block }: BlockPath,
    sent: VerifiedMessage,
) -> Result<StatusCode, Problem> {
    let VerifiedMessage { node, operator, at_ms, id, message } = sent;
    let invalid = |reason: String| Problem::new(ProblemCode::Invalid, reason);
    let read = Update::deserialize(&message).map_err(|error| invalid(error.to_string()))?;
    let batch = Batch { batch_id: id, timestamp: at_ms, updates: vec![read] };
    let (now, work) = (UnixMs::now(), app.clone());
    let change = async move {
        let accepted = work.blocks().report(&cluster, node, now, batch.into()).await?;
        if let Some(rejected) = accepted.rejected.into_iter().next() {
            return Err(invalid(rejected.reason));
        }
        if let Some(actor) = operator {
            let detail = json!({"node": node.to_string(), "update": message["data"]});
            let target = format!("{cluster}/{block}");
            work.service.note(now, actor, Action::BlockUpdate, target, detail).await?;
        }
        Ok(StatusCode::NO_CONTENT)
    };
    app.finish(change).await
}
