//! Authenticates the directory's callers: by a signed body, a signature for one or many requests, or a token.

use std::collections::HashMap;

use axum::body::{self, Bytes};
use axum::extract::rejection::JsonRejection;
use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::request::Parts;
use axum::http::{Method, Uri};
use axum::response::{IntoResponse, Response};
use data_encoding::HEXLOWER;
use meetpoint_proto::directory::{MAX_SKEW_MS, Signed, SignedError};
use meetpoint_proto::{NodeId, number};
use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Body, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::signed::{decode, refused, signature, signer};
use crate::util::clock::UnixMs;

/// Signatures in [`SignatureCache`]. A node needs a new one every few minutes.
const MAX_CACHED_SIGNATURES: usize = 8_192;
/// The longest `Authorization` value that is cached. Most have 350 bytes.
const MAX_CACHED_LEN: usize = 1_024;

/// A payload signed by a node.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct SignedBody {
    /// The payload, as a JSON-encoded string. Each operation documents the payload that it expects.
    payload: String,
    /// When the payload was signed, in milliseconds since the Unix epoch. It must be within five
    /// minutes of the server's clock.
    #[serde(deserialize_with = "number::required")]
    timestamp: u64,
    /// The ID of the node that signed the payload.
    node_id: String,
    /// The Ed25519 signature, encoded as unpadded base64url. The signed text consists of the string
    /// `meetpoint/v1/signed` and the values of `timestamp`, `nodeId` and `payload`, joined by line
    /// feeds.
    signature: String,
}

impl SignedBody {
    /// Verifies the signature. Returns the signing node and the signed message.
    pub(super) fn verify(self, now: UnixMs) -> Result<(NodeId, Signed), Problem> {
        let Self { payload, timestamp, node_id, signature } = self;
        let signed = Signed { payload, timestamp, node_id, signature };
        let node = signed.verify(now.unsigned()).map_err(|error| match error {
            SignedError::Clock { .. } => Problem::new(ProblemCode::ClockSkew, error.to_string()),
            error => Problem::new(ProblemCode::BadSignature, error.to_string()),
        })?;
        Ok((node, signed))
    }
}

/// Reads a payload.
pub(super) fn read<'a, T: Deserialize<'a>>(payload: &'a str) -> Result<T, Problem> {
    serde_json::from_str(payload)
        .map_err(|error| Problem::new(ProblemCode::Invalid, format!("payload: {error}")))
}

/// The caller of a request: a node, by its signature of the request, or somebody with a token.
pub(super) struct Caller(pub(super) Option<NodeId>);

impl FromRequestParts<App> for Caller {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Response> {
        match app.addons.blocks.signatures.asking_node(parts) {
            Some(node) => node.map(|node| Self(Some(node))).map_err(IntoResponse::into_response),
            None => {
                let reader = Reader::from_request_parts(parts, app).await;
                reader.map(|_| Self(None)).map_err(IntoResponse::into_response)
            }
        }
    }
}

/// The caller of a request with a body, which a node's signature covers.
pub(super) struct CallerBody<T>(pub(super) Option<NodeId>, pub(super) T);

impl<T: DeserializeOwned> FromRequest<App> for CallerBody<T> {
    type Rejection = Response;

    async fn from_request(request: Request, app: &App) -> Result<Self, Response> {
        let (mut parts, body) = request.into_parts();
        let signed = signature(&parts.headers).map(str::to_owned);
        if signed.is_none() {
            Reader::from_request_parts(&mut parts, app).await.map_err(IntoResponse::into_response)?;
        }
        let request = Request::from_parts(parts.clone(), body);
        let bytes = Bytes::from_request(request, app).await.map_err(JsonRejection::from);
        let bytes = bytes.map_err(|error| Problem::from(error).into_response())?;
        let node = signed.map(|signed| signer(&signed, &with_body(&parts.method, &parts.uri, &bytes)));
        let node = node.transpose().map_err(IntoResponse::into_response)?;
        let request = Request::from_parts(parts, body::Body::from(bytes));
        let Body(body) = Body::from_request(request, app).await.map_err(IntoResponse::into_response)?;
        Ok(Self(node, body))
    }
}

/// The payload that a node signs for a request with a body.
pub(super) fn with_body(method: &Method, uri: &Uri, body: &[u8]) -> String {
    format!("{method} {uri} {}", HEXLOWER.encode(&Sha256::digest(body)))
}

/// The batch id for a signed message without one. A repeated message gets the same id, so that it is applied once.
pub(super) fn batch_id(signature: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(signature))
}

/// Verified signatures that cover all requests below a path. Verifying one takes longer than answering a request.
#[derive(Default)]
pub(crate) struct SignatureCache(Mutex<HashMap<String, Grant>>);

struct Grant {
    node: NodeId,
    signed_ms: u64,
    /// The prefix of the covered requests.
    begin: String,
}

impl Grant {
    fn covers(&self, request: &str, now_ms: u64) -> bool {
        request.starts_with(&self.begin) && now_ms.abs_diff(self.signed_ms) <= MAX_SKEW_MS
    }
}

impl SignatureCache {
    /// The node that has signed a request without a body, if one has.
    pub(super) fn asking_node(&self, parts: &Parts) -> Option<Result<NodeId, Problem>> {
        let text = signature(&parts.headers)?;
        Some(self.signer(text, &format!("{} {}", parts.method, parts.uri)))
    }

    fn signer(&self, text: &str, request: &str) -> Result<NodeId, Problem> {
        let now_ms = UnixMs::now().unsigned();
        if let Some(grant) = self.0.lock().get(text).filter(|grant| grant.covers(request, now_ms)) {
            return Ok(grant.node);
        }
        let signed = decode(text)?;
        let begin = signed.payload.strip_suffix('*').filter(|begin| begin.ends_with('/'));
        let Some(begin) = begin.filter(|begin| request.starts_with(begin)) else {
            return signer(text, request);
        };
        let node = signed.verify(now_ms).map_err(refused)?;
        let grant = Grant { node, signed_ms: signed.timestamp, begin: begin.to_owned() };
        if text.len() <= MAX_CACHED_LEN {
            let mut grants = self.0.lock();
            if grants.len() >= MAX_CACHED_SIGNATURES {
                grants.clear();
            }
            grants.insert(text.to_owned(), grant);
        }
        Ok(node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcard_signature_covers_its_prefix_until_it_expires() {
        let grant =
            Grant { node: NodeId::from_bytes([1; 32]), signed_ms: 1, begin: "GET /blocks/".to_owned() };
        for (request, now_ms, expect) in [
            ("GET /blocks/films", 1 + MAX_SKEW_MS, true),
            ("GET /blocks/films", 2 + MAX_SKEW_MS, false),
            ("POST /blocks/films", 1, false),
            ("GET /blocks?limit=1", 1, false),
        ] {
            assert_eq!(grant.covers(request, now_ms), expect, "{request} at {now_ms}");
        }
    }
}
