//! The Rust part of the npm package, which is built as a WebAssembly module and as a Node.js addon.
//!
//! `objects` implements every operation once, and `session` offers them as a flat interface of
//! numbered objects and calls. `wasm` and `addon` only export that interface. The public API is in
//! the TypeScript files in `sdk/js/ts`.

#[cfg(not(target_family = "wasm"))]
pub mod addon;
mod call;
mod objects;
mod session;
#[cfg(target_family = "wasm")]
pub mod wasm;
