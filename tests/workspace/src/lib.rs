//! Makes the builds of the core, the tests and the whole workspace share their dependencies.
//!
//! Dev-dependencies enable further features, such as Tokio's `test-util`. Cargo would therefore
//! compile Tokio and everything that uses it a second time for tests and examples. This crate is a
//! default member that enables the same features, so they are on in every build of the workspace.
//!
//! It has no effect on builds that select a package, such as `cargo install --path cli` or
//! `cargo build --package meetpoint-cli`. All binaries that we distribute are built that way.
