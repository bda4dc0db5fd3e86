//! The deployments that the matrix compares, each set up with the commands of the manual.
//!
//! In all of them, nodes can join at the address of the lab's server host.

use std::fmt;
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;

use clap::ValueEnum;
use meetpoint_lab::{Host, Lab, NatKind, Process, SERVER_ADDRS, SERVER_ADDRS_V6};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, request, second_stun_address};
use meetpoint_test_support::command::{started, succeeds};
use meetpoint_test_support::poll::{POLL_INTERVAL, poll};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::HTTP_PORT;
use super::kind::Kind;
use crate::HarnessError;

const SEED_PATH: &str = "/v1/clusters/default/seeds/main";
const RAFT_PORT: u16 = 8081;

/// How the servers are deployed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Deployment {
    /// `serve --public` with two STUN addresses, as the baseline of a comparison.
    TwoAddresses,
    /// `serve --public` with one address.
    Public,
    /// The README's four steps, which enable no relay.
    Readme,
    /// A server behind a NAT, and a seed on a public machine.
    RemoteSeed,
    /// Three replicated servers.
    ThreeServers,
}

impl Deployment {
    pub(super) fn description(self) -> &'static str {
        match self {
            Self::TwoAddresses => "The server has two IPv4 addresses, and serves STUN on both.",
            Self::Public => "The server has one IPv4 address, and runs `meetpoint serve --public ADDRESS`.",
            Self::Readme => "The server has one IPv4 address and no relay, as in the README's four steps.",
            Self::RemoteSeed => "The server is behind a NAT, and its seed has one IPv4 address.",
            Self::ThreeServers => "Three replicated servers have one IPv4 address each.",
        }
    }

    pub(super) fn has_relay(self) -> bool {
        self != Self::Readme
    }

    /// Starts the deployment for nodes of these kinds, and waits until they can join.
    pub(crate) fn start(
        self,
        lab: &mut Lab,
        program: &Path,
        kinds: &[Kind],
    ) -> Result<Infrastructure, HarnessError> {
        let directory = tempfile::tempdir().map_err(HarnessError::io("a directory for the servers"))?;
        let mut it = Infrastructure { servers: Vec::new(), seed: None, directory };
        let ip = SERVER_ADDRS[0];
        // The manual requires this flag if a reverse proxy forwards to the server.
        let flags = if kinds.contains(&Kind::ReverseProxy) { "--trusted-proxy 127.0.0.1/32" } else { "" };

        match self {
            Self::TwoAddresses => {
                let mut stun = second_stun_address(lab);
                if kinds.iter().any(|kind| kind.needs_ipv6_server()) {
                    lab.add_second_ipv6_address()?;
                    stun.extend(SERVER_ADDRS_V6.map(|ip| format!(",[{ip}]:3478")));
                }
                it.serve(program, lab.server(), &format!("--public {ip} {stun} {flags}"));
            }
            Self::Public => it.serve(program, lab.server(), &format!("--public {ip} {flags}")),
            Self::Readme => {
                it.serve(program, lab.server(), flags);
                let seed = json!({ "host": ip, "port": HTTP_PORT }).to_string();
                it.first().operate(lab.server(), "PUT", SEED_PATH, &seed);
            }
            Self::RemoteSeed => {
                it.serve(program, &lab.node(NatKind::PortRestricted)?, "");
                it.add_seed(program, lab.server());
            }
            Self::ThreeServers => it.replicate(program, lab, flags)?,
        }

        it.wait_for("/v1/clusters/default", |cluster| cluster["effective"] == "PUBLIC");
        Ok(it)
    }
}

impl fmt::Display for Deployment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// The processes of a running deployment.
pub(crate) struct Infrastructure {
    servers: Vec<(Server, Host)>,
    seed: Option<Process>,
    directory: TempDir,
}

impl Infrastructure {
    pub(crate) fn join_token(&self) -> String {
        self.first().join_token()
    }

    /// The public addresses at which nodes can join.
    pub(super) fn entries(&self) -> Vec<Ipv4Addr> {
        match self.seed {
            Some(_) => vec![SERVER_ADDRS[0]],
            None => self.servers.iter().map(|(_, host)| host.addr()).collect(),
        }
    }

    fn first(&self) -> &Server {
        &self.servers[0].0
    }

    fn serve(&mut self, program: &Path, host: &Host, flags: &str) {
        let data = self.directory.path().join(host.namespace());
        let flags: Vec<_> = flags.split_whitespace().collect();
        self.servers.push((Server::start(host.command(program), &data, &flags), host.clone()));
    }

    fn add_seed(&mut self, program: &Path, host: &Host) {
        let (server, server_host) = &self.servers[0];
        let mut invite = server_host.command(program);
        invite.args(["seeds", "invite", &format!("main@{}:{HTTP_PORT}", host.addr())]);
        let output = succeeds(invite.env("MEETPOINT_ADMIN_TOKEN_FILE", server.data.join("admin-token")));
        let invitation =
            output.split_whitespace().find(|word| word.starts_with("mpi1")).expect("an invitation");

        let mut seed = host.command(program);
        seed.args(["seed", invitation, "--data"]).arg(self.directory.path().join("seed"));
        self.seed = Some(started(&mut seed, "listening"));
        self.wait_for(SEED_PATH, |seed| seed["status"] == "up");
    }

    fn replicate(&mut self, program: &Path, lab: &mut Lab, flags: &str) -> Result<(), HarnessError> {
        let hosts =
            [("a", lab.server().clone()), ("b", lab.node(NatKind::Open)?), ("c", lab.node(NatKind::Open)?)];
        let seeds = hosts.each_ref().map(|(name, host)| format!("{name}@{}:{HTTP_PORT}", host.addr()));
        let secret = self.directory.path().join("servers-secret");
        std::fs::write(&secret, "a phrase that all three servers share")
            .map_err(HarnessError::io("the secret"))?;
        let shared = format!("--seed {} --secret-file {} {flags}", seeds.join(","), secret.display());

        // The first server founds the service, and the others join it.
        let mut join = String::new();
        for (_, host) in &hosts {
            let ip = host.addr();
            self.serve(program, host, &format!("--public {ip} --raft-addr {ip}:{RAFT_PORT} {shared} {join}"));
            join = format!("--join {}:{RAFT_PORT}", SERVER_ADDRS[0]);
        }

        let votes = |server: &&Value| server["role"] == "leader" || server["role"] == "follower";
        self.wait_for("/v1/servers", |list| {
            list["items"].as_array().into_iter().flatten().filter(votes).count() == hosts.len()
        });
        Ok(())
    }

    /// Waits until a resource satisfies a condition on every server.
    fn wait_for(&self, path: &str, condition: impl Fn(&Value) -> bool) {
        let token = self.first().admin_token();
        for (_, host) in &self.servers {
            let get =
                || request(TcpStream::connect((Ipv4Addr::LOCALHOST, HTTP_PORT))?, &token, "GET", path, "");
            poll(STEP_TIMEOUT, POLL_INTERVAL, || {
                let (_, body) = host.run_in(get).expect("the host").map_err(|error| error.to_string())?;
                let resource = serde_json::from_str(&body).unwrap_or_default();
                if condition(&resource) { Ok(()) } else { Err(format!("{path}: {body}")) }
            });
        }
    }
}
