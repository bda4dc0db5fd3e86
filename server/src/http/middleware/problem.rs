//! Error responses of the REST API, formatted as RFC 9457 problem details.
//!
//! Each problem has a stable code, a hint, and a link to a page that explains it.

pub(crate) mod pages;

use axum::body::Body;
use axum::extract::Request;
use axum::extract::rejection::{JsonRejection, PathRejection, QueryRejection};
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use utoipa::ToSchema;

use crate::http::api::health::readiness_check::Check;
use crate::service::ServiceError;
use crate::service::broker_channel::Gone;
pub(crate) use crate::types::problem_code::ProblemCode;

/// The path of the problems' pages.
const PAGES_PATH: &str = "/problems";
/// The media type of problem details.
pub(crate) const MEDIA_TYPE: &str = "application/problem+json";

/// An error response in the problem details format (RFC 9457).
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Problem {
    /// A link to the page on this server that explains the error code.
    #[serde(rename = "type")]
    #[schema(format = "uri-reference", example = "/problems/unknown_cluster")]
    kind: &'static str,
    /// The reason phrase of the HTTP status.
    #[schema(example = "Not Found")]
    title: &'static str,
    /// The HTTP status code.
    #[schema(example = 404)]
    status: u16,
    /// A human-readable explanation of this particular error.
    detail: String,
    /// A stable, machine-readable error code.
    #[schema(example = "unknown_cluster")]
    code: &'static str,
    /// A suggestion for how to resolve the error.
    hint: &'static str,
    /// The results of the readiness checks. Only `/readyz` returns this field.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    checks: Vec<Check>,
}

impl Problem {
    pub(crate) fn new(code: ProblemCode, detail: impl Into<String>) -> Self {
        let status = code.status();
        Self {
            kind: code.type_uri(),
            title: status.canonical_reason().unwrap_or("Error"),
            status: status.as_u16(),
            detail: shortened(detail.into()),
            code: code.as_str(),
            hint: code.hint(),
            checks: Vec::new(),
        }
    }

    /// Replaces the general hint of the code with a more specific one.
    pub(crate) fn with_hint(self, hint: &'static str) -> Self {
        Self { hint, ..self }
    }

    /// Attaches the results of the readiness checks.
    pub(crate) fn checks(self, checks: Vec<Check>) -> Self {
        Self { checks, ..self }
    }

    /// Serialises the problem. A detail may quote the request, for example the name of an unknown field. JSON escapes control
    /// characters; HTML's special characters are escaped here, in case a page shows the text unescaped.
    fn text(&self) -> String {
        #[allow(clippy::expect_used, reason = "a few texts and a number")]
        let text = serde_json::to_string(self).expect("a problem serialises");
        text.replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026")
    }
}

/// The longest detail. It may quote a body, which has up to 64 KiB.
const MAX_DETAIL_CHARS: usize = 300;

fn shortened(mut detail: String) -> String {
    if let Some((end, _)) = detail.char_indices().nth(MAX_DETAIL_CHARS) {
        detail.truncate(end);
        detail.push('…');
    }
    detail
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let media_type = [(CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE))];
        (status, media_type, self.text()).into_response()
    }
}

impl From<ServiceError> for Problem {
    fn from(error: ServiceError) -> Self {
        let code = error.problem_code();
        match &error {
            // The database's message goes only to the log.
            ServiceError::Store(cause) => {
                tracing::error!(error = %cause, "request failed: registry error");
                Self::new(code, "failed to read or write the registry")
            }
            ServiceError::BackupFile(cause) => {
                tracing::error!(error = %cause, "backup failed: cannot access the data directory");
                Self::new(code, "failed to read or write the data directory")
            }
            ServiceError::CredentialFile(cause) | ServiceError::ApiTokenFile(cause) => {
                tracing::error!(error = %cause, "request failed: cannot access the data directory");
                Self::new(code, "failed to read or write the data directory")
            }
            _ => Self::new(code, error.to_string()),
        }
    }
}

impl From<Gone> for Problem {
    fn from(_: Gone) -> Self {
        Self::new(ProblemCode::NotReady, "the broker is not responding")
    }
}

impl From<JsonRejection> for Problem {
    fn from(rejection: JsonRejection) -> Self {
        let code = match &rejection {
            JsonRejection::JsonDataError(_) => ProblemCode::Invalid,
            JsonRejection::JsonSyntaxError(_) => ProblemCode::BadJson,
            JsonRejection::MissingJsonContentType(_) => ProblemCode::UnsupportedMediaType,
            _ => by_status(rejection.status()),
        };
        Self::new(code, rejection.body_text())
    }
}

impl From<PathRejection> for Problem {
    fn from(rejection: PathRejection) -> Self {
        Self::new(ProblemCode::BadRequest, rejection.body_text())
    }
}

impl From<QueryRejection> for Problem {
    fn from(rejection: QueryRejection) -> Self {
        Self::new(ProblemCode::BadQuery, rejection.body_text())
    }
}

/// The problem behind a status that a library answered with.
fn by_status(status: StatusCode) -> ProblemCode {
    match status {
        StatusCode::NOT_FOUND => ProblemCode::NotFound,
        StatusCode::METHOD_NOT_ALLOWED => ProblemCode::MethodNotAllowed,
        StatusCode::NOT_ACCEPTABLE => ProblemCode::NotAcceptable,
        StatusCode::REQUEST_TIMEOUT => ProblemCode::Timeout,
        StatusCode::PAYLOAD_TOO_LARGE => ProblemCode::TooLarge,
        StatusCode::UNSUPPORTED_MEDIA_TYPE => ProblemCode::UnsupportedMediaType,
        StatusCode::UPGRADE_REQUIRED => ProblemCode::UpgradeRequired,
        StatusCode::TOO_MANY_REQUESTS => ProblemCode::RateLimited,
        StatusCode::SERVICE_UNAVAILABLE => ProblemCode::Overloaded,
        status if status.is_server_error() => ProblemCode::Internal,
        _ => ProblemCode::BadRequest,
    }
}

/// The answer to `POST /join`, by which other clustered programs take a new member.
const NO_JOIN_ROUTE: &str = "there is no join endpoint; to add a server, run `meetpoint serve --join \
     HOST:PORT`; to add a member, run `meetpoint cluster start --seed NAME@HOST:PORT`; to add a node, run \
     `meetpoint node --server URL`";

/// Turns the refusals of libraries (an unknown path, a wrong method, a body over the limit, a
/// timeout) into problem details. Their headers stay: Allow is one of them.
pub(crate) async fn normalise(request: Request, next: Next) -> Response {
    let asks_for_methods = request.method() == Method::OPTIONS;
    let is_for_server = request.uri().path() == "*";
    let asks_to_join = request.uri().path().trim_end_matches('/').ends_with("/join");
    let mut response = next.run(request).await;
    let status = response.status();
    if asks_for_methods && (is_for_server || status == StatusCode::METHOD_NOT_ALLOWED) {
        // RFC 9110, section 9.3.7. Load balancers use this as a health check.
        *response.status_mut() = StatusCode::NO_CONTENT;
        *response.body_mut() = Body::empty();
        response.headers_mut().remove(CONTENT_LENGTH);
        response.headers_mut().remove(CONTENT_TYPE);
        return response;
    }
    if !(status.is_client_error() || status.is_server_error()) || is_problem(&response) {
        return response;
    }
    let detail = match status {
        StatusCode::NOT_FOUND if asks_to_join => NO_JOIN_ROUTE.to_owned(),
        StatusCode::NOT_FOUND => "no endpoint exists at this path".to_owned(),
        StatusCode::METHOD_NOT_ALLOWED => "this endpoint does not support the request method".to_owned(),
        _ => format!("request failed with status {status}"),
    };
    let problem = Problem::new(by_status(status), detail).into_response();
    let (mut parts, _) = response.into_parts();
    let (made, body) = problem.into_parts();
    parts.status = made.status;
    parts.headers.remove(CONTENT_LENGTH);
    parts.headers.insert(CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
    Response::from_parts(parts, body)
}

fn is_problem(response: &Response<Body>) -> bool {
    response.headers().get(CONTENT_TYPE).is_some_and(|value| value == MEDIA_TYPE)
}

/// The response when a handler has panicked. The server keeps running.
pub(crate) fn panicked(_: Box<dyn std::any::Any + Send>) -> Response {
    tracing::error!("request handler panicked");
    Problem::new(ProblemCode::Internal, "internal error while handling the request").into_response()
}

/// The response when the limit of concurrent requests is reached.
pub(crate) async fn overloaded(_: tower::BoxError) -> Problem {
    Problem::new(ProblemCode::Overloaded, "too many concurrent requests")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn library_refusals_become_problem_details() {
        use axum::Router;
        use axum::routing::get;
        use std::time::Duration;
        use tower::ServiceExt;
        use tower_http::catch_panic::CatchPanicLayer;
        use tower_http::timeout::TimeoutLayer;

        let limit = TimeoutLayer::with_status_code(StatusCode::REQUEST_TIMEOUT, Duration::from_millis(1));
        let panics = || async { std::hint::black_box(None::<&str>).expect("secret particulars") };
        let router = Router::new()
            .route("/slow", get(std::future::pending::<()>).layer(limit))
            .route("/panic", get(panics))
            .route("/bare", get(|| async { StatusCode::BAD_GATEWAY }))
            .layer(axum::middleware::from_fn(normalise))
            .layer(CatchPanicLayer::custom(panicked));
        let cases = [
            ("/slow", 408, "timeout"),
            ("/panic", 500, "internal"),
            ("/bare", 500, "internal"),
            ("/x", 404, "not_found"),
        ];
        for (path, status, code) in cases {
            let request = Request::get(path).body(Body::empty()).unwrap();
            let response = router.clone().oneshot(request).await.unwrap();
            assert!(is_problem(&response), "{path}");
            assert_eq!(response.status().as_u16(), status, "{path}");
            let body = axum::body::to_bytes(response.into_body(), 4096).await.unwrap();
            let body = String::from_utf8_lossy(&body);
            assert!(body.contains(&format!("\"code\":\"{code}\"")), "{path}: {body}");
            assert!(!body.contains("secret"), "{path}: {body}");
        }
    }
}
