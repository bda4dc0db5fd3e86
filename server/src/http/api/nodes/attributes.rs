//! Parsing and validation of the `owner` and `tags` fields in request bodies.

use meetpoint_proto::access::{Attributes, MAX_OWNER_BYTES};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::middleware::problem::{Problem, ProblemCode};

/// The maximum length of a non-ASCII owner or tag. A schema cannot count bytes, and a character
/// takes up to four.
const MAX_NON_ASCII_CHARS: usize = MAX_OWNER_BYTES / 4;
/// This many tags never exceed the limit on their total length, which a schema cannot express.
const MAX_ASSIGNED_TAGS: usize = 16;

/// A tag that access rules can use to select nodes. At most 255 characters if all of them are
/// ASCII, and at most 63 otherwise.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(pattern = r"^(?:[ -~]{1,255}|[^\u0000-\u001f\u007f-\u009f]{1,63})$")]
pub(crate) struct Tag(pub(super) String);

pub(crate) fn parse(owner: Option<&str>, tags: &[Tag]) -> Result<Attributes, Problem> {
    if tags.len() > MAX_ASSIGNED_TAGS {
        let detail = format!("too many tags: {} (limit {MAX_ASSIGNED_TAGS})", tags.len());
        return Err(Problem::new(ProblemCode::Invalid, detail));
    }

    let texts = tags.iter().map(|tag| ("tags", tag.0.as_str()));
    for (field, text) in texts.chain(owner.map(|owner| ("owner", owner))) {
        if !text.is_ascii() && text.chars().count() > MAX_NON_ASCII_CHARS {
            let detail = format!(
                "{field}: must be at most {MAX_NON_ASCII_CHARS} characters long if it contains non-ASCII \
                 characters"
            );
            return Err(Problem::new(ProblemCode::Invalid, detail));
        }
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
