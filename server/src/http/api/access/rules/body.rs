//! Reads an access rules document that may contain comments and trailing commas.

use axum::body::Bytes;
use axum::extract::rejection::JsonRejection;
use axum::extract::{FromRequest, Request};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use meetpoint_proto::access::{Document, strip_comments};

use crate::http::middleware::extract::{Body, as_utf8};
use crate::http::middleware::problem::Problem;

/// The media type of JSON with comments.
pub(super) const JSONC: &str = "application/jsonc";

pub(crate) struct RulesBody {
    pub(super) document: Document,
    /// The submitted text, unless it is standard JSON.
    pub(super) source: Option<String>,
}

impl<S: Send + Sync> FromRequest<S> for RulesBody {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let (mut parts, body) = request.into_parts();
        if lists_jsonc(&parts.headers, &CONTENT_TYPE) {
            parts.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        }

        let request = Request::from_parts(parts.clone(), body);
        let text = as_utf8(Bytes::from_request(request, state).await.map_err(JsonRejection::from)?);
        let json = strip_comments(&text);
        let source = (text != json).then(|| String::from_utf8_lossy(&text).into_owned());

        let request = Request::from_parts(parts, axum::body::Body::from(json));
        let Body(document) = Body::<Document>::from_request(request, state).await?;
        Ok(Self { document, source })
    }
}

pub(super) fn lists_jsonc(headers: &HeaderMap, name: &HeaderName) -> bool {
    let value = headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    value.split([',', ';']).any(|media_type| media_type.trim().eq_ignore_ascii_case(JSONC))
}
