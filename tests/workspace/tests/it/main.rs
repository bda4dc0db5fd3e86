//! Checks the structure of the workspace: its layers, its features and the size of the SDK's graph.

mod features;
mod sdk_dependencies;
mod structure;

use std::path::Path;

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the root of the repository")
}
