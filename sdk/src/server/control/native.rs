//! The control channel of a native node, over a WebSocket or HTTP long polling.

use std::time::Duration;

use futures_util::{FutureExt, SinkExt, StreamExt};
use meetpoint_agent::Trial;
use meetpoint_proto::wire::{self, ClientMessage};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

use super::{ControlEvent, forward_to_driver};
use crate::server::portal;
use crate::server::stream::{OpenError, OpenOptions};
use crate::server::transport::{self, EarlyJoinSource, Transport};
use crate::server::websocket::Control;

/// The timeout for sending one frame. If it expires, the server has stopped reading.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

/// Opens a channel and runs it until it closes. Returns the error if it could not be opened.
pub(super) async fn run(
    options: &OpenOptions,
    polling_first: bool,
    messages: mpsc::Receiver<ClientMessage>,
    channel_id: u64,
    events: &mpsc::Sender<(u64, ControlEvent)>,
) -> Option<OpenError> {
    let early = ask_driver(channel_id, events);
    match transport::open(options, polling_first, Some(early)).await {
        Ok(Transport::WebSocket(control)) => {
            run_websocket(*control, messages, channel_id, events).boxed().await;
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
                let on_message =
                    |text: String| async move { forward_to_driver(&text, channel_id, events).await };
                polling.converse(messages, on_message).boxed().await;
            }
            None
        }
        Err(error) => Some(portal::diagnose(options, error).boxed().await),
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
                    Some(message) => Message::text(wire::encode_client(message)),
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
