//! Real processes of one cluster behind real NATs: how soon each has found all others, how soon all know of some that are
//! killed at once, and whether they agree after a time in which one after the other is killed and started again.
//!
//! The first member founds the cluster on a public machine. The others are spread over port-restricted NATs.

use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint_lab::{Host, Lab, NatKind, Process, SERVER_ADDRS};
use meetpoint_proto::ClusterSecret;

use super::HarnessError;
use super::program::program;
use meetpoint_test_support::harness::meter::machine;

/// Timeout for the members to see each other, or to notice a change.
const FORMATION_TIMEOUT: Duration = Duration::from_secs(180);
/// Time between two looks at all members.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// `meetpoint-bench members`.
#[derive(Debug, Args)]
pub struct MembersArgs {
    /// Processes.
    #[arg(long, default_value_t = 100)]
    members: usize,
    /// NATs.
    #[arg(long, default_value_t = 10)]
    nats: usize,
    /// How many are killed at once.
    #[arg(long, default_value_t = 10)]
    kill: usize,
    /// How often a member is killed and started again a second later, one after the other.
    #[arg(long, default_value_t = 0, value_name = "COUNT")]
    restarts: usize,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    meetpoint: Option<PathBuf>,
}

/// Forms the cluster, kills members, and prints both times.
///
/// # Errors
/// If the members do not agree within three minutes.
pub fn run(args: &MembersArgs) -> Result<(), HarnessError> {
    let program = program(args.meetpoint.as_deref())?;
    println!("{}\n", machine());
    let mut lab = Lab::new()?;
    let mut hosts = vec![lab.server().clone()];
    let mut nats = Vec::new();
    for _ in 0..args.nats {
        nats.push(lab.gateway(NatKind::PortRestricted)?);
    }
    for number in 1..args.members {
        hosts.push(lab.host_behind(&mut nats[number % args.nats])?);
    }
    let folder = tempfile::tempdir().map_err(HarnessError::io("a directory"))?;
    let secret = folder.path().join("secret");
    let made = ClusterSecret::from_bytes([7; ClusterSecret::LEN]).reveal();
    std::fs::write(&secret, made).map_err(HarnessError::io("the secret"))?;
    let began = Instant::now();
    let start = |(number, host): (usize, &Host)| start(&program, folder.path(), number, host);
    let mut running = hosts.iter().enumerate().map(start).collect::<Result<Vec<_>, _>>()?;
    let sockets: Vec<PathBuf> = (0..args.members).map(|number| socket(folder.path(), number)).collect();
    let formed = agree(&sockets, args.members, began)?;
    println!("{} members behind {} NATs have found each other after {formed:.1?}", args.members, args.nats);

    std::thread::sleep(Duration::from_secs(10));
    let began = Instant::now();
    // Not the first one: it is the seed.
    for process in &mut running[1..=args.kill] {
        process.kill()?;
    }
    let known = agree(&sockets[args.kill + 1..], args.members - args.kill, began)?;
    println!("{} killed at once: all others agree after {known:.1?}", args.kill);
    if args.restarts == 0 {
        return Ok(());
    }

    let began = Instant::now();
    // Each member in turn, so also those that are down now; all but the seed.
    for number in (1..args.members).cycle().take(args.restarts.max(args.members)) {
        running[number].kill()?;
        std::thread::sleep(Duration::from_secs(1));
        running[number] = start((number, &hosts[number]))?;
    }
    let took = began.elapsed();
    let known = agree(&sockets, args.members, Instant::now())?;
    println!("{} restarts within {took:.0?}: all agree {known:.1?} after the last one", args.restarts);
    Ok(())
}

fn socket(folder: &Path, number: usize) -> PathBuf {
    folder.join(format!("{number}.sock"))
}

fn start(program: &Path, folder: &Path, number: usize, host: &Host) -> Result<Process, HarnessError> {
    let name = format!("member{number}");
    let seed = format!("member0@{}:4369", SERVER_ADDRS[0]);
    let mut command = host.command(program);
    command.current_dir(folder).args(["cluster", "start", "--name", &name, "--seed", &seed]);
    command
        .arg("--cluster-secret-file")
        .arg(folder.join("secret"))
        .arg("--socket")
        .arg(socket(folder, number));
    if number == 0 {
        command.args(["--host", &SERVER_ADDRS[0].to_string()]);
    }
    Ok(Process::spawn(&name, &mut command)?)
}

/// Waits until each member sees exactly `members` living members.
fn agree(sockets: &[PathBuf], members: usize, since: Instant) -> Result<Duration, HarnessError> {
    let mut left: Vec<&PathBuf> = sockets.iter().collect();
    while !left.is_empty() {
        if since.elapsed() > FORMATION_TIMEOUT {
            let seen: Vec<_> = left.iter().map(|socket| alive(socket)).collect();
            return Err(HarnessError::Unexpected(format!(
                "after {FORMATION_TIMEOUT:?} {} members do not see {members}: {seen:?}",
                left.len()
            )));
        }
        left.retain(|socket| alive(socket) != Some(members));
        if !left.is_empty() {
            std::thread::sleep(POLL_INTERVAL);
        }
    }
    Ok(since.elapsed())
}

/// How many members one sees, if none of them is suspect.
fn alive(socket: &Path) -> Option<usize> {
    let mut stream = UnixStream::connect(socket).ok()?;
    stream.write_all(b"GET /status HTTP/1.1\r\nHost: member\r\n\r\n").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let status: serde_json::Value = serde_json::from_str(answer.split("\r\n\r\n").nth(1)?).ok()?;
    (status["suspect"] == 0).then(|| status["alive"].as_u64()).flatten()?.try_into().ok()
}
