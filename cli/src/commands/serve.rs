//! Implements `meetpoint serve`, which starts a standalone or replicated server.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use meetpoint_proto::id::Fingerprint;
use meetpoint_server::{ConfigSource, Controls, Origin, ServeConfig, Server, Setting, has_registry};
use tokio_util::task::AbortOnDropHandle;

use super::lifecycle::{self, Started};
use super::local_server::{LocalServer, container};
use crate::args::ServeCommand;
use crate::exit::Failure;
use crate::log::LogFormat;
use crate::os::scratch::Scratch;
use printed::TokenFiles;

mod announce;
pub(crate) mod dev;
#[cfg(feature = "replication")]
mod discover;
mod printed;

/// How often to check whether the server's key has changed.
const FINGERPRINT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Serves until the server is stopped or drained.
pub(crate) async fn run(args: ServeCommand, source: ConfigSource, log: LogFormat) -> Result<(), Failure> {
    let mut config = validate(&args, &source.first)?;
    config.programs.add_own();

    // Dropping the tasks stops the announcements and the updates of the recorded address.
    let mut announcing = tokio::task::JoinSet::new();
    let mut scratch = None;
    lifecycle::run(Some(source), async || {
        // The signal handlers are installed by now, so Ctrl-C cannot leave the directory behind.
        if args.dev {
            config.data = scratch.insert(Scratch::new("dev")?).path().join("data");
            config.development_key = Some(dev::cluster_key()?);
        }

        if !args.dev && config.data != args.serve.data {
            let found = std::path::absolute(&config.data).unwrap_or_else(|_| config.data.clone());
            tracing::info!(
                "using the data directory {}, because --data contains no registry",
                found.display()
            );
        }

        let started = start(config.clone(), log, args.dev).await?;

        let recording = record_address(started.listening.http, started.controls.clone(), config.data.clone());
        announcing = announce::start(&args.announce, started.listening.http, &started.controls);
        announcing.spawn(recording);
        Ok(started)
    })
    .await
}

/// Checks that the server would start with these settings, without changing anything.
pub(crate) async fn check(args: &ServeCommand, settings: &[Setting]) -> Result<(), Failure> {
    let mut config = validate(args, settings).map_err(|error| Failure::usage(error.message()))?;
    let scratch = if args.dev { Some(Scratch::new("dev")?) } else { None };
    if let Some(scratch) = &scratch {
        config.data = scratch.path().join("data");
    }

    Server::check(&config).await.map_err(Failure::not_started)
}

/// Validates the settings, without opening sockets or creating files.
pub(crate) fn validate(args: &ServeCommand, settings: &[Setting]) -> Result<ServeConfig, Failure> {
    let mut serve = args.serve.clone();
    if args.dev {
        dev::apply(&mut serve, settings)?;
    }

    let mut config = serve.validate().map_err(|error| Failure::not_started(error.into()))?;
    if args.dev {
        // There are no other servers to wait for.
        config.seed_timing.settle = Duration::ZERO;
    } else {
        reject_lost_data_setting(&config, settings)?;
    }
    Ok(config)
}

/// Keeps a container that has lost its `--data` from starting an empty server with new keys.
fn reject_lost_data_setting(config: &ServeConfig, settings: &[Setting]) -> Result<(), Failure> {
    let is_set = settings.iter().any(|setting| setting.name == "data" && setting.origin != Origin::Default);
    if is_set || has_registry(&config.data) {
        return Ok(());
    }

    let Some(found) = container::data_in_volume() else { return Ok(()) };
    Err(Failure::usage(format!(
        "--data is not set, and the default directory is empty, but the volume contains a server's data in \
         {0}; set MEETPOINT_DATA={0} to use it, or set a different directory to start with new keys",
        found.display()
    )))
}

async fn start(config: ServeConfig, log: LogFormat, is_dev: bool) -> Result<Started, Failure> {
    match config.raft.clone() {
        #[cfg(feature = "replication")]
        Some(settings) => {
            let discovery = std::sync::Arc::new(discover::other_servers);
            let server =
                meetpoint_server::RaftServer::start_with_discovery(config, settings, Some(discovery))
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
            let data = config.data.clone();
            let seed_settle = config.seed_timing.settle;
            let server = Server::bind(config).await.map_err(Failure::not_started)?;
            let notes = printed::notes(server.info(), log);
            let summary = if is_dev {
                dev::warn_if_shadowed(server.info().http);
                Some(dev::summary(server.info().http, &data))
            } else {
                printed::summary(server.info(), &files, log)
            };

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

/// Records the server's address for administrative commands. The returned future updates the record
/// whenever the server's key changes.
fn record_address(http: SocketAddr, controls: Controls, data: PathBuf) -> impl Future<Output = ()> {
    let save = move |fingerprint| {
        if let Err(error) = LocalServer::new(http, fingerprint).save(&data) {
            tracing::warn!(
                %error,
                "failed to record the server's address in the data directory; administrative \
                 commands may need --server"
            );
        }
        fingerprint
    };

    let mut recorded = save(controls.fingerprint());
    async move {
        loop {
            rekeyed(&controls, recorded).await;
            recorded = save(controls.fingerprint());
        }
    }
}

/// Waits until the server's fingerprint differs from `known`.
async fn rekeyed(controls: &Controls, known: Fingerprint) {
    while controls.fingerprint() == known {
        tokio::time::sleep(FINGERPRINT_CHECK_INTERVAL).await;
    }
}
