//! Input and output that Meetpoint's SDK, server and command line share: atomic and private files, a small HTTP/1 client, TLS with a
//! custom check of the server's certificate, tunnels through proxies, and connections between local processes.
//!
//! Only [`dial`] opens a socket to another machine. Elsewhere callers pass in a stream, because all
//! traffic of a node has to pass the SDK's egress filter. This crate is not part of the SDK's API.

#[cfg(feature = "text")]
pub mod date;
pub mod dial;
pub mod file;
pub mod http;
#[cfg(feature = "local")]
pub mod local;
pub mod nat64;
pub mod proxy;
pub mod route;
#[cfg(feature = "text")]
pub mod size;
#[cfg(feature = "tasks")]
pub mod tasks;
#[cfg(feature = "text")]
pub mod text_file;
pub mod tls;

use tokio::io::{AsyncRead, AsyncWrite};

/// A byte stream of any kind, for use in a box.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for S {}
