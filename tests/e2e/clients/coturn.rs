//! Runs coturn's client tools against the server.

mod cases;

use std::net::{IpAddr, Ipv6Addr};
use std::process::Command;
use std::thread::{self, ScopedJoinHandle};
use std::time::Duration;

use meetpoint_lab::probe::Measurement;
use meetpoint_lab::{Host, NatKind, Process, SERVER_ADDRS};
use meetpoint_test_support::lab::{in_coturns_words, is_installed, skip};

use crate::clients::document::{Outcome, Table};
use crate::clients::rig::{Credential, RelayPath, Rig, SERVER_IPV6};
use cases::{CASES, Case, Expected, Origin, Run, Tool, turn};

/// Port of coturn's echo peer.
const PEER_PORT: &str = "13480";
/// Timeout for one tool. A run begins within 6 s, lasts a few seconds, and waits 10 s for late messages. All runs are concurrent.
const RUN_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for a client that sends malformed messages; it sends most of them at once.
const MALFORMED_RUN_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a tool to exit after the end of its output.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The server and the hosts on which the tools run.
struct Topology {
    rig: Rig,
    client: (Host, Ipv6Addr),
    peer: (Host, Ipv6Addr),
    /// One host behind each kind of NAT that a case names.
    behind: Vec<(NatKind, Host)>,
    _echo: Process,
}

impl Topology {
    fn start(name: &str, path: RelayPath) -> Option<Self> {
        // Some cases test RFC 5780, and one has to exceed the allocation limit.
        let mut rig = Rig::with_two_addresses(name, path, &["--relay-allocations-per-user", "16"])?;
        let (client, peer) = (rig.public_host(), rig.public_host());
        let mut behind: Vec<(NatKind, Host)> = Vec::new();
        for case in CASES {
            if let Origin::Behind(kind) = case.from
                && behind.iter().all(|(other, _)| *other != kind)
            {
                behind.push((kind, rig.lab.node(kind).expect("a host")));
            }
        }
        let mut echo = peer.0.command("turnutils_peer");
        echo.args(["-p", PEER_PORT, "-L", &peer.0.addr().to_string(), "-L", &peer.1.to_string()]);
        let echo = Process::spawn("turnutils_peer", &mut echo).expect("it starts");
        Some(Self { rig, client, peer, behind, _echo: echo })
    }

    /// The host on which a case runs.
    fn host(&self, from: Origin) -> &Host {
        match from {
            Origin::Public | Origin::PublicOverIpv6 => &self.client.0,
            Origin::Behind(kind) => {
                let found = self.behind.iter().find(|(other, _)| *other == kind);
                &found.expect("a host for each kind that is named").1
            }
        }
    }

    /// Builds the command of a case.
    fn command(&self, case: &Case, credential: &Credential) -> Command {
        let mut command = self.host(case.from).command(case.tool.program());
        command.args(case.options.split_whitespace());
        if case.tool == Tool::Uclient {
            self.add_relaying(&mut command, case, credential);
        }
        let server: IpAddr = match case.from {
            Origin::PublicOverIpv6 => SERVER_IPV6.into(),
            Origin::Public | Origin::Behind(_) => SERVER_ADDRS[0].into(),
        };
        command.arg(server.to_string());
        command
    }

    /// Adds the credential, the certificates and the peer. An option's value comes first, because options that take a value are last in
    /// a case.
    fn add_relaying(&self, command: &mut Command, case: &Case, credential: &Credential) {
        let data = &self.rig.server.data;
        if case.has('E') {
            // The tool verifies nothing unless it has a certificate of its own, which nobody asks it for.
            let (cert, key) = (data.join("tls/cert.pem"), data.join("tls/key.pem"));
            command.arg(&cert).arg("-i").arg(&cert).arg("-k").arg(&key);
        }
        if case.has('W') {
            let secret = std::fs::read_to_string(data.join("credential-secret")).expect("the secret");
            command.args([secret.trim(), "-u", "own"]);
        } else if !case.has('u') {
            command.args(["-u", &credential.username, "-w", &credential.password]);
        }
        if !case.has('m') {
            command.args(["-m", "2"]);
        }
        if !case.has('y') {
            let peer: IpAddr = if case.has('x') { self.peer.1.into() } else { self.peer.0.addr().into() };
            command.args(["-e", &peer.to_string(), "-r", PEER_PORT]);
        }
        // Over TLS the tool reads one message per record and drops the rest, while a server may put several messages into one record.
        // Messages that are half a second apart are never combined.
        let messages = if case.has('S') { ["-n", "5", "-z", "500"] } else { ["-n", "50", "-z", "20"] };
        command.args(messages);
    }

    /// Checks that the server still serves a well-behaved client.
    fn is_serving(&self) -> Result<(), String> {
        let case = turn("-y", "", Expected::Relayed);
        let mut command = self.command(&case, &self.rig.credential("afterwards"));
        Expected::Relayed.judge(&hear(&mut command, RUN_TIMEOUT))
    }
}

/// Runs a tool until it exits or the timeout passes.
fn hear(command: &mut Command, within: Duration) -> ToolOutput {
    let mut process = Process::spawn("coturn's tool", command).expect("it starts");
    let mut lines = Vec::new();
    let keep = |line: &str| -> Option<()> {
        lines.push(line.to_owned());
        None
    };
    let _ = process.expect_line("its end", within, keep);
    let code = process.wait(EXIT_TIMEOUT).ok().and_then(|status| status.code());
    ToolOutput { lines, code }
}

/// A tool's output, and its exit code if it exited by itself.
struct ToolOutput {
    lines: Vec<String>,
    code: Option<i32>,
}

impl ToolOutput {
    fn says(&self, part: &str) -> bool {
        self.lines.iter().any(|line| line.contains(part))
    }

    fn tail(&self) -> String {
        let from = self.lines.len().saturating_sub(8);
        format!("exit code {:?}, last lines:\n    {}", self.code, self.lines[from..].join("\n    "))
    }
}

impl Expected {
    /// Compares the output with the expectation. The error has the actual output.
    fn judge(self, heard: &ToolOutput) -> Result<(), String> {
        let is_so = match self {
            Self::Relayed => heard.code == Some(0) && heard.says("Total lost packets 0 "),
            Self::NothingRelayed => heard.code == Some(0) && heard.says("(100.000000%)"),
            Self::Refused(code) => {
                heard.code.is_some_and(|code| code != 0) && heard.says(&format!("error {code} "))
            }
            Self::Stranger => {
                heard.code.is_some_and(|code| code != 0) && heard.says("Cannot complete Allocation")
            }
            Self::Says(parts) => parts.iter().all(|part| heard.says(part)),
            Self::Unharmed => !heard.says("cannot connect to remote addr"),
        };
        if is_so { Ok(()) } else { Err(heard.tail()) }
    }
}

/// Checks that the tool has discovered the behaviour of this kind of NAT.
fn judge_discovery(kind: NatKind, heard: &ToolOutput) -> Result<(), String> {
    let Measurement::Passes(behavior) = kind.promise() else { return Err("nothing passes".to_owned()) };
    let mapping = format!("NAT with {} Mapping!", in_coturns_words(behavior.mapping));
    let filtering = format!("NAT with {} Filtering!", in_coturns_words(behavior.filtering));
    if heard.says(&mapping) && heard.says(&filtering) { Ok(()) } else { Err(heard.tail()) }
}

/// Runs a case and judges it. Cases that expect an unharmed server are judged again after all have run.
fn measure(case: &Case, mut command: Command) -> Outcome {
    let judged = match case.run {
        Run::NotOffered(reason) => return Outcome::DoesNotApply(reason),
        Run::Measured(Expected::Unharmed) => {
            Expected::Unharmed.judge(&hear(&mut command, MALFORMED_RUN_TIMEOUT))
        }
        Run::Measured(expected) => {
            let mut heard = hear(&mut command, RUN_TIMEOUT);
            // One time in 16,384 the client draws the channel number 0x7FFF, which no RFC allows.
            if matches!(expected, Expected::Relayed) && heard.says("channel bind: error 400") {
                heard = hear(&mut command, RUN_TIMEOUT);
            }
            expected.judge(&heard)
        }
        Run::Discovery(kind) => judge_discovery(kind, &hear(&mut command, RUN_TIMEOUT)),
    };
    judged.map_or_else(Outcome::Fails, |()| Outcome::Passes)
}

#[test]
fn coturns_tools_agree() {
    check("coturns_tools_agree", RelayPath::Process);
}

#[test]
fn coturns_tools_agree_with_the_relay_in_the_kernel() {
    check("coturns_tools_agree_with_the_relay_in_the_kernel", RelayPath::Kernel);
}

fn check(name: &str, path: RelayPath) {
    if !is_installed("turnutils_uclient") {
        return skip(name, "needs coturn: on Debian, apt-get install coturn");
    }
    let Some(scene) = Topology::start(name, path) else { return };
    let outcomes = thread::scope(|scope| {
        let run = |(case, number): (&'static Case, u32)| {
            // Each case has its own user, because allocations are limited per user.
            let command = scene.command(case, &scene.rig.credential(&format!("case{number}")));
            scope.spawn(move || measure(case, command))
        };
        let threads: Vec<_> = CASES.iter().zip(0..).map(run).collect();
        let outcome = |thread: ScopedJoinHandle<'_, Outcome>| thread.join().expect("an outcome");
        threads.into_iter().map(outcome).collect::<Vec<_>>()
    });
    let after = scene.is_serving();
    let mut table = Table::new("coturn", &["Command", "Test case"]);
    for (case, outcome) in CASES.iter().zip(outcomes) {
        let outcome = match (&after, case.run) {
            (Err(why), Run::Measured(Expected::Unharmed)) => Outcome::Fails(why.clone()),
            _ => outcome,
        };
        let command = format!("`{} {}`", case.tool.program(), case.options).replace(" `", "`");
        table.row(&[&command, &format!("{}{}", case.shows, case.from)], &outcome);
    }
    table.hold();
    after.expect("a client that means well is served after all that");
    assert_eq!(scene.rig.relayed_packets()[1] > 0, path == RelayPath::Kernel);
}
