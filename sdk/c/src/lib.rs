//! C bindings for the Meetpoint SDK.
//!
//! The user-facing API documentation is in `meetpoint.h`.
//!
//! Exported functions take `Option<&T>` and `Option<Box<T>>` arguments. These have the same ABI as
//! C pointers and allow null checks without unsafe code. Fallible functions run inside
//! [`call::enter`], which records errors for `meetpoint_error_text` and prevents panics from
//! unwinding into C.
//!
//! Each operation is a future. A [`pollable::Pollable`] handle either blocks on it, or, once it has
//! been added to a [`poller::Poller`], polls it once and has the poller report when to try again.

mod attempt;
mod byte_stream;
mod call;
mod channel;
mod close_reason;
mod connection;
mod diagnostics;
mod error;
mod events;
mod ffi;
mod fields;
#[cfg(target_os = "linux")]
mod last_thread;
mod listener;
mod member;
mod message;
mod node;
mod passes;
mod pollable;
mod poller;
mod process;
mod room;
mod state;
mod streams;
mod wait;
mod write_queue;
