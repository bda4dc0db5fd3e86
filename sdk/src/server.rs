//! Connecting to a rendezvous server and verifying its identity.

pub(crate) mod control;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod examine;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod polling;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod polling_session;
#[cfg(not(target_family = "wasm"))]
mod portal;
#[cfg(not(target_family = "wasm"))]
mod relay_polling;
#[cfg_attr(target_family = "wasm", path = "server/relay_route/web.rs")]
pub(crate) mod relay_route;
#[cfg(not(target_family = "wasm"))]
mod relay_socket;
pub(crate) mod secret_trust;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod signed_request;
#[cfg_attr(target_family = "wasm", path = "server/stream/web.rs")]
pub(crate) mod stream;
#[cfg_attr(target_family = "wasm", path = "server/tls/trust.rs")]
pub(crate) mod tls;
#[cfg(not(target_family = "wasm"))]
mod transport;
pub(crate) mod url;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod websocket;
