//! `meetpoint netcheck` behind each kind of NAT: its report must match the measurement of the lab's own probe.

use std::path::Path;
use std::process::Stdio;

use meetpoint_lab::probe::{Dependence, Measurement};
use meetpoint_lab::{Host, Lab, NatKind};
use meetpoint_test_support::binary::{Server, meetpoint};
use meetpoint_test_support::lab::lab_or_skip;
use serde_json::{Value, json};

/// The expected behaviour of this kind of NAT, in netcheck's terms.
fn expected(kind: NatKind) -> Value {
    let Measurement::Passes(behavior) = kind.promise() else {
        return json!({ "mapping": null, "filtering": null, "depth": null, "class": null, "refused": "unreachable" });
    };
    let mapping = match (behavior.translated, behavior.mapping) {
        (false, _) => "none",
        (true, Dependence::Nothing) => "endpoint-independent",
        (true, Dependence::Address) => "address-dependent",
        (true, Dependence::AddressAndPort) => "address-and-port-dependent",
    };
    let (filtering, class) = match behavior.filtering {
        Dependence::Nothing => ("endpoint-independent", "PublicReachable"),
        Dependence::Address => ("address-dependent", "Private"),
        Dependence::AddressAndPort => ("address-and-port-dependent", "Private"),
    };
    let depth = match kind {
        NatKind::Open => Value::Null,
        NatKind::DoubleNat => json!({ "at_most": 2, "proven": false }),
        _ => json!({ "at_most": 1, "proven": false }),
    };
    json!({ "mapping": mapping, "filtering": filtering, "depth": depth, "class": class, "refused": null })
}

/// Like [`expected`], without the findings that require a second server address.
fn expected_with_one_address(kind: NatKind) -> Value {
    let mut summary = expected(kind);
    for property in ["mapping", "filtering"] {
        if summary[property] == "endpoint-independent" || summary[property] == "address-dependent" {
            summary[property] = Value::Null;
        }
    }

    if summary["class"] == "PublicReachable" {
        summary["class"] = json!(if kind == NatKind::Open { "PublicUndefined" } else { "Private" });
    }
    summary
}

/// The port mapping protocols that this kind of router offers: PCP, NAT-PMP, UPnP.
fn protocols(kind: NatKind) -> [bool; 3] {
    match kind {
        NatKind::UpnpRouter => [false, false, true],
        NatKind::PcpRouter => [true, true, false],
        _ => [false; 3],
    }
}

#[test]
fn netcheck_reports_only_what_one_address_proves() {
    let Some(lab) = lab_or_skip("netcheck_reports_only_what_one_address_proves") else { return };
    check_each_kind(lab, Server::on_the_internet, expected_with_one_address);
}

#[test]
fn netcheck_identifies_each_kind_of_nat_with_two_addresses() {
    let Some(lab) = lab_or_skip("netcheck_identifies_each_kind_of_nat_with_two_addresses") else { return };
    check_each_kind(lab, Server::with_two_addresses, expected);
}

fn check_each_kind(mut lab: Lab, serve: fn(&Lab, &Path, &[&str]) -> Server, expected: fn(NatKind) -> Value) {
    let data = tempfile::tempdir().expect("a directory");
    let server = serve(&lab, data.path(), &[]);
    let token = server.join_token();
    let url = server.url();
    let hosts: Vec<(NatKind, Host)> =
        NatKind::ALL.iter().map(|kind| (*kind, lab.node(*kind).expect("a host"))).collect();
    let check = |(kind, host): &(NatKind, Host)| {
        let mut command = host.command(meetpoint());
        command.args(["netcheck", "--rendezvous", &url, "--join-token", &token, "--json"]);
        let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs");
        (*kind, host.public_addr(), child)
    };
    let running: Vec<_> = hosts.iter().map(check).collect();
    for (kind, public, child) in running {
        let output = child.wait_with_output().expect("it ends");
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(0), "{kind:?}: {said}");
        let found: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        let summary = json!({
            "mapping": found["nat"]["mapping"],
            "filtering": found["nat"]["filtering"],
            "depth": found["nat"]["depth"],
            "class": found["class"],
            "refused": found["refused"],
        });
        assert_eq!(summary, expected(kind), "{kind:?}: {found}");
        let ports = &found["port_mapping"];
        assert_eq!(
            ["pcp", "nat_pmp", "upnp"].map(|name| ports[name] == true),
            protocols(kind),
            "{kind:?}: {ports}"
        );
        let external = protocols(kind).contains(&true).then(|| public.to_string());
        assert_eq!(
            (ports["external"].as_str(), ports["opens"] == true),
            (external.as_deref(), external.is_some())
        );
        let first = &found["servers"][0];
        let passes_udp = kind != NatKind::UdpBlocked;
        let reached = ["control", "udp", "tcp", "tls"].map(|way| first[way]["ok"] == true);
        assert_eq!(reached, [true, passes_udp, true, true], "{kind:?}: {first}");
        assert_eq!(found["udp_blocked"], !passes_udp, "{kind:?}: {found}");
        let mapped = found["mapped"].as_str().unwrap_or_default();
        assert_eq!(mapped.starts_with(&format!("{public}:")), passes_udp, "{kind:?}: {found}");
    }
}

/// The cases: a silent router, two routers of which the first is silent, two that reveal their addresses, and one that answers from its
/// public address.
#[test]
fn netcheck_finds_the_routers_that_translate() {
    let Some(mut lab) = lab_or_skip("netcheck_finds_the_routers_that_translate") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, data.path(), &[]);
    let (url, token) = (server.url(), server.join_token());
    let silence = "add table ip mute; add chain ip mute out { type filter hook output priority filter; }; \
                   add rule ip mute out ip protocol icmp drop";
    let one_by_its_name = "one NAT (the first router responds from the public address)";
    let two_at_most = "probably at most 2 NATs";
    let cases: [(NatKind, &[&str], &str); 4] = [
        (NatKind::PortRestricted, &["nft", silence], "unknown"),
        (NatKind::DoubleNat, &["nft", silence], "unknown"),
        (NatKind::DoubleNat, &[], two_at_most),
        (NatKind::PortRestricted, &["ip", "route"], one_by_its_name),
    ];
    let mut hosts = Vec::new();
    for (kind, change, ..) in &cases {
        let mut gateway = lab.gateway(*kind).expect("a gateway");
        let host = lab.host_behind(&mut gateway).expect("a host");
        let [a, b, c, _] = host.addr().octets();
        let (lan, public) = (format!("{a}.{b}.{c}.0/24"), gateway.addr().to_string());
        let more: &[&str] = match change {
            // The router answers its LAN from its public address.
            ["ip", ..] => &["replace", &lan, "dev", "lan", "src", &public],
            _ => &[],
        };
        if let [program, args @ ..] = change {
            let status = lab.router(&gateway).command(program).args(args).args(more).status();
            assert!(status.expect("it runs").success(), "{change:?}");
        }
        hosts.push(host);
    }
    let check = |host: &Host| {
        let mut command = host.command(meetpoint());
        command.args(["netcheck", "--rendezvous", &url, "--join-token", &token]);
        command.stdout(Stdio::piped()).spawn().expect("it runs")
    };
    let running: Vec<_> = hosts.iter().map(check).collect();
    for (running, (kind, change, words)) in running.into_iter().zip(&cases) {
        let text = running.wait_with_output().expect("it ends").stdout;
        let text = String::from_utf8(text).expect("text");
        let line = text.lines().find_map(|line| line.strip_prefix("depth")).expect("a line about it");
        assert!(line.trim_start().starts_with(words), "{kind:?} {change:?}: {text}");
    }
}

#[test]
fn netcheck_reports_an_unreachable_server() {
    let output = std::process::Command::new(meetpoint())
        .args(["netcheck", "--rendezvous", "http://127.0.0.1:1", "--json"])
        .output()
        .expect("the binary runs");
    assert_eq!(output.status.code(), Some(4), "{output:?}");
    let found: Value = serde_json::from_slice(&output.stdout).expect("JSON all the same");
    assert_eq!(found["servers"][0]["control"]["ok"], false, "{found}");
    assert_eq!(found["udp_blocked"], Value::Null, "silence of everything is no verdict: {found}");
}
