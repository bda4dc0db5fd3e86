//! Networks of the lab that are hard for other reasons than their NAT, made of the programs that people run there.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::Command;

use meetpoint_lab::{Gateway, Host, Lab, NatKind, Process, SERVER_ADDRS};
use tempfile::TempDir;

use crate::command::{shell, succeeds};
use crate::poll::wait_until;

pub const PROXY_PORT: u16 = 3128;
/// The lines of nginx that pass on WebSockets.
pub const WEBSOCKETS: &str = "proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;";
/// Matches the ports that a router forwards to a server with `--relay-ports 61000-61999`.
const SERVER_PORTS: &str = "meta l4proto { tcp, udp } th dport { 443, 3478, 3479, 5349, 8080, 61000-61999 }";

/// A machine behind a router with a port-restricted NAT.
#[derive(Debug)]
pub struct Site {
    pub host: Host,
    pub router: Host,
    pub gateway: Gateway,
    pub folder: TempDir,
}

impl Site {
    pub fn new(lab: &mut Lab) -> Self {
        let mut gateway = lab.gateway(NatKind::PortRestricted).expect("a gateway");
        let host = lab.host_behind(&mut gateway).expect("a host");
        Self {
            host,
            router: lab.router(&gateway),
            gateway,
            folder: tempfile::tempdir().expect("a directory"),
        }
    }

    /// Like [`Self::new`], but [`Self::host`] is a container on the machine, with no published port.
    pub fn with_container(lab: &mut Lab) -> Self {
        let site = Self::new(lab);
        let host = lab.container_on(&site.host, None).expect("a container");

        Self { host, ..site }
    }

    /// Adds rules to the router's table `office`, for what it forwards.
    pub fn filter(&self, rules: &str) {
        let table =
            format!("table ip office {{ chain out {{ type filter hook forward priority -5; {rules}; }}; }}");
        shell(&self.router, &format!("nft '{table}'"));
    }

    /// Prevents direct paths between the nodes that run on the site's host.
    pub fn separate_nodes(&self) {
        let rule = "iifname lo ip daddr != 127.0.0.0/8 meta l4proto udp drop";
        let table =
            format!("table ip apart {{ chain in {{ type filter hook input priority 0; {rule}; }}; }}");
        shell(&self.host, &format!("nft '{table}'"));
    }

    /// Lets only one TCP port pass, and `ping`.
    pub fn pass_only(&self, port: u16) {
        self.filter(&format!("tcp dport {port} accept; tcp sport {port} accept; meta l4proto != icmp drop"));
    }

    /// Drops long datagrams without ICMP, as a tunnel does that clamps TCP's segments.
    pub fn shrink_mtu(&self) {
        self.filter(
            "tcp flags syn tcp option maxseg size set 1000; meta l4proto udp meta length > 1100 drop",
        );
    }

    /// Writes a file, and returns its path.
    pub fn file(&self, name: &str, text: &str) -> String {
        let path = self.folder.path().join(name);
        std::fs::write(&path, text).expect("a file");
        path.display().to_string()
    }

    /// Starts an HTTP proxy on the router, with these lines in its configuration.
    pub fn tinyproxy(&self, lines: &str) -> Process {
        let config = self.file("proxy.conf", &format!("Port {PROXY_PORT}\nListen 0.0.0.0\n{lines}\n"));
        listening(&self.router, PROXY_PORT, "tinyproxy", &["-d", "-c", &config])
    }

    /// The URL of the router's proxy.
    pub fn proxy(&self, scheme_and_login: &str) -> String {
        format!("{scheme_and_login}{}:{PROXY_PORT}", self.gateway.addr())
    }

    /// Leaves the machine with IPv6 only, and starts NAT64 on the router.
    pub fn nat64(&self, prefix: &str) -> Process {
        let enable = "sysctl -qw net.ipv6.conf.all.disable_ipv6=0 net.ipv6.conf.default.disable_ipv6=0";
        let config = format!(
            "tun-device nat64\nipv4-addr 192.168.255.1\nipv6-addr 2a0f:2::1\nprefix {prefix}/96\ndynamic-pool 192.168.255.0/24\n"
        );
        let config = self.file("tayga.conf", &config);
        let router = format!(
            "{enable} net.ipv6.conf.all.forwarding=1 && ip addr add 2a0f:1::1/64 dev lan nodad && ip addr add fe80::1/64 dev lan nodad && \
             tayga -c {config} --mktun && ip link set nat64 up && ip route add 192.168.255.0/24 dev nat64 && ip route add {prefix}/96 dev nat64"
        );
        shell(&self.router, &router);
        let host = format!(
            "{enable} && ip -4 addr flush dev wan && ip addr add 2a0f:1::2/64 dev wan nodad && ip addr add fe80::2/64 dev wan nodad && \
             ip -6 route add default via 2a0f:1::1"
        );
        shell(&self.host, &host);
        Process::spawn("tayga", self.router.command("tayga").args(["-d", "-c", &config])).expect("it starts")
    }

    /// Adds a machine in a second subnet, which the router routes to the first.
    pub fn second_vlan(&mut self, lab: &mut Lab) -> Host {
        let host = lab.host_behind(&mut self.gateway).expect("a host");
        shell(&self.router, "ip addr add 172.20.0.1/24 dev lan");
        shell(
            &host,
            "ip -4 addr flush dev wan; ip addr add 172.20.0.2/24 dev wan; ip route add default via 172.20.0.1",
        );
        host
    }

    /// Makes a certificate by the authority "Office CA". Returns the files of the authority, and of the certificate with its key.
    pub fn certificate(&self, name: &str) -> [String; 2] {
        self.certificate_for_all(vec![name.to_owned()])
    }

    /// Like [`Self::certificate`], for several DNS names or IP addresses.
    pub fn certificate_for_all(&self, names: Vec<String>) -> [String; 2] {
        let new_key = || rcgen::KeyPair::generate().expect("a key");
        let mut authority = rcgen::CertificateParams::default();
        authority.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        authority.distinguished_name.push(rcgen::DnType::CommonName, "Office CA");
        let authority = rcgen::CertifiedIssuer::self_signed(authority, new_key()).expect("an authority");
        let key = new_key();
        let signed = rcgen::CertificateParams::new(names).and_then(|own| own.signed_by(&key, &authority));
        let identity = signed.expect("a certificate").pem() + &key.serialize_pem();
        [self.file("authority.pem", &authority.pem()), self.file("identity.pem", &identity)]
    }

    /// Starts nginx on any machine, with TLS for the server's address at this port. Also returns the file of its authority.
    pub fn nginx(&self, host: &Host, port: u16, lines: &str) -> (Process, String) {
        let [authority, identity] = self.certificate(&SERVER_ADDRS[0].to_string());
        let config = self.nginx_config(port, &identity, lines);
        (listening(host, port, "nginx", &["-c", &config]), authority)
    }

    /// Writes a configuration for nginx with one TLS server, and returns its path.
    pub fn nginx_config(&self, port: u16, identity: &str, lines: &str) -> String {
        let folder = self.folder.path().display();
        let config = format!(
            "daemon off; master_process off; pid {folder}/nginx.pid; error_log stderr; \
             events {{ worker_connections 2048; }} http {{ access_log off; \
             client_body_temp_path {folder}/bodies; proxy_temp_path {folder}/answers; \
             server {{ listen {port} ssl; ssl_certificate {identity}; ssl_certificate_key {identity}; {lines} }} }}"
        );
        self.file("nginx.conf", &config)
    }

    /// Puts [`Self::nginx`] at port 443 before the server's port 8080, and lets only that port pass.
    pub fn behind_reverse_proxy(&self, lab: &Lab, lines: &str) -> (Process, String) {
        self.pass_only(443);
        let location = format!(
            "location /v1/control {{ proxy_pass http://127.0.0.1:8080; proxy_http_version 1.1; \
             proxy_set_header X-Forwarded-For $remote_addr; {lines} }}"
        );
        self.nginx(lab.server(), 443, &location)
    }
}

/// Gives two machines a private network beside their uplinks, as a cloud does. Each address has a host route to the other.
pub fn link_privately(hosts: [&Host; 2], addrs: [Ipv4Addr; 2]) {
    shell(hosts[0], &format!("ip link add vpc type veth peer name vpc netns {}", hosts[1].namespace()));
    for (at, host) in hosts.into_iter().enumerate() {
        shell(
            host,
            &format!(
                "ip addr add {} dev vpc; ip link set vpc up; ip route add {} dev vpc",
                addrs[at],
                addrs[1 - at]
            ),
        );
    }
}

/// Makes a gateway forward a server's ports to `host`, for packets from outside only.
pub fn forward_ports(lab: &Lab, gateway: &Gateway, host: &Host) {
    let rules = format!(
        "table ip ports {{ chain inbound {{ type nat hook prerouting priority -110; \
         iifname wan {SERVER_PORTS} dnat to {}; }}; }}",
        host.addr()
    );
    succeeds(lab.router(gateway).command("nft").arg(rules));
}

/// Extends [`forward_ports`] to packets that the gateway's own hosts send to its public address.
pub fn enable_hairpinning(lab: &Lab, gateway: &Gateway, host: &Host) {
    let rules = format!(
        "table ip hairpin {{ chain inbound {{ type nat hook prerouting priority -110; \
         iifname lan ip daddr {public} {SERVER_PORTS} dnat to {}; }}; \
         chain back {{ type nat hook postrouting priority 90; \
         iifname lan oifname lan ct status dnat snat to {public}; }}; }}",
        host.addr(),
        public = gateway.addr(),
    );
    succeeds(lab.router(gateway).command("nft").arg(rules));
}

/// Keeps the proxy of the machine that runs the lab from a command.
pub fn without_proxy(mut command: Command) -> Command {
    for variable in ["http_proxy", "https_proxy", "all_proxy", "no_proxy"] {
        command.env_remove(variable).env_remove(variable.to_uppercase());
    }
    command
}

/// Starts a program, and waits until it listens.
pub fn listening(host: &Host, port: u16, program: &str, args: &[&str]) -> Process {
    let process = Process::spawn(program, host.command(program).args(args)).expect("it starts");
    let connects = || TcpStream::connect(SocketAddr::from(([127, 0, 0, 1], port))).is_ok();
    wait_until(|| host.run_in(connects).expect("the host"), || format!("{program} does not listen"));
    process
}
