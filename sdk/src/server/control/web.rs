//! The control channel of a page, over the browser's WebSocket.
//!
//! A page can neither send nor read the headers of the handshake. It therefore requests an early
//! challenge instead of sending an early join, and cannot tell from a probe whether a server has a
//! leader.

use std::sync::Arc;

use meetpoint_agent::{Trial, UNKNOWN_SERVER_IP};
use meetpoint_proto::wire::{self, ClientMessage};
use tokio::sync::mpsc;

use super::{ControlEvent, forward_to_driver};
use crate::network::interfaces::UNKNOWN_SOURCE;
use crate::network::server_socket::ControlSocket;
use crate::server::stream::{OpenError, OpenOptions, open_websocket};

/// Opens a channel and runs it until it closes. Returns the error if it could not be opened.
pub(super) async fn run(
    options: &OpenOptions,
    _polling_first: bool,
    mut messages: mpsc::Receiver<ClientMessage>,
    channel_id: u64,
    events: &mpsc::Sender<(u64, ControlEvent)>,
) -> Option<OpenError> {
    // The package's `preconnect.ts` predicts this URL.
    let query = match &options.secrets.cluster {
        Some(cluster) => format!("?{}{cluster}", wire::EARLY_CHALLENGE_QUERY),
        None => String::new(),
    };

    let socket = tokio::select! {
        biased;
        // The agent sends nothing before the channel opens, so this means that it has given up.
        // Browsers would make the next attempt wait until this one has ended.
        _ = messages.recv() => return None,
        opened = open_websocket(options, &query, &[]) => match opened {
            Ok(socket) => ControlSocket::new(socket),
            Err(error) => return Some(error),
        },
    };
    *options.egress.server_socket.lock() = Arc::downgrade(&socket.0);

    let server = &options.server;
    let opened = ControlEvent::Opened {
        local: (UNKNOWN_SOURCE, 0).into(),
        remote: (server.host.parse().unwrap_or(UNKNOWN_SERVER_IP), server.port).into(),
        seeds: Vec::new(),
        is_polling: false,
        has_early_join: false,
    };
    events.send((channel_id, opened)).await.ok()?;

    let receiving = async {
        while let Some(text) = socket.recv().await {
            if !forward_to_driver(&text, channel_id, events).await {
                break;
            }
        }
    };
    let sending = async {
        while let Some(message) = messages.recv().await {
            if !socket.send(&wire::encode_client(&message)) {
                break;
            }
        }
    };

    tokio::select! {
        // The server's last message may explain why sending fails.
        biased;
        () = receiving => None,
        () = sending => None,
    }
}

/// Probes a server by opening a control channel and closing it immediately.
pub(crate) async fn probe_server(options: OpenOptions) -> Trial {
    match open_websocket(&options, "", &[]).await {
        Ok(_) => Trial::Opened,
        Err(_) => Trial::Failed,
    }
}
