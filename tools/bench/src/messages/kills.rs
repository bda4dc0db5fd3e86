//! Members that send to each other while one after the other is killed and started again: is anything lost that was acknowledged, or
//! delivered twice?
//!
//! Each member is a process. It logs each received message before it acknowledges it, and each message that the others have
//! acknowledged. The logs are files, which outlive the process.

use std::collections::HashMap;
use std::fs::{File, read};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint::Node;
use meetpoint_cluster::{Cluster, Config, Message, State};
use meetpoint_test_support::binary::Server;
use parking_lot::Mutex;

use crate::HarnessError;
use crate::program::program;
use meetpoint_test_support::harness::meter::Meter;

/// Messages of one member that wait for their acknowledgement at the same time.
const IN_FLIGHT: usize = 200;
/// A message's id: its sender's process and a number.
type Name = [u8; 16];

/// `meetpoint-bench kills`.
#[derive(Debug, Args)]
pub struct KillsArgs {
    /// How many members.
    #[arg(long, default_value_t = 5)]
    members: usize,
    /// How many messages have to be acknowledged in all.
    #[arg(long, default_value_t = 1_000_000, value_name = "COUNT")]
    messages: u64,
    /// Seconds between two kills. Each member is killed once.
    #[arg(long, default_value_t = 10.0, value_name = "SECONDS")]
    every: f64,
}

/// `meetpoint-bench member`: one member process of `kills`.
#[derive(Debug, Args)]
pub struct MemberArgs {
    name: String,
    server: String,
    token: String,
    notes: PathBuf,
}

struct Running {
    process: Child,
    name: String,
}

impl Drop for Running {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Runs members, kills them, and compares their notes.
///
/// # Errors
/// If a message was lost or delivered twice.
pub fn run(args: &KillsArgs) -> Result<(), HarnessError> {
    let data = tempfile::tempdir().map_err(HarnessError::io("a directory"))?;
    let server = Server::on_loopback_by(&program(None)?, &data.path().join("data"), &[]);
    let mut started = 0;
    let mut start = |name: String| {
        started += 1;
        let notes = data.path().join(format!("{started}-{name}"));
        let own = std::env::current_exe().map_err(HarnessError::io("this program"))?;
        let mut command = Command::new(own);
        command.args(["member", &name, &server.url(), &server.join_token()]).arg(notes).stdin(Stdio::null());
        Ok::<_, HarnessError>(Running {
            process: command.spawn().map_err(HarnessError::io("a member"))?,
            name,
        })
    };
    let mut members = Vec::new();
    for number in 1..=args.members {
        members.push(start(format!("member{number}"))?);
    }
    let (begun, every) = (Instant::now(), Duration::from_secs_f64(args.every));
    let (mut kills, mut most_memory) = (0, 0);
    loop {
        std::thread::sleep(Duration::from_millis(200));
        for member in &members {
            most_memory = most_memory.max(Meter::new(member.process.id())?.resident_bytes()?);
        }
        if kills < args.members && begun.elapsed() >= every * (kills as u32 + 1) {
            let killed = members.remove(0);
            let name = killed.name.clone();
            drop(killed);
            members.push(start(name)?);
            kills += 1;
        }
        if kills == args.members && count(data.path(), "acknowledged")? >= args.messages {
            break;
        }
    }
    let elapsed = begun.elapsed();
    drop(members);
    let acknowledged = notes(data.path(), "acknowledged")?;
    let mut received: HashMap<Name, u32> = HashMap::new();
    notes(data.path(), "received")?.into_iter().for_each(|name| *received.entry(name).or_default() += 1);
    let lost = acknowledged.iter().filter(|name| !received.contains_key(*name)).count();
    let twice = received.values().filter(|times| **times > 1).count();
    println!(
        "{} messages acknowledged in {elapsed:.0?}, {kills} members killed: {lost} lost, {twice} delivered twice; \
         at most {} MB a member",
        acknowledged.len(),
        most_memory / 1_000_000
    );
    if lost + twice > 0 {
        Err(HarnessError::Unexpected("messages are not delivered once".into()))
    } else {
        Ok(())
    }
}

fn files(folder: &Path, kind: &str) -> Result<Vec<PathBuf>, HarnessError> {
    let entries = std::fs::read_dir(folder).map_err(HarnessError::io("the notes"))?;
    let paths = entries.filter_map(|entry| Some(entry.ok()?.path()));
    Ok(paths.filter(|path| path.extension().is_some_and(|found| found == kind)).collect())
}

fn count(folder: &Path, kind: &str) -> Result<u64, HarnessError> {
    let len = |path: &PathBuf| path.metadata().map_or(0, |metadata| metadata.len());
    Ok(files(folder, kind)?.iter().map(len).sum::<u64>() / size_of::<Name>() as u64)
}

fn notes(folder: &Path, kind: &str) -> Result<Vec<Name>, HarnessError> {
    let mut names = Vec::new();
    for path in files(folder, kind)? {
        names.extend(read(path).map_err(HarnessError::io("the notes"))?.as_chunks().0);
    }
    Ok(names)
}

/// Sends to all others, and notes, until it is killed.
///
/// # Errors
/// If it can't join.
pub fn member(args: &MemberArgs) -> Result<(), HarnessError> {
    let runtime = tokio::runtime::Runtime::new().map_err(HarnessError::io("the runtime"))?;
    runtime.block_on(async {
        let failed = |error: &dyn std::fmt::Display| HarnessError::Unexpected(error.to_string());
        let note = |kind: &str| {
            File::create(args.notes.with_extension(kind))
                .map(Mutex::new)
                .map_err(HarnessError::io("the notes"))
        };
        let (received, acknowledged) = (note("received")?, note("acknowledged")?);
        let cluster = loop {
            // The server may not have noticed yet that the killed process is gone.
            let builder = Node::builder(&args.server).name(&args.name).join_token(&args.token);
            match builder.start().await {
                Ok(node) => {
                    let config = Config::heartbeat(Duration::from_millis(500), 6);
                    break Cluster::with_config(node, config).map_err(|error| failed(&error))?;
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(200)).await,
            }
        };
        let mut mailbox = cluster.receive("message").map_err(|error| failed(&error))?;
        let receiving = async {
            while let Some(held) = mailbox.next_held().await {
                write(&received, &held.received().payload);
                drop(held.done());
            }
        };
        let (process, numbers) = (u64::from(std::process::id()), AtomicU64::new(0));
        let sending = || async {
            loop {
                let number = numbers.fetch_add(1, Ordering::Relaxed);
                let others = cluster.members();
                let others: Vec<_> = others
                    .iter()
                    .filter(|other| other.state == State::Alive && other.id != cluster.node().id())
                    .collect();
                let Some(to) = others.get(number as usize % others.len().max(1)) else {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                };
                let name = [process.to_le_bytes(), number.to_le_bytes()].concat();
                if cluster.send(&to.id.to_string(), Message::new("message", name.clone())).await.is_ok() {
                    write(&acknowledged, &name);
                }
            }
        };
        let sending = futures_util::future::join_all((0..IN_FLIGHT).map(|_| sending()));
        tokio::join!(receiving, sending);
        Ok(())
    })
}

/// Writes with one call, so that a killed process leaves only whole records.
fn write(notes: &Mutex<File>, name: &[u8]) {
    let mut file = notes.lock();
    file.write_all(name).expect("the notes can be written");
}
