//! `meetpoint serve` as one of several servers with one registry.

use std::ops::ControlFlow;

use meetpoint_server::{RaftServer, RaftSettings, RunError, ServeConfig};
use tokio_util::sync::CancellationToken;

use crate::exit::Failure;
use crate::os::signals::Stop;
use crate::output;

/// Runs a replicated server until a signal.
pub(super) async fn run(config: ServeConfig, settings: RaftSettings, mut stop: Stop) -> Result<(), Failure> {
    loop {
        let server =
            RaftServer::start(config.clone(), settings.clone()).await.map_err(Failure::not_started)?;
        if serve(server, &mut stop).await?.is_break() {
            return Ok(());
        }
    }
}

/// Continues if the server has to start again in this process.
async fn serve(server: RaftServer, stop: &mut Stop) -> Result<ControlFlow<()>, Failure> {
    // The server continues if its output has no reader.
    let _ = output::print(format_args!("listening http {}\nlistening raft {}", server.http(), server.addr()));
    let shutdown = CancellationToken::new();
    let restart = server.restart_requested();
    let running = server.run(shutdown.clone());
    tokio::pin!(running);
    tokio::select! {
        outcome = &mut running => return match outcome {
            Err(RunError::Diverged) => Ok(ControlFlow::Continue(())),
            outcome => outcome.map(ControlFlow::Break).map_err(ended),
        },
        _ = stop.wait() => {}
        () = restart.cancelled() => {}
    }
    shutdown.cancel();
    tokio::select! {
        outcome = running => outcome.map_err(Failure::failed)?,
        _ = stop.wait() => return Err(Failure::failed("interrupted while shutting down")),
    }
    if restart.is_cancelled() {
        Err(Failure::restart("an operator wants this server to be started again"))
    } else {
        Ok(ControlFlow::Break(()))
    }
}

fn ended(error: RunError) -> Failure {
    match error {
        // A restart would not help, and exit code 2 tells the supervisor so.
        RunError::Removed | RunError::SecondService => Failure::usage(error),
        _ => Failure::failed(error),
    }
}
