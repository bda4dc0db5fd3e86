//! Messages about a node: signed by the node, or sent by an operator in its name.

use axum::response::{IntoResponse, Response};
use data_encoding::HEXLOWER;
use meetpoint_proto::NodeId;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};
use utoipa::ToSchema;

use super::signed::{SignedBody, batch_id, read};
use crate::http::api::nodes::parse_id;
use crate::http::middleware::extract::{Admin, Denied};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::Actor;
use crate::util::clock::UnixMs;

/// A message that is either signed by a node or sent by an operator on a node's behalf.
#[derive(ToSchema)]
#[serde(untagged)]
pub(super) enum NodeMessage {
    Signed(SignedBody),
    Named(NamedMessage),
}

/// A message sent on behalf of a node. Requires the admin token.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct NamedMessage {
    /// The ID of the node that the message applies to.
    node_id: String,
    /// The message data, in the same format as the `data` field of a signed payload.
    #[serde(default)]
    data: Map<String, Value>,
}

/// Chooses the variant by the presence of `signature`, so that errors refer to the intended form.
impl<'de> Deserialize<'de> for NodeMessage {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let body = Value::deserialize(deserializer)?;
        let read = match body.get("signature") {
            Some(_) => SignedBody::deserialize(body).map(Self::Signed),
            None => NamedMessage::deserialize(body).map(Self::Named),
        };
        read.map_err(D::Error::custom)
    }
}

/// A message whose sender is verified.
pub(super) struct VerifiedMessage {
    pub(super) node: NodeId,
    /// The operator who sent the message on the node's behalf, if any.
    pub(super) operator: Option<Actor>,
    pub(super) at_ms: u64,
    /// An id that is the same if the message is repeated, so that it is applied once.
    pub(super) id: String,
    /// The payload as a node signs it: `type`, `data`, and the members that the path names.
    pub(super) message: Value,
}

impl NodeMessage {
    /// Verifies the sender. The message must have the members in `about`, and its `cluster` must match if it has one, so that a message
    /// signed for another purpose can't be replayed here.
    pub(super) fn verify(
        self,
        admin: Result<Admin, Denied>,
        cluster: &str,
        about: &[(&str, &str)],
    ) -> Result<VerifiedMessage, Response> {
        let now = UnixMs::now();
        match self {
            Self::Named(NamedMessage { node_id, data }) => {
                let Admin(actor) = admin.map_err(IntoResponse::into_response)?;
                let node = parse_id(&node_id).map_err(IntoResponse::into_response)?;
                let about = about.iter().map(|(name, value)| ((*name).to_owned(), Value::from(*value)));
                let message: Map<_, _> = about.chain([("data".to_owned(), data.into())]).collect();
                let id = new_id().map_err(IntoResponse::into_response)?;
                Ok(VerifiedMessage {
                    node,
                    operator: Some(actor),
                    at_ms: now.unsigned(),
                    id,
                    message: message.into(),
                })
            }
            Self::Signed(body) => {
                let (node, signed) = body.verify(now).map_err(IntoResponse::into_response)?;
                let message: Value = read(&signed.payload).map_err(IntoResponse::into_response)?;
                if let Some((name, value)) = about.iter().find(|(name, value)| message[*name] != *value) {
                    let detail = format!("payload: expected `{name}` to be {value:?}");
                    return Err(Problem::new(ProblemCode::Invalid, detail).into_response());
                }
                if message.get("cluster").is_some_and(|named| named != cluster) {
                    let detail =
                        format!("payload: `cluster` does not match the request; expected {cluster:?}");
                    return Err(Problem::new(ProblemCode::Invalid, detail).into_response());
                }
                let id = batch_id(&signed.signature);
                Ok(VerifiedMessage { node, operator: None, at_ms: signed.timestamp, id, message })
            }
        }
    }
}

/// A random message id.
fn new_id() -> Result<String, Problem> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| Problem::new(ProblemCode::Internal, error.to_string()))?;
    Ok(HEXLOWER.encode(&bytes))
}
