//! A lab with a server that relays for anybody who has a credential.

use std::net::{Ipv6Addr, TcpStream};

use meetpoint_lab::{Host, Lab, NatKind, Process, SERVER_ADDRS};
use meetpoint_proto::token::JoinToken;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint, request, second_stun_address};
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::lab::lab_or_skip;
use tempfile::TempDir;

/// The IPv6 network of the lab's public hosts. Like the lab's IPv4 addresses, it must look public to all software.
const IPV6_NETWORK: [u16; 4] = [0x2a00, 0x20, 0, 0];

/// The server's address in IPv6.
pub(crate) const SERVER_IPV6: Ipv6Addr = public_ipv6(1);

const fn public_ipv6(host: u16) -> Ipv6Addr {
    let [a, b, c, d] = IPV6_NETWORK;
    Ipv6Addr::new(a, b, c, d, 0, 0, 0, host)
}

/// A relay credential.
#[derive(Debug, Clone)]
pub(crate) struct Credential {
    pub(crate) username: String,
    pub(crate) password: String,
}

/// Who relays busy channels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RelayPath {
    Process,
    Kernel,
}

/// The lab and the running server. Dropping it ends everything.
pub(crate) struct Rig {
    pub(crate) server: Server,
    pub(crate) lab: Lab,
    _data: TempDir,
}

impl Rig {
    /// Starts the server on one address of each family, with relayed addresses in both; `None` if
    /// the test `name` must be skipped. `more` are further arguments. The server is started by the command `wrapper`, if there is one.
    pub(crate) fn start(name: &str, path: RelayPath, wrapper: &[&str], more: &[&str]) -> Option<Self> {
        Some(Self::start_in(lab_or_skip(name)?, path, wrapper, more))
    }

    /// Like [`Self::start`], with a second IPv4 address for RFC 5780.
    pub(crate) fn with_two_addresses(name: &str, path: RelayPath, more: &[&str]) -> Option<Self> {
        let lab = lab_or_skip(name)?;
        let stun = format!("{},[{SERVER_IPV6}]:3478", second_stun_address(&lab));
        Some(Self::start_in(lab, path, &[], &[&[stun.as_str()], more].concat()))
    }

    fn start_in(lab: Lab, path: RelayPath, wrapper: &[&str], more: &[&str]) -> Self {
        let mut more = more.to_vec();
        if path == RelayPath::Kernel {
            succeeds(lab.switch().command("ethtool").args(["-K", "server", "gro", "on"]));
            more.push("--relay-kernel");
        }
        add_ipv6(lab.server(), SERVER_IPV6);
        let data = tempfile::tempdir().expect("a directory");
        more.extend(["--public", "auto"]);
        let mut command = lab.server().command("env");
        command.args(wrapper).arg(meetpoint());
        let server = Server::start(command, &data.path().join("data"), &more);
        let server = Server { http: (SERVER_ADDRS[0], 8080).into(), ..server };

        let rig = Self { server, lab, _data: data };
        if path == RelayPath::Kernel {
            rig.expect_log("kernel relaying enabled on wan");
        }
        rig
    }

    pub(crate) fn expect_log(&self, part: &str) {
        self.server.process.expect_log(part, STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
    }

    /// The values of series in the server's metrics, at one moment.
    fn metrics<const N: usize>(&self, series: [&str; N]) -> [u64; N] {
        let (addr, token) = (self.server.http, self.server.admin_token());
        let ask = || request(TcpStream::connect(addr)?, &token, "GET", "/metrics", "");
        let (_, text) = self.lab.server().run_in(ask).expect("the host").expect("the metrics");
        series.map(|name| {
            let value = text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
            value.unwrap_or_else(|| panic!("no {name} in\n{text}"))
        })
    }

    pub(crate) fn metric(&self, series: &str) -> u64 {
        self.metrics([series])[0]
    }

    /// All relayed packets, and those of them that the kernel has relayed.
    pub(crate) fn relayed_packets(&self) -> [u64; 2] {
        let [to_peer, to_client, in_kernel] = self.metrics([
            "meetpoint_relay_packets_total{direction=\"to_peer\"}",
            "meetpoint_relay_packets_total{direction=\"to_client\"}",
            "meetpoint_relay_kernel_packets_total",
        ]);
        [to_peer + to_client, in_kernel]
    }

    /// SHA-256 over the public key of the server's certificate, as its join token has it.
    pub(crate) fn fingerprint(&self) -> [u8; 32] {
        let token: JoinToken = self.server.join_token().parse().expect("a join token");
        *token.fingerprint().expect("a fingerprint").as_bytes()
    }

    /// A host with a public address in each family.
    pub(crate) fn public_host(&mut self) -> (Host, Ipv6Addr) {
        let host = self.lab.node(NatKind::Open).expect("a host");
        let addr = public_ipv6(host.addr().octets()[3].into());
        add_ipv6(&host, addr);
        (host, addr)
    }

    /// Mints a relay credential over REST, on the server's own host.
    pub(crate) fn credential(&self, user: &str) -> Credential {
        let body = format!(r#"{{"user":"{user}"}}"#);
        let (_, json) = self.server.operate(self.lab.server(), "POST", "/v1/relay/credentials", &body);
        let field =
            |name: &str| json[name].as_str().unwrap_or_else(|| panic!("no {name}: {json}")).to_owned();
        Credential { username: field("username"), password: field("password") }
    }
}

/// Gives the host an IPv6 address; the lab itself sets up IPv4 only.
fn add_ipv6(host: &Host, addr: Ipv6Addr) {
    let mut command = host.command("ip");
    // Nobody else has the address, so looking for a duplicate would only delay its use.
    command.args(["-6", "addr", "add", &format!("{addr}/64"), "dev", "wan", "nodad"]);
    let mut process = Process::spawn("ip", &mut command).expect("it starts");
    let status = process.wait(STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
    assert!(status.success(), "the lab needs a kernel with IPv6\n{}", process.output());
}
