//! The API for applications that embed a [`Server`].
//!
//! This API lets an application build a configuration from flags alone, manage its cluster secrets,
//! and tell the server which node is running in the same process.

use std::ffi::OsString;
use std::sync::{Arc, Weak};

use clap::builder::Resettable;
use clap::{Args, Command, FromArgMatches};
use meetpoint_proto::ClusterSecret;

use crate::config::ServeArgs;
use crate::http::state::member::Member;
use crate::run::server::{Server, StartError};
use crate::service::{Actor, DEFAULT_CLUSTER, Service};
use crate::store::nodes::NodeRow;
use crate::util::clock::UnixMs;

/// The maximum number of registered nodes that are searched for one that may come back.
const MAX_CHECKED_NODES: u32 = 100;

impl ServeArgs {
    /// The configuration that these flags of `meetpoint serve` make. Neither the environment nor a file is read, because those
    /// are the surrounding program's.
    ///
    /// # Errors
    /// A flag is unknown or has a value that it does not take.
    pub fn of_flags<F: Into<OsString> + Clone>(
        flags: impl IntoIterator<Item = F>,
    ) -> Result<Self, clap::Error> {
        let command = Self::augment_args(Command::new("embedded server").no_binary_name(true));
        let command = command.mut_args(|arg| arg.env(Resettable::Reset));
        Self::from_arg_matches(&command.try_get_matches_from(flags)?)
    }
}

/// The secrets of a server's cluster `default`. They can be replaced while the server runs.
#[derive(Clone)]
pub struct ClusterSecrets(Weak<Service>);

impl std::fmt::Debug for ClusterSecrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ClusterSecrets(..)")
    }
}

impl Server {
    /// The handle by which the program names its own node, once that has joined.
    #[must_use]
    pub fn member(&self) -> Member {
        self.app().member.clone()
    }

    /// Whether nodes other than `own` may come back: according to the registry they were in the cluster `default` when its last server
    /// ended.
    pub async fn awaits_others(&self, own: &str) -> bool {
        let now = UnixMs::now().0;
        let known = self.service().nodes(DEFAULT_CLUSTER, None, MAX_CHECKED_NODES).await;
        known.is_ok_and(|known| {
            let may_return =
                |node: &NodeRow| node.ephemeral || node.session_expires_ms.is_some_and(|until| now < until);
            known.items.iter().any(|node| node.name.as_str() != own && may_return(node))
        })
    }

    /// The handle for replacing the secrets of the cluster `default`.
    #[must_use]
    pub fn cluster_secrets(&self) -> ClusterSecrets {
        ClusterSecrets(Arc::downgrade(self.service()))
    }
}

impl ClusterSecrets {
    /// Nodes can join with these secrets from now on, and with no others. Members stay. Nothing happens if the server has ended.
    ///
    /// # Errors
    /// [`StartError`] if the registry does not take them.
    pub async fn replace(&self, secrets: &[ClusterSecret]) -> Result<(), StartError> {
        match self.0.upgrade() {
            Some(service) => {
                Ok(service.replace_secrets(UnixMs::now(), &Actor::SERVER, DEFAULT_CLUSTER, secrets).await?)
            }
            None => Ok(()),
        }
    }
}
