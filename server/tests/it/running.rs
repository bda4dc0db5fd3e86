//! Runs a server inside the test's process.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{CommandFactory, FromArgMatches, Parser};
use meetpoint_server::{
    ConfigSource, Drain, Info, Invocation, ReloadHandle, ReloadedConfig, RunError, ServeArgs, ServeConfig,
    Server, StartError,
};
use tempfile::TempDir;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

#[derive(Parser)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) serve: ServeArgs,
}

/// Loopback, free ports, this data directory, and these flags.
pub(crate) fn args(data: &Path, flags: &[&str]) -> Result<ServeArgs, clap::Error> {
    Cli::try_parse_from(line(data, flags)).map(|cli| cli.serve)
}

/// The command line for [`args`].
pub(crate) fn line(data: &Path, flags: &[&str]) -> impl Iterator<Item = String> {
    let data = data.to_str().unwrap();
    let base =
        ["serve", "--http", "127.0.0.1:0", "--stun", "127.0.0.1:0", "--stun-alt-port", "0", "--data", data];
    // A later flag replaces one of these.
    let given = |flag: &str| flags.contains(&flag);
    let base = base[1..].chunks(2).filter(|pair| !given(pair[0])).flatten();
    let line = std::iter::once("serve").chain(base.copied()).chain(flags.iter().copied());
    line.map(str::to_owned).collect::<Vec<_>>().into_iter()
}

/// As [`args`], validated. Seeds are not probed, because their addresses may belong to others.
pub(crate) fn config(data: &Path, flags: &[&str]) -> ServeConfig {
    without_probes(args(data, flags).unwrap().validate().unwrap())
}

fn without_probes(mut config: ServeConfig) -> ServeConfig {
    config.seed_timing.settle = Duration::from_secs(3600);
    config
}

/// A running server.
pub(crate) struct Running {
    pub(crate) info: Info,
    pub(crate) reload: ReloadHandle,
    pub(crate) drain: Drain,
    data: PathBuf,
    stop: CancellationToken,
    task: JoinHandle<Result<(), RunError>>,
}

impl Running {
    pub(crate) async fn start(config: ServeConfig) -> Result<Self, StartError> {
        Self::start_from(config, None).await
    }

    /// With a configuration that can be read again.
    pub(crate) async fn start_from(
        config: ServeConfig,
        source: Option<ConfigSource>,
    ) -> Result<Self, StartError> {
        let data = config.data.clone();
        let server = Server::bind(config).await?;
        if let Some(source) = source {
            server.set_source(source);
        }
        let (info, reload, drain) = (server.info().clone(), server.reload(), server.drain());
        let stop = CancellationToken::new();
        let task = tokio::spawn(server.run(stop.clone()));
        Ok(Self { info, reload, drain, data, stop, task })
    }

    /// Starts a server as the binary does, with settings that it records and can read again.
    pub(crate) async fn with_source(data: &Path, flags: &[&str]) -> Self {
        let invocation = Invocation::new(Cli::command(), line(data, flags).map(Into::into));
        let read = move || -> Result<ReloadedConfig, String> {
            let layered = invocation.read().map_err(|error| error.to_string())?;
            let args = Cli::from_arg_matches(&layered.matches).map_err(|error| error.to_string())?;
            let config = args.serve.validate().map_err(|error| error.to_string())?;
            Ok(ReloadedConfig { config: without_probes(config), settings: layered.settings })
        };

        let ReloadedConfig { config, settings } = read().unwrap();
        let source =
            ConfigSource { first: settings, read: Box::new(read), set_log_level: Box::new(|_| Ok(())) };
        Self::start_from(config, Some(source)).await.unwrap()
    }

    /// In a fresh directory, which lives as long as what is returned.
    pub(crate) async fn fresh(flags: &[&str]) -> (Self, TempDir) {
        let dir = tempfile::tempdir().unwrap();
        let running = Self::start(config(dir.path(), flags)).await.unwrap();
        (running, dir)
    }

    pub(crate) fn join_token(&self) -> meetpoint_proto::JoinToken {
        self.info.join_token.clone().unwrap()
    }

    pub(crate) fn admin_token(&self) -> String {
        self.info.new_admin_token.as_ref().unwrap().reveal().to_owned()
    }

    pub(crate) fn viewer_token(&self) -> String {
        let file = std::fs::read_to_string(self.data.join("viewer-token")).unwrap();
        file.trim().to_owned()
    }

    /// Waits until the server ends by itself.
    pub(crate) async fn ended(self) -> Result<(), RunError> {
        self.task.await.unwrap()
    }

    /// Shuts the server down, and waits for its end.
    pub(crate) async fn stop(self) -> Result<(), RunError> {
        self.stop.cancel();
        self.task.await.unwrap()
    }
}
