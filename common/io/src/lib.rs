//! I/O utilities shared by the Meetpoint SDK, server and CLI.
//!
//! This crate provides atomic writes and private files, a minimal HTTP/1 client, TLS with custom
//! certificate verification, proxy tunnels, the send queue of relay streams, and connections
//! between local processes. It is not part of the SDK's public API.
//!
//! Only [`dial`] opens connections to other machines. The other modules take a stream from the
//! caller, because all of a node's traffic must go through the SDK's egress filter.
//!
//! In WebAssembly, the `web` module replaces the dialer, and [`time`] uses the host's timers.

#![cfg_attr(target_family = "wasm", allow(dead_code, reason = "only the dialer uses some helpers"))]

#[cfg(feature = "text")]
pub mod date;
#[cfg(not(target_family = "wasm"))]
pub mod dial;
pub mod file;
pub mod frame_queue;
pub mod http;
#[cfg(feature = "local")]
pub mod local;
pub mod nat64;
pub mod post_quantum;
pub mod proxy;
pub mod route;
#[cfg(feature = "text")]
pub mod size;
#[cfg(feature = "tasks")]
pub mod tasks;
#[cfg(feature = "text")]
pub mod text_file;
#[cfg_attr(target_family = "wasm", path = "time/web.rs")]
pub mod time;
#[cfg(not(target_family = "wasm"))]
pub mod tls;
#[cfg(target_family = "wasm")]
pub mod web;

use tokio::io::{AsyncRead, AsyncWrite};

/// A byte stream of any kind, for use in a box.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for S {}
