//! Cluster messaging from the shell: `meetpoint cluster` commands, through the socket files of two members.

use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, meetpoint, send_signal};
use meetpoint_test_support::poll::{POLL_INTERVAL, poll};
use nix::sys::signal::Signal;
use serde_json::Value;

use crate::common::member_process::SECRET;

struct Members {
    folder: tempfile::TempDir,
    running: [Process; 2],
}

fn start(folder: &Path, name: &str, more: &[&str]) -> Process {
    let mut command = Command::new(meetpoint());
    command.current_dir(folder).args(["cluster", "start", "--name", name, "--host", "127.0.0.1", "--json"]);
    command.args(["--cluster-secret-file", "secret"]).args(more);
    Process::spawn(name, &mut command).expect("it starts")
}

impl Members {
    fn start() -> Self {
        let folder = tempfile::tempdir().expect("a directory");
        std::fs::write(folder.path().join("secret"), SECRET).expect("a file");
        let mut ada = start(folder.path(), "ada", &["--port", "0"]);
        let seed = ada.expect_line("its members", STEP_TIMEOUT, |line| {
            let event: Value = serde_json::from_str(line).ok()?;
            Some(event["members"][0]["metadata"]["seed"].as_str()?.to_owned())
        });
        let seed = seed.unwrap_or_else(|error| panic!("{error}"));
        let bea = start(folder.path(), "bea", &["--seed", &seed]);
        let is_up = |line: &str| (line.contains(r#""event":"up""#) && line.contains("bea")).then_some(());
        ada.expect_line("bea", STEP_TIMEOUT, is_up).unwrap_or_else(|error| panic!("{error}"));

        // The others see a member before its start has completed and it has opened its socket.
        let members = Self { folder, running: [ada, bea] };
        poll(STEP_TIMEOUT, POLL_INTERVAL, || {
            let output = members.run("bea", &["members"]);
            output.status.success().then_some(()).ok_or_else(|| format!("{output:?}"))
        });
        members
    }

    fn command(&self, member: &str, args: &[&str]) -> Command {
        let mut command = Command::new(meetpoint());
        let socket = format!("meetpoint-{member}.sock");
        command.current_dir(self.folder.path()).env("MEETPOINT_SOCKET", socket).arg("cluster").args(args);
        command
    }

    fn run(&self, member: &str, args: &[&str]) -> Output {
        self.command(member, args).output().expect("the binary runs")
    }

    /// Runs a command that must succeed, and returns its output.
    fn says(&self, member: &str, args: &[&str]) -> String {
        let output = self.run(member, args);
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text")
    }

    /// Repeats a command until it succeeds with the expected output.
    fn until(&self, member: &str, args: &[&str], expected: &str) {
        poll(STEP_TIMEOUT, POLL_INTERVAL, || {
            let output = self.run(member, args);
            let matches = output.status.success() && output.stdout == expected.as_bytes();
            matches.then_some(()).ok_or_else(|| format!("{args:?}: {output:?}"))
        });
    }

    fn listen(&self, member: &str, args: &[&str]) -> Process {
        let process = Process::spawn(member, &mut self.command(member, args)).expect("it starts");
        process.expect_log("listening", STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
        process
    }
}

fn expect(process: &mut Process, line: &str) {
    let is_it = |found: &str| (found == line).then_some(());
    process.expect_line(line, STEP_TIMEOUT, is_it).unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn shells_send_ask_and_answer() {
    let members = Members::start();
    let mut words = members.listen("bea", &["receive", "words", "--", "tr", " ", "_"]);
    let answer = members.says("ada", &["request", "bea", "words", "three short words"]);
    assert_eq!(answer, "three_short_words\n");
    // The payload comes from standard input, and is not text.
    let mut asked = members.command("ada", &["request", "bea", "words", "-"]);
    let mut asked = asked.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the binary runs");
    asked.stdin.take().expect("a pipe").write_all(b"two \xff\x00words").expect("it reads");
    assert_eq!(asked.wait_with_output().expect("it ends").stdout, b"two_\xff\x00words\n");
    assert!(words.terminate().expect("a clean end").success());

    let explained = members.says("ada", &["explain", "bea"]);
    assert!(
        explained
            .contains("; bea is on the same machine as the server; they are connected over a direct path"),
        "{explained}"
    );
    let mut failing = members.listen("bea", &["receive", "words", "--", "false"]);
    let failed = members.run("ada", &["request", "bea", "words", "x"]);
    let why = String::from_utf8_lossy(&failed.stderr);
    assert!(why.contains("dropped the request without responding"), "{why}");
    failing.terminate().expect("a clean end");

    let mut jobs = members.listen("bea", &["receive", "job", "--count", "1"]);
    members.says("ada", &["send", "bea", "job", "--priority", "high", "a job"]);
    expect(&mut jobs, "a job");
    assert!(jobs.wait(STEP_TIMEOUT).expect("it ends after one").success());

    let nobody = members.run("ada", &["send", "eve", "job", "x"]);
    assert_eq!(nobody.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&nobody.stderr).contains("no live member named eve"), "{nobody:?}");
}

#[test]
fn the_quorum_rule_is_changed_from_the_shell() {
    let members = Members::start();
    let own = "rule      majority (local to this member; no cluster-wide rule is set)\nquorum    true\n";
    members.until("bea", &["quorum"], own);
    for (rule, code, reason) in [("most", 2, "invalid quorum rule"), ("with eve", 1, "(members: ada, bea)")] {
        let refused = members.run("ada", &["quorum", "set", rule]);
        assert_eq!(refused.status.code(), Some(code), "{refused:?}");
        assert!(String::from_utf8_lossy(&refused.stderr).contains(reason), "{refused:?}");
    }
    let set = members.says("bea", &["quorum", "set", "Members", "1"]);
    assert!(set.contains("members 1 (cluster-wide)") && set.contains("both sides"), "{set}");
    members.until("ada", &["quorum", "show"], &set);
    assert!(members.says("ada", &["status"]).contains("rule     members 1\n"));
}

#[test]
fn shells_keep_and_broadcast_messages() {
    let mut members = Members::start();
    for text in ["first", "first", "second"] {
        members.says("ada", &["send", "bea", "job", text, "--keep", "1h", "--id", text]);
    }
    assert_eq!(members.says("ada", &["broadcast", "job", "third", "--keep", "1h"]), "ada\nbea\n");
    assert_eq!(members.says("bea", &["receive", "job", "--count", "3"]), "first\nsecond\nthird\n");
    assert!(
        members.says("ada", &["receive", "job", "--count", "1", "--json"]).contains(r#""kept_number":1"#)
    );

    let mut news = members.listen("bea", &["receive", "news"]);
    let partly = members.run("ada", &["broadcast", "news", "for all"]);
    assert_eq!((partly.status.code(), &partly.stdout[..]), (Some(1), &b"bea\n"[..]));
    assert!(String::from_utf8_lossy(&partly.stderr).contains("ada: the member rejected"), "{partly:?}");
    expect(&mut news, "for all");

    members.says("ada", &["send", "eve", "job", "x", "--keep", "1ms"]);
    let has_expired =
        |line: &str| (line.contains(r#""event":"expired""#) && line.contains("eve")).then_some(());
    members.running[0]
        .expect_line("expired", STEP_TIMEOUT, has_expired)
        .unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn shells_share_topics_and_state() {
    let members = Members::start();
    members.says("ada", &["publish", "prices", "1.20"]);
    members.until("bea", &["subscribe", "prices", "--last", "--count", "1"], "1.20\n");
    let mut prices = members.listen("bea", &["subscribe", "prices", "--last", "--json"]);
    prices
        .expect_line("the last price", STEP_TIMEOUT, |line| line.contains("1.20").then_some(()))
        .expect("a line");
    members.says("ada", &["publish", "prices", "1.25"]);
    expect(&mut prices, r#"{"from":"ada","payload":"1.25"}"#);

    members.says("ada", &["state", "set", "versions/web", "2.1"]);
    members.until("bea", &["state", "get", "versions/web"], "2.1\n");
    assert!(members.says("bea", &["state", "list"]).contains("versions/web  2.1"));
    members.says("bea", &["state", "delete", "versions/web"]);
    let gone = members.run("bea", &["state", "get", "versions/web"]);
    assert!(String::from_utf8_lossy(&gone.stderr).contains("key not found"), "{gone:?}");
}

/// A worker as people write it in a shell, which is stopped and started again now and then.
#[test]
fn a_worker_that_takes_one_job_at_a_time_loses_none() {
    let members = Members::start();
    let done = members.folder.path().join("done");
    let work = ["--", "sh", "-c", "cat >>done; echo >>done; sleep 0.02"];
    let take = [&["receive", "job", "--count", "1"][..], &work].concat();
    let workers = (0..20).map(|_| members.command("bea", &take)).collect::<Vec<_>>();
    let worker = std::thread::spawn(|| {
        workers.into_iter().all(|mut worker| worker.status().expect("the binary runs").success())
    });
    (0..20).for_each(|job| drop(members.says("ada", &["send", "bea", "job", &format!("job {job}")])));
    assert!(worker.join().expect("it ends"));
    let jobs = || -> Vec<String> {
        std::fs::read_to_string(&done).expect("a file").lines().map(str::to_owned).collect()
    };
    assert_eq!(jobs(), (0..20).map(|job| format!("job {job}")).collect::<Vec<_>>());

    std::fs::remove_file(&done).expect("it is there");
    for worker in 0..4 {
        let mut running = members.listen("bea", &[&["receive", "job"][..], &work].concat());
        for job in 0..4 {
            members.says("ada", &["send", "bea", "job", &format!("job {worker} {job}")]);
        }
        // The worker finishes the job that it has begun.
        assert!(running.terminate().expect("a clean end").success());
    }
    assert_eq!(jobs().len(), 16);
}

/// A handler such as `service web restart` starts a process that inherits its standard output.
#[test]
fn a_request_handler_may_leave_a_background_process() {
    let members = Members::start();
    let start = ["receive", "restart", "--", "sh", "-c", "(sleep 6; echo late) & echo it runs"];
    let _starts = members.listen("bea", &start);
    for _ in 0..2 {
        let answer = members.says("ada", &["request", "bea", "restart", "web", "--within", "5s"]);
        assert_eq!(answer, "it runs\n");
    }
}

#[test]
fn a_slow_subscriber_is_warned_of_missed_messages() {
    let members = Members::start();
    let reader = members.listen("ada", &["subscribe", "meter"]);
    send_signal(reader.id(), Signal::SIGSTOP);
    let body = "measured ".repeat(1_000);
    for _ in 0..1_500 {
        let socket = members.folder.path().join("meetpoint-ada.sock");
        let mut member = UnixStream::connect(socket).expect("a member");
        let head = "POST /publish?topic=meter HTTP/1.1\r\nHost: member\r\nContent-Length:";
        write!(member, "{head} {}\r\n\r\n{body}", body.len()).expect("it reads");
        member.read_to_end(&mut Vec::new()).expect("an answer");
    }
    send_signal(reader.id(), Signal::SIGCONT);
    reader.expect_log("messages missed", STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
}

/// The others declare the paused member dead, but it never loses them: so only one side resets its state.
#[test]
fn a_member_that_was_paused_gets_each_message_once() {
    let mut members = Members::start();
    let mut jobs = members.listen("bea", &["receive", "job"]);
    for number in 0..5 {
        members.says("ada", &["send", "bea", "job", &format!("before {number}")]);
        expect(&mut jobs, &format!("before {number}"));
    }
    let bea = members.running[1].id();
    let wait_for = |members: &mut Members, event: &str| {
        let is_it = |line: &str| line.contains(&format!(r#""event":"{event}""#)).then_some(());
        members.running[0].expect_line(event, STEP_TIMEOUT, is_it).unwrap_or_else(|error| panic!("{error}"));
    };
    send_signal(bea, Signal::SIGSTOP);
    wait_for(&mut members, "down");
    send_signal(bea, Signal::SIGCONT);
    wait_for(&mut members, "up");
    for number in 0..3 {
        members.says("ada", &["send", "bea", "job", &format!("after {number}")]);
        // A duplicate would arrive before this message.
        let next = jobs.expect_line("the next job", STEP_TIMEOUT, |line| Some(line.to_owned()));
        assert_eq!(next.unwrap_or_else(|error| panic!("{error}")), format!("after {number}"));
    }
}

#[test]
fn a_member_that_is_cut_off_warns_about_its_changes_when_it_stops() {
    let mut members = Members::start();
    members.says("ada", &["state", "set", "first", "1"]);
    members.until("bea", &["state", "get", "first"], "1\n");

    members.running[0].kill().expect("SIGKILL");
    members.says("bea", &["state", "set", "second", "2"]);
    send_signal(members.running[1].id(), Signal::SIGTERM);

    members.running[1].expect_log("stopping although", STEP_TIMEOUT).expect("a warning");
}
