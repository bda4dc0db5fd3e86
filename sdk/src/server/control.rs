//! Runs the task that exchanges control messages with a server.
//!
//! The task only encodes, decodes and forwards messages. Interpreting them is up to the agent (the
//! node's state machine). The driver queues outgoing messages on a [`Channel`] and receives
//! incoming messages as [`ControlEvent`]s.

use std::net::SocketAddr;

use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{self, ClientMessage, EarlyJoin, ServerMessage};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

use super::stream::{OpenError, OpenOptions};

#[cfg_attr(not(target_family = "wasm"), path = "control/native.rs")]
#[cfg_attr(target_family = "wasm", path = "control/web.rs")]
mod platform;

pub(crate) use platform::probe_server;

/// The capacity of the outgoing queue, apart from the places for peers. A full queue means that the
/// channel is stuck.
const OUTGOING_QUEUE: usize = 256;
/// A change of the network can cause a request and a report for every peer at the same moment.
const OUTGOING_PER_PEER: usize = 2;

/// An event that a channel reports to the driver.
#[derive(Debug)]
pub(crate) enum ControlEvent {
    /// TLS has authenticated the server. The channel waits for the messages to include in its
    /// upgrade request, and continues without them if `reply` is dropped.
    Connected {
        local: SocketAddr,
        binding: Option<ChannelBinding>,
        reply: oneshot::Sender<Option<EarlyJoin>>,
    },
    /// The channel has opened. `seeds` contains the URLs of any other seeds that the server listed.
    Opened {
        local: SocketAddr,
        remote: SocketAddr,
        seeds: Vec<String>,
        is_polling: bool,
        has_early_join: bool,
    },
    /// A message was received from the server.
    Message(ServerMessage),
    /// The channel has closed or failed to open. In the latter case, this contains the error.
    Closed(Option<OpenError>),
}

/// The driver's handle to a control channel.
///
/// Dropping the handle closes the channel once all queued messages have been sent.
#[derive(Debug)]
pub(crate) struct Channel {
    outgoing: mpsc::Sender<ClientMessage>,
}

impl Channel {
    /// Creates a channel and returns it together with the task that opens and runs it.
    ///
    /// The task tags each event with `channel_id`, because an old channel can still produce events
    /// after it has been replaced. See `transport::open` for `polling_first`.
    pub(crate) fn open(
        options: OpenOptions,
        polling_first: bool,
        max_peers: usize,
        channel_id: u64,
        events: mpsc::Sender<(u64, ControlEvent)>,
    ) -> (Self, impl Future<Output = ()> + Send + 'static) {
        let (outgoing, messages) = mpsc::channel(OUTGOING_QUEUE + OUTGOING_PER_PEER * max_peers);

        let task = async move {
            let open_error = platform::run(&options, polling_first, messages, channel_id, &events).await;

            // The driver may stop before its channels do.
            let _ = events.send((channel_id, ControlEvent::Closed(open_error))).await;
        };

        (Self { outgoing }, task)
    }

    /// Queues a message for sending. Returns `false` if the channel is stuck.
    ///
    /// A closed channel is not an error here. The closure is reported as an event instead, so that
    /// the driver receives the server's final messages first.
    #[must_use]
    pub(crate) fn send(&self, message: ClientMessage) -> bool {
        !matches!(self.outgoing.try_send(message), Err(TrySendError::Full(_)))
    }
}

/// Decodes a message from the server and forwards it to the driver. Returns `false` if the channel
/// must be closed.
async fn forward_to_driver(text: &str, channel_id: u64, events: &mpsc::Sender<(u64, ControlEvent)>) -> bool {
    match wire::decode_server(text) {
        Ok(message) => events.send((channel_id, ControlEvent::Message(message))).await.is_ok(),
        Err(error) => {
            tracing::warn!(%error, "received an invalid control message from the server");
            false
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A closed channel must not be reported as stuck. The driver discards a stuck channel's
    /// events, which may include the server's reason for rejecting the node.
    #[test]
    fn full_channel_is_stuck_but_closed_channel_is_not() {
        let (outgoing, messages) = mpsc::channel(1);
        let channel = Channel { outgoing };

        assert!(channel.send(ClientMessage::Leave));
        assert!(!channel.send(ClientMessage::Leave));

        drop(messages);
        assert!(channel.send(ClientMessage::Leave));
    }
}
