//! One client's connection: requests are handled in order, and answered in any order.

use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::{Stream, StreamExt as _};
use meetpoint_proto::logs::{
    Change, IDLE_PING_INTERVAL, Limit, MAX_OPEN_CHANGES, MAX_READERS, Operation, READER_TIMEOUT, Refusal,
    Reply, Request, Response,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

use crate::batch::{Action, ClusterKey, Command, Ticket};
use crate::logs::{Caller, Logs, Role};
use crate::reader::{Join, Reader};
use crate::term::{Lane, PendingDecision};

/// The silence after which a connection without groups ends.
const IDLE_TIMEOUT: Duration = IDLE_PING_INTERVAL.saturating_mul(5);
/// The interval of checks for silence and for overdue entries while the connection reads in groups.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The number of pending or unsent answers at which no further request is read.
const MAX_OPEN_ANSWERS: usize = 8 * MAX_OPEN_CHANGES;

/// The limits on unsent pages and on open requests for jobs. Each may take a megabyte or more.
const MAX_UNSENT_PAGES: usize = 8;
const MAX_TAKES: usize = 256;

/// Decides by its name whether a log is in a caller's lists.
type ListFilter = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// Why a connection has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// The requests have ended.
    Closed,
    /// The client has been silent for too long.
    Silent,
    /// This server has gained or lost leadership. The client should connect again, and repeat its open requests.
    RoleChanged,
}

impl Logs {
    /// Serves a connection. Each item of `requests` is a sign of life, also an empty one. If this future is dropped, the connection's entries go to
    /// other readers without counting as failed.
    pub async fn serve(
        &self,
        caller: Caller,
        requests: impl Stream<Item = Vec<Request>>,
        responses: mpsc::Sender<Vec<Response>>,
    ) -> End {
        self.serve_listing(caller, Arc::new(|_: &str| true), requests, responses).await
    }

    /// As [`serve`](Self::serve), but lists have only the logs whose names `is_listed` accepts.
    pub async fn serve_listing(
        &self,
        caller: Caller,
        is_listed: ListFilter,
        requests: impl Stream<Item = Vec<Request>>,
        responses: mpsc::Sender<Vec<Response>>,
    ) -> End {
        let (role, mut role_changes) = self.role().await;
        let mut connection = LogConnection {
            logs: self.clone(),
            caller,
            is_listed,
            role,
            responses,
            lane: self.new_lane(),
            writer: None,
            open: VecDeque::new(),
            unsent: Vec::new(),
            readers: HashMap::new(),
            tasks: JoinSet::new(),
            waiting: HashMap::new(),
            pages: Arc::new(Semaphore::new(MAX_UNSENT_PAGES)),
            takes: Arc::new(Semaphore::new(MAX_TAKES)),
        };
        let end = tokio::select! {
            end = connection.run(requests) => end,
            _ = role_changes.changed() => End::RoleChanged,
        };
        if end != End::RoleChanged {
            let failures: Vec<Action> =
                connection.readers.drain().filter_map(|(_, reader)| reader.lose()).collect();
            connection.store_all(failures).await;
        }
        end
    }
}

/// A command that awaits its answer.
struct Open {
    id: u64,
    /// The answer is [`Reply::Changed`], not [`Reply::Done`].
    is_change: bool,
    answer: PendingDecision,
}

struct LogConnection {
    logs: Logs,
    caller: Caller,
    is_listed: ListFilter,
    role: Role,
    responses: mpsc::Sender<Vec<Response>>,
    lane: Lane,
    writer: Option<u64>,
    /// In the order of the leader's queue, which is that of its answers.
    open: VecDeque<Open>,
    unsent: Vec<Response>,
    readers: HashMap<u64, Reader>,
    /// The requests that read, or wait for entries. Each task sends its own answer, and returns the request's id.
    tasks: JoinSet<u64>,
    waiting: HashMap<u64, AbortHandle>,
    pages: Arc<Semaphore>,
    takes: Arc<Semaphore>,
}

/// The result of a request, and the permit that limits the memory of unsent ones.
type Done = (Result<Reply, Refusal>, Option<OwnedSemaphorePermit>);

impl LogConnection {
    async fn run(&mut self, requests: impl Stream<Item = Vec<Request>>) -> End {
        let (mut requests, responses) = (pin!(requests), self.responses.clone());
        let (mut heard, mut check) = (Instant::now(), pin!(sleep_until(Instant::now())));
        loop {
            tokio::select! {
                biased;
                permit = responses.reserve(), if !self.unsent.is_empty() => match permit {
                    Ok(permit) => permit.send(std::mem::take(&mut self.unsent)),
                    Err(_) => return End::Closed,
                },
                is_answered = collect_answers(&mut self.open, &mut self.unsent) => if !is_answered {
                    return End::RoleChanged;
                },
                Some(ended) = self.tasks.join_next() => match ended.map_err(tokio::task::JoinError::try_into_panic) {
                    Ok(id) => drop(self.waiting.remove(&id)),
                    Err(Ok(panic)) => std::panic::resume_unwind(panic),
                    Err(Err(_)) => {}
                },
                some = requests.next(), if self.open.len() + self.unsent.len() < MAX_OPEN_ANSWERS => {
                    let Some(some) = some else { return End::Closed };
                    let had_readers = !self.readers.is_empty();
                    for request in some {
                        self.handle(request).await;
                    }
                    heard = Instant::now();
                    if !had_readers && !self.readers.is_empty() {
                        check.as_mut().reset(heard + CHECK_INTERVAL);
                    }
                }
                () = &mut check => {
                    if self.open.len() >= MAX_OPEN_ANSWERS / 2 {
                        // The connection is stalled by the leader, so the client does not count as silent.
                        heard = Instant::now();
                    }
                    let Some(next) = self.check(heard).await else { return End::Silent };
                    check.as_mut().reset(next);
                }
            }
        }
    }

    /// Fails overdue entries, and returns the time of the next check. `None` if the client has been silent for too long.
    async fn check(&mut self, heard: Instant) -> Option<Instant> {
        let deadline = heard + if self.readers.is_empty() { IDLE_TIMEOUT } else { READER_TIMEOUT };
        if deadline <= Instant::now() {
            return None;
        }
        let overdue = self.readers.values().flat_map(Reader::fail_overdue).collect();
        self.store_all(overdue).await;
        Some(if self.readers.is_empty() { deadline } else { deadline.min(Instant::now() + CHECK_INTERVAL) })
    }

    /// Queues commands whose answers nobody waits for.
    async fn store_all(&self, actions: Vec<Action>) {
        let Ok(term) = self.role.term() else { return };
        for action in actions {
            drop(term.submit(self.lane, Some(action.into())).await);
        }
    }

    async fn handle(&mut self, Request { id, ask }: Request) {
        if let Err(refusal) = self.begin(id, ask).await {
            self.unsent.push(Response { id, result: Err(refusal) });
        }
    }

    async fn begin(&mut self, id: u64, ask: Operation) -> Result<(), Refusal> {
        let (logs, cluster) = (&self.logs, self.caller.cluster);
        match ask {
            Operation::Hello { writer } => self.writer = Some(writer),
            Operation::Change { change, oldest_open } => {
                // Removing a message twice does no harm.
                let writer = self.writer.filter(|_| !matches!(change, Change::Taken { .. }));
                let ticket = writer.map(|writer| Ticket { writer, id, oldest_open });
                let command = Command { ticket, action: self.caller.action(change)? };
                self.submit(id, true, command).await?;
            }
            Operation::Settle { reader, number, verdict } => {
                match self.reader(reader)?.settle(number, verdict) {
                    Some(action) => self.submit(id, false, action.into()).await?,
                    None => self.unsent.push(Response { id, result: Ok(Reply::Done) }),
                }
            }
            Operation::Join { log, group, settings, holding } => {
                check_room(self.readers.len())?;
                let reader = Reader::join(
                    logs,
                    self.role.term()?,
                    self.lane,
                    Join { cluster, log, group, settings, holding },
                )
                .await?;
                self.readers.insert(id, reader);
                self.unsent.push(Response { id, result: Ok(Reply::Done) });
            }
            Operation::Take { reader, max } => {
                let full = |_| Refusal::Full(Limit::Readers(MAX_TAKES as u64));
                let (jobs, permit) = (
                    self.reader(reader)?.take(logs, max),
                    self.takes.clone().try_acquire_owned().map_err(full)?,
                );
                self.spawn(id, async move { (jobs.await.map(Reply::Jobs), Some(permit)) })?;
            }
            Operation::Read(read) => {
                self.query(id, move |logs, caller| async move {
                    logs.read(&caller, read).await.map(Reply::Page)
                })?;
            }
            Operation::Describe { log } => {
                self.query(id, move |logs, _| async move {
                    logs.describe(cluster, &log).await.map(|info| Reply::Log(Box::new(info)))
                })?;
            }
            Operation::List { after } => {
                let is_listed = self.is_listed.clone();
                self.query(id, move |logs, _| list(logs, cluster, after.unwrap_or_default(), is_listed))?;
            }
            Operation::Aside { log, group, after } => {
                self.query(id, move |logs, _| async move {
                    logs.dead_letters(cluster, &log, &group, after, usize::MAX).await.map(Reply::Aside)
                })?;
            }
            Operation::Cancel { id } => {
                self.waiting.remove(&id).inspect(AbortHandle::abort);
                self.readers.remove(&id);
            }
        }
        Ok(())
    }

    fn reader(&self, id: u64) -> Result<&Reader, Refusal> {
        self.role.term()?;
        self.readers.get(&id).ok_or_else(|| Refusal::Invalid("the reader has not joined a group".to_owned()))
    }

    async fn submit(&mut self, id: u64, is_change: bool, command: Command) -> Result<(), Refusal> {
        let answer = self.role.term()?.submit(self.lane, Some(command)).await;
        self.open.push_back(Open { id, is_change, answer });
        Ok(())
    }

    /// Runs a query. If too many results are unsent, its result is dropped, and the query runs again when there is room.
    fn query<F>(
        &mut self,
        id: u64,
        query: impl FnOnce(Logs, Caller) -> F + Clone + Send + 'static,
    ) -> Result<(), Refusal>
    where
        F: Future<Output = Result<Reply, Refusal>> + Send,
    {
        let (logs, caller, pages) = (self.logs.clone(), self.caller.clone(), self.pages.clone());
        self.spawn(id, async move {
            let first = query.clone()(logs.clone(), caller.clone());
            let result = first.await;
            if let Ok(permit) = pages.clone().try_acquire_owned() {
                return (result, Some(permit));
            }
            drop(result);
            let permit = pages.acquire_owned().await.ok();
            (query(logs, caller).await, permit)
        })
    }

    fn spawn(&mut self, id: u64, work: impl Future<Output = Done> + Send + 'static) -> Result<(), Refusal> {
        check_room(self.waiting.len())?;
        let responses = self.responses.clone();
        let task = self.tasks.spawn(async move {
            let (result, _permit) = work.await;
            // The connection may be ending.
            let _ = responses.send(vec![Response { id, result }]).await;
            id
        });
        self.waiting.insert(id, task).inspect(AbortHandle::abort);
        Ok(())
    }
}

/// The next page that has a listed log. An empty page would end the client's list.
async fn list(
    logs: Logs,
    cluster: ClusterKey,
    mut after: String,
    is_listed: ListFilter,
) -> Result<Reply, Refusal> {
    loop {
        let mut page = logs.list(cluster, &after, usize::MAX).await?;
        let last = page.last().map(|log| log.name.clone());
        page.retain(|log| is_listed(&log.name));
        match last {
            Some(last) if page.is_empty() => after = last,
            _ => return Ok(Reply::Logs(page)),
        }
    }
}

fn check_room(readers: usize) -> Result<(), Refusal> {
    if readers < MAX_READERS { Ok(()) } else { Err(Refusal::Full(Limit::Readers(MAX_READERS as u64))) }
}

/// Waits for the next answer, and moves all completed answers to `unsent`. False if the term has ended.
async fn collect_answers(open: &mut VecDeque<Open>, unsent: &mut Vec<Response>) -> bool {
    poll_fn(|cx| {
        let before = unsent.len();
        while let Some(Open { id, is_change, answer }) = open.front_mut()
            && let Poll::Ready(decision) = Pin::new(answer).poll(cx)
        {
            let Ok(decision) = decision else { return Poll::Ready(false) };
            let result =
                decision.map(|outcome| if *is_change { Reply::Changed(outcome) } else { Reply::Done });
            unsent.push(Response { id: *id, result });
            open.pop_front();
        }
        if unsent.len() > before { Poll::Ready(true) } else { Poll::Pending }
    })
    .await
}
