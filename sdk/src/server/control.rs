//! Runs the task that exchanges control messages with a server.
//!
//! The task only encodes, decodes and forwards messages. Interpreting them is up to the agent (the
//! node's state machine). The driver queues outgoing messages on a [`Channel`] and receives
//! incoming messages as [`ControlEvent`]s.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::{FutureExt, SinkExt, StreamExt};
use meetpoint_agent::Trial;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{self, ClientMessage, EarlyJoin, ServerMessage};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

use super::portal;
use super::stream::{OpenError, OpenOptions};
use super::transport::{self, EarlyJoinSource, Transport};
use super::websocket::Control;

/// The capacity of the outgoing queue. The agent only sends a few messages at a time, so a full
/// queue means that the channel is stuck.
const OUTGOING_QUEUE: usize = 256;

/// The timeout for sending one frame. If it expires, the server has stopped reading.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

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
    /// after it has been replaced. See [`transport::open`] for `polling_first`.
    pub(crate) fn open(
        options: OpenOptions,
        polling_first: bool,
        channel_id: u64,
        events: mpsc::Sender<(u64, ControlEvent)>,
    ) -> (Self, impl Future<Output = ()> + Send + 'static) {
        let (outgoing, messages) = mpsc::channel(OUTGOING_QUEUE);

        let task = async move {
            let early = ask_driver(channel_id, &events);
            let open_error = match transport::open(&options, polling_first, Some(early)).await {
                Ok(Transport::WebSocket(control)) => {
                    run_websocket(*control, messages, channel_id, &events).boxed().await;
                    None
                }
                Ok(Transport::Polling(polling)) => {
                    let opened = ControlEvent::Opened {
                        local: polling.local,
                        remote: polling.remote,
                        seeds: polling.seeds.clone(),
                        is_polling: true,
                        has_early_join: false,
                    };
                    if events.send((channel_id, opened)).await.is_ok() {
                        let events = &events;
                        let on_message =
                            |text: String| async move { forward_to_driver(&text, channel_id, events).await };
                        polling.converse(messages, on_message).boxed().await;
                    }
                    None
                }
                Err(error) => Some(portal::diagnose(&options, error).boxed().await),
            };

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

/// Returns a source that requests the early join from the driver.
fn ask_driver(channel_id: u64, events: &mpsc::Sender<(u64, ControlEvent)>) -> EarlyJoinSource<'_> {
    Box::new(move |local, binding| {
        Box::pin(async move {
            let (reply, response) = oneshot::channel();
            events.send((channel_id, ControlEvent::Connected { local, binding, reply })).await.ok()?;
            response.await.ok()?
        })
    })
}

/// Probes a server by opening a control channel and closing it immediately.
pub(crate) async fn probe_server(options: OpenOptions) -> Trial {
    let is_leaderless = match transport::open(&options, false, None).await {
        Ok(Transport::Polling(polling)) => {
            let is_leaderless = polling.is_leaderless;
            polling.close().await;
            is_leaderless
        }
        Ok(Transport::WebSocket(mut control)) => {
            // The probe has succeeded even if the close frame cannot be sent.
            let _ = timeout(SEND_TIMEOUT, control.socket.close(None)).await;
            control.is_leaderless
        }
        Err(error) => {
            tracing::debug!(%error, "failed to probe server");
            return Trial::Failed;
        }
    };

    if is_leaderless { Trial::Leaderless } else { Trial::Opened }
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

/// Sends and receives messages on a WebSocket until either side closes it.
async fn run_websocket(
    control: Control,
    mut messages: mpsc::Receiver<ClientMessage>,
    channel_id: u64,
    events: &mpsc::Sender<(u64, ControlEvent)>,
) {
    let Control { mut socket, local, remote, secure, seeds, has_early_join, .. } = control;
    tracing::debug!(%local, %remote, secure, "control channel opened");
    let opened = ControlEvent::Opened { local, remote, seeds, is_polling: false, has_early_join };
    if events.send((channel_id, opened)).await.is_err() {
        return;
    }

    loop {
        tokio::select! {
            message = messages.recv() => {
                let frame = match &message {
                    Some(message) => Message::text(wire::encode(message)),
                    None => Message::Close(None),
                };

                let sent = timeout(SEND_TIMEOUT, socket.send(frame)).await;
                if message.is_none() || !matches!(sent, Ok(Ok(()))) {
                    return;
                }
            }
            frame = socket.next() => match frame {
                Some(Ok(Message::Text(text))) => {
                    if !forward_to_driver(&text, channel_id, events).await {
                        return;
                    }
                }
                // tungstenite responds to pings automatically.
                Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
                // Apart from pings and pongs, the protocol only uses text frames.
                Some(Ok(_)) | None => return,
                Some(Err(error)) => {
                    tracing::debug!(%error, "control channel failed");
                    return;
                }
            }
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
