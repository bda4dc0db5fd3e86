//! The parts of an upgrade request that the broker receives before the node's first frame.

use axum::http::{HeaderMap, Uri};
use meetpoint_broker::ConnId;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{ClientMessage, EARLY_CHALLENGE_QUERY, EARLY_JOIN_HEADER, EarlyJoin, encode};

use super::{Inbox, origin};
use crate::service::broker_channel::Gone;

pub(super) struct Preamble {
    /// The `origin` message, if the request came from a browser.
    origin: Option<String>,
    /// The `early_challenge` message. An early join makes it unnecessary.
    challenge: Option<String>,
    early: Option<Box<EarlyRequest>>,
}

impl Preamble {
    pub(super) fn parse(uri: &Uri, headers: &HeaderMap, binding: Option<ChannelBinding>) -> Box<Self> {
        let cluster = uri.query().and_then(|query| query.strip_prefix(EARLY_CHALLENGE_QUERY));

        Box::new(Self {
            origin: origin::of_upgrade(headers),
            challenge: cluster
                .map(|name| encode(&ClientMessage::EarlyChallenge { cluster: name.to_owned() })),
            early: EarlyRequest::parse(headers, binding),
        })
    }

    /// Delivers the messages, and returns the early join so that its repetition can be dropped.
    pub(super) async fn deliver(
        self: Box<Self>,
        inbox: &impl Inbox,
        conn: ConnId,
    ) -> Result<Option<Box<EarlyRequest>>, Gone> {
        if let Some(message) = &self.origin {
            inbox.text(conn, message).await?;
        }

        if let Some(request) = &self.early {
            inbox.early(conn, request).await?;
        } else if let Some(message) = &self.challenge {
            inbox.text(conn, message).await?;
        }

        Ok(self.early)
    }
}

/// The handshake messages that a node has included in its upgrade request.
pub(super) struct EarlyRequest {
    pub(super) join: Box<EarlyJoin>,
    /// The text of the `hello` frame, which the node repeats once the WebSocket is open.
    pub(super) hello: String,
    pub(super) binding: Option<ChannelBinding>,
}

impl EarlyRequest {
    /// Returns `None` if the header is missing or invalid. The node then joins as usual.
    fn parse(headers: &HeaderMap, binding: Option<ChannelBinding>) -> Option<Box<Self>> {
        let (join, hello) = EarlyJoin::from_header(headers.get(EARLY_JOIN_HEADER)?.to_str().ok()?)?;
        Some(Box::new(Self { join: Box::new(join), hello, binding }))
    }
}
