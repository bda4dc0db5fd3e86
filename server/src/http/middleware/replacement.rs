//! Reads the body of a PUT request, which may be a document that GET has returned.

use std::marker::PhantomData;

use axum::body::Bytes;
use axum::extract::rejection::JsonRejection;
use axum::extract::{FromRequest, Request};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use utoipa::PartialSchema;
use utoipa::openapi::{RefOr, Schema};

use super::extract::{Body, as_utf8};
use super::problem::Problem;

/// A body of type `T` that may also contain the fields of `V`, the response of GET. Any other
/// unknown field is still rejected.
pub(crate) struct Replacement<T, V> {
    pub(crate) body: T,
    /// The fields of the request that only `V` has.
    pub(crate) read_only: Map<String, Value>,
    view: PhantomData<V>,
}

impl<S, T, V> FromRequest<S> for Replacement<T, V>
where
    S: Send + Sync,
    T: DeserializeOwned + PartialSchema,
    V: PartialSchema,
{
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let (parts, body) = request.into_parts();
        let request = Request::from_parts(parts.clone(), body);
        let bytes = as_utf8(Bytes::from_request(request, state).await.map_err(JsonRejection::from)?);

        let (bytes, read_only) = split_read_only(bytes, &T::schema(), &V::schema());
        let Body(body) = Body::from_request(Request::from_parts(parts, bytes.into()), state).await?;
        Ok(Self { body, read_only, view: PhantomData })
    }
}

/// Removes the read-only fields from a JSON object. Other text is unchanged, so that its errors
/// refer to what the client has sent.
fn split_read_only(bytes: Bytes, body: &RefOr<Schema>, view: &RefOr<Schema>) -> (Bytes, Map<String, Value>) {
    let fields: Map<String, Value> = serde_json::from_slice(&bytes).unwrap_or_default();
    let (read_only, writable): (Map<_, _>, Map<_, _>) =
        fields.into_iter().partition(|(name, _)| has_field(view, name) && !has_field(body, name));

    let bytes = if read_only.is_empty() { bytes } else { Value::Object(writable).to_string().into() };
    (bytes, read_only)
}

fn has_field(schema: &RefOr<Schema>, name: &str) -> bool {
    matches!(schema, RefOr::T(Schema::Object(object)) if object.properties.contains_key(name))
}
