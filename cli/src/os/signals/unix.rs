//! Signal handling on Unix.
//!
//! SIGINT and SIGTERM stop the command, and SIGHUP reloads the server's configuration.

use std::future::pending;
use std::io::IsTerminal;

use tokio::signal::unix::{Signal, SignalKind, signal};

use super::Hangup;
use crate::exit::{Failure, StopSignal};

/// Waits for SIGINT or SIGTERM. Create it before any work, so that no signal is lost.
pub(crate) struct Stop {
    interrupt: Signal,
    terminate: Signal,
    hangups: Option<Hangups>,
}

impl Stop {
    pub(crate) fn new() -> Result<Self, Failure> {
        let hook = |kind| {
            signal(kind)
                .map_err(|error| Failure::failed(format!("failed to install signal handler: {error}")))
        };
        let (interrupt, terminate) = (hook(SignalKind::interrupt())?, hook(SignalKind::terminate())?);
        Ok(Self { interrupt, terminate, hangups: None })
    }

    /// Also waits for the terminal to close, if there is one. A node should leave then, or its peers keep their connections to it open.
    pub(crate) fn with_terminal() -> Result<Self, Failure> {
        Ok(Self { hangups: Some(Hangups::new()?), ..Self::new()? })
    }

    pub(crate) async fn wait(&mut self) -> StopSignal {
        let closed = async {
            match &mut self.hangups {
                Some(hangups) => while hangups.next().await != Hangup::TerminalClosed {},
                None => pending().await,
            }
        };
        tokio::select! {
            _ = self.interrupt.recv() => StopSignal::Interrupt,
            _ = self.terminate.recv() => StopSignal::Terminate,
            () = closed => StopSignal::Terminate,
        }
    }
}

/// Waits for SIGHUP.
pub(crate) struct Hangups {
    signal: Signal,
    has_terminal: bool,
}

impl Hangups {
    pub(crate) fn new() -> Result<Self, Failure> {
        let hook = signal(SignalKind::hangup());
        let signal =
            hook.map_err(|error| Failure::failed(format!("failed to install signal handler: {error}")))?;
        Ok(Self { signal, has_terminal: std::io::stdin().is_terminal() })
    }

    pub(crate) async fn next(&mut self) -> Hangup {
        if self.signal.recv().await.is_none() {
            pending::<()>().await;
        }
        // Stdin stops being a terminal once the terminal is closed.
        let is_closed = self.has_terminal && !std::io::stdin().is_terminal();
        if is_closed { Hangup::TerminalClosed } else { Hangup::Reload }
    }
}
