//! Connecting to a rendezvous server and verifying its identity.

pub(crate) mod control;
pub(crate) mod examine;
pub(crate) mod polling;
pub(crate) mod polling_session;
mod portal;
mod relay_polling;
pub(crate) mod relay_route;
mod relay_socket;
pub(crate) mod secret_trust;
pub(crate) mod signed_request;
pub(crate) mod stream;
pub(crate) mod tls;
mod transport;
pub(crate) mod url;
pub(crate) mod websocket;
