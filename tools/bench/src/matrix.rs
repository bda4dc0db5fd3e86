//! The NAT matrix: real nodes behind real NATs of every kind, each kind with each, and the time until they meet.
//!
//! In each round as many pairs as there are kinds meet at once, each machine in one pair only, so pairs share nothing but the
//! processors. Nodes are warm: they know their class and their NAT before one connects to the other. The lab gets enough latency
//! that each round trip shows in the times, and that latency is measured first.

mod kind;
mod machines;
mod meeting;
mod report;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use meetpoint_lab::{Lab, SERVER_ADDRS, SERVER_ADDRS_V6};

use self::machines::Machine;
use self::meeting::{Pair, Setup, meet};
use super::HarnessError;
use super::program::program;
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::harness::delay::{SlowSwitch, round_trip};
use meetpoint_test_support::harness::meter::machine;

pub use self::kind::{Kind, Prospect, prospect};
pub use self::meeting::Meeting;
pub use self::report::report;

const HTTP_PORT: u16 = 8080;
const STUN_PORT: u16 = 3478;

/// By how much the measured round trip may exceed the one asked for, before anything is measured on it.
const TOLERANCE: Duration = Duration::from_millis(10);

/// The arguments of `meetpoint-bench matrix`.
#[derive(Debug, Args)]
pub struct MatrixArgs {
    /// Round trip between any two machines of the public network, in milliseconds. 0: as fast as the kernel is.
    #[arg(long, default_value_t = 50, value_name = "MS")]
    pub round_trip: u64,
    /// How often each pair meets.
    #[arg(long, default_value_t = 1)]
    pub rounds: u32,
    /// Only these kinds of access to the network; all without it.
    #[arg(long, value_delimiter = ',', value_name = "KIND")]
    pub only: Vec<Kind>,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
}

/// Connects every pair, and prints the results as Markdown.
pub fn run(args: &MatrixArgs) -> Result<(), HarnessError> {
    super::run::prepare()?;
    let program = program(args.meetpoint.as_deref())?;
    let meetings = measure(&program, args)?;
    println!("{}\n", machine());
    println!("{}", report(&meetings, Duration::from_millis(args.round_trip)));
    let broken: Vec<String> =
        meetings.iter().filter(|meeting| !meeting.is_as_promised()).map(Meeting::to_string).collect();
    if broken.is_empty() {
        return Ok(());
    }
    Err(HarnessError::Unexpected(format!(
        "{} meetings went otherwise than their NATs allow:\n{}",
        broken.len(),
        broken.join("\n")
    )))
}

/// All meetings of all rounds.
pub fn measure(program: &std::path::Path, args: &MatrixArgs) -> Result<Vec<Meeting>, HarnessError> {
    let kinds = if args.only.is_empty() { Kind::all() } else { args.only.clone() };
    let mut lab = Lab::new()?;
    lab.enable_ipv6()?;
    let machines: Vec<[Machine; 2]> =
        kinds.iter().map(|kind| Machine::two(&mut lab, *kind)).collect::<Result<_, _>>()?;
    let _slow = slow_down(&lab, &machines, Duration::from_millis(args.round_trip))?;
    let data = tempfile::tempdir().map_err(HarnessError::io("a directory for the server"))?;
    let server = serve(&lab, program, &data.path().join("data"));
    let setup = Setup { program, token: server.join_token() };
    let mut meetings = Vec::new();
    for round in 0..args.rounds {
        for shift in 0..kinds.len() {
            let pairs: Vec<Pair<'_>> = (0..kinds.len())
                .map(|first| {
                    let second = (first + shift) % kinds.len();
                    Pair {
                        number: meetings.len() + first,
                        one: &machines[first][0],
                        other: &machines[second][1],
                    }
                })
                .collect();
            let together = std::thread::scope(|scope| {
                let running: Vec<_> = pairs.iter().map(|pair| scope.spawn(|| meet(&setup, pair))).collect();
                running.into_iter().map(std::thread::ScopedJoinHandle::join).collect::<Result<Vec<_>, _>>()
            });
            let together = together.map_err(|_| HarnessError::Unexpected("a meeting broke".to_owned()))?;
            for meeting in &together {
                eprintln!("round {round}: {meeting}");
            }
            meetings.extend(together);
        }
    }
    Ok(meetings)
}

/// Adds the latency, and checks that the lab has the round trip that was asked for.
fn slow_down(
    lab: &Lab,
    machines: &[[Machine; 2]],
    asked: Duration,
) -> Result<Option<SlowSwitch>, HarnessError> {
    if asked.is_zero() {
        return Ok(None);
    }
    let slow = SlowSwitch::replace(lab, asked / 2, None)?;
    for [Machine { kind, host, .. }, _] in machines {
        let measured = round_trip(host, kind.server())?;
        if measured < asked || measured > asked + TOLERANCE {
            let detail = format!("{kind}: a round trip of {measured:?} instead of {asked:?}");
            return Err(HarnessError::Unexpected(detail));
        }
    }
    Ok(Some(slow))
}

/// A server that takes everybody, at both its addresses of either family.
fn serve(lab: &Lab, program: &std::path::Path, data: &std::path::Path) -> Server {
    let [first, _] = SERVER_ADDRS;
    let stun = SERVER_ADDRS.map(IpAddr::from).into_iter().chain(SERVER_ADDRS_V6.map(IpAddr::from));
    let stun: Vec<String> = stun.map(|ip| SocketAddr::new(ip, STUN_PORT).to_string()).collect();
    let (stun, seed, relay) = (stun.join(","), format!("main@{first}:{HTTP_PORT}"), first.to_string());
    let http = format!("[::]:{HTTP_PORT}");
    let args = [
        "--http",
        &http,
        "--stun",
        &stun,
        "--seed",
        &seed,
        "--relay-ip",
        &relay,
        "--admit-relayed",
        "--trusted-proxy",
        "127.0.0.1",
    ];
    Server::start(lab.server().command(program), data, &args)
}
