//! Handles console control events and service stop requests on Windows.
//!
//! Windows has no equivalent of SIGHUP, so use `POST /v1/reload` to reload the server's
//! configuration.

use std::future::pending;
use std::io;
use std::sync::LazyLock;

use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};
use tokio_util::sync::CancellationToken;

use super::Hangup;
use crate::exit::{Failure, StopSignal};

static SERVICE_STOPPED: LazyLock<CancellationToken> = LazyLock::new(CancellationToken::new);

/// Passes on the service manager's request to stop.
pub(crate) fn stop_service() {
    SERVICE_STOPPED.cancel();
}

/// Waits for Ctrl-C, Ctrl-Break, the closing of the console, or the service manager. Create it before any work, so that none is lost.
pub(crate) struct Stop {
    interrupt: CtrlC,
    broken: CtrlBreak,
    closed: CtrlClose,
}

impl Stop {
    pub(crate) fn new() -> Result<Self, Failure> {
        let hook = || Ok(Self { interrupt: ctrl_c()?, broken: ctrl_break()?, closed: ctrl_close()? });
        hook()
            .map_err(|error: io::Error| Failure::failed(format!("failed to install Ctrl-C handler: {error}")))
    }

    /// Windows ends every process whose console is closed, so this does not differ from [`Self::new`].
    pub(crate) fn with_terminal() -> Result<Self, Failure> {
        Self::new()
    }

    pub(crate) async fn wait(&mut self) -> StopSignal {
        tokio::select! {
            _ = self.interrupt.recv() => StopSignal::Interrupt,
            _ = self.broken.recv() => StopSignal::Terminate,
            _ = self.closed.recv() => StopSignal::Terminate,
            () = SERVICE_STOPPED.cancelled() => StopSignal::Terminate,
        }
    }
}

/// Waits for SIGHUP, which never comes.
pub(crate) struct Hangups;

impl Hangups {
    pub(crate) fn new() -> Result<Self, Failure> {
        Ok(Self)
    }

    pub(crate) async fn next(&mut self) -> Hangup {
        pending().await
    }
}
