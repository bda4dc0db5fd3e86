//! The client side of the connections to other servers, for one Raft group.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures_util::future::select_ok;
use openraft::EntryPayload;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;
use openraft::type_config::alias::WatchReceiverOf;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

use crate::channel::{ANSWER_TIMEOUT, Channel, Credentials};
use crate::codec::failed;
use crate::followers::Followers;
use crate::handle::Raft;
use crate::history::History;
use crate::log::Log;
use crate::registry::{Downgrade, Registry};
use crate::release::Release;
use crate::rpc::{Request, Response};
use crate::types::{Address, Confirmed, Generation, Membership, Metrics, Types};

/// How long a server may take at its last known address before it is searched for elsewhere, and the pause between two searches.
const SEARCH_DELAY: Duration = Duration::from_millis(300);
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);
/// The most unused connections to one server. Each carries one request at a time.
const MAX_IDLE_CONNECTIONS: usize = 16;

/// The state of a group, once that has started.
type Watched = Arc<OnceLock<WatchReceiverOf<Types, Metrics>>>;

/// Opens connections to other servers, and records their answers. Clones share their state.
#[derive(Clone)]
pub(crate) struct Network {
    tls: TlsConnector,
    pub(crate) credentials: Credentials,
    pub(crate) registry: Arc<dyn Registry>,
    /// The store whose group this is. `None` for the registry's.
    pub(crate) store: Option<(&'static str, Generation)>,
    idle: Arc<Mutex<HashMap<u64, Vec<Channel>>>>,
    pub(crate) followers: Followers,
    pub(crate) log: Log,
    group_state: Watched,
    /// The source of the newest addresses. openraft keeps a peer with the address that its server had at first.
    registry_state: Watched,
    /// The servers of `--join`: all of them may have got other addresses at once.
    join: Arc<[String]>,
    /// The time at which each server was last searched for among those.
    searched: Arc<Mutex<HashMap<u64, Instant>>>,
    /// The release that each server ran when it last responded.
    releases: Arc<Mutex<HashMap<u64, Release>>>,
    /// The converters for servers of older releases, by their newest migration.
    older: Arc<tokio::sync::Mutex<BTreeMap<i64, Arc<dyn Downgrade>>>>,
}

impl Network {
    pub(crate) fn new(
        tls: TlsConnector,
        credentials: Credentials,
        registry: Arc<dyn Registry>,
        log: Log,
        join: &[String],
    ) -> Self {
        Self {
            tls,
            credentials,
            registry,
            store: None,
            idle: Arc::default(),
            followers: Followers::default(),
            log,
            group_state: Arc::default(),
            registry_state: Arc::default(),
            join: join.into(),
            searched: Arc::default(),
            releases: Arc::default(),
            older: Arc::default(),
        }
    }

    /// The network of a store's group.
    pub(crate) fn of_store(&self, name: &'static str, generation: Generation, log: Log) -> Self {
        let new =
            Self::new(self.tls.clone(), self.credentials.clone(), self.registry.clone(), log, &self.join);
        Self { store: Some((name, generation)), registry_state: self.registry_state.clone(), ..new }
    }

    /// Names the group's openraft instance. The registry's is the first.
    pub(crate) fn attach(&self, raft: &Raft) {
        self.group_state.get_or_init(|| raft.metrics());
        self.registry_state.get_or_init(|| raft.metrics());
    }

    /// The release of a server. `None` if it has not responded yet.
    pub(crate) fn release(&self, server: u64) -> Option<Release> {
        self.releases.lock().get(&server).cloned()
    }

    /// Sends a request on an unused connection, or on a new one. A refusal is an error.
    pub(crate) async fn ask(
        &self,
        server: u64,
        address: &Address,
        request: &Request,
    ) -> io::Result<Response> {
        loop {
            let idle = self.idle.lock().get_mut(&server).and_then(Vec::pop);
            let is_new = idle.is_none();
            let mut channel = match idle {
                Some(channel) => channel,
                None => timeout(ANSWER_TIMEOUT, self.reach(server, address)).await??,
            };
            match self.exchange(server, &mut channel, request).await {
                Ok(Response::Failed(why)) => return Err(failed(why)),
                Ok(answer) => {
                    let mut idle = self.idle.lock();
                    let idle = idle.entry(server).or_default();
                    idle.extend((idle.len() < MAX_IDLE_CONNECTIONS).then_some(channel));
                    return Ok(answer);
                }
                Err(error) if is_new || error.kind() == io::ErrorKind::Unsupported => return Err(error),
                // The other server was restarted, or cut off.
                Err(_) => drop(self.idle.lock().remove(&server)),
            }
        }
    }

    /// Sends a request. Converts its entries if the other server has an older schema, and shows the history if that asks for it.
    pub(crate) async fn exchange(
        &self,
        server: u64,
        channel: &mut Channel,
        request: &Request,
    ) -> io::Result<Response> {
        if !channel.speaks(request.since()) {
            return Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "the server is running an older Meetpoint version",
            ));
        }
        let mut converted = None;
        if let Request::Append(rpc) = request
            && !rpc.entries.is_empty()
            && let Some(schema) = self.older(channel).await?
        {
            converted = Some(Request::Append(Box::new(fit(rpc, &*schema))));
        }
        loop {
            let answer = channel
                .call(converted.as_ref().unwrap_or(request), || self.followers.note_progress(server))
                .await?;
            let Response::ShowHistory(entry) = answer else { return Ok(answer) };
            let Some((vote, group)) = request.leader().zip(self.group_state.get()) else { return Ok(answer) };
            let now = group.borrow_watched().clone();
            let has_lease = self.followers.has_leader_lease(&now);
            let history = History { applied: now.last_applied, has_lease, ..self.log.history(entry).await? };
            match channel.call(&Request::History { vote, entry, history }, || {}).await? {
                Response::Done => {}
                refusal => return Ok(refusal),
            }
        }
    }

    /// The converter for the other server, if its schema is older than this server's.
    pub(crate) async fn older(&self, channel: &Channel) -> io::Result<Option<Arc<dyn Downgrade>>> {
        let number = channel.release().schema;
        if self.store.is_some() || number >= self.registry.schema() {
            return Ok(None);
        }
        let mut known = self.older.lock().await;
        if let Some(schema) = known.get(&number) {
            return Ok(Some(Arc::clone(schema)));
        }
        let schema = self.registry.downgrade(number).await?;
        known.insert(number, Arc::clone(&schema));
        Ok(Some(schema))
    }

    /// Connects to whichever server has the address.
    pub(crate) async fn connect(&self, address: &Address) -> io::Result<Channel> {
        Channel::connect(&address.raft, &self.tls, &self.credentials).await
    }

    /// Connects to a server, wherever it is.
    pub(crate) async fn reach(&self, server: u64, address: &Address) -> io::Result<Channel> {
        let reached = self.reach_anywhere(server, address).await;
        reached.inspect_err(|error| self.followers.note_failure(server, error.to_string()))
    }

    async fn reach_anywhere(&self, server: u64, address: &Address) -> io::Result<Channel> {
        let newest = self
            .registry_state
            .get()
            .and_then(|now| now.borrow_watched().membership_config.get_node(&server).cloned());
        let known = newest.unwrap_or_else(|| address.clone()).raft;
        let at_known = self.reach_at(server, &known);
        let elsewhere = async {
            sleep(SEARCH_DELAY).await;
            self.search(server).await
        };
        let mut at_known = pin!(at_known);
        let mut elsewhere = pin!(elsewhere);
        tokio::select! {
            reached = &mut at_known => match reached {
                Ok(channel) => Ok(channel),
                Err(error) => elsewhere.await.map_err(|_| error),
            },
            reached = &mut elsewhere => match reached {
                Ok(channel) => Ok(channel),
                Err(_) => at_known.await,
            },
        }
    }

    /// Asks all servers of `--join` whether they have this id.
    async fn search(&self, server: u64) -> io::Result<Channel> {
        let not_found = || failed("the server was not found at any --join address");
        {
            let mut searched = self.searched.lock();
            if searched.get(&server).is_some_and(|last| last.elapsed() < SEARCH_INTERVAL) {
                return Err(not_found());
            }
            searched.insert(server, Instant::now());
        }
        let asked: Vec<_> = self.join.iter().map(|listed| Box::pin(self.reach_at(server, listed))).collect();
        // `select_ok` panics on an empty list.
        if asked.is_empty() { Err(not_found()) } else { Ok(select_ok(asked).await?.0) }
    }

    async fn reach_at(&self, server: u64, addr: &str) -> io::Result<Channel> {
        let mut channel = Channel::connect(addr, &self.tls, &self.credentials).await?;
        match self.exchange(server, &mut channel, &Request::For(server)).await? {
            Response::Here(started_ms) => self.followers.note_start(server, started_ms),
            answer => return Err(answer.refusal()),
        }
        self.releases.lock().insert(server, channel.release());
        let Some((store, generation)) = self.store else { return Ok(channel) };
        match self
            .exchange(server, &mut channel, &Request::Group { store: store.to_owned(), generation })
            .await?
        {
            Response::Done => Ok(channel),
            answer => Err(answer.refusal()),
        }
    }

    /// Asks another server what this one has confirmed to it, and which servers there are.
    pub(crate) async fn recall(
        &self,
        server: u64,
        address: &Address,
        own: u64,
    ) -> io::Result<(Confirmed, Membership)> {
        match self.ask(server, address, &Request::Confirmed(own)).await {
            Ok(Response::Confirmed(confirmed, members)) => Ok((confirmed, members)),
            Ok(answer) => Err(answer.refusal()),
            // Earlier releases record no confirmations. Any other failure counts as no answer, because that server may know of one.
            Err(error) if error.kind() == io::ErrorKind::Unsupported => Ok(Default::default()),
            Err(error) => Err(error),
        }
    }
}

/// The entries as a server with this schema knows them.
fn fit(rpc: &AppendEntriesRequest<Types>, schema: &dyn Downgrade) -> AppendEntriesRequest<Types> {
    let mut rpc = rpc.clone();
    for entry in &mut rpc.entries {
        if let EntryPayload::Normal(change) = &mut entry.payload {
            change.changeset = Arc::new(schema.changeset(&change.changeset));
        }
    }
    rpc
}
