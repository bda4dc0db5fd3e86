//! Networks that pass one TCP port, or nothing until the user has signed in.

use meetpoint_lab::{Process, SERVER_ADDRS};
use meetpoint_tests::binary::STEP_TIMEOUT;
use meetpoint_tests::command::shell;

use super::{Rig, listening, prints, url};

fn only_port(port: u16) -> String {
    format!("tcp dport {port} accept; tcp sport {port} accept; drop")
}

#[test]
fn the_control_port_is_enough() {
    let Some(rig) = Rig::new("the_control_port_is_enough", &[], &[]) else { return };
    rig.filter(&only_port(8080));
    prints(&mut rig.ping(&url(8080)), "relayed;");
}

#[test]
fn a_firewall_that_accepts_other_ports_and_passes_nothing_is_bypassed() {
    let Some(rig) =
        Rig::new("a_firewall_that_accepts_other_ports_and_passes_nothing_is_bypassed", &["python3"], &[])
    else {
        return;
    };
    rig.filter(&only_port(8080));
    let swallow =
        "import socket; port = socket.create_server(('', 9)); held = [port.accept() for _ in range(999)]";
    let _firewall = listening(&rig.router, 9, "python3", &["-c", swallow]);
    shell(
        &rig.router,
        "nft 'table ip trap { chain in { type nat hook prerouting priority -110; tcp dport != 8080 redirect to 9; }; }'",
    );
    prints(&mut rig.ping(&url(8080)), "relayed;");
}

#[test]
fn the_relay_passes_a_reverse_proxy() {
    let Some(rig) =
        Rig::new("the_relay_passes_a_reverse_proxy", &["nginx"], &["--trusted-proxy", "127.0.0.1"])
    else {
        return;
    };
    let identity = rcgen::generate_simple_self_signed([SERVER_ADDRS[0].to_string()]).expect("a certificate");
    let certificate = rig.file("cert.pem", &identity.cert.pem());
    let key = rig.file("key.pem", &identity.signing_key.serialize_pem());
    let site = format!(
        "listen 443 ssl; ssl_certificate {certificate}; ssl_certificate_key {key}; location = /v1/control {{ \
         proxy_pass http://127.0.0.1:8080; proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; \
         proxy_set_header Connection upgrade; proxy_set_header X-Forwarded-For $remote_addr; }}"
    );
    let _nginx = rig.nginx(rig.lab.server(), 443, &site);
    rig.filter(&only_port(443));
    // The server sees both at one address, and without a port.
    let mut neighbour = rig.command(&url(443), &["node", "--name", "neighbour"]);
    let _neighbour =
        meetpoint_tests::command::started(neighbour.env("SSL_CERT_FILE", &certificate), "joined");
    for peer in ["home", "neighbour"] {
        prints(
            rig.command(&url(443), &["ping", peer, "--count", "1"]).env("SSL_CERT_FILE", &certificate),
            "relayed;",
        );
    }
}

/// The clients with ALPN, without it, and without TLS.
#[test]
fn other_clients_get_stun_at_the_control_port() {
    const CLIENTS: &str = "
import socket, ssl, sys
for protocols in (['stun.turn'], [], None):
    stream = socket.create_connection((sys.argv[1], 8080), 20)
    if protocols is not None:
        context = ssl._create_unverified_context()
        context.set_alpn_protocols(protocols)
        stream = context.wrap_socket(stream)
    stream.sendall(bytes.fromhex('000100002112a442') + b'twelve bytes')
    print(stream.recv(2).hex(), end=' ')";
    let Some(rig) = Rig::new("other_clients_get_stun_at_the_control_port", &["python3"], &[]) else { return };
    prints(
        rig.laptop.command("python3").args(["-c", CLIENTS, &SERVER_ADDRS[0].to_string()]),
        "0101 0101 0101",
    );
}

#[test]
fn a_captive_portal_is_named_and_waited_for() {
    let Some(rig) = Rig::new("a_captive_portal_is_named_and_waited_for", &["nginx"], &[]) else { return };
    let identity = rcgen::generate_simple_self_signed(["hotel.test".to_owned()]).expect("a certificate");
    let certificate = rig.file("cert.pem", &identity.cert.pem());
    let key = rig.file("key.pem", &identity.signing_key.serialize_pem());
    let site = format!(
        "listen 80; listen 8080 ssl; ssl_certificate {certificate}; ssl_certificate_key {key}; return 302 http://hotel.test/login;"
    );
    let _portal = rig.nginx(&rig.router, 80, &site);
    shell(
        &rig.router,
        "nft 'table ip portal { chain in { type nat hook prerouting priority -110; meta l4proto tcp redirect; }; }'",
    );
    let mut up =
        Process::spawn("up", &mut rig.command(&url(8080), &["up", "--name", "laptop"])).expect("it starts");
    up.expect_log("sign in with a browser at http://hotel.test/login", STEP_TIMEOUT)
        .unwrap_or_else(|error| panic!("{error}"));
    shell(&rig.router, "nft delete table ip portal");
    let is_up = |line: &str| line.starts_with("laptop offers").then_some(());
    up.expect_line("its offers", STEP_TIMEOUT, is_up).unwrap_or_else(|error| panic!("{error}"));
}
