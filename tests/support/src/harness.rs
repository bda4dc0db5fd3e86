//! Code that the end-to-end tests, the fault injector and the benchmarks share.
//!
//! It depends on the SDK and on SQLx, so it requires the `harness` feature.

pub mod delay;
pub mod meter;
pub mod registry;

use std::io;
use std::process::Command;

use meetpoint_lab::{LabError, ProcessError};
use nix::errno::Errno;
use thiserror::Error;

/// Why a benchmark or a fault test failed.
#[derive(Debug, Error)]
pub enum HarnessError {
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
pub fn run_command(command: &mut Command) -> Result<String, HarnessError> {
    let output = command.output().map_err(HarnessError::io(format!("{command:?}")))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        return Ok(text(&output.stdout));
    }
    Err(HarnessError::Unexpected(format!("{command:?}: {}", text(&output.stderr))))
}

impl HarnessError {
    pub fn io(what: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        let what = what.into();
        move |source| Self::Io { what, source }
    }

    pub fn os(what: &str) -> impl FnOnce(Errno) -> Self {
        move |errno| Self::Io { what: what.to_owned(), source: errno.into() }
    }
}
