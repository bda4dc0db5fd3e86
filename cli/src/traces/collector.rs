//! Reads the collector settings from the standard OpenTelemetry exporter variables and sends export
//! requests to the collector.

use std::io::Read as _;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use flate2::Compression;
use flate2::read::GzEncoder;
use hyper::Uri;
use meetpoint::{ServerUrl, open_private_stream};
use meetpoint_io::dial::{Dial, HttpConnection};
use meetpoint_io::http::{self, Method, Request, StatusCode};
use percent_encoding::percent_decode_str;
use rustls::ClientConfig;
use tokio::time::{Instant, sleep, timeout};

use super::tls;

/// The wait before the first repetition of a batch. It doubles with each further one.
const FIRST_BACKOFF: Duration = Duration::from_millis(500);
/// The timeout of an export, unless a variable sets another.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Where spans go.
#[derive(Debug)]
pub(super) struct Collector {
    endpoint: Endpoint,
    tls: Option<Arc<ClientConfig>>,
    is_gzip: bool,
    /// The export request without its body. Its `Debug` omits the headers, which hold keys.
    request: Request,
    timeout: Duration,
}

/// The parts of a collector's URL.
#[derive(Debug)]
struct Endpoint {
    is_tls: bool,
    host: String,
    port: u16,
    /// Host and port with the scheme `http`, to which the SDK connects without its own TLS.
    tcp: ServerUrl,
}

impl Collector {
    /// The collector that the variables name, if any. An error does not repeat a value, which may hold a secret.
    pub(super) fn named_by(variable: impl Fn(&str) -> Option<String>) -> Result<Option<Self>, String> {
        let get = |name: &str| {
            // `docker run --env-file` passes on quotes.
            let value = variable(name)?.trim().trim_matches(['"', '\'']).to_owned();
            Some(value).filter(|value| !value.is_empty())
        };
        let is = |value: Option<String>, word: &str| {
            value.map(|value| value.split(',').any(|one| one.trim().eq_ignore_ascii_case(word)))
        };
        let setting = |name: &str| {
            get(&format!("OTEL_EXPORTER_OTLP_TRACES_{name}"))
                .or_else(|| get(&format!("OTEL_EXPORTER_OTLP_{name}")))
        };
        let is_off = is(get("OTEL_SDK_DISABLED"), "true") == Some(true)
            || is(get("OTEL_TRACES_EXPORTER"), "otlp") == Some(false);
        let Some(endpoint) = setting("ENDPOINT").filter(|_| !is_off) else { return Ok(None) };
        if is(setting("PROTOCOL"), "grpc") == Some(true) {
            return Err("OTEL_EXPORTER_OTLP_PROTOCOL: gRPC is not supported; use http/protobuf with the \
                collector's HTTP port (usually 4318)"
                .to_owned());
        }
        let is_base = get("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT").is_none();
        let (endpoint, target) = parse_endpoint(&endpoint, is_base).ok_or(
            "invalid OTEL_EXPORTER_OTLP_ENDPOINT: expected a URL without a username or password, \
             such as http://localhost:4318",
        )?;
        let mut request = Request::new(Method::POST, endpoint.tcp.authority(), target)
            .header("Content-Type", "application/x-protobuf")
            .header("User-Agent", concat!("meetpoint/", env!("CARGO_PKG_VERSION")))
            .close();
        let is_gzip = is(setting("COMPRESSION"), "gzip") == Some(true);
        if is_gzip {
            request = request.header("Content-Encoding", "gzip");
        }
        let request = with_headers(request, &setting("HEADERS").unwrap_or_default())
            .ok_or("invalid OTEL_EXPORTER_OTLP_HEADERS: expected NAME=VALUE pairs separated by commas")?;
        let timeout_ms = setting("TIMEOUT").and_then(|ms| ms.parse().ok()).filter(|ms| *ms > 0);
        let timeout = timeout_ms.map_or(EXPORT_TIMEOUT, Duration::from_millis);
        let tls = endpoint.is_tls.then(|| tls::config(setting)).transpose()?;
        Ok(Some(Self { endpoint, tls, is_gzip, request, timeout }))
    }

    /// Sends one batch, and repeats it within the timeout while the collector is busy.
    pub(super) async fn post(&self, body: Vec<u8>, is_sealed: bool) -> Result<(), String> {
        let server = self.endpoint.tcp.authority();
        let request = self.request.clone().body(if self.is_gzip { gzip(&body)? } else { body });
        let start = Instant::now();
        let remaining = || self.timeout.saturating_sub(start.elapsed());
        let mut backoff = FIRST_BACKOFF;
        loop {
            let answer = timeout(remaining(), Box::pin(self.exchange(&request, is_sealed))).await;
            let (status, retry_after) = answer.map_err(|_| format!("request to {server} timed out"))??;
            let jitter =
                backoff.mul_f64(f64::from(getrandom::u32().unwrap_or_default()) / f64::from(u32::MAX));
            let wait = retry_after.max(backoff + jitter);
            match status.as_u16() {
                200..300 => return Ok(()),
                // OTLP allows a repetition only for these.
                429 | 502..=504 if wait < remaining() => sleep(wait).await,
                404 => {
                    return Err(format!(
                        "{server} returned {status}; note that /v1/traces is appended to \
                         OTEL_EXPORTER_OTLP_ENDPOINT, but not to OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"
                    ));
                }
                _ => return Err(format!("{server} returned {status}")),
            }
            backoff *= 2;
        }
    }

    /// Makes one request. Returns the status, and the wait that the collector asks for.
    async fn exchange(&self, request: &Request, is_sealed: bool) -> Result<(StatusCode, Duration), String> {
        let HttpConnection { mut stream, forwarder } = self.endpoint.connect(is_sealed).await?;
        if let Some(config) = &self.tls {
            stream = tls::handshake(config, &self.endpoint.host, stream).await?;
        }

        let request = request.clone().via(forwarder.as_ref());
        let response = http::send(stream, &request).await.map_err(|error| {
            format!(
                "request to {} failed: {error}; check that this is the collector's HTTP port",
                self.endpoint.tcp.authority()
            )
        })?;
        Ok((response.status, http::retry_after(&response.headers, SystemTime::now()).unwrap_or_default()))
    }
}

impl Endpoint {
    /// Connects by TCP. A sealed node reaches a collector only in the private network.
    async fn connect(&self, is_sealed: bool) -> Result<HttpConnection, String> {
        if is_sealed {
            let stream = open_private_stream(&self.tcp).await.map_err(|error| error.to_string())?;
            return Ok(HttpConnection { stream: Box::new(stream), forwarder: None });
        }

        let connected = Dial::new(&self.host, self.port).connect_http(self.is_tls).await;
        connected.map_err(|error| format!("failed to connect to {}: {error}", self.tcp.authority()))
    }
}

fn gzip(body: &[u8]) -> Result<Vec<u8>, String> {
    let mut compressed = Vec::new();
    GzEncoder::new(body, Compression::fast())
        .read_to_end(&mut compressed)
        .map_err(|error| error.to_string())?;
    Ok(compressed)
}

/// The endpoint and the request's target. A base URL, which is for all signals, gets the path for traces.
fn parse_endpoint(url: &str, is_base: bool) -> Option<(Endpoint, String)> {
    let uri: Uri = url.parse().ok()?;
    let server: ServerUrl = format!("{}://{}", uri.scheme_str()?, uri.authority()?).parse().ok()?;
    let authority = server.authority();
    let (host, port) = authority.rsplit_once(':')?;
    let endpoint = Endpoint {
        is_tls: uri.scheme_str() != Some("http"),
        host: host.trim_matches(['[', ']']).to_owned(),
        port: port.parse().ok()?,
        tcp: format!("http://{authority}").parse().ok()?,
    };
    let path = if is_base {
        format!("{}/v1/traces", uri.path().trim_end_matches('/'))
    } else {
        uri.path().to_owned()
    };
    Some((endpoint, uri.query().map_or_else(|| path.clone(), |query| format!("{path}?{query}"))))
}

/// Adds headers from a list of `NAME=VALUE` with percent-encoded values.
fn with_headers(mut request: Request, list: &str) -> Option<Request> {
    for header in list.split(',').filter(|header| !header.trim().is_empty()) {
        let (name, value) = header.split_once('=')?;
        request = request.header(name.trim(), percent_decode_str(value.trim()).decode_utf8().ok()?);
    }
    request.encode().is_ok().then_some(request)
}

#[cfg(test)]
mod tests;
