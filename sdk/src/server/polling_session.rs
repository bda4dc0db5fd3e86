//! HTTP long polling sessions, used by the logs add-on and the relay on networks that block
//! WebSockets.
//!
//! A failed request closes the session.

use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use meetpoint_proto::logs::frames::MAX_MESSAGE_LEN;
use meetpoint_proto::wire::polling::CHANNEL_HEADER;
use meetpoint_proto::wire::polling::session::{FULL_BODY_LEN, OPEN, RECEIVE, SEND};

use crate::network::http::{self, HttpError, Method, Request};
use crate::server::polling::is_kept;
use crate::server::signed_request::SignedRequest;
pub(crate) use crate::server::stream::ClosesConnections;
use crate::server::stream::{self, OpenError, OpenOptions, ServerStream};

/// Makes the requests of one direction.
pub(crate) struct Requester {
    server: OpenOptions,
    /// A request without a body.
    request: Request,
    /// The connection, while it can take another request.
    stream: Option<ServerStream>,
    /// The requests that the connection has answered.
    answered: u32,
    closes_connections: ClosesConnections,
}

/// Why a request has failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SessionError {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("HTTP {status}")]
    Refused { status: u16, body: Vec<u8> },
}

/// Opens a session at `path`, perhaps by a request that is signed for [`OPEN`]. Returns what sends and what receives.
pub(crate) async fn open(
    server: &OpenOptions,
    signed: Option<SignedRequest>,
    header: Option<(&'static str, &str)>,
    path: &str,
    closes_connections: &ClosesConnections,
) -> Result<(Requester, Requester), SessionError> {
    let host = signed.as_ref().map_or_else(|| server.server.authority(), |signed| signed.host.clone());
    let request = |step: &str| Request::new(Method::POST, &host, format!("{path}{step}"));
    let mut opening = request(OPEN);
    if let Some(signed) = &signed {
        opening = opening.header("Authorization", &signed.authorization);
    }
    if let Some((name, value)) = header {
        opening = opening.header(name, value);
    }
    let (send, receive) = (request(SEND), request(RECEIVE));
    let requester = |request, stream| Requester {
        server: server.clone(),
        request,
        stream,
        answered: 0,
        closes_connections: closes_connections.clone(),
    };
    let mut sending = requester(opening, signed.map(|signed| signed.stream));
    let token = String::from_utf8_lossy(&sending.post(Vec::new()).await?).into_owned();
    sending.request = send.header(CHANNEL_HEADER, &token);
    Ok((sending, requester(receive.header(CHANNEL_HEADER, &token), None)))
}

impl Requester {
    /// Sends messages, several in each request.
    pub(crate) async fn send(
        &mut self,
        messages: impl IntoIterator<Item = Bytes>,
    ) -> Result<(), SessionError> {
        let mut messages = messages.into_iter().peekable();
        while messages.peek().is_some() {
            let body: Vec<Bytes> = messages.by_ref().take(FULL_BODY_LEN / MAX_MESSAGE_LEN).collect();
            self.post(body.concat()).await?;
        }
        Ok(())
    }

    /// Makes a request, and returns the body of its answer.
    pub(crate) fn post(&mut self, body: Vec<u8>) -> BoxFuture<'_, Result<Bytes, SessionError>> {
        Box::pin(async move {
            let mut stream = match self.stream.take() {
                Some(stream) => stream,
                None => {
                    self.answered = 0;
                    stream::stream(&self.server).await?.0
                }
            };
            let request = self.request.clone().body(body);
            let response = http::exchange_up_to(FULL_BODY_LEN + MAX_MESSAGE_LEN, &mut stream, &request).await;
            self.closes_connections.fetch_or(response.is_err() && self.answered == 1, Relaxed);
            let response = response?;
            if !response.status.is_success() {
                return Err(SessionError::Refused { status: response.status.as_u16(), body: response.body });
            }
            self.answered = self.answered.saturating_add(1);
            self.stream = (is_kept(&response) && !self.closes_connections.load(Relaxed)).then_some(stream);
            Ok(response.body.into())
        })
    }
}
