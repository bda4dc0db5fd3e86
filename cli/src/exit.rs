//! The error type for CLI commands, which maps each failure to an exit code.

use std::fmt::Display;
use std::process::ExitCode;

use meetpoint::{Code, Refusal};
use meetpoint_proto::shown::is_unprintable;
use meetpoint_server::StartError;
use tracing::{Level, enabled, error};

use crate::log::LogFormat;
use crate::log::stderr;

/// No server answered.
const NO_SERVER: u8 = 4;
/// Bad usage or configuration.
const USAGE: u8 = 2;
/// The cluster rejected the node.
const REJECTED: u8 = 3;

/// The signal that stops a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StopSignal {
    /// SIGINT, from a terminal.
    Interrupt,
    /// SIGTERM, from a service manager.
    Terminate,
}

/// A failure with its exit code. The message says what to do next.
#[derive(Debug)]
pub(crate) struct Failure {
    code: u8,
    message: String,
    is_temporary: bool,
}

impl Failure {
    /// The command needs a Cargo feature that this build lacks.
    #[cfg(not(feature = "cluster"))]
    pub(crate) fn missing_feature(feature: &str) -> Self {
        Self::usage(format!(
            "this command requires the `{feature}` feature, which is not enabled in this build"
        ))
    }

    /// Exit code 1: the command failed.
    pub(crate) fn failed(message: impl Display) -> Self {
        Self { code: 1, message: message.to_string(), is_temporary: false }
    }

    /// Exit code 2: bad usage or configuration.
    pub(crate) fn usage(message: impl Display) -> Self {
        Self { code: USAGE, message: message.to_string(), is_temporary: false }
    }

    /// Exit code 2 if its configuration keeps a server or a seed from starting, else 1.
    pub(crate) fn not_started(error: StartError) -> Self {
        match error.exit_code() {
            USAGE => Self::usage(error),
            _ => Self::failed(error),
        }
    }

    /// Exit code 3: the cluster rejected the node.
    pub(crate) fn rejected(message: impl Display) -> Self {
        Self { code: REJECTED, message: message.to_string(), is_temporary: false }
    }

    /// Exit code 3, with the server's reason.
    pub(crate) fn refused(refusal: &Refusal) -> Self {
        // Only the detail reports which names a token allows, or what is wrong with a pass.
        let reason = match (&refusal.code, &refusal.detail) {
            (Code::NameNotAllowed | Code::BadPass, Some(detail)) => detail,
            _ => &refusal.hint,
        };
        let reason = reason.replace(is_unprintable, " ");
        let failure = Self::rejected(format!("rejected: {} ({reason})", refusal.code));
        if refusal.code == Code::PassExpired { failure.temporary() } else { failure }
    }

    /// Exit code 4: no server answered.
    pub(crate) fn no_server(message: impl Display) -> Self {
        Self { code: NO_SERVER, message: message.to_string(), is_temporary: false }
    }

    /// Exit code 75 (`EX_TEMPFAIL`): the process has shut down gracefully, and its supervisor should start it again.
    pub(crate) fn restart(message: impl Display) -> Self {
        Self { code: 75, message: message.to_string(), is_temporary: true }
    }

    /// A signal stopped the command before it was done: exit code 128 plus the signal's number, as in shells.
    pub(crate) fn stopped(by: StopSignal, message: impl Display) -> Self {
        let code = match by {
            StopSignal::Interrupt => 130,
            StopSignal::Terminate => 143,
        };
        Self { code, message: message.to_string(), is_temporary: false }
    }

    /// The reader of stdout has closed the pipe. The command ends quietly, with exit code 0.
    pub(crate) fn closed() -> Self {
        Self { code: 0, message: String::new(), is_temporary: false }
    }

    /// Marks the failure as temporary: another attempt may succeed.
    pub(crate) fn temporary(mut self) -> Self {
        self.is_temporary = true;
        self
    }

    /// Whether another attempt may succeed.
    pub(crate) fn is_temporary(&self) -> bool {
        self.is_temporary || self.code == NO_SERVER
    }

    /// Whether the cluster rejected the node.
    pub(crate) fn is_rejection(&self) -> bool {
        self.code == REJECTED
    }

    /// The message.
    pub(crate) fn message(&self) -> &str {
        &self.message
    }

    /// Prints the message to stderr. If the log is JSON, the message is a JSON object too, because its reader expects one per line.
    pub(crate) fn report(self, log: LogFormat) -> ExitCode {
        let message = match self.code {
            // One line, so that the last line of a log has all of it.
            USAGE => self.message.lines().map(str::trim).collect::<Vec<_>>().join(" "),
            _ => self.message,
        };
        match log {
            _ if message.is_empty() => {}
            LogFormat::Json if enabled!(Level::ERROR) => error!("{message}"),
            LogFormat::Json | LogFormat::Text => stderr::print_at(Level::ERROR, message),
        }
        ExitCode::from(self.code)
    }
}
