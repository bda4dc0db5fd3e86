//! The connection of a session: a WebSocket to the cluster's home server, or long polling where none passes. It is opened by a request that the node signs.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt as _, StreamExt as _};
use meetpoint_proto::logs::frames::MAX_MESSAGE_LEN;
use meetpoint_proto::logs::session_path;
use meetpoint_proto::wire::polling::session::OPEN;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::http::HeaderValue;
use tokio_tungstenite::tungstenite::http::header::AUTHORIZATION;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{self, Message};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::ended::Ended;
use crate::api::command::Command;
use crate::api::shared::Shared;
use crate::key::NodeKey;
use crate::server::polling_session::{self, ClosesConnections, Requester};
use crate::server::signed_request::SignedRequest;
use crate::server::stream::{OPEN_TIMEOUT, OpenOptions, ServerStream};

type Socket = WebSocketStream<ServerStream>;

/// Opens sessions.
pub(super) struct Opener {
    pub(super) shared: Arc<Shared>,
    commands: mpsc::WeakSender<Command>,
    key: NodeKey,
    path: String,
    server: watch::Receiver<Option<OpenOptions>>,
    /// The last home server. It is tried while the node joins again, which may take longer.
    home: Option<OpenOptions>,
    closes_connections: ClosesConnections,
}

impl Opener {
    pub(super) fn new(
        shared: Arc<Shared>,
        commands: mpsc::WeakSender<Command>,
        key: NodeKey,
        cluster: &str,
    ) -> Self {
        Self {
            server: shared.server(),
            shared,
            commands,
            key,
            path: session_path(cluster),
            home: None,
            closes_connections: ClosesConnections::default(),
        }
    }

    /// Waits until the node has joined a server anew.
    pub(super) async fn server_changed(&mut self) {
        joined(&mut self.server).await;
    }

    pub(super) async fn open(&mut self) -> Result<(Sender, Receiver), Ended> {
        self.server.mark_unchanged();
        if let Some(commands) = self.commands.upgrade() {
            // If the queue is full, the next attempt asks again.
            let _ = commands.try_send(Command::ProbeServer);
        }
        self.home = self.shared.home().or(self.home.take());
        let why = || self.shared.server_error().map(|error| format!(": {error}")).unwrap_or_default();
        let home = self.home.as_ref().ok_or_else(|| Ended::NoServer(why()))?;
        let clock_ahead_ms = self.shared.clock_ahead_ms().unwrap_or_default();
        let (key, path, polls) = (&self.key, &self.path, self.shared.polls());
        let sign = async |request| SignedRequest::open(home, key, clock_ahead_ms, request).await;
        let open = async {
            if !polls {
                let signed = sign(format!("GET {path}")).await?;
                match timeout(OPEN_TIMEOUT, upgrade(signed, path)).await.map_err(|_| Ended::Silent)? {
                    Ok((sink, stream)) => return Ok((Sender::WebSocket(sink), Receiver::WebSocket(stream))),
                    Err(Ended::NoUpgrade(_)) => {}
                    Err(ended) => return Err(ended),
                }
            }
            let (sending, receiving) = polling_session::open(
                home,
                Some(sign(format!("POST {path}{OPEN}")).await?),
                None,
                path,
                &self.closes_connections,
            )
            .await?;
            Ok((Sender::Polling(Box::new(sending)), Receiver::Polling(Box::new(receiving))))
        };
        tokio::select! {
            opened = open => opened,
            () = joined(&mut self.server) => Err(Ended::Moved),
        }
    }
}

async fn joined(server: &mut watch::Receiver<Option<OpenOptions>>) {
    while server.changed().await.is_ok() {
        if server.borrow().is_some() {
            return;
        }
    }
    std::future::pending::<()>().await;
}

async fn upgrade(
    signed: SignedRequest,
    path: &str,
) -> Result<(SplitSink<Socket, Message>, SplitStream<Socket>), Ended> {
    let limit = Some(MAX_MESSAGE_LEN);
    let config = WebSocketConfig::default()
        .max_message_size(limit)
        .max_frame_size(limit)
        .read_buffer_size(MAX_MESSAGE_LEN);
    // The scheme is for the library's own dialling, which is not used.
    let mut request = format!("ws://{}{path}", signed.host).into_client_request()?;
    let authorization = HeaderValue::try_from(signed.authorization).map_err(tungstenite::Error::from)?;
    request.headers_mut().insert(AUTHORIZATION, authorization);
    Ok(client_async_with_config(request, signed.stream, Some(config)).await?.0.split())
}

pub(super) enum Sender {
    WebSocket(SplitSink<Socket, Message>),
    Polling(Box<Requester>),
}

impl Sender {
    pub(super) async fn send(&mut self, messages: impl IntoIterator<Item = Bytes>) -> Result<(), Ended> {
        let sink = match self {
            Self::WebSocket(sink) => sink,
            Self::Polling(requester) => return Ok(requester.send(messages).await?),
        };
        for message in messages {
            sink.feed(Message::Binary(message)).await?;
        }
        Ok(sink.flush().await?)
    }
}

pub(super) enum Receiver {
    WebSocket(SplitStream<Socket>),
    Polling(Box<Requester>),
}

impl Receiver {
    /// The next message. A control frame counts as an empty one.
    pub(super) async fn next(&mut self) -> Result<Bytes, Ended> {
        let stream = match self {
            Self::WebSocket(stream) => stream,
            Self::Polling(requester) => return Ok(requester.post(Vec::new()).await?),
        };
        match stream.next().await.ok_or(Ended::Closed)?? {
            Message::Binary(message) => Ok(message),
            Message::Close(_) => Err(Ended::Closed),
            _ => Ok(Bytes::new()),
        }
    }
}
