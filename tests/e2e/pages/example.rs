//! The chat in `sdk/js/example`, operated through its user interface.

use std::fs;
use std::net::TcpListener;
use std::process::Command;

use meetpoint_lab::{Host, NatKind, Process, SERVER_ADDRS};
use meetpoint_test_support::binary::{example, meetpoint, send_signal};
use meetpoint_test_support::browser::{Browser, PAGE_TIMEOUT, Page, package, source_file};
use meetpoint_test_support::command::{fails, started, succeeds};
use meetpoint_test_support::lab::lab_or_skip;
use nix::sys::signal::Signal;
use tempfile::TempDir;

/// A message and a file name that would create an element if the page treated them as HTML.
const MARKUP: &str = "<i>grüße & 100%";

/// Defines the functions that operate the page.
const USER: &str = include_str!("../../browser/pages/chat-user.js");

struct Example {
    process: Process,
    /// The example's `TMPDIR`.
    directory: TempDir,
    url: String,
    /// The printed command that starts another native node, without the node's name.
    bot_command: String,
}

impl Example {
    fn start(host: &Host, options: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let process = Process::spawn("example", launcher(host, &directory).args(options)).expect("it starts");

        let mut example = Self { process, directory, url: String::new(), bot_command: String::new() };
        example.bot_command = example.read_between("run: ", " NAME");
        example.url = example.read_between("Open ", " in two");
        example
    }

    fn read_between(&mut self, before: &str, after: &str) -> String {
        let pick = |line: &str| Some(line.split_once(before)?.1.split_once(after)?.0.to_owned());
        self.process.expect_line(before, PAGE_TIMEOUT, pick).unwrap_or_else(|error| panic!("{error}"))
    }

    fn visit(&self, browser: Browser, host: &Host) -> Visitor {
        let page = Page::open(browser, Some(host), &self.url, &[]);
        page.eval(&format!("(() => {{ {USER} }})()"));
        page.until("!document.getElementById('controls').disabled");

        let name = page.eval("document.getElementById('user').textContent");
        Visitor { page, name: name.as_str().expect("a name").to_owned() }
    }
}

impl Drop for Example {
    fn drop(&mut self) {
        // SIGKILL would leave its child processes running.
        let _ = self.process.terminate();
    }
}

struct Visitor {
    page: Page,
    name: String,
}

impl Visitor {
    fn exchange_with(&self, other: &Self, bot: &str) {
        let name = &self.name;
        self.page.until(&format!("showsDirectPath('{bot}') && showsDirectPath('{}')", other.name));

        self.page.until(&format!("showsMessage('{bot}', 'Hello, {name}!')"));
        self.page.eval(&format!("say('{MARKUP}')"));
        other.page.until(&format!("showsMessage('{name}', '{MARKUP}')"));
        self.page.until(&format!("showsMessage('{bot}', 'I received “{MARKUP}”')"));

        self.page.eval(&format!("attachFile('{MARKUP}')"));
        other.page.until("showsTransfer('Received', '49%')");
        self.page.until(&format!("showsTransfer('To {}', '49%')", other.name));

        self.page.eval("finishFile()");
        for recipient in [other.name.as_str(), bot] {
            self.page.until(&format!("showsTransfer('To {recipient}', '100%')"));
        }
        other.page.until(&format!("offersFile('{name}', '{MARKUP}')"));
        self.page.until(&format!("offersFile('{bot}', '{MARKUP}')"));

        assert_eq!(other.page.eval("document.querySelectorAll('i').length"), 0);
    }
}

/// Returns the command that `sdk/js/example/run` executes after it has built everything.
fn launcher(host: &Host, directory: &TempDir) -> Command {
    let bot = example("chat_bot");
    let binaries = bot.ancestors().nth(2).expect("the directory of the profile");

    let mut command = host.command("node");
    command.arg(source_file("sdk/js/example/main.mjs")).env("TMPDIR", directory.path());
    command.arg("--binaries").arg(binaries).arg("--package").arg(package());
    command
}

#[test]
fn chromium_firefox_and_rust_chat_directly_through_nats() {
    let test = "chromium_firefox_and_rust_chat_directly_through_nats";
    let Some(mut lab) = lab_or_skip(test) else { return };
    if !Browser::Chromium.is_available_for(test) || !Browser::Firefox.is_available_for(test) {
        return;
    }

    let hosts = [(); 3].map(|()| lab.node(NatKind::PortRestricted).expect("a host"));
    let example = Example::start(lab.server(), &["--public", "--host", &SERVER_ADDRS[0].to_string()]);
    let bot_command = format!("exec {} crab", example.bot_command);
    let _bot = started(hosts[0].command("sh").args(["-c", &bot_command]), "crab is in the lobby");

    let mut entries = fs::read_dir(example.directory.path()).expect("a directory").flatten();
    let data = entries.next().expect("the example's data").path();
    let start_node = |name: &str, token_file: &str, expected: &str| {
        let mut node = hosts[0].command(meetpoint());
        node.env("MEETPOINT_JOIN_TOKEN", fs::read_to_string(data.join(token_file)).expect("a token"));
        node.args(["node", "--name", name, "--room", "lobby", "--rendezvous"]);
        started(node.arg(format!("https://{}:8080", SERVER_ADDRS[0])), expected)
    };

    // This member accepts neither messages nor files. The report takes ten seconds, so send early.
    let _silent = start_node("silent", "bot-token", "joined");
    let chromium = example.visit(Browser::Chromium, &hosts[1]);
    chromium.page.until("showsNotice('silent is here')");
    chromium.page.eval("say('hello')");

    let firefox = example.visit(Browser::Firefox, &hosts[2]);
    chromium.exchange_with(&firefox, "crab");
    firefox.exchange_with(&chromium, "crab");
    chromium.page.until("showsNotice('silent may have missed') && showsTransfer('To silent', 'failed')");

    // The rules are in force: a node with neither a pass nor the bots' tag cannot enter the room.
    start_node("stranger", "meetpoint-data/join-token", "access_denied");
}

#[test]
#[ignore = "tests/run --only browsers"]
fn two_browsers_chat_on_one_machine() {
    let test = "two_browsers_chat_on_one_machine";
    let Some(mut lab) = lab_or_skip(test) else { return };
    if !Browser::Chromium.is_available_for(test) || !Browser::Firefox.is_available_for(test) {
        return;
    }

    let host = lab.node(NatKind::PortRestricted).expect("a host");
    let example = Example::start(&host, &[]);
    let chromium = example.visit(Browser::Chromium, &host);
    let firefox = example.visit(Browser::Firefox, &host);
    chromium.exchange_with(&firefox, "ferris");
    firefox.exchange_with(&chromium, "ferris");

    firefox.page.close();
    chromium.page.until("document.querySelectorAll('.peer').length === 1");
}

#[test]
fn the_example_cleans_up_after_a_failure_and_after_ctrl_c() {
    let test = "the_example_cleans_up_after_a_failure_and_after_ctrl_c";
    let Some(lab) = lab_or_skip(test) else { return };
    if !Browser::Chromium.is_available_for(test) {
        return;
    }

    let host = lab.server();
    let assert_clean = |directory: &TempDir| {
        assert_eq!(fs::read_dir(directory.path()).expect("a directory").count(), 0);
        assert_eq!(succeeds(Command::new("ip").args(["netns", "pids", host.namespace()])), "");
    };

    let _occupied = host.run_in(|| TcpListener::bind("127.0.0.1:8000")).expect("the host").expect("a port");
    let directory = tempfile::tempdir().expect("a directory");
    fails(&mut launcher(host, &directory), "choose another --port");
    assert_clean(&directory);

    let mut example = Example::start(host, &["--port", "0"]);
    send_signal(example.process.id(), Signal::SIGINT);
    assert!(example.process.wait(PAGE_TIMEOUT).expect("it exits").success());
    assert_clean(&example.directory);
}
