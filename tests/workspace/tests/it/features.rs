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

#[test]
fn tests_enable_no_features_that_a_plain_build_lacks() {
    let build = features(&["--edges", "normal,no-proc-macro"]);
    let test = features(&["--edges", "normal,dev,no-proc-macro"]);

    let built: BTreeSet<_> = build.iter().map(|line| package(line)).collect();
    let rebuilt: Vec<_> = test.difference(&build).filter(|line| built.contains(package(line))).collect();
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
