//! Offers under the cluster's access rules.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::json;

use super::{Cluster, serve};

#[test]
fn rules_limit_offers_their_list_and_the_inbox_and_end_open_tunnels() {
    let cluster = Cluster::start();
    let allow = |offers: &[&str]| {
        cluster.server.set_rules(&json!([{"from": ["*"], "to": ["name:home"], "allow": offers}]));
    };
    allow(&["offer:echo", "offer:web"]);
    let port = serve(|stream| drop(std::io::copy(&mut &stream, &mut &stream)));
    let [echo, secret] = ["echo", "secret"].map(|name| format!("--offer={name}={port}"));
    let [inbox, file] = ["inbox", "film"].map(|name| cluster.data.path().join(name).display().to_string());
    let _home = cluster.up("home", &[&echo, &secret, "--inbox", &inbox, "--accept-from", "laptop"]);
    let (_forward, addr) = cluster.forward("home:echo");
    let mut tunnel = TcpStream::connect(addr).expect("it listens");
    tunnel.write_all(b"x").expect("it reads");
    tunnel.read_exact(&mut [0]).expect("an echo");

    let listed = cluster.run(&["offers", "home", "--json"], b"");
    let listed: serde_json::Value = serde_json::from_slice(&listed.stdout).expect("JSON");
    assert_eq!(listed, json!([{"name": "echo", "used_by": []}]));
    std::fs::write(&file, "a film").expect("a file");
    let refusal = |args: &[&str]| String::from_utf8_lossy(&cluster.run(args, b"").stderr).into_owned();
    let why = refusal(&["pipe", "home:secret"]);
    assert!(why.contains("does not offer secret to ") && why.contains("(available offers: echo)"), "{why}");
    assert!(refusal(&["send", "--as", "laptop", &file, "home"]).contains("offer:inbox"));

    // The other offer keeps the connection between the nodes open.
    allow(&["offer:web"]);
    tunnel.set_read_timeout(Some(Duration::from_secs(2))).expect("an option");
    assert_eq!(tunnel.read(&mut [0]).map_err(|error| error.kind()), Err(ErrorKind::ConnectionReset));
}
