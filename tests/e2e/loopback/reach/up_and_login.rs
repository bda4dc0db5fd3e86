//! Everyday use of `meetpoint up` and `login`: a server that is lost, offers that change, commands without flags.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::{fails, succeeds};
use meetpoint_test_support::port::free_port;
use nix::unistd::Uid;

use super::{Cluster, NOBODY, ask, backwards, forward, run, serve};

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

/// A command of a user with this home and nothing else in the environment.
fn at_home(home: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(meetpoint());
    command.env_clear().env("HOME", home).env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.current_dir(home).args(args).stdin(Stdio::null());
    command
}

impl Cluster {
    /// Remembers the cluster for the user of this home.
    fn log_in(&self, home: &Path, name: &str) {
        let mut login = at_home(home, &["login", &self.server.url(), "--name", name]);
        let output = login.env("MEETPOINT_JOIN_TOKEN", self.server.join_token()).output().expect("it runs");
        assert!(output.status.success(), "{}", said(&output));
    }
}

#[test]
fn up_logs_server_loss_reconnection_and_a_changed_key() {
    let folder = tempfile::tempdir().expect("a directory");
    let port = free_port();
    let start = |data: &str| Server::on_loopback_at(port, &folder.path().join(data), &[]);
    let server = start("data");
    let cluster = Cluster { server, data: tempfile::tempdir().expect("a directory") };
    let up = cluster.up("home", &["--offer", "web=9001"]);
    let expect = |part: &str| up.expect_log(part, 2 * STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
    let mut server = cluster.server;
    server.process.kill().expect("SIGKILL");
    expect("connection to the server lost");
    let mut server = start("data");
    expect("reconnected to the server");
    server.process.kill().expect("SIGKILL");
    let _anew = start("another");
    expect("server key has changed");
}

#[test]
fn without_a_login_commands_say_at_once_what_is_missing() {
    if TcpStream::connect("127.0.0.1:8080").is_ok() {
        return println!("skipped: something listens at the default port of a server");
    }
    let home = tempfile::tempdir().expect("a directory");
    for args in [
        &["up", "--name", "home", "--offer", "ssh=22"][..],
        &["up", "--name", "home", "--offer", "ssh=22", "--install"],
        &["offers"],
        &["offers", "home"],
        &["pipe", "home:ssh"],
        &["send", "/etc/hostname", "home"],
        &["ping", "home"],
        &["netcheck"],
    ] {
        let begun = Instant::now();
        let output = at_home(home.path(), args).output().expect("it runs");
        let text = said(&output);
        assert!(output.status.code() == Some(4) && text.contains("`meetpoint invite`"), "{args:?}: {text}");
        assert!(begun.elapsed() < Duration::from_secs(5), "{args:?}: {:?}", begun.elapsed());
    }
}

/// Many containers have no writable home.
#[test]
fn up_works_without_a_writable_home() {
    let cluster = Cluster::start();
    let mut command = cluster.command(&["up", "--name", "home", "--offer", "ssh=22"]);
    let mut up = Process::spawn("home", command.env("XDG_CONFIG_HOME", "/proc")).expect("it starts");
    up.expect_log("specify a key file with --key", STEP_TIMEOUT)
        .and_then(|()| {
            up.expect_line("its offers", STEP_TIMEOUT, |line| (line == "home offers ssh").then_some(()))
        })
        .unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn a_token_with_a_line_break_is_read_to_its_end() {
    let cluster = Cluster::start();
    let home = tempfile::tempdir().expect("a directory");
    let token = cluster.server.join_token();
    let mut login = at_home(home.path(), &["login", &cluster.server.url()]);
    let mut login = login.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
    // The input stays open, as a terminal does.
    let mut typed = login.stdin.take().expect("a pipe");
    typed.write_all(format!("{}\n{}\n", &token[..80], &token[80..]).as_bytes()).expect("it reads");
    let mut text = String::new();
    login.stdout.take().expect("a pipe").read_to_string(&mut text).expect("text");
    assert!(login.wait().expect("it ends").success() && text.contains("logged in to cluster"), "{text}");
    // The other commands use what was remembered.
    let found = at_home(home.path(), &["netcheck", "--json"]).output().expect("it runs");
    assert!(found.status.success() && said(&found).contains(&cluster.server.url()), "{}", said(&found));
}

/// `sudo` leaves HOME as it was on many systems, and services have none.
#[test]
fn files_belong_to_the_homes_owner_and_an_unset_home_is_looked_up() {
    if !Uid::effective().is_root() {
        return println!("skipped: only root can act for other users");
    }
    let cluster = Cluster::start();
    let home = tempfile::tempdir().expect("a directory");
    chown(home.path(), Some(NOBODY), Some(NOBODY)).expect("a new owner");
    cluster.log_in(home.path(), "laptop");
    for file in [".config", ".config/meetpoint", ".config/meetpoint/login.json"] {
        assert_eq!(home.path().join(file).metadata().expect("a file").uid(), NOBODY, "{file}");
    }
    // In a mount namespace of its own, the system says that this is root's home.
    let passwd = home.path().join("passwd");
    std::fs::write(&passwd, format!("root:x:0:0::{}:/bin/sh\n", home.path().display())).expect("a file");
    let mut command = Command::new("unshare");
    let script = "mount --bind \"$0\" /etc/passwd && exec \"$@\"";
    command.args(["--mount", "sh", "-c", script]).arg(&passwd).arg(meetpoint()).args(["offers", "--json"]);
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
    let output = command.output().expect("it runs");
    assert_eq!((output.status.code(), said(&output).trim()), (Some(0), "[]"));
}

#[test]
fn offers_change_while_up_runs_and_connections_go_on() {
    let cluster = Cluster::start();
    let port = serve(backwards);
    let slow = serve(|mut stream| {
        let mut text = [0; 4];
        while stream.read_exact(&mut text).is_ok() && stream.write_all(&text).is_ok() {}
    });
    let _home = cluster.up("home", &["--offer", &format!("echo={slow}"), "--allow", "echo=laptop"]);
    let _nas = cluster.up("nas", &["--offer", &format!("back={port}")]);
    let _laptop = cluster.up("laptop", &[]);
    let (_forward, addr) = forward(cluster.command_at("laptop", &["forward", "home:echo", "0"]), "home:echo");
    let mut open = TcpStream::connect(addr).expect("it listens");
    let mut talk = || {
        open.write_all(b"ping").expect("it reads");
        open.read_exact(&mut [0; 4]).expect("it goes on");
    };
    talk();

    let change = |args: &[&str]| run(cluster.command_at("home", &[&["offer"], args].concat()), b"");
    let changed = change(&[&format!("back={port}"), "--remove", "echo"]);
    assert_eq!(said(&changed), "home offers back (until `meetpoint up` exits)\n");
    talk();
    let (_forward, addr) = forward(cluster.command_at("laptop", &["forward", "home:back", "0"]), "home:back");
    assert_eq!(ask(addr, "early"), "ylrae");
    let gone = run(cluster.command_at("laptop", &["pipe", "home:echo"]), b"x");
    assert!(
        said(&gone).contains("home does not offer echo to laptop (available offers: back)"),
        "{}",
        said(&gone)
    );
    for (args, why) in
        [(&["--remove", "echo"][..], "home has no offer named echo"), (&["x=y"], "expected PORT")]
    {
        let refused = change(args);
        assert!(refused.status.code() == Some(2) && said(&refused).contains(why), "{}", said(&refused));
    }
    let nowhere = run(cluster.command(&["offer", "web=80"]), b"");
    assert!(said(&nowhere).contains("`meetpoint up` is not running"), "{}", said(&nowhere));

    // Lists the offers of all machines, this one included, both through its own node and through another one.
    for machine in ["laptop", "stranger"] {
        let listed = run(cluster.command_at(machine, &["offers"]), b"");
        let listed: Vec<Vec<String>> =
            said(&listed).lines().map(|line| line.split_whitespace().map(str::to_owned).collect()).collect();
        assert_eq!(listed, [["MACHINE", "OFFERS"], ["home", "back"], ["laptop", "-"], ["nas", "back"]]);
    }
}

/// Runs what the configuration says, as OpenSSH does.
#[test]
fn the_generated_ssh_configuration_connects() {
    let cluster = Cluster::start();
    let home = tempfile::tempdir().expect("a directory");
    cluster.log_in(home.path(), "laptop");
    let _home = cluster.up("home", &["--offer", &format!("ssh={}", serve(backwards))]);
    let _nas = cluster.up("nas", &["--offer", "web=9001"]);
    let (file, own) = (home.path().join("config"), "User ada\n\nHost old\n  Port 2222");
    std::fs::write(&file, own).expect("a file");
    let write = |args: &[&str]| {
        let output = at_home(home.path(), &[&["ssh-config", "--file", "config"], args].concat()).output();
        let output = output.expect("it runs");
        assert!(output.status.success(), "{}", said(&output));
        std::fs::read_to_string(&file).expect("a file")
    };
    for _ in 0..2 {
        let text = write(&[]);
        assert!(
            text.ends_with(own) && text.matches("Host home\n").count() == 1 && !text.contains("nas"),
            "{text}"
        );
    }
    let text = write(&["nas"]);
    assert!(text.contains("Host nas\n"), "{text}");
    let way = text.lines().find_map(|line| line.trim().strip_prefix("ProxyCommand ")).expect("a command");
    let mut ssh = Command::new("sh");
    ssh.args(["-c", &format!("exec {way}")]).env("HOME", home.path()).env_remove("XDG_CONFIG_HOME");
    assert_eq!(said(&run(ssh, b"SSH-2.0")), "0.2-HSS");
    assert!(!write(&["--remove", "nas"]).contains("nas"));
    assert_eq!(write(&["--remove"]), own);
}

#[test]
fn ssh_config_leaves_the_users_hosts_alone_and_checks_names() {
    let cluster = Cluster::start();
    let home = tempfile::tempdir().expect("a directory");
    cluster.log_in(home.path(), "laptop");
    let names = ["home", "nas", "pi", "git.example.com"];
    let _machines = names.map(|name| cluster.up(name, &["--offer", "ssh=22"]));
    let file = home.path().join("config");
    std::fs::write(&file, "Host nas\n  HostName 192.0.2.7\nHost pi\n  User ada\n").expect("a file");
    let command = |args: &[&str]| at_home(home.path(), &[&["ssh-config", "--file", "config"], args].concat());
    let text = || std::fs::read_to_string(&file).expect("a file");
    let entries = || names.map(|name| text().contains(&format!("pipe {name}:ssh")));
    let told = succeeds(&mut command(&[]));
    assert_eq!(entries(), [true, false, false, false]);
    let left_out = ["cannot add an entry for ", "skipped "].map(|text| told.matches(text).count());
    assert_eq!(left_out, [1, 2], "{told}");
    for name in ["nas", "*", "Ada's PC", "a\nb", ""] {
        fails(&mut command(&[name]), "cannot add an entry for ");
    }
    succeeds(&mut command(&["pi", "git.example.com"]));
    std::fs::write(&file, text() + "Host home\n  ProxyJump nas\n").expect("a file");
    succeeds(&mut command(&[]));
    assert_eq!(entries(), [false, false, true, true]);
}

/// A service can't ask a user, so it accepts files from machines that it knows by name.
#[test]
fn a_machine_that_has_logged_in_sends_under_its_name() {
    let cluster = Cluster::start();
    let home = tempfile::tempdir().expect("a directory");
    let inbox = home.path().join("inbox");
    let _home = cluster.up("home", &["--inbox", &inbox.display().to_string(), "--accept-from", "laptop"]);
    cluster.log_in(home.path(), "laptop");
    // Also several at once, one after the other.
    let sending = ["film", "letter", "song"].map(|file| {
        std::fs::write(home.path().join(file), file).expect("a file");
        let mut send = at_home(home.path(), &["send", file, "home"]);
        (file, send.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs"))
    });
    for (file, send) in sending {
        let sent = send.wait_with_output().expect("it ends");
        assert!(sent.status.success(), "{}", said(&sent));
        assert_eq!(std::fs::read_to_string(inbox.join(file)).expect("it is there"), file);
    }
}

/// A second node would displace the first, which would then displace the second.
#[test]
fn a_second_up_on_a_machine_is_refused() {
    let cluster = Cluster::start();
    let _home = cluster.up("home", &[]);
    let second = run(cluster.command_at("home", &["up", "--name", "home", "--offer", "web=80"]), b"");
    assert!(
        second.status.code() == Some(3) && said(&second).contains("`meetpoint offer`"),
        "{}",
        said(&second)
    );
}
