//! The features that Cargo selects for the everyday commands and for distributed binaries.

use std::collections::BTreeSet;

use meetpoint_test_support::dependencies::tree;

use crate::repository;

/// Returns one line for each crate in the binaries of a build, with its name, version and features.
fn features(args: &[&str]) -> BTreeSet<String> {
    tree(repository(), &[&["--format", "{p} [{f}]"], args].concat())
}

fn package(line: &str) -> &str {
    line.split(" [").next().unwrap_or(line)
}

/// Returns the arguments with which `cargo test-core` selects its packages and features.
fn core_selection() -> Vec<&'static str> {
    let words: Vec<_> = include_str!("../../../../.cargo/config.toml").split_whitespace().collect();
    let packages = words.windows(2).filter(|pair| pair[0] == "-p").flatten().copied();

    packages.chain(["--no-default-features"]).collect()
}

/// Returns the crates that a build and the tests after it compile with different features.
fn rebuilt(build: &[&str], test: &[&str]) -> Vec<String> {
    let build = features(&[build, &["--edges", "normal,no-proc-macro"]].concat());
    let test = features(&[test, &["--edges", "normal,dev,no-proc-macro"]].concat());

    let built: BTreeSet<_> = build.iter().map(|line| package(line)).collect();
    test.difference(&build).filter(|line| built.contains(package(line))).cloned().collect()
}

#[test]
fn tests_enable_no_features_that_a_plain_build_lacks() {
    let rebuilt = rebuilt(&[], &[]);
    assert!(rebuilt.is_empty(), "enable these features in tests/workspace/Cargo.toml: {rebuilt:#?}");
}

#[test]
fn the_core_tests_reuse_the_build_of_the_demo() {
    let mut rebuilt = rebuilt(&["--no-default-features"], &core_selection());

    // This default member is not part of the demo.
    rebuilt.retain(|line| !line.starts_with("meetpoint-cluster "));
    assert!(rebuilt.is_empty(), "enable these features in tests/workspace/Cargo.toml: {rebuilt:#?}");
}

#[test]
fn the_distributed_binary_has_no_test_features() {
    let binary = features(&["--package", "meetpoint-cli", "--all-features", "--edges", "normal"]);
    assert!(binary.iter().any(|line| line.starts_with("tokio ")), "{binary:#?}");

    let is_for_tests =
        |line: &&String| ["test-util", "testing", "fuzzing"].iter().any(|name| line.contains(name));
    let leaked: Vec<_> = binary.iter().filter(is_for_tests).collect();
    assert!(leaked.is_empty(), "{leaked:#?}");
}

#[test]
fn the_core_depends_on_no_addon() {
    let core = features(&["--package", "meetpoint-cli", "--no-default-features", "--edges", "normal"]);
    let contains = |name: &str| core.iter().any(|line| line.starts_with(&format!("{name} ")));
    assert!(contains("meetpoint-server"), "{core:#?}");

    for name in ["cluster", "directory", "ingress", "logs", "raft"] {
        assert!(!contains(&format!("meetpoint-{name}")), "the core depends on meetpoint-{name}");
    }
}
