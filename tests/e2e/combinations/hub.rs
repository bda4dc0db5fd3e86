//! Checks that one node can serve many peers in each deployment, with default settings.

use std::time::Instant;

use meetpoint_lab::{Host, Lab, NatKind};
use meetpoint_test_support::binary::example;
use meetpoint_test_support::hub_load::{Tally, Worker, broadcast, distribute};
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};

use super::deployments::{DEPLOYMENTS, Deployment, Infrastructure, Role, SETUP_TIMEOUT};
use super::program::wait_for;
use super::record::Record;
use super::runner::variable;

const PEERS: usize = 200;
const SITES: usize = 10;

/// If there is a relay, the other sites block UDP, so that the hub also has relayed peers.
const SITES_WITH_UDP: usize = 8;

#[test]
fn a_hub_serves_200_peers_in_each_deployment() {
    let selected = variable::<String>("MEETPOINT_CASE");
    let mut failures = Vec::new();

    for deployment in &DEPLOYMENTS {
        let name = format!("combinations::hub ({})", deployment.name);
        if selected.as_deref().is_some_and(|selected| selected != deployment.name) {
            skip(&name, "MEETPOINT_CASE does not select this deployment");
            continue;
        }
        if deployment.count(Role::ReverseProxy) > 0 && !is_installed("nginx") {
            skip(&name, "nginx is not installed");
            continue;
        }
        let Some(lab) = lab_or_skip(&name) else { return };

        eprintln!("running {name}");
        let record = Record::new();
        play(lab, deployment, &record);
        if !record.violations().is_empty() {
            failures.push(format!("{name} failed\n{}", record.into_report()));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn play(lab: Lab, deployment: &Deployment, record: &Record) {
    let mut infrastructure = Infrastructure::start_in(lab, deployment, 8080, Vec::new(), record);
    let mut hub = worker(&infrastructure, &infrastructure.office.host, &infrastructure.components[0].address);
    if !hub.run("serve").errors.is_empty() {
        record.violation("the hub failed to join");
        return;
    }

    (deployment.publish)(&mut infrastructure);
    infrastructure.wait_until_ready();

    let sites_with_udp = if deployment.has_relay { SITES_WITH_UDP } else { SITES };
    let mut sites = Vec::new();
    for (index, entry) in infrastructure.entries().into_iter().cycle().take(SITES).enumerate() {
        let nat = if index < sites_with_udp { NatKind::PortRestricted } else { NatKind::UdpBlocked };
        let host = infrastructure.lab.lock().node(nat).expect("a host");
        sites.push(worker(&infrastructure, &host, entry));
    }
    if !all_succeeded(record, "joins", &distribute(&mut sites, "join", PEERS)) {
        return;
    }

    // Every request must succeed, even while peers are still moving to direct paths.
    let direct = if deployment.has_udp { PEERS / SITES * sites_with_udp } else { 0 };
    let has_finished = wait_for(Instant::now() + SETUP_TIMEOUT, || {
        let pings = broadcast(&mut sites, "ping");
        !all_succeeded(record, "requests", &pings) || pings.direct >= direct
    });
    if !has_finished {
        record.violation(format_args!("fewer than {direct} peers have a direct path"));
    }
}

fn worker(infrastructure: &Infrastructure, host: &Host, server: &str) -> Worker {
    let mut command = host.command(example("hub_load"));
    command
        .env_clear()
        .env("HOME", infrastructure.office.folder.path())
        .env("MEETPOINT_RENDEZVOUS", format!("https://{server}"))
        .env("MEETPOINT_JOIN_TOKEN", &infrastructure.join_token);
    Worker::spawn(&mut command).expect("the example starts")
}

fn all_succeeded(record: &Record, what: &str, tally: &Tally) -> bool {
    let is_complete = tally.responses.len() == PEERS;
    if is_complete {
        record.note(format_args!("{what}: {tally}"));
    } else {
        record.violation(format_args!("some of the {PEERS} {what} failed: {tally}"));
    }
    is_complete
}
