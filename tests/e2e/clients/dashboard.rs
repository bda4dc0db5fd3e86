//! The dashboard and the documentation in headless Chromium.
//!
//! Live updates and changes are tested with the real binary: its server, its nodes, its restart. Rendering, in each size and theme, is tested with
//! a fake cluster, so that it is reproducible. Screenshots go to `target/dashboard`; a coarse grid of their brightness is committed
//! (`screens.txt`) and compared with some tolerance, since fonts differ between machines. `MEETPOINT_UPDATE=1` rewrites the file;
//! review the screenshots then.

mod access;
mod actions;
mod cdp;
mod docs;
mod fake;
mod live;
mod logs;
mod machines;
mod operator;
mod private_to_public;
mod publishing;
mod relay;
mod rendering;
mod rooms;
mod scale;

use std::path::PathBuf;
use std::process::Command;

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{Server, meetpoint};
use meetpoint_test_support::lab::{is_installed, skip};
use meetpoint_test_support::port::free_port;
use serde_json::json;
use tempfile::TempDir;

use cdp::Page;

/// Window sizes of a desktop and of a phone.
const DESKTOP: (u32, u32) = (1280, 900);
const PHONE: (u32, u32) = (390, 844);
/// The accessibility checker axe-core. Only tests inject it; it is not shipped.
const AXE: &str = include_str!("vendor/axe-4.14.1.min.js");

/// Whether Chromium is installed. If not, reports the test as skipped.
fn has_browser(name: &str) -> bool {
    let is_there = is_installed("chromium");
    if !is_there {
        skip(name, "needs a browser: on Debian, apt-get install chromium");
    }
    is_there
}

/// A server on loopback with a relay.
fn server() -> (Server, TempDir) {
    let dir = tempfile::tempdir().expect("a directory");
    let args = ["--relay-ip", "127.0.0.1", "--stun-tcp", "off", "--stun-tls", "off"];
    (Server::on_loopback_at(free_port(), &dir.path().join("data"), &args), dir)
}

/// A command of a machine that knows only what it has stored.
fn command_at(server: &Server, machine: &str, args: &[&str]) -> Command {
    let mut command = Command::new(meetpoint());
    command.env("XDG_CONFIG_HOME", server.data.with_file_name(machine)).args(args).args(["--name", machine]);
    command
}

/// Starts `meetpoint up` on a machine.
fn up(server: &Server, machine: &str, token: &str, args: &[&str]) -> Process {
    let mut command = command_at(server, machine, &[&["up", "--rendezvous", &server.url()], args].concat());
    Process::spawn(machine, command.env("MEETPOINT_JOIN_TOKEN", token)).expect("it starts")
}

fn token(server: &Server, name: &str) -> String {
    let text = std::fs::read_to_string(server.data.join(name)).expect("a token");
    text.trim().to_owned()
}

/// The folder for screenshots.
fn pictures() -> PathBuf {
    let own = std::env::current_exe().expect("a test executable");
    let target = own.ancestors().find(|dir| dir.ends_with("target") || dir.join("CACHEDIR.TAG").exists());
    let dir = target.unwrap_or(&own).join("dashboard");
    std::fs::create_dir_all(&dir).expect("a directory");
    dir
}

/// Checks the accessibility of the current page with all rules of axe-core.
fn check_access(page: &mut Page, what: &str) {
    if page.eval("typeof window.axe") != "object" {
        page.eval(&format!("{AXE}; 0"));
    }
    let found = page.eval(
        "axe.run(document, { resultTypes: ['violations'] }).then((found) => found.violations.map((one) => \
         `${one.id}: ${one.help}: ${one.nodes.map((node) => node.html.slice(0, 200)).join(' ; ')}`))",
    );
    assert_eq!(found, json!([]), "{what}");
}

/// Checks that nothing overflows horizontally: not the page, its tabs or a dialog, and on a phone no table.
fn check_width(page: &mut Page, what: &str) {
    let wide = page.eval(
        "[...document.querySelectorAll(`html, #tabs, dialog${innerWidth < 500 ? ', .frame' : ''}`)]\
         .filter((one) => one.scrollWidth > one.clientWidth).map((one) => one.ariaLabel ?? one.tagName)",
    );
    assert_eq!(wide, json!([]), "{what}: too wide");
}
