//! The public API: a member of a cluster. Here is how a member is put together and ends; the rest of the API is in the files of this
//! folder, by subject.

mod broadcast;
mod health;
mod leases;
mod logs;
mod messages;
mod metadata;
mod metrics;
mod nodes;
mod quorum;
mod restart;
mod services;
mod sessions;
mod status;
#[cfg(test)]
mod tests;
mod transactions;
mod watch;

use std::sync::Arc;

use meetpoint::{Directory, Node};
use meetpoint_cluster_machine::Config;
use meetpoint_proto::ClusterSecret;
use parking_lot::Mutex;

use crate::core::{self, Core};
use crate::driver::NewFounder;
use crate::error::StartError;
use crate::health::{self as link_health, Health};
use crate::messages::Messenger;
use crate::recovery::{self, Recoveries};
use crate::report;
use crate::secrets::{Secrets, parse_secrets};
use crate::seeds;
use crate::services::Services;
use crate::sessions::Keeper;
use crate::transactions::Transactions;

pub use broadcast::Broadcast;
pub use nodes::{AddError, RemoveError};
pub use restart::{Ending, RestartError, RestartStep, RollingRestart};
pub use services::Service;
pub use sessions::Sessions;
pub use status::Status;
pub use transactions::Transaction;
pub use watch::Watch;

/// The settings of a member, besides those of its node.
#[derive(Debug)]
pub(crate) struct Setup {
    pub(crate) config: Config,
    pub(crate) new_founder: Option<NewFounder>,
    /// This member keeps sessions of other members' users.
    pub(crate) keeps_sessions: bool,
    #[cfg(feature = "seed")]
    pub(crate) server: Option<crate::seed::Server>,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            config: Config::default(),
            new_founder: None,
            keeps_sessions: true,
            #[cfg(feature = "seed")]
            server: None,
        }
    }
}

impl Setup {
    /// The settings of the core.
    fn core(&self) -> Result<core::Settings, StartError> {
        let random = |error: getrandom::Error| StartError::Random(error.to_string());
        let mut rng_seed = [0; 32];
        getrandom::fill(&mut rng_seed).map_err(random)?;
        let process = getrandom::u64().map_err(random)?;
        #[cfg(feature = "seed")]
        let (awaits_others, seed) =
            self.server.as_ref().map_or((false, None), |server| (server.awaits_others(), server.seed()));
        #[cfg(not(feature = "seed"))]
        let (awaits_others, seed) = (false, None);
        Ok(core::Settings {
            config: self.config.clone(),
            new_founder: self.new_founder,
            awaits_others,
            metadata: seed.into_iter().map(|seed: String| (seeds::METADATA, seed)).collect(),
            rng_seed,
            process,
        })
    }
}

/// A running member of a cluster. Clones are the same member. If it ends without [`Cluster::stop`], the others see a crash.
#[derive(Debug, Clone)]
pub struct Cluster(pub(crate) Arc<Inner>);

/// The state that the clones of a member share: its core, and the state of each feature.
#[derive(Debug)]
pub(crate) struct Inner {
    core: Arc<Core>,
    services: Arc<Services>,
    keeper: Arc<Keeper>,
    transactions: Arc<Transactions>,
    health: Arc<Health>,
    recoveries: Arc<Recoveries>,
    /// The newer one first; none if the members share no secret.
    secrets: Mutex<Secrets>,
    #[cfg(feature = "seed")]
    server: Option<crate::seed::Server>,
}

impl Inner {
    /// Starts the background tasks of the features, which end with the member.
    fn start_followers(&self, new_founder: Option<NewFounder>) {
        let (core, events) = (|| Arc::downgrade(&self.core), || self.core.events());
        let (services, keeper, health) = (&self.services, &self.keeper, &self.health);
        let tasks = &self.core.tasks;
        tasks.spawn_essential("seeds", seeds::follow(core(), events(), new_founder));
        tasks.spawn_essential("quorum", crate::quorum::follow(core(), events(), self.core.node.events()));
        tasks.spawn_essential("sessions", keeper.clone().follow(core(), events()));
        tasks.spawn_essential("services", services.clone().follow(core(), events()));
        tasks.spawn_essential(
            "recovery",
            recovery::follow(core(), events(), keeper.clone(), self.recoveries.clone()),
        );
        tasks.spawn_essential("health", link_health::measure(core(), health.clone()));
        tasks.spawn_essential(
            "report",
            report::report_to_server(core(), services.clone(), keeper.clone(), health.clone()),
        );
    }
}

impl Cluster {
    /// Makes a node a member. The others are those that its server names.
    ///
    /// # Errors
    /// [`StartError`]; the node goes on as it was.
    pub fn start(node: Node) -> Result<Self, StartError> {
        Self::with_config(node, Config::default())
    }

    /// Makes a node a member with other settings of the failure detector. All members should have the same.
    ///
    /// # Errors
    /// [`StartError`]; the node goes on as it was.
    pub fn with_config(node: Node, config: Config) -> Result<Self, StartError> {
        Self::assemble(node, Setup { config, ..Setup::default() })
    }

    pub(crate) fn assemble(node: Node, setup: Setup) -> Result<Self, StartError> {
        #[cfg(feature = "seed")]
        if let Some(server) = &setup.server {
            server.runs_in(node.id());
        }
        let core = Core::start(node, setup.core()?)?;
        let keeper = Keeper::new(core.node.id(), core.messenger.clone(), setup.keeps_sessions);
        let member = Inner {
            core,
            services: Arc::default(),
            keeper: Arc::new(keeper),
            transactions: Arc::default(),
            health: Arc::default(),
            recoveries: Arc::default(),
            secrets: Mutex::default(),
            #[cfg(feature = "seed")]
            server: setup.server,
        };
        member.start_followers(setup.new_founder);
        Ok(Self(Arc::new(member)))
    }

    /// Keeps checking whether these seeds and this member include two founders.
    #[cfg(feature = "seed")]
    pub(crate) fn watch_for_founders(&self, listed: crate::founders::ListedSeeds) {
        let founder = self.0.server.as_ref().filter(|server| server.is_founder);
        let own = founder.map(|server| server.fingerprint.clone());

        if listed.seeds.len() + usize::from(own.is_some()) > 1 {
            self.0.core.tasks.spawn("founders", listed.watch(own, Arc::downgrade(&self.0.health)));
        }
    }

    pub(crate) fn core(&self) -> &Arc<Core> {
        &self.0.core
    }

    pub(crate) fn messenger(&self) -> &Messenger {
        &self.0.core.messenger
    }

    /// The underlying node, for the program's own connections and protocols.
    #[must_use]
    pub fn node(&self) -> &Node {
        &self.0.core.node
    }

    /// The block directory: which members have which blocks, and how to fetch one. It belongs to the underlying node, and is
    /// configured with [`Builder::node`](crate::Builder::node).
    #[must_use]
    pub fn directory(&self) -> Directory {
        self.0.core.node.directory()
    }

    /// Waits until another member has told this one who is in the cluster, or until it is clear that there is none. From then on the others
    /// can be reached by their names, and the shared state has arrived. [`Builder::start`](crate::Builder::start) has waited for that.
    pub async fn joined(&self) {
        self.0.core.joined().await;
    }

    /// Replaces the cluster's secrets, the newer one first. Nobody is disconnected. Give all members both, and then all of them the
    /// new one alone.
    ///
    /// # Errors
    /// [`StartError`] if one of them is damaged, if there are more than two, or if the node has ended.
    pub async fn set_secrets<S: Into<String>>(
        &self,
        secrets: impl IntoIterator<Item = S>,
    ) -> Result<(), StartError> {
        let secrets = parse_secrets(&secrets.into_iter().map(Into::into).collect::<Vec<_>>())?;
        #[cfg(feature = "seed")]
        if let Some(server) = &self.0.server {
            server.set_secrets(&secrets).await?;
        }
        self.remember(&secrets);
        let secrets: Vec<String> = secrets.iter().map(ClusterSecret::reveal).collect();
        Ok(self.0.core.node.set_cluster_secrets(&secrets).await?)
    }

    /// Stores the secrets for [`Cluster::add_node`].
    pub(crate) fn remember(&self, secrets: &[ClusterSecret]) {
        let secrets = Secrets(secrets.iter().map(ClusterSecret::reveal).collect());
        *self.0.secrets.lock() = secrets;
    }

    pub(crate) fn secret(&self) -> Option<String> {
        self.0.secrets.lock().0.first().cloned()
    }

    /// Shuts this member down gracefully. It stops accepting messages, which `/health` reports, and
    /// waits for sent messages, publications and running requests, unless they make no progress
    /// for ten seconds. Then it notifies the other members and leaves the server. A seed also stops
    /// its server.
    pub async fn stop(&self) {
        self.say_goodbye().await;
        self.0.core.node.leave().await;
        self.0.core.tasks.cancel();
        self.0.core.tasks.wait().await;
        #[cfg(feature = "seed")]
        if let Some(server) = &self.0.server {
            server.stop().await;
        }
    }

    /// The part of [`Cluster::stop`] that concerns the other members.
    pub(crate) async fn say_goodbye(&self) {
        let core = self.core();
        tokio::join!(self.0.keeper.leave(core), self.0.services.leave(core));
        core.messenger.drain().await;
        core.leave().await;
    }
}
