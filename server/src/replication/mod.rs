//! Several servers that are one: they have the same registry, and one of them leads.
//!
//! The leading server is a [`Server`] like any other. What a transaction of its registry leaves behind has to be on the disks of
//! a majority before it is committed ([`proposer`]), and is applied to the registries of all others ([`machine`]). When the leading
//! server is gone, the others elect one of them, which starts as a server on the registry that it has: it knows every change that
//! was ever acknowledged. Until then its port passes clients on to the leading server ([`leader_proxy`]), so clients may talk to any.
//!
//! * `types`: what is agreed upon. `log`: changes that are not applied yet, and votes.
//! * `machine`, `registry`: agreed changes, and the registry that they go to. `proposer`: the leading server's own changes.
//! * `memory`: what servers have confirmed to each other, and what becomes of one that has forgotten some of it.
//! * `join`: how a new server comes to the others. `copied`: two with one data directory. `recover`: how one goes on without the others.
//! * `accept`: connections that come in. `channel`, `release`, `rpc`: those between servers. `peer`, `rpc_server`: their two ends. `followers`: who answers.
//! * `blocks`: the directory of blocks, of which all have a copy.
//! * `upgrade`: servers of different releases.
//! * `lead`: what a server does that was elected. `takeover`: what follows the end of the leading process.
//! * `leader_proxy`, `mux`, `handoff`: clients of a server that does not lead. `relay`, `stun_router`: the STUN and TURN server of each. `no_leader`: when none leads.
//! * `servers`: what an operator sees and changes.
//!
//! The consensus itself is the library openraft, which no other module of the server knows.

mod accept;
mod blocks;
mod channel;
mod copied;
mod followers;
mod join;
mod lead;
mod leader_proxy;
mod log;
mod machine;
mod memory;
mod mux;
mod no_leader;
mod peer;
mod proposer;
mod recover;
mod registry;
mod relay;
mod release;
#[cfg(test)]
mod released;
mod rpc;
mod rpc_server;
mod servers;
mod stun_router;
mod takeover;
#[cfg(test)]
mod tests;
mod types;
mod upgrade;

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use meetpoint_proto::seed::Host;
use sqlx::Connection as _;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use crate::addresses::AddressWatch;
use crate::blocks::LedBlocks;
use crate::config::{ConfigError, RaftSettings, ServeConfig};
use crate::data_dir::files::{self, RAFT_FOLDER, RAFT_LOG};
use crate::http::handoff::ConnectionHandoff;
use crate::http::process::{self, Process};
use crate::http::raft_group::RaftGroup;
use crate::http::serve::PROTOCOLS;
use crate::identity::Identity;
use crate::listen::{bind_http_of, bind_metrics, shown};
use crate::relay::RunningTurn;
use crate::server::{LeaderContext, RunError, StartError, probe_address};
use crate::store::{OpenError, check_at_start, replica};
use crate::trusted_proxies::TrustedProxies;
use blocks::BlocksCopy;
use channel::Key;
use leader_proxy::LeaderProxy;
use log::{Log, failed};
use machine::Machine;
use peer::Network;
use proposer::Proposer;
pub use recover::{RecoverError, Survivor};
use relay::Relay;
use rpc_server::RpcServer;
use servers::{Operator, Restart};
use types::{Address, Raft, state, until};

const ID: &str = "id";
/// What to do about a registry or a log that is damaged.
const DAMAGED: &str = "start this server with an empty --data, and it gets everything from the others; if it is the only one, restore a \
                       backup (`meetpoint restore --force`)";
/// The note of what this server had confirmed, while it lacks some of that.
const HAD: &str = "had";
/// Between two signs of life of the leading server. Far more than a disk usually needs for a sync.
const HEARTBEAT_MS: u64 = 100;
/// How long the others wait for one, at least and at most, before they elect another server.
const ELECTION_MS: (u64, u64) = (400, 800);
/// Changes between two snapshots, and those that are kept behind one for servers that were away for a moment.
const SNAPSHOT_CHANGES: u64 = 20_000;
const KEPT_CHANGES: u64 = 5_000;
/// Between two attempts to join, to use the port for clients, and to lead.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// One of several servers.
pub struct RaftServer {
    config: ServeConfig,
    raft: Raft,
    machine: Machine,
    network: Network,
    proposer: Arc<Proposer>,
    leader_context: LeaderContext,
    id: u64,
    join: Vec<String>,
    address: Address,
    relay: Relay,
    process: Process,
    blocks: BlocksCopy,
    heard: Arc<AtomicU64>,
    restart: Restart,
    is_second: CancellationToken,
    /// Ends the port for other servers.
    stop: CancellationToken,
}

impl RaftServer {
    /// Takes the sockets and the data directory.
    ///
    /// # Errors
    /// [`StartError`], as of [`Server::bind`](crate::Server::bind).
    pub async fn start(mut config: ServeConfig, settings: RaftSettings) -> Result<Self, StartError> {
        let RaftSettings { addr, join, edge, secret } = settings;
        let (http, _) = bind_http_of(&config)?;
        config.http = http.local_addr()?;
        let metrics = bind_metrics(&config)?;
        let in_use = |source| ConfigError::Bind { flag: "--raft-addr", addr, source };
        let listener = TcpListener::bind(addr).await.map_err(in_use)?;
        let addresses = AddressWatch::start(&config).await?;
        let addr = listener.local_addr()?;
        let identity = prepare(&config.data, !join.is_empty()).await?;
        let key = Key::new(&secret)?;
        let own = config.raft_advertise.clone().unwrap_or_else(|| addr.to_string());
        let (id, machine, network) =
            open(&config.data, &key, &own, &join).await.map_err(|source| unfit(&config.data, source))?;
        let raft = Raft::new(id, consensus()?, network.clone(), machine.log.clone(), machine.clone())
            .await
            .map_err(failed)?;
        let _ = network.raft.set(raft.clone()); // It is empty until here.
        let restart = Restart::new();
        let operator = Operator { raft: raft.clone(), network: network.clone(), restart: restart.clone() };
        let (stop, handoff, heard) = (CancellationToken::new(), ConnectionHandoff::default(), Arc::default());
        let is_second = CancellationToken::new();
        let relay = Relay::start(&config, &identity, &stop, addresses)?;
        let (blocks, led_blocks) = (BlocksCopy::new(&config.data), LedBlocks::new(&config.data));
        let tls = TlsAcceptor::from(identity.server_config(&PROTOCOLS)?);
        let process = process_of(&config, &relay.running, raft.clone(), tls);
        let rpc_server = RpcServer {
            tls: TlsAcceptor::from(identity.server_config(&[release::ALPN])?),
            key,
            raft: raft.clone(),
            machine: machine.clone(),
            handoff: handoff.clone(),
            stun_router: relay.stun_router.clone(),
            blocks: led_blocks.clone(),
            blocks_copy: blocks.clone(),
            restart: restart.clone(),
            process: process.clone(),
            heard: Arc::clone(&heard),
            is_second: is_second.clone(),
        };
        tokio::spawn(rpc_server.run(listener, stop.clone()));
        let proposer = Proposer::new(raft.clone(), machine.handover.clone(), config.data.clone())?;
        let proposer = Arc::new(proposer);
        let leader_context = LeaderContext {
            replicas: Some(proposer.clone()),
            raft_group: RaftGroup {
                handoff,
                servers: Some(Arc::new(operator)),
                leaderless_since: None,
                blocks: led_blocks,
            },
            http: Arc::new(http),
            metrics: metrics.map(Arc::new),
            turn: relay.running.clone(),
        };
        let address = entry(&config, addr, edge);
        Ok(Self {
            config,
            raft,
            machine,
            network,
            proposer,
            leader_context,
            id,
            join,
            address,
            relay,
            process,
            blocks,
            heard,
            restart,
            is_second,
            stop,
        })
    }

    /// Where it answers clients.
    #[must_use]
    pub fn http(&self) -> SocketAddr {
        shown(self.config.http, self.config.listens_by_default.http)
    }

    /// Where it answers other servers.
    #[must_use]
    pub fn addr(&self) -> &str {
        &self.address.raft
    }

    /// Is cancelled when an operator wants this server to be started again. Then it has to end, with an exit code after which its
    /// supervisor starts it.
    #[must_use]
    pub fn restart_requested(&self) -> CancellationToken {
        self.restart.wanted.clone()
    }

    /// Serves until `shutdown`.
    ///
    /// # Errors
    /// [`RunError`] if a part of it ended by itself.
    pub async fn run(self, shutdown: CancellationToken) -> Result<(), RunError> {
        let _stop = self.stop.clone().drop_guard();
        let outcome = tokio::select! {
            outcome = self.serve(&shutdown) => outcome,
            () = self.ends() => Err(RunError::TaskEnded("part in the consensus")),
            () = self.relay.ended.cancelled() => Err(RunError::TaskEnded("STUN server")),
            () = self.relay.watch_certificate() => Ok(()),
            () = self.correct_entry() => Ok(()),
            error = self.remember() => Err(error),
            () = self.is_second.cancelled() => Err(RunError::SecondService),
        };
        if let Err(error) = self.raft.shutdown().await {
            warn!(%error, "the consensus did not end cleanly");
        }
        let _ = self.machine.registry.lock().await.close().await;
        outcome
    }

    /// Waits for the consensus to end by itself, for example because its log can't be written.
    async fn ends(&self) {
        match until(&self.raft, None, |now| now.running_state.is_err()).await {
            Ok(now) => error!(reason = ?now.running_state, "the consensus has ended"),
            Err(error) => error!(%error, "the consensus has ended"),
        }
    }

    async fn serve(&self, shutdown: &CancellationToken) -> Result<(), RunError> {
        let Some(()) = shutdown.run_until_cancelled(self.wait_for_service()).await else { return Ok(()) };
        loop {
            let Some(is_alone) = shutdown.run_until_cancelled(self.follow()).await else { return Ok(()) };
            if is_alone {
                self.blocks.close().await;
                if let Err(error) = self.serve_read_only(shutdown).await {
                    warn!(%error, "no server leads, and this one can't serve alone");
                }
                continue;
            }
            match self.lead(shutdown).await {
                Ok(()) if shutdown.is_cancelled() => return Ok(()),
                Ok(()) => info!("this server leads no longer"),
                Err(error) => {
                    error!(%error, "this server can't lead");
                    return Err(RunError::TaskEnded("leading part"));
                }
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Passes clients on until this server is to lead, or until none leads. True in the latter case.
    async fn follow(&self) -> bool {
        let stop = CancellationToken::new();
        let _stop = stop.clone().drop_guard();
        let listener = listen(&self.leader_context.http).await;
        let handoff = self.leader_context.raft_group.handoff.clone();
        let proxies = TrustedProxies::new(self.config.access_limits.trusted_proxies.clone());
        let (raft, network, turn) = (self.raft.clone(), self.network.clone(), self.relay.running.clone());
        let leader_proxy = LeaderProxy::new(raft, network, turn, self.process.clone(), handoff, proxies);
        tokio::select! {
            () = leader_proxy.run(listener, stop) => false,
            () = self.tell_metrics() => false,
            () = self.wait_for_leadership(true) => false,
            () = self.relay.follow(&self.machine) => false,
            () = self.relay.stun_router.follow(&self.raft, &self.network) => false,
            () = self.follow_blocks() => false,
            () = self.leader_lost() => true,
        }
    }

    /// Answers for this process while it belongs to no service yet.
    async fn wait_for_service(&self) {
        let http = listen(&self.leader_context.http).await;
        let serve = |stream, client| {
            let process = self.process.clone();
            async move { process.serve(stream, client).await }
        };
        tokio::select! {
            () = self.enter() => {}
            () = accept::each(http, CancellationToken::new(), serve) => {}
            () = self.tell_metrics() => {}
        }
    }

    /// Serves the listener of `--metrics` while this server does not lead.
    async fn tell_metrics(&self) {
        let Some(listener) = &self.leader_context.metrics else { return std::future::pending().await };
        let serve = |stream, client| {
            let process = self.process.clone();
            async move { process.serve_metrics(stream, client).await }
        };
        accept::each(listen(listener).await, CancellationToken::new(), serve).await;
    }

    /// Keeps a copy of the directory of blocks, for the time when this server leads.
    async fn follow_blocks(&self) {
        if self.address.is_edge {
            return std::future::pending().await;
        }
        self.blocks.follow(&self.raft, &self.network).await;
    }

    /// Waits until this server leads (`true`), or until it leads no longer (`false`).
    async fn wait_for_leadership(&self, wanted: bool) {
        // Time alone may end it, so it is looked at again and again.
        while until(&self.raft, Some(RETRY_INTERVAL), |now| {
            self.network.followers.has_leader_lease(now) == wanted
        })
        .await
        .is_err()
        {}
    }
}

fn unfit(data: &Path, source: io::Error) -> StartError {
    StartError::Several { path: data.into(), source }
}

/// Makes what a server needs in its data directory.
async fn prepare(data: &Path, joins: bool) -> Result<Arc<Identity>, StartError> {
    if joins && data.join(files::REGISTRY).exists() && !data.join(RAFT_FOLDER).join(RAFT_LOG).exists() {
        let why = "it has a registry of its own, which joining other servers would replace: use an empty one";
        return Err(unfit(data, io::Error::new(io::ErrorKind::InvalidInput, why)));
    }
    check_at_start(&data.join(files::REGISTRY), DAMAGED).await?;
    check_at_start(&data.join(RAFT_FOLDER).join(RAFT_LOG), DAMAGED).await?;
    let data = crate::data_dir::DataDir::open(data)?;
    data.make_dir(RAFT_FOLDER)?;
    // The registry may be that of a newer release, which the consensus would tell in its own words.
    replica::open(&data.file(files::REGISTRY)).await?.close().await.map_err(OpenError::from)?;
    // Other servers replace it by theirs.
    Ok(Arc::new(Identity::load_or_make(&data)?))
}

/// How the others know this server: by the name of its seed, if it has one.
fn entry(config: &ServeConfig, addr: SocketAddr, is_edge: bool) -> Address {
    let seed = config.seeds.iter().find(|seed| seed.host == Host::Ip(addr.ip()));
    let name = seed.map_or_else(|| addr.to_string(), |seed| seed.name.to_string());
    Address { name, raft: addr.to_string(), is_edge }
}

fn process_of(config: &ServeConfig, turn: &RunningTurn, raft: Raft, tls: TlsAcceptor) -> Process {
    Process::new(process::Parts {
        machines: turn.handle.clone(),
        stun_probe: probe_address(&turn.listen_addrs),
        data: config.data.clone(),
        is_led: Box::new(move || state(&raft).current_leader.is_some()),
        tls,
    })
}

/// A socket that the leading part of this server uses too.
async fn listen(socket: &std::net::TcpListener) -> TcpListener {
    loop {
        match socket.try_clone().and_then(TcpListener::from_std) {
            Ok(listener) => return listener,
            Err(error) => warn!(%error, "a port for clients can't be used; trying again"),
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Opens what a server has on its disk, and sees to it that it can be one of several with that. `own` is where the others reach it.
async fn open(data: &Path, key: &Key, own: &str, join: &[String]) -> io::Result<(u64, Machine, Network)> {
    let path = data.join(RAFT_FOLDER).join(RAFT_LOG);
    let log = Log::open(&path).await.map_err(|error| failed(format!("{}: {error}", path.display())))?;
    let network =
        Network::new(crate::unverified_tls::unverified_connector()?, key.clone(), log.memory.clone(), join);
    let mut machine = Machine::new(log, data);
    let id = own_id(&machine.log).await?;
    let id = copied::tell_apart((id, own), !join.is_empty(), &mut machine, &network).await?;
    machine.mend().await?;
    Ok((id, machine, network))
}

/// The number by which the others know this server. It is made at the first start.
async fn own_id(log: &Log) -> io::Result<u64> {
    if let Some(id) = log.note(ID).await? {
        return Ok(id);
    }
    let id = getrandom::u64()?;
    log.set_note(ID, &id).await?;
    Ok(id)
}

fn consensus() -> io::Result<Arc<openraft::Config>> {
    let config = openraft::Config {
        cluster_name: "meetpoint".to_owned(),
        heartbeat_interval: HEARTBEAT_MS,
        election_timeout_min: ELECTION_MS.0,
        election_timeout_max: ELECTION_MS.1,
        enable_pre_vote: Some(true),
        // One whose disk was set back would go on where it was, and give new changes the places of those that the others have.
        enable_leader_restore: Some(false),
        // The leading server sends again what another one has lost.
        allow_log_reversion: Some(true),
        snapshot_policy: openraft::SnapshotPolicy::LogsSinceLast(SNAPSHOT_CHANGES),
        max_in_snapshot_log_to_keep: KEPT_CHANGES,
        ..openraft::Config::default()
    };
    config.validate().map(Arc::new).map_err(failed)
}
