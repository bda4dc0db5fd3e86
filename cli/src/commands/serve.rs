//! `meetpoint serve`: starts the server library, prints its addresses, and handles signals.

use meetpoint_server::{
    ConfigSource, Drain, RaftServer, RaftSettings, ReloadHandle, RunError, ServeConfig, Server,
};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::args::ServeCommand;
use crate::exit::{Failure, StopSignal};
use crate::log::LogFormat;
use crate::os::limits::allow_many_connections;
use crate::os::signals::{Hangup, Hangups, Stop};
use crate::output;
use printed::TokenFiles;

mod announce;
mod printed;

/// Serves until SIGINT, or until the server is drained after SIGTERM. SIGHUP reloads files.
pub(crate) async fn run(args: ServeCommand, source: ConfigSource, log: LogFormat) -> Result<(), Failure> {
    let ServeCommand { serve: args, announce } = args;
    let mut stop = Stop::new()?;
    let mut hangups = Hangups::new()?;
    let mut config = args.validate().map_err(|error| Failure::not_started(error.into()))?;
    config.programs.add_own();
    let drain_timeout = config.drain_timeout;
    allow_many_connections();
    if let Some(settings) = config.raft.clone() {
        return one_of_several(config, settings, stop).await;
    }
    let files = TokenFiles::of(&config);
    let server = Server::bind(config).await.map_err(Failure::not_started)?;
    printed::print(server.info(), &files, log);
    // Dropped when the server ends, which stops the announcements.
    let _announcing = announce::start(&announce, server.info());
    server.set_source(source);
    let (reload, drain) = (server.reload(), server.drain());
    let drain = (!drain_timeout.is_zero()).then_some(drain);
    let shutdown = CancellationToken::new();
    let mut ended = AbortOnDropHandle::new(tokio::spawn(server.run(shutdown.clone())));
    let outcome = tokio::select! {
        outcome = &mut ended => outcome,
        () = told_to_stop(&mut stop, &mut hangups, (&reload, drain.as_ref())) => {
            shutdown.cancel();
            // A second signal ends the process at once, without waiting for connections to close.
            tokio::select! {
                outcome = &mut ended => outcome,
                _ = stop.wait() => return Err(Failure::failed("interrupted while shutting down")),
            }
        }
    };
    outcome
        .map_err(|error| Failure::failed(format!("the server's task failed: {error}")))?
        .map_err(Failure::failed)
}

/// Runs a replicated server until a signal.
async fn one_of_several(config: ServeConfig, settings: RaftSettings, mut stop: Stop) -> Result<(), Failure> {
    let server = RaftServer::start(config, settings).await.map_err(Failure::not_started)?;
    // The server continues if its output has no reader.
    let _ = output::print(format_args!("listening http {}\nlistening raft {}", server.http(), server.addr()));
    let shutdown = CancellationToken::new();
    let restart = server.restart_requested();
    let running = server.run(shutdown.clone());
    tokio::pin!(running);
    tokio::select! {
        outcome = &mut running => return outcome.map_err(ended),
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
        Ok(())
    }
}

fn ended(error: RunError) -> Failure {
    match error {
        // A restart would not help, and exit code 2 tells the supervisor so.
        RunError::Removed | RunError::SecondService => Failure::usage(error),
        _ => Failure::failed(error),
    }
}

/// Waits for the signal to stop at once. The first SIGTERM only starts draining.
async fn told_to_stop(
    stop: &mut Stop,
    hangups: &mut Hangups,
    (reload, drain): (&ReloadHandle, Option<&Drain>),
) {
    let mut drain = drain;
    loop {
        tokio::select! {
            signal = stop.wait() => match (signal, drain.take()) {
                (StopSignal::Terminate, Some(drain)) => drain.begin(),
                (StopSignal::Terminate | StopSignal::Interrupt, _) => return,
            },
            hangup = hangups.next() => match hangup {
                Hangup::Reload => reload.request(),
                Hangup::TerminalClosed => return,
            },
        }
    }
}
