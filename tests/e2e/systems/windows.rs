//! A machine with Windows and one with Linux, each behind a NAT.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream, UdpSocket};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;
use std::process::{Command, Stdio};

use meetpoint_lab::{Host, Lab, NatKind, Process};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint, send_signal};
use meetpoint_test_support::command::{fails, invitation, started, succeeds};
use meetpoint_test_support::poll::wait_until;
use nix::sys::signal::Signal;
use serde_json::Value;
use tempfile::TempDir;

use super::wine::{self, Wine};
use super::{invite, lab_with};
use crate::common::member_process::SECRET;
use crate::common::release_folder::{self, release_key};

/// The port of a service on both machines, which answers with its input reversed.
const BACKWARDS_PORT: u16 = 7000;

/// Both machines are logged in: `office` with Windows, `home` with Linux. The fields are dropped in this order.
struct Pair {
    windows: Wine,
    office: Host,
    home: Host,
    _server: Server,
    folder: TempDir,
    _lab: Lab,
}

impl Pair {
    fn new(test: &str) -> Option<Self> {
        let (mut lab, program) = lab_with(test, "windows-x86_64", wine::TOOLS)?;
        let folder = tempfile::tempdir().expect("a directory");
        let programs = folder.path().join("programs").display().to_string();
        let server = Server::on_the_internet(&lab, &folder.path().join("data"), &["--programs", &programs]);
        let [office, home] =
            [NatKind::PortRestricted, NatKind::Remap].map(|kind| lab.node(kind).expect("a host"));
        let windows = Wine::new(office.clone(), &program);
        let_only_owner_in(&windows.local_app_data());
        let (_invite, line) = invitation(&mut invite(&lab, &server, &[]));
        succeeds(windows.meetpoint(&[]).args(line.split(' ').skip(1)).args(["--name", "office"]));
        let login = ["login", &server.url(), "--name", "home", "--join-token", &server.join_token()]
            .map(str::to_owned);
        let pair = Self { windows, office, home, _server: server, folder, _lab: lab };
        succeeds(pair.linux(&[]).args(login));
        [&pair.office, &pair.home].into_iter().for_each(serve_backwards);
        Some(pair)
    }

    fn linux(&self, args: &[&str]) -> Command {
        let mut command = self.home.command(meetpoint());
        command.args(args).env("XDG_CONFIG_HOME", self.folder.path()).current_dir(self.folder.path());
        command
    }

    fn offers_of_office(&self) -> String {
        let output = self.linux(&["offers", "office"]).output().expect("it runs");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }
}

/// Wine adds the access list of a folder to that of each file in it, even to a protected one, as Windows does not.
fn let_only_owner_in(folder: &Path) {
    fs::set_permissions(folder, fs::Permissions::from_mode(0o700)).expect("a mode");
}

/// Wine shows an access list as a mode. A file that has none of its own may be read by others.
fn is_private(file: &Path) -> bool {
    file.metadata().expect("a file").mode() & 0o007 == 0
}

fn serve_backwards(host: &Host) {
    let listener =
        host.run_in(|| TcpListener::bind(("127.0.0.1", BACKWARDS_PORT))).expect("the host").expect("a port");
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut text = Vec::new();
            if stream.read_to_end(&mut text).is_ok() {
                text.reverse();
                // The client may have gone.
                let _ = stream.write_all(&text);
            }
        }
    });
}

/// Every byte value, with the line ends and the Ctrl-Z that text streams of Windows would change.
fn payload() -> Vec<u8> {
    (0..=255).chain(*b"\r\n\x1a\n").cycle().take(300_000).collect()
}

fn check_port(host: &Host, port: u16) {
    let mut stream =
        host.run_in(|| TcpStream::connect(("127.0.0.1", port))).expect("the host").expect("it listens");
    stream.set_read_timeout(Some(STEP_TIMEOUT)).expect("an option");
    stream.write_all(&payload()).and_then(|()| stream.shutdown(Shutdown::Write)).expect("it reads");
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).expect("an answer");
    assert!(answer.iter().rev().eq(&payload()), "{} bytes came back", answer.len());
}

fn check_pipe(mut command: Command) {
    let mut pipe = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
    pipe.stdin.take().expect("a pipe").write_all(&payload()).expect("it reads");
    let output = pipe.wait_with_output().expect("it ends");
    assert!(
        output.status.success() && output.stdout.iter().rev().eq(&payload()),
        "{}: {} bytes",
        output.status,
        output.stdout.len()
    );
}

#[test]
#[ignore = "`tests/run --only systems` builds what it needs"]
fn windows_and_linux_use_each_others_ports() {
    let Some(pair) = Pair::new("windows_and_linux_use_each_others_ports") else { return };
    let offer = format!("back={BACKWARDS_PORT}");
    let _home = started(
        &mut pair.linux(&["up", "--offer", &offer, "--offer", "named=7000", "--allow", "named=office"]),
        "home offers",
    );
    check_pipe(pair.windows.meetpoint(&["pipe", "home:back"]));

    let mut office = started(&mut pair.windows.meetpoint(&["up", "--offer", &offer]), "office offers");
    let _from_home = started(&mut pair.linux(&["forward", "office:back", "7001"]), "leads to");
    check_port(&pair.home, 7001);
    // Only the node of `up` has the name that this offer allows.
    let _named = started(&mut pair.windows.meetpoint(&["forward", "home:named", "7002"]), "leads to");
    check_port(&pair.office, 7002);
    check_pipe(pair.windows.meetpoint(&["pipe", "home:named"]));
    assert!(succeeds(&mut pair.windows.meetpoint(&["offers"])).contains("named"));
    assert!(succeeds(&mut pair.windows.meetpoint(&["ping", "home"])).contains("direct"));

    for file in fs::read_dir(pair.windows.local_app_data().join("meetpoint")).expect("the folder").flatten() {
        assert!(is_private(&file.path()), "{file:?}");
    }

    let from_office = started(&mut pair.windows.meetpoint(&["forward", "home:back", "7003"]), "leads to");
    // Wine makes Ctrl-C of this signal.
    send_signal(office.id(), Signal::SIGINT);
    assert_eq!(office.wait(STEP_TIMEOUT).expect("it ends").code(), Some(0), "{}", office.output());
    from_office
        .expect_log("joining the cluster as a separate node", STEP_TIMEOUT)
        .unwrap_or_else(|error| panic!("{error}"));
    let is_listening =
        || pair.office.run_in(|| TcpStream::connect("127.0.0.1:7003").is_ok()).expect("the host");
    wait_until(is_listening, || from_office.output().to_string());
    check_port(&pair.office, 7003);
}

#[test]
#[ignore = "`tests/run --only systems` builds what it needs"]
fn windows_forwards_datagrams_also_after_a_program_has_gone() {
    let Some(pair) = Pair::new("windows_forwards_datagrams_also_after_a_program_has_gone") else { return };
    let bind = |host: &Host, port| {
        let socket = host.run_in(|| UdpSocket::bind(("127.0.0.1", port))).expect("the host").expect("a port");
        socket.set_read_timeout(Some(STEP_TIMEOUT)).expect("an option");
        socket
    };
    let service = bind(&pair.home, 7000);
    let _home = started(&mut pair.linux(&["up", "--offer", "game=udp:7000"]), "home offers");
    let _office = started(&mut pair.windows.meetpoint(&["up"]), "office offers");
    let _forward = started(&mut pair.windows.meetpoint(&["forward", "home:game", "udp:7001"]), "leads to");
    let mut buffer = vec![0; 65_536];
    for (len, stays) in [(1, true), (100, false), (20_000, true)] {
        let client = bind(&pair.office, 0);
        client.send_to(&payload()[..len], "127.0.0.1:7001").expect("it is sent");
        let client = stays.then_some(client);
        let (received, from) = service.recv_from(&mut buffer).expect("the datagram");
        service.send_to(&buffer[..received], from).expect("it is sent");
        if let Some(client) = client {
            let received = client.recv(&mut buffer).expect("the answer");
            assert!(buffer[..received] == payload()[..len]);
        }
    }
}

#[test]
#[ignore = "`tests/run --only systems` builds what it needs"]
fn windows_and_linux_send_each_other_files() {
    let Some(pair) = Pair::new("windows_and_linux_send_each_other_files") else { return };
    let _home = started(&mut pair.linux(&["up", "--inbox", "in", "--accept-from", "office"]), "home offers");
    let _office = started(
        &mut pair.windows.meetpoint(&["up", "--inbox", r"C:\In Box", "--accept-from", "home"]),
        "office offers",
    );
    let names = [
        ("Grüße.txt", "Grüße.txt"),
        ("10:30.txt", "10_30.txt"),
        ("nul.txt", "_nul.txt"),
        (r"..\up", ".._up"),
        ("etc.", "etc_"),
    ];
    let folder = pair.folder.path().join("papers");
    fs::create_dir(&folder).expect("a folder");
    for (name, _) in names {
        fs::write(folder.join(name), name).expect("a file");
    }
    fs::write(folder.join("key"), payload()).expect("a file");
    fs::set_permissions(folder.join("key"), fs::Permissions::from_mode(0o600)).expect("a mode");
    succeeds(&mut pair.linux(&["send", "papers", "office"]));
    let received = pair.windows.path("In Box/papers");
    for (sent, stored) in names {
        assert_eq!(fs::read_to_string(received.join(stored)).expect(stored), sent);
    }
    let_only_owner_in(&pair.windows.path("In Box"));
    succeeds(&mut pair.linux(&["send", "papers/key", "papers/nul.txt", "office"]));
    assert_eq!(
        ["In Box/key", "In Box/_nul.txt"].map(|file| is_private(&pair.windows.path(file))),
        [true, false]
    );

    fs::rename(&folder, pair.folder.path().join("appdata")).expect("a new name");
    succeeds(&mut pair.linux(&["send", "appdata", "office"]));
    assert!(pair.windows.path("In Box/_appdata/key").exists());
    fs::rename(pair.folder.path().join("appdata"), &folder).expect("a new name");

    fs::write(folder.join("KEY"), "another file").expect("a file");
    fails(&mut pair.linux(&["send", "papers", "office"]), "duplicate file name");

    succeeds(&mut pair.windows.meetpoint(&["send", r"In Box\papers\*.TXT", r"C:\In Box\papers\key", "home"]));
    let inbox = pair.folder.path().join("in");
    assert_eq!(fs::read_dir(&inbox).expect("the inbox").count(), 4);
    assert!(inbox.join("Grüße.txt").exists() && fs::read(inbox.join("key")).expect("the file") == payload());
}

/// Wine does not restart a service that has ended, so the test does.
#[test]
#[ignore = "`tests/run --only systems` builds what it needs"]
fn a_service_on_windows_keeps_its_offers_over_an_upgrade_and_is_removed() {
    let Some(pair) = Pair::new("a_service_on_windows_keeps_its_offers_over_an_upgrade_and_is_removed") else {
        return;
    };
    for offer in ["first=1", "back=7000"] {
        let said = succeeds(&mut pair.windows.meetpoint(&["up", "--install", "--offer", offer]));
        assert!(said.contains(r"Program Files\Meetpoint\up.log") && !said.contains("not joined"), "{said}");
    }
    check_pipe(pair.linux(&["pipe", "office:back"]));
    assert!(!succeeds(&mut pair.windows.meetpoint(&["offer", "web=8080"])).contains("until"));

    // Windows ignores what follows a program, so this marks the new one.
    let mut program = fs::read(pair.windows.path("My Programs/meetpoint.exe")).expect("the program");
    program.extend(b"new");
    release_folder::write(
        &pair.folder.path().join("programs"),
        env!("CARGO_PKG_VERSION"),
        "windows-x86_64",
        &program,
    );
    let said =
        succeeds(&mut pair.windows.meetpoint(&["upgrade", "--force", "--release-key", &release_key()]));
    assert!(said.contains("restarting the service"), "{said}");
    for copy in ["My Programs/meetpoint.exe", "Program Files/Meetpoint/meetpoint.exe"] {
        assert!(fs::read(pair.windows.path(copy)).expect("the program") == program, "{copy}");
    }
    let log = || fs::read_to_string(pair.windows.path("Program Files/Meetpoint/up.log")).unwrap_or_default();
    wait_until(|| log().contains("with the new binary"), log);
    let is_started =
        || pair.windows.run("net", &["start", "meetpoint-up"]).output().expect("it runs").status.success();
    wait_until(is_started, log);
    wait_until(|| pair.offers_of_office().contains("web"), log);
    assert!(!pair.offers_of_office().contains("first"));

    assert!(succeeds(&mut pair.windows.meetpoint(&["up", "--uninstall"])).contains("stopped and removed"));
    fails(&mut pair.windows.meetpoint(&["offer", "more=1"]), "is not running");
}

#[test]
#[ignore = "`tests/run --only systems` builds what it needs"]
fn a_member_on_windows_founds_a_cluster_and_answers_requests() {
    let Some((lab, program)) =
        lab_with("a_member_on_windows_founds_a_cluster_and_answers_requests", "windows-x86_64", wine::TOOLS)
    else {
        return;
    };
    let windows = Wine::new(lab.server().clone(), &program);
    // UTF-16, as `>` writes it in Windows PowerShell.
    let secret: Vec<u8> = format!("\u{feff}{SECRET}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(windows.path("secret"), secret).expect("a file");
    let start =
        ["cluster", "start", "--host", "127.0.0.1", "--json", "--cluster-secret-file", "secret", "--name"];
    let mut ada = Process::spawn("ada", windows.meetpoint(&start).arg("ada")).expect("it starts");
    let seed = ada.expect_line("its members", STEP_TIMEOUT, |line| {
        Some(serde_json::from_str::<Value>(line).ok()?["members"][0]["metadata"]["seed"].as_str()?.to_owned())
    });
    let seed = seed.unwrap_or_else(|error| panic!("{error}"));
    let linux = |args: &[&str]| {
        let mut command = lab.server().command(meetpoint());
        command.args(args).current_dir(windows.path(""));
        command
    };
    let _bea = started(linux(&start).args(["bea", "--seed", &seed]), "ada");
    let receive = [
        "cluster",
        "receive",
        "--socket",
        "meetpoint-ada.sock",
        "greet",
        "--",
        "cmd",
        "/c",
        "echo hello %MEETPOINT_FROM%",
    ];
    let receiver = Process::spawn("receive", &mut windows.meetpoint(&receive)).expect("it starts");
    receiver.expect_log("listening", STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
    let answer =
        succeeds(&mut linux(&["cluster", "request", "--socket", "meetpoint-bea.sock", "ada", "greet", "hi"]));
    assert_eq!(answer.trim(), "hello bea");
}

#[test]
#[ignore = "`tests/run --only systems` builds what it needs"]
fn windows_asks_its_router_for_a_port_and_writes_a_command_for_openssh() {
    let test = "windows_asks_its_router_for_a_port_and_writes_a_command_for_openssh";
    let Some((mut lab, program)) = lab_with(test, "windows-x86_64", &[wine::TOOLS, &["miniupnpd"]].concat())
    else {
        return;
    };
    let data = tempfile::tempdir().expect("a directory");
    // A dial-back from the second address proves that the mapped port is open.
    let server = Server::with_two_addresses(&lab, &data.path().join("data"), &[]);
    // PCP needs the router's address from the system.
    let windows = Wine::new(lab.node(NatKind::PcpRouter).expect("a host"), &program);
    let mut node = windows.meetpoint(&["node", "--json", "--name", "office", "--rendezvous", &server.url()]);
    started(node.env("MEETPOINT_JOIN_TOKEN", server.join_token()), "PublicReachable");

    succeeds(&mut windows.meetpoint(&["ssh-config", "--file", r"C:\ssh\config", "home"]));
    let config = fs::read_to_string(windows.path("ssh/config")).expect("the file");
    assert!(config.contains(r#"ProxyCommand "C:/My Programs/meetpoint.exe" pipe home:ssh"#), "{config}");
    // As Notepad may save it.
    fs::write(windows.path("ssh/config"), format!("{config}Host other\n").replace('\n', "\r\n"))
        .expect("a file");
    succeeds(&mut windows.meetpoint(&["ssh-config", "--file", r"C:\ssh\config", "--remove"]));
    assert_eq!(fs::read_to_string(windows.path("ssh/config")).expect("the file"), "Host other\r\n");
}
