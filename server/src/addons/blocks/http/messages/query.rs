//! Query parameters of the directory's WebSocket.

use std::collections::BTreeSet;

use serde::Deserialize;
use utoipa::IntoParams;

use super::{BLOCK_LOCATION, BLOCK_TEMPERATURE, METADATA_UPDATE, NODE_ANNOUNCE, NODE_LEAVE, NODE_STATUS};
use crate::http::middleware::problem::{Problem, ProblemCode};

/// The message types that a client can subscribe to.
const TYPES: [&str; 6] =
    [NODE_ANNOUNCE, NODE_LEAVE, NODE_STATUS, BLOCK_LOCATION, BLOCK_TEMPERATURE, METADATA_UPDATE];

/// The subscriptions of a connection.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(in crate::addons::blocks::http) struct SubscriptionQuery {
    /// A comma-separated list of event types to subscribe to. If omitted, the server sends only
    /// responses and pings.
    #[param(example = "block:location,metadata:update")]
    types: Option<String>,
    /// A single-use ticket from `POST /v1/events/tickets`, for clients that cannot set headers.
    #[serde(rename = "ticket")]
    _ticket: Option<String>,
}

impl SubscriptionQuery {
    /// The types asked for.
    pub(super) fn types(&self) -> Result<BTreeSet<&'static str>, Problem> {
        let words = self.types.as_deref().unwrap_or_default().split(',').filter(|word| !word.is_empty());
        let known = |word| {
            let unknown = || format!("invalid `types` value {word:?}: expected one of {}", TYPES.join(", "));
            let known = TYPES.into_iter().find(|known| *known == word);
            known.ok_or_else(|| Problem::new(ProblemCode::BadQuery, unknown()))
        };
        words.map(known).collect()
    }
}
