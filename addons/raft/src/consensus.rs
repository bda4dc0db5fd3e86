//! One server's part in the consensus: its start, its end, and its connections to the leader.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use meetpoint_io::file::sync_folder;
use meetpoint_io::tasks::Tasks;
use meetpoint_proto::ClusterSecret;
use thiserror::Error;
use tokio::time::sleep;
use tokio_rustls::TlsConnector;
use tracing::error;

use crate::channel::{Channel, Credentials};
use crate::codec::{failed, to_bytes};
use crate::group::{Group, StoreSettings};
use crate::handle::{Raft, state};
use crate::log::Log;
use crate::machine::Machine;
use crate::network::Network;
use crate::participant::Participant;
use crate::proposer::Proposer;
use crate::registry::{Registry, RegistryLock};
use crate::restart::Restart;
use crate::rpc::{Request, SiteAddresses};
use crate::stale::SecondService;
use crate::state_machine::{Draft, StateMachine};
use crate::types::Address;
use crate::{ID, LOG_FILE, REJOIN_AT, RETRY_INTERVAL, Replication, duplicate_id};

/// The longest interval of the leader's heartbeats, which do not wait for any disk.
const MAX_HEARTBEAT_INTERVAL_MS: u64 = 100;
/// The default election timeout. A follower waits three to four times as long for a silent leader,
/// because it first lets the leader's lease expire.
pub(crate) const ELECTION_TIMEOUT: Duration = Duration::from_millis(400);
/// The number of entries between two snapshots, and of those kept behind a snapshot for servers that were away briefly.
const ENTRIES_PER_SNAPSHOT: u64 = 20_000;
const ENTRIES_KEPT_BEHIND_SNAPSHOT: u64 = 5_000;

/// Looks up the hosts of other servers, if an entry of `--join` is a source such as `mdns`.
pub type Discovery = Arc<dyn Fn(&str) -> Option<BoxFuture<'static, io::Result<Vec<String>>>> + Send + Sync>;

/// The settings of one server.
pub struct Settings {
    /// The folder of the log and the snapshots. It has to exist.
    pub folder: PathBuf,
    /// The folder for copies with changes that the other servers have lost.
    pub diverged: PathBuf,
    /// The stores that have a group of their own.
    pub stores: Vec<StoreSettings>,
    /// This server's name and role, and the address that it listens on.
    pub address: Address,
    /// The address at which the others reach this server, if that is another one (`--raft-advertise`).
    pub advertise: Option<String>,
    /// The servers to join (`--join`). With an empty list a new server founds a service at once.
    pub join: Vec<String>,
    /// Resolves the entries of `join` that are not addresses.
    pub discovery: Option<Discovery>,
    /// Replaces the default of 400 ms. All servers must use the same value. A sole voter and the
    /// target of a leadership transfer do not wait for it.
    pub election_timeout: Option<Duration>,
    /// The secret that all servers share.
    pub secret: ClusterSecret,
    /// TLS to other servers. It need not verify their certificates, because they prove the secret.
    pub tls: TlsConnector,
    /// When this process was started, in milliseconds since 1970. An operator recognises a restart by it.
    pub started_ms: i64,
}

/// Why the consensus does not start.
#[derive(Debug, Error)]
pub enum StartError {
    /// The log, the snapshots or the registry can't be used. The kind `InvalidInput` means that an operator has to act.
    #[error(transparent)]
    Data(io::Error),
    /// Any other failure.
    #[error(transparent)]
    Other(#[from] io::Error),
}

/// Why a server can't take part in the consensus any longer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ended {
    /// The consensus has failed, for example because its log can't be written. The cause was logged.
    Failed,
    /// The other servers have removed this one.
    Removed,
    /// This server has founded a service of its own, at an address that the servers of another service know.
    SecondService,
    /// The others have lost changes of this server's registry. It can start again after [`Consensus::give_up_registry`].
    Diverged,
}

/// One server's part in the consensus. Clones share their state.
///
/// After [`start`](Self::start), pass incoming connections to [`accept`](Self::accept), and poll
/// [`run`](Self::run) concurrently with [`join`](Self::join) and all further work. Finally, call
/// [`shutdown`](Self::shutdown).
#[derive(Clone)]
pub struct Consensus {
    pub(crate) raft: Raft,
    pub(crate) machine: StateMachine,
    pub(crate) network: Network,
    pub(crate) id: u64,
    pub(crate) address: Address,
    pub(crate) advertise: Option<String>,
    pub(crate) join: Arc<[String]>,
    pub(crate) discovery: Option<Discovery>,
    /// The registry's group, to which `raft` and `network` belong.
    pub(crate) registry: Arc<Participant>,
    pub(crate) groups: Vec<Arc<Group>>,
    diverged: PathBuf,
    pub(crate) restart: Restart,
    pub(crate) second_service: Arc<SecondService>,
    pub(crate) tasks: Tasks,
}

impl Consensus {
    /// Opens the log, reconciles it with the registry and the snapshots, and starts the consensus.
    ///
    /// # Errors
    /// [`StartError`]
    pub fn start(
        settings: Settings,
        registry: Arc<dyn Registry>,
        tasks: Tasks,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        // Without the box, openraft's generic code would be compiled in the caller's crate.
        Box::pin(Self::start_unboxed(settings, registry, tasks))
    }

    async fn start_unboxed(
        settings: Settings,
        registry: Arc<dyn Registry>,
        tasks: Tasks,
    ) -> Result<Self, StartError> {
        let election_timeout = settings.election_timeout.unwrap_or(ELECTION_TIMEOUT);
        let credentials = Credentials::new(&settings.secret, registry.schema())?;
        let (id, machine, mut network) =
            open(&settings, credentials, registry).await.map_err(StartError::Data)?;
        network.followers.min_lease = election_timeout;

        let enable_elect = !machine.log.is_rejoining().await?;
        let config = openraft::Config { enable_elect, ..raft_config(election_timeout) };
        let registry =
            Participant::start(id, config, network.clone(), Machine::Registry(machine.clone())).await?;
        let registry = Arc::new(registry);
        let Settings { folder, diverged, stores, address, advertise, join, discovery, started_ms, .. } =
            settings;
        let group = |store| Arc::new(Group::new(store, registry.clone(), &folder, diverged.clone()));
        Ok(Self {
            raft: registry.raft.clone(),
            groups: stores.into_iter().map(group).collect(),
            machine,
            network,
            id,
            address,
            advertise,
            join: join.into(),
            discovery,
            registry,
            diverged,
            restart: Restart::new(started_ms, tasks.clone()),
            second_service: Arc::default(),
            tasks,
        })
    }

    /// The address from [`Settings::address`].
    #[must_use]
    pub fn own_address(&self) -> &Address {
        &self.address
    }

    /// The id by which the others know this server.
    #[must_use]
    pub fn own_id(&self) -> u64 {
        self.id
    }

    /// The entry of a server in the membership.
    #[must_use]
    pub fn address_of(&self, server: u64) -> Option<Address> {
        state(&self.raft).membership_config.get_node(&server).cloned()
    }

    /// Does the background work without which this server neither votes nor accepts entries. Returns when the server has to end.
    pub async fn run(&self) -> Ended {
        let mut groups = tokio::task::JoinSet::new();
        for group in self.groups.clone() {
            groups.spawn(async move { group.run().await });
        }
        let confirm = async {
            self.registry.recall(|| state(&self.raft).membership_config.membership().clone()).await?;
            self.registry.store_confirmations().await
        };
        let reason = tokio::select! {
            error = self.registry.failure() => error,
            Err::<!, _>(error) = confirm => error,
            Err(error) = self.enable_elections() => error,
            Err(error) = self.registry.establish() => error,
            Some(Err(panic)) = groups.join_next() => failed(panic),
            never = self.correct_entry() => match never {},
            never = self.lead_groups() => match never {},
            () = self.registry.removed() => return Ended::Removed,
            _ = self.registry.loss.wait() => return Ended::Diverged,
            () = self.second_service.detected.cancelled() => return Ended::SecondService,
        };
        error!(%reason, "Raft stopped unexpectedly");
        Ended::Failed
    }

    /// Lets this server campaign once it has rejoined.
    ///
    /// A rejoining server receives the history of the service from its beginning. If it founded the
    /// service, it is the only voter in the first membership, and could elect itself without asking
    /// any other server.
    async fn enable_elections(&self) -> io::Result<()> {
        while self.machine.log.is_rejoining().await? {
            sleep(RETRY_INTERVAL).await;
        }

        self.raft.runtime_config().elect(true);
        Ok(())
    }

    /// Ends the consensus and closes the registry. A [`RegistryLock`] has to be dropped first.
    pub async fn shutdown(&self) {
        self.registry.shutdown().await;
        for group in &self.groups {
            group.shutdown().await;
        }
        let _ = self.machine.writer.lock().await.close().await;
    }

    /// After [`Ended::Diverged`] and the shutdown: keeps a copy of the registry under this name, and empties the log. At its next
    /// start the server gets the registry of the others.
    ///
    /// # Errors
    /// The copy or the log can't be written.
    pub async fn give_up_registry(&self, name: &str) -> io::Result<()> {
        let Some(loss) = self.registry.loss.get() else { return Ok(()) };
        let folder = loss.report(&self.diverged, "registry")?;
        let copy = folder.join(name);
        self.machine.registry.snapshot(&copy).await?;
        std::fs::File::options().write(true).open(copy)?.sync_all()?;
        sync_folder(&folder)?;

        let rejoin_at = (REJOIN_AT, to_bytes(&loss.leader_applied)?);
        self.machine.log.forget(loss.leader_applied, vec![rejoin_at]).await
    }

    /// The group of the store with this name in [`Settings::stores`].
    ///
    /// # Errors
    /// There is no such store.
    pub fn replication(&self, store: &str) -> io::Result<Arc<dyn Replication>> {
        Ok(self.group(store)?.clone())
    }

    pub(crate) fn group(&self, store: &str) -> io::Result<&Arc<Group>> {
        self.groups
            .iter()
            .find(|group| group.settings.name == store)
            .ok_or_else(|| failed("the requested store does not exist on the server"))
    }

    /// Makes the proposer of this server's changes. A server needs only one.
    ///
    /// # Errors
    /// The system has no randomness.
    pub fn proposer(&self) -> io::Result<Proposer> {
        Proposer::new(self.raft.clone(), self.machine.handover.clone())
    }

    /// Has the state machine close the registry, so that the leader's own writer can open it.
    ///
    /// # Errors
    /// The registry does not close.
    pub async fn lock_registry(&self) -> io::Result<RegistryLock> {
        let mut writer = self.machine.writer.clone().lock_owned().await;
        writer.close().await?;
        Ok(RegistryLock { _writer: writer })
    }

    /// Writes a temporary copy of the registry. If the process is killed, the next start removes it.
    ///
    /// # Errors
    /// The copy can't be written.
    pub async fn copy_registry(&self) -> io::Result<Draft> {
        let copy = self.machine.draft()?;
        self.machine.registry.snapshot(copy.path()).await?;
        Ok(copy)
    }

    /// Opens the connection that carries this server's clients to the leader.
    ///
    /// # Errors
    /// The leader can't be reached.
    pub async fn connect_clients(
        &self,
        leader: u64,
        address: &Address,
        site: SiteAddresses,
    ) -> io::Result<Channel> {
        let mut channel = self.network.reach(leader, address).await?;
        channel.send(&Request::Clients { via: self.id, site }).await?;
        Ok(channel)
    }

    /// Opens the connection that carries the messages of the control connections which this server holds.
    ///
    /// # Errors
    /// The leader can't be reached; or `Unsupported`: it is of a release that holds all control connections itself.
    pub async fn connect_control(
        &self,
        leader: u64,
        address: &Address,
        site: SiteAddresses,
    ) -> io::Result<Channel> {
        let mut channel = self.network.reach(leader, address).await?;
        if !channel.takes_terminated_clients() {
            return Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "the leader is running an older Meetpoint version",
            ));
        }
        channel.send(&Request::Control { via: self.id, site }).await?;
        Ok(channel)
    }

    /// Opens the connection between this server's STUN server and the leader's broker.
    ///
    /// # Errors
    /// The leader can't be reached.
    pub async fn connect_stun(&self, leader: &Address) -> io::Result<Channel> {
        let mut channel = self.network.connect(leader).await?;
        channel.send(&Request::Stun(self.id)).await?;
        Ok(channel)
    }
}

/// Opens the log, finds this server's id, and reconciles log, registry and snapshots.
async fn open(
    settings: &Settings,
    credentials: Credentials,
    registry: Arc<dyn Registry>,
) -> io::Result<(u64, StateMachine, Network)> {
    let Settings { folder, address, advertise, join, tls, .. } = settings;
    let own = advertise.as_ref().unwrap_or(&address.raft);
    let path = folder.join(LOG_FILE);
    let log = Log::open(&path)
        .await
        .map_err(|error| failed(format!("failed to open {}: {error}", path.display())))?;
    let network = Network::new(tls.clone(), credentials, registry.clone(), log.clone(), join);
    let mut machine = StateMachine::new(log, registry, folder);
    let id = own_id(&machine.log).await?;
    let id = duplicate_id::resolve((id, own), !join.is_empty(), &mut machine, &network).await?;
    machine.reconcile().await?;
    Ok((id, machine, network))
}

/// The id by which the others know this server. It is chosen at random at the first start.
async fn own_id(log: &Log) -> io::Result<u64> {
    if let Some(id) = log.note(ID).await? {
        return Ok(id);
    }
    let id = getrandom::u64()?;
    log.set_note(ID, &id).await?;
    Ok(id)
}

pub(crate) fn raft_config(election_timeout: Duration) -> openraft::Config {
    let election_ms = election_timeout.as_millis() as u64;
    openraft::Config {
        heartbeat_interval: MAX_HEARTBEAT_INTERVAL_MS.min(election_ms / 4),
        election_timeout_min: election_ms,
        election_timeout_max: 2 * election_ms,
        enable_pre_vote: Some(true),
        snapshot_policy: openraft::SnapshotPolicy::LogsSinceLast(ENTRIES_PER_SNAPSHOT),
        max_in_snapshot_log_to_keep: ENTRIES_KEPT_BEHIND_SNAPSHOT,
        ..openraft::Config::default()
    }
}
