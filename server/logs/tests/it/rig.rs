//! Servers in one process, and a session with one of them.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use meetpoint_logs::{Caller, ClusterKey, Logs, Membership, Replica, ServerSet, Servers, Transport};
use meetpoint_proto::logs::{
    Append, Change, Entry, Operation, Outcome, Read, Refusal, Reply, Request, Response, Settings, Source,
};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const CLUSTER: ClusterKey = ClusterKey(-7);
pub(crate) const OPERATOR: Caller = Caller { cluster: CLUSTER, member: None };
pub(crate) const LOG: &str = "orders";

/// A running server. `stop` ends its tasks and its connections.
struct Process {
    replica: Replica,
    stop: CancellationToken,
    tasks: TaskTracker,
}

/// The consensus and the registry, as the test decides them.
#[derive(Default)]
struct World {
    running: BTreeMap<u64, Process>,
    voters: ServerSet,
    holders: ServerSet,
    /// Counts the elections. Only the leader of the last one is confirmed.
    election: u64,
}

#[derive(Clone)]
pub(crate) struct Service {
    folder: Arc<tempfile::TempDir>,
    world: Arc<Mutex<World>>,
}

impl Service {
    pub(crate) fn of(servers: &[u64]) -> Self {
        let service = Self { folder: Arc::new(tempfile::tempdir().unwrap()), world: Arc::default() };
        service.set_voters(servers);
        servers.iter().for_each(|server| service.start(*server));
        service
    }

    pub(crate) fn folder(&self, server: u64) -> PathBuf {
        self.folder.path().join(server.to_string())
    }

    pub(crate) fn set_voters(&self, voters: &[u64]) {
        self.world.lock().voters = voters.iter().copied().collect();
    }

    pub(crate) fn holders(&self) -> Vec<u64> {
        self.world.lock().holders.iter().copied().collect()
    }

    pub(crate) fn start(&self, server: u64) {
        self.start_as(server, Replica::replicated(&self.folder(server)));
    }

    pub(crate) fn start_as(&self, server: u64, replica: Replica) {
        let process = Process { replica, stop: CancellationToken::new(), tasks: TaskTracker::new() };
        self.world.lock().running.insert(server, process);
    }

    /// Ends a server wherever it is. A write that has begun is completed, as if the process had ended just after it.
    pub(crate) async fn kill(&self, server: u64) {
        let Process { replica, stop, tasks } = self.world.lock().running.remove(&server).unwrap();
        stop.cancel();
        tasks.close();
        tasks.wait().await;
        replica.close().await;
    }

    /// Makes a server the leader. The previous one is not told.
    pub(crate) fn elect(&self, server: u64) -> Logs {
        let mut world = self.world.lock();
        world.election += 1;
        let Process { replica, stop, tasks } = &world.running[&server];
        let (logs, view) = (
            Logs::new(replica.clone(), u64::MAX),
            View { service: self.clone(), own: server, election: world.election },
        );
        let (leader, stop) = (logs.clone(), stop.clone());
        tasks.spawn(stop.run_until_cancelled_owned(async move { leader.lead(Arc::new(view)).await }));
        logs
    }
}

struct View {
    service: Service,
    own: u64,
    election: u64,
}

impl View {
    fn as_leader<T>(&self, work: impl FnOnce(&mut World) -> T) -> io::Result<T> {
        let mut world = self.service.world.lock();
        if world.election == self.election {
            Ok(work(&mut world))
        } else {
            Err(io::Error::other("another server leads"))
        }
    }
}

impl Servers for View {
    fn membership(&self) -> Membership {
        let voters = self.service.world.lock().voters.clone();
        Membership { own: self.own, all: voters.clone(), voters }
    }

    fn name(&self, server: u64) -> String {
        server.to_string()
    }

    fn connect(&self, server: u64) -> BoxFuture<'_, io::Result<Box<dyn Transport>>> {
        let connected =
            self.service.world.lock().running.get(&server).map(|Process { replica, stop, tasks }| {
                let ((near, far), replica) = (tokio::io::duplex(64 << 10), replica.clone());
                tasks.spawn(
                    stop.clone()
                        .run_until_cancelled_owned(async move { replica.follow(Box::new(far)).await }),
                );
                Box::new(near) as Box<dyn Transport>
            });
        std::future::ready(connected.ok_or_else(|| io::ErrorKind::ConnectionRefused.into())).boxed()
    }

    fn holders(&self) -> BoxFuture<'_, io::Result<ServerSet>> {
        std::future::ready(self.as_leader(|world| world.holders.clone())).boxed()
    }

    fn record(&self, holders: ServerSet) -> BoxFuture<'_, io::Result<()>> {
        std::future::ready(self.as_leader(|world| world.holders = holders)).boxed()
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        async {}.boxed()
    }
}

pub(crate) fn copy_folder(from: &Path, to: &Path) {
    let _ = std::fs::remove_dir_all(to);
    std::fs::create_dir(to).unwrap();
    for file in std::fs::read_dir(from).unwrap().flatten() {
        std::fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

/// Makes a change, and repeats it while the server has no majority.
pub(crate) async fn change(logs: &Logs, change: Change) -> Outcome {
    let repeated = async {
        loop {
            match logs.change(&OPERATOR, change.clone()).await {
                Ok(outcome) => return outcome,
                Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    };
    timeout(STEP_TIMEOUT, repeated).await.unwrap()
}

pub(crate) fn create(settings: Settings) -> Change {
    Change::Create { log: LOG.to_owned(), settings }
}

/// An append whose payload is also its id.
pub(crate) fn append(text: &str) -> Change {
    let entry = Append { payload: text.to_owned().into(), id: Some(text.to_owned()), ..Append::default() };
    Change::Append { log: LOG.to_owned(), entry }
}

/// All entries, as a majority confirms them.
pub(crate) async fn entries(logs: &Logs) -> Vec<Entry> {
    let mut all: Vec<Entry> = Vec::new();
    loop {
        let from = all.last().map_or(0, |last| last.number + 1);
        let read =
            Read { source: Source::Log(LOG.to_owned()), created_ms: None, from, max: u32::MAX, waits: false };
        let page = logs.read(&OPERATOR, read).await.unwrap();
        assert_eq!(page.age_ms, None);
        if page.entries.is_empty() {
            return all;
        }
        all.extend(page.entries);
    }
}

/// A session that makes one request at a time, and is never silent.
pub(crate) struct Session {
    requests: mpsc::UnboundedSender<Vec<Request>>,
    responses: mpsc::Receiver<Vec<Response>>,
}

impl Session {
    pub(crate) fn open(logs: &Logs, writer: u64) -> Self {
        let ((requests, asked), (sender, responses)) = (mpsc::unbounded_channel(), mpsc::channel(1));
        requests.send(vec![Request { id: 0, ask: Operation::Hello { writer } }]).unwrap();
        let pinged = futures_util::stream::unfold(asked, async |mut asked| {
            let next = timeout(Duration::from_millis(100), asked.recv()).await;
            Some((next.unwrap_or(Some(Vec::new()))?, asked))
        });
        let logs = logs.clone();
        tokio::spawn(async move { logs.serve(OPERATOR, pinged, sender).await });
        Self { requests, responses }
    }

    pub(crate) async fn ask(&mut self, id: u64, ask: Operation) -> Result<Reply, Refusal> {
        self.requests.send(vec![Request { id, ask }]).unwrap();
        timeout(STEP_TIMEOUT, self.responses.recv()).await.unwrap().unwrap().remove(0).result
    }
}
