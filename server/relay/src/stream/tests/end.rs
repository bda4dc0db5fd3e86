//! Tests that the shard gets exactly one `Closed`, however a connection ends.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{LISTENER, Piped, Shard, binding, is_answer, source};
use crate::sockets::StreamKind;
use crate::stream::connection::{self, ConnectionInfo};
use crate::udp::{Message, StreamInput};

#[tokio::test(start_paused = true)]
async fn garbage_closes_the_connection() {
    let reason = "expected a STUN or ChannelData message";
    for garbage in [&b"\x80"[..], b"\x16\x03\x01\x02\x00\x01\x00\x01\xFC", b"\0\x01\0\0HTTP"] {
        let mut piped = Piped::new();
        // The request before the garbage is answered.
        piped.client.write_all(&[&binding(1), garbage].concat()).await.unwrap();
        piped.shard.settle().await;
        let mut answer = Vec::new();
        piped.client.read_to_end(&mut answer).await.unwrap();
        assert!(is_answer(&answer, 1));
        assert_eq!(piped.end().await, reason, "{garbage:?}");
    }
}

/// `nc` closes its sending side like this at the end of its input.
#[tokio::test(start_paused = true)]
async fn half_closed_client_still_gets_its_response() {
    let mut piped = Piped::new();
    piped.client.write_all(&binding(1)).await.unwrap();
    piped.client.shutdown().await.unwrap();
    piped.shard.settle().await;
    let mut answer = Vec::new();
    piped.client.read_to_end(&mut answer).await.unwrap();
    assert!(is_answer(&answer, 1));
    assert_eq!(piped.end().await, "closed by the client");
}

#[tokio::test(start_paused = true)]
async fn stopping_server_closes_the_connection_after_pending_responses() {
    let mut piped = Piped::new();
    piped.client.write_all(&binding(1)).await.unwrap();
    piped.shard.settle().await;
    piped.stop.cancel();
    piped.shard.settle().await;
    let mut answer = Vec::new();
    piped.client.read_to_end(&mut answer).await.unwrap();
    assert!(is_answer(&answer, 1), "what was asked before is answered");
    assert_eq!(piped.end().await, "server is shutting down");
}

#[tokio::test(start_paused = true)]
async fn shard_can_close_the_connection() {
    let mut piped = Piped::new();
    piped.shard.settle().await;
    let replies = piped.shard.replies.get_mut(&(LISTENER, source())).unwrap();
    // Replacing the sender closes the queue; the entry stays in the table until `Closed` comes.
    *replies = meetpoint_io::frame_queue::channel().0;
    assert_eq!(piped.end().await, "closed by the shard");
}

#[tokio::test]
async fn connection_closes_when_its_shard_is_gone() {
    let Piped { client, shard, served, .. } = Piped::new();
    drop(shard);
    assert_eq!(served.await.unwrap().to_string(), "server is shutting down");
    drop(client);
}

/// A stream that panics when it is read.
struct PanickingStream;

impl AsyncRead for PanickingStream {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        panic!("on purpose");
    }
}

impl AsyncWrite for PanickingStream {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[tokio::test]
async fn shard_is_told_of_a_panicked_or_cancelled_connection() {
    for (is_panic, is_full) in [(true, false), (true, true), (false, false), (false, true)] {
        let (inbox, mut shard) = Shard::new();
        let tasks = TaskTracker::new();
        let stop = CancellationToken::new();
        let (their_inbox, their_tasks) = (inbox.clone(), tasks.clone());
        let (_client, server) = tokio::io::duplex(1);
        let info = ConnectionInfo { listener: LISTENER, source: source(), kind: StreamKind::Tcp };
        let opening = inbox.clone();
        let task = tokio::spawn(async move {
            if is_panic {
                connection::serve(PanickingStream, info, &their_inbox, &their_tasks, &stop).await
            } else {
                connection::serve(server, info, &their_inbox, &their_tasks, &stop).await
            }
        });
        if is_full {
            // Fills the inbox, except for one slot for `Opened`. No other task runs meanwhile.
            let other = || StreamInput::Frame { listener: LISTENER, source: source(), bytes: Vec::new() };
            let waiting = std::iter::from_fn(|| opening.try_send(Message::Stream(other())).then_some(()));
            let count = waiting.count();
            assert!(count > 0);
            shard.messages.next();
        }
        tokio::task::yield_now().await;
        task.abort();
        let result = task.await;
        assert_eq!(result.is_err_and(|error| error.is_panic()), is_panic);
        tasks.close();
        while !(tasks.is_empty() && shard.closed == 1) {
            shard.step();
            tokio::task::yield_now().await;
        }
        assert_eq!((shard.opened, shard.closed, shard.replies.len()), (1, 1, 0));
    }
}
