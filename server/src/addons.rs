//! Declares the add-ons and the hooks that the core uses to call them.
//!
//! Each add-on lives in its own directory and is enabled by a Cargo feature of the same name. An
//! add-on may depend on any part of the core, but not on another add-on. The core accesses add-ons
//! only through this file and [`absent`]. Migrations, API error codes and audit actions are the
//! same regardless of the enabled features, so any build can open any registry.
#![cfg_attr(
    not(feature = "replication"),
    allow(unused_variables, reason = "hooks ignore arguments meant for disabled add-ons")
)]

pub(crate) mod absent;
mod access;
#[cfg(feature = "blocks")]
pub(crate) mod blocks;
#[cfg(feature = "logs")]
pub(crate) mod logs;
#[cfg(feature = "notify")]
mod notify;
#[cfg(feature = "publish")]
pub(crate) mod publish;
#[cfg(feature = "replication")]
pub(crate) mod replication;

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::{BoxFuture, join_all};
use meetpoint_acme::{CertificateSettings, Certificates};
use meetpoint_io::tasks::Tasks;
use meetpoint_proto::id::TokenId;
use meetpoint_proto::seed::Host;
use prometheus_client::registry::Registry;

use crate::config::{ConfigError, ServeConfig};
use crate::http::App;
use crate::http::middleware::route_groups::Routes;
use crate::http::state::raft_group::RaftGroup;
use crate::net::identity::Identity;
use crate::net::identity::overdue::{CertificateSource, OverdueCertificate};
use crate::run::server::StartError;
use crate::run::server::tasks::ServerTasks;
use crate::service::broker_channel::BrokerHandle;
use crate::service::{Service, ServiceError};
use crate::store::Tx;
use crate::store::clusters::ClusterId;
use crate::store::nodes::NodeRow;
use crate::util::clock::UnixMs;
#[cfg(feature = "notify")]
pub use notify::config::{NotifyArgs, NotifySettings};
#[cfg(feature = "publish")]
pub use publish::config::{PublicArgs, PublicProxy, PublicSettings};

/// The parts of a starting server from which the add-ons are made.
pub(crate) struct Context<'a> {
    pub(crate) config: &'a ServeConfig,
    /// The host of this server's own seed.
    pub(crate) host: Option<&'a Host>,
    pub(crate) http_addr: SocketAddr,
    pub(crate) service: &'a Arc<Service>,
    pub(crate) broker: &'a BrokerHandle,
    pub(crate) identity: &'a Arc<Identity>,
    pub(crate) raft_group: &'a RaftGroup,
    pub(crate) tasks: &'a ServerTasks,
}

/// The add-ons' sockets. They are bound before anything is stored, so a refused configuration leaves nothing behind.
#[derive(Clone)]
pub(crate) struct Sockets {
    #[cfg(feature = "publish")]
    pub(crate) publish: publish::IngressSockets,
}

impl Sockets {
    /// Binds the sockets, or takes over those that a replicated server keeps open.
    pub(crate) fn open(config: &ServeConfig, bound: Option<&Self>) -> Result<Self, ConfigError> {
        Ok(Self {
            #[cfg(feature = "publish")]
            publish: publish::IngressSockets::open(config, bound.map(|bound| &bound.publish.sockets))?,
        })
    }

    /// The bound addresses for visitors: that of HTTPS, and that of plain HTTP.
    pub(crate) fn public_addrs(&self) -> [Option<SocketAddr>; 2] {
        cfg_select! {
            feature = "publish" => self.publish.addrs(),
            _ => [None, None],
        }
    }

    /// Returns the certificate settings for published names, if publishing is enabled.
    pub(crate) fn certificate_settings(&self, config: &ServeConfig) -> Option<CertificateSettings> {
        cfg_select! {
            feature = "publish" => self.publish.certificate_settings(config),
            _ => None,
        }
    }

    /// Returns true if this server terminates TLS for published names.
    pub(crate) fn terminates_tls(&self) -> bool {
        cfg_select! {
            feature = "publish" => self.publish.terminates_tls(),
            _ => false,
        }
    }

    /// Opens the add-ons that own the sockets.
    pub(crate) async fn listen(
        self,
        context: &Context<'_>,
        certificates: Option<&Arc<Certificates>>,
    ) -> io::Result<Listening> {
        Ok(Listening {
            #[cfg(feature = "publish")]
            publish: self.publish.publish(context, certificates).await?,
        })
    }
}

/// Returns the TCP listeners of the add-ons, each with the flag that sets it.
pub(crate) fn listeners(config: &ServeConfig) -> Vec<(&'static str, SocketAddr)> {
    cfg_select! {
        feature = "publish" => publish::IngressSockets::listeners(config),
        _ => Vec::new(),
    }
}

/// Runs the add-ons' checks of a start that neither bind a socket nor change a file.
pub(crate) fn check(config: &ServeConfig) -> Result<(), StartError> {
    #[cfg(feature = "publish")]
    publish::IngressSockets::open(config, Some(&Default::default()))?;
    #[cfg(feature = "replication")]
    if let Some(raft) = &config.raft {
        replication::check_joinable(&config.data, !raft.join.is_empty())?;
    }
    Ok(())
}

/// The add-ons that own sockets. They open before the relay and the broker, and the others after them.
pub(crate) struct Listening {
    #[cfg(feature = "publish")]
    publish: publish::Addon,
}

/// The add-ons of a running server.
pub(crate) struct Addons {
    #[cfg(feature = "blocks")]
    blocks: blocks::Addon,
    #[cfg(feature = "logs")]
    logs: logs::Addon,
    #[cfg(feature = "notify")]
    notify: notify::Addon,
    #[cfg(feature = "publish")]
    publish: publish::Addon,
}

impl Addons {
    pub(crate) async fn open(context: &Context<'_>, listening: Listening) -> Result<Self, ServiceError> {
        Ok(Self {
            #[cfg(feature = "blocks")]
            blocks: blocks::open(context),
            #[cfg(feature = "logs")]
            logs: logs::open(context),
            #[cfg(feature = "notify")]
            notify: notify::open(context).await?,
            #[cfg(feature = "publish")]
            publish: listening.publish,
        })
    }

    /// Applies a reloaded configuration.
    pub(crate) fn reload(&self, now: UnixMs, config: &ServeConfig) {
        #[cfg(feature = "notify")]
        notify::reload(&self.notify, now, config);
    }
}

/// The parts of the add-ons that a replicated server keeps across changes of leader.
#[derive(Clone, Default)]
pub(crate) struct Replicated {
    /// This server's copy of the directory of blocks, and its Raft group.
    #[cfg(feature = "blocks")]
    pub(crate) blocks: Option<(meetpoint_directory::Replica, Arc<dyn meetpoint_raft_types::Replication>)>,
    /// This server's copy of the logs, and its Raft group.
    #[cfg(feature = "logs")]
    pub(crate) logs: Option<(meetpoint_logs::Replica, Arc<dyn meetpoint_raft_types::Replication>)>,
    /// The ingress to which other servers pass their visitors.
    #[cfg(feature = "publish")]
    pub(crate) publish: tokio::sync::watch::Sender<std::sync::Weak<meetpoint_ingress::Ingress>>,
}

/// Copies the settings that [`Addons::reload`] applies.
pub(crate) fn adopt(config: &mut ServeConfig, fresh: &ServeConfig) {
    #[cfg(feature = "notify")]
    config.notify.clone_from(&fresh.notify);
}

/// Whether [`Addons::reload`] applies this flag.
pub(crate) fn is_reloadable(flag: &str) -> bool {
    cfg_select! {
        feature = "notify" => flag.starts_with(notify::FLAG_PREFIX),
        _ => false,
    }
}

/// The routes, with their part of the OpenAPI contract.
pub(crate) fn routes() -> Vec<Routes> {
    vec![
        #[cfg(feature = "blocks")]
        blocks::routes(),
        #[cfg(feature = "logs")]
        logs::routes(),
        #[cfg(feature = "notify")]
        notify::routes(),
        #[cfg(feature = "publish")]
        publish::routes(),
    ]
}

/// Starts the tasks that serve clients.
pub(crate) fn spawn(app: &App, supervisor: &Tasks) {
    #[cfg(feature = "blocks")]
    blocks::spawn(app, supervisor);
    #[cfg(feature = "publish")]
    publish::spawn(app, supervisor);
    #[cfg(feature = "logs")]
    logs::spawn(app, supervisor);
}

/// Starts the tasks that serve no client.
pub(crate) fn spawn_background(app: &App, supervisor: &Tasks) {
    #[cfg(feature = "notify")]
    notify::spawn(app, supervisor);
}

/// Removes expired data from time to time, until the future is dropped.
pub(crate) async fn upkeep(app: &App) {
    let loops: Vec<BoxFuture<'_, ()>> = vec![
        #[cfg(feature = "blocks")]
        Box::pin(blocks::upkeep(app)),
        #[cfg(feature = "logs")]
        Box::pin(logs::upkeep(app)),
    ];
    join_all(loops).await;
}

/// Closes the add-ons' files at the end of a shutdown.
pub(crate) async fn close(app: &App) {
    #[cfg(feature = "logs")]
    logs::close(app).await;
}

/// Reads the metrics for one scrape.
pub(crate) async fn register_metrics(app: &App, registry: &mut Registry) {
    #[cfg(feature = "logs")]
    logs::register_metrics(app, registry).await;
}

/// Deletes the data that a removed cluster has outside the registry.
pub(crate) async fn cluster_removed(app: &App) {
    #[cfg(feature = "logs")]
    logs::cluster_removed(app).await;
}

/// Passes a node's rights on to its successor's join token, in the transaction that replaces the node.
pub(crate) async fn machine_replaced(
    tx: &mut Tx,
    cluster: ClusterId,
    node: &NodeRow,
    successor: TokenId,
) -> Result<(), ServiceError> {
    #[cfg(feature = "publish")]
    publish::pass_on_grant(tx, cluster, node, successor).await?;
    Ok(())
}

/// Adds the data that add-ons have outside the registry to a backup. Blocks the thread.
pub(crate) fn add_to_backup(data: &Path, backup: &Path) -> io::Result<()> {
    #[cfg(feature = "logs")]
    logs::add_to_backup(data, backup)?;
    Ok(())
}

/// The number of entries that [`add_to_backup`] has added to a backup.
pub(crate) fn count_in_backup(backup: &Path) -> io::Result<u64> {
    cfg_select! {
        feature = "logs" => meetpoint_logs::count_in_backup(backup),
        _ => Ok(0),
    }
}

/// Moves the add-ons' data from a copy of a backup to a new data directory. Blocks the thread.
pub(crate) fn move_from_backup(copy: &Path, data: &Path) -> io::Result<()> {
    #[cfg(feature = "logs")]
    logs::move_from_backup(copy, data)?;
    Ok(())
}

/// The server's own certificate, and those of the add-ons.
fn certificate_sources(app: &App) -> Vec<CertificateSource> {
    let identity = Arc::clone(&app.keys.identity);
    vec![
        Box::new(move |now| {
            OverdueCertificate::of(&identity, now).into_iter().chain(identity.automatic().overdue()).collect()
        }),
        #[cfg(feature = "publish")]
        publish::certificate_source(app),
    ]
}
