//! Offices whose way out is a proxy.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use meetpoint_lab::SERVER_ADDRS;
use meetpoint_test_support::binary::{Server, meetpoint};
use meetpoint_test_support::command::{fails, started};
use meetpoint_test_support::lab::EtcFiles;
use meetpoint_test_support::networks::{PROXY_PORT, listening, without_proxy};

use super::{Rig, prints, url};

/// The proxy has a login, and allows the control port only.
const STRICT: &str = "BasicAuth anna winter26\nConnectPort 8080";

#[test]
fn an_http_proxy_is_enough_and_resolves_the_name() {
    let Some(rig) = Rig::new("an_http_proxy_is_enough_and_resolves_the_name", &["tinyproxy"], &[]) else {
        return;
    };
    let _names = EtcFiles::of(&rig.site.router, &[("hosts", &format!("{} meet.test\n", SERVER_ADDRS[0]))]);
    let _proxy = rig.site.tinyproxy(STRICT);
    rig.site.filter("reject");
    let proxy = rig.site.proxy("http://anna:winter26@");
    prints(rig.ping("https://meet.test:8080").env("HTTPS_PROXY", &proxy), "relayed;");
    prints(
        rig.command(&url(8080), &["netcheck"]).env("HTTPS_PROXY", &proxy),
        &format!("proxy {}, control", rig.site.proxy("http://")),
    );

    // The process of an installed service has no variables.
    std::fs::create_dir_all(rig.site.folder.path().join("meetpoint")).expect("a folder");
    rig.site.file("meetpoint/proxy.json", &serde_json::json!({ "HTTPS_PROXY": proxy }).to_string());
    started(&mut rig.command(&url(8080), &["up", "--name", "laptop", "--keep-trying"]), "laptop offers");
}

#[test]
fn a_socks_proxy_is_enough() {
    let Some(rig) = Rig::new("a_socks_proxy_is_enough", &["microsocks"], &[]) else { return };
    let _proxy = listening(
        &rig.site.router,
        PROXY_PORT,
        "microsocks",
        &["-p", &PROXY_PORT.to_string(), "-u", "anna", "-P", "p@ss"],
    );
    rig.site.filter("drop");
    prints(
        rig.ping(&url(8080)).env("ALL_PROXY", rig.site.proxy("socks5://anna:p%40ss@")),
        &format!("uses the proxy {}", rig.site.proxy("socks5://")),
    );
}

#[test]
fn a_proxy_is_reached_by_tls_if_it_is_trusted() {
    let Some(rig) = Rig::new("a_proxy_is_reached_by_tls_if_it_is_trusted", &["tinyproxy", "socat"], &[])
    else {
        return;
    };
    let _proxy = rig.site.tinyproxy("");
    let [authority, identity] = rig.site.certificate(&rig.site.gateway.addr().to_string());
    let listen = format!("OPENSSL-LISTEN:443,fork,verify=0,cert={identity}");
    let _tls = listening(&rig.site.router, 443, "socat", &[&listen, &format!("TCP:127.0.0.1:{PROXY_PORT}")]);
    rig.site.filter("reject");
    let proxy = format!("https://{}", rig.site.gateway.addr());
    fails(
        rig.command(&url(8080), &["ping", "home", "--timeout", "8s"]).env("HTTPS_PROXY", &proxy),
        "TLS handshake failed",
    );
    prints(rig.ping(&url(8080)).env("HTTPS_PROXY", &proxy).env("SSL_CERT_FILE", authority), "relayed;");
}

#[test]
fn the_faults_of_a_proxy_are_named() {
    let Some(rig) = Rig::new("the_faults_of_a_proxy_are_named", &["tinyproxy"], &[]) else { return };
    let _proxy = rig.site.tinyproxy(STRICT);
    rig.site.filter("reject");
    for (start, port, words) in [
        ("http://", 8080, "authentication required"),
        ("http://anna:summer@", 8080, "check the username and password"),
        ("http://anna:winter26@", 8443, "many proxies only allow port 443"),
        ("ftp://", 8080, "HTTPS_PROXY: invalid proxy URL"),
    ] {
        fails(
            rig.command(&url(port), &["ping", "home", "--timeout", "4s"])
                .env("HTTPS_PROXY", rig.site.proxy(start)),
            words,
        );
    }
}

#[test]
fn udp_is_tried_beside_a_proxy_and_a_dead_proxy_is_passed_by() {
    let Some(rig) =
        Rig::new("udp_is_tried_beside_a_proxy_and_a_dead_proxy_is_passed_by", &["tinyproxy"], &[])
    else {
        return;
    };
    let mut ping = rig.ping(&url(8080));
    prints(ping.env("HTTPS_PROXY", rig.site.proxy("http://anna:winter26@")), "direct;");
    let _proxy = rig.site.tinyproxy(STRICT);
    rig.site.filter("meta l4proto tcp drop");
    prints(&mut ping, "direct;");
}

#[test]
fn a_plain_webhook_is_forwarded_by_a_proxy_that_rejects_its_tunnel() {
    let test = "a_plain_webhook_is_forwarded_by_a_proxy_that_rejects_its_tunnel";
    let Some(rig) = Rig::new(test, &["tinyproxy"], &[]) else { return };
    let _proxy = rig.site.tinyproxy(STRICT);
    rig.site.filter("reject");

    let listener = rig.lab.server().run_in(|| TcpListener::bind("0.0.0.0:81")).unwrap().unwrap();
    let (sender, requests) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let _ = sender.send(lines.next());
            let _ = (&stream).write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");

            // Closing the socket with unread data would reset the connection.
            let _ = stream.shutdown(std::net::Shutdown::Write);
            lines.for_each(drop);
        }
    });

    let mut command = without_proxy(rig.site.host.command(meetpoint()));
    command.env("HTTP_PROXY", rig.site.proxy("http://anna:winter26@"));
    let hook = format!("http://{}:81/hook", SERVER_ADDRS[0]);
    let server = Server::start(command, &rig.site.folder.path().join("office"), &["--notify-webhook", &hook]);

    let (_, outcome) = server.operate(&rig.site.host, "POST", "/v1/notifications/test", "");
    let request = requests.try_recv().ok().flatten().unwrap_or_default();
    assert!(request.starts_with("POST /hook HTTP/1."), "{request}: {outcome}");
}
