//! Queues requests from the broker to the STUN and TURN server.

use std::collections::VecDeque;
use std::net::SocketAddr;

use meetpoint_proto::id::DialBackNonce;
use meetpoint_relay::StunRequest;
use tokio::sync::mpsc;
use tracing::{debug, warn};

/// Introductions that are queued besides the ends of all presences of a full server.
const MAX_WAITING_INTRODUCTIONS: usize = 1 << 15;

/// The channel to the STUN server, with an overflow queue.
pub(super) struct StunQueue {
    channel: mpsc::Sender<StunRequest>,
    /// Requests that did not fit into the channel.
    waiting: VecDeque<StunRequest>,
    max_waiting: usize,
}

impl StunQueue {
    pub(super) fn new(channel: mpsc::Sender<StunRequest>, max_nodes: usize) -> Self {
        Self {
            channel,
            waiting: VecDeque::new(),
            max_waiting: max_nodes.saturating_add(MAX_WAITING_INTRODUCTIONS),
        }
    }

    /// Sends a dial-back, unless the STUN server is busy. A lost one is asked for again.
    pub(super) fn dial_back(&self, server: Option<u64>, to: SocketAddr, nonce: DialBackNonce) {
        if self.channel.try_send(StunRequest::DialBack { server, to, nonce }).is_err() {
            debug!(%to, "STUN server queue is full; dropping dial-back");
        }
    }

    /// Sends a request to the STUN server, or queues it until the channel has room.
    pub(super) fn tell(&mut self, request: StunRequest) {
        if self.waiting.len() >= self.max_waiting {
            warn!("STUN server is not keeping up; dropping notification from the broker");
            return;
        }
        self.waiting.push_back(request);
        self.pass_on();
    }

    /// Sends queued requests while the channel has room.
    pub(super) fn pass_on(&mut self) {
        while let Some(request) = self.waiting.front() {
            if let Err(mpsc::error::TrySendError::Full(_)) = self.channel.try_send(*request) {
                return;
            }
            // Sent, or the STUN server is gone and the whole server ends.
            self.waiting.pop_front();
        }
    }

    /// Waits until a queued request can be sent; forever if the queue is empty.
    pub(super) async fn has_room(&self) {
        if self.waiting.is_empty() {
            std::future::pending::<()>().await;
        }
        // An error means that the STUN server is gone, and the queue can be discarded.
        let _ = self.channel.reserve().await;
    }
}
