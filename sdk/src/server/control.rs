//! The control channel's task: carries the agent's messages to and from a server, without knowing what they mean.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::{FutureExt, SinkExt, StreamExt};
use meetpoint_agent::Trial;
use meetpoint_proto::wire::{self, ClientMessage, ServerMessage};
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

use super::portal;
use super::stream::{OpenError, OpenOptions};
use super::transport::{self, Transport};
use super::websocket::Control;

/// Messages waiting to be sent. The agent sends a handful at a time; if so many wait the channel is stuck.
const OUTGOING_QUEUE: usize = 256;

/// How long one frame may take to leave. Longer, and the server does not read.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

/// Events of a channel, for the driver.
#[derive(Debug)]
pub(crate) enum ControlEvent {
    /// The channel is open. The server may name other seeds, by URL.
    Opened { local: SocketAddr, remote: SocketAddr, seeds: Vec<String>, polls: bool },
    /// The server said something.
    Message(ServerMessage),
    /// The channel has ended, or never opened.
    Closed(Option<OpenError>),
}

/// The driver's end of one channel. Dropping it closes the channel, after what was sent before has gone.
#[derive(Debug)]
pub(crate) struct Channel {
    outgoing: mpsc::Sender<ClientMessage>,
}

impl Channel {
    /// Starts opening a channel; what happens to it comes by `events`, marked with `number`, because an older
    /// channel may still speak when a newer one is there. `polling_first` is as for [`transport::open`].
    pub(crate) fn open(
        options: OpenOptions,
        polling_first: bool,
        number: u64,
        events: mpsc::Sender<(u64, ControlEvent)>,
    ) -> (Self, impl Future<Output = ()> + Send + 'static) {
        let (outgoing, messages) = mpsc::channel(OUTGOING_QUEUE);
        let task = async move {
            let end = match transport::open(&options, polling_first).await {
                Ok(Transport::WebSocket(control)) => {
                    converse(*control, messages, number, &events).boxed().await;
                    None
                }
                Ok(Transport::Polling(polling)) => {
                    let (local, remote, seeds) = (polling.local, polling.remote, polling.seeds.clone());
                    let opened = ControlEvent::Opened { local, remote, seeds, polls: true };
                    if events.send((number, opened)).await.is_ok() {
                        let events = &events;
                        let take = |text: String| async move { deliver(&text, number, events).await };
                        polling.converse(messages, take).boxed().await;
                    }
                    None
                }
                Err(error) => Some(portal::diagnose(&options, error).boxed().await),
            };
            // The driver may be gone before its channels.
            let _ = events.send((number, ControlEvent::Closed(end))).await;
        };
        (Self { outgoing }, task)
    }

    /// Queues a message; false if the channel is stuck. One that has ended says so by its events, after the server's last messages.
    #[must_use]
    pub(crate) fn send(&self, message: ClientMessage) -> bool {
        !matches!(self.outgoing.try_send(message), Err(TrySendError::Full(_)))
    }
}

/// Opens a control channel, and closes it at once.
pub(crate) async fn try_open(options: OpenOptions) -> Trial {
    let is_leaderless = match transport::open(&options, false).await {
        Ok(Transport::Polling(polling)) => {
            let is_leaderless = polling.is_leaderless;
            polling.close().await;
            is_leaderless
        }
        Ok(Transport::WebSocket(mut control)) => {
            // The channel has opened, whether or not the goodbye succeeds.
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

/// Passes a message of the server on to the driver. False if the channel has to end.
async fn deliver(text: &str, number: u64, events: &mpsc::Sender<(u64, ControlEvent)>) -> bool {
    match wire::decode_server(text) {
        Ok(message) => events.send((number, ControlEvent::Message(message))).await.is_ok(),
        Err(error) => {
            tracing::warn!(%error, "received an invalid control message from the server");
            false
        }
    }
}

/// Carries messages on a WebSocket until either side ends it.
async fn converse(
    control: Control,
    mut messages: mpsc::Receiver<ClientMessage>,
    number: u64,
    events: &mpsc::Sender<(u64, ControlEvent)>,
) {
    let Control { mut socket, local, remote, secure, seeds, .. } = control;
    tracing::debug!(%local, %remote, secure, "control channel opened");
    if events.send((number, ControlEvent::Opened { local, remote, seeds, polls: false })).await.is_err() {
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
                    if !deliver(&text, number, events).await {
                        return;
                    }
                }
                // Pings are answered by the library; anything else but text has no meaning here.
                Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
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

    /// The driver discards the events of a stuck channel, which may hold the server's refusal.
    #[test]
    fn a_full_channel_is_stuck_and_an_ended_one_is_not() {
        let (outgoing, messages) = mpsc::channel(1);
        let channel = Channel { outgoing };
        assert!(channel.send(ClientMessage::Leave));
        assert!(!channel.send(ClientMessage::Leave));
        drop(messages);
        assert!(channel.send(ClientMessage::Leave));
    }
}
