//! Clients that share no code with the server: coturn's tools, a browser, the client of webrtc-rs.
//!
//! Each test measures one client against the real binary in the NAT lab, and compares the result with its section of
//! `contributing/conformance.md`. This command rewrites the sections and prints every outcome as it comes:
//!
//! ```text
//! MEETPOINT_UPDATE=1 cargo test --features privileged-tests --test privileged clients:: -- --nocapture
//! ```

mod browser;
mod call;
mod coturn;
mod dashboard;
mod deployments;
mod document;
mod engine;
mod import;
mod kernel;
mod monitoring;
mod rig;
mod webrtc;
