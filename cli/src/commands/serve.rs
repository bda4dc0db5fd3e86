//! Implements `meetpoint serve`, which starts a standalone or replicated server.

use std::time::Duration;

use meetpoint_proto::id::Fingerprint;
use meetpoint_server::{ConfigSource, Controls, ServeConfig, Server};
use tokio_util::task::AbortOnDropHandle;

use super::lifecycle::{self, Started};
use super::local_server::LocalServer;
use crate::args::ServeCommand;
use crate::exit::Failure;
use crate::log::LogFormat;
use printed::TokenFiles;

mod announce;
mod printed;

/// How often to check whether the server's key has changed.
const FINGERPRINT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Serves until the server is stopped or drained.
pub(crate) async fn run(args: ServeCommand, source: ConfigSource, log: LogFormat) -> Result<(), Failure> {
    let mut config = args.serve.validate().map_err(|error| Failure::not_started(error.into()))?;
    config.programs.add_own();

    // Dropping the tasks stops the announcements.
    let mut announcing = tokio::task::JoinSet::new();
    lifecycle::run(Some(source), async || {
        let started = start(config.clone(), log).await?;

        let local = LocalServer::new(started.listening.http, started.controls.fingerprint());
        if let Err(error) = local.save(&config.data) {
            tracing::warn!(
                %error,
                "failed to record the server's address in the data directory; administrative \
                 commands may need --server"
            );
        }

        announcing = announce::start(&args.announce, started.listening.http, &started.controls);
        Ok(started)
    })
    .await
}

async fn start(config: ServeConfig, log: LogFormat) -> Result<Started, Failure> {
    match config.raft.clone() {
        #[cfg(feature = "replication")]
        Some(settings) => {
            let timeout = election_timeout()?;
            let server = meetpoint_server::RaftServer::start_with_election_timeout(config, settings, timeout)
                .await
                .map_err(Failure::not_started)?;
            let restart = server.restart_requested();
            let printing = printed::print_fingerprints(server.joined(), server.controls().clone());

            let started = Started::new(server.listening(), server.controls().clone(), |stop| {
                let running = server.run(stop);
                async move {
                    let _printing = AbortOnDropHandle::new(tokio::spawn(printing));
                    running.await
                }
            });
            Ok(Started { restart, ..started })
        }
        _ => {
            let files = TokenFiles::of(&config);
            let seed_settle = config.seed_timing.settle;
            let server = Server::bind(config).await.map_err(Failure::not_started)?;
            let notes = printed::notes(server.info(), log);
            let summary = printed::summary(server.info(), &files, log);

            let started =
                Started::new(server.info().into(), server.controls().clone(), move |stop| async move {
                    let printing = printed::print_after_startup(summary, seed_settle);
                    let _printing = AbortOnDropHandle::new(tokio::spawn(
                        stop.clone().run_until_cancelled_owned(printing),
                    ));
                    server.run(stop).await
                });
            Ok(Started { notes, ..started })
        }
    }
}

/// Reads the election timeout that the end-to-end tests set. This is not a supported setting.
#[cfg(feature = "replication")]
fn election_timeout() -> Result<Option<Duration>, Failure> {
    const VARIABLE: &str = "MEETPOINT_TEST_ELECTION_MS";

    let Ok(value) = std::env::var(VARIABLE) else { return Ok(None) };
    let invalid = |_| Failure::usage(format!("{VARIABLE}={value}: expected a number of milliseconds"));
    let timeout_ms = value.parse::<u32>().map_err(invalid)?;
    Ok(Some(Duration::from_millis(timeout_ms.into())))
}

/// Waits until the server's fingerprint differs from `known`.
async fn rekeyed(controls: &Controls, known: Fingerprint) {
    while controls.fingerprint() == known {
        tokio::time::sleep(FINGERPRINT_CHECK_INTERVAL).await;
    }
}
