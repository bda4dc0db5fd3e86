//! Messages that are kept for a member that is away, while their senders and the servers are killed: is any lost, delivered twice, or out of
//! order?
//!
//! Each sender is a process. It notes its position in a file now and then, and its successor repeats all messages from there with the same
//! ids. When all are stored the member comes and takes them, while servers are killed again.

mod sender;
mod tally;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint_cluster::{Cluster, Message};
use meetpoint_lab::Lab;
use parking_lot::Mutex;

use self::sender::Sender;
pub use self::sender::{SenderArgs, send};
use self::tally::Tally;
use super::RECOVERY_TIMEOUT;
use super::fault::{Faults, Kind};
use super::group::{Group, node};
use meetpoint_test_support::harness::HarnessError;

const MEMBER: &str = "receiver";
const MESSAGE_NAME: &str = "job";
/// Longer than any run.
const KEEP_TIME: Duration = Duration::from_secs(24 * 60 * 60);
/// How long a killed server stays down.
const OUTAGE: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// `meetpoint-bench kept`.
#[derive(Debug, Args)]
pub struct KeptArgs {
    /// Messages of all senders together.
    #[arg(long, default_value_t = 1_000_000, value_name = "COUNT")]
    messages: u64,
    /// Processes that send.
    #[arg(long, default_value_t = 4, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    senders: u64,
    /// How often a sender and servers are killed while messages are sent, and servers while they are taken.
    #[arg(long, default_value_t = 10, value_name = "COUNT")]
    kills: u64,
    /// The seed of the kills: runs with one seed kill the same servers in the same order.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
    /// Keep the data and the logs of all servers in this new directory.
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
}

/// Has all messages sent and taken, and prints the counts.
///
/// # Errors
/// If a message is lost, delivered twice or out of order, or if senders or the member get stuck.
pub fn run(args: &KeptArgs, program: &Path) -> Result<(), HarnessError> {
    let temporary = tempfile::tempdir().map_err(HarnessError::io("a directory"))?;
    let folder = args.keep.as_deref().unwrap_or(temporary.path());
    std::fs::create_dir_all(folder).map_err(HarnessError::io("a directory"))?;
    let mut lab = Lab::new()?;
    lab.server().clone().run_in(|| {
        let group = Group::start(&mut lab, program, folder, 3, false)?;
        let (token, faults) = (group.join_token()?, Faults::new(args.seed, vec![Kind::Kill]));
        let each = args.messages.div_ceil(args.senders);
        let mut run = Run { args, each, group, token, faults };
        let outcome = run.send_all(folder).and_then(|()| run.take_all());
        outcome.map_err(|error| run.group.failed(&error.to_string()))
    })?
}

struct Run<'a> {
    args: &'a KeptArgs,
    /// The messages of one sender.
    each: u64,
    group: Group,
    token: String,
    faults: Faults,
}

/// How far the senders or the member are.
struct Progress {
    messages: u64,
    is_done: bool,
}

impl Run<'_> {
    const fn total(&self) -> u64 {
        self.each * self.args.senders
    }

    fn send_all(&mut self, folder: &Path) -> Result<(), HarnessError> {
        let (began, urls, total) = (Instant::now(), self.group.urls(), self.total());
        let start = |index| {
            let (server, token) = (urls[index as usize % urls.len()].clone(), self.token.clone());
            Sender::start(SenderArgs { index, count: self.each, server, token, folder: folder.to_owned() })
        };
        let mut senders = (0..self.args.senders).map(start).collect::<Result<Vec<_>, _>>()?;
        let mut restarts = 0;
        let kills = self.kill_during(|kills| {
            if restarts < kills {
                let victim = restarts as usize % senders.len();
                senders[victim].restart()?;
                restarts += 1;
            }
            let messages = senders.iter_mut().map(Sender::position).sum::<Result<u64, _>>()?;
            Ok(Progress { messages, is_done: messages == total })
        })?;
        println!(
            "{total} messages stored in {:.1?}; {restarts} senders killed, and {kills} times servers",
            began.elapsed()
        );
        Ok(())
    }

    fn take_all(&mut self) -> Result<(), HarnessError> {
        let runtime = tokio::runtime::Runtime::new().map_err(HarnessError::io("the runtime"))?;
        let (began, tally) = (Instant::now(), Arc::new(Mutex::new(Tally::new(self.args.senders, self.each))));
        let (url, token, shared) = (self.group.urls().remove(0), self.token.clone(), tally.clone());
        let member = runtime.spawn(async move {
            take(&url, &token, &shared).await?;
            // The member's successor must find nothing that was taken.
            take(&url, &token, &shared).await
        });
        let kills = self.kill_during(|_| {
            Ok(Progress { messages: tally.lock().taken(), is_done: member.is_finished() })
        })?;
        runtime.block_on(member)??;
        let (taken, errors) = {
            let tally = tally.lock();
            (tally.taken(), tally.errors())
        };
        println!("{taken} messages taken in {:.1?}; {kills} times servers killed\n{errors}", began.elapsed());
        if errors.is_none() { Ok(()) } else { Err(HarnessError::Unexpected(errors.to_string())) }
    }

    /// Kills one server or all at even steps of the work, until that is done. `progress` is told the number of kills, which is returned.
    fn kill_during(
        &mut self,
        mut progress: impl FnMut(u64) -> Result<Progress, HarnessError>,
    ) -> Result<u64, HarnessError> {
        let step = self.total() / (self.args.kills + 1);
        let (mut kills, mut known, mut since) = (0, 0, Instant::now());
        loop {
            let Progress { messages, is_done } = progress(kills)?;
            if is_done {
                return Ok(kills);
            }
            if messages > known {
                if kills < self.args.kills && (step * (kills + 1)..self.total()).contains(&messages) {
                    let fault = self.faults.next();
                    eprintln!("{fault} after {messages} messages");
                    self.group.inject(fault, kills, OUTAGE)?;
                    kills += 1;
                }
                (known, since) = (messages, Instant::now());
            } else if since.elapsed() > RECOVERY_TIMEOUT {
                return Err(HarnessError::Unexpected(format!("stuck after {known} messages")));
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
}

/// Joins as the member, takes all that is kept for it, and leaves. An empty message that it stores first marks the end.
async fn take(url: &str, token: &str, tally: &Mutex<Tally>) -> Result<(), HarnessError> {
    let cluster = Cluster::start(node(url, MEMBER, token).start().await?).map_err(failed)?;
    cluster.send(MEMBER, Message::new(MESSAGE_NAME, "").keep(KEEP_TIME)).await.map_err(failed)?;
    let mut mailbox = cluster.receive(MESSAGE_NAME).map_err(failed)?;
    loop {
        let message = mailbox.next().await.ok_or_else(|| failed("the member has ended"))?;
        if message.payload.is_empty() {
            cluster.stop().await;
            return Ok(());
        }
        tally.lock().add(&message.payload).ok_or_else(|| failed(format!("nobody has sent {message:?}")))?;
    }
}

fn failed(error: impl std::fmt::Display) -> HarnessError {
    HarnessError::Unexpected(error.to_string())
}
