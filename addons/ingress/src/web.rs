//! The reverse proxy: HTTP/1.1 and HTTP/2 to visitors, HTTP/1.1 to services (HTTP/2 for gRPC).
//!
//! Bodies are streamed in both directions, and nothing limits their size or duration. Each visitor's connection has its own connections to
//! the service, so one visitor's request can't affect another's, and a PROXY header holds for all requests behind it.

mod bodies;
mod headers;
mod pages;
mod proxy;
mod redirects;
mod upstream;
mod visitor;

use std::convert::Infallible;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use meetpoint_io::http::IDLE_TIMEOUT;
use tokio::time::timeout;

use crate::address::Address;
use crate::executor::Executor;
use crate::ingress::Ingress;
use crate::protocol::Ends;
use crate::wire::{ByteStream, Wire};
use bodies::ResponseBody;
use pages::Page;
pub(crate) use visitor::Peer;
use visitor::Visitor;

/// Timeout for a whole connection at the port for plain HTTP, which has one short request.
const PLAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long an idle connection may take to close by agreement.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest head of a request or response, which is also the buffer for bodies.
const MAX_HEAD_BYTES: usize = 128 * 1024;
const MAX_HEADERS: usize = 200;
/// The requests of one HTTP/2 connection at a time: the least that RFC 9113, section 6.5.2, recommends.
const MAX_HTTP2_STREAMS: u32 = 100;
/// The bytes of one HTTP/2 request that its service has not read yet.
const HTTP2_STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// The unsent bytes of one HTTP/2 response.
const HTTP2_SEND_BUFFER_BYTES: usize = 64 * 1024;

pub(crate) async fn serve_http1(
    ingress: &Arc<Ingress>,
    stream: impl ByteStream + 'static,
    peer: Peer,
) -> io::Result<()> {
    let visitor = Visitor::new(ingress, peer);
    let service = service_fn(|request| proxy::answer(Arc::clone(&visitor), request));
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT);
    // Some devices read header names in one spelling only.
    builder.preserve_header_case(true).max_buf_size(MAX_HEAD_BYTES).max_headers(MAX_HEADERS);
    let connection = builder.serve_connection(TokioIo::new(stream), service).with_upgrades();
    run(&visitor, connection, |connection| connection.graceful_shutdown()).await
}

pub(crate) async fn serve_http2(
    ingress: &Arc<Ingress>,
    tls: impl ByteStream + 'static,
    ends: Ends,
) -> io::Result<()> {
    let visitor = Visitor::new(ingress, Peer::Visitor(ends));
    let service = service_fn(|request| proxy::answer(Arc::clone(&visitor), request));
    let mut builder = http2::Builder::new(Executor(ingress.tasks.clone()));
    builder.max_concurrent_streams(MAX_HTTP2_STREAMS).max_header_list_size(MAX_HEAD_BYTES as u32);
    builder.initial_stream_window_size(HTTP2_STREAM_WINDOW_BYTES);
    // With a smaller connection window, stalled uploads would block the other requests. The limits on
    // requests bound the memory.
    builder.initial_connection_window_size(MAX_HTTP2_STREAMS * HTTP2_STREAM_WINDOW_BYTES);
    builder.max_send_buf_size(HTTP2_SEND_BUFFER_BYTES);
    let connection = builder.serve_connection(TokioIo::new(tls), service);
    run(&visitor, connection, |connection| connection.graceful_shutdown()).await
}

/// Runs a connection until it ends. `shut_down` makes it finish its running requests, and take no further ones.
async fn run<C>(visitor: &Visitor, connection: C, shut_down: impl Fn(Pin<&mut C>)) -> io::Result<()>
where
    C: Future<Output = hyper::Result<()>>,
{
    let mut connection = pin!(connection);
    tokio::select! {
        biased;
        served = &mut connection => return served.map_err(io::Error::other),
        () = visitor.idle_for(IDLE_TIMEOUT) => {}
        () = visitor.ingress.tasks.stop().cancelled_owned() => {}
    }
    shut_down(connection.as_mut());
    tokio::select! {
        served = connection => served.map_err(io::Error::other),
        () = visitor.idle_for(CLOSE_TIMEOUT) => Err(io::ErrorKind::TimedOut.into()),
    }
}

/// Serves the port for plain HTTP. No request goes from there to a service.
pub(crate) async fn serve_plain(ingress: &Ingress, wire: Wire) -> io::Result<()> {
    let service =
        service_fn(|request| std::future::ready(Ok::<_, Infallible>(answer_plain(ingress, &request))));
    let connection = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(wire), service);
    timeout(PLAIN_TIMEOUT, connection).await?.map_err(io::Error::other)
}

fn answer_plain(ingress: &Ingress, request: &Request<Incoming>) -> Response<ResponseBody> {
    let page = |page: Page| page.response(pages::wants_html(request.headers()));
    let Some((name, _)) = headers::host(request.uri(), request.headers()) else { return page(Page::Unknown) };
    if let Some(answer) = ingress.certificates.challenges().http_response(request.uri().path()) {
        return Response::new(ResponseBody::text(answer));
    }
    if ingress.route(&Address::Host(name.clone())).is_none() {
        return page(Page::Unknown);
    }
    // A redirect would lead to the same request again.
    if headers::is_forwarded_from(request.headers(), "https") {
        return page(Page::UnknownProxy);
    }
    page(redirects::to_https(ingress, &name, request.uri()))
}

#[cfg(test)]
mod tests {
    use futures_util::future::BoxFuture;
    use http_body_util::Full;
    use hyper::body::Bytes;
    use tokio::io::{AsyncReadExt as _, DuplexStream, duplex};
    use tokio::sync::mpsc;

    use super::*;
    use crate::protocol::Visit;
    use crate::wire::boxed;
    use crate::{
        CertificateSettings, Certificates, Front, Mode, NodeLimit, Origin, Publication, Route, Vault,
    };
    use meetpoint_io::tasks::Tasks;

    struct NoVault;

    impl Vault for NoVault {
        fn save<'a>(&'a self, _: &'a str, _: Option<String>) -> BoxFuture<'a, io::Result<()>> {
            Box::pin(async { Ok(()) })
        }
    }

    impl Origin for mpsc::Sender<DuplexStream> {
        fn connect(&self, _: Visit) -> BoxFuture<'_, io::Result<Wire>> {
            let (near, far) = duplex(1024);
            self.try_send(far).unwrap();
            Box::pin(async { Ok(boxed(near)) })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_uploads_hold_up_no_other_request() {
        let certificates = Certificates::new(CertificateSettings::default(), Vec::new(), Box::new(NoVault));
        let ingress = Ingress::new(certificates, Front::default(), 10, Tasks::default()).unwrap();
        let (origin, mut connections) = mpsc::channel::<DuplexStream>(1);
        let limit = Arc::new(NodeLimit::default());
        limit.set(10);
        let publication = Publication::new("web".to_owned(), None, Mode::Https);
        ingress.set_routes([Route::new("a.test".parse().unwrap(), publication, Arc::new(origin), limit)]);
        let (near, far) = duplex(1 << 16);
        let addr = ([127, 0, 0, 1], 1).into();
        tokio::spawn(async move { serve_http2(&ingress, far, Ends::new(addr, addr)).await });
        let (mut sender, connection) =
            hyper::client::conn::http2::handshake(Executor(Tasks::default()), TokioIo::new(near))
                .await
                .unwrap();
        tokio::spawn(connection);
        let mut stalled = Vec::new();
        for _ in 0..4 {
            let body = Full::new(Bytes::from(vec![0; 4 << 20]));
            let response = sender.send_request(Request::post("https://a.test/").body(body).unwrap());
            let mut service = connections.recv().await.unwrap();
            timeout(IDLE_TIMEOUT, service.read_exact(&mut [0; 4096])).await.expect("a body").unwrap();
            stalled.push((response, service));
            // The paused clock advances when the upload has filled its window.
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
}
