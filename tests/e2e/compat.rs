//! Compatibility with the first release: see "Compatibility" in `docs/guides/upgrade.md`. The data in `tests/compat` was written by programs
//! of that release and is never regenerated. The SDK's part is `tests/compat/sdk`.

mod api;
mod auto_traits;
mod flags;
mod registry;
mod wire;
