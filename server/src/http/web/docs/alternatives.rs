//! Adds constraints that span several fields of a schema, which `utoipa` cannot derive.

use serde_json::json;
use utoipa::openapi::{OpenApi, RefOr, Schema};

/// Adds `oneOf` or `anyOf` to the request bodies that require a choice between fields.
pub(super) fn describe(contract: &mut OpenApi) {
    // The type is repeated because a field that is `null` counts as omitted.
    let key_sources =
        [("public_key", "string"), ("jwks", "object"), ("jwks_url", "string"), ("oidc_url", "string")]
            .map(|(field, kind)| json!({ "properties": { field: { "type": kind } }, "required": [field] }));
    let assertions = ["allow", "deny"]
        .map(|field| json!({ "properties": { field: { "minItems": 1 } }, "required": [field] }));

    let schemas = &mut contract.components.get_or_insert_default().schemas;
    for (name, keyword, alternatives) in
        [("NewIssuer", "oneOf", json!(key_sources)), ("AccessTest", "anyOf", json!(assertions))]
    {
        // Client generators turn a bare `oneOf` or `anyOf` into a union, and lose the fields beside
        // it. They ignore a double negation, which means the same to a validator.
        let negated = json!({ "not": { keyword: alternatives } });

        // `Object` has no field for `not`, but its extensions are serialized inline.
        if let Some(RefOr::T(Schema::Object(object))) = schemas.get_mut(name) {
            object.extensions.get_or_insert_default().insert("not".to_owned(), negated);
        }
    }
}
