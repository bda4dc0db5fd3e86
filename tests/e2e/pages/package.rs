//! Installs the npm package from a tarball into a new project, and follows the JavaScript guide.

use std::fs;
use std::path::Path;
use std::process::Command;

use meetpoint_lab::{Host, NatKind, Process};
use meetpoint_test_support::binary::{Server, meetpoint, send_signal};
use meetpoint_test_support::browser::{Browser, ORIGIN, PAGE_TIMEOUT, Page, package, source_file};
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::lab::{lab_or_skip, skip};
use nix::sys::signal::Signal;

use super::project::{TARBALL, expect_output, install_package, npm, start_node};
use crate::lab::applications::write_files;

const GUIDE: &str = include_str!("../../../docs/guides/javascript.md");

/// Contains the configuration for Vite.
const REFERENCE: &str = include_str!("../../../sdk/js/API.md");

const VITE: &str = "node_modules/.bin/vite";

const JOIN: &str = "const node = await join({ server: 'http://localhost:8080' });";
const JOIN_WITH_PASS: &str = "import { pass } from './pass.mjs';

const node = await join({ server: 'http://localhost:8080', pass });";

/// TypeScript has the oldest version that the guide promises. The lints use the newest one.
const TOOLS: [&str; 4] = ["jose@6.3.1", "vite@8.4.6", "typescript@5.7.3", "@types/node@26.6.13"];

/// The expected error proves that the declarations were found, and that the types are not `any`.
const TYPESCRIPT_PROGRAM: &str = "
    import { type Stream, join } from 'meetpoint';

    const pass = (id: string) => fetch(`http://127.0.0.1:8000/pass/${id}`).then((r) => r.text());
    const node = await join({ server: 'http://localhost:8080', pass });
    const stream: Stream = await node.dial('bob', 'shout');
    await new Blob(['typed']).stream().pipeTo(stream.writable);
    console.log(await new Response(stream.readable).text());

    // @ts-expect-error
    const rtt: string = stream.path.rtt;
    await node.dial('bob', 'other').catch((error) => console.log(error.code));
    await node.leave();";

fn start_server(host: &Host, project: &Path) -> Server {
    assert!(GUIDE.contains(&format!("$ meetpoint serve --allow-origin '{ORIGIN}'\n")));
    let data = project.join("meetpoint-data");
    let server = Server::start(host.command(meetpoint()), &data, &["--allow-origin", ORIGIN]);

    for (prompt, program) in [("$ openssl ", Path::new("openssl")), ("$ meetpoint ", meetpoint())] {
        let commands = GUIDE.lines().filter_map(|line| line.strip_prefix(prompt));
        for args in commands.filter(|args| !args.starts_with("serve ")) {
            succeeds(host.command(program).args(args.split(' ')).current_dir(project));
        }
    }
    server
}

fn use_from_typescript(host: &Host, project: &Path) {
    fs::write(project.join("typed.mts"), TYPESCRIPT_PROGRAM).expect("a file");
    let mut tsc = Command::new(project.join("node_modules/.bin/tsc"));
    tsc.args(["--strict", "--target", "es2022", "--module", "nodenext", "--lib", "es2022", "typed.mts"]);
    succeeds(tsc.current_dir(project));

    let mut program = start_node(host, project, &["typed.mjs"], "TYPED");
    expect_output(&mut program, "access_denied");
    assert!(program.wait(PAGE_TIMEOUT).expect("it exits after leaving").success());
}

/// Loads the page a second time in a frame, so that two nodes share one browser and its storage.
fn expect_cursors(browser: Browser, host: &Host, port: u16) {
    let page = Page::open(browser, Some(host), &format!("http://localhost:{port}/"), &[]);
    page.eval("document.body.insertAdjacentHTML('beforeend', '<iframe src=/?second></iframe>')");

    for (mover, viewer) in [("window", "frames[0]"), ("frames[0]", "window")] {
        page.until(&format!(
            "{mover}.dispatchEvent(new PointerEvent('pointermove', {{ clientX: 42 }}))
                && {viewer}.document.querySelector('b').style.left === '42px'"
        ));
    }

    page.eval("document.querySelector('iframe').remove()");
    page.until("!document.querySelector('b')");
}

fn run_first_application(host: &Host, project: &Path) {
    assert!(GUIDE.contains("$ meetpoint serve --dev\n"));
    let mut command = host.command(meetpoint());
    let home = project.parent().expect("a directory");
    command.args(["serve", "--dev"]).env("TMPDIR", home).env("XDG_CONFIG_HOME", home);
    let mut server = Process::spawn("server", &mut command).expect("it starts");
    expect_output(&mut server, "listening http");

    let _site = start_node(host, project, &[VITE], "localhost:5173");
    expect_cursors(Browser::Chromium, host, 5173);
    expect_cursors(Browser::Firefox, host, 5173);

    send_signal(server.id(), Signal::SIGINT);
    assert!(server.wait(PAGE_TIMEOUT).expect("it exits").success());
}

/// Makes a change to a file that the guide describes.
fn edit(file: &Path, old: &str, new: &str) {
    let text = fs::read_to_string(file).expect("a file");
    assert!(text.contains(old) && GUIDE.contains(new), "the guide does not replace {old} with {new}");
    fs::write(file, text.replace(old, new)).expect("a file");
}

fn expect_response(browser: Browser, host: &Host, port: u16) {
    let page = Page::open(browser, Some(host), &format!("http://localhost:{port}/"), &[]);
    page.until("['HELLO', 'direct path'].every((text) => document.body.textContent.includes(text))");
}

#[test]
#[ignore = "tests/run --only browsers"]
fn the_tutorial_works_with_the_packed_tarball() {
    let test = "the_tutorial_works_with_the_packed_tarball";
    let Some(mut lab) = lab_or_skip(test) else { return };
    if !Browser::Chromium.is_available_for(test) || !Browser::Firefox.is_available_for(test) {
        return;
    }

    let directory = tempfile::tempdir().expect("a directory");
    let project = &directory.path().join("hello");
    fs::create_dir(project).expect("a directory");
    npm(project, &["init", "--yes"]);
    install_package(project, &TOOLS);
    write_files(GUIDE, project);
    write_files(REFERENCE, project);

    let host = &lab.node(NatKind::PortRestricted).expect("a host");
    run_first_application(host, project);

    let _server = start_server(host, project);
    let mut bob = start_node(host, project, &["bob.mjs"], "bob is ready");
    let _site = start_node(host, project, &["site.mjs"], "localhost:8000");
    use_from_typescript(host, project);

    edit(&project.join("cursors.mjs"), JOIN, JOIN_WITH_PASS);
    expect_cursors(Browser::Chromium, host, 8000);

    edit(&project.join("index.html"), "/cursors.mjs", "/shout.mjs");
    expect_response(Browser::Chromium, host, 8000);
    expect_response(Browser::Firefox, host, 8000);

    let _development = start_node(host, project, &[VITE], "localhost:5173");
    expect_response(Browser::Chromium, host, 5173);

    start_node(host, project, &[VITE, "build"], "built in");
    let _preview = start_node(host, project, &[VITE, "preview"], "localhost:4173");
    expect_response(Browser::Chromium, host, 4173);

    expect_output(&mut bob, "alice connected");
    send_signal(bob.id(), Signal::SIGINT);
    assert!(bob.wait(PAGE_TIMEOUT).expect("it exits after leaving").success());
}

#[test]
#[ignore = "tests/run --only browsers"]
fn the_release_tarball_contains_both_backends() {
    let addon = package().join("native/linux-x64.node");
    if !addon.exists() {
        return skip("the_release_tarball_contains_both_backends", "needs the npm package for linux-x64");
    }

    // This is the layout in which the release workflow's jobs hand over what they have compiled.
    let directory = tempfile::tempdir().expect("a directory");
    let built = directory.path();
    fs::create_dir_all(built.join("lib/linux-x86_64")).expect("a directory");
    fs::copy(addon, built.join("lib/linux-x86_64/libmeetpoint_js.so")).expect("a copy");
    succeeds(Command::new("cp").arg("-rL").arg(package()).arg(built.join("npm")));
    fs::remove_dir_all(built.join("npm/native")).expect("it is removed");

    let mut pack = Command::new(source_file("tools/packages/build"));
    succeeds(
        pack.args(["--profile", "dev", "--only", "npm", "--from", ".", "--out", "."]).current_dir(built),
    );

    let project = &built.join("release");
    npm(project, &["init", "--yes"]);
    npm(project, &["install", TARBALL]);
    assert!(project.join("node_modules/meetpoint/LICENSE-THIRD-PARTY").exists());

    for backend in ["native", "wasm"] {
        let mut node = Command::new("node");
        node.args(["--eval", "import('meetpoint').then(({ load }) => load()).then(console.log)"]);
        assert_eq!(succeeds(node.env("MEETPOINT_BACKEND", backend).current_dir(project)).trim(), backend);
    }
}
