//! A machine behind a NAT, reached from behind another one, by the programs that people use: `ssh` and `curl`.

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Output, Stdio};
use std::time::{Duration, Instant};

use meetpoint_agent::BackoffConfig;
use meetpoint_lab::{Host, NatKind, Process};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::shell;
use meetpoint_test_support::lab::lab_or_skip;
use meetpoint_test_support::ssh;

/// Configures a command for the cluster. Each machine has its own configuration folder.
fn member(mut command: Command, config: &Path, server: &Server) -> Command {
    command.env("MEETPOINT_RENDEZVOUS", server.url()).env("MEETPOINT_JOIN_TOKEN", server.join_token());
    command.env("XDG_CONFIG_HOME", config);
    command
}

fn success(output: &Output) -> String {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn ssh_and_curl_reach_a_machine_behind_a_nat() {
    let Some(mut lab) = lab_or_skip("ssh_and_curl_reach_a_machine_behind_a_nat") else { return };
    let [home, laptop] =
        [NatKind::PortRestricted, NatKind::Remap].map(|kind| lab.node(kind).expect("a home"));
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, &data.path().join("data"), &[]);
    let by_cluster = |machine: &Host, program: &Path| {
        member(machine.command(program), &data.path().join(machine.namespace()), &server)
    };
    let _sshd = ssh::start(home.command(ssh::PROGRAM), data.path());
    let mut up = by_cluster(&home, meetpoint());
    // Any HTTP server will do as the offered service; the rendezvous server's own page is behind no NAT.
    let page = format!("web={}", server.http);
    up.args(["up", "--name", "home", "--offer", &format!("ssh={}", ssh::PORT), "--offer", &page]);
    let mut up = Process::spawn("up", &mut up).expect("it starts");
    up.expect_line("its offers", STEP_TIMEOUT, |line| line.contains("offers").then_some(()))
        .unwrap_or_else(|error| panic!("{error}"));

    let mut command = by_cluster(&laptop, Path::new("ssh"));
    let pipe = format!("ProxyCommand={} pipe %h:ssh", meetpoint().display());
    command.args(ssh::client(data.path())).args(["-o", &pipe, "root@home", "ip -4 -o addr; exit 7"]);
    let output = command.output().expect("ssh runs");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains(&home.addr().to_string()), "{text}{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(7), "the command's own");

    let mut forward = by_cluster(&laptop, meetpoint());
    let mut forward =
        Process::spawn("forward", forward.args(["forward", "home:web", "9000"])).expect("it starts");
    forward
        .expect_line("its address", STEP_TIMEOUT, |line| line.contains("127.0.0.1:9000").then_some(()))
        .unwrap_or_else(|error| panic!("{error}"));
    let page =
        laptop.command("curl").args(["-sS", "http://127.0.0.1:9000/healthz"]).output().expect("curl runs");
    assert!(!success(&page).is_empty());

    let mut proxy = by_cluster(&laptop, meetpoint());
    let mut proxy = Process::spawn("proxy", proxy.arg("proxy")).expect("it starts");
    proxy
        .expect_line("its address", STEP_TIMEOUT, |line| line.contains("127.0.0.1:1080").then_some(()))
        .unwrap_or_else(|error| panic!("{error}"));
    let url = format!("http://home.meet:{}/healthz", server.http.port());
    for (by, url, is_there) in [
        ("socks5h://127.0.0.1:1080", &url, true),
        ("http://127.0.0.1:1080", &url, true),
        ("socks5h://127.0.0.1:1080", &"http://home.meet:1/".to_owned(), false),
        ("http://127.0.0.1:1080", &"http://example.com/".to_owned(), false),
    ] {
        let mut curl = laptop.command("curl");
        let output = curl.args(["-sS", "--proxytunnel", "-x", by, url]).output().expect("curl runs");
        assert_eq!(
            output.status.success(),
            is_there,
            "{by} {url}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
}

/// An SSH session from a laptop to the machine `home`, which repeats what is typed.
struct Session {
    ssh: Child,
    keys: ChildStdin,
    screen: Lines<BufReader<ChildStdout>>,
}

impl Session {
    fn start(mut ssh: Command, data: &Path) -> Self {
        let pipe = format!("ProxyCommand={} pipe --as laptop %h:ssh", meetpoint().display());
        ssh.args(ssh::client(data)).args(["-o", &pipe, "root@home", "cat"]);
        let mut ssh = ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("ssh runs");
        let keys = ssh.stdin.take().expect("a pipe");
        let screen = BufReader::new(ssh.stdout.take().expect("a pipe")).lines();
        Self { ssh, keys, screen }
    }

    fn echo(&mut self, text: &str) {
        writeln!(self.keys, "{text}").expect("it reads");
        assert_eq!(self.screen.next().expect("the session goes on").expect("a line"), text);
    }

    fn end(mut self) {
        drop(self.keys);
        assert!(self.ssh.wait().expect("it ends").success());
    }
}

/// `meetpoint up` on the machine `home`, with its SSH server.
fn offer_ssh(home: &Host, data: &Path, server: &Server) -> Process {
    let mut up = member(home.command(meetpoint()), &data.join(home.namespace()), server);
    up.args(["up", "--name", "home", "--offer", &format!("ssh={}", ssh::PORT)]);
    let mut up = Process::spawn("up", &mut up).expect("it starts");
    up.expect_line("its offers", STEP_TIMEOUT, |line| line.contains("offers").then_some(()))
        .unwrap_or_else(|error| panic!("{error}"));
    up
}

/// Replaces a machine's rules for the packets that it sends.
fn filter_output(host: &Host, rules: &str) {
    shell(
        host,
        &format!(
            "nft 'flush ruleset; table ip t {{ chain out {{ type filter hook output priority 0; {rules}; }}; }}'"
        ),
    );
}

/// Two machines have long packets in their LAN, until a firewall separates them.
#[test]
fn long_packets_pass_the_relay_in_pieces() {
    /// The relay's Data indications and ChannelData, by their first bits.
    const NO_RELAY: &str = "udp sport 3478 @th,64,16 0x17 drop; udp sport 3478 @th,64,2 1 drop";
    /// A piece's mark follows the header of UDP, and that of ChannelData if the path uses the receiver's allocation.
    const COUNT_PIECES: &str = "@th,64,32 0xc06d7070 counter; @th,96,32 0xc06d7070 counter";
    let Some(mut lab) = lab_or_skip("long_packets_pass_the_relay_in_pieces") else { return };
    let mut gateway = lab.gateway(NatKind::SymmetricRandom).expect("a gateway");
    let [home, laptop] = [(); 2].map(|()| lab.host_behind(&mut gateway).expect("a host"));
    shell(
        &lab.router(&gateway),
        "for port in /sys/class/net/port*; do ip link set ${port##*/} mtu 9000; done",
    );
    for host in [&home, &laptop] {
        shell(host, "ip link set wan mtu 9000");
    }
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::public(&lab, &data.path().join("data"), &[]);
    // The lab's relay is as near as the LAN, so the connection could begin on it.
    filter_output(lab.server(), NO_RELAY);
    let _sshd = ssh::start(home.command(ssh::PROGRAM), data.path());
    let _up = offer_ssh(&home, data.path(), &server);
    let mut session =
        Session::start(member(laptop.command("ssh"), &data.path().join("laptop"), &server), data.path());
    let long = "0123456789".repeat(3_000);
    session.echo(&long);
    filter_output(lab.server(), COUNT_PIECES);
    filter_output(&home, &format!("ip daddr {} drop", laptop.addr()));
    session.echo("through the relay");
    session.echo(&long);
    let counted = shell(lab.server(), "nft list ruleset");
    assert!(counted.matches("packets 0 ").count() < 2, "{counted}");
    session.end();
}

#[test]
fn an_ssh_session_outlives_the_server_and_a_change_of_address() {
    let Some(mut lab) = lab_or_skip("an_ssh_session_outlives_the_server_and_a_change_of_address") else {
        return;
    };
    let [mut wifi, mut mobile] =
        [NatKind::PortRestricted, NatKind::SymmetricRandom].map(|kind| lab.gateway(kind).expect("a gateway"));
    let laptop = lab.host_behind(&mut wifi).expect("a host");
    let uplink = lab.second_uplink(&laptop, &mut mobile).expect("an uplink");
    let home = lab.node(NatKind::PortRestricted).expect("a home");
    let data = tempfile::tempdir().expect("a directory");
    let mut server = Server::on_the_internet(&lab, &data.path().join("data"), &[]);
    let _sshd = ssh::start(home.command(ssh::PROGRAM), data.path());
    let _up = offer_ssh(&home, data.path(), &server);
    let ssh = member(laptop.command("ssh"), &data.path().join(laptop.namespace()), &server);
    let mut session = Session::start(ssh, data.path());
    session.echo("before");
    server.process.kill().expect("SIGKILL");
    session.echo("without a server");
    drop(server);
    let _server = Server::on_the_internet(&lab, &data.path().join("data"), &[]);
    session.echo("with a new server");
    lab.switch_uplink(&laptop, wifi.uplink(), uplink).expect("another uplink");
    session.echo("at another address");
    session.end();
}

/// A plain TCP connection survives this too: the laptop's router reboots, or its train is in a tunnel.
#[test]
fn an_ssh_session_outlives_a_minute_without_a_network() {
    let Some(mut lab) = lab_or_skip("an_ssh_session_outlives_a_minute_without_a_network") else { return };
    let mut wifi = lab.gateway(NatKind::PortRestricted).expect("a gateway");
    let laptop = lab.host_behind(&mut wifi).expect("a host");
    let home = lab.node(NatKind::PortRestricted).expect("a home");
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, &data.path().join("data"), &[]);
    let _sshd = ssh::start(home.command(ssh::PROGRAM), data.path());
    let _up = offer_ssh(&home, data.path(), &server);
    let ssh = member(laptop.command("ssh"), &data.path().join(laptop.namespace()), &server);
    let mut session = Session::start(ssh, data.path());
    session.echo("before");
    let set_lan = |state: &str| {
        let mut ip = lab.router(&wifi).command("ip");
        assert!(ip.args(["link", "set", "lan", state]).status().expect("ip runs").success());
    };
    set_lan("down");
    std::thread::sleep(Duration::from_secs(60));
    set_lan("up");
    let back = Instant::now();
    session.echo("after");
    println!("the session goes on after {:?}", back.elapsed());
    // The laptop's own link has stayed up, so only its next attempt to reach the server finds the network back.
    let limit = BackoffConfig::default().max + Duration::from_secs(10);
    assert!(back.elapsed() < limit, "{:?}", back.elapsed());
    session.end();
}
