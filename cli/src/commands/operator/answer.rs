//! Deserializes REST responses into typed structs.
//!
//! Each command declares only the fields it needs (see `openapi.yaml`) and ignores the rest. Fields
//! that may be missing on older servers are optional. Enumerated values such as states and kinds
//! are kept as strings, because newer servers may add variants.

use serde::Deserialize;
use serde_json::Value;

use crate::exit::Failure;

/// Reads an answer. A missing field or a wrong type is an error.
pub(crate) fn parse<'a, T: Deserialize<'a>>(answer: &'a Value) -> Result<T, Failure> {
    T::deserialize(answer)
        .map_err(|error| Failure::failed(format!("malformed response from the server: {error}")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unknown_field_is_ignored_and_a_missing_one_is_named() {
        #[derive(Debug, Deserialize)]
        struct Seed {
            port: u16,
        }
        assert_eq!(parse::<Seed>(&json!({ "port": 1, "new": true })).unwrap().port, 1);
        let failure = parse::<Seed>(&json!({})).unwrap_err();
        assert_eq!(failure.message(), "malformed response from the server: missing field `port`");
    }
}
