//! The parts of the protocol that exist for *pages*, which are nodes that run in a web browser.

use std::net::{IpAddr, Ipv4Addr};

use data_encoding::BASE64URL_NOPAD;

/// The IP address of all relayed addresses on the *member relay*, which connects pages to other
/// members of an effectively PRIVATE cluster.
///
/// That relay has no sockets, so it uses an address that no host can have (RFC 5737).
pub const MEMBER_RELAY_IP: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
/// Selects the member relay in [`SEED_RELAY_HEADER`](super::SEED_RELAY_HEADER). This is not a valid
/// name for a seed.
pub const MEMBER_RELAY_NAME: &str = "@members";

/// The start of the query with which a page requests an *early challenge*. The cluster's name
/// follows.
///
/// The server then sends its challenge as soon as the WebSocket opens, which saves a round trip. A
/// server that ignores the query responds to `hello` as usual.
pub const EARLY_CHALLENGE_QUERY: &str = "challenge=";

const LOGIN_PREFIX: &str = "meetpoint-login.";

/// Encodes the value of [`SEED_RELAY_HEADER`](super::SEED_RELAY_HEADER) as a WebSocket subprotocol,
/// because a page cannot set request headers.
#[must_use]
pub fn relay_login_subprotocol(login: &str) -> String {
    format!("{LOGIN_PREFIX}{}", BASE64URL_NOPAD.encode(login.as_bytes()))
}

/// Decodes the result of [`relay_login_subprotocol`]. Returns `None` for any other subprotocol.
#[must_use]
pub fn parse_relay_login(subprotocol: &str) -> Option<String> {
    let encoded = subprotocol.strip_prefix(LOGIN_PREFIX)?;
    String::from_utf8(BASE64URL_NOPAD.decode(encoded.as_bytes()).ok()?).ok()
}
