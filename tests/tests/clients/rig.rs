//! A lab with a server that relays for anybody who has a credential.

use std::net::Ipv6Addr;

use meetpoint_lab::{Host, Lab, NatKind, Process, SERVER_ADDRS};
use meetpoint_proto::token::JoinToken;
use meetpoint_tests::binary::{STEP_TIMEOUT, Server, meetpoint};
use meetpoint_tests::lab::lab_or_skip;
use tempfile::TempDir;

/// The IPv6 network of the lab's public hosts. Like the lab's IPv4 addresses, it must look public to all software.
const IPV6_NETWORK: [u16; 4] = [0x2a00, 0x20, 0, 0];

/// The server's address in IPv6.
pub(crate) const SERVER_IPV6: Ipv6Addr = public_ipv6(1);

const fn public_ipv6(host: u16) -> Ipv6Addr {
    let [a, b, c, d] = IPV6_NETWORK;
    Ipv6Addr::new(a, b, c, d, 0, 0, 0, host)
}

/// Allocations per user: few enough for one of coturn's tools to exceed the limit.
const MAX_ALLOCATIONS: &str = "16";

/// A relay credential.
#[derive(Debug, Clone)]
pub(crate) struct Credential {
    pub(crate) username: String,
    pub(crate) password: String,
}

/// The lab and the running server. Dropping it ends everything.
pub(crate) struct Rig {
    pub(crate) server: Server,
    pub(crate) lab: Lab,
    _data: TempDir,
}

impl Rig {
    /// Starts the server on its two IPv4 addresses and one of IPv6, with relayed addresses in both families; `None` if
    /// the test `name` must be skipped.
    pub(crate) fn start(name: &str) -> Option<Self> {
        let lab = lab_or_skip(name)?;
        add_ipv6(lab.server(), SERVER_IPV6);
        let data = tempfile::tempdir().expect("a directory");
        let [first, second] = SERVER_ADDRS;
        let (http, stun) =
            (format!("{first}:8080"), format!("{first}:3478,{second}:3478,[{SERVER_IPV6}]:3478"));
        let (seed, relay) = (format!("main@{http}"), format!("{first},{SERVER_IPV6}"));
        let relay = ["--relay-ip", &relay, "--relay-allocations-per-user", MAX_ALLOCATIONS];
        let args = [&["--http", &*http, "--stun", &stun, "--seed", &seed][..], &relay].concat();
        let server = Server::start(lab.server().command(meetpoint()), &data.path().join("data"), &args);
        Some(Self { server, lab, _data: data })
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
