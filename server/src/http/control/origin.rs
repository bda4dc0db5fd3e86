//! Reads the `Origin` header of a new control channel, and encodes it as a message for the broker.
//!
//! The message takes the same route as the node's own messages and precedes them. The broker
//! therefore applies one check to all transports, including connections that a follower holds.

use axum::http::HeaderMap;
use axum::http::header::{HOST, ORIGIN, USER_AGENT};
use meetpoint_proto::wire::{ClientMessage, encode};

/// Returns the `origin` message for a request that has the header.
pub(super) fn of_request(headers: &HeaderMap) -> Option<String> {
    let origin = headers.get(ORIGIN)?.to_str().unwrap_or("null").to_owned();
    Some(encode(&ClientMessage::Origin { origin }))
}

/// Like [`of_request`], but ignores WebSocket libraries that send the server's URL as their origin.
///
/// A website can also make the two equal, using DNS rebinding. However, it cannot change the
/// `User-Agent` of a WebSocket, which starts with `Mozilla/` in all browsers.
pub(super) fn of_upgrade(headers: &HeaderMap) -> Option<String> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let authority = text(ORIGIN).and_then(|origin| origin.split_once("://")).map(|(_, rest)| rest);

    let is_own_url = authority.is_some() && authority == text(HOST);
    let is_browser = headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"));
    if is_own_url && !is_browser { None } else { of_request(headers) }
}
