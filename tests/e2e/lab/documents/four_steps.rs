//! Follows the README's four steps on a server with one address, and then connects a phone to a home.
//! A second phone then connects to the first, which requires the relay.

use meetpoint_lab::{Host, Lab, NatKind, Process};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, meetpoint};
use meetpoint_test_support::command::{shell, succeeds};
use meetpoint_test_support::lab::lab_or_skip;
use meetpoint_test_support::networks::enable_hairpinning;
use meetpoint_test_support::poll::{POLL_INTERVAL, poll};

use super::{PRELUDE, blocks, home_directory, isolated_shell, source, steps};

/// The only instruction that is not a command, and a firewall that implements it.
const FIREWALL_INSTRUCTION: &str = "Allow inbound TCP port 8080 and UDP ports 3478 and 3479.";
const FIREWALL: &str = "table ip firewall { chain inbound { type filter hook input priority 0; policy drop; \
                        iif lo accept; ct state established,related accept; \
                        tcp dport 8080 accept; udp dport { 3478, 3479 } accept; }; }";

#[test]
fn on_a_machine_with_one_address() {
    let Some(mut lab) = lab_or_skip("on_a_machine_with_one_address") else { return };
    let server = lab.node(NatKind::Open).expect("a host");

    check(&mut lab, &server, "up");
}

#[test]
fn behind_a_one_to_one_nat() {
    for has_hairpinning in [true, false] {
        let Some(mut lab) = lab_or_skip("behind_a_one_to_one_nat") else { return };
        let mut cloud = lab.gateway(NatKind::PortRestricted).expect("a gateway");
        let server = lab.host_behind(&mut cloud).expect("a host");
        let rules = format!(
            "table ip cloud {{ chain inbound {{ type nat hook prerouting priority -110; \
             iifname wan dnat to {}; }}; }}",
            server.addr()
        );
        succeeds(lab.router(&cloud).command("nft").arg(rules));
        if has_hairpinning {
            enable_hairpinning(&lab, &cloud, &server);
        }

        check(&mut lab, &server, if has_hairpinning { "up" } else { "seed_unreachable" });
    }
}

/// `probe_result` is the seed's status or reason once the server has tried to reach it.
fn check(lab: &mut Lab, server: &Host, probe_result: &str) {
    let public = server.public_addr().to_string();
    let readme = source("README.md").replace("203.0.113.10", &public);
    let section = readme.split("\n## ").find(|section| section.starts_with("From private to public"));
    let section = section.expect("the README should contain the four steps");
    assert!(section.contains(FIREWALL_INSTRUCTION), "the README opens other ports");
    succeeds(server.command("nft").arg(FIREWALL));

    let home = home_directory();
    let script = format!("{PRELUDE}{}echo; echo finished; wait", steps(&blocks(section)));
    let mut command = isolated_shell(server.command("unshare"), home.path());
    let mut terminal = Process::spawn("README", command.arg(script)).expect("the shell starts");
    let finished = terminal.expect_line("the last step", 4 * STEP_TIMEOUT, |line| {
        assert!(!line.contains(r#""down""#), "{line}");
        (line == "finished").then_some(())
    });
    finished.unwrap_or_else(|error| panic!("{error}"));

    let run = |line: &str| shell(server, &format!("export HOME={}; cd; {line}", home.path().display()));
    let wait_for_seed = |value: &str| {
        poll(STEP_TIMEOUT, POLL_INTERVAL, || {
            let seed = run("curl http://127.0.0.1:8080/v1/clusters/default/seeds/main \
                            -H \"Authorization: Bearer $(cat meetpoint-data/admin-token)\"");
            assert!(!seed.contains(r#""down""#), "{seed}");
            seed.contains(&format!("\"{value}\"")).then_some(()).ok_or(seed)
        });
    };
    wait_for_seed(probe_result);

    poll(STEP_TIMEOUT, POLL_INTERVAL, || {
        let printed = run("cat said-*");
        let is_upgraded = printed.contains("the cluster is now PUBLIC")
            && (probe_result != "up" || printed.contains("reachability: hole punching"));
        is_upgraded.then_some(()).ok_or(printed)
    });

    let url = format!("https://{public}:8080");
    let token = run("cat meetpoint-data/join-token");
    let mut start = |kind, name: &str, flags: &[&str]| {
        let host = lab.node(kind).expect("a host");
        Node::start(host.command(meetpoint()), &url, name, Some(token.trim()), flags)
    };
    let _desktop = start(NatKind::PortRestricted, "desktop", &["--echo"]);
    let mut phone = start(NatKind::SymmetricRandom, "phone", &["--connect", "desktop", "--echo"]);
    phone.event_where("path", |path| path["kind"] == "direct");
    phone.event("echo");

    let mut tablet = start(NatKind::SymmetricRandom, "tablet", &["--connect", "phone"]);
    assert_eq!(tablet.event("path")["kind"], "relayed");
    tablet.event("echo");

    wait_for_seed("up");
    let status = run("curl http://127.0.0.1:8080/v1/status");
    assert!(status.contains(r#""warnings":[]"#), "{status}");
    let logs = run("cat said-*");
    assert!(!logs.contains("failed to establish link") && !logs.contains("Not Found"), "{logs}");
}
