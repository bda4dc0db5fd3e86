//! Checks that the members of a room receive each other's messages while the infrastructure fails.
//!
//! Each [`member`] broadcasts numbered messages and logs what happens. The [`checks`] compare these
//! logs. `tests/messages/README.md` describes the programs and their output.

mod checks;
mod history;
mod languages;
mod member;
mod rust_member;

use std::panic::{AssertUnwindSafe, catch_unwind};

use meetpoint_lab::Lab;
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};
use meetpoint_test_support::networks::Site;
use serde_json::{Value, json};

use super::deployments::{DEPLOYMENTS, Deployment, Infrastructure, Role};
use super::networks::NETWORKS;
use super::record::Record;
use checks::{eventually, expect_exchange, expect_member_lists};
use member::{Launcher, Member};

const ROOM: &str = "lobby";

#[test]
fn survive_a_seed_restart_on_port_443() {
    survive_failure("one-seed", "port-443", Role::Seed);
}

#[test]
fn survive_a_home_server_restart_behind_a_seed() {
    survive_failure("one-seed", "symmetric", Role::Server);
}

#[test]
fn survive_the_loss_of_the_leader_behind_a_proxy() {
    survive_failure("replicated", "proxy", Role::Server);
}

#[test]
fn survive_a_reverse_proxy_restart_behind_a_proxy() {
    survive_failure("nginx", "proxy", Role::ReverseProxy);
}

#[test]
fn follow_a_one_way_rule() {
    run("combinations::messages (one-way rule)", |mut lab, record| {
        let site = Site::new(&mut lab);
        let infrastructure = Infrastructure::start_in(lab, deployment("public"), 8080, Vec::new(), record);
        let rule =
            json!({ "from": ["name:speaker"], "to": ["same-room"], "allow": ["protocol:meetpoint-room/1"] });
        set_rule(&infrastructure, &rule);

        let launcher = Launcher::new(&infrastructure, 3);
        let speaker = launcher.rust("speaker", &infrastructure.office.host);
        let listeners = ["left", "right"].map(|name| launcher.rust(name, &site.host));

        for (listener, other) in listeners.iter().zip(listeners.iter().rev()) {
            for recipient in [&speaker, other] {
                eventually(
                    record,
                    &format!("{} is denied access to {}", listener.name, recipient.name),
                    || {
                        let reports = listener.history().reports_about(&recipient.name);
                        if reports.keys().eq(["access_denied"]) {
                            Ok(())
                        } else {
                            Err(format!("{reports:?}"))
                        }
                    },
                );
            }

            let last = speaker.history().last_sent() + 1;
            eventually(record, &format!("{} has all of the speaker's messages", listener.name), || {
                checks::delivery(&speaker.history(), &listener.history(), last)
            });
            assert!(listener.history().received.keys().eq(["speaker"]));
        }
        assert!(speaker.history().received.is_empty());
    });
}

/// Kills a component, and restarts it unless another one can take over.
fn survive_failure(deployment_name: &str, network_name: &str, role: Role) {
    let name = format!("combinations::messages ({deployment_name}/{network_name})");
    let deployment = deployment(deployment_name);
    let network = NETWORKS.iter().find(|network| network.name == network_name).expect("a network");
    for (program, is_needed) in [("nginx", role == Role::ReverseProxy), ("tinyproxy", network.has_proxy())] {
        if is_needed && !is_installed(program) {
            return skip(&name, &format!("{program} is not installed"));
        }
    }

    run(&name, |mut lab, record| {
        let site = (network.site)(&mut lab);
        let mut infrastructure = Infrastructure::start_in(lab, deployment, network.port, Vec::new(), record);
        let access = (network.build)(&site);
        (deployment.publish)(&mut infrastructure);
        infrastructure.wait_until_ready();
        set_rule(&infrastructure, &same_room_rule());

        let inside = Launcher::new(&infrastructure, 3).server(&infrastructure.components[0].address);
        let outside = Launcher::new(&infrastructure, 3).env(access.env.clone());
        let members = [
            inside.rust("desk", &infrastructure.office.host),
            outside.rust("laptop", &site.host),
            outside.rust("tablet", &site.host),
        ];
        let members = members.each_ref();
        expect_exchange(record, "at the start", &members);

        let is_replicated = deployment.count(role) > 1;
        let victim = infrastructure
            .with_role(role)
            .find(|component| !is_replicated || infrastructure.member(component)["role"] == "leader")
            .expect("a component with this role");
        record.note(format_args!("killing {}", victim.program.name));
        victim.program.kill();
        wait_for_broadcasts(record, members[0]);
        if !is_replicated {
            victim.program.start();
            infrastructure.wait_until_ready();
        }

        checks::expect_server_list(
            record,
            &infrastructure,
            infrastructure.server_except(Some(victim)),
            &members,
        );
        expect_exchange(record, "after the failure", &members);
        expect_member_lists(record, &members);
    });
}

/// Runs a test in a new lab. If it fails, prints the timeline and keeps the logs.
fn run(name: &str, test: impl FnOnce(Lab, &Record)) {
    let Some(lab) = lab_or_skip(name) else { return };
    let record = Record::new();

    let outcome = catch_unwind(AssertUnwindSafe(|| test(lab, &record)));
    assert!(outcome.is_ok(), "{name} failed\n{}", record.into_report());
    println!("{}", record.timeline());
}

fn deployment(name: &str) -> &'static Deployment {
    DEPLOYMENTS.iter().find(|deployment| deployment.name == name).expect("a deployment")
}

fn same_room_rule() -> Value {
    json!({ "from": ["*"], "to": ["same-room"], "allow": ["connect"] })
}

/// Allows every node to enter the room, and otherwise only what `rule` allows.
fn set_rule(infrastructure: &Infrastructure, rule: &Value) {
    let rules = json!({ "rules": [{ "from": ["*"], "allow": [format!("room:{ROOM}")] }, rule] });
    let file = infrastructure.office.file("rules.json", &rules.to_string());
    infrastructure.must_operate(&format!("rules set {file}"));
}

/// Makes an outage last until several messages have been sent into it.
fn wait_for_broadcasts(record: &Record, member: &Member) {
    let goal = member.history().last_sent() + 3;
    eventually(record, "broadcasts continue during the outage", || {
        let last = member.history().last_sent();
        if last >= goal { Ok(()) } else { Err(format!("{} stopped at message {last}", member.name)) }
    });
}
