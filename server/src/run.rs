//! Assembles the other layers into a running server, a seed or an embedded server.

pub(crate) mod acme;
pub(crate) mod embedded;
pub(crate) mod seed_process;
pub(crate) mod server;
