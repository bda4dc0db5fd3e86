//! Offices whose way out is a proxy.

use meetpoint_lab::{Process, SERVER_ADDRS};
use meetpoint_tests::command::{fails, started};
use meetpoint_tests::lab::EtcFiles;

use super::{Rig, listening, prints, url};

const PORT: u16 = 3128;

impl Rig {
    /// Starts an HTTP proxy on the router, with a login and for the control port only.
    fn tinyproxy(&self) -> Process {
        let config = self.file(
            "proxy.conf",
            &format!("Port {PORT}\nListen 0.0.0.0\nBasicAuth anna winter26\nConnectPort 8080\n"),
        );
        listening(&self.router, PORT, "tinyproxy", &["-d", "-c", &config])
    }

    fn proxy(&self, scheme_and_login: &str) -> String {
        format!("{scheme_and_login}{}:{PORT}", self.gateway.addr())
    }
}

#[test]
fn an_http_proxy_is_enough_and_resolves_the_name() {
    let Some(rig) = Rig::new("an_http_proxy_is_enough_and_resolves_the_name", &["tinyproxy"], &[]) else {
        return;
    };
    let _names = EtcFiles::of(&rig.router, &[("hosts", &format!("{} meet.test\n", SERVER_ADDRS[0]))]);
    let _proxy = rig.tinyproxy();
    rig.filter("reject");
    let proxy = rig.proxy("http://anna:winter26@");
    prints(rig.ping("https://meet.test:8080").env("HTTPS_PROXY", &proxy), "relayed;");
    prints(
        rig.command(&url(8080), &["netcheck"]).env("HTTPS_PROXY", &proxy),
        &format!("proxy {}, control", rig.proxy("http://")),
    );

    // The process of an installed service has no variables.
    std::fs::create_dir_all(rig.folder.path().join("meetpoint")).expect("a folder");
    rig.file("meetpoint/proxy.json", &serde_json::json!({ "HTTPS_PROXY": proxy }).to_string());
    started(&mut rig.command(&url(8080), &["up", "--name", "laptop", "--keep-trying"]), "laptop offers");
}

#[test]
fn a_socks_proxy_is_enough() {
    let Some(rig) = Rig::new("a_socks_proxy_is_enough", &["microsocks"], &[]) else { return };
    let _proxy =
        listening(&rig.router, PORT, "microsocks", &["-p", &PORT.to_string(), "-u", "anna", "-P", "p@ss"]);
    rig.filter("drop");
    prints(rig.ping(&url(8080)).env("ALL_PROXY", rig.proxy("socks5://anna:p%40ss@")), "relayed;");
}

#[test]
fn the_faults_of_a_proxy_are_named() {
    let Some(rig) = Rig::new("the_faults_of_a_proxy_are_named", &["tinyproxy"], &[]) else { return };
    let _proxy = rig.tinyproxy();
    rig.filter("reject");
    for (start, port, words) in [
        ("http://", 8080, "a login is required"),
        ("http://anna:summer@", 8080, "user or password is wrong"),
        ("http://anna:winter26@", 8443, "many proxies allow port 443 only"),
        ("ftp://", 8080, "HTTPS_PROXY: expected a proxy"),
    ] {
        fails(
            rig.command(&url(port), &["ping", "home", "--timeout", "4s"])
                .env("HTTPS_PROXY", rig.proxy(start)),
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
    prints(ping.env("HTTPS_PROXY", rig.proxy("http://anna:winter26@")), "direct;");
    let _proxy = rig.tinyproxy();
    rig.filter("meta l4proto tcp drop");
    prints(&mut ping, "direct;");
}
