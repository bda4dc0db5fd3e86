//! The client side of the connections to other servers, and openraft's network traits on top of it.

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

use crate::ProcessResponse;
use crate::channel::{Channel, Credentials};
use crate::codec::failed;
use crate::confirmations::Confirmations;
use crate::followers::Followers;
use crate::handle::{Raft, state};
use crate::registry::{Downgrade, Registry};
use crate::rpc::{Request, Response};
use crate::types::{Address, Confirmed, Membership, Types};

/// The time limit for an answer, for example that a batch of entries is on disk. Some disks need most of a second now and then.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a server may take at its last known address before it is searched for elsewhere, and the pause between two searches.
const SEARCH_DELAY: Duration = Duration::from_millis(300);
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);
/// The time limit for sending and installing a snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);

/// A connection whose last request is not answered yet. It can be used again after the answer.
type PendingConnection = JoinHandle<Option<Channel>>;

/// Opens connections to other servers, and records their answers. Clones share their state.
#[derive(Clone)]
pub(crate) struct Network {
    tls: TlsConnector,
    pub(crate) credentials: Credentials,
    registry: Arc<dyn Registry>,
    /// The connections of dropped peers, by server. openraft makes a new peer for each vote.
    unfinished: Arc<Mutex<HashMap<u64, PendingConnection>>>,
    pub(crate) followers: Followers,
    pub(crate) confirmations: Confirmations,
    /// The source of the newest addresses. openraft keeps a peer with the address that its server had at first.
    pub(crate) raft: Arc<OnceLock<Raft>>,
    /// The servers of `--join`: all of them may have got other addresses at once.
    join: Arc<[String]>,
    /// The time at which each server was last searched for among those.
    searched: Arc<Mutex<HashMap<u64, Instant>>>,
    /// The newest migration that each server knew when it last answered.
    schemas: Arc<Mutex<HashMap<u64, i64>>>,
    /// The converters for servers of older releases, by their newest migration.
    older: Arc<tokio::sync::Mutex<BTreeMap<i64, Arc<dyn Downgrade>>>>,
}

impl Network {
    pub(crate) fn new(
        tls: TlsConnector,
        credentials: Credentials,
        registry: Arc<dyn Registry>,
        confirmations: Confirmations,
        join: &[String],
    ) -> Self {
        Self {
            tls,
            credentials,
            registry,
            unfinished: Arc::default(),
            followers: Followers::default(),
            confirmations,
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
    pub(crate) fn schema(&self, server: u64) -> Option<i64> {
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
        // This is the first request, or the other server was restarted.
        let channel = self.reach(server, address).await.map_err(|error| Unreachable::new(&error))?;
        self.exchange(channel, ask).await.map_err(|error| NetworkError::new(&error).into())
    }

    /// Sends a request, converting its entries if the other server has an older schema.
    async fn exchange(&self, channel: Channel, ask: &Request) -> io::Result<(Channel, Response)> {
        if let Request::Append(rpc) = ask
            && !rpc.entries.is_empty()
            && let Some(schema) = self.older(&channel).await?
        {
            return exchange(channel, &Request::Append(Box::new(fit(rpc, &*schema)))).await;
        }
        exchange(channel, ask).await
    }

    /// The converter for the other server, if its schema is older than this server's.
    async fn older(&self, channel: &Channel) -> io::Result<Option<Arc<dyn Downgrade>>> {
        let number = channel.release().schema;
        if number >= self.registry.schema() {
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

    /// Asks all servers of `--join` whether they have this id.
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
        // `select_ok` panics on an empty list.
        if asked.is_empty() { Err(not_found()) } else { Ok(select_ok(asked).await?.0) }
    }

    async fn reach_at(&self, server: u64, addr: &str) -> io::Result<Channel> {
        let channel = Channel::connect(addr, &self.tls, &self.credentials).await?;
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
    pub(crate) async fn recall(
        &self,
        server: u64,
        address: &Address,
        own: u64,
    ) -> io::Result<(Confirmed, Membership)> {
        match exchange(self.reach(server, address).await?, &Request::Confirmed(own)).await {
            Ok((_, Response::Confirmed(confirmed, members))) => Ok((confirmed, members)),
            Ok((_, answer)) => Err(refused(answer)),
            // Earlier releases record no confirmations. Any other failure counts as no answer, because that server may know of one.
            Err(error) if error.kind() == io::ErrorKind::Unsupported => Ok(Default::default()),
            Err(error) => Err(error),
        }
    }

    /// Sends a request whose only successful answer is [`Response::Done`].
    pub(crate) async fn request(&self, server: u64, address: &Address, ask: &Request) -> io::Result<()> {
        match exchange(self.reach(server, address).await?, ask).await? {
            (_, Response::Done) => Ok(()),
            (_, answer) => Err(refused(answer)),
        }
    }
}

impl Network {
    /// Asks another server about its own process.
    pub(crate) async fn ask_process(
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
fn fit(rpc: &AppendEntriesRequest<Types>, schema: &dyn Downgrade) -> AppendEntriesRequest<Types> {
    let mut rpc = rpc.clone();
    for entry in &mut rpc.entries {
        if let EntryPayload::Normal(change) = &mut entry.payload {
            change.changeset = Arc::new(schema.changeset(&change.changeset));
        }
    }
    rpc
}

/// The connection to one other server, as the consensus uses it.
pub(crate) struct Peer {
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
    /// Sends a request in a task of its own, because openraft waits for some answers no longer than a tenth of a second. If the connection
    /// ended with that wait, a busy server would get one connection after the other and never answer.
    async fn ask(&mut self, ask: Request) -> Result<Response, RPCError<Types>> {
        let before = self.pending.take().or_else(|| self.network.unfinished().remove(&self.server));
        let (network, server, address) = (self.network.clone(), self.server, self.address.clone());
        let (reply, answer) = oneshot::channel();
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
            // The caller may have given up.
            let _ = reply.send(answer);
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
                let copied = schema.snapshot(&snapshot.snapshot, &copy).await;
                let file = tokio::fs::File::open(&copy).await;
                // The open file stays until it is sent.
                let _ = std::fs::remove_file(&copy);
                copied?;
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
                self.network.confirmations.note(self.server, &Confirmed { leader: None, last });
                Ok(vote)
            }
            answer => Err(refused(answer)),
        }
    }
}

/// The error for an answer that is a failure, or does not fit the request.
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
        // A distant server needs longer for an answer than the interval of heartbeats. They must not queue up.
        let is_waiting = self.pending.as_ref().is_some_and(|pending| !pending.is_finished());
        if rpc.entries.is_empty() && is_waiting {
            return Err(NetworkError::new(&failed("it has not answered the last one yet")).into());
        }
        let asked = Confirmed::by(&rpc);
        match self.ask(Request::Append(Box::new(rpc))).await? {
            Response::Appended(answer) => {
                self.network.confirmations.note_answer(self.server, &asked, &answer);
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
        self.network.confirmations.may_campaign(&rpc).await?;
        let leader = Some(rpc.vote.leader_id);
        match self.ask(Request::Vote(rpc)).await? {
            Response::Voted(answer) => {
                if answer.vote_granted {
                    self.network.confirmations.note(self.server, &Confirmed { leader, last: None });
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
        self.network.confirmations.may_campaign(&rpc).await?;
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
    use tokio::net::TcpListener;
    use tokio::sync::Notify;
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use crate::testing;

    /// Another server's listener, its TLS and credentials, and a peer that connects to it.
    async fn other() -> (TcpListener, TlsAcceptor, Credentials, Peer) {
        let (tls, key) = (testing::acceptor(&[]), testing::credentials());
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let raft = listener.local_addr().expect("its address").to_string();
        let mut network = testing::network(testing::registry("unused".as_ref()), Confirmations::default());
        let peer = network.new_client(1, &Address { raft, ..Address::default() }).await;
        (listener, tls, key, peer)
    }

    /// Accepts one connection, and answers to any id.
    async fn accept(listener: &TcpListener, tls: &TlsAcceptor, key: &Credentials) -> Channel {
        let (stream, _) = listener.accept().await.expect("a connection");
        let mut channel = Channel::accept(stream, tls, key).await.expect("the secret");
        let _: Request = channel.receive().await.expect("who is meant");
        channel.send(&Response::Here(1)).await.expect("it goes");
        channel
    }

    /// A caller that gives up leaves the connection to the next request: the other server accepts only one here.
    #[tokio::test]
    async fn connection_is_reused_after_a_late_answer() {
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

    /// The next heartbeat to a distant server is not sent before the last one is answered.
    #[tokio::test]
    async fn heartbeats_do_not_queue_up() {
        let (listener, tls, key, mut peer) = other().await;
        let heartbeat = || AppendEntriesRequest {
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
            _ = peer.append_entries(heartbeat(), option()) => panic!("nobody has answered yet"),
            channel = far => channel,
        };
        let early = peer.append_entries(heartbeat(), option()).await;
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
        let (next, ()) = tokio::join!(peer.append_entries(heartbeat(), option()), next);
        next.expect("an answer");
    }
}
