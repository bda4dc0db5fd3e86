//! Sessions, through which the SDK uses logs and kept messages. A node signs the request that opens one, usually as a WebSocket.
//!
//! A session ends when the rules or its node's attributes change. The node repeats its open requests in the next one, which checks them again.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::future::ready;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use axum::Extension;
use axum::body::Bytes;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::extract::{ConnectInfo, FromRequestParts, State};
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use futures_util::{Sink, SinkExt as _, Stream, StreamExt as _, stream};
use meetpoint_broker::Author;
use meetpoint_logs::{Caller, ClusterKey};
use meetpoint_proto::NodeId;
use meetpoint_proto::logs::frames::{Decoder, Encoder, MAX_MESSAGE_LEN};
use meetpoint_proto::logs::{self as wire, Operation, Request};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::CLUSTER_KEY_HEADER;
use super::access::{is_listed, refuse_denied};
use super::audit::Audited;
use crate::addons::access::Access;
use crate::http::App;
use crate::http::control::NoUpgrade;
use crate::http::control::frames;
use crate::http::control::polling_sessions::PollingSessions;
use crate::http::control::right::Right;
use crate::http::middleware::extract::Path;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::signed;
use crate::store::nodes::Machine;

/// The sessions of one node. It uses one; earlier ones may not have been noticed to be broken yet.
const MAX_SESSIONS_PER_NODE: usize = 2;
/// The batches of answers that wait for the network.
pub(super) const UNSENT_ANSWERS: usize = 4;

pub(super) async fn upgrade(
    State(app): State<App>,
    log_socket: LogSocket,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Response {
    // The header lets a follower serve every log from its own copy. Under rules it has to pass all requests on.
    let headers =
        log_socket.access.is_none().then(|| [(CLUSTER_KEY_HEADER, log_socket.caller.cluster.0.to_string())]);
    let serve = |socket: WebSocket| {
        let (sink, stream) = socket.split();
        let messages = stream.scan((), |(), message| {
            ready(match message {
                Ok(Message::Binary(message)) => Some(message),
                Ok(Message::Ping(_) | Message::Pong(_)) => Some(Bytes::new()),
                Ok(Message::Text(_) | Message::Close(_)) | Err(_) => None,
            })
        });
        log_socket.serve(messages, sink.with(|message| ready(Ok::<_, axum::Error>(Message::Binary(message)))))
    };
    match upgrade {
        Ok(upgrade) => (headers, frames::upgrade(upgrade, &app, MAX_MESSAGE_LEN, serve)).into_response(),
        Err(error) => NoUpgrade(error.body_text()).into_response(),
    }
}

/// The open sessions of each node, the oldest first.
#[derive(Default)]
pub(crate) struct NodeSessions(Mutex<HashMap<(ClusterKey, NodeId), Vec<CancellationToken>>>);

impl NodeSessions {
    /// Runs a session until it ends, or until its node has too many newer ones.
    async fn run(&self, node: (ClusterKey, NodeId), session: impl Future) {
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

/// The server's end of a node's session. As an extractor, it checks that a registered node has signed the request.
pub(super) struct LogSocket {
    app: App,
    cluster: String,
    node: Machine,
    author: Author,
    caller: Caller,
    access: Option<Access>,
    decoder: Decoder,
}

impl FromRequestParts<App> for LogSocket {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let Path(cluster) = Path::<String>::from_request_parts(parts, app).await?;
        let unsigned = || {
            Problem::new(
                ProblemCode::Unauthorized,
                "missing node signature; only nodes can open a log session",
            )
        };
        let signature = signed::signature(&parts.headers).ok_or_else(unsigned)?;
        let node = signed::signer(signature, &format!("{} {}", parts.method, parts.uri.path()))?;
        let node = app.service.registered(&cluster, node).await?;
        let access = app.service.addon_access(&cluster, node.id).await?;
        let source = parts.extensions.get::<ConnectInfo<SocketAddr>>();
        let source = source
            .ok_or_else(|| Problem::new(ProblemCode::Internal, "failed to determine the client address"))?;
        Ok(Self {
            app: app.clone(),
            caller: app.service.log_member(&cluster, &node)?,
            cluster: app.service.cluster(&cluster)?.name.to_string(),
            author: Author { node: node.id, name: node.name.clone(), source: source.ip().to_canonical() },
            node,
            access,
            decoder: Decoder::default(),
        })
    }
}

/// Starts a session by long polling, and answers with its token.
pub(super) async fn open_polled(
    State(app): State<App>,
    Extension(sessions): Extension<PollingSessions>,
    log_socket: LogSocket,
) -> Result<String, Problem> {
    sessions.open(&app, |received, sent| log_socket.serve(received, sent))
}

impl LogSocket {
    /// Serves the session over messages of [`meetpoint_proto::logs::frames`].
    pub(super) async fn serve(self, messages: impl Stream<Item = Bytes> + Unpin, sink: impl Sink<Bytes>) {
        let app = self.app.clone();
        let key = (self.caller.cluster, self.node.id);
        let session = Right::Node(self.node.clone()).limit(app.clone(), Box::pin(self.carry(messages, sink)));
        app.addons.logs.node_sessions.run(key, session).await;
    }

    async fn carry(self, messages: impl Stream<Item = Bytes> + Unpin, sink: impl Sink<Bytes>) {
        let app = self.app.clone();
        let caller = self.caller.clone();
        let node = self.node.id;
        let cluster = self.cluster.clone();
        let access = self.access.clone();
        let listing = self.access.clone();
        let listed = Arc::new(move |log: &str| listing.as_ref().is_none_or(|access| is_listed(access, log)));
        let pong = &Notify::new();
        let (responses, unsent) = mpsc::channel(UNSENT_ANSWERS);
        let refusals = &responses.clone();
        let requests = stream::unfold((self, messages), |(mut socket, mut messages)| async move {
            let message = messages.next().await?;
            let requests = socket.requests(&message, refusals).await?;
            if requests.is_empty() {
                pong.notify_one();
            }
            Some((requests, (socket, messages)))
        });
        let sent = async {
            send(sink, unsent, pong).await;
            // The session notices that nobody takes its answers, and ends in order.
            std::future::pending::<()>().await;
        };
        tokio::select! {
            biased;
            () = app.lifecycle.shutdown.cancelled() => {}
            () = app.service.addon_access_ended(&cluster, node, move |now| now == access) => {}
            end = app.logs().serve_listing(caller, listed, requests, responses) => debug!(%node, ?end, "log session closed"),
            () = sent => {}
        }
    }

    /// The allowed requests that a message completes. The others are refused. `None` if the session has to end.
    async fn requests(
        &mut self,
        message: &[u8],
        refusals: &mpsc::Sender<Vec<wire::Response>>,
    ) -> Option<Vec<Request>> {
        let mut requests: Vec<Request> = self.decoder.push(message).ok()?;
        if let Some(access) = &self.access {
            let refused = refuse_denied(&self.app, access, &mut requests).await.ok()?;
            if !refused.is_empty() {
                refusals.send(refused).await.ok()?;
            }
        }
        for request in &requests {
            // The request is audited and not its answer, for which a node need not wait.
            if let Operation::Change { change, .. } = &request.ask
                && let Some(Audited { action, target, detail }) = Audited::of(&self.cluster, change)
            {
                self.app.service.note_act(&self.author, action, target, detail);
            }
        }
        Some(requests)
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
