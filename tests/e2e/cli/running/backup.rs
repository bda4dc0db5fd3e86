//! Backups that are taken while many clients write.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use meetpoint_lab::Process;
use meetpoint_test_support::port::free_port;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use super::server::{RegistryContent, STEP_TIMEOUT, Server, meetpoint, read_registry, run};
use super::writers::{Acknowledged, WRITERS, Writers, numbers, port, seed};
use crate::cli::scratch::Scratch;
use meetpoint_test_support::small_disk::{fill, on_a_small_disk};

/// Backups taken one after another.
const COPIES: usize = 3;
/// The exit code after Ctrl-C: 128 plus the signal's number, as in shells.
pub(crate) const INTERRUPTED: i32 = 130;
/// Space left on a full disk: enough for the audit log's entry about the backup, but not for the backup.
const FREE_BYTES: u64 = 64 << 10;

/// Checks that the backup shows one moment: each writer has its first tokens, and its seed is at the position of the
/// last token or of the one before.
fn check_moment(found: &RegistryContent) -> Vec<u32> {
    assert_eq!(found.tokens.len(), found.audited_tokens);
    let mut counts = Vec::new();
    for writer in 0..WRITERS {
        let there = numbers(writer, found);
        let count = there.len() as u32;
        assert_eq!(there.into_iter().collect::<Vec<_>>(), (1..=count).collect::<Vec<_>>(), "writer {writer}");
        let at = found.seeds.get(&seed(writer)).copied();
        // A writer that has made all its tokens goes on with its seed only.
        if count < 12 {
            let may_be = [count, count.saturating_sub(1)].map(|puts| (puts > 0).then(|| port(writer, puts)));
            assert!(may_be.contains(&at), "writer {writer}: {count} tokens and {at:?}");
        }
        counts.push(count);
    }
    counts
}

#[test]
fn backup_under_load_is_consistent_and_restores_the_same_server() {
    let dir = Scratch::new();
    let mut server = Server::start(&dir.path().join("data"), free_port());
    let token = std::fs::read_to_string(server.data.join("join-token")).expect("a token");
    let mut node = meetpoint();
    node.args(["node", "--json", "--name", "alice", "--retry-base", "100ms", "--retry-max", "500ms"]);
    node.args(["--rendezvous", &format!("https://{}", server.http)])
        .env("MEETPOINT_JOIN_TOKEN", token.trim());
    let mut node = Process::spawn("alice", &mut node).expect("it starts");
    let joined = |line: &str| line.contains("\"event\":\"joined\"").then_some(());
    node.expect_line("joined", STEP_TIMEOUT, joined).unwrap_or_else(|error| panic!("{error}"));

    let writers = Writers::start(&server, vec![Acknowledged::default(); WRITERS]);
    let (mut last, mut written) = (vec![0; WRITERS], Vec::new());
    for copy in 0..COPIES {
        let file = dir.path().join(format!("{copy}.backup"));
        let before = writers.answered.load(Ordering::Relaxed);
        let output = server.operate(&["backup", "--json"]).arg(&file).output().expect("it runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let mode = file.metadata().expect("a backup").permissions().mode() & 0o777;
        assert_eq!(mode, 0o600);
        let counts = check_moment(&read_registry(&file));
        assert!(counts.iter().zip(&last).all(|(now, before)| now >= before), "{counts:?} after {last:?}");
        written.push(writers.answered.load(Ordering::Relaxed) - before);
        last = counts;
    }
    writers.stop();
    assert!(written.iter().all(|writes| *writes > 0), "nobody wrote meanwhile: {written:?}");
    println!("writes answered while each copy was taken: {written:?}");

    // The server's machine is lost. Another one restores the backup, and the node reconnects by itself.
    let (port, fingerprint) = (server.http.port(), server.fingerprint.clone());
    server.process.kill().expect("a kill");
    let (again, file) = (dir.path().join("again"), dir.path().join(format!("{}.backup", COPIES - 1)));
    let restored = run(&["restore", "--json", "--data", text(&again), text(&file)]);
    assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
    let told: Value = serde_json::from_slice(&restored.stdout).expect("JSON");
    assert_eq!(told["fingerprint"], fingerprint.as_str());
    assert_eq!(check_moment(&read_registry(&again.join("meetpoint.db"))), last);
    let mut server = Server::start(&again, port);
    assert_eq!(server.fingerprint, fingerprint);
    node.expect_line("joined again", STEP_TIMEOUT, joined).unwrap_or_else(|error| panic!("{error}"));
    server.process.terminate().expect("a clean end");
    let verified = run(&[
        "audit",
        "verify",
        "--data",
        text(&again),
        "--head",
        told["audit_head"].as_str().expect("a head"),
    ]);
    assert!(verified.status.success(), "{}", String::from_utf8_lossy(&verified.stderr));
    let bytes = std::fs::read(again.join("meetpoint.db")).expect("a registry");
    let key = std::fs::read_to_string(again.join("tls/key.pem")).expect("a key");
    let line = key.lines().nth(1).expect("a line of the key");
    assert!(
        !bytes.windows(line.len()).any(|window| window == line.as_bytes()),
        "a registry holds no key of TLS"
    );
}

fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}

/// The names in a directory.
fn names(dir: &Path) -> Vec<String> {
    let mut names: Vec<String> = dir
        .read_dir()
        .expect("a directory")
        .map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned())
        .collect();
    names.sort();
    names
}

/// No failure leaves an incomplete backup behind.
#[test]
fn failed_backup_leaves_no_incomplete_file() {
    let dir = Scratch::new();
    let mut server = Server::start(&dir.path().join("data"), 0);
    let target = dir.path().join("backups");
    std::fs::create_dir(&target).expect("a directory");
    let file = target.join("a");

    // A disk with space for a few kilobytes.
    let command = server.operate(&["backup"]);
    let mut limited = std::process::Command::new("sh");
    limited.args(["-c", "trap '' XFSZ; ulimit -f 8; exec \"$@\"", "sh"]).arg(command.get_program());
    let output = limited.args(command.get_args()).arg(&file).output().expect("it runs");
    assert_eq!(output.status.code(), Some(1));
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("too large") && said.contains("no backup was saved"), "{said}");
    assert!(names(&target).is_empty(), "{:?}", names(&target));

    // A killed command leaves a partial file, which the next one removes.
    std::fs::write(target.join("a.part"), "left").expect("written");
    for (flags, code) in [(&[][..], 0), (&[], 2), (&["--force"], 0)] {
        let output = server.operate(&["backup"]).args(flags).arg(&file).output().expect("it runs");
        assert_eq!(output.status.code(), Some(code), "{}", String::from_utf8_lossy(&output.stderr));
        assert_eq!(names(&target), ["a"]);
    }
    assert!(!server.data.join("backup.draft").exists());

    // Damaged files and other files are not accepted as backups.
    let whole = std::fs::read(&file).expect("a backup");
    let damaged = dir.path().join("damaged");
    for (bytes, says) in [
        (whole[..whole.len() / 2].to_vec(), "damaged"),
        (b"SQLite format 3\0".to_vec(), "not a Meetpoint backup"),
        (Vec::new(), "not a Meetpoint backup"),
        (b"\x1F\x8B\x08".to_vec(), "gunzip"),
        (std::fs::read(server.data.join("admin-token")).expect("a token"), "not a Meetpoint backup"),
    ] {
        std::fs::write(&damaged, bytes).expect("written");
        let output = run(&["restore", "--verify", text(&damaged)]);
        assert_eq!(output.status.code(), Some(1));
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(said.contains(says), "{says}: {said}");
    }
    // A backup replaces neither a folder, nor a device, nor a file that a server uses.
    let (registry, token, unmounted) =
        (server.data.join("meetpoint.db"), server.data.join("admin-token"), dir.path().join("unmounted"));
    std::os::unix::fs::symlink("/backups/that/are/elsewhere", &unmounted).expect("a link");
    for (target, says) in [
        (target.as_path(), "is a directory"),
        (Path::new("/dev/null"), "not a regular file"),
        (&registry, "is reserved for a server's own data"),
        (&token, "is reserved for a server's own data"),
        (&unmounted, "is a broken symbolic link"),
    ] {
        let output = server.operate(&["backup", "--force"]).arg(target).output().expect("it runs");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && said.contains(says), "{said}");
    }
    // A link stays: it may lead to another disk.
    let link = dir.path().join("latest");
    std::os::unix::fs::symlink(&file, &link).expect("a link");
    std::fs::write(&file, "older").expect("written");
    let output = server.operate(&["backup", "--force"]).arg(&link).output().expect("it runs");
    assert!(output.status.success() && link.is_symlink(), "{output:?}");
    assert_eq!(read_registry(&file).audited_tokens, 0);
    // A backup in the place of the registry would make a server with other keys.
    let misplaced = dir.path().join("misplaced");
    std::fs::create_dir(&misplaced).expect("a directory");
    std::fs::copy(&file, misplaced.join("meetpoint.db")).expect("copied");
    let output =
        run(&["serve", "--data", text(&misplaced), "--http", "127.0.0.1:0", "--stun", "127.0.0.1:0"]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("meetpoint restore FILE"), "{said}");
    // A registry alone is not a backup: it has no keys.
    server.process.terminate().expect("a clean end");
    let output = run(&["restore", "--verify", text(&server.data.join("meetpoint.db"))]);
    assert!(String::from_utf8_lossy(&output.stderr).contains("not a Meetpoint backup"));
}

/// A backup is piped into a restoration, as with ssh from one machine to another.
#[test]
fn a_backup_travels_through_a_pipe() {
    let dir = Scratch::new();
    let (server, data) = (Server::start(&dir.path().join("data"), 0), dir.path().join("new"));
    let mut backup = server.operate(&["backup", "-"]).stdout(Stdio::piped()).spawn().expect("it starts");
    let mut restore = meetpoint();
    restore.args(["restore", "-", "--data", text(&data)]).stdin(backup.stdout.take().expect("a pipe"));
    let output = restore.output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(backup.wait().expect("an end").success());
    let token = |data: &Path| std::fs::read(data.join("join-token")).expect("a token");
    assert_eq!(token(&data), token(&server.data));
}

/// Waits for a condition.
fn wait_for(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + STEP_TIMEOUT;
    while !is_so() {
        assert!(Instant::now() < deadline, "{what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Ctrl-C while the server creates the backup, and during the download: this server accepts the connection, and sends
/// nothing or half.
#[test]
fn an_interrupted_backup_leaves_nothing() {
    const HALF: usize = 1 << 16;
    let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", 2 * HALF);
    for says in [Vec::new(), [head.as_bytes(), &vec![7; HALF]].concat()] {
        let dir = Scratch::new();
        let listener = TcpListener::bind("127.0.0.1:0").expect("a listener");
        let (token, file) = (dir.path().join("token"), dir.path().join("a"));
        std::fs::write(&token, b"some-token-or-other").expect("written");
        std::fs::write(&file, b"an older one").expect("written");
        let mut command = meetpoint();
        let server = format!("http://{}", listener.local_addr().expect("an address"));
        command.args([
            "backup",
            "--force",
            "--server",
            &server,
            "--admin-token-file",
            text(&token),
            text(&file),
        ]);
        let mut process = command.stderr(Stdio::piped()).spawn().expect("it starts");
        let (mut stream, _) = listener.accept().expect("a connection");
        // A response before the request would be an error.
        assert_ne!(stream.read(&mut [0; 4096]).expect("the request"), 0);
        stream.write_all(&says).expect("sent");
        let part = dir.path().join("a.part");
        let expected = if says.is_empty() { 0 } else { HALF as u64 };
        wait_for("its part", || part.metadata().is_ok_and(|part| part.len() == expected));
        interrupt(&process);
        assert_eq!(process.wait().expect("an end").code(), Some(INTERRUPTED));
        let mut said = String::new();
        process.stderr.take().expect("a pipe").read_to_string(&mut said).expect("text");
        assert!(said.contains("interrupted; no backup was saved"), "{said}");
        assert_eq!(names(dir.path()), ["a", "token"]);
        assert_eq!(std::fs::read(&file).expect("the older one"), b"an older one");
    }
}

/// Interrupts a process like Ctrl-C.
pub(crate) fn interrupt(process: &Child) {
    kill(Pid::from_raw(process.id().try_into().expect("a process id")), Signal::SIGINT).expect("a signal");
}

/// The server's own disk is full while it creates a backup.
#[test]
fn backup_on_a_full_server_disk_fails_without_harm() {
    let dir = Scratch::new();
    let disk = dir.path().join("disk");
    std::fs::create_dir(&disk).expect("a directory");
    on_a_small_disk(&disk, || {
        let server = Server::start(&disk.join("data"), 0);
        let (file, filler) = (dir.path().join("a"), disk.join("filler"));
        let back_up = || server.operate(&["backup"]).arg(&file).output().expect("it runs");
        // Space for the registry's own writes, but not for a copy.
        fill(&filler);
        let full = std::fs::OpenOptions::new().write(true).open(&filler).expect("the filler");
        full.set_len(full.metadata().expect("its size").len() - FREE_BYTES).expect("some room");
        // An open file keeps its space.
        drop(full);
        let output = back_up();
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{said}");
        assert!(said.contains("disk_full") && said.contains("free up space"), "{said}");
        assert_eq!(names(dir.path()), ["disk"]);
        let drafts = names(&server.data).into_iter().filter(|name| name.contains("draft"));
        assert_eq!(drafts.collect::<Vec<_>>(), [""; 0]);
        let call = |method, path| server.caller().call(method, path, "{}").expect("an answer").0;
        assert_eq!(call("GET", "/v1/clusters/default/join-tokens"), 200, "reads go on");
        assert_eq!(call("POST", "/v1/clusters/default/join-tokens"), 201, "there is room for that");

        std::fs::remove_file(&filler).expect("room");
        let output = back_up();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        assert_eq!(read_registry(&file).audited_tokens, 1);
    });
}
