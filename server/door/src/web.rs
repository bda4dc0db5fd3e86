//! The reverse proxy: HTTP/1.1 and HTTP/2 to visitors, HTTP/1.1 to services (HTTP/2 for gRPC).
//!
//! Bodies are streamed in both directions, and nothing limits their size or duration. Each visitor's connection has its own connections to
//! the service, so one visitor's request can't affect another's, and a PROXY header holds for all requests behind it.

mod bodies;
mod headers;
mod pages;
mod proxy;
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
use tokio::time::timeout;

use crate::address::Address;
use crate::door::Door;
use crate::protocol::Ends;
use crate::wire::{ByteStream, Wire};
use bodies::ResponseBody;
use pages::Page;
use visitor::Visitor;

/// Timeout for a request's head, and for a connection without requests.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for a whole connection at the port for plain HTTP, which has one short request.
const PLAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long an idle connection may take to close by agreement.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest head of a request or response, which is also the buffer for bodies.
const MAX_HEAD_BYTES: usize = 128 * 1024;
const MAX_HEADERS: usize = 200;
/// The requests of one HTTP/2 connection at a time: the least that RFC 9113, section 6.5.2, recommends.
const MAX_HTTP2_STREAMS: u32 = 100;
/// The unsent bytes of one HTTP/2 response.
const HTTP2_SEND_BUFFER_BYTES: usize = 64 * 1024;
const ACME_PATH: &str = "/.well-known/acme-challenge/";

pub(crate) async fn serve_http1(
    door: &Arc<Door>,
    tls: impl ByteStream + 'static,
    ends: Ends,
) -> io::Result<()> {
    let visitor = Visitor::new(door, ends);
    let service = service_fn(|request| proxy::answer(Arc::clone(&visitor), request));
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT);
    // Some devices read header names in one spelling only.
    builder.preserve_header_case(true).max_buf_size(MAX_HEAD_BYTES).max_headers(MAX_HEADERS);
    let connection = builder.serve_connection(TokioIo::new(tls), service).with_upgrades();
    run(&visitor, connection, |connection| connection.graceful_shutdown()).await
}

pub(crate) async fn serve_http2(
    door: &Arc<Door>,
    tls: impl ByteStream + 'static,
    ends: Ends,
) -> io::Result<()> {
    let visitor = Visitor::new(door, ends);
    let service = service_fn(|request| proxy::answer(Arc::clone(&visitor), request));
    let mut builder = http2::Builder::new(door.tasks.clone());
    builder.max_concurrent_streams(MAX_HTTP2_STREAMS).max_header_list_size(MAX_HEAD_BYTES as u32);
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
        () = visitor.door.tasks.stop.cancelled() => {}
    }
    shut_down(connection.as_mut());
    tokio::select! {
        served = connection => served.map_err(io::Error::other),
        () = visitor.idle_for(CLOSE_TIMEOUT) => Err(io::ErrorKind::TimedOut.into()),
    }
}

/// Serves the port for plain HTTP. No request goes from there to a service.
pub(crate) async fn serve_plain(door: &Door, wire: Wire) -> io::Result<()> {
    let service = service_fn(|request| std::future::ready(Ok::<_, Infallible>(answer_plain(door, &request))));
    let connection = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(wire), service);
    timeout(PLAIN_TIMEOUT, connection).await?.map_err(io::Error::other)
}

fn answer_plain(door: &Door, request: &Request<Incoming>) -> Response<ResponseBody> {
    let page = |page: Page| page.response(pages::wants_html(request.headers()));
    let Some((name, _)) = headers::host(request.uri(), request.headers()) else { return page(Page::Unknown) };
    let token = request.uri().path().strip_prefix(ACME_PATH);
    if let Some(answer) = token.and_then(|token| door.certificates.http_answer(&name, token)) {
        return Response::new(ResponseBody::text(answer));
    }
    if door.route(&Address::Host(name.clone())).is_none() {
        return page(Page::Unknown);
    }
    let target = request.uri().path_and_query().map(|target| target.as_str());
    page(Page::Moved(format!(
        "{}{}",
        door.url(&name),
        target.filter(|target| target.starts_with('/')).unwrap_or("/")
    )))
}
