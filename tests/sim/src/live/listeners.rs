//! The server's TCP listeners for whole nodes: control channels and relay streams.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::task::{Poll, Waker};

use futures_util::{SinkExt as _, StreamExt as _};
use meetpoint_broker::{ConnId, Disconnect, Input};
use meetpoint_io::{ByteStream, frame_queue};
use meetpoint_proto::wire::{self, CONTROL_PATH, ServerMessage};
use meetpoint_stun::frame::frame_len;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::server::{ErrorResponse, Request, Response};

use super::{Attached, Network};
use crate::relays::STREAM_LISTENERS;
use crate::transport::STUN_PORTS;
use crate::world::{Arrival, CONTROL_PORT, World};

/// Serves a connection from `source` to the server's address `local`.
pub(super) async fn serve(network: Network, source: SocketAddr, local: SocketAddr, stream: impl ByteStream) {
    let mut serving = pin!(async {
        if local.port() == CONTROL_PORT {
            serve_control(&network, source, stream).await;
        } else {
            serve_relay(&network, source, stream).await;
        }
    });

    poll_fn(|cx| {
        let is_frozen = network.with_world(|world| world.live.wait_if_frozen(cx.waker()));
        if is_frozen { Poll::Pending } else { serving.as_mut().poll(cx) }
    })
    .await;
}

async fn serve_control(network: &Network, source: SocketAddr, stream: impl ByteStream) {
    #[allow(clippy::result_large_err, reason = "tungstenite defines the callback's type")]
    let check_path = |request: &Request, response: Response| {
        if request.uri().path() == CONTROL_PATH { Ok(response) } else { Err(ErrorResponse::new(None)) }
    };
    let Ok(socket) = tokio_tungstenite::accept_hdr_async(stream, check_path).await else { return };
    let Some((conn, mut outgoing)) = network.with_world(|world| world.accept_control(source)) else { return };
    let (mut writer, mut reader) = socket.split();

    let writing = async {
        while let Some(text) = outgoing.recv().await {
            if writer.send(Message::text(text)).await.is_err() {
                return Disconnect::Exited;
            }
        }
        Disconnect::Unknown
    };
    let reading = async {
        loop {
            let message = match reader.next().await {
                Some(Ok(Message::Text(text))) => wire::decode_client(&text).expect("the SDK's own message"),
                Some(Ok(_)) => return Disconnect::Unknown,
                Some(Err(_)) | None => return Disconnect::Exited,
            };
            network.with_world(|world| world.feed_broker(Input::Message { conn, message }));
        }
    };

    let cause = tokio::select! {
        cause = writing => cause,
        cause = reading => cause,
    };
    network.with_world(|world| {
        world.live.close_control(conn);
        world.feed_broker(Input::Closed { conn, cause });
    });
}

async fn serve_relay(network: &Network, source: SocketAddr, stream: impl ByteStream) {
    let listener = STREAM_LISTENERS[0];
    let (queue, mut outgoing) = frame_queue::channel();
    network.with_world(|world| world.live.streams.insert(source, queue));
    let (mut reader, mut writer) = tokio::io::split(stream);

    let writing = async {
        while let Some(batch) = outgoing.recv().await
            && writer.write_all(&batch.concat()).await.is_ok()
        {}
    };
    let reading = async {
        let mut buffer = Vec::with_capacity(frame_queue::MAX_BATCH_BYTES);
        while reader.read_buf(&mut buffer).await.is_ok_and(|len| len > 0) {
            while let Some(len) =
                frame_len(&buffer).expect("the SDK's own frame").filter(|len| *len <= buffer.len())
            {
                let arrival = Arrival::AtServer {
                    listener: listener.0,
                    from: source,
                    payload: buffer.drain(..len).collect(),
                };
                network.with_world(|world| world.arrive(arrival));
            }
        }
    };

    tokio::select! {
        () = writing => {}
        () = reading => {}
    }
    network.with_world(|world| {
        world.live.streams.remove(&source);
        world.stun.handle(world.start + world.now, meetpoint_turn::Input::Disconnected { listener, source });
        world.drain_stun();
    });
}

impl Attached {
    pub(crate) fn is_server_frozen(&self) -> bool {
        self.frozen_tasks.is_some()
    }

    /// Returns whether the server is frozen. If so, the task is woken when it continues.
    fn wait_if_frozen(&mut self, task: &Waker) -> bool {
        if let Some(tasks) = &mut self.frozen_tasks {
            tasks.push(task.clone());
        }
        self.is_server_frozen()
    }

    pub(crate) fn send_control(&self, conn: ConnId, message: &ServerMessage) {
        if let Some(queue) = self.controls.get(&conn) {
            // The connection may be closing.
            let _ = queue.send(wire::encode(message));
        }
    }

    /// Closes a control channel once its queued messages have been sent.
    pub(crate) fn close_control(&mut self, conn: ConnId) {
        self.controls.remove(&conn);
    }

    pub(crate) fn send_frame(&self, to: SocketAddr, frame: &[u8]) {
        if let Some(queue) = self.streams.get(&to) {
            // The real relay also drops what does not fit.
            let _ = queue.send(frame.to_vec());
        }
    }
}

impl World {
    /// Stops the server's process. If it is not killed, it notifies its nodes first.
    pub fn stop_server(&mut self, is_killed: bool) {
        if !is_killed {
            self.feed_broker(Input::Shutdown);
        }

        self.live.controls.clear();
        self.live.streams.clear();
        self.introducers.is_server_dead = true;
        self.restart_server();
        self.drop_allocations();
    }

    /// Starts the server's process after [`World::stop_server`], with or without a relay.
    pub fn start_server(&mut self, has_relay: bool) {
        self.relays = has_relay;
        self.cluster.admit_relayed = has_relay;
        self.introducers.is_server_dead = false;
        self.restart_server();
        self.drop_allocations();
    }

    /// Freezes the server's process, or lets it continue. While it is frozen, its machine accepts
    /// connections and buffers their data, and datagrams are lost.
    pub fn set_server_frozen(&mut self, is_frozen: bool) {
        if is_frozen {
            self.live.frozen_tasks.get_or_insert_default();
        } else {
            self.live.frozen_tasks.take().into_iter().flatten().for_each(Waker::wake);
        }
    }

    pub(super) fn is_listening(&self, addr: SocketAddr) -> bool {
        let is_open = addr.port() == CONTROL_PORT || (self.relays && addr.port() == STUN_PORTS[0]);
        is_open && !self.introducers.is_server_dead
    }

    fn accept_control(&mut self, source: SocketAddr) -> Option<(ConnId, mpsc::UnboundedReceiver<String>)> {
        if self.introducers.is_server_dead {
            return None;
        }

        let conn = ConnId(self.next_conn);
        self.next_conn += 1;
        let (queue, outgoing) = mpsc::unbounded_channel();
        self.live.controls.insert(conn, queue);

        self.feed_broker(Input::Opened { conn, source });
        Some((conn, outgoing))
    }

    fn feed_broker(&mut self, input: Input) {
        self.broker.handle(self.start + self.now, input);
        self.drain_broker();
    }
}
