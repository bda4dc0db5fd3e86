//! This machine's access to the network: the gate that all outgoing traffic of a node passes, the machine's addresses, the routers on the
//! way, and a small HTTP client.

pub(crate) mod egress;
pub(crate) mod http;
pub(crate) mod interfaces;
mod lookups;
pub(crate) mod nat64;
pub(crate) mod netcheck;
pub(crate) mod route;
