//! The SDK for programs in C. `meetpoint.h` documents it for its users.
//!
//! Each exported function takes nullable references and boxes, which are pointers to C, so it can check them without unsafe
//! code. It runs in [`ffi::enter`], which keeps errors for `meetpoint_error_text` and lets no panic out.
//!
//! Deliberately absent: callbacks, except for passes. A program that waits for several things does so in several threads.

mod connection;
mod error;
mod ffi;
mod node;
mod passes;
mod room;
mod streams;
mod wait;
