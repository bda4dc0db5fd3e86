//! The way to one other server, as the consensus uses it.

use std::collections::{BTreeMap, HashMap};
use std::future::Future;
use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures_util::future::select_ok;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{EntryPayload, OptionalSend};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

use super::channel::{Channel, Key};
use super::followers::Followers;
use super::log::failed;
use super::memory::{Confirmed, Memory};
use super::rpc::{Request, Response};
use super::types::{Address, Membership, Raft, Types, state};
use crate::http::process::ProcessResponse;
use crate::store::newest_schema;
use crate::store::older::OlderSchema;

/// For an answer, for example that a batch of changes is on the other server's disk. Some disks need most of a second now and then.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a server may take at its last known address before it is looked for elsewhere, and between two such searches.
const SEARCH_DELAY: Duration = Duration::from_millis(300);
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);
/// For a whole registry to arrive and be taken.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);

/// A connection whose last request is not answered yet. It can be used again after the answer.
type PendingConnection = JoinHandle<Option<Channel>>;

/// What connections need.
#[derive(Clone)]
pub(super) struct Network {
    tls: TlsConnector,
    key: Key,
    /// Those of peers that are gone, by server. For each vote there is a new peer.
    unfinished: Arc<Mutex<HashMap<u64, PendingConnection>>>,
    pub(super) followers: Followers,
    pub(super) memory: Memory,
    /// Knows the newest addresses. The consensus keeps a peer with the address that the server had at first.
    pub(super) raft: Arc<OnceLock<Raft>>,
    /// The servers of `--join`: all of them may have got other addresses at once.
    join: Arc<[String]>,
    /// When each server was last looked for there.
    searched: Arc<Mutex<HashMap<u64, Instant>>>,
    /// The newest migration that each server knew when it last answered.
    schemas: Arc<Mutex<HashMap<u64, i64>>>,
    /// What servers of older releases know, by their newest migration.
    older: Arc<tokio::sync::Mutex<BTreeMap<i64, Arc<OlderSchema>>>>,
}

impl Network {
    pub(super) fn new(tls: TlsConnector, key: Key, memory: Memory, join: &[String]) -> Self {
        Self {
            tls,
            key,
            unfinished: Arc::default(),
            followers: Followers::default(),
            memory,
            raft: Arc::default(),
            join: join.into(),
            searched: Arc::default(),
            schemas: Arc::default(),
            older: Arc::default(),
        }
    }

    fn unfinished(&self) -> MutexGuard<'_, HashMap<u64, PendingConnection>> {
        self.unfinished.lock()
    }

    /// The newest migration that a server knows. `None` if it has not answered yet.
    pub(super) fn schema(&self, server: u64) -> Option<i64> {
        self.schemas.lock().get(&server).copied()
    }

    async fn ask(
        &self,
        server: u64,
        address: &Address,
        before: Option<PendingConnection>,
        ask: &Request,
    ) -> Result<(Channel, Response), RPCError<Types>> {
        if let Some(pending) = before
            && let Ok(Some(channel)) = pending.await
            && let Ok(answered) = self.exchange(channel, ask).await
        {
            return Ok(answered);
        }
        // The first one, or the other server was restarted.
        let channel = self.reach(server, address).await.map_err(|error| Unreachable::new(&error))?;
        self.exchange(channel, ask).await.map_err(|error| NetworkError::new(&error).into())
    }

    /// A server of an older release gets what it has a place for.
    async fn exchange(&self, channel: Channel, ask: &Request) -> io::Result<(Channel, Response)> {
        if let Request::Append(rpc) = ask
            && !rpc.entries.is_empty()
            && let Some(schema) = self.older(&channel).await?
        {
            return exchange(channel, &Request::Append(Box::new(fit(rpc, &schema)))).await;
        }
        exchange(channel, ask).await
    }

    /// What the other server knows of the registry, if that is less than this one does.
    async fn older(&self, channel: &Channel) -> io::Result<Option<Arc<OlderSchema>>> {
        let number = channel.release().schema;
        if number >= newest_schema() {
            return Ok(None);
        }
        let mut known = self.older.lock().await;
        if let Some(schema) = known.get(&number) {
            return Ok(Some(Arc::clone(schema)));
        }
        let schema = Arc::new(OlderSchema::new(number).await.map_err(failed)?);
        known.insert(number, Arc::clone(&schema));
        Ok(Some(schema))
    }

    /// Connects to whichever server has the address.
    pub(super) async fn connect(&self, address: &Address) -> io::Result<Channel> {
        Channel::connect(&address.raft, &self.tls, &self.key).await
    }

    /// Connects to a server, wherever it is.
    pub(super) async fn reach(&self, server: u64, address: &Address) -> io::Result<Channel> {
        let reached = self.reach_anywhere(server, address).await;
        reached.inspect_err(|error| self.followers.note_failure(server, error.to_string()))
    }

    async fn reach_anywhere(&self, server: u64, address: &Address) -> io::Result<Channel> {
        let newest =
            self.raft.get().and_then(|raft| state(raft).membership_config.get_node(&server).cloned());
        let known = newest.unwrap_or_else(|| address.clone()).raft;
        let at_known = self.reach_at(server, &known);
        let elsewhere = async {
            sleep(SEARCH_DELAY).await;
            self.search(server).await
        };
        let (mut at_known, mut elsewhere) = (pin!(at_known), pin!(elsewhere));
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

    /// Asks all servers of `--join` whether they are this one.
    async fn search(&self, server: u64) -> io::Result<Channel> {
        let not_found = || failed("no server of --join is this one");
        {
            let mut searched = self.searched.lock();
            if searched.get(&server).is_some_and(|last| last.elapsed() < SEARCH_INTERVAL) {
                return Err(not_found());
            }
            searched.insert(server, Instant::now());
        }
        let asked: Vec<_> = self.join.iter().map(|listed| Box::pin(self.reach_at(server, listed))).collect();
        // Of none at all `select_ok` would make a panic.
        if asked.is_empty() { Err(not_found()) } else { Ok(select_ok(asked).await?.0) }
    }

    async fn reach_at(&self, server: u64, addr: &str) -> io::Result<Channel> {
        let channel = Channel::connect(addr, &self.tls, &self.key).await?;
        match exchange(channel, &Request::For(server)).await? {
            (channel, Response::Here(started_ms)) => {
                self.followers.note_start(server, started_ms);
                self.schemas.lock().insert(server, channel.release().schema);
                Ok(channel)
            }
            (_, answer) => Err(refused(answer)),
        }
    }

    /// Asks another server what this one has confirmed to it, and which servers there are.
    pub(super) async fn recall(
        &self,
        server: u64,
        address: &Address,
        own: u64,
    ) -> io::Result<(Confirmed, Membership)> {
        match exchange(self.reach(server, address).await?, &Request::Confirmed(own)).await {
            Ok((_, Response::Confirmed(confirmed, members))) => Ok((confirmed, members)),
            Ok((_, answer)) => Err(refused(answer)),
            // Earlier releases remember nothing. Any other failure is no answer: that server may know of something.
            Err(error) if error.kind() == io::ErrorKind::Unsupported => Ok(Default::default()),
            Err(error) => Err(error),
        }
    }

    /// Has another server do something, or say yes.
    pub(super) async fn request(&self, server: u64, address: &Address, ask: &Request) -> io::Result<()> {
        match exchange(self.reach(server, address).await?, ask).await? {
            (_, Response::Done) => Ok(()),
            (_, answer) => Err(refused(answer)),
        }
    }
}

impl Network {
    /// What another server says of its own process.
    pub(super) async fn ask_process(
        &self,
        server: u64,
        address: &Address,
        path: &str,
    ) -> io::Result<ProcessResponse> {
        match exchange(self.reach(server, address).await?, &Request::Process(path.to_owned())).await? {
            (_, Response::Process { status, media_type, body }) => {
                Ok(ProcessResponse { status, media_type, body })
            }
            (_, answer) => Err(refused(answer)),
        }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, server: u64, address: &Address) -> Peer {
        Peer { network: self.clone(), server, address: address.clone(), pending: None }
    }
}

async fn exchange(mut channel: Channel, ask: &Request) -> io::Result<(Channel, Response)> {
    if !channel.release().speaks(ask.since()) {
        return Err(io::Error::new(io::ErrorKind::Unsupported, "the other server is of an older release"));
    }
    channel.send(ask).await?;
    let answer = channel.receive().await?;
    Ok((channel, answer))
}

/// The entries as a server with this schema knows them.
fn fit(rpc: &AppendEntriesRequest<Types>, schema: &OlderSchema) -> AppendEntriesRequest<Types> {
    let mut rpc = rpc.clone();
    for entry in &mut rpc.entries {
        if let EntryPayload::Normal(change) = &mut entry.payload {
            change.image = Arc::new(schema.fit(&change.image));
        }
    }
    rpc
}

/// The connection to one other server, as the consensus uses it.
pub(super) struct Peer {
    network: Network,
    server: u64,
    address: Address,
    pending: Option<PendingConnection>,
}

impl Drop for Peer {
    fn drop(&mut self) {
        if let Some(pending) = self.pending.take() {
            self.network.unfinished().insert(self.server, pending);
        }
    }
}

impl Peer {
    /// Asks in a task of its own, because the consensus waits for some answers no longer than a tenth of a second. If the connection
    /// ended with that, a busy server would make one after the other and never answer.
    async fn ask(&mut self, ask: Request) -> Result<Response, RPCError<Types>> {
        let before = self.pending.take().or_else(|| self.network.unfinished().remove(&self.server));
        let (network, server, address) = (self.network.clone(), self.server, self.address.clone());
        let (told, answer) = oneshot::channel();
        self.pending = Some(tokio::spawn(async move {
            let begun = Instant::now();
            let asked = timeout(ANSWER_TIMEOUT, network.ask(server, &address, before, &ask)).await;
            let asked = asked.unwrap_or_else(|late| Err(NetworkError::new(&late).into()));
            if let Ok((_, Response::Appended(answer))) = &asked
                && !matches!(answer, AppendEntriesResponse::HigherVote(_))
            {
                network.followers.note(server, begun);
            }
            let (channel, answer) = match asked {
                Ok((channel, answer)) => (Some(channel), Ok(answer)),
                Err(error) => (None, Err(error)),
            };
            // Who has asked may have given up.
            let _ = told.send(answer);
            channel
        }));
        answer.await.unwrap_or_else(|ended| Err(NetworkError::new(&ended).into()))
    }

    async fn send_snapshot(
        &self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, PathBuf>,
    ) -> io::Result<VoteOf<Types>> {
        let mut channel = self.network.reach(self.server, &self.address).await?;
        let mut file = match self.network.older(&channel).await? {
            None => tokio::fs::File::open(&snapshot.snapshot).await?,
            Some(schema) => {
                let copy = snapshot.snapshot.with_extension(format!("for-{:016x}", self.server));
                // A server that was killed may have left it.
                let _ = std::fs::remove_file(&copy);
                let copied = schema.copy(&snapshot.snapshot, &copy).await;
                let file = tokio::fs::File::open(&copy).await;
                // The open file stays until it is sent.
                let _ = std::fs::remove_file(&copy);
                copied.map_err(failed)?;
                file?
            }
        };
        let len = file.metadata().await?.len();
        let (last, membership) = (snapshot.meta.last_log_id, snapshot.meta.last_membership);
        channel.send(&Request::Snapshot { vote, last, membership, len }).await?;
        tokio::io::copy(&mut file, channel.stream()).await?;
        tokio::io::AsyncWriteExt::flush(channel.stream()).await?;
        match channel.receive().await? {
            Response::Installed(vote) => {
                self.network.memory.note(self.server, &Confirmed { leader: None, last });
                Ok(vote)
            }
            answer => Err(refused(answer)),
        }
    }
}

/// An answer to another question.
fn refused(answer: Response) -> io::Error {
    match answer {
        Response::Failed(why) => failed(why),
        _ => failed("the server's answer does not fit"),
    }
}

fn unexpected(answer: Response) -> RPCError<Types> {
    NetworkError::new(&refused(answer)).into()
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = PathBuf;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, RPCError<Types>> {
        // A server that is far away needs longer for an answer than there is between two signs of life. They must not queue up.
        let is_waiting = self.pending.as_ref().is_some_and(|pending| !pending.is_finished());
        if rpc.entries.is_empty() && is_waiting {
            return Err(NetworkError::new(&failed("it has not answered the last one yet")).into());
        }
        let asked = Confirmed::by(&rpc);
        match self.ask(Request::Append(Box::new(rpc))).await? {
            Response::Appended(answer) => {
                self.network.memory.note_answer(self.server, &asked, &answer);
                Ok(answer)
            }
            answer => Err(unexpected(answer)),
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.network.memory.may_stand(&rpc).await?;
        let leader = Some(rpc.vote.leader_id);
        match self.ask(Request::Vote(rpc)).await? {
            Response::Voted(answer) => {
                if answer.vote_granted {
                    self.network.memory.note(self.server, &Confirmed { leader, last: None });
                }
                Ok(answer)
            }
            answer => Err(unexpected(answer)),
        }
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.network.memory.may_stand(&rpc).await?;
        match self.ask(Request::PreVote(rpc)).await? {
            Response::Voted(answer) => Ok(answer),
            answer => Err(unexpected(answer)),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, PathBuf>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let sent = timeout(SNAPSHOT_TIMEOUT, self.send_snapshot(vote, snapshot));
        tokio::select! {
            closed = cancel => Err(closed.into()),
            sent = sent => match sent {
                Ok(Ok(vote)) => Ok(SnapshotResponse::new(vote)),
                Ok(Err(error)) => Err(Unreachable::new(&error).into()),
                Err(late) => Err(Unreachable::new(&late).into()),
            },
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        self.ask(Request::Lead(rpc)).await.map(|_| Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::ClusterSecret;
    use tokio::net::TcpListener;
    use tokio::sync::Notify;
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use crate::data_dir::DataDir;
    use crate::identity::Identity;

    /// Another server's port, with what it takes to accept a connection, and the way there.
    async fn other() -> (TcpListener, TlsAcceptor, Key, Peer) {
        let dir = tempfile::tempdir().expect("a directory");
        let data = DataDir::open(dir.path()).expect("a data directory");
        let identity = Arc::new(Identity::load_or_make(&data).expect("a certificate"));
        let tls = TlsAcceptor::from(identity.server_config(&[]).expect("TLS"));
        let key = Key::new(&ClusterSecret::from_phrase("a phrase of all servers")).expect("a key");
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let raft = listener.local_addr().expect("its address").to_string();
        let mut network = Network::new(
            crate::unverified_tls::unverified_connector().expect("TLS"),
            key.clone(),
            Memory::default(),
            &[],
        );
        let peer = network.new_client(1, &Address { raft, ..Address::default() }).await;
        (listener, tls, key, peer)
    }

    /// Takes one connection, for whoever is meant.
    async fn accept(listener: &TcpListener, tls: &TlsAcceptor, key: &Key) -> Channel {
        let (stream, _) = listener.accept().await.expect("a connection");
        let mut channel = Channel::accept(stream, tls, key).await.expect("the secret");
        let _: Request = channel.receive().await.expect("who is meant");
        channel.send(&Response::Here(1)).await.expect("it goes");
        channel
    }

    /// Who gives up waiting leaves the connection to the next question: the other server takes only one here.
    #[tokio::test]
    async fn a_late_answer_costs_no_connection() {
        let (listener, tls, key, mut peer) = other().await;
        let question = || Request::Join { id: 1, address: Address::default() };
        let (asked, given_up) = (Notify::new(), Notify::new());
        let other = async {
            let mut channel = accept(&listener, &tls, &key).await;
            let _: Request = channel.receive().await.expect("a question");
            asked.notify_one();
            given_up.notified().await;
            channel.send(&Response::Done).await.expect("it goes");
            let _: Request = channel.receive().await.expect("another question");
            channel.send(&Response::Done).await.expect("it goes");
        };
        let own = async {
            tokio::select! {
                _ = peer.ask(question()) => panic!("nobody has answered yet"),
                () = asked.notified() => given_up.notify_one(),
            }
            assert!(matches!(peer.ask(question()).await, Ok(Response::Done)));
        };
        tokio::join!(other, own);
    }

    /// To a server that is far away the next one is not sent before the last one is answered.
    #[tokio::test]
    async fn signs_of_life_do_not_queue_up() {
        let (listener, tls, key, mut peer) = other().await;
        let sign = || AppendEntriesRequest {
            vote: VoteOf::<Types>::new_committed(1, 1),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let option = || RPCOption::new(Duration::from_millis(100));
        let far = async {
            let mut channel = accept(&listener, &tls, &key).await;
            let _: Request = channel.receive().await.expect("a sign of life");
            channel
        };
        let mut channel = tokio::select! {
            _ = peer.append_entries(sign(), option()) => panic!("nobody has answered yet"),
            channel = far => channel,
        };
        let early = peer.append_entries(sign(), option()).await;
        assert!(early.is_err_and(|error| error.to_string().contains("not answered the last one")));
        channel.send(&Response::Appended(AppendEntriesResponse::Success)).await.expect("it goes");
        let answered = async {
            while peer.pending.as_ref().is_some_and(|pending| !pending.is_finished()) {
                tokio::task::yield_now().await;
            }
        };
        timeout(ANSWER_TIMEOUT, answered).await.expect("the answer counts");
        let next = async {
            assert!(matches!(channel.receive().await, Ok(Request::Append(_))));
            channel.send(&Response::Appended(AppendEntriesResponse::Success)).await.expect("it goes");
        };
        let (next, ()) = tokio::join!(peer.append_entries(sign(), option()), next);
        next.expect("an answer");
    }
}
