//! Queries the dependency graph using `cargo tree`, and defines the limits of the SDK's graph.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

/// The optional features of the SDK that count towards [`MAX_SDK_CRATES`].
pub const SDK_FEATURES: [&str; 6] = ["browsers", "dns", "mdns", "portmap", "rendezvous", "webrtc"];

/// The most crates that the SDK may depend on, by default and with all features.
pub const MAX_SDK_CRATES: [usize; 2] = [111, 220];

/// Returns the distinct lines that `cargo tree` prints in `dir` with these arguments.
pub fn tree(dir: &Path, args: &[&str]) -> BTreeSet<String> {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(["tree", "--locked", "--prefix", "none"]).args(args).current_dir(dir);
    let output = command.output().expect("cargo runs");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));

    // Cargo marks the crates that it has already printed.
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

/// Returns the SDK and all crates that it depends on with these arguments, such as `--features`.
pub fn sdk_crates(dir: &Path, args: &[&str]) -> BTreeSet<String> {
    tree(dir, &[&["--package", "meetpoint", "--edges", "normal"], args].concat())
}
