//! Two invited machines behind NATs, with real programs between them: a browser through `meetpoint proxy`, and `iperf3` through
//! `meetpoint forward`.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::Command;

use meetpoint_lab::{Host, NatKind, Process};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::browser;
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};
use serde_json::Value;
use tempfile::TempDir;

/// A page that uploads a text larger than any buffer on the way, and shows the response.
const PAGE: &str = "<body><script>
    const request = new XMLHttpRequest();
    request.open('POST', '/length', false);
    request.send('x'.repeat(3000000));
    document.body.textContent = 'it has read ' + request.responseText;
</script>";

/// A machine that remembers how to join.
struct Machine {
    host: Host,
    home: TempDir,
}

impl Machine {
    /// Types the line that `meetpoint invite` prints on the server's machine.
    fn invited(host: Host, operator: &Host, server: &Server, url: &str) -> Self {
        let machine = Self { host, home: tempfile::tempdir().expect("a directory") };
        let mut invite = operator.command(meetpoint());
        invite.arg("invite").env("MEETPOINT_ADMIN_TOKEN_FILE", server.data.join("admin-token"));
        let mut invite = Process::spawn("invite", &mut invite).expect("it starts");
        let line = invite.expect_line("its line", STEP_TIMEOUT, |line| {
            Some(line.strip_prefix("meetpoint ")?.split(' ').map(str::to_owned).collect::<Vec<_>>())
        });
        let line = line.unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(line[..2], ["login", url]);
        let login = machine.command(meetpoint()).args(&line).output().expect("it runs");
        assert!(login.status.success(), "{}\n{}", String::from_utf8_lossy(&login.stderr), invite.output());
        assert!(invite.wait(STEP_TIMEOUT).expect("it ends").success());
        machine
    }

    fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = self.host.command(program);
        command.env("XDG_CONFIG_HOME", self.home.path());
        command
    }

    /// Starts a command, and waits until its output has this text.
    fn start(&self, args: &[&str], says: &str) -> Process {
        let mut running = Process::spawn(args[0], self.command(meetpoint()).args(args)).expect("it starts");
        running
            .expect_line(says, STEP_TIMEOUT, |line| line.contains(says).then_some(()))
            .unwrap_or_else(|error| panic!("{error}"));
        running
    }
}

/// Answers with the page, or with the length of the page's upload.
fn answer(stream: TcpStream) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream);
    let (mut head, mut len) = (String::new(), 0);
    while !head.ends_with("\r\n\r\n") && reader.read_line(&mut head)? > 0 {}
    for line in head.lines() {
        if let Some((name, value)) = line.split_once(": ")
            && name.eq_ignore_ascii_case("content-length")
        {
            len = value.parse().unwrap_or(0);
        }
    }
    let text = match head.starts_with("POST /length ") {
        true => std::io::copy(&mut reader.by_ref().take(len), &mut std::io::sink())?.to_string(),
        false => PAGE.to_owned(),
    };
    let head = format!("HTTP/1.1 200 OK\r\ncontent-type: text/html\r\ncontent-length: {}", text.len());
    write!(reader.get_mut(), "{head}\r\nconnection: close\r\n\r\n{text}")
}

#[test]
fn invited_machines_browse_and_measure() {
    let name = "invited_machines_browse_and_measure";
    if !is_installed(browser::PROGRAM) || !is_installed("iperf3") {
        return skip(name, "needs chromium and iperf3: on Debian, apt-get install both");
    }
    let Some(mut lab) = lab_or_skip(name) else { return };
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, &data.path().join("data"), &[]);
    let [home, laptop] = [NatKind::PortRestricted, NatKind::Remap].map(|kind| {
        let host = lab.node(kind).expect("a home");
        Machine::invited(host, lab.server(), &server, &server.url())
    });

    let pages = home.host.run_in(|| TcpListener::bind("127.0.0.1:0")).expect("the machine").expect("a port");
    let port = pages.local_addr().expect("an address").port();
    std::thread::spawn(move || {
        for stream in pages.incoming().flatten() {
            // A browser opens connections that it never uses.
            std::thread::spawn(move || answer(stream));
        }
    });
    let mut iperf = home.host.command("iperf3");
    let iperf = Process::spawn("iperf3", iperf.args(["--server", "--bind", "127.0.0.1", "--forceflush"]));
    let mut iperf = iperf.expect("it starts");
    let offers = format!("web={port},iperf=5201");
    let _up = home.start(&["up", "--name", "home", "--offer", &offers], "home offers");

    let proxy = laptop.start(&["proxy"], "127.0.0.1:1080");
    for by in ["socks5", "http"] {
        let profile = tempfile::tempdir().expect("a directory");
        let mut chromium = browser::headless(laptop.command(browser::PROGRAM), profile.path());
        chromium.arg(format!("--proxy-server={by}://127.0.0.1:1080")).arg("--dump-dom");
        let output = chromium.arg(format!("http://home.meet.internal:{port}/")).output().expect("it runs");
        let page = String::from_utf8_lossy(&output.stdout);
        assert!(
            page.contains("it has read 3000000"),
            "{by}: {page}{}{}",
            proxy.output(),
            String::from_utf8_lossy(&output.stderr)
        );
    }

    let _forward = laptop.start(&["forward", "home:iperf", "5201"], "127.0.0.1:5201 leads to");
    for direction in [&[][..], &["--reverse"]] {
        // The iperf3 server serves one client at a time, and prints a line whenever it is ready. Its bidirectional mode depends on the
        // order in which connections arrive, which independent streams do not keep.
        iperf
            .expect_line("that it is ready", STEP_TIMEOUT, |line| line.contains("listening").then_some(()))
            .unwrap_or_else(|error| panic!("{error}"));
        let mut client = laptop.host.command("iperf3");
        // The amount is well above what the socket buffers hold when the client stops measuring.
        client.args(["--client", "127.0.0.1", "--bytes", "12M", "--json"]).args(direction);
        let output = client.output().expect("it runs");
        let found: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        let received = found["end"]["sum_received"]["bytes"].as_u64();
        assert!(received > Some(1_000_000), "{direction:?}: {found}");
    }
}

/// The router forwards the server's ports, but does no hairpinning.
#[test]
fn a_server_at_home_invites_a_machine_elsewhere() {
    let Some(mut lab) = lab_or_skip("a_server_at_home_invites_a_machine_elsewhere") else { return };
    let mut router = lab.gateway(NatKind::PortRestricted).expect("a router");
    let home = lab.host_behind(&mut router).expect("a host");
    let (public, private) = (router.addr().to_string(), home.addr().to_string());
    let rules = format!(
        "table ip forwarded {{ chain ports {{ type nat hook prerouting priority -110;\n\
         iifname wan ip daddr {public} tcp dport 8080 dnat to {private}\n\
         iifname wan ip daddr {public} udp dport {{ 3478, 3479, 49152-65535 }} dnat to {private}\n}}\n}}\n"
    );
    assert!(lab.router(&router).command("nft").arg(rules).status().expect("nft runs").success());
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::start(home.command(meetpoint()), &data.path().join("data"), &["--public", &public]);
    let elsewhere = lab.node(NatKind::PortRestricted).expect("a host");
    Machine::invited(elsewhere, &home, &server, &format!("https://{public}:8080"));
}
