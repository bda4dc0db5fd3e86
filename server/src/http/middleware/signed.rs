//! Authenticates a node by verifying the signature on its request.

use std::fmt::Display;

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use data_encoding::BASE64URL_NOPAD;
use meetpoint_proto::NodeId;
use meetpoint_proto::directory::Signed;

use super::problem::{Problem, ProblemCode};
use crate::util::clock::UnixMs;

/// The signature of a request, if it has one.
pub(crate) fn signature(headers: &HeaderMap) -> Option<&str> {
    headers.get(AUTHORIZATION)?.to_str().ok()?.strip_prefix("Node ")
}

/// The node that has signed a request.
pub(crate) fn signer(text: &str, request: &str) -> Result<NodeId, Problem> {
    let signed = decode(text)?;
    if signed.payload != request {
        return Err(refused(format_args!(
            "the signed payload does not match the request: expected {request:?}"
        )));
    }
    signed.verify(UnixMs::now().unsigned()).map_err(refused)
}

pub(crate) fn decode(text: &str) -> Result<Signed, Problem> {
    let json = BASE64URL_NOPAD.decode(text.trim().as_bytes()).map_err(refused)?;
    serde_json::from_slice(&json).map_err(refused)
}

pub(crate) fn refused(why: impl Display) -> Problem {
    Problem::new(ProblemCode::Unauthorized, why.to_string())
}
