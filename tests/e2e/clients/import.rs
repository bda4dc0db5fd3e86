//! Compares coturn with a server that has imported the same configuration.
//!
//! Whatever Meetpoint accepts, coturn must accept too, unless the import has warned about it.

mod probe;

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use meetpoint_lab::{Host, Lab, NatKind, Process, SERVER_ADDRS};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};
use meetpoint_test_support::poll::poll;
use meetpoint_test_support::rng::SeededRng;
use meetpoint_turn::Transport;

use probe::{Probe, Request, SECRET};

const CONFIGURATIONS: u64 = 16;
/// How long Meetpoint may take to respond. If it is slower, the probe is not compared.
const SILENCE: Duration = Duration::from_millis(500);
const CONCURRENT_PROBES: usize = 21;
const PORTS: [u16; 7] = [3478, 3479, 4000, 4001, 5000, 5349, 8080];
const PEERS: [[u8; 4]; 10] = [
    [0, 0, 0, 1],
    [10, 1, 2, 3],
    [10, 9, 9, 9],
    [30, 0, 0, 1],
    [30, 1, 0, 1],
    [31, 0, 0, 0],
    [127, 0, 0, 1],
    [169, 254, 0, 9],
    [192, 168, 0, 1],
    [224, 0, 0, 9],
];

/// A configuration has one of the alternatives of each line, or none of them.
const CHOICES: &[&[&str]] = &[
    &["listening-ip=20.0.0.1", "listening-ip=20.0.0.1 listening-ip=20.0.0.2"],
    &["listening-port=4000"],
    &["tls-listening-port=5000"],
    &["cert=CERT pkey=KEY", "cert=CERT pkey=KEY", "cert=CERT pkey=KEY no-tls"],
    &["no-tcp", "no-udp"],
    &["no-stun", "secure-stun", "no-rfc5780", "no-stun-backward-compatibility", "mobility", "stun-only"],
    &["no-tcp-relay", "no-multicast-peers", "allow-loopback-peers"],
    &["denied-peer-ip=30.0.0.0-30.0.255.255", "denied-peer-ip=0.0.0.0-255.255.255.255"],
    &["denied-peer-ip=10.0.0.0-10.255.255.255", "denied-peer-ip=30.0.0.2-31.0.0.0"],
    &["allowed-peer-ip=10.1.2.3", "allowed-peer-ip=30.0.0.0-30.0.0.255", "allowed-peer-ip=0.0.0.1-255.0.0.0"],
];

fn generate(seed: u64, dir: &Path) -> Vec<String> {
    let mut random = SeededRng::new(seed);
    let mut text = format!("use-auth-secret static-auth-secret={SECRET} realm=example.test no-cli");
    for choices in CHOICES {
        text += " ";
        text += choices.get(random.below(choices.len() as u64 + 1) as usize).unwrap_or(&"");
    }

    let path = |name: &str| dir.join(name).display().to_string();
    let text = text.replace("CERT", &path("cert.pem")).replace("KEY", &path("key.pem"));
    text.split_whitespace().map(str::to_owned).collect()
}

/// Returns the text to import, and the shell command that starts coturn with it.
fn render(seed: u64, options: &[String]) -> (String, String) {
    const FILES: &str = "--pidfile turn.pid --db turndb --log-file stdout";
    if seed.is_multiple_of(2) {
        return (options.join("\n"), format!("exec turnserver -c ./input {FILES}"));
    }

    let flag =
        |option: &String| format!("--{option}").replace("--listening-ip=", "-L ").replace("--realm=", "-r");
    let lines: Vec<_> =
        options.chunks(2).map(|pair| pair.iter().map(flag).collect::<Vec<_>>().join(" ")).collect();
    let command = format!("turnserver -n {FILES} {}", lines.join(" \\\n  "));
    (command.clone(), format!("exec {command}"))
}

/// Returns the probes that Meetpoint accepts.
fn accepted_probes() -> Vec<Probe> {
    let mut probes = Vec::new();
    for (ip, port) in SERVER_ADDRS.into_iter().flat_map(|ip| PORTS.map(|port| (ip, port))) {
        for transport in [Transport::Udp, Transport::Tcp, Transport::Tls] {
            let server = SocketAddr::from((ip, port));
            probes.extend([Request::Binding, Request::Allocate].map(|request| Probe {
                server,
                transport,
                request,
            }));
        }
    }
    let mut probes = keep_accepted(&probes);

    let features = [Request::Classic, Request::Discovery, Request::Mobility, Request::TcpRelay];
    let peers = PEERS.into_iter().map(Ipv4Addr::from).chain(SERVER_ADDRS).map(Request::Permission);
    let requests: Vec<_> = features.into_iter().chain(peers).collect();

    let listener = probes.iter().find(|probe| probe.request == Request::Allocate).or(probes.first()).copied();
    let listener = listener.expect("the server should have a listener");
    let others = requests.into_iter().map(|request| Probe { request, ..listener });
    probes.extend(keep_accepted(&others.collect::<Vec<_>>()));
    probes
}

/// Sends a few probes at a time. The threads inherit the network namespace.
fn keep_accepted(probes: &[Probe]) -> Vec<Probe> {
    let mut accepted = Vec::new();
    for batch in probes.chunks(CONCURRENT_PROBES) {
        thread::scope(|scope| {
            let start = |probe: Probe| scope.spawn(move || probe.is_accepted(SILENCE).then_some(probe));
            let threads: Vec<_> = batch.iter().copied().map(start).collect();
            accepted.extend(threads.into_iter().filter_map(|thread| thread.join().expect("a result")));
        });
    }
    accepted
}

fn is_warned_about(probe: &Probe, warnings: &str) -> bool {
    let is_udp = probe.transport == Transport::Udp;
    let alternate_port = format!("also listens on UDP port {}", probe.server.port());

    (is_udp && warnings.contains(&alternate_port))
        || match probe.request {
            Request::Binding => {
                warnings.contains("Binding requests are always accepted")
                    || (is_udp && warnings.contains("STUN over UDP remains enabled"))
                    || (probe.server.port() == 8080 && warnings.contains("HTTP port also responds to STUN"))
            }
            Request::Classic => warnings.contains("RFC 3489"),
            Request::Discovery => warnings.contains("RFC 5780"),
            Request::Mobility => warnings.contains("RFC 8016"),
            Request::Allocate | Request::TcpRelay | Request::Permission(_) => false,
        }
}

/// Returns the number of probes that both servers have accepted.
fn compare(lab: &Lab, client: &Host, seed: u64) -> usize {
    let dir = tempfile::tempdir().expect("a directory");
    let write = |name: &str, text: &[u8]| fs::write(dir.path().join(name), text).expect("a file");
    let certified =
        rcgen::generate_simple_self_signed(["turn.example.test".to_owned()]).expect("a certificate");
    write("cert.pem", certified.cert.pem().as_bytes());
    write("key.pem", certified.signing_key.serialize_pem().as_bytes());

    let (text, start_coturn) = render(seed, &generate(seed, dir.path()));
    write("input", text.as_bytes());
    let import =
        Command::new(meetpoint()).current_dir(dir.path()).args(["config", "import", "input"]).output();
    let import = import.expect("the binary should run");
    assert!(import.status.success(), "seed {seed}: {import:?}");
    write("meetpoint.toml", &import.stdout);

    let mut command = lab.server().command(meetpoint());
    command.current_dir(dir.path());
    let mut server =
        Server::start(command, &dir.path().join("data"), &["--config=meetpoint.toml", "--drain-timeout=0s"]);
    let mut probes = client.run_in(accepted_probes).expect("the host");
    server.process.terminate().expect("it exits");

    let warnings = String::from_utf8_lossy(&import.stderr);
    probes.retain(|probe| !is_warned_about(probe, &warnings));

    let mut command = lab.server().command("sh");
    let _coturn = Process::spawn("coturn", command.current_dir(dir.path()).args(["-c", &start_coturn]))
        .expect("it starts");
    for probe in &probes {
        poll(STEP_TIMEOUT, Duration::from_millis(100), || {
            let is_accepted = client.run_in(|| probe.is_accepted(SILENCE * 4)).expect("the host");
            is_accepted
                .then_some(())
                .ok_or_else(|| format!("seed {seed}: only Meetpoint accepts {probe:?}\n{text}\n{warnings}"))
        });
    }
    probes.len()
}

#[test]
fn an_import_accepts_nothing_that_coturn_rejects_without_a_warning() {
    let name = "an_import_accepts_nothing_that_coturn_rejects_without_a_warning";
    if !is_installed("turnserver") {
        return skip(name, "needs coturn: on Debian, apt-get install coturn");
    }
    let Some(mut lab) = lab_or_skip(name) else { return };
    lab.add_second_address().expect("a second address");
    let client = lab.node(NatKind::Open).expect("a host");

    let compared: usize = (0..CONFIGURATIONS).map(|seed| compare(&lab, &client, seed)).sum();
    assert!(compared > 50, "only {compared} probes were compared");
}
