//! C bindings for the Meetpoint SDK.
//!
//! The user-facing API documentation is in `meetpoint.h`.
//!
//! Exported functions take `Option<&T>` and `Option<Box<T>>` arguments. These have the same ABI as
//! C pointers and allow null checks without unsafe code. Fallible functions run inside
//! [`ffi::enter`], which records errors for `meetpoint_error_text` and prevents panics from
//! unwinding into C.
//!
//! The API is blocking by design, and its only callback is the one that fetches passes (JWTs). An
//! application that needs to wait on several operations at once should use multiple threads.

mod byte_stream;
mod close_reason;
mod connection;
mod error;
mod ffi;
mod listener;
mod node;
mod passes;
mod room;
mod streams;
mod wait;
