//! Tests of connections against a real STUN machine, whose shard the test advances step by step.

mod end;
mod limits;
mod sockets;
mod time;

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use meetpoint_io::frame_queue;
use meetpoint_turn::{
    Config, Limits, Listener, ListenerId, ListenerRole, Output, Secret, Secrets, StreamListener, StunServer,
    Transport,
};
use tokio::io::DuplexStream;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::connection::{self, CloseReason, ConnectionInfo};
use crate::sockets::StreamKind;
use crate::udp::{Inbox, InboxReceiver, Message, StreamInput};

/// The machine's listeners: an unused one for UDP, then a port for TCP and one for TLS, then the other transport of each port.
const LISTENER: ListenerId = ListenerId(1);
const STREAMS: [StreamListener; 4] = {
    let addr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(20, 0, 0, 1)), 3478);
    [
        StreamListener { id: LISTENER, transport: Transport::Tcp, addr },
        StreamListener { id: ListenerId(2), transport: Transport::Tls, addr },
        StreamListener { id: ListenerId(3), transport: Transport::Tls, addr },
        StreamListener { id: ListenerId(4), transport: Transport::Tcp, addr },
    ]
};
const MAGIC_COOKIE: [u8; 4] = [0x21, 0x12, 0xA4, 0x42];

fn source() -> SocketAddr {
    SocketAddr::from(([20, 0, 0, 9], 4000))
}

/// A Binding request without attributes.
fn binding(id: u8) -> Vec<u8> {
    [&[0, 1, 0, 0][..], &MAGIC_COOKIE, &[id; 12]].concat()
}

/// True if this is a success response to the Binding of this id.
fn is_answer(frame: &[u8], id: u8) -> bool {
    frame.starts_with(&[1, 1]) && frame[8..20] == [id; 12]
}

/// A shard without a thread, which counts the messages that it gets.
struct Shard {
    machine: StunServer,
    messages: InboxReceiver,
    replies: HashMap<(ListenerId, SocketAddr), frame_queue::Sender>,
    frames: usize,
    opened: usize,
    closed: usize,
}

impl Shard {
    fn new() -> (Inbox, Self) {
        let (inbox, messages) = Inbox::new().unwrap();
        let listener = Listener {
            id: ListenerId(0),
            role: ListenerRole::PrimaryMain,
            addr: SocketAddr::from(([20, 0, 0, 1], 3478)),
        };
        let config = Config {
            listeners: vec![listener],
            streams: STREAMS.to_vec(),
            realm: "meetpoint".to_owned(),
            secrets: Secrets::new(vec![Secret::new(&[7; 32]).unwrap()]).unwrap(),
            limits: Limits::default(),
            relay: None,
        };
        let machine = StunServer::new(config, [1; 32]).unwrap();
        let replies = HashMap::new();
        (inbox, Self { machine, messages, replies, frames: 0, opened: 0, closed: 0 })
    }

    /// Handles one message. Returns false if there is none.
    fn step(&mut self) -> bool {
        let Some(Message::Stream(input)) = self.messages.next() else { return false };
        match input {
            StreamInput::Opened { listener, source, replies } => {
                self.opened += 1;
                assert!(self.replies.insert((listener, source), replies).is_none());
            }
            StreamInput::Closed { listener, source } => {
                self.closed += 1;
                assert!(self.replies.remove(&(listener, source)).is_some());
            }
            StreamInput::Frame { listener, source, bytes } => {
                self.frames += 1;
                let now = std::time::Instant::now();
                assert!(self.machine.datagram(now, listener, None, source, &bytes).is_none());
                while let Some(Output::Transmit { listener, to, payload, .. }) = self.machine.poll_output() {
                    let _ = self.replies[&(listener, to)].send(payload.into());
                }
            }
        }
        true
    }

    /// Runs all tasks and the shard until they wait for time to pass.
    async fn settle(&mut self) {
        for _ in 0..100 {
            tokio::task::yield_now().await;
            while self.step() {}
        }
    }

    /// Queues a message for the only connection. Returns false if its queue is full.
    fn reply(&self, bytes: Vec<u8>) -> bool {
        self.replies.values().next().unwrap().send(bytes)
    }
}

/// A connection without sockets, so that time can be stopped.
struct Piped {
    client: DuplexStream,
    shard: Shard,
    stop: CancellationToken,
    served: JoinHandle<CloseReason>,
}

/// The bytes that are under way in each direction.
const PIPE_BYTES: usize = 256;

impl Piped {
    fn new() -> Self {
        let (client, server) = tokio::io::duplex(PIPE_BYTES);
        let (inbox, shard) = Shard::new();
        let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
        let stopping = stop.clone();
        let served = tokio::spawn(async move {
            let info = ConnectionInfo { listener: LISTENER, source: source(), kind: StreamKind::Tcp };
            connection::serve(server, info, &inbox, &tasks, &stopping).await
        });
        Self { client, shard, stop, served }
    }

    /// The reason why the connection ended. Checks that it has, and that the shard was told once.
    async fn end(mut self) -> String {
        self.shard.settle().await;
        // Lets a writer time out that waits for the client.
        tokio::time::advance(std::time::Duration::from_secs(2)).await;
        self.shard.settle().await;
        assert!(self.served.is_finished(), "the connection is still there");
        assert_eq!((self.shard.opened, self.shard.closed), (1, 1));
        self.served.await.unwrap().to_string()
    }
}
