//! `meetpoint up --install`.

use std::io::Read as _;
use std::net::TcpStream;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, meetpoint};
use meetpoint_test_support::poll::wait_until;
use nix::unistd::Uid;

use super::{Cluster, NOBODY, backwards, run, serve};

const SERVICE_NAME: &str = "installed-service";

/// Whether the collector has received spans of the service.
static HAS_EXPORTED: AtomicBool = AtomicBool::new(false);

fn collect(mut stream: TcpStream) {
    let mut request = Vec::new();
    let mut buffer = [0; 4096];

    while let Ok(len @ 1..) = stream.read(&mut buffer) {
        request.extend(&buffer[..len]);
        HAS_EXPORTED.fetch_or(String::from_utf8_lossy(&request).contains(SERVICE_NAME), Relaxed);
    }
}

/// Checks that the service exports its spans as the installing shell specified.
fn expect_spans(cluster: &Cluster, collector: &str, service: &Process) {
    let mut pipe = cluster.command_at("laptop", &["pipe", "home:back"]);
    pipe.env("OTEL_EXPORTER_OTLP_ENDPOINT", collector);
    assert_eq!(run(pipe, b"ab").stdout, b"ba");

    wait_until(|| HAS_EXPORTED.load(Relaxed), || service.output().to_string());
}

/// Creates a stub program of this name that records its calls.
fn noting(folder: &Path, name: &str) {
    let file = folder.join(name);
    std::fs::write(&file, format!("#!/bin/sh\necho {name} \"$@\" >> {}/calls\n", folder.display()))
        .expect("a file");
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).expect("a mode");
}

/// Stubs that record their calls replace the service manager's programs, because a test has no service manager of its own.
#[test]
fn the_installed_service_runs_the_same_command() {
    let cluster = Cluster::start();
    let home = tempfile::tempdir().expect("a directory");
    for name in ["systemctl", "loginctl"] {
        noting(home.path(), name);
    }
    let path = format!("{}:{}", home.path().display(), std::env::var("PATH").unwrap_or_default());
    let offer = format!("back={}", serve(backwards));
    let as_user = |command: &mut Command| {
        if Uid::effective().is_root() {
            chown(home.path(), Some(NOBODY), Some(NOBODY)).expect("a new owner");
            command.uid(NOBODY).gid(NOBODY);
        }
        command.env_clear().env("HOME", home.path()).env("PATH", &path).current_dir(home.path());
    };
    let collector = format!("http://127.0.0.1:{}", serve(collect));
    let install = |more: &[&str]| {
        let mut command = Command::new(meetpoint());
        command.args([
            "up",
            "--name",
            "home",
            "--offer",
            &offer,
            "--rendezvous",
            &cluster.server.url(),
            "--install",
        ]);
        as_user(command.args(more));
        command.env("OTEL_EXPORTER_OTLP_ENDPOINT", &collector).env("OTEL_SERVICE_NAME", SERVICE_NAME);
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs")
    };
    let refused = install(&["--join-token", &cluster.server.join_token()]);
    let refused = refused.wait_with_output().expect("it ends");
    assert_eq!(refused.status.code(), Some(2), "{}", String::from_utf8_lossy(&refused.stderr));
    let installing = install(&["--port", "0"]);
    let calls = || std::fs::read_to_string(home.path().join("calls")).unwrap_or_default();
    wait_until(|| calls().contains("restart"), || format!("no restart among these calls: {}", calls()));
    assert_eq!(
        calls(),
        "loginctl enable-linger\nsystemctl --user daemon-reload\nsystemctl --user enable meetpoint-up\n\
         systemctl --user restart meetpoint-up\n"
    );

    // A shell takes the words of this line as systemd does.
    let unit = home.path().join(".config/systemd/user/meetpoint-up.service");
    let unit = std::fs::read_to_string(unit).expect("a unit file");
    let start = unit.lines().find_map(|line| line.strip_prefix("ExecStart=")).expect("a command");
    let service = |key: Option<&str>| {
        let mut command = Command::new("sh");
        as_user(command.args(["-c", &format!("exec {start}")]));
        command.env("MEETPOINT_JOIN_TOKEN", cluster.server.join_token());
        command.envs(key.map(|key| ("MEETPOINT_KEY", key)));
        Process::spawn("home", &mut command).expect("it starts")
    };
    let mut up = service(None);
    up.expect_line("its offers", STEP_TIMEOUT, |line| (line == "home offers back").then_some(()))
        .unwrap_or_else(|error| panic!("{error}"));
    let installed = installing.wait_with_output().expect("it ends");
    assert!(installed.status.success() && installed.stderr.is_empty(), "it has seen the service join");

    expect_spans(&cluster, &collector, &up);

    // The service is refused, since the name belongs to the first key, but keeps running: systemd would restart it every few seconds.
    let mut refused = service(Some("another.key"));
    refused
        .expect_log("rejected: name_taken", STEP_TIMEOUT)
        .and_then(|()| refused.expect_log("retrying in 1 min", STEP_TIMEOUT))
        .unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(refused.terminate().expect("a clean end").code(), Some(0));

    // An offer that is added to the running service is still there after its next start.
    let mut more = Command::new(meetpoint());
    as_user(more.args(["offer", "web=9001", "--allow", "web=laptop", "--rendezvous", &cluster.server.url()]));
    let output = more.output().expect("it runs");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "home offers back, web\n");
    let unit = std::fs::read_to_string(home.path().join(".config/systemd/user/meetpoint-up.service"));
    let unit = unit.expect("a unit file");
    assert!(unit.contains("\"--offer=web=localhost:9001\" \"--allow=web=laptop\""), "{unit}");
    assert!(unit.contains("\"--port=0\""), "{unit}");
    assert!(calls().ends_with("systemctl --user daemon-reload\n"), "{}", calls());
}
