//! Public addresses on loopback, with curl as the visitor.

mod access;
mod authority;
mod devices;
mod handshake;
mod http;
mod proxies;
mod tls_server;
