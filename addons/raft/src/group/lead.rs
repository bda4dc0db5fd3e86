//! The registry's leader as the leader of a store's group: its election, its proposals, and reads.
//!
//! If another server has a longer log, that one is elected first, and brings this one up to date.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::time::{sleep, timeout};

use super::{Group, Instance};
use crate::codec::failed;
use crate::handle::{state, until};
use crate::rpc::{Order, Request, Response};
use crate::survey::{Step, decide};
use crate::types::{Address, Change, Generation, Metrics, leader, unix_ms};
use crate::{RETRY_INTERVAL, Replication};

/// How long a caller waits for this server to lead, and a reader for its copy to catch up.
const WAIT_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// A proposal fails if no voter has received anything for this long. Its whole duration has no limit, because lines may be slow.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(5);
/// While the registry is busy, a command of this size is followed by a pause as long as it took, up to a limit. The groups share a disk.
const BULK_BYTES: usize = 64 << 10;
const MAX_BULK_PAUSE: Duration = Duration::from_millis(100);

impl Group {
    /// Makes and keeps this server the group's leader. To be polled while it leads the registry.
    pub(crate) async fn keep_leading(&self) -> Infallible {
        let mut pause = POLL_INTERVAL;
        loop {
            if self.current().is_some_and(|instance| instance.participant.has_lease()) {
                *self.obstacle.lock() = None;
                pause = POLL_INTERVAL;
                sleep(RETRY_INTERVAL).await;
                continue;
            }
            let outcome = self.step().await;
            *self.obstacle.lock() = outcome.err().map(|error| (error.kind(), error.to_string()));
            sleep(pause).await;
            pause = RETRY_INTERVAL.min(2 * pause);
        }
    }

    /// Surveys the servers until their answers allow a step, and takes it.
    async fn step(&self) -> io::Result<()> {
        let servers = self.servers();
        let leader = state(&self.registry.raft).vote;
        let mut asked = FuturesUnordered::new();
        for (id, address) in servers.nodes() {
            asked.push(async move { (*id, address, self.order(*id, Order::Survey).await) });
        }
        let mut answers = BTreeMap::new();
        let mut failures = String::new();
        while let Some((id, address, answer)) = asked.next().await {
            match answer {
                Ok(Response::Standing(standing)) => drop(answers.insert(id, *standing)),
                answer => {
                    failures += &format!(
                        "; {}: {}",
                        address.name,
                        answer.map_or_else(|error| error, Response::refusal)
                    );
                }
            }
            let (server, order) =
                match decide(leader, &servers, &answers).filter(|_| leader.leader_id.node_id == self.id) {
                    Some(Step::Campaign(server)) => (server, Order::Campaign),
                    Some(Step::Found { by, number }) => {
                        let before =
                            answers[&by].newest().filter(|newest| newest.generation.number + 1 == number);
                        let generation = Generation {
                            number,
                            founded_ms: unix_ms(),
                            after: before.map(|newest| newest.entry),
                        };
                        (by, Order::Found { generation, leader })
                    }
                    None => continue,
                };
            drop(asked);
            return self.order(server, order).await.map(drop);
        }
        if answers.contains_key(&self.id)
            && answers.values().all(|answer| answer.generation == Generation::default())
        {
            let why = format!(
                "replication cannot start until all voting servers are confirmed to be running \
                 this Meetpoint version; upgrade or start the following servers{failures}"
            );
            return Err(io::Error::new(io::ErrorKind::Unsupported, why));
        }
        Err(failed(format!("not enough up-to-date servers are responding{failures}")))
    }

    async fn order(&self, server: u64, order: Order) -> io::Result<Response> {
        if server == self.id {
            return self.obey(order).await;
        }
        let request = Request::Order { store: self.settings.name.to_owned(), order };
        self.registry.network.ask(server, &Address::default(), &request).await
    }

    /// Whether this server could lead the group now.
    pub(crate) fn is_fit(&self) -> bool {
        let is_unfounded =
            self.current().is_some_and(|instance| instance.machine.generation == Generation::default());
        let is_current = is_unfounded || self.age().is_some_and(|age| age < WAIT_TIMEOUT);
        is_current && self.recent_failure().is_none() && self.settings.store.has_room()
    }

    fn obstacle(&self) -> io::Error {
        if let Some((kind, why)) = self.obstacle.lock().clone() {
            return io::Error::new(kind, why);
        }
        failed(
            self.recent_failure()
                .unwrap_or_else(|| "the servers are still synchronizing their replicas".to_owned()),
        )
    }

    /// Waits until this server leads, among the same voters as in the registry.
    pub(crate) async fn leading(&self) -> io::Result<Arc<Instance>> {
        let began = Instant::now();
        while began.elapsed() < WAIT_TIMEOUT {
            if let Some(instance) = self.current().filter(|instance| instance.participant.has_lease()) {
                let own = state(&instance.participant.raft).membership_config;
                if own.voter_ids().eq(state(&self.registry.raft).membership_config.voter_ids()) {
                    return Ok(instance);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(self.obstacle())
    }
}

impl Instance {
    /// Runs work that needs a majority, as long as other voters make progress.
    async fn with_progress<T>(&self, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        let followers = &self.participant.network.followers;
        let mut work = pin!(work);
        loop {
            if let Ok(outcome) = timeout(PROGRESS_TIMEOUT, &mut work).await {
                return outcome;
            }
            let now = state(&self.participant.raft);
            if !now.membership_config.voter_ids().any(|id| followers.has_progressed(id, PROGRESS_TIMEOUT)) {
                let causes =
                    followers.refusals(&now).into_iter().map(|(name, why)| format!("; {name}: {why}"));
                return Err(failed(format!(
                    "not enough servers are able to persist changes{}",
                    causes.collect::<String>()
                )));
            }
        }
    }

    async fn applied(&self, index: u64, within: Option<Duration>) -> io::Result<()> {
        let has_all = |now: &Metrics| now.last_applied.is_some_and(|last| last.index >= index);
        until(&self.participant.raft, within, has_all)
            .await
            .map(drop)
            .map_err(|_| failed("this server's replica is lagging behind"))
    }
}

impl Replication for Group {
    fn lead(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async {
            let instance = self.leading().await?;
            let committed = instance.read_index().await?;
            let last = state(&instance.participant.raft).last_log_index.unwrap_or(0);
            instance.with_progress(instance.applied(last.max(committed), None)).await
        })
    }

    fn propose(&self, command: Bytes) -> BoxFuture<'_, io::Result<Vec<u8>>> {
        Box::pin(async {
            let instance = self.leading().await?;
            let began = Instant::now();
            let registry_index = || state(&self.registry.raft).last_log_index;
            let before = (command.len() >= BULK_BYTES).then(registry_index);
            let write =
                instance.participant.raft.client_write(Change::of_command(getrandom::u64()?, command));
            let written = instance.with_progress(async { write.await.map_err(|_| self.obstacle()) }).await?;
            if before.is_some_and(|before| before != registry_index()) {
                sleep(began.elapsed().min(MAX_BULK_PAUSE)).await;
            }
            Ok(written.data)
        })
    }

    fn catch_up(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(self.reads.run(async {
            if self.registry.has_lease() {
                if self.awaits_upgrade() {
                    return Err(self.obstacle());
                }
                let instance = self.leading().await?;
                return instance.applied(instance.read_index().await?, Some(WAIT_TIMEOUT)).await;
            }
            let instance = self.started(Generation::default()).await?;
            let now = state(&instance.participant.raft);
            let (id, address) =
                now.current_leader.zip(leader(&now)).ok_or_else(|| failed("no leader has been elected"))?;
            match instance.participant.network.ask(id, &address, &Request::ReadIndex).await? {
                Response::ReadIndex(index) => instance.applied(index, Some(WAIT_TIMEOUT)).await,
                answer => Err(answer.refusal()),
            }
        }))
    }

    fn age(&self) -> Option<Duration> {
        self.current()?.participant.current_at.lock().map(|at| at.elapsed())
    }
}
