//! Sending files and folders: contents, names and permissions of the copies.

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, UNIX_EPOCH};

use meetpoint_test_support::binary::{STEP_TIMEOUT, send_signal};
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::poll::poll;
use nix::sys::signal::Signal;
use nix::unistd::Uid;

use super::{Cluster, NOBODY};

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("a mode");
}

/// Returns whether `meetpoint send` printed a "failed to send" line that contains `part`.
fn reports_failure(stderr: &str, part: &str) -> bool {
    stderr.lines().any(|line| line.contains("failed to send ") && line.contains(part))
}

/// Polls often, because the callers interrupt a transfer that is under way.
fn wait_for_file(file: &Path) {
    let exists = || file.exists().then_some(()).ok_or_else(|| format!("{} is missing", file.display()));
    poll(STEP_TIMEOUT, Duration::from_millis(5), exists);
}

/// An inbox of `home` that takes files from `laptop`, and a folder to send.
fn prepare(cluster: &Cluster) -> (tempfile::TempDir, meetpoint_lab::Process) {
    let folder = tempfile::tempdir().expect("a directory");
    set_mode(folder.path(), 0o755);
    fs::create_dir(folder.path().join("papers")).expect("a folder");
    let inbox = folder.path().join("inbox").display().to_string();
    (folder, cluster.up("home", &["--inbox", &inbox, "--accept-from", "laptop"]))
}

#[test]
fn an_unreadable_file_does_not_stop_the_others() {
    let cluster = Cluster::start();
    let (folder, _home) = prepare(&cluster);
    let papers = folder.path().join("papers");
    for name in ["a.txt", "private.txt", "z.txt"] {
        fs::write(papers.join(name), name).expect("a file");
    }
    set_mode(&papers.join("private.txt"), 0o000);
    let missing = folder.path().join("missing.txt");
    let mut send = cluster.command(&["send", "--as", "laptop"]);
    if Uid::effective().is_root() {
        send.uid(NOBODY).gid(NOBODY);
    }
    let output = send.args([&papers, &missing, Path::new("home")]).output().expect("it runs");
    let why = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{why}");
    for part in ["private.txt: Permission denied", "missing.txt: No such file", "2 of 4 files"] {
        assert!(reports_failure(&why, part), "{why}");
    }
    for name in ["a.txt", "z.txt"] {
        assert_eq!(
            fs::read_to_string(folder.path().join("inbox/papers").join(name)).expect("it is there"),
            name
        );
    }
}

/// A log is rotated while it is sent.
#[test]
fn a_file_truncated_while_sent_does_not_stop_the_others() {
    let cluster = Cluster::start();
    let (folder, _home) = prepare(&cluster);
    let (papers, arrived) = (folder.path().join("papers"), folder.path().join("inbox/papers"));
    let log = fs::File::create(papers.join("app.log")).expect("a file");
    log.set_len(1 << 30).expect("a long one");
    fs::write(papers.join("z.txt"), "z.txt").expect("a file");
    let mut send = cluster.command(&["send", "--as", "laptop", &papers.display().to_string(), "home"]);
    let send = send.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it runs");
    wait_for_file(&arrived.join(".app.log.part"));
    log.set_len(0).expect("it is emptied");
    let output = send.wait_with_output().expect("it ends");
    let why = String::from_utf8_lossy(&output.stderr);
    assert!(reports_failure(&why, "app.log: the file was truncated"), "{why}");
    assert_eq!(output.status.code(), Some(1));
    let there = fs::read_dir(&arrived).expect("a folder").map(|entry| entry.expect("a file").file_name());
    assert_eq!(there.collect::<Vec<_>>(), ["z.txt"]);
}

#[test]
fn an_interrupted_send_resumes_at_once() {
    let cluster = Cluster::start();
    let (folder, _home) = prepare(&cluster);
    let (film, arrived) = (folder.path().join("film.mp4"), folder.path().join("inbox/film.mp4"));
    fs::File::create(&film).expect("a file").set_len(100 << 20).expect("a long one");
    let command = || cluster.command(&["send", "--as", "laptop", &film.display().to_string(), "home"]);
    let mut send = command().stderr(Stdio::null()).spawn().expect("it runs");
    wait_for_file(&folder.path().join("inbox/.film.mp4.part"));
    send_signal(send.id(), Signal::SIGINT);
    assert_eq!(send.wait().expect("it ends").code(), Some(130));
    let output = command().output().expect("it runs");
    assert!(output.status.success() && arrived.exists(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn a_copy_has_no_more_readers_than_the_original() {
    let cluster = Cluster::start();
    let (folder, _home) = prepare(&cluster);
    let papers = folder.path().join("papers");
    let tree = [
        ("", 0o700),
        ("key", 0o600),
        ("open.txt", 0o644),
        ("run", 0o755),
        ("own", 0o700),
        ("final.txt", 0o400),
    ];
    for (name, mode) in tree.into_iter().rev() {
        if !name.is_empty() {
            fs::write(papers.join(name), name).expect("a file");
        }
        set_mode(&papers.join(name), mode);
    }
    // The permissions that the system gives to new files here.
    let usual = {
        fs::write(folder.path().join("usual"), "").expect("a file");
        fs::metadata(folder.path().join("usual")).expect("it is there").permissions().mode()
    };
    let output = cluster.run(&["send", "--as", "laptop", &papers.display().to_string(), "home"], b"");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    for (name, mode) in tree {
        let arrived = fs::metadata(folder.path().join("inbox/papers").join(name)).expect("it is there");
        let expect = mode & (usual | (usual & 0o444) >> 2) | 0o600;
        assert_eq!(arrived.permissions().mode() & 0o777, expect, "{name}: {expect:o}");
    }
}

#[test]
fn file_names_and_modification_times_are_preserved() {
    let cluster = Cluster::start();
    let (folder, _home) = prepare(&cluster);
    let long = "ш".repeat(127) + "x";
    let names: [&[u8]; 6] =
        [long.as_bytes(), b"Gr\xfcn", b"Gr\xf6n", b"dev-\\x2d.swap", b"Icon\r", "M\u{0308}ärz".as_bytes()];
    let papers = folder.path().join("papers");
    for name in names {
        fs::write(papers.join(OsStr::from_bytes(name)), name).expect("a file");
    }
    // Photos are sorted by when they were taken.
    let taken = UNIX_EPOCH + Duration::from_secs(1_000_000_000);
    fs::File::options()
        .append(true)
        .open(papers.join(&long))
        .expect("a file")
        .set_modified(taken)
        .expect("a time");
    let output = cluster.run(&["send", "--as", "laptop", &papers.display().to_string(), "home"], b"");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let arrived = fs::metadata(folder.path().join("inbox/papers").join(&long)).expect("it is there");
    assert_eq!(arrived.modified().expect("a time"), taken);
    for name in names {
        let arrived = folder.path().join("inbox/papers").join(OsStr::from_bytes(name));
        assert_eq!(fs::read(&arrived).unwrap_or_else(|error| panic!("{arrived:?}: {error}")), name);
    }
}

#[test]
fn links_and_empty_folders_arrive_and_whatever_is_left_out_is_named() {
    let cluster = Cluster::start();
    let (folder, _home) = prepare(&cluster);
    let papers = folder.path().join("papers");
    let arrived = folder.path().join("inbox/papers");
    fs::create_dir_all(papers.join("refs/tags")).expect("a folder");
    set_mode(&papers.join("refs/tags"), 0o700);
    fs::write(papers.join("text"), "text").expect("a file");
    symlink("../text", papers.join("refs/link")).expect("a link");
    let send = || cluster.command(&["send", "--as", "laptop", &papers.display().to_string(), "home"]);
    for _ in 0..2 {
        succeeds(&mut send());
        assert_eq!(arrived.join("refs/link").read_link().expect("a link"), Path::new("../text"));
        assert_eq!(arrived.join("refs/tags").metadata().expect("a folder").permissions().mode(), 0o40_700);
    }

    symlink("..", papers.join("outward")).expect("a link");
    symlink(&papers, papers.join("absolute")).expect("a link");
    UnixListener::bind(papers.join("socket")).expect("a socket");
    fs::remove_file(papers.join("text")).expect("a file");
    symlink("refs", papers.join("text")).expect("a link");
    let output = send().output().expect("it runs");
    let why = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && why.contains("4 of 6 files"), "{why}");
    for name in ["outward", "absolute", "socket", "text"] {
        assert!(
            reports_failure(&why, &format!("{name}: ")) && !arrived.join(name).is_symlink(),
            "{name}: {why}"
        );
    }
}
