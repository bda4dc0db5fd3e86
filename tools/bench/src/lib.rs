//! The benchmarks of Meetpoint, which measure it from outside.
//!
//! `meetpoint-bench run` measures any STUN and TURN server. `meetpoint-bench compare` starts several servers, each in a
//! fresh network namespace, measures them in turn, round by round, and prints the medians as Markdown.
//!
//! * [`workload`]: the kinds of work, one module each. [`engine`] drives most of them.
//! * [`exchange`]: requests whose answers are checked to the last byte. Wrong and lost ones are counted and shown.
//! * [`socket`]: UDP in batches, so that the clients cost less than the server they measure.
//! * [`turn`]: a client's requests. [`meter`]: the server's CPU time and memory.
//! * [`priority`]: which threads run first. [`servers`]: the servers and their namespaces. [`compare`]: the rounds. [`table`]:
//!   the output. [`program`]: which program is measured.
//!
//! Each of the other commands has a module of the same name. `meetpoint-bench --help` lists them.
//!
//! `run` and `compare` use IPv4 and UDP only. A server's processor time is that of its process. Work that the kernel
//! does on behalf of the sender is not in it, for any server.
#![allow(
    missing_docs,
    reason = "an item whose name says it all needs no sentence: nobody outside builds on this crate"
)]

pub mod args;
pub mod blocks;
pub mod compare;
pub mod connections;
pub mod delay;
pub mod detours;
pub mod engine;
pub mod exchange;
pub mod faults;
mod followers;
pub mod forgetful;
pub mod histogram;
pub mod ingress;
pub mod joins;
pub mod lines;
pub mod logs;
pub mod matrix;
pub mod members;
pub mod messages;
pub mod meter;
pub mod priority;
pub mod program;
pub mod reach;
pub mod run;
pub mod sdk;
pub mod servers;
pub mod services;
pub mod socket;
pub mod table;
pub mod turn;
pub mod upgrade;
pub mod workload;

use std::io;
use std::process::Command;

use meetpoint_lab::{LabError, ProcessError};
use nix::errno::Errno;
use thiserror::Error;

/// Why a benchmark failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BenchError {
    /// The system refused something.
    #[error("{what}: {source}")]
    Io { what: String, source: io::Error },
    /// The server, or the machine, is not as it must be.
    #[error("{0}")]
    Unexpected(String),
    /// A namespace could not be set up.
    #[error(transparent)]
    Lab(#[from] LabError),
    /// A server did not start.
    #[error(transparent)]
    Process(#[from] ProcessError),
    /// A node did not join.
    #[error(transparent)]
    Node(#[from] meetpoint::StartError),
    /// A call on a log failed.
    #[error(transparent)]
    Log(#[from] meetpoint::logs::LogError),
    /// A call on the directory failed.
    #[error(transparent)]
    Directory(#[from] meetpoint::directory::DirectoryError),
    /// A task panicked.
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

/// Runs a command, and returns its output.
fn run_command(command: &mut Command) -> Result<String, BenchError> {
    let output = command.output().map_err(BenchError::io(format!("{command:?}")))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        return Ok(text(&output.stdout));
    }
    Err(BenchError::Unexpected(format!("{command:?}: {}", text(&output.stderr))))
}

impl BenchError {
    fn io(what: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        let what = what.into();
        move |source| Self::Io { what, source }
    }

    fn os(what: &str) -> impl FnOnce(Errno) -> Self {
        move |errno| Self::Io { what: what.to_owned(), source: errno.into() }
    }
}
