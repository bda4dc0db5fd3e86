//! Request extractors that validate tokens and report errors as problem details.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use axum::Json;
use axum::body::{self, Bytes};
use axum::extract::rejection::JsonRejection;
use axum::extract::{ConnectInfo, FromRequest, FromRequestParts, Request};
use axum::http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use meetpoint_proto::directory::BlockId;
use meetpoint_proto::id::TokenId;
pub(crate) use meetpoint_proto::number::whole;
use meetpoint_proto::{NodeId, addr, text};
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeOwned, Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use utoipa::IntoParams;
use utoipa::openapi::Required;
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::schema::{KnownFormat, ObjectBuilder, SchemaFormat, Type};

use super::problem::{Problem, ProblemCode};
use super::scopes;
use crate::http::App;
use crate::service::Actor;
use crate::service::api_tokens::{Holder, VerifiedToken};
use crate::util::page::MAX_LIMIT;

/// The page size if the request has no `limit`.
const DEFAULT_LIMIT: u32 = 100;

/// [`axum::Json`] for request bodies, which are objects.
pub(crate) struct Body<T>(pub(crate) T);

impl<S: Send + Sync, T: DeserializeOwned> FromRequest<S> for Body<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let (parts, body) = request.into_parts();
        let request = Request::from_parts(parts.clone(), body);
        let bytes = Bytes::from_request(request, state).await.map_err(JsonRejection::from)?;
        let bytes = as_utf8(bytes);
        // The parser's error would have the value, which may be a secret.
        if matches!(bytes.trim_ascii_start().first(), Some(b'"' | b'-' | b'0'..=b'9')) {
            return Err(Problem::new(ProblemCode::Invalid, "expected a JSON object"));
        }
        let request = Request::from_parts(parts, body::Body::from(bytes));
        let Json(Object(body)) = Json::from_request(request, state).await?;
        Ok(Self(body))
    }
}

/// JSON is UTF-8 without a byte order mark (RFC 8259, section 8.1), but files that people write may differ.
pub(crate) fn as_utf8(bytes: Bytes) -> Bytes {
    match text::decode(&bytes) {
        Ok(Cow::Owned(text)) => text.into(),
        Ok(Cow::Borrowed(text)) => bytes.slice_ref(text.as_bytes()),
        // The JSON parser reports the error.
        Err(_) => bytes,
    }
}

/// Accepts only a JSON object. A struct by itself would also be read from an array of its fields.
struct Object<T>(T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Fields<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for Fields<T> {
            type Value = Object<T>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Self::Value, A::Error> {
                T::deserialize(MapAccessDeserializer::new(fields)).map(Object)
            }
        }

        deserializer.deserialize_map(Fields(PhantomData))
    }
}

/// Deserialises a secret. The parser's own error would quote a value of the wrong type, such as a password of digits only.
pub(crate) fn secret<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text)),
        _ => Err(Error::custom("expected a string")),
    }
}

/// [`axum::extract::Path`].
#[derive(FromRequestParts)]
#[from_request(via(axum::extract::Path), rejection(Problem))]
pub(crate) struct Path<T>(pub(crate) T);

/// [`axum::extract::Query`].
#[derive(FromRequestParts)]
#[from_request(via(axum::extract::Query), rejection(Problem))]
pub(crate) struct Query<T>(pub(crate) T);

/// The format of a list's cursors.
pub(crate) trait Cursor {
    /// A regular expression that matches exactly the valid cursors.
    const PATTERN: Option<&str>;
}

/// Any text.
impl Cursor for String {
    const PATTERN: Option<&str> = None;
}

/// 256 bits in base32: the last character encodes a single bit.
impl Cursor for NodeId {
    const PATTERN: Option<&str> = Some("^[a-z2-7]{51}[aq]$");
}

/// 80 bits in base32.
impl Cursor for TokenId {
    const PATTERN: Option<&str> = Some("^[a-z2-7]{16}$");
}

/// Text without control characters.
impl Cursor for BlockId {
    const PATTERN: Option<&str> = Some(r"^[^\x00-\x1f\x7f-\x9f]{1,256}$");
}

/// As many digits as always fit into a `u64`.
impl Cursor for u64 {
    const PATTERN: Option<&str> = Some("^[0-9]{1,19}$");
}

/// The query parameters that select a page of a list with cursors of type `C`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, bound = "")]
pub(crate) struct PageQuery<C = String> {
    limit: Option<u32>,
    after: Option<String>,
    #[serde(skip)]
    cursors: PhantomData<C>,
}

impl<C: Cursor> IntoParams for PageQuery<C> {
    fn into_params(_: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        let parameter = |name, description, schema: ObjectBuilder| {
            let parameter = ParameterBuilder::new().name(name).parameter_in(ParameterIn::Query);
            let parameter = parameter.description(Some(description)).required(Required::False);
            parameter.schema(Some(schema.build())).build()
        };
        let limit = ObjectBuilder::new()
            .schema_type(Type::Integer)
            .format(Some(SchemaFormat::KnownFormat(KnownFormat::Int32)))
            .minimum(Some(1))
            .maximum(Some(MAX_LIMIT))
            .default(Some(DEFAULT_LIMIT.into()));
        let after = ObjectBuilder::new().schema_type(Type::String).pattern(C::PATTERN);
        vec![
            parameter("limit", "The maximum number of entries to return.", limit),
            parameter(
                "after",
                "The `next` cursor from the previous page. Omit it to get the first page.",
                after,
            ),
        ]
    }
}

impl<C> PageQuery<C> {
    /// For queries that have further parameters.
    pub(crate) fn new(limit: Option<u32>, after: Option<String>) -> Self {
        Self { limit, after, cursors: PhantomData }
    }

    /// Reads limit and cursor.
    pub(crate) fn parse<T: std::str::FromStr>(&self) -> Result<(Option<T>, u32), Problem> {
        let limit = self.limit.unwrap_or(DEFAULT_LIMIT);
        if !(1..=MAX_LIMIT).contains(&limit) {
            return Err(Problem::new(
                ProblemCode::BadLimit,
                format!("invalid `limit` {limit}: must be between 1 and {MAX_LIMIT}"),
            ));
        }
        let cursor = self.after.as_deref().map(str::parse).transpose();
        let cursor = cursor.map_err(|_| {
            Problem::new(ProblemCode::BadCursor, "`after` is not a valid cursor for this list")
        })?;
        Ok((cursor, limit))
    }
}

/// Extractor: the request's token may use this route, as [`scopes`] decides. Holds the actor for the audit log.
pub(crate) struct Admin(pub(crate) Actor);

/// Extractor: like [`Admin`], for routes that only read.
pub(crate) struct Reader;

/// Extractor: like [`Reader`], and holds the token.
pub(crate) struct Caller(pub(crate) VerifiedToken);

/// Why a request is refused.
pub(crate) enum Denied {
    /// The request has no valid token.
    Unauthorized(&'static str),
    /// The request's token does not allow the operation.
    Forbidden(String),
    /// API tokens are not accepted from the client's address.
    Network(String),
}

impl FromRequestParts<App> for Admin {
    type Rejection = Denied;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Denied> {
        let Caller(token) = Caller::from_request_parts(parts, app).await?;
        Ok(Self(match token.holder {
            Holder::Role(_) => Actor::admin(source(parts)),
            Holder::Scoped(name) => Actor::token(name, source(parts)),
        }))
    }
}

impl FromRequestParts<App> for Reader {
    type Rejection = Denied;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Denied> {
        Caller::from_request_parts(parts, app).await.map(|_| Self)
    }
}

impl FromRequestParts<App> for Caller {
    type Rejection = Denied;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Denied> {
        let presented = bearer(&parts.headers)?.to_owned();
        scopes::admit(app, parts, &presented).await.map(Self)
    }
}

/// The refusal of an unknown token.
pub(crate) const UNKNOWN: Denied =
    Denied::Unauthorized("invalid token: expected the admin token, the viewer token or a valid scoped token");

/// The bearer token of a request.
pub(crate) fn bearer(headers: &HeaderMap) -> Result<&str, Denied> {
    let header = headers.get(AUTHORIZATION);
    let header = header.ok_or(Denied::Unauthorized("missing Authorization header"))?;
    let text = header.to_str().unwrap_or_default();
    let (scheme, token) = text.split_once(' ').unwrap_or((text, ""));
    if scheme.eq_ignore_ascii_case("bearer") {
        Ok(token.trim())
    } else {
        Err(Denied::Unauthorized("the Authorization header must use the Bearer scheme"))
    }
}

/// The client's address.
fn source(parts: &Parts) -> IpAddr {
    let connected = parts.extensions.get::<ConnectInfo<SocketAddr>>();
    connected.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |info| addr::unmap(info.0).ip())
}

impl IntoResponse for Denied {
    fn into_response(self) -> Response {
        let detail = match self {
            Self::Unauthorized(detail) => detail,
            Self::Forbidden(detail) => return Problem::new(ProblemCode::Forbidden, detail).into_response(),
            Self::Network(detail) => return Problem::new(ProblemCode::AdminNetwork, detail).into_response(),
        };
        let mut response = Problem::new(ProblemCode::Unauthorized, detail).into_response();
        debug_assert_eq!(response.status(), StatusCode::UNAUTHORIZED);
        response
            .headers_mut()
            .insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer realm=\"meetpoint\""));
        response
    }
}
