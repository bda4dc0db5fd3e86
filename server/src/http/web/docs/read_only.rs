//! Documents that PUT accepts the fields that GET returns at the same URL.

use utoipa::openapi::path::PathItem;
use utoipa::openapi::schema::{ObjectBuilder, SchemaType};
use utoipa::openapi::{Content, OpenApi, RefOr, Schema};

const JSON: &str = "application/json";

/// Adds the additional fields of each GET response to the body of the PUT request, as read-only.
pub(super) fn describe(contract: &mut OpenApi) {
    let Some(components) = &mut contract.components else { return };

    for (body, view) in contract.paths.paths.values().filter_map(schema_names) {
        let Some(RefOr::T(Schema::Object(view))) = components.schemas.get(view).cloned() else { continue };
        // A body that is also a part of the response must keep describing that part.
        if view.properties.values().any(|field| reference_name(field) == Some(body)) {
            continue;
        }

        let Some(RefOr::T(Schema::Object(body))) = components.schemas.get_mut(body) else { continue };
        for name in view.properties.into_keys() {
            let field = ObjectBuilder::new().schema_type(SchemaType::AnyValue).read_only(true);
            let field = field.description(Some("Returned by `GET`, and ignored in a request."));
            body.properties.entry(name).or_insert(field.into());
        }
    }
}

/// Returns the names of the schemas of a path's PUT body and GET response.
fn schema_names(item: &PathItem) -> Option<(&str, &str)> {
    let RefOr::T(body) = item.put.as_ref()?.request_body.as_ref()? else { return None };
    let RefOr::T(response) = item.get.as_ref()?.responses.responses.get("200")? else { return None };
    content_name(body.content.get(JSON)?).zip(content_name(response.content.get(JSON)?))
}

fn content_name(content: &RefOr<Content>) -> Option<&str> {
    let RefOr::T(content) = content else { return None };
    reference_name(content.schema.as_ref()?)
}

fn reference_name(schema: &RefOr<Schema>) -> Option<&str> {
    let RefOr::Ref(reference) = schema else { return None };
    reference.ref_location.rsplit('/').next()
}
