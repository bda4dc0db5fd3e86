//! A machine's offers, used by real programs: `meetpoint up`, `pipe`, `forward` and `offers`.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Output, Stdio};

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::poll::{POLL_INTERVAL, poll, wait_until};
use nix::sys::socket::{setsockopt, sockopt};
use serde_json::{Value, json};

mod closing;
mod files;
mod inbox;
mod install;
mod localhost;
mod offer_rules;
mod operated;
mod order;
mod own_offers;
mod rejoin;
mod released;
mod shared_node;
mod up_and_login;

pub(crate) struct Cluster {
    server: Server,
    data: tempfile::TempDir,
}

/// Name of a machine on which no node runs.
const STRANGER: &str = "stranger";
/// User and group id of the unprivileged user `nobody`.
const NOBODY: u32 = 65_534;

impl Cluster {
    pub(crate) fn start() -> Self {
        let data = tempfile::tempdir().expect("a directory");
        Self { server: Server::on_loopback(&data.path().join("data"), &[]), data }
    }

    /// A command of a machine that has no node.
    pub(crate) fn command(&self, args: &[&str]) -> Command {
        self.command_at(STRANGER, args)
    }

    /// A command of this machine.
    pub(crate) fn command_at(&self, machine: &str, args: &[&str]) -> Command {
        let mut command = Command::new(meetpoint());
        command.env("XDG_CONFIG_HOME", self.data.path().join(machine));
        command.env("MEETPOINT_RENDEZVOUS", self.server.url());
        command.env("MEETPOINT_JOIN_TOKEN", self.server.join_token()).args(args);
        command
    }

    /// Starts `meetpoint up` on a machine of this name.
    pub(crate) fn up(&self, name: &str, args: &[&str]) -> Process {
        let mut command = self.command_at(name, &[&["up", "--name", name], args].concat());
        let mut up = Process::spawn(name, &mut command).expect("it starts");
        let offers = format!("{name} offers ");
        up.expect_line(&offers, STEP_TIMEOUT, |line| line.starts_with(&offers).then_some(()))
            .unwrap_or_else(|error| panic!("{error}"));
        up
    }

    pub(crate) fn run(&self, args: &[&str], input: &[u8]) -> Output {
        run(self.command(args), input)
    }

    /// Starts `meetpoint forward`, and returns the process and its address.
    fn forward(&self, target: &str) -> (Process, SocketAddr) {
        forward(self.command(&["forward", target, "0"]), target)
    }
}

fn run(mut command: Command, input: &[u8]) -> Output {
    let pipes = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut running = pipes.spawn().expect("it runs");
    running.stdin.take().expect("a pipe").write_all(input).expect("it reads");
    running.wait_with_output().expect("it ends")
}

fn forward(mut command: Command, target: &str) -> (Process, SocketAddr) {
    let mut forward = Process::spawn("forward", &mut command).expect("it starts");
    let addr = forward.expect_line("its address", STEP_TIMEOUT, |line| {
        line.strip_suffix(&format!(" leads to {target}"))?.parse().ok()
    });
    (forward, addr.unwrap_or_else(|error| panic!("{error}")))
}

/// Serves each connection by a thread of its own; gives the port.
fn serve(answer: impl Fn(TcpStream) + Clone + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let answer = answer.clone();
            std::thread::spawn(move || answer(stream));
        }
    });
    port.to_string()
}

/// Sends a text, closes the sending side, and returns the answer.
fn ask(addr: SocketAddr, text: &str) -> String {
    let mut stream = TcpStream::connect(addr).expect("it listens");
    stream.write_all(text.as_bytes()).expect("it reads");
    stream.shutdown(Shutdown::Write).expect("half of it");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    answer
}

/// Reads to the end, and answers with the reversed bytes.
fn backwards(mut stream: TcpStream) {
    let mut text = Vec::new();
    if stream.read_to_end(&mut text).is_ok() {
        text.reverse();
        // The client may have gone.
        let _ = stream.write_all(&text);
    }
}

/// Sends half of an answer, and resets the connection once the other side has it.
fn break_off(mut stream: TcpStream) {
    stream.write_all(b"half of it").expect("it is read");
    let _ = stream.read(&mut [0]);
    let linger = nix::libc::linger { l_onoff: 1, l_linger: 0 };
    setsockopt(&stream, sockopt::Linger, &linger).expect("an option");
}

/// Half a file must not look like a whole one.
fn expect_no_end(mut stream: TcpStream) {
    stream.set_read_timeout(Some(STEP_TIMEOUT)).expect("an option");
    let mut text = [0; 10];
    stream.read_exact(&mut text).expect("the first half");
    stream.write_all(b"x").expect("it reads");
    let rest = stream.read(&mut text);
    assert!(rest.is_err_and(|error| error.kind() == std::io::ErrorKind::ConnectionReset), "{text:?}");
}

#[test]
fn a_pipe_passes_all_data_and_each_half_close() {
    let cluster = Cluster::start();
    let _home = cluster.up("home", &["--offer", &format!("back={}", serve(backwards))]);
    let text: Vec<u8> = (0..3_000_000u32).map(|at| (at ^ (at >> 9)) as u8).collect();
    let output = cluster.run(&["pipe", "home:back"], &text);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(output.stdout.iter().rev().eq(&text), "{} bytes came back", output.stdout.len());
}

#[test]
fn only_offered_ports_are_usable_and_only_by_allowed_nodes() {
    let cluster = Cluster::start();
    let port = serve(backwards);
    let offers = [format!("back={port}"), format!("private={port}"), "gone=1".to_owned()].join(",");
    let _home = cluster.up("home", &["--offer", &offers, "--allow", "private=boss"]);
    for (target, says) in [
        ("home:ssh", &["does not offer ssh to ", "(available offers: back, gone)"][..]),
        ("home:private", &["does not offer private to ", "(available offers: back, gone)"]),
        ("home:gone", &["failed to connect to offer gone on home: Connection refused"]),
    ] {
        let output = cluster.run(&["pipe", target], b"x");
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(1) && says.iter().all(|part| text.contains(part)),
            "{target}: {text}"
        );
    }
    let _laptop = cluster.up("laptop", &["--offer", &format!("back={port}")]);
    let listed = cluster.run(&["offers", "home", "--json"], b"");
    let listed = String::from_utf8_lossy(&listed.stdout).into_owned();
    assert_eq!(listed.trim(), r#"[{"name":"back","used_by":[]},{"name":"gone","used_by":[]}]"#);
}

/// The operator sees on the server what is offered and who uses it.
#[test]
fn the_server_lists_offers_and_their_users() {
    let cluster = Cluster::start();
    let port = serve(|mut stream| drop(stream.read(&mut [0])));
    let _home = cluster.up("home", &["--offer", &format!("ssh={port},web={port}")]);
    let until = |expected: Value| {
        poll(STEP_TIMEOUT, POLL_INTERVAL, || {
            let (_, found) = cluster.server.operate_here("GET", "/v1/clusters/default/nodes", "");
            let nodes = found["items"].as_array().cloned().unwrap_or_default();
            let home = nodes.into_iter().find(|node| node["name"] == "home");
            let offers = home.map(|home| home["presence"]["offers"].clone());
            (offers.as_ref() == Some(&expected)).then_some(()).ok_or_else(|| format!("{offers:?}"))
        });
    };
    let offers =
        |users: &[&str]| json!([{ "name": "ssh", "used_by": users }, { "name": "web", "used_by": [] }]);
    until(offers(&[]));
    let mut pipe = cluster.command(&["pipe", "--as", "laptop", "home:ssh"]);
    let mut pipe = pipe.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().expect("it runs");
    until(offers(&["laptop"]));
    drop(pipe.stdin.take());
    pipe.wait().expect("it ends");
    until(offers(&[]));
}

#[test]
fn a_forwarded_port_waits_for_its_node_and_serves_many() {
    let cluster = Cluster::start();
    let mut command = cluster.command(&["forward", "away:ssh", "0", "home:back", "0"]);
    let mut forward = Process::spawn("forward", &mut command).expect("it starts");
    let mut listens = |target: &str| {
        let addr = forward.expect_line(target, STEP_TIMEOUT, |line| {
            line.strip_suffix(&format!(" leads to {target}"))?.parse::<SocketAddr>().ok()
        });
        addr.unwrap_or_else(|error| panic!("{error}"))
    };
    // This connection waits for a node that never comes, and delays no other.
    let _waiting = TcpStream::connect(listens("away:ssh")).expect("it listens");
    let addr = listens("home:back");
    let first = std::thread::spawn(move || ask(addr, "early"));
    let _home = cluster.up("home", &["--offer", &format!("back={}", serve(backwards))]);
    assert_eq!(first.join().expect("an answer"), "ylrae");
    // But the command warns at once that no node has this name, in case that is a typing error.
    let has_warned = || forward.output().stderr.iter().any(|line| line.contains("no node named away"));
    wait_until(has_warned, || forward.output().to_string());
    let asked: Vec<_> =
        (0..50).map(|n| std::thread::spawn(move || (n, ask(addr, &format!("{n:03}"))))).collect();
    for thread in asked {
        let (n, answer) = thread.join().expect("an answer");
        assert_eq!(answer.chars().rev().collect::<String>(), format!("{n:03}"));
    }
}

/// A connection is also reset, not closed, if the offering machine goes away.
#[test]
fn a_machine_that_goes_away_resets_its_connections() {
    let cluster = Cluster::start();
    let port = serve(|mut stream| {
        stream.write_all(b"half of it").expect("it is read");
        // Blocks until the other side has gone.
        let _ = stream.read(&mut [0]);
    });
    let mut home = cluster.up("home", &["--offer", &format!("half={port}")]);
    let (_forward, addr) = cluster.forward("home:half");
    let mut stream = TcpStream::connect(addr).expect("it listens");
    let mut text = [0; 10];
    stream.read_exact(&mut text).expect("the first half");
    home.terminate().expect("it ends");
    assert!(stream.read(&mut text).is_err(), "that is no regular end");
}

#[test]
fn a_reset_is_forwarded_as_an_error() {
    let cluster = Cluster::start();
    let _home = cluster.up("home", &["--offer", &format!("half={}", serve(break_off))]);
    let (_forward, addr) = cluster.forward("home:half");
    expect_no_end(TcpStream::connect(addr).expect("it listens"));
}

#[test]
fn after_a_login_commands_need_no_flags() {
    let cluster = Cluster::start();
    let home = tempfile::tempdir().expect("a directory");
    let command = |args: &[&str]| {
        let mut command = Command::new(meetpoint());
        command.env("HOME", home.path()).env_remove("XDG_CONFIG_HOME").current_dir(home.path()).args(args);
        command
    };
    let login = |token: &str| {
        let mut command = command(&["login", &cluster.server.url()]);
        let pipes = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut running = pipes.spawn().expect("it runs");
        writeln!(running.stdin.take().expect("a pipe"), "{token}").expect("it reads");
        running.wait_with_output().expect("it ends")
    };
    let file = home.path().join(".config/meetpoint/login.json");
    let refused = login("mpj1wrong");
    assert!(!refused.status.success() && !file.exists(), "{}", String::from_utf8_lossy(&refused.stderr));
    let done = login(&cluster.server.join_token());
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let mode = std::os::unix::fs::PermissionsExt::mode(&file.metadata().expect("a file").permissions());
    assert_eq!(mode & 0o777, 0o600);

    let offer = format!("back={}", serve(backwards));
    let mut up = Process::spawn(
        "up",
        &mut command(&["up", "--name", "home", "--offer", &offer, "--allow", "back=laptop"]),
    )
    .expect("it starts");
    up.expect_line("its offers", STEP_TIMEOUT, |line| line.contains("offers").then_some(()))
        .unwrap_or_else(|error| panic!("{error}"));
    for (name, is_allowed) in [("laptop", true), ("phone", false)] {
        let mut pipe = command(&["pipe", "--as", name, "home:back"]);
        let output = pipe.stdin(Stdio::null()).output().expect("it runs");
        assert_eq!(
            output.status.success(),
            is_allowed,
            "{name}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
}

#[test]
fn files_and_folders_arrive_once_and_go_on_after_an_interruption() {
    let cluster = Cluster::start();
    let folder = tempfile::tempdir().expect("a directory");
    let (inbox, photos) = (folder.path().join("inbox"), folder.path().join("photos"));
    std::fs::create_dir_all(photos.join("march")).expect("a folder");
    let film: Vec<u8> = (0..3_000_000u32).map(|at| (at ^ (at >> 9)) as u8).collect();
    std::fs::write(photos.join("march/film.mp4"), &film).expect("a file");
    std::fs::write(photos.join("empty"), "").expect("a file");
    let _home = cluster.up("home", &["--inbox", &inbox.display().to_string(), "--accept-from", "laptop"]);
    let send = |name: &str| {
        let output = cluster.run(&["send", "--as", name, &photos.display().to_string(), "home"], b"");
        let said = if output.status.success() { output.stdout } else { output.stderr };
        (output.status.success(), String::from_utf8_lossy(&said).into_owned())
    };
    let (is_sent, why) = send("stranger");
    assert!(!is_sent && why.contains("home does not accept files from stranger"), "{why}");
    assert!(!inbox.exists());

    // Half of the file has arrived in an earlier attempt.
    std::fs::create_dir_all(inbox.join("photos/march")).expect("a folder");
    std::fs::write(inbox.join("photos/march/.film.mp4.part"), &film[..2_000_000]).expect("a file");
    let (is_sent, said) = send("laptop");
    assert!(is_sent && said.starts_with("sent 2 files (1.0 MB)"), "{said}");
    assert_eq!(std::fs::read(inbox.join("photos/march/film.mp4")).expect("it is there"), film);
    assert_eq!(std::fs::read(inbox.join("photos/empty")).expect("it is there"), b"");
    let (is_sent, said) = send("laptop");
    assert!(is_sent && said.starts_with("sent 2 files (0.0 MB)"), "{said}");

    // The partial file is from another film.
    std::fs::remove_file(inbox.join("photos/march/film.mp4")).expect("it is there");
    std::fs::write(inbox.join("photos/march/.film.mp4.part"), vec![1; 2_000_000]).expect("a file");
    let (is_sent, said) = send("laptop");
    assert!(is_sent && said.starts_with("sent 2 files (3.0 MB)"), "{said}");
    assert_eq!(std::fs::read(inbox.join("photos/march/film.mp4")).expect("it is there"), film);

    // Another file of that name replaces nothing, whether its length is another one or not.
    for text in [&b"changed"[..], &vec![1; film.len()]] {
        std::fs::write(photos.join("march/film.mp4"), text).expect("a file");
        let (is_sent, why) = send("laptop");
        assert!(!is_sent && why.contains("already exists"), "{why}");
        assert_eq!(std::fs::read(inbox.join("photos/march/film.mp4")).expect("it is there"), film);
    }
}

/// The fingerprint is then the only means of authenticating the server.
#[test]
fn a_login_to_an_open_cluster_remembers_the_server() {
    let data = tempfile::tempdir().expect("a directory");
    let mut server = Server::on_loopback(&data.path().join("data"), &["--open-join"]);
    let fingerprint = server
        .process
        .expect_line("its fingerprint", STEP_TIMEOUT, |line| {
            Some(line.strip_prefix("fingerprint ")?.to_owned())
        })
        .unwrap_or_else(|error| panic!("{error}"));
    let run = |args: &[&str]| {
        let mut command = Command::new(meetpoint());
        command.env("HOME", data.path()).env_remove("XDG_CONFIG_HOME").current_dir(data.path()).args(args);
        let output = command.stdin(Stdio::null()).output().expect("it runs");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let (code, why) = run(&["login", &server.url(), "--fingerprint", &fingerprint]);
    assert_eq!(code, Some(0), "{why}");
    let (code, why) = run(&["offers", "nobody"]);
    assert!(code == Some(1) && why.contains("no node named nobody"), "{code:?} {why}");
}
