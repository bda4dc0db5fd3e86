//! Sessions, through which the SDK uses logs and kept messages. A node signs the request that opens one, usually as a WebSocket.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::future::ready;
use std::pin::pin;
use std::time::Duration;

use axum::Extension;
use axum::body::Bytes;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::extract::{FromRequestParts, State};
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use futures_util::{Sink, SinkExt as _, Stream, StreamExt as _, stream};
use meetpoint_logs::{Caller, ClusterKey};
use meetpoint_proto::NodeId;
use meetpoint_proto::logs::frames::{Decoder, Encoder, MAX_MESSAGE_LEN};
use meetpoint_proto::logs::{self as wire, Request};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::http::control::NoUpgrade;
use crate::http::extract::Path;
use crate::http::polling_sessions::PollingSessions;
use crate::http::problem::{Problem, ProblemCode};
use crate::http::{App, frames, signed};
use crate::service::ServiceError;

/// How long the check of a node's registration holds. A node that was removed or renamed makes no request after that.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The sessions of one node. It uses one; earlier ones may not have been noticed to be broken yet.
const MAX_SESSIONS_PER_NODE: usize = 2;
/// The batches of answers that wait for the network.
pub(super) const UNSENT_ANSWERS: usize = 4;

pub(in crate::http) async fn upgrade(
    State(app): State<App>,
    session: Session,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Response {
    let serve = |socket: WebSocket| {
        let (sink, stream) = socket.split();
        let messages = stream.scan((), |(), message| {
            ready(match message {
                Ok(Message::Binary(message)) => Some(message),
                Ok(Message::Ping(_) | Message::Pong(_)) => Some(Bytes::new()),
                Ok(Message::Text(_) | Message::Close(_)) | Err(_) => None,
            })
        });
        session.serve(messages, sink.with(|message| ready(Ok::<_, axum::Error>(Message::Binary(message)))))
    };
    match upgrade {
        Ok(upgrade) => frames::upgrade(upgrade, &app, MAX_MESSAGE_LEN, serve),
        Err(error) => NoUpgrade(error.body_text()).into_response(),
    }
}

/// The open sessions of each node, the oldest first.
#[derive(Default)]
pub(in crate::http) struct NodeSessions(Mutex<HashMap<(ClusterKey, NodeId), Vec<CancellationToken>>>);

impl NodeSessions {
    /// Runs a session until it ends, or until its node has too many newer ones.
    async fn run(&self, node: (ClusterKey, NodeId), session: impl Future<Output = ()>) {
        let over = CancellationToken::new();
        {
            let mut all = self.0.lock();
            let own = all.entry(node).or_default();
            own.push(over.clone());
            own.drain(..own.len().saturating_sub(MAX_SESSIONS_PER_NODE)).for_each(|oldest| oldest.cancel());
        }
        over.run_until_cancelled(session).await;
        over.cancel();
        if let Entry::Occupied(mut own) = self.0.lock().entry(node) {
            own.get_mut().retain(|session| !session.is_cancelled());
            if own.get().is_empty() {
                own.remove();
            }
        }
    }
}

/// Extractor: a registered node has signed the request.
pub(in crate::http) struct Session {
    app: App,
    cluster: String,
    node: NodeId,
    caller: Caller,
    checked: Instant,
    decoder: Decoder,
}

impl FromRequestParts<App> for Session {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let Path(cluster) = Path::<String>::from_request_parts(parts, app).await?;
        let unsigned = || {
            Problem::new(ProblemCode::Unauthorized, "only a node can ask for a session, with its signature")
        };
        let signature = signed::signature(&parts.headers).ok_or_else(unsigned)?;
        let node = signed::signer(signature, &format!("{} {}", parts.method, parts.uri.path()))?;
        let caller = app.service.log_member(&cluster, node).await?;
        Ok(Self {
            app: app.clone(),
            cluster,
            node,
            caller,
            checked: Instant::now(),
            decoder: Decoder::default(),
        })
    }
}

/// Starts a session by long polling, and answers with its token.
pub(in crate::http) async fn open_polled(
    State(app): State<App>,
    Extension(sessions): Extension<PollingSessions>,
    session: Session,
) -> Result<String, Problem> {
    sessions.open(&app, |received, sent| session.serve(received, sent))
}

impl Session {
    /// Serves the session over messages of [`meetpoint_proto::logs::frames`].
    pub(super) async fn serve(self, messages: impl Stream<Item = Bytes> + Unpin, sink: impl Sink<Bytes>) {
        let (app, node) = (self.app.clone(), (self.caller.cluster, self.node));
        app.access.node_sessions.run(node, self.carry(messages, sink)).await;
    }

    async fn carry(self, messages: impl Stream<Item = Bytes> + Unpin, sink: impl Sink<Bytes>) {
        let (app, caller, node, pong) = (self.app.clone(), self.caller.clone(), self.node, &Notify::new());
        let (responses, unsent) = mpsc::channel(UNSENT_ANSWERS);
        let requests = stream::unfold((self, messages), |(mut session, mut messages)| async move {
            let requests = session.requests(&messages.next().await?).await?;
            if requests.is_empty() {
                pong.notify_one();
            }
            Some((requests, (session, messages)))
        });
        let sent = async {
            send(sink, unsent, pong).await;
            // The session notices that nobody takes its answers, and ends in order.
            std::future::pending::<()>().await;
        };
        tokio::select! {
            biased;
            () = app.lifecycle.shutdown.cancelled() => {}
            end = app.logs.serve(caller, requests, responses) => debug!(%node, ?end, "a session for logs has ended"),
            () = sent => {}
        }
    }

    /// The requests that a message completes. `None` if the session has to end.
    async fn requests(&mut self, message: &[u8]) -> Option<Vec<Request>> {
        let requests = self.decoder.push(message).ok()?;
        (requests.is_empty() || self.is_registered().await).then_some(requests)
    }

    async fn is_registered(&mut self) -> bool {
        if self.checked.elapsed() < CHECK_INTERVAL {
            return true;
        }
        self.checked = Instant::now();
        match self.app.service.log_member(&self.cluster, self.node).await {
            Ok(now) => now == self.caller,
            // A registry that can't be read does not hold up the logs.
            Err(ServiceError::Store(_)) => true,
            Err(_) => false,
        }
    }
}

/// Sends answers, and an empty message when `pong` asks for one, until that fails.
async fn send(
    sink: impl Sink<Bytes>,
    mut unsent: mpsc::Receiver<Vec<wire::Response>>,
    pong: &Notify,
) -> Option<()> {
    let (mut sink, mut encoder) = (pin!(sink), Encoder::default());
    loop {
        tokio::select! {
            biased;
            responses = unsent.recv() => {
                responses?.iter().for_each(|response| encoder.push(response));
                for message in encoder.messages() {
                    sink.feed(message).await.ok()?;
                }
            }
            () = pong.notified() => sink.feed(Bytes::new()).await.ok()?,
        }
        sink.flush().await.ok()?;
    }
}
