//! A laptop in a hotel uses the internet by way of its home. Every destination is an address inside the lab, which has no uplink.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv6Addr, TcpListener, TcpStream};
use std::process::Command;

use meetpoint_lab::{Host, Lab, NatKind, Process};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::{fails, started, succeeds};
use meetpoint_test_support::lab::{EtcFiles, lab_or_skip};
use meetpoint_test_support::poll::wait_until;

const PROXY: &str = "127.0.0.1:1080";
/// The names that only the home knows. `2a0f:1::1` is the server, beyond the home's link; packets to `2a0f:1::2` get lost.
const HOSTS: &str = "20.0.0.1 site.test\n2a0f:1::1 six.test\n2a0f:1::2 half.test\n20.0.0.1 half.test\n10.0.1.3 nas.test\n127.0.0.1 back.test\n";
/// Nothing listens there, so other names fail at once.
const RESOLVER: (&str, &str) = ("resolv.conf", "nameserver 127.0.0.1\n");
/// The home's addresses, as the server sees them.
const HOME_V4: &str = "from 20.0.0.11";
const HOME_V6: &str = "from 2a0f::d";

/// Serves a page at port 80 that names the visitor's address, for as long as the test runs.
fn serve_page(host: &Host) {
    let bound = host.run_in(|| TcpListener::bind((Ipv6Addr::UNSPECIFIED, 80)));
    let listener = bound.expect("the machine").expect("port 80");
    std::thread::spawn(move || {
        while let Ok((mut stream, from)) = listener.accept() {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let _ = write!(stream, "HTTP/1.0 200 OK\r\n\r\nfrom {}", from.ip().to_canonical());
        }
    });
}

struct World {
    server: Server,
    home: Host,
    laptop: Host,
    data: tempfile::TempDir,
    _names: [EtcFiles; 2],
}

impl World {
    fn new(lab: &mut Lab) -> Self {
        let mut router = lab.gateway(NatKind::PortRestricted).expect("a gateway");
        let [home, nas] = [(); 2].map(|()| lab.host_behind(&mut router).expect("a host"));
        let laptop = lab.node(NatKind::Remap).expect("a hotel");
        lab.enable_ipv6().expect("IPv6");
        lab.add_ipv6(&home).expect("IPv6");
        succeeds(lab.server().command("ip").args(["addr", "add", "2a0f:1::1/128", "dev", "lo", "nodad"]));
        succeeds(home.command("ip").args(["route", "add", "2a0f:1::/64", "via", "2a0f::1"]));
        // A new IPv6 address is not usable at once. This ends with the first answer.
        succeeds(home.command("ping").args(["-6", "-n", "-c", "1", "-i", "0.2", "-w", "60", "2a0f:1::1"]));
        [lab.server(), &home, &nas, &lab.router(&router)].into_iter().for_each(serve_page);
        let data = tempfile::tempdir().expect("a directory");
        let server = Server::on_the_internet(lab, &data.path().join("data"), &[]);
        let names = [EtcFiles::of(&home, &[("hosts", HOSTS), RESOLVER]), EtcFiles::of(&laptop, &[RESOLVER])];
        Self { server, home, laptop, data, _names: names }
    }

    fn command(&self, host: &Host, line: &str) -> Command {
        let mut command = host.command(meetpoint());
        command.env("XDG_CONFIG_HOME", self.data.path().join(host.namespace()));
        command.env("MEETPOINT_RENDEZVOUS", self.server.url());
        command.env("MEETPOINT_JOIN_TOKEN", self.server.join_token()).args(line.split(' '));
        command
    }

    fn at_home(&self, line: &str) -> Command {
        self.command(&self.home, line)
    }

    fn start_at_laptop(&self, line: &str, words: &str) -> Process {
        started(&mut self.command(&self.laptop, line), words)
    }

    /// A host's page, which is the same by SOCKS5, CONNECT and plain HTTP.
    #[track_caller]
    fn assert_page(&self, host: &str, expect: &str) {
        for (scheme, tunnel) in [("socks5h", "-p"), ("http", "-p"), ("http", "--no-proxytunnel")] {
            let mut curl = self.laptop.command("curl");
            curl.args([
                "-sS",
                "--noproxy",
                "",
                tunnel,
                "-x",
                &format!("{scheme}://{PROXY}"),
                &format!("http://{host}/"),
            ]);
            assert_eq!(succeeds(&mut curl), expect, "{host} by {scheme} {tunnel}");
        }
    }

    /// Sends bytes to the proxy, and returns all that it answers.
    fn exchange(&self, request: &[u8]) -> Vec<u8> {
        let mut stream =
            self.laptop.run_in(|| TcpStream::connect(PROXY)).expect("the laptop").expect("it listens");
        stream.set_read_timeout(Some(STEP_TIMEOUT)).expect("a timeout");
        stream.write_all(request).expect("it reads");
        let mut answer = Vec::new();
        let read = stream.read_to_end(&mut answer);
        assert!(read.is_ok(), "no refusal of {}: {}", request.escape_ascii(), answer.escape_ascii());
        answer
    }

    /// A destination is refused with this reply of SOCKS5, and by CONNECT and plain HTTP with this status and these words.
    #[track_caller]
    fn assert_refused(&self, host: &str, port: u8, (reply, status): (u8, u16), words: &str) {
        let request = [&[5, 1, 0, 5, 1, 0, 3, host.len() as u8], host.as_bytes(), &[0, port]].concat();
        assert_eq!(self.exchange(&request)[3], reply, "{host}");
        for line in [format!("CONNECT {host}:{port}"), format!("GET http://{host}:{port}/")] {
            let answer = self.exchange(format!("{line} HTTP/1.1\r\nConnection: close\r\n\r\n").as_bytes());
            let answer = String::from_utf8_lossy(&answer);
            assert!(
                answer.starts_with(&format!("HTTP/1.1 {status} ")) && answer.contains(words),
                "{line}: {answer}"
            );
        }
    }
}

const NOT_ALLOWED: (u8, u16) = (2, 403);

#[test]
fn a_laptop_has_its_homes_address_and_never_the_hotels() {
    let Some(mut lab) = lab_or_skip("a_laptop_has_its_homes_address_and_never_the_hotels") else { return };
    let world = World::new(&mut lab);
    let mut up = started(&mut world.at_home("up --name home --offer internet=20.0.0.1:80"), "home offers");
    let proxy = world.start_at_laptop("proxy --as laptop --via Home", "internet traffic goes through");
    // A port that is called `internet` is no consent.
    proxy.expect_log("does not offer internet access to laptop", STEP_TIMEOUT).expect("a warning");
    world.assert_page("home.meet", HOME_V4);
    world.assert_refused("20.0.0.1", 80, NOT_ALLOWED, "meetpoint offer internet");
    succeeds(&mut world.at_home("offer internet web=80 --allow internet=other"));
    world.assert_refused("20.0.0.1", 80, NOT_ALLOWED, "does not offer internet access to laptop");

    succeeds(&mut world.at_home("offer internet --allow internet=laptop"));
    for (host, expect) in [
        ("site.test", HOME_V4),
        ("20.0.0.1", HOME_V4),
        ("half.test", HOME_V4),
        ("six.test", HOME_V6),
        ("[2a0f:1::1]", HOME_V6),
        ("home.meet", "from 127.0.0.1"),
    ] {
        world.assert_page(host, expect);
    }
    for (url, expect) in [("http://20.0.0.1/", HOME_V4), ("http://[2a0f:1::1]/", HOME_V6)] {
        // SOCKS5 has address types of its own for these.
        let mut curl = world.laptop.command("curl");
        assert_eq!(succeeds(curl.args(["-sS", "--noproxy", "", "--socks5", PROXY, url])), expect);
    }
    world.assert_refused("site.test", 81, (5, 502), "home failed to connect to site.test:81");
    world.assert_refused("nowhere.test", 80, (4, 502), "home failed to resolve");
    world.assert_refused("[2a0f:2::1]", 80, (3, 502), "home failed to connect");
    world.assert_refused("site.test", 0, (1, 400), "a port from 1");

    up.terminate().expect("it ends");
    let is_absent = || {
        String::from_utf8_lossy(&world.exchange(b"CONNECT 20.0.0.1:80 HTTP/1.1\r\n\r\n")).contains(" 502 ")
    };
    wait_until(is_absent, || "the home's absence is not reported".to_owned());
    world.assert_refused("20.0.0.1", 80, (3, 502), "cannot reach the internet via Home");
    let _up = started(&mut world.at_home("up --name home --offer internet"), "home offers internet");
    world.assert_page("site.test", HOME_V4);
}

#[test]
fn an_exit_leads_to_its_private_networks_only_if_it_says_so() {
    let Some(mut lab) = lab_or_skip("an_exit_leads_to_its_private_networks_only_if_it_says_so") else {
        return;
    };
    let mut world = World::new(&mut lab);
    fails(&mut world.at_home("up --name home --offer lan"), "offer both");
    let up =
        started(&mut world.at_home("up --name home --offer internet,lan --allow lan=other"), "home offers");
    let _shared = world.start_at_laptop("up --name laptop", "laptop offers");
    let _proxy = world.start_at_laptop("proxy --via home", "internet traffic goes through");
    // A device in four notations, the home machine twice, a neighbour on its IPv6 link, and its router's public address.
    for host in [
        "nas.test",
        "10.0.1.3",
        "[::ffff:10.0.1.3]",
        "[64:ff9b::a00:103]",
        "10.0.1.2",
        "[2a0f::d]",
        "[2a0f::1]",
        "20.0.0.11",
    ] {
        world.assert_refused(host, 80, NOT_ALLOWED, "does not offer `lan` to laptop");
    }

    succeeds(&mut world.at_home("offer lan --allow lan=laptop"));
    world.assert_page("nas.test", "from 10.0.1.2");
    world.assert_page("[2a0f::1]", HOME_V6);
    for host in ["back.test", "127.0.0.1", "0.0.0.0", "[::1]", "[::ffff:127.0.0.1]", "[fe80::1]"] {
        world.assert_refused(host, 80, NOT_ALLOWED, "does not forward to");
    }

    world.server.process.kill().expect("SIGKILL");
    up.expect_log("connection to the server lost", STEP_TIMEOUT).expect("the loss is noticed");
    succeeds(&mut world.at_home("offer --remove lan"));
    world.assert_refused("20.0.0.11", 80, NOT_ALLOWED, "`lan`");
    world.assert_refused("nas.test", 80, NOT_ALLOWED, "`lan`");
    world.assert_page("site.test", HOME_V4);
}
