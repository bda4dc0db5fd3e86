//! Sessions, usage, quotas and revocations at seeds and foreign servers.

use meetpoint_lab::{Host, Lab, NatKind, Process};
use meetpoint_test_support::binary::send_signal;
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::regions::{offers, uclient};
use super::{CLUSTER, Home};
use crate::lab::relay_quota::Deployment;

const SESSIONS: &str = "/v1/relay/sessions";
const USAGE: &str = "/v1/relay/usage";

fn lab_with_coturn(name: &str) -> Option<Lab> {
    if !is_installed("turnutils_uclient") {
        skip(name, "coturn is not installed");
        return None;
    }
    lab_or_skip(name)
}

fn change(home: &Home, method: &str, path: &str, body: &str) -> u16 {
    home.server.operate(&home.host, method, path, body).0
}

fn has_traffic(page: &Value, client: &Host) -> bool {
    let source = format!("{}:", client.public_addr());
    let mut sessions = page["items"].as_array().into_iter().flatten();
    sessions.any(|session| {
        session["client"].as_str().is_some_and(|addr| addr.starts_with(&source))
            && session["to_peer"]["bytes"] != 0
    })
}

/// Starts a call of the user `alice` through `relay`, and waits for its traffic.
fn call(home: &Home, relay: &Host, client: &Host) -> Process {
    let entry = offers(home, "region", "eu", &[relay]);
    let call = Process::spawn("call", &mut uclient(client, &entry, "udp", "100000")).expect("it starts");
    home.wait_for(SESSIONS, |page| has_traffic(page, client));
    call
}

#[test]
fn a_seed_obeys_kills_revocations_and_quotas_and_is_named_when_silent() {
    let Some(mut lab) = lab_with_coturn("a_seed_obeys_kills_revocations_and_quotas") else { return };
    let (home, _office) = Home::in_office(&mut lab, &[]);
    let client = lab.node(NatKind::Open).expect("a host");
    let seed = home.add_seed("cloud", lab.server());
    let _first = call(&home, lab.server(), &client);
    let session = home.get(SESSIONS)["items"][0].clone();
    assert_eq!(
        json!([session["relay"], session["cluster"], session["user"]]),
        json!(["seed:cloud", "default", "alice"])
    );
    let path = format!("{SESSIONS}/{}", session["id"].as_str().expect("an id"));
    assert_eq!([(); 2].map(|()| change(&home, "DELETE", &path, "")), [204, 404]);
    home.run("relay revoke alice");
    home.wait_for(SESSIONS, |page| page["items"] == json!([]) && page["missing"] == json!([]));

    let _second = call(&home, lab.server(), &client);
    home.wait_for(USAGE, |page| page["items"][0]["user"] == "alice");
    assert_eq!(home.get("/v1/relay/refusals")["missing"], json!([]));
    home.wait_for("/v1/relay/endpoints", |list| list.to_string().contains("seed:cloud"));
    assert_eq!(change(&home, "PUT", "/v1/relay/quotas/alice", r#"{"bytes_per_day": 1}"#), 204);
    home.wait_for(SESSIONS, |page| page["items"] == json!([]) && page["missing"] == json!([]));

    let silent = json!([{ "relay": "seed:cloud", "cluster": "default", "reason": "silent" }]);
    for (signal, state) in [(Signal::SIGSTOP, "failing"), (Signal::SIGKILL, "down")] {
        send_signal(seed.id(), signal);
        home.wait_for("/v1/sites", |sites| sites["items"][1]["state"] == state);
        assert_eq!(home.get(SESSIONS)["missing"], silent);
        assert_eq!(change(&home, "DELETE", &path, ""), 503);
    }
}

#[test]
fn a_foreign_server_keeps_its_own_sessions_from_a_home_server() {
    let Some(mut lab) = lab_with_coturn("a_foreign_server_keeps_its_own_sessions") else { return };
    let (home, _office) = Home::in_office(&mut lab, &[]);
    let [guest, local] = [(); 2].map(|()| lab.node(NatKind::Open).expect("a host"));
    let foreign = format!("default={}", home.get(CLUSTER)["public_key"].as_str().expect("a key"));
    let far = Home::start(lab.server(), &["--public", "20.0.0.1", "--foreign-cluster", &foreign]);
    home.run("seeds put far@20.0.0.1:8080");
    let _calls = [call(&far, lab.server(), &local), call(&home, lab.server(), &guest)];
    assert!(!has_traffic(&home.get(SESSIONS), &local));
    home.run("relay revoke alice");
    far.wait_for(SESSIONS, |page| has_traffic(page, &local) && !has_traffic(page, &guest));
    home.wait_for("/v1/sites", |sites| sites["items"][1]["allocations"] == 0);
    for server in [&home, &far] {
        server.wait_for(USAGE, |page| page["items"][0]["user"] == "alice" && page["items"][1].is_null());
    }
}

#[test]
fn node_quotas_apply_at_a_seed() {
    let Some(mut lab) = lab_or_skip("node_quotas_apply_at_a_seed") else { return };
    let (home, _office) = Home::in_office(&mut lab, &[]);
    let hosts = [(); 2].map(|()| lab.node(NatKind::SymmetricRandom).expect("a host"));
    let _seed = home.add_seed("cloud", lab.server());

    let url = format!("https://{}:8080", lab.server().public_addr());
    Deployment { server: &home.server, operator: &home.host, url }.check_quota(hosts.each_ref(), None);
}
