//! Documents common path parameters in one place, so that the handler attributes do not have to
//! repeat them.

use meetpoint_proto::NodeId;
use meetpoint_proto::id::TokenId;
use utoipa::openapi::path::{Operation, Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::schema::{ObjectBuilder, Type};
use utoipa::openapi::{RefOr, Required};

use crate::http::middleware::extract::Cursor;

/// The form of the names that people choose.
const NAME_PATTERN: &str = "^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$";

/// Adds the common parameters of `path` to its operation, in the order of the path. A handler's own description takes precedence.
pub(super) fn describe(path: &str, operation: &mut Operation) {
    let segments: Vec<&str> = path.split('/').collect();
    let placeholders =
        segments.windows(2).filter_map(|pair| Some((pair[0], pair[1].strip_prefix('{')?.strip_suffix('}')?)));
    for (position, (collection, name)) in placeholders.enumerate() {
        let Some(parameter) = common(collection, name) else { continue };
        let parameters = operation.parameters.get_or_insert_default();
        // utoipa derives a parameter without description from the handler's arguments.
        parameters.retain(
            |known| !matches!(known, RefOr::T(known) if known.name == name && known.description.is_none()),
        );
        if !parameters.iter().any(|known| matches!(known, RefOr::T(known) if known.name == name)) {
            parameters.insert(position.min(parameters.len()), RefOr::T(parameter));
        }
    }
}

/// The parameter in `/collection/{name}`, if it is a common one.
fn common(collection: &str, name: &str) -> Option<Parameter> {
    let text = ObjectBuilder::new().schema_type(Type::String);
    let (description, schema) = match (collection, name) {
        ("clusters", "cluster") => ("The cluster name", text),
        ("members" | "nodes" | "pending" | "revocations", "id") => {
            ("The node ID", text.pattern(<NodeId as Cursor>::PATTERN))
        }
        ("invitations" | "join-tokens", "id") => ("The token ID", text.pattern(<TokenId as Cursor>::PATTERN)),
        ("issuers", "name") => ("The issuer name", text.pattern(Some(NAME_PATTERN))),
        ("lockouts", "owner") => (
            "The user, up to 255 bytes of UTF-8. Encode `/` as `%2F`.",
            text.min_length(Some(1)).max_length(Some(255)).pattern(Some(r"^[^\x00-\x1f\x7f-\x9f]+$")),
        ),
        ("rooms", "room") => (
            "The percent-encoded room name, up to 255 bytes of UTF-8, or `-` to use `name` instead.",
            text.min_length(Some(1)).max_length(Some(255)).pattern(Some(r"^[^\x00-\x1f\x7f-\x9f]+$")),
        ),
        ("logs", "log") => ("The log name", text.pattern(Some(NAME_PATTERN))),
        ("groups", "group") => ("The group name", text.pattern(Some(NAME_PATTERN))),
        ("mailboxes", "member") => ("The member name", text.pattern(Some(NAME_PATTERN))),
        ("blocks", "block") => (
            "The block ID, up to 256 bytes of UTF-8. Encode `/` as `%2F`.",
            text.min_length(Some(1)).max_length(Some(256)).pattern(Some(r"^[^\x00-\x1f\x7f-\x9f]+$")),
        ),
        _ => return None,
    };
    let parameter = ParameterBuilder::new().name(name).parameter_in(ParameterIn::Path);
    Some(
        parameter
            .description(Some(description))
            .required(Required::True)
            .schema(Some(schema.build()))
            .build(),
    )
}
