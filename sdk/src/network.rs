//! Low-level network access: the egress filter for all outgoing traffic, local address discovery,
//! route tracing and a small HTTP client.

pub(crate) mod egress;
pub(crate) mod http;
pub(crate) mod interfaces;
mod lookups;
pub(crate) mod nat64;
pub(crate) mod netcheck;
pub(crate) mod route;
