//! Plain HTTP through `meetpoint proxy`: requests such as `GET http://home.meet:8080/path HTTP/1.1` (RFC 9112, section 3.2.2).
//!
//! A client may send several requests over one connection, also to different nodes. Each is forwarded over a stream of its own.

use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::FutureExt as _;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::{self, HeaderMap, HeaderName, HeaderValue};
use hyper::service::service_fn;
use hyper::{Request, Response, Uri, Version};
use hyper_util::rt::{TokioIo, TokioTimer};
use meetpoint_io::http::IDLE_TIMEOUT;
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, join};
use tokio::net::TcpStream;
use tokio_util::task::AbortOnDropHandle;

use super::{Routes, close};
use crate::addons::reach::stream::Sending;

const HTTP_PORT: u16 = 80;
/// hyper's own limit of 100 is too low for some applications. All headers together may have some 400 KiB.
const MAX_HEADERS: usize = 1_000;
/// The proxy's name in `Via` (RFC 9110, section 7.6.3).
const PSEUDONYM: &str = "meetpoint";
/// Hop-by-hop headers (RFC 9110, section 7.6.1), beside those that `Connection` names. The framing of the body is set anew.
const HOP_BY_HOP_HEADERS: [HeaderName; 8] = [
    header::CONNECTION,
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
    header::PROXY_AUTHORIZATION,
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
];

type Body = BoxBody<Bytes, hyper::Error>;

/// Serves a connection whose first bytes, `read`, have been read already.
pub(super) async fn serve(routes: Routes<'_>, read: Vec<u8>, mut tcp: TcpStream) -> io::Result<()> {
    let (from, to) = tcp.split();
    let io = TokioIo::new(join(read.chain(from), to));
    let service = service_fn(|request| async { Ok::<_, Infallible>(answer(routes, request).await) });
    let mut http = hyper::server::conn::http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT);
    // Old devices understand `Host`, but not `host`.
    http.preserve_header_case(true).title_case_headers(true).max_headers(MAX_HEADERS);
    let served = http.serve_connection(io, service).await;
    match served {
        // The client has no more requests.
        Err(error) if error.is_timeout() => Ok(()),
        Err(error) => Err(io::Error::other(error)),
        Ok(()) => {
            close(tcp).await;
            Ok(())
        }
    }
}

async fn answer(routes: Routes<'_>, request: Request<Incoming>) -> Response<Body> {
    pass(routes, request).await.unwrap_or_else(|error| {
        let text = Full::from(format!("{error}\n")).map_err(|never| match never {});
        let mut refused = Response::new(text.boxed());
        *refused.status_mut() = routes.status(&error);
        let kind = HeaderValue::from_static("text/plain; charset=utf-8");
        refused.headers_mut().insert(header::CONTENT_TYPE, kind);
        refused
    })
}

async fn pass(routes: Routes<'_>, mut request: Request<Incoming>) -> io::Result<Response<Body>> {
    let stream = routes.open(&asked(request.uri())?).await?;
    let io = TokioIo::new(join(stream.recv, Upload(Some(stream.send))));
    let mut http = hyper::client::conn::http1::Builder::new();
    http.preserve_header_case(true).title_case_headers(true).max_headers(MAX_HEADERS);
    // Printers, cameras and other devices send responses that browsers accept and hyper by default does not.
    http.allow_obsolete_multiline_headers_in_responses(true)
        .allow_spaces_after_header_name_in_responses(true)
        .ignore_invalid_headers_in_responses(true);
    let (mut sender, connection) = http.handshake(io).await.map_err(io::Error::other)?;
    // An error of the connection also shows in the response.
    let connection = AbortOnDropHandle::new(tokio::spawn(async move {
        let _ = connection.await;
    }));
    let version = request.version();
    add_via(request.headers_mut(), version);
    let response = sender.send_request(in_origin_form(request)?);
    drop(sender);
    let mut response = response.await.map_err(io::Error::other)?;
    keep_end_to_end(response.headers_mut());
    let version = response.version();
    add_via(response.headers_mut(), version);
    // The connection ends with the body.
    Ok(response.map(|body| {
        body.map_frame(move |frame| {
            let _ = &connection;
            frame
        })
        .boxed()
    }))
}

/// The writer of a request to the offered service. A service may respond before it has read the whole request, and stop reading. The rest
/// is then dropped, because hyper would discard the response after a failed write.
struct Upload(Option<Sending>);

impl Drop for Upload {
    fn drop(&mut self) {
        if let Some(send) = &mut self.0 {
            // HTTP's own framing shows whether a request is complete, so this end is always a regular one.
            let _ = send.shutdown().now_or_never();
        }
    }
}

impl Upload {
    fn attempt(
        &mut self,
        cx: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut Sending>, &mut Context<'_>) -> Poll<io::Result<usize>>,
    ) -> Poll<Option<usize>> {
        let Some(send) = &mut self.0 else { return Poll::Ready(None) };
        let written = ready!(write(Pin::new(send), cx)).ok();
        if written.is_none() {
            self.0 = None;
        }
        Poll::Ready(written)
    }
}

impl AsyncWrite for Upload {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = ready!(self.attempt(cx, |send, cx| send.poll_write(cx, bytes)));
        Poll::Ready(Ok(written.unwrap_or(bytes.len())))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.attempt(cx, |send, cx| send.poll_flush(cx).map_ok(|()| 0)).map(|_| Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.attempt(cx, |send, cx| send.poll_shutdown(cx).map_ok(|()| 0)).map(|_| Ok(()))
    }
}

/// HOST:PORT of the request's URL.
fn asked(uri: &Uri) -> io::Result<String> {
    match (uri.scheme_str(), uri.host()) {
        (Some("http"), Some(host)) if host == authority(uri).trim_end_matches(':') => {
            Ok(format!("{host}:{HTTP_PORT}"))
        }
        (Some("http"), Some(_)) => Ok(authority(uri).to_owned()),
        _ => Err(io::Error::other(
            "invalid proxy request: expected the CONNECT method or an absolute http:// URL",
        )),
    }
}

/// The host and port of a URL as they are written, without a user and password.
fn authority(uri: &Uri) -> &str {
    uri.authority().and_then(|authority| authority.as_str().rsplit('@').next()).unwrap_or_default()
}

/// Rewrites a request to the form that the offered service expects. It is the only request on its connection.
fn in_origin_form<T>(mut request: Request<T>) -> io::Result<Request<T>> {
    keep_end_to_end(request.headers_mut());
    let uri = request.uri().clone();
    // The URL takes precedence over the client's `Host` header (RFC 9112, section 3.2.2).
    let host = HeaderValue::from_str(authority(&uri)).map_err(io::Error::other)?;
    request.headers_mut().insert(header::HOST, host);
    request.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    *request.uri_mut() = path.parse().map_err(io::Error::other)?;
    *request.version_mut() = Version::HTTP_11;
    Ok(request)
}

/// Adds a `Via` header to a message that arrived in this version of HTTP.
fn add_via(headers: &mut HeaderMap, version: Version) {
    let version = if version == Version::HTTP_10 { "1.0" } else { "1.1" };
    let via = HeaderValue::from_str(&format!("{version} {PSEUDONYM}"));
    headers.append(header::VIA, via.expect("the value is visible ASCII"));
}

fn keep_end_to_end(headers: &mut HeaderMap) {
    let named: Vec<HeaderName> = headers
        .get_all(header::CONNECTION)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .filter_map(|name| name.trim().parse().ok())
        .collect();
    for name in HOP_BY_HOP_HEADERS.iter().chain(&named) {
        headers.remove(name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hop_by_hop_headers_are_removed() {
        let request = Request::get("http://home.meet:8080/a?b=c")
            .header("host", "elsewhere")
            .header("proxy-connection", "keep-alive")
            .header("proxy-authorization", "Basic eDp5")
            .header("connection", "keep-alive, X-Hop")
            .header("x-hop", "1")
            .header("cookie", "a=b")
            .body(())
            .expect("a request");
        assert_eq!(asked(request.uri()).expect("a node"), "home.meet:8080");
        let request = in_origin_form(request).expect("a request");
        assert_eq!(request.uri(), "/a?b=c");
        let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
        let headers = request.headers().iter().map(|(name, value)| format!("{name}: {}", text(value)));
        let mut headers: Vec<String> = headers.collect();
        headers.sort_unstable();
        assert_eq!(headers, ["connection: close", "cookie: a=b", "host: home.meet:8080"]);
    }

    #[test]
    fn only_absolute_urls_are_proxied() {
        for (uri, expect) in [
            ("http://home.meet/", Some("home.meet:80")),
            ("http://[::1]:8080/", Some("[::1]:8080")),
            ("http://user:secret@example.org:/", Some("example.org:80")),
            ("http://example.org:99999/", Some("example.org:99999")),
            ("https://home.meet/", None),
            ("/path", None),
        ] {
            assert_eq!(asked(&uri.parse().expect("a URI")).ok().as_deref(), expect, "{uri}");
        }
    }
}
