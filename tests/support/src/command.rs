//! Commands that are run to their end, or until they say something.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use meetpoint_lab::{Host, Process};

use crate::binary::STEP_TIMEOUT;

/// Runs a command that has to succeed, and returns its output.
#[track_caller]
pub fn succeeds(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().expect("it runs");
    let [out, errors] =
        [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text).into_owned());
    assert!(output.status.success(), "{command:?}: {}\n{out}{errors}", output.status);
    out + &errors
}

/// Runs a shell script on a host, and returns its output. Each of its commands has to succeed.
#[track_caller]
pub fn shell(host: &Host, script: &str) -> String {
    succeeds(host.command("sh").args(["-ec", script]))
}

/// The command that limits a host's upload to a rate such as `8mbit`, or removes the limit.
pub fn limit_upload(host: &Host, rate: Option<&str>) -> Command {
    let root = format!("dev $(ip -o -4 addr show to {} | cut -d ' ' -f 2) root", host.addr());
    let script = match rate {
        Some(rate) => format!("tc qdisc replace {root} tbf rate {rate} burst 16k latency 50ms"),
        None => format!("tc qdisc del {root}"),
    };
    let mut command = host.command("sh");
    command.args(["-ec", &script]);
    command
}

/// Runs a command that has to fail with these words in its error output.
#[track_caller]
pub fn fails(command: &mut Command, words: &str) {
    let output = command.stdin(Stdio::null()).output().expect("it runs");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && errors.contains(words),
        "{command:?}: {}, without {words:?}:\n{errors}",
        output.status
    );
}

/// Starts a command, and waits for a line of its output with these words.
#[track_caller]
pub fn started(command: &mut Command, words: &str) -> Process {
    let mut process = Process::spawn(words, command).expect("it starts");
    let seen = process.expect_line(words, STEP_TIMEOUT, |line| line.contains(words).then_some(()));
    seen.unwrap_or_else(|error| panic!("{error}"));
    process
}

/// Starts `meetpoint invite --install`, and returns it with the line that it prints.
#[track_caller]
pub fn invitation(invite: &mut Command) -> (Process, String) {
    let mut process = Process::spawn("invite", invite).expect("it starts");
    let line = process.expect_line("its line", STEP_TIMEOUT, |line| Some(line.to_owned()));
    (process, line.unwrap_or_else(|error| panic!("{error}")))
}

/// Writes a program. Another process does that, because a file that a thread of this one has open for writing can't be run while any
/// other thread starts a child.
pub fn write_program(file: &Path, content: &[u8]) {
    let mut writer = Command::new("sh");
    writer.args(["-c", r#"mkdir -p "${0%/*}" && rm -f "$0" && cat >"$0" && chmod 755 "$0""#]).arg(file);
    let mut writer = writer.stdin(Stdio::piped()).spawn().expect("a shell");
    writer.stdin.take().expect("a pipe").write_all(content).expect("it reads");
    assert!(writer.wait().expect("it ends").success());
}

/// Writes a shell script.
pub fn write_script(file: &Path, body: &str) {
    write_program(file, format!("#!/bin/sh\n{body}\n").as_bytes());
}
