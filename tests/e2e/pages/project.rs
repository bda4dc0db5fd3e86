//! Runs npm and Node.js in a project outside the checkout.

use std::path::Path;
use std::process::Command;

use meetpoint_lab::{Host, Process};
use meetpoint_test_support::browser::{PAGE_TIMEOUT, package};
use meetpoint_test_support::command::succeeds;

pub(super) const TARBALL: &str = concat!("./meetpoint-", env!("CARGO_PKG_VERSION"), ".tgz");

/// Packs the package under test, and installs the tarball together with `tools`.
pub(super) fn install_package(project: &Path, tools: &[&str]) {
    npm(project, &["pack", package().to_str().expect("UTF-8")]);
    npm(project, &[&["install", TARBALL], tools].concat());
}

pub(super) fn npm(project: &Path, args: &[&str]) {
    succeeds(Command::new("npm").args(args).args(["--no-audit", "--ignore-scripts"]).current_dir(project));
}

/// Returns a Node.js command that fails instead of falling back to WebAssembly.
pub(super) fn node(host: &Host, project: &Path, args: &[&str]) -> Command {
    let mut command = host.command("node");
    command.args(args).current_dir(project).env("HOME", project).env_remove("NODE_PATH");
    command.env("MEETPOINT_BACKEND", "native").env("NO_COLOR", "1").env("NEXT_TELEMETRY_DISABLED", "1");
    command
}

/// Runs Node.js in the project, and waits until it prints `words`.
pub(super) fn start_node(host: &Host, project: &Path, args: &[&str], words: &str) -> Process {
    let mut process = Process::spawn(args[0], &mut node(host, project, args)).expect("it starts");
    expect_output(&mut process, words);
    process
}

pub(super) fn expect_output(process: &mut Process, words: &str) {
    let seen = process.expect_line(words, PAGE_TIMEOUT, |line| line.contains(words).then_some(()));
    seen.unwrap_or_else(|error| panic!("{error}"));
}
