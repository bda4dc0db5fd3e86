//! `meetpoint invite`, and the machine that is invited.

use std::fs::File;
use std::io::{BufRead as _, BufReader, ErrorKind, Read as _};
use std::net::TcpListener;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint, send_signal};
use meetpoint_test_support::command::{fails, succeeds};
use nix::pty::{Winsize, openpty};
use nix::sys::signal::Signal;
use serde_json::Value;
use tempfile::TempDir;

struct Cluster {
    server: Server,
    data: TempDir,
}

impl Cluster {
    fn start() -> Self {
        let data = tempfile::tempdir().expect("a directory");
        Self { server: Server::on_loopback(&data.path().join("data"), &[]), data }
    }

    /// A command of the operator.
    fn operator(&self, args: &[&str]) -> Command {
        let mut command = Command::new(meetpoint());
        command.env("MEETPOINT_SERVER", format!("http://{}", self.server.http)).args(args);
        command.env("MEETPOINT_ADMIN_TOKEN_FILE", self.server.data.join("admin-token"));
        command.current_dir(self.data.path());
        command
    }

    /// The running command, and the words of the line that it prints.
    fn invite(&self, args: &[&str]) -> (Process, Vec<String>) {
        let mut command = self.operator(&[&["invite", "--url", &self.server.url()], args].concat());
        let mut invite = Process::spawn("invite", &mut command).expect("it starts");
        let line = invite.expect_line("its line", STEP_TIMEOUT, |line| {
            Some(line.strip_prefix("meetpoint ")?.split(' ').map(str::to_owned).collect())
        });
        (invite, line.unwrap_or_else(|error| panic!("{error}")))
    }

    /// A machine that has logged in under this name.
    fn invited(&self, name: &str) -> Machine {
        let machine = Machine::new();
        let (mut invite, line) = self.invite(&[]);
        let (code, why) = machine.complaint(&[&line[..], &["--name".to_owned(), name.to_owned()]].concat());
        assert_eq!(code, Some(0), "{why}");
        invite.wait(STEP_TIMEOUT).expect("it ends");
        machine
    }

    fn tokens(&self) -> Vec<Value> {
        let (_, list) = self.server.operate_here("GET", "/v1/clusters/default/join-tokens", "");
        list["items"].as_array().expect("a list").clone()
    }

    fn token(&self, label: &str) -> Value {
        self.tokens()
            .into_iter()
            .find(|token| token["label"] == label)
            .unwrap_or_else(|| panic!("no {label}"))
    }
}

/// A machine with its own configuration folder.
struct Machine(TempDir);

impl Machine {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a directory"))
    }

    fn command<T: AsRef<std::ffi::OsStr>>(&self, args: &[T]) -> Command {
        let mut command = Command::new(meetpoint());
        command.env("XDG_CONFIG_HOME", self.0.path()).current_dir(self.0.path()).args(args);
        command
    }

    fn run<T: AsRef<std::ffi::OsStr>>(&self, args: &[T]) -> Output {
        self.command(args).stdin(Stdio::null()).output().expect("it runs")
    }

    fn up(&self, args: &[&str]) -> Process {
        let mut up = Process::spawn("up", &mut self.command(&[&["up"], args].concat())).expect("it starts");
        let offers =
            up.expect_line("its offers", STEP_TIMEOUT, |line| line.contains(" offers ").then_some(()));
        offers.unwrap_or_else(|error| panic!("{error}"));
        up
    }

    /// Runs a command, and returns its exit code and error output.
    fn complaint<T: AsRef<std::ffi::OsStr>>(&self, args: &[T]) -> (Option<i32>, String) {
        let output = self.run(args);
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

#[test]
fn an_invited_machine_needs_no_flags_afterwards_and_can_be_revoked_alone() {
    let cluster = Cluster::start();
    let (mut invite, line) = cluster.invite(&[]);
    let [laptop, second] = [(); 2].map(|()| Machine::new());
    let (code, why) = laptop.complaint(&line);
    assert_eq!(code, Some(0), "{why}");
    let (machine, id) = invite
        .expect_line("who has joined", STEP_TIMEOUT, |line| {
            let (machine, id) = line.split_once(" joined cluster default with token ")?;
            Some((machine.to_owned(), id.to_owned()))
        })
        .unwrap_or_else(|error| panic!("{error}"));
    assert!(invite.wait(STEP_TIMEOUT).expect("it ends").success());

    // The laptop joins, and finds no node of this name.
    let (code, why) = laptop.complaint(&["offers", "nobody"]);
    assert!(code == Some(1) && why.contains("no node named nobody"), "{code:?} {why}");

    let (code, why) = second.complaint(&line);
    assert!(code == Some(3) && why.contains("run `meetpoint invite` to create a new one"), "{code:?} {why}");
    assert!(second.0.path().read_dir().expect("a directory").next().is_none(), "it remembers nothing");

    assert_eq!(cluster.token("invitation")["state"], "revoked");
    let own = cluster.token(&machine);
    assert_eq!((&own["id"], &own["state"]), (&id.as_str().into(), &"active".into()), "{own}");
    let revoked = cluster.operator(&["tokens", "revoke", &id]).output().expect("it runs");
    assert!(revoked.status.success(), "{}", String::from_utf8_lossy(&revoked.stderr));
    assert_eq!(laptop.complaint(&["offers", "nobody"]).0, Some(3));
    assert_eq!(laptop.complaint(&line).0, Some(3), "a revoked login does not count");
}

#[test]
fn interrupted_or_expired_invitations_are_unusable() {
    let cluster = Cluster::start();
    let machine = Machine::new();
    // Ctrl-C, and a terminal that is closed.
    let [line, _] = [(Signal::SIGINT, 130), (Signal::SIGHUP, 143)].map(|(signal, exit_code)| {
        let (mut interrupted, line) = cluster.invite(&[]);
        send_signal(interrupted.id(), signal);
        assert_eq!(interrupted.wait(STEP_TIMEOUT).expect("it ends").code(), Some(exit_code));
        let (code, why) = machine.complaint(&line);
        assert!(
            code == Some(3) && why.contains("run `meetpoint invite` to create a new one"),
            "{code:?} {why}"
        );
        line
    });

    let (mut late, _) = cluster.invite(&["--expires-in", "1s"]);
    late.expect_log("the invitation expired", STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(late.wait(STEP_TIMEOUT).expect("it ends").code(), Some(1));

    let (mut short, mut other) = (line.clone(), line);
    short.last_mut().expect("the invitation").pop();
    let text = other.last_mut().expect("the invitation");
    text.replace_range(..1, if text.starts_with('a') { "b" } else { "a" });
    for (mistyped, says) in [(short, "copy the whole line"), (other, "check it for typos")] {
        let (code, why) = machine.complaint(&mistyped);
        assert!(code == Some(2) && why.contains(says), "{code:?} {why}");
    }
    let left = cluster.tokens().into_iter().filter(|token| token["label"] == "invitation");
    assert_eq!(left.map(|token| token["state"].clone()).collect::<Vec<_>>(), ["revoked"; 3]);
}

/// Returns the lines that a terminal of this size shows while `meetpoint invite` waits.
fn screen(cluster: &Cluster, rows: u16, columns: u16) -> Vec<String> {
    let size = Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
    let terminal = openpty(&size, None).expect("a terminal");
    let mut command = cluster.operator(&["invite", "--url", &cluster.server.url()]);
    command.env("TERM", "xterm");
    command.stderr(terminal.slave.try_clone().expect("a descriptor")).stdout(terminal.slave);
    let mut invite = command.spawn().expect("it runs");
    drop(command);
    let mut shown = Vec::new();
    for line in BufReader::new(File::from(terminal.master)).lines().map_while(Result::ok) {
        shown.push(line.trim_end().to_owned());
        let is_begun = shown.iter().any(|line| line.starts_with("meetpoint login "));
        if is_begun && !line.trim_end().ends_with('\\') {
            break;
        }
    }
    send_signal(invite.id(), Signal::SIGINT);
    invite.wait().expect("it ends");
    shown
}

#[test]
fn invite_prints_the_command_last_and_a_qr_code_only_if_it_fits() {
    let cluster = Cluster::start();
    for (rows, columns, has_code) in [(24, 80, false), (24, 40, false), (50, 100, true), (50, 40, false)] {
        let shown = screen(&cluster, rows, columns);
        let line = shown.join("\n");
        let (_, line) = line.rsplit_once("meetpoint login ").expect("the line");
        assert_eq!(line.contains('\n'), columns < 80, "{line}");
        assert_eq!(shown.iter().any(|line| line.contains('▀')), has_code, "{rows} x {columns}: {shown:#?}");
        let used: usize = shown.iter().map(|line| line.len().div_ceil(columns.into())).sum();
        assert!(has_code || used < rows.into(), "{rows} x {columns}: {shown:#?}");
    }
}

/// The machine's credentials are worthless from then on, whoever holds them.
#[test]
fn a_lost_machine_is_locked_out_by_its_name() {
    let cluster = Cluster::start();
    let [home, laptop] = ["home", "laptop"].map(|name| cluster.invited(name));
    let wait = TcpListener::bind("127.0.0.1:0").expect("a port");
    let offer = format!("wait={}", wait.local_addr().expect("an address").port());
    let _home = home.up(&["--offer", &offer]);
    let mut of_laptop = laptop.up(&["--name", "second-key"]);
    // One session by the machine's node, and one by a node of the command's own.
    let sessions = [&["pipe", "home:wait"][..], &["pipe", "--as", "laptop", "home:wait"]].map(|args| {
        let pipe = laptop.command(args).stdin(Stdio::piped()).stdout(Stdio::null()).spawn().expect("it runs");
        (pipe, wait.accept().expect("a connection"))
    });
    let locked = cluster.operator(&["revocations", "add", "Laptop"]).output().expect("it runs");
    let text = String::from_utf8_lossy(&locked.stdout);
    assert!(
        locked.status.success() && text.contains("locked out Laptop and revoked its join token"),
        "{text}"
    );
    for (mut pipe, (mut service, _)) in sessions {
        service.set_read_timeout(Some(Duration::from_secs(10))).expect("an option");
        let broken = service.read(&mut [0]).expect_err("a session that was broken off");
        assert_eq!(broken.kind(), ErrorKind::ConnectionReset, "at once");
        assert!(!pipe.wait().expect("it ends").success());
    }
    assert_eq!(of_laptop.wait(STEP_TIMEOUT).expect("it ends").code(), Some(3));
    let (code, why) = laptop.complaint(&["offers"]);
    assert!(code == Some(3) && why.contains("bad_token"), "{code:?} {why}");
    assert_eq!(home.complaint(&["offers"]).0, Some(0), "the other machine stays");
}

#[test]
fn an_invited_machine_cannot_act_as_another() {
    let cluster = Cluster::start();
    let [laptop, child] = ["laptop", "child"].map(|name| cluster.invited(name));
    assert_eq!(laptop.complaint(&["offers", "--as", "laptop"]).0, Some(0));
    let (code, why) = child.complaint(&["offers", "--as", "laptop"]);
    assert!(code == Some(3) && why.contains("invited as child"), "{code:?} {why}");
}

#[test]
fn a_replaced_machine_hands_on_its_name_and_grant() {
    let cluster = Cluster::start();
    let operate = |args: &[&str]| cluster.operator(args).output().expect("it runs");
    let grants =
        || cluster.server.operate_here("GET", "/v1/clusters/default/publishers", "").1["items"].clone();
    let old = cluster.invited("home");
    let mut of_old = old.up(&[]);
    let granted =
        cluster.server.operate_here("PUT", "/v1/clusters/default/publishers/home", r#"{"max_addresses": 3}"#);
    assert_eq!(granted.0, 200, "{granted:?}");
    let new = cluster.invited("home");
    let (code, why) = new.complaint(&["up"]);
    assert!(code == Some(3) && why.contains("meetpoint nodes replace"), "{code:?} {why}");

    assert!(operate(&["nodes", "replace", "home"]).status.success());
    assert_eq!(of_old.wait(STEP_TIMEOUT).expect("it ends").code(), Some(3));
    assert_eq!(old.complaint(&["offers"]).0, Some(3));

    let replace_again = || succeeds(&mut cluster.operator(&["nodes", "replace", "home"]));
    assert!(replace_again().contains("already replaced"));
    let _up = new.up(&[]);
    assert!(replace_again().contains("already replaced"));
    fails(&mut cluster.operator(&["nodes", "replace", "hoem"]), "not found");

    assert_eq!(grants()[0]["max_addresses"], 3);
    assert!(operate(&["publish", "deny", "home"]).status.success());
    assert_eq!(grants()[0], Value::Null);
}

#[test]
fn deleting_a_machine_locks_it_out_but_not_its_successor() {
    let cluster = Cluster::start();
    let delete = || cluster.operator(&["nodes", "delete", "home"]);
    let old = cluster.invited("home");
    let _old_up = old.up(&[]);
    fails(&mut cluster.operator(&["nodes", "replace", "home"]), "no_successor");

    let new = cluster.invited("home");
    succeeds(&mut delete());
    assert_eq!(old.complaint(&["offers"]).0, Some(3));
    let mut new_up = new.up(&[]);

    assert!(succeeds(&mut delete()).contains("removed home"));
    assert_eq!(new_up.wait(STEP_TIMEOUT).expect("it exits").code(), Some(3));
    assert_eq!(new.complaint(&["offers"]).0, Some(3));
    fails(&mut delete(), "not found");

    let only_logged_in = cluster.invited("laptop");
    succeeds(&mut cluster.operator(&["nodes", "delete", "laptop"]));
    assert_eq!(only_logged_in.complaint(&["offers"]).0, Some(3));
}

/// The machine would try to reach itself.
#[test]
fn invite_refuses_a_loopback_server_address() {
    let cluster = Cluster::start();
    let output = cluster.operator(&["invite"]).output().expect("it runs");
    let why = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(2) && why.contains("--join-url https://HOST:PORT"), "{why}");
    assert!(cluster.tokens().iter().all(|token| token["label"] != "invitation"));
}
