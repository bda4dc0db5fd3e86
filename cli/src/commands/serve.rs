//! `meetpoint serve`: starts the server library, prints its addresses, and handles signals.

use meetpoint_server::{ConfigSource, Drain, ReloadHandle, Server};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::args::ServeCommand;
use crate::exit::{Failure, StopSignal};
use crate::log::LogFormat;
use crate::os::limits::allow_many_connections;
use crate::os::signals::{Hangup, Hangups, Stop};
use printed::TokenFiles;

mod announce;
mod printed;
#[cfg(feature = "replication")]
mod replicated;

/// Serves until SIGINT, or until the server is drained after SIGTERM. SIGHUP reloads files.
pub(crate) async fn run(args: ServeCommand, source: ConfigSource, log: LogFormat) -> Result<(), Failure> {
    let ServeCommand { serve: args, announce } = args;
    let mut stop = Stop::new()?;
    let mut hangups = Hangups::new()?;
    let mut config = args.validate().map_err(|error| Failure::not_started(error.into()))?;
    config.programs.add_own();
    let drain_timeout = config.drain_timeout;
    allow_many_connections();
    #[cfg(feature = "replication")]
    if let Some(settings) = config.raft.clone() {
        return replicated::run(config, settings, stop).await;
    }
    let files = TokenFiles::of(&config);
    let server = Server::bind(config).await.map_err(Failure::not_started)?;
    printed::print(server.info(), &files, log);
    // Dropped when the server ends, which stops the announcements.
    let _announcing = announce::start(&announce, server.info());
    server.set_source(source);
    let reload = server.reload();
    let drain = server.drain();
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
