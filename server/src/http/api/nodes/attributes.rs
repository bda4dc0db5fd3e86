//! Parsing and validation of the `owner` and `tags` fields in request bodies.

use meetpoint_proto::access::{Attributes, MAX_OWNER_BYTES};
use serde::Deserialize;
use utoipa::ToSchema;

use crate::http::middleware::problem::{Problem, ProblemCode};

/// The longest owner beyond ASCII. A schema can't count bytes, of which a character has up to four.
const MAX_OWNER_CHARS: usize = MAX_OWNER_BYTES / 4;

/// A tag that access rules can use to select nodes.
#[derive(Deserialize, ToSchema)]
#[schema(pattern = "^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$")]
pub(crate) struct Tag(String);

pub(crate) fn parse(owner: Option<&str>, tags: &[Tag]) -> Result<Attributes, Problem> {
    if owner.is_some_and(|owner| !owner.is_ascii() && owner.chars().count() > MAX_OWNER_CHARS) {
        let detail = format!(
            "owner: must be at most {MAX_OWNER_CHARS} characters long if it contains non-ASCII \
                     characters"
        );
        return Err(Problem::new(ProblemCode::Invalid, detail));
    }
    Attributes::new(owner.map(str::to_owned), tags.iter().map(|tag| tag.0.clone()).collect())
        .map_err(|error| Problem::new(ProblemCode::Invalid, error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owner_is_as_long_as_the_schema_says() {
        for (character, most) in [("a", 255), ("ë", 63), ("🦀", 63)] {
            assert!(parse(Some(&character.repeat(most)), &[]).is_ok());
            assert!(parse(Some(&character.repeat(most + 1)), &[]).is_err());
        }
    }
}
