//! The message channel between a node and an *introducer*, a peer that helps nodes find each other
//! while the server is offline.
//!
//! The channel carries [`meetpoint_proto::meet`] messages on a single stream. The agent handles
//! them at the node's end, and [`crate::driver::meet::introducer`] handles them at the introducer's
//! end.

use std::time::Duration;

use meetpoint_io::time::timeout;
use meetpoint_proto::NodeId;
use meetpoint_proto::meet::{self, GuestMessage, IntroducerMessage, MAX_MEET_BYTES};
use quinn::{Connection, RecvStream, SendStream, VarInt};
use serde::Serialize;
use tokio::sync::mpsc;

use crate::quic::{Liveness, Quic};

/// Messages that wait to be sent to one peer. If there are more the peer does not read.
pub(crate) const OUTGOING_QUEUE: usize = 64;
/// How long one message may take to leave.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);
/// The close code of both sides.
const CLOSE_DONE: VarInt = VarInt::from_u32(0);

/// Events of a connection to a peer introducer, for the driver.
#[derive(Debug)]
pub(crate) enum GuestEvent {
    Opened,
    Incoming(IntroducerMessage),
    Closed,
}

/// Connects to a peer that may introduce this node, and carries messages until `messages` ends. Events are marked with
/// `number`, because an older connection to the same peer may still report something.
pub(crate) async fn guest(
    quic: Quic,
    (peer, number, rtt): (NodeId, u64, Duration),
    messages: mpsc::Receiver<GuestMessage>,
    events: mpsc::Sender<(NodeId, u64, GuestEvent)>,
) {
    match quic.connect(&peer, rtt, meet::ALPN, Liveness::INTRODUCER).await {
        Ok(connection) => {
            if let Ok((send, recv)) = connection.open_bi().await
                && events.send((peer, number, GuestEvent::Opened)).await.is_ok()
            {
                let to_event = |message| (peer, number, GuestEvent::Incoming(message));
                let decode = |bytes: &[u8]| meet::decode_introducer(bytes).ok().map(to_event);
                converse((send, recv), messages, &events, decode).await;
            }
            connection.close(CLOSE_DONE, b"");
        }
        // This is normal: a peer introduces others only if it is publicly reachable.
        Err(error) => tracing::debug!(%peer, %error, "peer is not available as an introducer"),
    }
    // The driver may be gone.
    let _ = events.send((peer, number, GuestEvent::Closed)).await;
}

/// Carries messages on a guest's connection, at the introducer's side.
#[cfg(feature = "rendezvous")]
pub(crate) async fn host<Event>(
    connection: Connection,
    messages: mpsc::Receiver<IntroducerMessage>,
    events: &mpsc::Sender<Event>,
    to_event: impl Fn(GuestMessage) -> Event,
) {
    // One stream is all that this protocol uses.
    connection.set_max_concurrent_uni_streams(VarInt::from_u32(0));
    connection.set_max_concurrent_bi_streams(VarInt::from_u32(1));
    if let Ok(Ok(stream)) = timeout(SEND_TIMEOUT, connection.accept_bi()).await {
        converse(stream, messages, events, move |bytes| meet::decode(bytes).ok().map(&to_event)).await;
    }
    connection.close(CLOSE_DONE, b"");
}

/// Refuses a guest.
pub(crate) fn turn_away(connection: &Connection) {
    connection.close(CLOSE_DONE, b"this node is not an introducer");
}

/// Carries messages until either side ends it.
async fn converse<Event>(
    (mut send, mut recv): (SendStream, RecvStream),
    mut messages: mpsc::Receiver<impl Serialize>,
    events: &mpsc::Sender<Event>,
    decode: impl Fn(&[u8]) -> Option<Event>,
) {
    let write = async {
        while let Some(message) = messages.recv().await {
            let sent = timeout(SEND_TIMEOUT, send.write_all(&meet::encode(&message))).await;
            if !matches!(sent, Ok(Ok(()))) {
                return;
            }
        }
    };
    let read = async {
        while let Some(event) = read(&mut recv).await.and_then(|bytes| decode(&bytes)) {
            if events.send(event).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = write => {}
        () = read => {}
    }
}

/// Reads the next frame. Returns `None` at the end of the stream, or if the frame is too large.
async fn read(recv: &mut RecvStream) -> Option<Vec<u8>> {
    let mut len = [0; 4];
    recv.read_exact(&mut len).await.ok()?;
    let len = usize::try_from(u32::from_be_bytes(len)).ok().filter(|len| *len <= MAX_MEET_BYTES)?;
    let mut bytes = vec![0; len];
    recv.read_exact(&mut bytes).await.ok()?;
    Some(bytes)
}
