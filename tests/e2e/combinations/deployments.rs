//! The ways to deploy the infrastructure, each set up with the commands of the manual.

use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::time::{Duration, Instant};

use meetpoint_lab::{Host, Lab, NatKind};
use meetpoint_test_support::binary::{meetpoint, request};
use meetpoint_test_support::command::shell;
use meetpoint_test_support::networks::{Site, WEBSOCKETS, enable_hairpinning, forward_ports};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::networks::Network;
use super::program::{Program, wait_for};
use super::record::Record;

/// The timeout for steps that no guarantee bounds, such as the first start of a server.
pub(crate) const SETUP_TIMEOUT: Duration = Duration::from_secs(90);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// The HTTP port of a server that is started without flags.
pub(crate) const DEFAULT_PORT: u16 = 8080;

/// The file of `--config` in each server's directory. It is empty until a reload.
pub(crate) const CONFIG_FILE: &str = "server.toml";

pub(crate) const DATA_DIRECTORY: &str = "meetpoint-data";

/// If the servers get this variable, the reverse proxy uses the same file. It also contains the
/// key.
pub(crate) const CERTIFICATE_VARIABLE: &str = "MEETPOINT_TLS_CERT";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Server,
    Seed,
    ReverseProxy,
}

pub(crate) struct Deployment {
    pub(crate) name: &'static str,
    /// The components, in the order in which they start. The first one is a server.
    pub(crate) roles: &'static [Role],
    /// Whether the server is in the peer's private network, and shares its line.
    pub(crate) is_in_office: bool,
    /// Whether nodes can reach STUN.
    pub(crate) has_udp: bool,
    pub(crate) has_relay: bool,
    /// Starts everything that the peer needs to join.
    pub(crate) start: fn(&mut Infrastructure),
    /// Opens a private cluster to other networks, after the peer has joined.
    pub(crate) publish: fn(&mut Infrastructure),
}

const PUBLIC: Deployment = Deployment {
    name: "public",
    roles: &[Role::Server],
    is_in_office: false,
    has_udp: true,
    has_relay: true,
    start: public_server,
    publish: |_| {},
};

const PRIVATE: Deployment = Deployment { is_in_office: true, start: |it| private_server(it, ""), ..PUBLIC };

pub(crate) static DEPLOYMENTS: [Deployment; 8] = [
    PUBLIC,
    Deployment { name: "readme", has_relay: false, publish: register_seed, ..PRIVATE },
    Deployment { name: "own-address", start: private_server_with_relay, publish: own_address, ..PRIVATE },
    Deployment {
        name: "one-seed",
        roles: &[Role::Server, Role::Seed],
        publish: |it| seeds(it, &["tokyo"]),
        ..PRIVATE
    },
    Deployment {
        name: "two-seeds",
        roles: &[Role::Server, Role::Seed, Role::Seed],
        publish: |it| seeds(it, &["tokyo", "paris"]),
        ..PRIVATE
    },
    Deployment {
        name: "replicated",
        roles: &[Role::Server; 3],
        start: |it| replicated_servers(it, ""),
        ..PUBLIC
    },
    Deployment {
        name: "shared-ports",
        roles: &[Role::Server; 3],
        start: |it| replicated_servers(it, "--relay-shared-ports 61000-61003"),
        ..PUBLIC
    },
    Deployment {
        name: "nginx",
        roles: &[Role::Server, Role::ReverseProxy],
        has_udp: false,
        start: server_behind_nginx,
        ..PUBLIC
    },
];

impl Deployment {
    pub(crate) fn count(&self, role: Role) -> usize {
        self.roles.iter().filter(|other| **other == role).count()
    }

    /// The role of the components beside the first server.
    pub(crate) fn partner(&self) -> Option<Role> {
        self.roles.get(1).copied()
    }

    /// Returns whether the guarantees apply to nodes in this network. Without a relay, they require
    /// a direct path.
    pub(crate) fn supports(&self, network: &Network) -> bool {
        self.has_relay || network.allows_direct
    }

    /// Returns whether the cluster is only public because its one server runs with `--public`.
    pub(crate) fn depends_on_public_flag(&self) -> bool {
        !self.is_in_office && self.count(Role::Server) == 1
    }
}

fn public_server(it: &mut Infrastructure) {
    let host = it.public_host();
    it.entry = format!("{}:{}", host.addr(), it.port);
    it.serve("server", &host, it.port, &format!("--public {}", it.entry));
}

fn private_server(it: &mut Infrastructure, flags: &str) {
    let host = it.lab.get_mut().host_behind(&mut it.office.gateway).expect("a host");
    it.serve("server", &host, DEFAULT_PORT, flags);
}

/// Follows step 3 of the README, behind a router that does not support hairpinning.
fn register_seed(it: &mut Infrastructure) {
    let server = &it.components[0];
    forward_ports(it.lab.get_mut(), &it.office.gateway, &server.program.host);

    let ip = it.office.gateway.addr();
    let seed = json!({ "host": ip, "port": DEFAULT_PORT }).to_string();
    let (status, body) = server.request(&it.admin_token, "PUT", "/v1/clusters/default/seeds/main", &seed);
    assert_eq!(status, 201, "failed to register the seed: {body}");

    it.entry = format!("{ip}:{DEFAULT_PORT}");
}

/// A private server has no relay by default, and most node networks need one.
fn private_server_with_relay(it: &mut Infrastructure) {
    let host = it.lab.get_mut().host_behind(&mut it.office.gateway).expect("a host");
    let flags = format!(
        "--http 0.0.0.0:{} --external-ip {} --relay-ip auto --relay-ports 61000-61999 --admit-relayed",
        it.port,
        it.office.gateway.addr()
    );
    it.serve("server", &host, it.port, &flags);
}

fn own_address(it: &mut Infrastructure) {
    let host = &it.components[0].program.host;
    forward_ports(it.lab.get_mut(), &it.office.gateway, host);
    enable_hairpinning(it.lab.get_mut(), &it.office.gateway, host);

    it.entry = format!("{}:{}", it.office.gateway.addr(), it.port);
    it.must_operate(&format!("seeds put main@{}", it.entry));
}

fn seeds(it: &mut Infrastructure, names: &[&str]) {
    for name in names {
        let host = it.public_host();
        let address = format!("{}:{}", host.addr(), it.port);
        let printed = it.must_operate(&format!("seeds invite {name}@{address}"));
        let invitation = printed.split_whitespace().find(|word| word.starts_with("mpi1"));

        let args = format!("seed {}", invitation.expect("an invitation"));
        it.add(Role::Seed, it.program(name, &host).line(meetpoint(), &args), it.port);
    }
    it.entry = it.components[1].address.clone();
}

fn replicated_servers(it: &mut Infrastructure, flags: &str) {
    let servers = ["alpha", "beta", "gamma"].map(|name| (name, it.public_host()));
    let seeds = servers.each_ref().map(|(name, host)| format!("{name}@{}:{}", host.addr(), it.port));
    let join = servers.each_ref().map(|(_, host)| format!("{}:8081", host.addr()));
    let secret = it.office.file("servers-secret", "a phrase that all three servers share");

    for (name, host) in &servers {
        let flags = format!(
            "--public {ip}:{} --seed {} --raft-addr {ip}:8081 --secret-file {secret} --join {} {flags}",
            it.port,
            seeds.join(","),
            join.join(","),
            ip = host.addr(),
        );
        it.serve(name, host, it.port, &flags);
    }
    // The peer joins at the leader, and the other nodes at a follower.
    it.entry = it.components[1].address.clone();
}

fn server_behind_nginx(it: &mut Infrastructure) {
    let host = it.public_host();
    shell(
        &host,
        "nft 'table inet firewall { chain inbound { type filter hook input priority 0; policy drop; \
         iif lo accept; tcp dport 443 accept; }; }'",
    );
    it.entry = format!("{}:443", host.addr());

    let [_, generated] = it.office.certificate(&host.addr().to_string());
    let given = it.server_env.iter().find(|(name, _)| *name == CERTIFICATE_VARIABLE);
    let identity = given.map_or(generated, |(_, file)| file.clone());
    let flags = format!(
        "--public {} --http 127.0.0.1:8080 --trusted-proxy 127.0.0.1/32 --tls-cert {identity} --tls-key {identity}",
        it.entry
    );
    it.serve("server", &host, 8080, &flags);
    it.components[0].address = it.entry.clone();

    let location = format!(
        "location / {{ proxy_pass http://127.0.0.1:8080; proxy_http_version 1.1; proxy_set_header Host $host; \
         {WEBSOCKETS} proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; \
         proxy_buffering off; proxy_read_timeout 1h; }}"
    );
    let config = it.office.nginx_config(443, &identity, &location);
    it.add(Role::ReverseProxy, it.program("nginx", &host).line("nginx", &format!("-c {config}")), 443);
}

/// One process of the infrastructure.
pub(crate) struct Component {
    pub(crate) role: Role,
    pub(crate) program: Program,
    /// The address at which the peer reaches this component.
    pub(crate) address: String,
    /// The port at which it listens on its own machine.
    port: u16,
}

impl Component {
    pub(crate) fn is_ready(&self) -> bool {
        match self.role {
            Role::ReverseProxy => self.connect().is_some(),
            Role::Server | Role::Seed => self.request("", "GET", "/readyz", "").0 == 200,
        }
    }

    /// Sends a request from the component's own machine. The status is 0 if there is no response.
    pub(crate) fn request(&self, token: &str, method: &str, path: &str, body: &str) -> (u16, Value) {
        let response = self.connect().and_then(|stream| request(stream, token, method, path, body).ok());
        let (status, body) = response.unwrap_or_default();
        (status, serde_json::from_str(&body).unwrap_or_default())
    }

    /// The URL that programs on the component's own machine use.
    pub(crate) fn local_url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    fn connect(&self) -> Option<TcpStream> {
        let connect = || TcpStream::connect((Ipv4Addr::LOCALHOST, self.port));
        let stream = self.program.host.run_in(connect).expect("the host").ok()?;
        stream.set_read_timeout(Some(REQUEST_TIMEOUT)).ok()?;
        Some(stream)
    }
}

/// A running deployment, and the network of the peer that all connections lead to.
pub(crate) struct Infrastructure<'a> {
    pub(crate) components: Vec<Component>,
    /// The address that nodes in other networks are given.
    pub(crate) entry: String,
    pub(crate) admin_token: String,
    pub(crate) join_token: String,
    /// The peer's network.
    pub(crate) office: Site,
    pub(crate) lab: Mutex<Lab>,
    /// The public HTTP port.
    port: u16,
    server_env: Vec<(&'static str, String)>,
    record: &'a Record,
}

impl<'a> Infrastructure<'a> {
    /// Starts a deployment, with these environment variables for the servers.
    pub(crate) fn start_in(
        mut lab: Lab,
        deployment: &Deployment,
        port: u16,
        server_env: Vec<(&'static str, String)>,
        record: &'a Record,
    ) -> Self {
        let mut it = Self {
            components: Vec::new(),
            entry: String::new(),
            admin_token: String::new(),
            join_token: String::new(),
            office: Site::new(&mut lab),
            lab: Mutex::new(lab),
            port,
            server_env,
            record,
        };
        (deployment.start)(&mut it);
        it.wait_until_ready();

        let data = it.components[0].program.directory.join(DATA_DIRECTORY);
        let read = |name: &str| fs::read_to_string(data.join(name)).expect("a token").trim().to_owned();
        it.admin_token = read("admin-token");
        it.join_token = read("join-token");
        it.office.file("admin-token", &it.admin_token);

        let is_complete = wait_for(Instant::now() + SETUP_TIMEOUT, || it.has_all_voters());
        assert!(is_complete, "the servers do not form one service: {:?}", it.members());
        it
    }

    pub(crate) fn wait_until_ready(&self) {
        for component in &self.components {
            let program = &component.program;
            let mut is_ready = false;
            wait_for(Instant::now() + SETUP_TIMEOUT, || {
                is_ready = component.is_ready();
                is_ready || program.exit_status().is_some()
            });
            assert!(is_ready, "{} does not become ready: {}", program.name, program.last_line());
        }
    }

    pub(crate) fn program(&self, name: &str, host: &Host) -> Program {
        Program::new(name, host, self.office.folder.path(), self.record)
    }

    pub(crate) fn with_role(&self, role: Role) -> impl Iterator<Item = &Component> {
        self.components.iter().filter(move |component| component.role == role)
    }

    /// All public addresses at which nodes can join, starting with [`Self::entry`].
    pub(crate) fn entries(&self) -> Vec<&str> {
        let others = self.components.iter().filter(|component| {
            component.address != self.entry && !component.program.host.addr().is_private()
        });
        [self.entry.as_str()].into_iter().chain(others.map(|component| component.address.as_str())).collect()
    }

    /// The first server other than `failed`, or else the only server.
    pub(crate) fn server_except(&self, failed: Option<&Component>) -> &Component {
        let is_other = |server: &&Component| !failed.is_some_and(|failed| std::ptr::eq(*server, failed));
        self.with_role(Role::Server).find(is_other).unwrap_or(&self.components[0])
    }

    /// The replicated servers as `GET /v1/servers` lists them.
    pub(crate) fn members(&self) -> Vec<Value> {
        let (_, list) = self.components[0].request(&self.admin_token, "GET", "/v1/servers", "");
        list["items"].as_array().cloned().unwrap_or_default()
    }

    /// The entry of [`Self::members`] for a server.
    pub(crate) fn member(&self, server: &Component) -> Value {
        let raft_addr = format!("{}:8081", server.program.host.addr());
        self.members().into_iter().find(|member| member["raft_addr"] == raft_addr).unwrap_or_default()
    }

    /// Whether all replicated servers vote. True for a single server.
    pub(crate) fn has_all_voters(&self) -> bool {
        let servers = self.with_role(Role::Server).count();
        let votes = |member: &&Value| member["role"] == "leader" || member["role"] == "follower";
        servers == 1 || self.members().iter().filter(votes).count() == servers
    }

    /// Runs an operator's command on a server's machine. Returns its success and its output.
    pub(crate) fn operate(&self, server: &Component, args: &str) -> (bool, String) {
        let token_file = self.office.folder.path().join("admin-token").display().to_string();
        let env = [("MEETPOINT_SERVER", server.local_url()), ("MEETPOINT_ADMIN_TOKEN_FILE", token_file)];
        self.program("operator", &server.program.host).line(meetpoint(), args).env(env).run(SETUP_TIMEOUT)
    }

    pub(crate) fn must_operate(&self, args: &str) -> String {
        let (has_succeeded, output) = self.operate(&self.components[0], args);
        assert!(has_succeeded, "`meetpoint {args}` failed: {output}");
        output
    }

    fn public_host(&mut self) -> Host {
        self.lab.get_mut().node(NatKind::Open).expect("a host")
    }

    fn serve(&mut self, name: &str, host: &Host, port: u16, flags: &str) {
        let program =
            self.program(name, host).line(meetpoint(), &format!("serve --config {CONFIG_FILE} {flags}"));
        fs::write(program.directory.join(CONFIG_FILE), "").expect("a file");
        self.add(Role::Server, program.env(self.server_env.clone()), port);
    }

    fn add(&mut self, role: Role, program: Program, port: u16) {
        program.start();
        let address = format!("{}:{port}", program.host.addr());
        self.components.push(Component { role, program, address, port });
    }
}
