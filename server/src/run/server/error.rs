//! Errors that can occur while starting or running the server.

use std::io;
use std::path::PathBuf;

use meetpoint_io::text_file::is_wrong_path;
use meetpoint_raft_types::MoveAside;
use meetpoint_relay::StunError;
use thiserror::Error;

use crate::config::ConfigError;
use crate::config::data_dir::DataError;
use crate::config::secrets::SecretsError;
use crate::net::identity::IdentityError;
use crate::relay::RelayError;
use crate::service::ServiceError;
use crate::store::OpenError;

/// Why the server does not start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The configuration is refused. Nothing was stored.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The data directory can't be used.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The registry can't be opened.
    #[error(transparent)]
    Registry(#[from] OpenError),
    /// The registry refused the cluster.
    #[error("failed to initialize the registry: {0}")]
    Establish(String),
    /// The certificate can't be read or made.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// A secret or token can't be read or made.
    #[error(transparent)]
    Secrets(#[from] SecretsError),
    /// The STUN server can't start.
    #[error(transparent)]
    Stun(#[from] StunError),
    /// One of several servers can't use its data directory as it is.
    #[error("--data {}: {source}", path.display())]
    Several {
        /// The directory.
        path: PathBuf,
        /// The cause. The kind `InvalidInput` means that a restart won't help.
        source: io::Error,
    },
    /// Another call of the system has failed, for example while the consensus started.
    #[error("failed to start the server: {0}")]
    Io(#[from] io::Error),
}

impl StartError {
    /// The exit code of the process: 2 if the same configuration can never work, else 1. Service managers try again after 1
    /// only.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        let is_final = match self {
            Self::Config(error) => error.is_final(),
            Self::Data(DataError::Io { source, .. }) => is_wrong_path(source),
            Self::Several { source, .. } => source.kind() == io::ErrorKind::InvalidInput,
            _ => false,
        };
        if is_final { 2 } else { 1 }
    }
}

impl From<ServiceError> for StartError {
    fn from(error: ServiceError) -> Self {
        match error {
            ServiceError::CredentialFile(error) => Self::Secrets(error),
            error => Self::Establish(error.to_string()),
        }
    }
}

impl From<RelayError> for StartError {
    fn from(error: RelayError) -> Self {
        match error {
            RelayError::Identity(error) => error.into(),
            RelayError::Stun(error) => error.into(),
            RelayError::Random(error) => error.into(),
        }
    }
}

impl From<getrandom::Error> for StartError {
    fn from(error: getrandom::Error) -> Self {
        Self::Secrets(error.into())
    }
}

/// Why a running server ended without being asked to.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RunError {
    /// A task ended that runs as long as the server.
    #[error("server task {0:?} exited unexpectedly")]
    TaskEnded(&'static str),
    /// Some task did not end in time.
    #[error("shutdown timed out; all acknowledged changes were saved")]
    Stuck,
    /// This server has founded a Raft group of its own, while another group still counts it as a member.
    #[error(
        "this server was started without --join on an empty or restored data directory, so it \
         created a new Raft group. However, other servers still list its address as a member of \
         their existing group. To keep this server's data, stop the other servers and restart this \
         one. To join their group instead, {}, and restart with --join and an empty data directory",
        MoveAside("the data directory")
    )]
    SecondService,
    /// This server was removed from the group of servers that share the registry.
    #[error(
        "this server was removed from its Raft group, either by `meetpoint servers remove` or `meetpoint \
         servers recover`, or because another server took over its address. To rejoin, {}, and restart with \
         --join and an empty data directory",
        MoveAside("this server's data directory")
    )]
    Removed,
    /// The other servers have lost changes of this one's registry. It has kept a copy, and rejoins them when it is started again.
    #[error(
        "this server has diverged: it contains changes that the other servers no longer have; \
         restart it to rejoin the group"
    )]
    Diverged,
}
