//! An HTTP connection to a service. It has no task: the request that uses it drives it.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker, ready};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Fuse};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use meetpoint_io::tasks::Tasks;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::bodies::RequestBody;
use super::{MAX_HEAD_BYTES, MAX_HEADERS};
use crate::executor::Executor;
use crate::wire::Wire;

pub(super) struct Upstream {
    sender: Sender,
    /// Requests and bodies get the connection's errors too.
    connection: Fuse<BoxFuture<'static, ()>>,
}

enum Sender {
    Http1(http1::SendRequest<RequestBody>),
    Http2(http2::SendRequest<RequestBody>),
}

impl Upstream {
    pub(super) async fn http1(wire: Wire) -> hyper::Result<Self> {
        let mut builder = http1::Builder::new();
        builder.preserve_header_case(true).title_case_headers(true);
        builder.max_buf_size(MAX_HEAD_BYTES).max_headers(MAX_HEADERS);
        // Old devices send such heads, and browsers take them.
        builder
            .allow_spaces_after_header_name_in_responses(true)
            .allow_obsolete_multiline_headers_in_responses(true);
        let wire = ResponseFirst { wire, is_read: false, writer: None };
        let (sender, connection) = builder.handshake(TokioIo::new(wire)).await?;
        Ok(Self {
            sender: Sender::Http1(sender),
            connection: connection.with_upgrades().map(drop).boxed().fuse(),
        })
    }

    pub(super) async fn http2(wire: Wire, tasks: Tasks) -> hyper::Result<Self> {
        let (sender, connection) = http2::handshake(Executor(tasks), TokioIo::new(wire)).await?;
        Ok(Self { sender: Sender::Http2(sender), connection: connection.map(drop).boxed().fuse() })
    }

    /// Lets the connection read and write what it can.
    pub(super) fn drive(&mut self, cx: &mut Context<'_>) {
        let _ = self.connection.poll_unpin(cx);
    }

    /// Whether the connection is open, speaks HTTP/1 and has no request under way.
    pub(super) fn is_idle(&mut self) -> bool {
        self.drive(&mut Context::from_waker(Waker::noop()));
        matches!(&self.sender, Sender::Http1(sender) if sender.is_ready())
    }

    pub(super) async fn send(&mut self, request: Request<RequestBody>) -> hyper::Result<Response<Incoming>> {
        let response = match &mut self.sender {
            Sender::Http1(sender) => sender.send_request(request).left_future(),
            Sender::Http2(sender) => sender.send_request(request).right_future(),
        };
        self.wait_for(response).await
    }

    /// Drives the connection until `outcome` is there.
    pub(super) async fn wait_for<T>(&mut self, outcome: impl Future<Output = T>) -> T {
        let mut outcome = pin!(outcome);
        poll_fn(|cx| {
            self.drive(cx);
            outcome.as_mut().poll(cx)
        })
        .await
    }
}

/// A connection that reports a failed write only after all has been read. A service may refuse an upload and close while the body is still
/// being sent, and the visitor needs that response.
struct ResponseFirst {
    wire: Wire,
    is_read: bool,
    writer: Option<Waker>,
}

impl AsyncRead for ResponseFirst {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let room = buf.remaining();
        let read = ready!(Pin::new(&mut self.wire).poll_read(cx, buf));
        if read.is_err() || room > 0 && buf.remaining() == room {
            self.is_read = true;
            self.writer.take().into_iter().for_each(Waker::wake);
        }
        Poll::Ready(read)
    }
}

impl AsyncWrite for ResponseFirst {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.wire).poll_write(cx, data));
        if written.is_err() && !self.is_read {
            self.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.wire).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.wire).poll_shutdown(cx)
    }
}
