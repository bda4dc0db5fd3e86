//! The owner and tags in the bodies of requests.

use meetpoint_proto::access::Attributes;
use serde::Deserialize;
use utoipa::ToSchema;

use super::problem::{Problem, ProblemCode};

/// A tag, by which access rules select nodes.
#[derive(Deserialize, ToSchema)]
#[schema(pattern = "^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$")]
pub(super) struct Tag(String);

pub(super) fn parse(owner: Option<&str>, tags: &[Tag]) -> Result<Attributes, Problem> {
    Attributes::new(owner.map(str::to_owned), tags.iter().map(|tag| tag.0.clone()).collect())
        .map_err(|error| Problem::new(ProblemCode::Invalid, error.to_string()))
}
