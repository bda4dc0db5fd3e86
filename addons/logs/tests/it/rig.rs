//! A leader of the logs, and a session with it.

use std::sync::Arc;
use std::time::Duration;

use meetpoint_logs::{Caller, ClusterKey, Logs, Replica};
use meetpoint_proto::logs::{
    Append, Change, Entry, Operation, Outcome, Read, Refusal, Reply, Request, Response, Settings, Source,
};
use meetpoint_raft_types::Replication;
use tokio::sync::mpsc;
use tokio::time::timeout;

pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const CLUSTER: ClusterKey = ClusterKey(-7);
pub(crate) const OPERATOR: Caller = Caller { cluster: CLUSTER, member: None };
pub(crate) const LOG: &str = "orders";

pub(crate) fn lead(replica: Replica, replication: Option<Arc<dyn Replication>>) -> Logs {
    let logs = Logs::new(replica, replication, u64::MAX);
    let leader = logs.clone();
    tokio::spawn(async move { leader.lead().await });
    logs
}

pub(crate) async fn change(logs: &Logs, change: Change) -> Outcome {
    timeout(STEP_TIMEOUT, logs.change(&OPERATOR, change)).await.unwrap().unwrap()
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
