//! Routes by which scripts receive messages and answer requests.
//!
//! A message is lost if its script exits before reading or processing it. So a script acknowledges each message by `/taken`. Only
//! then does the sender learn that it was taken, and the next message follows. A message that is unacknowledged when its script
//! exits is delivered to the next script.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use axum::extract::Query;
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Extension, Router};
use bytes::Bytes;
use futures_util::stream::unfold;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::send::Failure;
use super::{CurrentMember, reply};
use crate::cluster::{Cluster, Inner};
use crate::messages::{Held, Mailbox, NameInUse, Received};

/// How long a script waits for a name that is in use: the connection of a script that has just exited may still hold it.
const NAME_TIMEOUT: Duration = Duration::from_secs(1);
const NAME_RETRY_INTERVAL: Duration = Duration::from_millis(10);

pub(super) fn routes() -> Router<Weak<Inner>> {
    Router::new()
        .route("/receive", get(receive))
        .route("/taken", post(taken))
        .route("/answer", post(answer).delete(refuse))
        .layer(Extension(Messages::default()))
}

#[derive(Deserialize)]
struct Incoming {
    name: String,
    /// The script answers requests by `/answer`. Requests to other scripts fail at once.
    #[serde(default)]
    answers: bool,
    /// Whether the script acknowledges messages by `/taken`. Scripts of earlier releases do not, so their messages count as taken
    /// when sent.
    #[serde(default)]
    confirms: bool,
}

async fn receive(
    CurrentMember(cluster): CurrentMember,
    Extension(messages): Extension<Messages>,
    Query(Incoming { name, answers, confirms }): Query<Incoming>,
) -> Result<Response, Failure> {
    let mailbox = open(&cluster, &name).await?;
    let script = Script::new(messages, mailbox, answers, confirms);
    Ok(reply::lines(unfold(script, async |mut script| Some((script.next().await?, script)))))
}

async fn open(cluster: &Cluster, name: &str) -> Result<Mailbox, NameInUse> {
    let until = Instant::now() + NAME_TIMEOUT;
    loop {
        match cluster.receive(name) {
            Err(_) if Instant::now() < until => sleep(NAME_RETRY_INTERVAL).await,
            opened => return opened,
        }
    }
}

#[derive(Deserialize)]
struct Taken {
    message: u64,
}

async fn taken(
    Extension(messages): Extension<Messages>,
    Query(Taken { message }): Query<Taken>,
) -> Result<(), (StatusCode, &'static str)> {
    messages
        .taken(message)
        .ok_or((StatusCode::NOT_FOUND, "message not found, or no longer awaiting acknowledgment\n"))
}

#[derive(Deserialize)]
struct Answered {
    request: u64,
}

async fn answer(
    Extension(messages): Extension<Messages>,
    Query(Answered { request }): Query<Answered>,
    payload: Bytes,
) -> Result<(), (StatusCode, &'static str)> {
    let received = messages.take_request(request);
    received
        .ok_or((StatusCode::NOT_FOUND, "request not found, or no longer awaiting a response\n"))?
        .answer(payload);
    Ok(())
}

/// The request fails.
async fn refuse(Extension(messages): Extension<Messages>, Query(Answered { request }): Query<Answered>) {
    drop(messages.take_request(request));
}

/// Messages that scripts have or are about to get, by the numbers that they are told.
#[derive(Clone, Default)]
struct Messages(Arc<Mutex<Table>>);

#[derive(Default)]
struct Table {
    last: u64,
    sent: HashMap<u64, Sent>,
    /// Requests without an answer, with the numbers of the scripts that have them.
    requests: HashMap<u64, (u64, Received)>,
}

/// A message that its script has not taken yet.
struct Sent {
    script: u64,
    held: Held,
    answers: bool,
    /// Lets the next one follow.
    done: oneshot::Sender<()>,
}

impl Table {
    fn next(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    fn ask(&mut self, number: u64, script: u64, request: Received) {
        let now = Instant::now();
        self.requests.retain(|_, (_, request)| {
            !request.cancelled().is_cancelled() && request.deadline().is_some_and(|deadline| now < deadline)
        });
        self.requests.insert(number, (script, request));
    }
}

impl Messages {
    fn with<T>(&self, act: impl FnOnce(&mut Table) -> T) -> T {
        act(&mut self.0.lock())
    }

    fn taken(&self, number: u64) -> Option<()> {
        let Sent { script, held, answers, done } = self.with(|table| table.sent.remove(&number))?;
        let received = held.done();
        if answers && received.is_request() {
            self.with(|table| table.ask(number, script, received));
        }
        // The script may have ended.
        let _ = done.send(());
        Some(())
    }

    fn take_request(&self, number: u64) -> Option<Received> {
        self.with(|table| table.requests.remove(&number)).map(|(_, received)| received)
    }
}

/// A script that takes messages of one name. Requests that it has not answered when it ends fail at once.
struct Script {
    messages: Messages,
    number: u64,
    mailbox: Mailbox,
    answers: bool,
    confirms: bool,
    /// Ends when the script has taken the last message.
    last: Option<oneshot::Receiver<()>>,
}

impl Script {
    fn new(messages: Messages, mailbox: Mailbox, answers: bool, confirms: bool) -> Self {
        let number = messages.with(Table::next);
        Self { messages, number, mailbox, answers, confirms, last: None }
    }

    async fn next(&mut self) -> Option<Value> {
        if let Some(last) = self.last.take() {
            // The other end is only dropped after it has said so.
            let _ = last.await;
        }
        let held = self.mailbox.next_held().await?;
        let received = held.received();
        let mut message = reply::with_payload(json!({ "from": received.from_name }), &received.payload);
        if let Some(number) = received.kept_number() {
            message["kept_number"] = number.into();
        }
        let is_asked = self.answers && received.is_request();
        let number = self.messages.with(Table::next);
        if is_asked {
            message["request"] = number.into();
        }
        if self.confirms {
            message["message"] = number.into();
            let (done, last) = oneshot::channel();
            self.last = Some(last);
            let sent = Sent { script: self.number, held, answers: self.answers, done };
            self.messages.with(|table| table.sent.insert(number, sent));
        } else {
            let received = held.done();
            if is_asked {
                self.messages.with(|table| table.ask(number, self.number, received));
            }
        }
        Some(message)
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        let (sent, requests) = self.messages.with(|table| {
            let sent: Vec<_> = table.sent.extract_if(|_, sent| sent.script == self.number).collect();
            let requests: Vec<_> =
                table.requests.extract_if(|_, (script, _)| *script == self.number).collect();
            (sent, requests)
        });
        // There is one at most.
        sent.into_iter().for_each(|(_, sent)| self.mailbox.give_back(sent.held));
        // Dropping the requests notifies their senders, which needs the lock.
        drop(requests);
    }
}
