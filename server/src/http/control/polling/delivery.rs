//! The task that buffers messages for one long-polling channel and responds to the node's polls.
//!
//! Messages from the broker are kept until the node acknowledges them.
//!
//! If a node simply stops polling, the broker's idle timeout applies, just as it does for a silent
//! WebSocket. The node's peers are then told that it is unresponsive and may just be asleep. By
//! contrast, if the connection closes during a pending poll and the node does not poll again, the
//! node is considered to have exited.

use std::collections::VecDeque;
use std::future::pending;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_broker::Disconnect;
use meetpoint_proto::wire::polling::FULL_BATCH_BYTES;
use meetpoint_proto::wire::{ServerMessage, encode};
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::ServerMessages;
use crate::http::control::join_limiter::JoinPermit;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::broker_channel::{Connection, MAX_WAITING_MESSAGES, Outgoing};
use crate::util::clock::sleep_until;

/// How long a channel waits for the repetition of a disconnected poll.
const REPEAT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a channel that the broker has closed keeps its last messages.
const LAST_MESSAGES_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a node may take to acknowledge a message while further ones are held back.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// A request for messages.
pub(super) struct Poll {
    pub(super) received: u64,
    /// When the request is answered even without messages.
    pub(super) until: Instant,
    pub(super) reply: oneshot::Sender<Result<ServerMessages, Problem>>,
}

/// The messages that the node has not acknowledged.
#[derive(Default)]
struct Unacknowledged {
    /// The number of the oldest one.
    first: u64,
    messages: VecDeque<String>,
    /// No further message follows.
    is_closed: bool,
}

impl Unacknowledged {
    /// Drops the messages before number `received`. Returns false if the node can't have received that many.
    fn acknowledge(&mut self, received: u64) -> bool {
        let count = usize::try_from(received.saturating_sub(self.first)).unwrap_or(usize::MAX);
        let is_possible = count <= self.messages.len();
        if is_possible {
            self.messages.drain(..count);
            self.first = self.first.max(received);
        }
        is_possible
    }

    fn has_news(&self) -> bool {
        self.is_closed || !self.messages.is_empty()
    }

    fn batch(&self) -> ServerMessages {
        let mut bytes = 0;
        let fits = |text: &&String| {
            let has_room = bytes < FULL_BATCH_BYTES;
            bytes += text.len();
            has_room
        };
        let messages: Vec<String> = self.messages.iter().take_while(fits).cloned().collect();
        let closed = self.is_closed && messages.len() == self.messages.len();
        ServerMessages { first: self.first, messages, closed }
    }
}

/// The server's half of a channel.
pub(super) struct Delivery {
    source: SocketAddr,
    /// Released when the node has joined.
    permit: Option<JoinPermit>,
    unacknowledged: Unacknowledged,
    waiting: Option<Poll>,
    ends_at: Option<Instant>,
}

impl Delivery {
    pub(super) fn new(source: SocketAddr, permit: JoinPermit) -> Self {
        let unacknowledged = Unacknowledged::default();
        Self { source, permit: Some(permit), unacknowledged, waiting: None, ends_at: None }
    }

    /// Runs until the channel has ended.
    pub(super) async fn run(
        mut self,
        Connection { mut outbound, too_slow, .. }: Connection,
        mut polls: mpsc::Receiver<Poll>,
        shutdown: &CancellationToken,
    ) -> Disconnect {
        let mut stalls_at: Option<Instant> = None;
        loop {
            let room = MAX_WAITING_MESSAGES.saturating_sub(self.unacknowledged.messages.len());
            stalls_at = (room == 0).then(|| stalls_at.unwrap_or_else(|| Instant::now() + STALL_TIMEOUT));

            let until = self.waiting.as_ref().map(|poll| poll.until);
            tokio::select! {
                Some(poll) = polls.recv() => self.poll(poll),
                first = outbound.recv(), if room > 0 && !self.unacknowledged.is_closed => {
                    let has_ended = first.is_none();
                    let taken = first.into_iter().chain(std::iter::from_fn(|| outbound.pop()));
                    taken.take(room).for_each(|outgoing| self.push(outgoing));
                    if has_ended {
                        self.unacknowledged.is_closed = true;
                        self.ends_at = Some(Instant::now() + LAST_MESSAGES_TIMEOUT);
                    }
                }
                () = disconnected(&mut self.waiting) => {
                    self.waiting = None;
                    self.ends_at.get_or_insert(Instant::now() + REPEAT_TIMEOUT);
                }
                () = sleep_until(stalls_at) => {
                    info!(source = %self.source.ip(), "node is polling too slowly; closing control channel");
                    return Disconnect::Unknown;
                }
                () = sleep_until(until) => self.answer(),
                () = sleep_until(self.ends_at) => return Disconnect::Exited,
                () = too_slow.cancelled() => return Disconnect::Unknown,
                // The listener takes no further request, so only a waiting poll can get the broker's goodbye.
                () = shutdown.cancelled(), if until.is_none() => return Disconnect::Unknown,
            }
            if self.unacknowledged.has_news() {
                self.answer();
            }
        }
    }

    fn poll(&mut self, poll: Poll) {
        if !self.unacknowledged.acknowledge(poll.received) {
            let problem =
                Problem::new(ProblemCode::Invalid, "invalid `received`: exceeds the number of messages sent");
            // The client may be gone.
            let _ = poll.reply.send(Err(problem));
            return;
        }
        self.answer();
        self.waiting = Some(poll);
        if !self.unacknowledged.is_closed {
            self.ends_at = None;
        }
    }

    fn push(&mut self, outgoing: Outgoing) {
        self.unacknowledged.messages.push_back(match outgoing {
            Outgoing::Message(message) => {
                if let ServerMessage::Welcome(welcome) = &*message
                    && let Some(permit) = self.permit.take()
                {
                    permit.complete();
                    let (name, source) = (&welcome.certificate.name, self.source.ip());
                    info!(
                        %name,
                        %source,
                        "node is using HTTP long polling because it could not open a WebSocket to this server"
                    );
                }
                encode(&message)
            }
            Outgoing::Frame(frame) => frame.to_string(),
        });
    }

    /// Answers the waiting poll, if there is one.
    fn answer(&mut self) {
        if let Some(poll) = self.waiting.take() {
            // If the client is gone, the messages stay for its next poll.
            let _ = poll.reply.send(Ok(self.unacknowledged.batch()));
        }
    }
}

/// Waits until the client of the waiting poll has disconnected.
async fn disconnected(waiting: &mut Option<Poll>) {
    match waiting {
        Some(poll) => poll.reply.closed().await,
        None => pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_stay_until_they_are_acknowledged() {
        let large = "x".repeat(FULL_BATCH_BYTES);
        let messages = ["a", &large, "c"].map(str::to_owned).into();
        let mut queue = Unacknowledged { first: 0, messages, is_closed: true };
        // (received) -> accepted, first, count, closed
        for (received, expect) in [
            (0, (true, 0, 2, false)),
            (0, (true, 0, 2, false)),
            (4, (false, 0, 2, false)),
            (2, (true, 2, 1, true)),
            (1, (true, 2, 1, true)),
            (3, (true, 3, 0, true)),
            (u64::MAX, (false, 3, 0, true)),
        ] {
            let is_accepted = queue.acknowledge(received);
            let ServerMessages { first, messages, closed } = queue.batch();
            assert_eq!((is_accepted, first, messages.len(), closed), expect, "{received}");
        }
    }
}
