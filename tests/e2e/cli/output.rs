//! When stdout or stderr can't be written, commands end quietly and the server keeps serving.

use std::fs::{File, read_to_string};
use std::io::{BufRead, BufReader, PipeReader, PipeWriter, Read, Write, pipe};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use data_encoding::BASE64;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::pty::openpty;
use nix::sys::signal::{Signal, kill};
use nix::sys::stat::fstat;
use nix::unistd::Pid;
use sha2::{Digest, Sha256};

use crate::cli::scratch::Scratch;

fn meetpoint() -> Command {
    Command::new(env!("CARGO_BIN_EXE_meetpoint"))
}

/// The writing end of a pipe whose reader has gone.
fn closed() -> PipeWriter {
    pipe().expect("a pipe").1
}

/// A server on loopback that writes its log to `log`.
struct Server {
    process: Child,
    http: SocketAddr,
    _dir: Scratch,
}

impl Server {
    fn start(mut command: Command, log: impl Into<Stdio>) -> Self {
        let dir = Scratch::new();
        command.args(["serve", "--http", "127.0.0.1:0", "--stun", "127.0.0.1:0", "--stun-alt-port", "0"]);
        command.args(["--stun-threads", "1", "--data"]).arg(dir.path().join("data"));
        let mut process = command.stdout(Stdio::piped()).stderr(log).spawn().expect("it starts");
        // Only the first line is read, as by `head -1`.
        let mut first = String::new();
        let out = process.stdout.take().expect("a pipe");
        BufReader::with_capacity(1, out).read_line(&mut first).expect("a line");
        let http = first.trim().strip_prefix("listening http ").expect("an address").parse();
        Self { process, http: http.expect("an address"), _dir: dir }
    }

    fn serves(&self) {
        let mut stream = TcpStream::connect(self.http).expect("it listens");
        stream.set_read_timeout(Some(STEP_TIMEOUT)).expect("a timeout");
        stream.write_all(b"GET /healthz HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n").expect("sent");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("an answer");
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }

    fn stop(&mut self) {
        let pid = Pid::from_raw(self.process.id().try_into().expect("a process id"));
        kill(pid, Signal::SIGTERM).expect("a signal");
        assert_eq!(self.process.wait().expect("an end").code(), Some(0));
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The process has ended already if the test passed.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn a_closed_pipe_ends_each_command_quietly() {
    let mut server = Server::start(meetpoint(), Stdio::null());
    let (url, data) = (format!("http://{}", server.http), server._dir.path().join("data"));
    let token = data.join("admin-token");
    let check = |args: &[&str], code: i32| {
        let mut command = meetpoint();
        command.args(args).env("MEETPOINT_SERVER", &url).env("MEETPOINT_RENDEZVOUS", &url);
        command.env("MEETPOINT_ADMIN_TOKEN_FILE", &token).env("MEETPOINT_DISCOVER_TIMEOUT", "1s");
        let output = command.stdout(closed()).stderr(Stdio::piped()).output().expect("it runs");
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), &*said), (Some(code), ""), "{args:?}");
    };
    for args in [
        &["status"][..],
        &["status", "--json"],
        &["nodes"],
        &["events"],
        &["tokens", "create"],
        &["audit", "verify"],
        &["healthcheck"],
        &["netcheck"],
        &["config", "explain", "serve"],
        &["completions", "bash"],
        &["--help"],
        &["--version"],
    ] {
        check(args, 0);
    }
    // The result of a check determines the exit code, whether or not the output is read.
    let missing = ["healthcheck", "--server", "http://127.0.0.1:1", "--json"];
    let output = meetpoint().args(missing).stdout(closed()).output().expect("it runs");
    assert_eq!(output.status.code(), Some(1));
    // A full disk is an error, and no panic.
    let full = File::options().write(true).open("/dev/full").expect("a device");
    let output = meetpoint().args(["completions", "bash"]).stdout(full).output().expect("it runs");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!((output.status.code(), said.lines().count()), (Some(1), 1), "{said}");
    assert!(said.starts_with("meetpoint: failed to write to stdout: No space left"), "{said}");
    server.stop();
}

#[test]
fn a_server_outlives_the_reader_of_its_log() {
    let full = File::options().write(true).open("/dev/full").expect("a device");
    for log in [Stdio::from(closed()), full.into()] {
        let mut command = meetpoint();
        command.env("MEETPOINT_LOG", "trace");
        let mut server = Server::start(command, log);
        server.serves();
        server.stop();
    }
}

/// A pipe of one page that is not read until `text`.
fn small_pipe() -> (PipeReader, PipeWriter) {
    let (reader, writer) = pipe().expect("a pipe");
    fcntl(&writer, FcntlArg::F_SETPIPE_SZ(4096)).expect("a small pipe");
    (reader, writer)
}

#[test]
fn a_server_does_not_wait_for_a_stuck_reader_of_its_log() {
    let (mut reader, writer) = small_pipe();
    let mut command = meetpoint();
    command.env("MEETPOINT_LOG", "trace");
    let mut server = Server::start(command, writer);
    for _ in 0..50 {
        server.serves();
    }
    let log = std::thread::spawn(move || {
        let mut log = Vec::new();
        reader.read_to_end(&mut log).expect("a log");
        String::from_utf8_lossy(&log).into_owned()
    });
    server.stop();
    let log = log.join().expect("a log");
    assert!(log.contains("dropped log lines"), "{log}");
}

#[test]
fn a_repeated_complaint_is_logged_once_and_counted() {
    let (mut reader, writer) = pipe().expect("a pipe");
    // The limit is reached by the connections below, which the kernel accepts and the server can't.
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -n 100; exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_meetpoint")]);
    let mut server = Server::start(command, writer);
    let connections: Vec<TcpStream> =
        (0..150).map(|_| TcpStream::connect(server.http).expect("it listens")).collect();
    let (failing, failed) = std::sync::mpsc::channel();
    let log = std::thread::spawn(move || {
        let mut lines = Vec::new();
        for line in BufReader::new(&mut reader).lines().map_while(Result::ok) {
            if line.contains("failed to accept connection") {
                let _ = failing.send(());
            }
            lines.push(line);
        }
        lines
    });
    failed.recv_timeout(STEP_TIMEOUT).expect("a complaint");
    // The server retries ten times a second.
    std::thread::sleep(Duration::from_secs(1));
    drop(connections);
    server.serves();
    server.stop();
    let mut lines = log.join().expect("a log");
    lines.retain(|line| line.contains("failed to accept connection"));
    let counted = lines.iter().filter(|line| line.contains("repeated: ") && line.contains("count=")).count();
    assert_eq!((lines.len(), counted), (2, 1), "{lines:#?}");
}

/// systemd names the stream of its journal in JOURNAL_STREAM.
#[test]
fn the_journal_gets_priorities() {
    let dir = Scratch::new();
    let lines = |is_journal: bool, format: &str| -> Vec<String> {
        let (reader, writer) = pipe().expect("a pipe");
        let stream = fstat(&writer).expect("its inode");
        let inode = stream.st_ino + u64::from(!is_journal);
        let mut command = meetpoint();
        command.args([
            "serve",
            "--http",
            "127.0.0.1:0",
            "--stun",
            "203.0.113.1:1",
            "--log-format",
            format,
            "--data",
        ]);
        command
            .arg(dir.path().join("data"))
            .env("MEETPOINT_LOG", "debug")
            .env("JOURNAL_STREAM", format!("{}:{inode}", stream.st_dev));
        let status = command.stdout(Stdio::null()).stderr(writer).status().expect("it runs");
        assert_eq!(status.code(), Some(1));
        drop(command);
        BufReader::new(reader).lines().map_while(Result::ok).collect()
    };
    let first = |is_journal| lines(is_journal, "text").swap_remove(0);
    assert!(first(true).starts_with("<7>DEBUG "), "the journal has times of its own: {}", first(true));
    assert!(first(false).starts_with("20"), "{}", first(false));
    let last = |is_journal, format| lines(is_journal, format).pop().expect("why it does not start");
    assert!(last(true, "text").starts_with("<3>meetpoint: --stun"), "{}", last(true, "text"));
    assert!(last(false, "text").starts_with("meetpoint: --stun"));
    let json = last(true, "json");
    let event: serde_json::Value = serde_json::from_str(json.trim_start_matches("<3>")).expect("an object");
    assert_eq!((&json[..3], event["level"].as_str()), ("<3>", Some("ERROR")), "{json}");
}

/// SHA-256 over the certificate, as browsers show it.
fn certificate_sha256(data: &std::path::Path) -> String {
    let pem = read_to_string(data.join("tls/cert.pem")).expect("a certificate");
    let text: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
    let hash = Sha256::digest(BASE64.decode(text.as_bytes()).expect("base64"));
    hash.iter().map(|byte| format!("{byte:02X}")).collect::<Vec<_>>().join(":")
}

/// The output ends with a summary: the dashboard's address, the fingerprint to compare with the
/// browser's warning, the token files and the join command. With a JSON log, the summary is omitted.
#[test]
fn the_summary_comes_last_on_a_terminal() {
    let dir = Scratch::new();
    let data = dir.path().join("data");
    for format in ["text", "json"] {
        let terminal = openpty(None, None).expect("a terminal");
        let (log_reader, log) = pipe().expect("a pipe");
        let mut command = meetpoint();
        command.args(["serve", "--http", "127.0.0.1:0", "--stun", "127.0.0.1:0", "--stun-alt-port", "0"]);
        command.args(["--stun-threads", "1", "--log-format", format, "--data"]).arg(&data);
        let mut process = command.stdout(terminal.slave).stderr(log).spawn().expect("it starts");
        drop(command);
        // The log has the same for journald and containers, before anything is printed.
        let mut log = BufReader::new(log_reader).lines().map_while(Result::ok);
        let serving = log.find(|line| line.contains("serving")).expect("a line of the log");
        let fingerprint = certificate_sha256(&data);
        assert!(serving.contains(&fingerprint) && serving.contains("https://127.0.0.1:"), "{serving}");

        let master = File::from(terminal.master);
        let lines = BufReader::new(&master).lines().map_while(Result::ok);
        let mut lines = lines.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        let mut printed = Vec::new();
        for line in lines.by_ref() {
            let is_join_command = line.contains("--join-token mpj1");
            printed.push(line);
            if is_join_command {
                break;
            }
        }
        kill(Pid::from_raw(process.id().try_into().expect("a process id")), Signal::SIGTERM)
            .expect("a signal");
        assert_eq!(process.wait().expect("an end").code(), Some(0));
        // Processes of other tests may have inherited the terminal, so do not wait for it to close.
        fcntl(&master, FcntlArg::F_SETFL(OFlag::O_NONBLOCK)).expect("a non-blocking terminal");
        printed.extend(lines);
        printed.retain(|line| !line.is_empty());

        let http = printed[0].strip_prefix("listening http ").unwrap_or_else(|| panic!("{printed:?}"));
        let token = read_to_string(data.join("join-token")).expect("a join token");
        let join =
            format!("meetpoint node --server https://{http} --name NAME --join-token {}", token.trim());
        assert_eq!(printed.last(), Some(&join), "{printed:?}");
        if format == "json" {
            assert!(!printed.iter().any(|line| line.contains(&fingerprint[48..])), "{printed:?}");
            continue;
        }

        let start = printed.iter().position(|line| line == "Meetpoint is running.");
        let summary = &printed[start.unwrap_or_else(|| panic!("{printed:?}"))..];
        assert!(!summary.iter().any(|line| line.starts_with("listening ")), "{printed:?}");
        for expected in [
            format!("Dashboard https://{http}/ (sign in with the viewer token)"),
            format!("Certificate SHA-256 {}", &fingerprint[..47]),
            fingerprint[48..].to_owned(),
            format!("Viewer token file {}", data.join("viewer-token").display()),
            format!("Admin token file {}", data.join("admin-token").display()),
            format!("Join token file {}", data.join("join-token").display()),
        ] {
            assert!(summary.contains(&expected), "{expected}: {printed:?}");
        }
    }
}
