//! Input and output that Meetpoint's SDK, server and command line share: atomic file writes, a small HTTP/1 client, and TLS with a
//! custom check of the server's certificate.
//!
//! This crate opens no sockets: callers pass in a stream, because all traffic of a node has to pass the SDK's egress filter. It is
//! not part of the SDK's API.

pub mod file;
pub mod http;
pub mod tls;
