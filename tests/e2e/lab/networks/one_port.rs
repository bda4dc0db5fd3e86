//! Networks that pass one TCP port, or nothing until the user has signed in.

use meetpoint_lab::{Process, SERVER_ADDRS};
use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::command::{fails, shell, started, succeeds};
use meetpoint_test_support::networks::{WEBSOCKETS, listening};

use super::{Rig, prints, url};

#[test]
fn the_control_port_is_enough() {
    let Some(rig) = Rig::new("the_control_port_is_enough", &[], &[]) else { return };
    rig.site.pass_only(8080);
    prints(&mut rig.ping(&url(8080)), "gets no response from UDP port 3478 of its STUN server");
    let found = succeeds(&mut rig.command(&url(8080), &["netcheck"]));
    assert!(found.contains("no UDP response from 20.0.0.1:3478") && !found.contains("rejected"), "{found}");
}

#[test]
fn a_firewall_that_accepts_other_ports_and_passes_nothing_is_bypassed() {
    let Some(rig) =
        Rig::new("a_firewall_that_accepts_other_ports_and_passes_nothing_is_bypassed", &["python3"], &[])
    else {
        return;
    };
    rig.site.pass_only(8080);
    let swallow =
        "import socket; port = socket.create_server(('', 9)); held = [port.accept() for _ in range(999)]";
    let _firewall = listening(&rig.site.router, 9, "python3", &["-c", swallow]);
    shell(
        &rig.site.router,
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
    let (_nginx, certificate) = rig.site.behind_reverse_proxy(&rig.lab, WEBSOCKETS);
    rig.site.separate_nodes();

    // The server sees both at one address, and without a port.
    let mut neighbour = rig.command(&url(443), &["node", "--name", "neighbour"]);
    let _neighbour = started(neighbour.env("SSL_CERT_FILE", &certificate), "joined");
    for peer in ["home", "neighbour"] {
        prints(
            rig.command(&url(443), &["ping", peer, "--count", "1"]).env("SSL_CERT_FILE", &certificate),
            "relayed;",
        );
    }
}

#[test]
fn a_proxy_that_inspects_tls_and_passes_no_websocket_is_named_and_works_once_trusted() {
    const TEST: &str = "a_proxy_that_inspects_tls_and_passes_no_websocket_is_named_and_works_once_trusted";
    let Some(rig) = Rig::new(TEST, &["nginx"], &["--trusted-proxy", "127.0.0.1"]) else { return };
    let (_nginx, authority) = rig.site.behind_reverse_proxy(&rig.lab, "");
    fails(&mut rig.ping(&url(443)), "issued by \"Office CA\"");
    let mut node = rig.command(&url(443), &["node", "--json", "--name", "laptop", "--connect", "home"]);
    let _node = started(node.env("SSL_CERT_FILE", authority), r#""event":"echo""#);
    rig.explains("laptop/home", "long polling");
}

/// The clients with ALPN, without it, and without TLS.
#[test]
fn other_clients_get_stun_at_the_control_port() {
    const CLIENTS: &str = "
import socket, ssl, sys
for protocols in (['stun.turn'], ['http/1.1', 'stun.turn', 'stun.nat-discovery'], [], None):
    stream = socket.create_connection((sys.argv[1], 8080), 20)
    if protocols is not None:
        context = ssl._create_unverified_context()
        context.set_alpn_protocols(protocols)
        stream = context.wrap_socket(stream)
    stream.sendall(bytes.fromhex('000100002112a442') + b'twelve bytes')
    print(stream.recv(2).hex(), end=' ')";
    let Some(rig) = Rig::new("other_clients_get_stun_at_the_control_port", &["python3"], &[]) else { return };
    prints(
        rig.site.host.command("python3").args(["-c", CLIENTS, &SERVER_ADDRS[0].to_string()]),
        "0101 0101 0101 0101",
    );
}

#[test]
fn a_captive_portal_is_named_and_waited_for() {
    let Some(rig) = Rig::new("a_captive_portal_is_named_and_waited_for", &["nginx"], &[]) else { return };
    let _portal = rig.site.nginx(&rig.site.router, 8080, "listen 80; return 302 http://hotel.test/login;");
    shell(
        &rig.site.router,
        "nft 'table ip portal { chain in { type nat hook prerouting priority -110; meta l4proto tcp redirect; }; }'",
    );
    prints(&mut rig.command(&url(8080), &["netcheck"]), "captive portal");
    let mut up =
        Process::spawn("up", &mut rig.command(&url(8080), &["up", "--name", "laptop"])).expect("it starts");
    up.expect_log("open http://hotel.test/login in a browser to sign in", STEP_TIMEOUT)
        .unwrap_or_else(|error| panic!("{error}"));
    shell(&rig.site.router, "nft delete table ip portal");
    let is_up = |line: &str| line.starts_with("laptop offers").then_some(());
    up.expect_line("its offers", STEP_TIMEOUT, is_up).unwrap_or_else(|error| panic!("{error}"));
}
