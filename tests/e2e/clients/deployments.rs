//! Chromium makes calls through servers that are started from the deployment files in `docker/`.

use std::path::Path;

use meetpoint_lab::{Host, Lab, NatKind, Process, SERVER_ADDRS};
use meetpoint_test_support::binary::{STEP_TIMEOUT, meetpoint};
use meetpoint_test_support::browser;
use meetpoint_test_support::command::{shell, succeeds};
use meetpoint_test_support::lab::EtcFiles;
use meetpoint_test_support::networks::{Site, without_proxy};
use meetpoint_test_support::poll::{POLL_INTERVAL, poll};
use serde_json::{Value, json};

use super::browser::make_calls;
use super::engine::Engine;
use crate::common::deployment_files::{Launch, by_unit, by_variables, documents, hosts, pods};
use crate::common::election::ElectionTimeout;
use crate::lab::acme::{Authority, OWN_NAME, lab_with};

/// The time allowed for a call to connect on an overloaded machine.
const CALL_TIMEOUT_MS: u32 = 80_000;
const MAX_PUBLISHED_PORTS: usize = 8;

#[test]
fn container_obtains_a_certificate_and_relays_a_call_on_port_443() {
    let test = "container_obtains_a_certificate_and_relays_a_call_on_port_443";
    let tools = ["pebble", "certutil", "docker-compose", browser::PROGRAM];
    let Some(mut lab) = lab_with(&tools, test) else { return };
    let Some(engine) = Engine::start_or_skip(test, lab.server()) else { return };
    let authority = Authority::start(&lab, 443);
    start_container(&engine, &authority);

    let inspect = "docker inspect --format '{{json .HostConfig}}' meetpoint";
    let config: Value = serde_json::from_str(&succeeds(&mut engine.shell(inspect))).expect("JSON");
    assert_eq!(config["NetworkMode"], "bridge");
    assert!(config["PortBindings"].as_object().expect("ports").len() <= MAX_PUBLISHED_PORTS, "{config}");

    let office = Site::new(&mut lab);
    office.pass_only(443);
    let home = lab.node(NatKind::PortRestricted).expect("a host");
    // For STUN and TURN over UDP, Chromium looks up the name with a trailing dot.
    let names = format!("{} {OWN_NAME} {OWN_NAME}.\n", SERVER_ADDRS[0]);
    let _names = [&office.host, &home].map(|host| EtcFiles::of(host, &[("hosts", &names)]));

    let turns = format!("turns:{OWN_NAME}:443?transport=tcp");
    let mut curl = without_proxy(office.host.command("curl"));
    curl.arg("--cacert").arg(authority.file("root.pem"));
    let issued = credentials(curl, &format!("https://{OWN_NAME}"), &engine.token("admin-token"), &turns);

    let calls = json!([{ "iceServers": issued["iceServers"], "timeout_ms": CALL_TIMEOUT_MS }]);
    let outcomes = make_calls(&office.host, calls, |page| authority.browse(&office.host, page));
    assert_relayed(&outcomes[0], &["tls", "tls"]);

    // A browser that does not trust the authority rejects the same URL. Over UDP, it reaches a peer
    // that does not use the relay, so this call passes through the published relay ports.
    let calls = json!([ice_server(&issued, &turns), call_to_unrelayed_peer(&issued, OWN_NAME)]);
    let outcomes = call_with_default_roots(&home, calls);
    assert!(outcomes[0]["error"].is_string(), "{outcomes}");
    assert_relayed(&outcomes[1], &["udp"]);
}

#[test]
fn kubernetes_relays_calls_through_the_ports_that_it_lists() {
    let test = "kubernetes_relays_calls_through_the_ports_that_it_lists";
    let Some(mut lab) = lab_with(&[browser::PROGRAM], test) else { return };
    let machines = [NatKind::Open; 3].map(|kind| lab.node(kind).expect("a host"));

    let manifest = documents("kubernetes.yaml").remove(0);
    let ports = manifest["spec"]["template"]["spec"]["containers"][0]["ports"].as_sequence();
    let rules = ports.expect("ports").iter().map(|port| {
        let protocol = port["protocol"].as_str().unwrap_or("TCP").to_lowercase();
        format!("{protocol} dport {} accept", port["containerPort"].as_u64().expect("a port"))
    });
    let firewall = format!(
        "nft 'table ip host {{ chain in {{ type filter hook input priority 0; policy drop; \
         iif lo accept; ct state established accept; {}; }}; }}'",
        rules.collect::<Vec<_>>().join("; ")
    );
    for machine in &machines {
        shell(machine, &firewall);
    }

    // The manifest tells operators to add this variable.
    let [a, b, c] = machines.each_ref().map(Host::addr);
    let mut plans = pods();
    for plan in &mut plans {
        plan.env.insert("MEETPOINT_SEEDS".to_owned(), format!("a@{a}:8080,b@{b}:8080,c@{c}:8080"));
    }

    check_replicated(&mut lab, &machines, plans);
}

#[test]
fn three_machines_with_systemd_relay_calls() {
    let test = "three_machines_with_systemd_relay_calls";
    let Some(mut lab) = lab_with(&[browser::PROGRAM], test) else { return };
    let machines = [NatKind::Open; 3].map(|kind| lab.node(kind).expect("a host"));

    check_replicated(&mut lab, &machines, by_variables("server.env", &by_unit()));
}

/// Starts `compose.https.yaml`. The only additions are the lab's DNS name and authority.
fn start_container(engine: &Engine, authority: &Authority) {
    let ip = SERVER_ADDRS[0];
    let additions = json!({ "services": { "server": {
        "extra_hosts": [format!("{OWN_NAME}:{ip}")],
        "volumes": [format!("{}:/pebble.pem:ro", authority.file("pebble.pem").display())],
    }}});
    std::fs::write(authority.file("lab.yaml"), additions.to_string()).expect("a file");

    let mut compose = engine.shell(r#"docker-compose --file "$0" --file "$1" up --detach --no-build"#);
    compose.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../docker/compose.https.yaml"));
    compose.arg(authority.file("lab.yaml"));
    compose.env("COMPOSE_HTTP_TIMEOUT", "300");
    compose.env("MEETPOINT_PUBLIC", format!("{OWN_NAME}:443"));
    compose.env("MEETPOINT_ACME_DIRECTORY", format!("https://{ip}:14000/dir"));
    succeeds(compose.env("SSL_CERT_FILE", "/pebble.pem"));

    engine.await_server();
}

/// Starts three servers, and makes calls with the returned `iceServers`, between clients of
/// different servers, and to a peer that does not use a relay.
fn check_replicated(lab: &mut Lab, machines: &[Host; 3], plans: Vec<Launch>) {
    let directory = tempfile::tempdir().expect("a directory");
    let ips = machines.each_ref().map(|machine| machine.addr().to_string());
    let servers = start_replicated(machines, &ips, plans, directory.path());

    for (machine, server) in machines.iter().zip(&servers) {
        poll(STEP_TIMEOUT * 4, POLL_INTERVAL * 5, || {
            let check = machine.command(meetpoint()).arg("healthcheck").output().expect("it runs");
            check.status.success().then_some(()).ok_or_else(|| server.output().to_string())
        });
    }
    let token = std::fs::read_to_string(directory.path().join(&ips[0]).join("admin-token")).expect("a token");
    let curl = without_proxy(machines[0].command("curl"));
    let issued = credentials(curl, "http://127.0.0.1:8080", token.trim(), "turn:");

    let callee = ice_server(&issued, &format!("turn:{}:3478?transport=tcp", ips[1]));
    let calls = json!([
        {
            "iceServers": [ice_server(&issued, &format!("turn:{}:3478", ips[0]))],
            "callee": { "iceServers": [callee], "iceTransportPolicy": "relay" },
            "timeout_ms": CALL_TIMEOUT_MS,
        },
        call_to_unrelayed_peer(&issued, &ips[2]),
    ]);
    let home = lab.node(NatKind::PortRestricted).expect("a host");
    let outcomes = call_with_default_roots(&home, calls);
    assert_relayed(&outcomes[0], &["udp", "tcp"]);
    assert_relayed(&outcomes[1], &["udp"]);

    // This call comes last, because its many candidates can occupy the shared ports between relays.
    let calls = json!([{ "iceServers": issued["iceServers"], "timeout_ms": CALL_TIMEOUT_MS }]);
    let outcomes = call_with_default_roots(&home, calls);
    assert!(outcomes[0]["selected"][0]["protocol"].is_string(), "{outcomes}");
}

fn start_replicated(machines: &[Host], ips: &[String], plans: Vec<Launch>, directory: &Path) -> Vec<Process> {
    std::fs::write(directory.join("servers-secret"), "a phrase that all servers share").expect("a file");
    let hosts = hosts(&plans[0].env);

    let start = |(mut plan, machine): (Launch, &Host)| {
        plan.relocate(&hosts, ips, directory);
        let mut command = ElectionTimeout::Long.apply(without_proxy(machine.command(meetpoint())));
        command.env("MEETPOINT_DATA", directory.join(machine.addr().to_string()));
        Process::spawn("server", command.args(plan.args).envs(plan.env)).expect("it starts")
    };
    plans.into_iter().zip(machines).map(start).collect()
}

/// Requests relay credentials until `iceServers` includes the expected URL.
fn credentials(mut curl: std::process::Command, server: &str, token: &str, expected: &str) -> Value {
    curl.args(["--silent", "--show-error", "--max-time", "30", "--oauth2-bearer", token]);
    curl.args(["--header", "Content-Type: application/json", "--data", r#"{"user":"anna"}"#]);
    curl.arg(format!("{server}/v1/relay/credentials"));

    poll(STEP_TIMEOUT * 4, POLL_INTERVAL * 5, || {
        let output = curl.output().expect("curl runs");
        let issued: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let is_listed = issued["iceServers"].to_string().contains(expected);
        is_listed.then_some(issued).ok_or_else(|| format!("{expected} is not listed: {output:?}"))
    })
}

fn ice_server(issued: &Value, url: &str) -> Value {
    json!({ "urls": url, "username": issued["username"], "credential": issued["password"] })
}

/// A call from a relay-only connection to one that only uses STUN.
fn call_to_unrelayed_peer(issued: &Value, host: &str) -> Value {
    json!({
        "iceServers": [ice_server(issued, &format!("turn:{host}:3478"))],
        "callee": { "iceServers": [{ "urls": format!("stun:{host}:3478") }] },
        "timeout_ms": CALL_TIMEOUT_MS,
    })
}

fn call_with_default_roots(host: &Host, calls: Value) -> Value {
    let profile = tempfile::tempdir().expect("a directory");
    let mut chromium = browser::headless(without_proxy(host.command(browser::PROGRAM)), profile.path());

    make_calls(host, calls, |page| Process::spawn("chromium", chromium.arg(page)).expect("it starts"))
}

/// Checks how the caller, and optionally the callee, reached the relay in a successful call.
#[track_caller]
fn assert_relayed(outcome: &Value, protocols: &[&str]) {
    for (side, protocol) in protocols.iter().enumerate() {
        assert_eq!(outcome["selected"][side]["protocol"], *protocol, "{outcome}");
    }
}
