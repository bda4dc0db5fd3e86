//! WireGuard between two machines whose NATs keep them from meeting: its datagrams travel as those of an offered UDP port.

use std::path::Path;
use std::process::Command;

use meetpoint_lab::{Host, NatKind, Process};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};

/// WireGuard's port on the offering machine, and the forwarded port on the other one.
const PORTS: [&str; 2] = ["51820", "51821"];
/// Both ends of the tunnel.
const ADDRS: [&str; 2] = ["10.99.0.1", "10.99.0.2"];

fn run(command: &mut Command, args: &[&str]) -> String {
    let output = command.args(args).output().expect("it runs");
    assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Makes a key; gives the public half.
fn key(file: &Path) -> String {
    let made = "umask 077; wg genkey > \"$0\"; wg pubkey < \"$0\"";
    run(&mut Command::new("sh"), &["-c", made, &file.display().to_string()])
}

/// Starts WireGuard as a program, since not every kernel has it.
fn start(host: &Host, name: &str, key: &Path, [own, other]: [&str; 2], peer: &[&str]) -> Process {
    let mut command = host.command("wireguard-go");
    let running = Process::spawn("wireguard-go", command.env("LOG_LEVEL", "verbose").args(["-f", name]));
    let mut running = running.expect("it starts");
    running
        .expect_line("a sign of life", STEP_TIMEOUT, |line| {
            line.contains("UAPI listener started").then_some(())
        })
        .unwrap_or_else(|error| panic!("{error}"));
    let (key, other) = (key.display().to_string(), format!("{other}/32"));
    run(
        &mut host.command("wg"),
        &[&["set", name, "private-key", &key], peer, &["allowed-ips", &other]].concat(),
    );
    run(&mut host.command("ip"), &["address", "add", &format!("{own}/24"), "dev", name]);
    run(&mut host.command("ip"), &["link", "set", name, "mtu", "1420", "up"]);
    running
}

#[test]
fn wireguard_works_over_an_offered_port() {
    let name = "wireguard_works_over_an_offered_port";
    if !["wg", "wireguard-go"].into_iter().all(is_installed) || !Path::new("/dev/net/tun").exists() {
        return skip(name, "needs /dev/net/tun, and on Debian apt-get install wireguard-tools wireguard-go");
    }
    let Some(mut lab) = lab_or_skip(name) else { return };
    let [home, laptop] = [NatKind::SymmetricRandom; 2].map(|kind| lab.node(kind).expect("a home"));
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::public(&lab, &data.path().join("data"), &[]);
    let start_node = |host: &Host, args: &[&str], says: &str| {
        let mut command = host.command(meetpoint());
        command
            .env("MEETPOINT_RENDEZVOUS", server.url())
            .env("MEETPOINT_JOIN_TOKEN", server.join_token())
            .env("XDG_CONFIG_HOME", data.path().join(host.namespace()));
        let mut running = Process::spawn(says, command.args(args)).expect("it starts");
        running
            .expect_line(says, STEP_TIMEOUT, |line| line.contains(says).then_some(()))
            .unwrap_or_else(|error| panic!("{error}"));
        running
    };
    let offer = format!("wg=udp:{}", PORTS[0]);
    let _up = start_node(&home, &["up", "--name", "home", "--offer", &offer], "home offers wg");
    let _forward =
        start_node(&laptop, &["forward", "home:wg", &format!("udp:{}", PORTS[1])], "leads to home:wg");

    // Interface names are also file names, and all machines of the lab share the file system.
    let names = ["a", "b"].map(|end| format!("mp{}{end}", std::process::id()));
    let keys = names.each_ref().map(|name| data.path().join(name));
    let [home_key, laptop_key] = keys.each_ref().map(|file| key(file));
    let [at_home, at_laptop] = ADDRS;
    let peer = ["listen-port", PORTS[0], "peer", &laptop_key];
    let home_end = start(&home, &names[0], &keys[0], [at_home, at_laptop], &peer);
    let peer = ["peer", &home_key, "endpoint", &format!("127.0.0.1:{}", PORTS[1])];
    let laptop_end = start(&laptop, &names[1], &keys[1], [at_laptop, at_home], &peer);
    // The first ping waits for the handshake. The second fills a packet of the tunnel, and the third needs several.
    for len in ["56", "1392", "9000"] {
        run(&mut laptop.command("ping"), &["-c", "3", "-i", "0.2", "-W", "20", "-s", len, at_home]);
    }
    // The WireGuard processes leave a file behind if they are killed.
    for mut running in [home_end, laptop_end] {
        running.terminate().expect("it ends");
    }
}
