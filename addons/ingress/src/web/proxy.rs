//! Passes one request on to its service, and the response back.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::body::{Body as _, Incoming};
use hyper::header::{CONNECTION, HOST, HeaderValue, SET_COOKIE, TRANSFER_ENCODING, UPGRADE};
use hyper::http::request::Parts;
use hyper::upgrade::OnUpgrade;
use hyper::{Method, Request, Response, StatusCode, Uri, Version};
use hyper_util::rt::TokioIo;
use tokio::time::sleep;
use tracing::debug;

use super::bodies::{RequestBody, ResponseBody};
use super::pages::{self, Page};
use super::upstream::Upstream;
use super::visitor::{Exchange, Peer, Visitor};
use super::{headers, redirects};
use crate::address::Address;
use crate::copy::copy;
use crate::guard::Now;
use crate::protocol::Mode;
use crate::route::Route;

/// The time between two checks whether the node of an unanswered request is away.
const AWAY_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn answer(
    visitor: Arc<Visitor>,
    request: Request<Incoming>,
) -> Result<Response<ResponseBody>, Infallible> {
    let as_html = pages::wants_html(request.headers());
    Ok(forward(&visitor, request).await.unwrap_or_else(|page| page.response(as_html)))
}

async fn forward(visitor: &Arc<Visitor>, request: Request<Incoming>) -> Result<Response<ResponseBody>, Page> {
    let (mut head, body) = request.into_parts();
    let body = RequestBody::new(&head, body, &visitor.ingress.tasks);
    if head.method == Method::CONNECT {
        return Err(Page::Connect);
    }
    let (name, authority) = headers::host(&head.uri, &head.headers).ok_or(Page::NoHost)?;
    let authority = authority.to_owned();
    let ends = visitor.ends(&head.headers).ok_or(Page::NoVisitor)?;
    let source = ends.visitor.ip();
    let route = visitor.ingress.route(&Address::Host(name.clone())).ok_or(Page::Unknown)?;
    if matches!(visitor.peer, Peer::Proxy(_)) && headers::is_forwarded_from(&head.headers, "http") {
        return Err(redirects::to_https(&visitor.ingress, &name, &head.uri));
    }
    if route.publication().mode != Mode::Https {
        return Err(Page::Misdirected);
    }
    headers::join_cookies(&mut head.headers);
    let unix_s = || std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let now = || Now { instant: Instant::now(), unix_s: unix_s() };
    let cookie = route.guard.as_ref().map(|guard| guard.check(now(), source, &name, &mut head));
    let cookie = cookie.transpose().map_err(Page::Denied)?.flatten();
    if let Some(since) = route.away_since() {
        return Err(Page::Away(since));
    }
    headers::for_service(&mut head, source, &authority, route.publication().host.as_deref());
    let upgrade = head.extensions.remove::<OnUpgrade>().filter(|_| head.headers.contains_key(UPGRADE));
    let exchange = visitor.begin(route, ends).map_err(Page::Full)?;
    let (response, upstream) = send(&exchange, head, body).await.map_err(|error| {
        debug!(address = %name, %error, "visitor request failed");
        exchange.route.away_since().map_or(Page::ServiceFailed, Page::Away)
    })?;
    let (mut head, body) = response.into_parts();
    headers::for_visitor(&mut head);
    redirects::make_public(&mut head.headers, &authority, exchange.route.publication());
    if let Some(cookie) = cookie {
        head.headers.append(SET_COOKIE, cookie);
    }
    if head.status != StatusCode::SWITCHING_PROTOCOLS {
        return Ok(Response::from_parts(head, ResponseBody::proxied(body, upstream, exchange)));
    }
    let (visitor_side, service_side) = upgrade.zip(head.extensions.remove()).ok_or(Page::ServiceFailed)?;
    visitor
        .ingress
        .tasks
        .spawn("upgraded connection", join_upgraded(visitor_side, service_side, upstream, exchange));
    Ok(Response::from_parts(head, ResponseBody::text(String::new())))
}

/// Sends a request, and waits for the head of its response as long as the service takes. A request that changes nothing stops waiting when
/// the node is away; any other waits until the tunnel continues or ends.
async fn send(
    exchange: &Exchange,
    mut head: Parts,
    body: RequestBody,
) -> io::Result<(Response<Incoming>, Upstream)> {
    if headers::is_grpc(&head) {
        return send_grpc(exchange, head, body).await;
    }
    head.version = Version::HTTP_11;
    head.uri = head.uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();
    if !body.is_end_stream() && body.size_hint().exact().is_none() {
        // Without this header the library sends a GET without its body.
        head.headers.insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
    }
    if !head.method.is_safe() || !body.is_end_stream() {
        let mut request = Request::from_parts(head, body);
        RequestBody::await_consent(&mut request);
        return send_on(exchange, exchange.reuse(), request).await;
    }
    let with_retry = async {
        // The service may close a kept connection just when the request is on its way.
        if let Some(kept) = exchange.reuse() {
            let request = Request::from_parts(head.clone(), RequestBody::default());
            if let Ok(answered) = send_on(exchange, Some(kept), request).await {
                return Ok(answered);
            }
        }
        send_on(exchange, None, Request::from_parts(head, body)).await
    };
    tokio::select! {
        biased;
        answered = with_retry => answered,
        () = departure(&exchange.route) => Err(io::ErrorKind::NotConnected.into()),
    }
}

/// Sends a request on a kept connection, or else on a new one.
async fn send_on(
    exchange: &Exchange,
    kept: Option<Upstream>,
    request: Request<RequestBody>,
) -> io::Result<(Response<Incoming>, Upstream)> {
    let mut upstream = match kept {
        Some(upstream) => upstream,
        None => Upstream::http1(exchange.connect(false).await?).await.map_err(io::Error::other)?,
    };
    Ok((upstream.send(request).await.map_err(io::Error::other)?, upstream))
}

async fn send_grpc(
    exchange: &Exchange,
    mut head: Parts,
    body: RequestBody,
) -> io::Result<(Response<Incoming>, Upstream)> {
    // The library would remove `TE` along with this header, and gRPC needs it.
    head.headers.remove(CONNECTION);
    let host = head.headers.remove(HOST).ok_or(io::ErrorKind::InvalidInput)?;
    let target = head.uri.path_and_query().map_or("/", |target| target.as_str());
    let uri = Uri::builder().scheme("http").authority(host.as_bytes()).path_and_query(target);
    head.uri = uri.build().map_err(io::Error::other)?;
    let upstream = Upstream::http2(exchange.connect(true).await?, exchange.visitor.ingress.tasks.clone());
    send_on(exchange, Some(upstream.await.map_err(io::Error::other)?), Request::from_parts(head, body)).await
}

/// Returns when the route's node is away.
async fn departure(route: &Route) {
    while route.away_since().is_none() {
        sleep(AWAY_CHECK_INTERVAL).await;
    }
}

/// Copies between visitor and service after both have left HTTP, as for a WebSocket.
async fn join_upgraded(visitor: OnUpgrade, service: OnUpgrade, mut upstream: Upstream, _exchange: Exchange) {
    if let (Ok(service), Ok(visitor)) = (upstream.wait_for(service).await, visitor.await) {
        // After an error the visitor's TLS ends without its closing alert, which shows the abort.
        let _ = copy(TokioIo::new(visitor), TokioIo::new(service)).await;
    }
}
