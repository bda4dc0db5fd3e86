//! Headless browsers with temporary profiles.

#[cfg(target_os = "linux")]
mod page;

use std::path::Path;
use std::process::Command;

#[cfg(target_os = "linux")]
pub use page::{Browser, ORIGIN, PACKAGE_VARIABLE, PAGE_TIMEOUT, Page, package, source_file};

/// Name of the browser's executable.
pub const PROGRAM: &str = "chromium";

/// Adds the flags for headless use to this command, which may run the browser in a namespace. The caller appends the URL.
pub fn headless(mut command: Command, profile: &Path) -> Command {
    command.env("HOME", profile).arg(format!("--user-data-dir={}", profile.display()));
    command.args([
        "--headless",
        "--no-sandbox",
        "--disable-gpu",
        "--disable-dev-shm-usage",
        "--disable-quic",
    ]);
    command.args(["--no-first-run", "--disable-background-networking", "--disable-component-update"]);
    command.arg("--disable-sync");
    command
}
