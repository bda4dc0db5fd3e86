//! A long-polling transport for the logs add-on and the relay, used by nodes on networks that block
//! WebSockets.
//!
//! Unlike requests on the control channel, these requests are never retried. After a failure, the
//! node opens a new session.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::routing::{MethodRouter, post};
use axum::{Extension, Router};
use futures_util::stream::{self, BoxStream};
use meetpoint_proto::wire::polling::session::{FULL_BODY_LEN, OPEN, RECEIVE, SEND};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;
use tokio_util::sync::PollSender;

use crate::http::App;
use crate::http::control::polling::channel_token;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::util::random;

/// The most sessions. One whose node is gone ends after a minute.
const MAX_SESSIONS: usize = 4_096;
/// The concurrent requests of a session: one for each direction, and one that is about to end.
const MAX_REQUESTS: usize = 3;
/// The messages that wait in each direction.
const QUEUE_LEN: usize = 4;
/// How long a request waits for messages: less than the node waits for its answer.
const MAX_WAIT: Duration = Duration::from_secs(8);

/// The open sessions of one kind, by token.
#[derive(Default, Clone)]
pub(crate) struct PollingSessions(Arc<Mutex<HashMap<String, Arc<Queues>>>>);

struct Queues {
    requests: Arc<Semaphore>,
    incoming: mpsc::Sender<Bytes>,
    outgoing: tokio::sync::Mutex<mpsc::Receiver<Bytes>>,
}

/// The session that a request names.
struct Named {
    queues: Arc<Queues>,
    _permit: OwnedSemaphorePermit,
}

impl FromRequestParts<PollingSessions> for Named {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, sessions: &PollingSessions) -> Result<Self, Problem> {
        let token = channel_token(&parts.headers)?;
        let queues = sessions.0.lock().get(token).cloned().ok_or_else(ended)?;
        let busy = |_| Problem::new(ProblemCode::Overloaded, "too many concurrent requests in this session");
        Ok(Self { _permit: Arc::clone(&queues.requests).try_acquire_owned().map_err(busy)?, queues })
    }
}

fn ended() -> Problem {
    Problem::new(ProblemCode::UnknownChannel, "the session does not exist or has been closed")
}

/// The routes of sessions at `path`. The handler `open` gets [`PollingSessions`] as an extension.
pub(crate) fn routes(path: &str, open: MethodRouter<App>) -> Router<App> {
    let sessions = PollingSessions::default();
    Router::new()
        .route(&format!("{path}{SEND}"), post(send))
        .route(&format!("{path}{RECEIVE}"), post(receive))
        .with_state(sessions.clone())
        .route(&format!("{path}{OPEN}"), open.layer(Extension(sessions)))
}

impl PollingSessions {
    /// Starts a session that lasts as long as `serve` runs. Returns its token.
    pub(crate) fn open<Served: Future + Send + 'static>(
        self,
        app: &App,
        serve: impl FnOnce(BoxStream<'static, Bytes>, PollSender<Bytes>) -> Served,
    ) -> Result<String, Problem> {
        let token = random::text()
            .map_err(|_| Problem::new(ProblemCode::Internal, "failed to generate a session token"))?;
        let (incoming, mut received) = mpsc::channel(QUEUE_LEN);
        let (sent, outgoing) = mpsc::channel(QUEUE_LEN);
        let queues =
            Queues { requests: Arc::new(Semaphore::new(MAX_REQUESTS)), incoming, outgoing: outgoing.into() };
        let mut sessions = self.0.lock();
        if sessions.len() >= MAX_SESSIONS {
            return Err(Problem::new(ProblemCode::Overloaded, "too many long-polling sessions"));
        }
        sessions.insert(token.clone(), Arc::new(queues));
        drop(sessions);
        let served =
            serve(Box::pin(stream::poll_fn(move |cx| received.poll_recv(cx))), PollSender::new(sent));
        let key = token.clone();
        app.lifecycle.tasks.spawn(async move {
            served.await;
            self.0.lock().remove(&key);
        });
        Ok(token)
    }
}

async fn send(named: Named, messages: Bytes) -> Result<StatusCode, Problem> {
    named.queues.incoming.send(messages).await.map(|()| StatusCode::NO_CONTENT).map_err(|_| ended())
}

async fn receive(named: Named) -> Result<Vec<u8>, Problem> {
    let mut outgoing = named.queues.outgoing.lock().await;
    let Ok(first) = timeout(MAX_WAIT, outgoing.recv()).await else { return Ok(Vec::new()) };
    let mut body = first.ok_or_else(ended)?.to_vec();
    while body.len() < FULL_BODY_LEN
        && let Ok(message) = outgoing.try_recv()
    {
        body.extend_from_slice(&message);
    }
    Ok(body)
}
