//! Sixteen members in four languages, each behind its own NAT, go through overlapping failures.
//!
//! Every outage is shorter than the two minutes for which messages are kept, so only the messages
//! from and to the removed member may be lost.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, thread};

use meetpoint_lab::{Lab, NatKind};
use meetpoint_test_support::binary::meetpoint;
use meetpoint_test_support::browser::{Browser, PACKAGE_VARIABLE, package, source_file};
use meetpoint_test_support::command::{shell, succeeds};
use meetpoint_test_support::networks::Site;

use super::checks::{eventually, expect_exchange, expect_excluded, expect_member_lists, expect_server_list};
use super::member::{Launcher, Member};
use super::rust_member::{FLOOD_RECIPIENT, INTERVAL, MESSAGE_BYTES};
use super::{ROOM, deployment, run, same_room_rule, set_rule, wait_for_broadcasts};
use crate::combinations::deployments::Infrastructure;
use crate::combinations::pages::server_env;
use crate::combinations::record::Record;

/// Each name starts with the member's runtime. The browsers start first, while the machine is idle.
const MEMBERS: [(&str, NatKind); 16] = [
    ("page-1", NatKind::PortRestricted),
    ("page-2", NatKind::PortRestricted),
    ("rust-1", NatKind::PortRestricted),
    ("rust-2", NatKind::PortRestricted),
    ("rust-3", NatKind::PortRestricted),
    ("rust-4", NatKind::SymmetricRandom),
    ("python-1", NatKind::PortRestricted),
    ("python-2", NatKind::PortRestricted),
    ("python-3", NatKind::PortRestricted),
    ("python-4", NatKind::UdpBlocked),
    ("c-1", NatKind::PortRestricted),
    ("c-2", NatKind::PortRestricted),
    ("c-3", NatKind::PortRestricted),
    ("node-1", NatKind::PortRestricted),
    ("node-2", NatKind::PortRestricted),
    ("node-3", NatKind::UdpBlocked),
];

const FROZEN: [&str; 2] = [FLOOD_RECIPIENT, "page-2"];
const FLOODER: &str = "rust-1";
const REMOVED: &str = "python-1";
/// The member that loses its direct paths.
const REROUTED: &str = "c-1";

const FREEZE_TIME: Duration = Duration::from_secs(60);
/// This is three times the limit of one queue, and less than a fifth of the flood.
const MAX_GROWTH_BYTES: u64 = 48 << 20;

#[test]
#[ignore = "`tests/run --only languages` builds what it needs"]
fn sixteen_members_survive_overlapping_failures() {
    if Browser::Chromium.is_available_for(module_path!()) {
        run(module_path!(), play);
    }
}

fn play(mut lab: Lab, record: &Record) {
    let site = Site::new(&mut lab);
    let infrastructure = Infrastructure::start_in(lab, deployment("public"), 8080, server_env(&site), record);
    let server = &infrastructure.components[0];
    set_rule(&infrastructure, &same_room_rule());

    let members = start_members(&infrastructure, &site, record);
    let named = |name: &str| members.iter().find(|member| member.name == name).expect("a member");
    let except = |names: &[&str]| -> Vec<&Member> {
        members.iter().filter(|member| !names.contains(&member.name.as_str())).collect()
    };

    let baseline: Vec<_> = members.iter().map(Member::memory_bytes).collect();
    let sent_at_start = BTreeMap::from(MEMBERS.map(|(name, _)| (name, named(name).history().last_sent())));
    let sent_since_start = |name: &str| named(name).history().last_sent() - sent_at_start[name];

    drop_direct_paths(&infrastructure, &site, record);
    thread::scope(|scope| {
        let set_frozen = |is_frozen: bool| {
            for name in FROZEN {
                named(name).set_frozen(is_frozen);
            }
            record.note(format_args!("{FROZEN:?} are {}", if is_frozen { "frozen" } else { "running" }));
        };
        set_frozen(true);
        scope.spawn(move || {
            thread::sleep(FREEZE_TIME);
            set_frozen(false);
        });

        flood(record, named(FLOODER));
        expect_exchange(record, "during the freeze", &except(&FROZEN));

        record.note("killing the server");
        server.program.kill();
        wait_for_broadcasts(record, named(FLOODER));
        server.program.start();
        infrastructure.wait_until_ready();
        expect_exchange(record, "after the server's restart", &except(&FROZEN));

        infrastructure.must_operate(&format!("rooms remove {ROOM} {REMOVED}"));
        record.note(format_args!("{REMOVED} is removed"));
    });

    let remaining = except(&[REMOVED]);
    expect_exchange(record, "after the freeze", &remaining);
    for name in FROZEN {
        let lag = sent_since_start(FLOODER).saturating_sub(sent_since_start(name));
        assert!(INTERVAL * lag as u32 > FREEZE_TIME / 2, "{name} kept sending while it was frozen");
    }

    expect_member_lists(record, &remaining);
    expect_server_list(record, &infrastructure, server, &remaining);
    expect_flood_delivered(record, named(FLOODER), named(FLOOD_RECIPIENT));
    expect_excluded(record, named(REMOVED), &remaining);
    expect_exchange(record, "at the end", &remaining);

    for (member, before) in members.iter().zip(baseline) {
        expect_bounded_memory(record, member, before);
    }
}

/// Adds one member at a time, because 240 concurrent handshakes in debug builds overload a machine.
fn start_members(infrastructure: &Infrastructure, site: &Site, record: &Record) -> Vec<Member> {
    let python =
        PathBuf::from(env::var_os("MEETPOINT_PYTHON").expect("MEETPOINT_PYTHON is set")).join("python");
    let c_member = compile_c_member(site.folder.path());
    let authority = site.folder.path().join("authority.pem").display().to_string();
    let launcher =
        Launcher::new(infrastructure, 1).env(vec![(PACKAGE_VARIABLE, package().display().to_string())]);

    let mut members = Vec::new();
    for (name, nat) in MEMBERS {
        let host = if name == REROUTED {
            site.host.clone()
        } else {
            infrastructure.lab.lock().node(nat).expect("a host")
        };

        members.push(match name.split_once('-') {
            Some(("page", _)) => launcher.page(name, &host, &authority, record),
            Some(("python", _)) => {
                launcher.process(name, &host, &python, &source_file("tests/messages/member.py"))
            }
            Some(("node", _)) => {
                launcher.process(name, &host, "node", &source_file("tests/messages/node.mjs"))
            }
            Some(("c", _)) => launcher.process(name, &host, &c_member, ""),
            _ => launcher.rust(name, &host),
        });
        expect_exchange(record, &format!("after {name} has entered"), &members.iter().collect::<Vec<_>>());
    }
    members
}

fn compile_c_member(directory: &Path) -> PathBuf {
    let executable = directory.join("member");
    let libraries = meetpoint().parent().expect("a directory").display();

    let mut command = Command::new("cc");
    command.args(["-Wall", "-Wextra", "-Werror", "-I", &source_file("sdk/c"), "-o"]).arg(&executable);
    command.arg(source_file("tests/messages/member.c"));
    command.args([&format!("-L{libraries}"), &format!("-Wl,-rpath,{libraries}"), "-lmeetpoint", "-lpthread"]);
    succeeds(&mut command);
    executable
}

/// Waits until messages reach a site without the relay, and then blocks all of its UDP traffic.
fn drop_direct_paths(infrastructure: &Infrastructure, site: &Site, record: &Record) {
    let server = infrastructure.components[0].program.host.addr();
    let rules = format!(
        "nft 'table ip routes {{ chain inbound {{ type filter hook input priority 0; \
         ip saddr != {server} udp length {MESSAGE_BYTES}-{} counter; }}; }}'",
        MESSAGE_BYTES + 200
    );
    shell(&site.host, &rules);
    eventually(record, &format!("{REROUTED} receives messages directly"), || {
        let listing = shell(&site.host, "nft list table ip routes");
        if listing.contains("packets 0 ") { Err(listing) } else { Ok(()) }
    });

    shell(
        &site.router,
        "nft 'table inet no_udp { chain through { type filter hook forward priority -10; \
         meta l4proto udp drop; }; }'",
    );
    record.note(format_args!("{REROUTED} has lost its direct paths"));
}

/// Overflows the queue for a frozen member, and measures the sender's memory while it is full.
fn flood(record: &Record, sender: &Member) {
    let before = sender.memory_bytes();
    sender.start_flood();

    eventually(record, "the flood has finished", || match sender.history().bulk_sent {
        Some(1..=16) => Ok(()),
        Some(count) => panic!("{count} MiB were accepted for a frozen member"),
        None => Err(format!("{} is still sending", sender.name)),
    });
    expect_bounded_memory(record, sender, before);
}

fn expect_flood_delivered(record: &Record, sender: &Member, recipient: &Member) {
    eventually(record, "the accepted part of the flood has arrived", || {
        let sent = sender.history().bulk_sent;
        let received = recipient.history().bulk_received;
        if sent == Some(received) { Ok(()) } else { Err(format!("{received} of {sent:?}")) }
    });
}

fn expect_bounded_memory(record: &Record, member: &Member, before: u64) {
    let after = member.memory_bytes();
    let change = format!("the memory of {} went from {} to {} KiB", member.name, before >> 10, after >> 10);
    assert!(after <= before + MAX_GROWTH_BYTES, "{change}");
    record.note(change);
}
