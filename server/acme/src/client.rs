//! HTTPS to an ACME authority, with the machine's root certificates. Each request has a connection of its own.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::future::BoxFuture;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Bytes;
use hyper::header::CONTENT_TYPE;
use hyper::{Method, Request, Response, StatusCode};
use instant_acme::{BodyWrapper, BytesResponse, HttpClient};
use meetpoint_io::dial::Dial;
use meetpoint_io::http;
use meetpoint_io::tls::{TrustedRoots, client_config};
use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_RESPONSE_BYTES: usize = 256 * 1024;
/// RFC 8555, section 6.1, requires one.
const USER_AGENT: &str = concat!("meetpoint/", env!("CARGO_PKG_VERSION"));

/// Clones share their state.
#[derive(Clone)]
pub(crate) struct Client {
    tls: TlsConnector,
    /// The errors of the ACME library have no headers, so the delay is kept here.
    retry_after: Arc<Mutex<Option<Duration>>>,
}

impl Client {
    pub(crate) async fn new() -> io::Result<Self> {
        let roots = tokio::task::spawn_blocking(|| TrustedRoots::system(&[])).await?;
        if roots.count() == 0 {
            return Err(io::Error::other(
                "no root certificates found on this machine; install ca-certificates or set SSL_CERT_FILE",
            ));
        }

        let config = client_config(move |certificate| roots.verify(certificate)).map_err(io::Error::other)?;
        Ok(Self { tls: Arc::new(config).into(), retry_after: Arc::default() })
    }

    /// The delay that the authority has asked for at a rate limit or an overload (RFC 8555, section 6.6).
    pub(crate) fn retry_after_s(&self) -> Option<u64> {
        self.retry_after.lock().map(|delay| delay.as_secs())
    }

    pub(crate) async fn get(&self, url: &str) -> io::Result<Response<Bytes>> {
        self.send(Request::get(url).body(BodyWrapper::default()).map_err(io::Error::other)?).await
    }

    async fn send(&self, request: Request<BodyWrapper<Bytes>>) -> io::Result<Response<Bytes>> {
        let response = timeout(REQUEST_TIMEOUT, exchange(&self.tls, request)).await??;
        if matches!(response.status(), StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
            *self.retry_after.lock() = http::retry_after(response.headers(), SystemTime::now());
        }
        Ok(response)
    }
}

impl HttpClient for Client {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, instant_acme::Error>> {
        let client = self.clone();
        let host = request.uri().host().unwrap_or_default().to_owned();
        Box::pin(async move {
            let response = client.send(request).await;
            let failed = |error| {
                instant_acme::Error::Other(
                    format!("request to the certificate authority at {host} failed: {error}").into(),
                )
            };
            response.map(|response| response.map(Full::new).into()).map_err(failed)
        })
    }
}

async fn exchange(tls: &TlsConnector, request: Request<BodyWrapper<Bytes>>) -> io::Result<Response<Bytes>> {
    let (head, body) = request.into_parts();
    let (authority, target) =
        head.uri.authority().zip(head.uri.path_and_query()).ok_or(io::ErrorKind::InvalidInput)?;
    let mut request = http::Request::new(head.method.clone(), authority, target.as_str())
        .header("User-Agent", USER_AGENT)
        .close();
    if let Some(kind) = head.headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok()) {
        request = request.header("Content-Type", kind);
    }
    if head.method == Method::POST {
        let Ok(body) = body.collect().await;
        request = request.body(body.to_bytes());
    }
    let host = authority.host().trim_matches(['[', ']']);
    let tcp = Dial::new(host, authority.port_u16().unwrap_or(443)).connect(true).await?.stream;
    let stream = tls.connect(ServerName::try_from(host.to_owned()).map_err(io::Error::other)?, tcp).await?;
    let answer = http::exchange(stream, &request, MAX_RESPONSE_BYTES).await.map_err(io::Error::other)?;
    let mut response = Response::new(Bytes::from(answer.body));
    (*response.status_mut(), *response.headers_mut()) = (answer.status, answer.headers);
    Ok(response)
}
