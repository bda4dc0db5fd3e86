//! Low-level network access: the egress filter for all outgoing traffic, local address discovery,
//! route tracing and a small HTTP client.

pub(crate) mod datagram_socket;
pub(crate) mod descriptors;
#[cfg_attr(target_family = "wasm", path = "network/web/egress.rs")]
pub(crate) mod egress;
pub(crate) mod http;
#[cfg_attr(target_family = "wasm", path = "network/web/interfaces.rs")]
pub(crate) mod interfaces;
#[cfg(not(target_family = "wasm"))]
mod lookups;
pub(crate) mod nat64;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod netcheck;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod roots;
pub(crate) mod route;
#[cfg(target_family = "wasm")]
#[path = "network/web/server_socket.rs"]
pub(crate) mod server_socket;
#[cfg_attr(target_family = "wasm", path = "network/web/udp.rs")]
pub(crate) mod udp;
