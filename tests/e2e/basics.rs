//! The basic uses of the binary and the SDK. These tests need no add-ons, and `cargo test-core`
//! includes them.

mod command;
pub(crate) mod identity;
mod protocols;
mod readme;
pub(crate) mod sdk;
mod seeds;
