//! The bodies of requests and responses on their way through the proxy.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use hyper::header::EXPECT;
use hyper::http::request::Parts;
use hyper::{Request, StatusCode, Version};
use meetpoint_io::tasks::Tasks;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::upstream::Upstream;
use super::visitor::Exchange;

/// How long a body waits for the service's `100 Continue`. Some services never send one.
const CONTINUE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the rest of a refused body is read. A reset of the connection or stream makes clients drop the response.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(30);

type Polled = Poll<Option<hyper::Result<Frame<Bytes>>>>;

/// A visitor's request body.
#[derive(Default)]
pub(super) struct RequestBody {
    /// `None` at the end.
    rest: Option<Incoming>,
    /// Whether the visitor sent `Expect: 100-continue` and still waits for `100 Continue`, which the first
    /// read sends.
    is_held_back: bool,
    consent: Option<BoxFuture<'static, ()>>,
    /// The owner of the task that discards the rest.
    discarder: Option<Tasks>,
}

impl RequestBody {
    pub(super) fn new(head: &Parts, body: Incoming, tasks: &Tasks) -> Self {
        if body.is_end_stream() {
            return Self::default();
        }
        let is_http1 = head.version != Version::HTTP_2;
        let expects = head
            .headers
            .get(EXPECT)
            .is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"));
        Self {
            rest: Some(body),
            is_held_back: is_http1 && expects,
            consent: None,
            discarder: Some(tasks.clone()),
        }
    }

    /// Holds a body back until the service wants it, if the visitor waits for that. So a refusal arrives before the upload.
    pub(super) fn await_consent(request: &mut Request<Self>) {
        if !request.body().is_held_back {
            return;
        }
        let consent = Arc::new(Notify::new());
        let given = Arc::clone(&consent);
        hyper::ext::on_informational(request, move |response| {
            if response.status() == StatusCode::CONTINUE {
                given.notify_one();
            }
        });
        let waiting = async move { drop(timeout(CONTINUE_TIMEOUT, consent.notified()).await) };
        request.body_mut().consent = Some(waiting.boxed());
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Polled {
        if let Some(consent) = &mut self.consent {
            ready!(consent.poll_unpin(cx));
        }
        (self.consent, self.is_held_back) = (None, false);
        let Some(rest) = &mut self.rest else { return Poll::Ready(None) };
        let frame = ready!(Pin::new(rest).poll_frame(cx));
        if !matches!(frame, Some(Ok(_))) {
            self.rest = None;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.rest.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.rest.as_ref().map_or_else(|| SizeHint::with_exact(0), Body::size_hint)
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        let rest = self.rest.take().filter(|rest| !rest.is_end_stream() && !self.is_held_back);
        if let Some((mut rest, tasks)) = rest.zip(self.discarder.as_ref()) {
            let discard = async move { while let Some(Ok(_)) = rest.frame().await {} };
            tasks.spawn("discarded body", async move {
                let _ = timeout(DISCARD_TIMEOUT, discard).await;
            });
        }
    }
}

/// The body that a visitor gets.
pub(super) enum ResponseBody {
    Own(Full<Bytes>),
    Proxied(Proxied),
}

/// A service's response body. Its connection is kept for the next request if the body was read to its end.
pub(super) struct Proxied {
    body: Incoming,
    has_ended: bool,
    upstream: Option<Upstream>,
    exchange: Exchange,
}

impl ResponseBody {
    pub(super) fn text(text: String) -> Self {
        Self::Own(text.into())
    }

    pub(super) fn proxied(body: Incoming, upstream: Upstream, exchange: Exchange) -> Self {
        Self::Proxied(Proxied { body, has_ended: false, upstream: Some(upstream), exchange })
    }
}

impl Proxied {
    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Polled {
        let mut frame = Pin::new(&mut self.body).poll_frame(cx);
        if let Some(upstream) = self.upstream.as_mut().filter(|_| frame.is_pending()) {
            upstream.drive(cx);
            frame = Pin::new(&mut self.body).poll_frame(cx);
        }
        self.has_ended = matches!(frame, Poll::Ready(None));
        frame
    }
}

impl Drop for Proxied {
    fn drop(&mut self) {
        if let Some(upstream) = self.upstream.take().filter(|_| self.has_ended || self.body.is_end_stream()) {
            self.exchange.keep(upstream);
        }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Polled {
        match self.get_mut() {
            Self::Own(text) => Pin::new(text).poll_frame(cx).map_err(|never| match never {}),
            Self::Proxied(proxied) => proxied.poll_frame(cx),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Own(text) => text.is_end_stream(),
            Self::Proxied(proxied) => proxied.body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Own(text) => text.size_hint(),
            Self::Proxied(proxied) => proxied.body.size_hint(),
        }
    }
}
