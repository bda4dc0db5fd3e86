//! Runs the program that `meetpoint serve --dev` prints, unchanged, in Node.js and in a page.

use std::fs;

use meetpoint_lab::{Lab, NatKind, Process};
use meetpoint_test_support::binary::meetpoint;
use meetpoint_test_support::browser::{Browser, PAGE_TIMEOUT, Page, package};

use super::project::{expect_output, node};

/// Records what the program logs. The import is not awaited, because the program never finishes.
const PAGE: &str = "export const lines = [];
console.log = (...words) => lines.push(words.join(' '));
import('./hello.mjs');";

in_each_browser!(default the_printed_program_runs);
fn the_printed_program_runs(mut lab: Lab, browser: Browser) {
    let host = lab.node(NatKind::PortRestricted).expect("a host");
    let directory = tempfile::tempdir().expect("a directory");
    let project = directory.path();

    let mut command = host.command(meetpoint());
    command.args(["serve", "--dev"]).env("TMPDIR", project).env("XDG_CONFIG_HOME", project);
    let mut server = Process::spawn("server", &mut command).expect("it starts");

    fs::write(project.join("hello.mjs"), printed_program(&mut server)).expect("a file");
    fs::write(project.join("page.mjs"), PAGE).expect("a file");
    fs::create_dir(project.join("node_modules")).expect("a directory");
    std::os::unix::fs::symlink(package(), project.join("node_modules/meetpoint")).expect("a link");

    let mut native = Process::spawn("Node.js", &mut node(&host, project, &["hello.mjs"])).expect("it starts");
    let page = Page::open(browser, Some(&host), project.join("page.mjs").to_str().expect("UTF-8"), &[]);
    let has_received = "lines.some((line) => line.endsWith(' hello'))";
    page.until(has_received);
    expect_output(&mut native, " hello");

    page.command("reload");
    page.until(has_received);
}

fn printed_program(server: &mut Process) -> String {
    expect_output(server, "node hello.mjs");

    let mut lines = Vec::new();
    let collect = |line: &str| {
        if line.starts_with(char::is_alphabetic) {
            return Some(lines.join("\n"));
        }
        lines.push(line.to_owned());
        None
    };
    server.expect_line("the program", PAGE_TIMEOUT, collect).expect("it is printed")
}
