//! A sender's process, and its handle in the process that kills it.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use clap::Args;
use futures_util::{StreamExt as _, stream};
use meetpoint::logs::LogError;
use meetpoint_cluster::{Cluster, Message, NotSent, SendError};
use meetpoint_lab::{Process, ProcessError};

use super::tally::payload;
use super::{KEEP_TIME, MEMBER, MESSAGE_NAME, failed, node};
use meetpoint_test_support::harness::HarnessError;

/// Messages of one sender that await their acknowledgement at the same time.
const IN_FLIGHT: usize = 256;
/// Acknowledged messages between two notes of the position. A successor repeats up to so many.
const NOTE_INTERVAL: u64 = 500;

/// `meetpoint-bench sender`: one sender process of `kept`.
#[derive(Debug, Args)]
pub struct SenderArgs {
    pub(super) index: u64,
    pub(super) count: u64,
    pub(super) server: String,
    pub(super) token: String,
    pub(super) folder: PathBuf,
}

impl SenderArgs {
    fn name(&self) -> String {
        format!("sender{}", self.index)
    }

    fn file(&self, kind: &str) -> PathBuf {
        self.folder.join(self.name()).with_extension(kind)
    }

    /// The number of messages that are noted as acknowledged.
    fn position(&self) -> u64 {
        fs::read_to_string(self.file("position")).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    fn note(&self, position: u64) -> Result<(), HarnessError> {
        let written = fs::write(self.file("new"), position.to_string());
        written
            .and_then(|()| fs::rename(self.file("new"), self.file("position")))
            .map_err(HarnessError::io("the position"))
    }

    fn spawn(&self) -> Result<Process, HarnessError> {
        let mut command = Command::new(std::env::current_exe().map_err(HarnessError::io("this program"))?);
        command.args(["sender", &self.index.to_string(), &self.count.to_string(), &self.server, &self.token]);
        Ok(Process::spawn(&self.name(), command.arg(&self.folder))?)
    }
}

/// A running sender.
pub(super) struct Sender {
    args: SenderArgs,
    process: Process,
}

impl Sender {
    pub(super) fn start(args: SenderArgs) -> Result<Self, HarnessError> {
        Ok(Self { process: args.spawn()?, args })
    }

    /// Kills the process, and starts its successor.
    pub(super) fn restart(&mut self) -> Result<(), HarnessError> {
        self.process.kill()?;
        self.process = self.args.spawn()?;
        Ok(())
    }

    /// The number of messages that are noted as acknowledged. Fails if the process has ended.
    pub(super) fn position(&mut self) -> Result<u64, HarnessError> {
        match self.process.wait(Duration::ZERO) {
            Err(ProcessError::StillRunning { .. }) => Ok(self.args.position()),
            ended => {
                Err(failed(format!("{} has ended: {}\n{}", self.args.name(), ended?, self.process.output())))
            }
        }
    }
}

/// Sends the messages from the noted position on, and then waits until it is killed.
///
/// # Errors
/// If it can't join, or if a message is refused.
pub fn send(args: &SenderArgs) -> Result<(), HarnessError> {
    let runtime = tokio::runtime::Runtime::new().map_err(HarnessError::io("the runtime"))?;
    runtime.block_on(async {
        let node = node(&args.server, &args.name(), &args.token).key_file(args.file("key")).start().await?;
        let cluster = Cluster::start(node).map_err(failed)?;
        while args.position() < args.count {
            send_rest(&cluster, args).await?;
        }
        std::future::pending().await
    })
}

/// Sends from the noted position to the end, or until the servers have been away for longer than a call waits.
async fn send_rest(cluster: &Cluster, args: &SenderArgs) -> Result<(), HarnessError> {
    let sends = stream::iter(args.position()..args.count).map(|number| async move {
        let message = Message::new(MESSAGE_NAME, payload(args.index, number));
        let message = message.keep(KEEP_TIME).id(format!("{}-{number}", args.index));
        cluster.send(MEMBER, message).await.map(|()| number + 1)
    });
    let mut positions = sends.buffered(IN_FLIGHT);
    while let Some(position) = positions.next().await {
        match position {
            Ok(position) if position.is_multiple_of(NOTE_INTERVAL) || position == args.count => {
                args.note(position)?;
            }
            Ok(_) => {}
            Err(SendError::Unknown | SendError::NotSent(NotSent::NotKept(LogError::Unavailable(_)))) => break,
            Err(error) => return Err(failed(error)),
        }
    }
    Ok(())
}
