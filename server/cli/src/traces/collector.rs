//! The collector, as the variables of OpenTelemetry's exporter specification name it, and the request to it.

use std::time::Duration;

use hyper::Uri;
use meetpoint::{ServerUrl, open_private_stream, open_stream};
use meetpoint_io::http::{self, Method, Request};
use percent_encoding::percent_decode_str;
use tokio::time::timeout;

/// The timeout of an export, unless a variable sets another.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Where spans go.
#[derive(Debug)]
pub(super) struct Collector {
    server: ServerUrl,
    /// Without its body. Its `Debug` leaves out the headers, which hold keys.
    request: Request,
    timeout: Duration,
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
            return Err("OTEL_EXPORTER_OTLP_PROTOCOL: gRPC is not supported; give http/protobuf and the collector's HTTP port, usually 4318".to_owned());
        }
        let is_base = get("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT").is_none();
        let (server, target) = parse_endpoint(&endpoint, is_base).ok_or(
            "OTEL_EXPORTER_OTLP_ENDPOINT: expected a URL without user and password, such as http://localhost:4318",
        )?;
        let request = Request::new(Method::POST, server.authority(), target)
            .header("Content-Type", "application/x-protobuf")
            .header("User-Agent", concat!("meetpoint/", env!("CARGO_PKG_VERSION")))
            .close();
        let request = with_headers(request, &setting("HEADERS").unwrap_or_default())
            .ok_or("OTEL_EXPORTER_OTLP_HEADERS: expected NAME=VALUE, with commas between them")?;
        let timeout_ms = setting("TIMEOUT").and_then(|ms| ms.parse().ok()).filter(|ms| *ms > 0);
        Ok(Some(Self { server, request, timeout: timeout_ms.map_or(EXPORT_TIMEOUT, Duration::from_millis) }))
    }

    /// Sends one batch. A sealed node reaches a collector only in the private network.
    pub(super) async fn post(&self, body: Vec<u8>, is_sealed: bool) -> Result<(), String> {
        let server = &self.server;
        let exchange = async {
            let stream = match is_sealed {
                true => open_private_stream(server).await,
                false => open_stream(server, None, true).await,
            };
            let request = self.request.clone().body(body);
            let response = http::send(stream.map_err(|error| error.to_string())?, &request).await;
            match response
                .map_err(|error| format!("{server}: {error}; is that the collector's port for HTTP?"))?
                .status
            {
                status if status.is_success() => Ok(()),
                status if status.as_u16() == 404 => Err(format!(
                    "{server} answered {status}: /v1/traces is added to OTEL_EXPORTER_OTLP_ENDPOINT, but not to OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"
                )),
                status => Err(format!("{server} answered {status}")),
            }
        };
        timeout(self.timeout, exchange)
            .await
            .unwrap_or_else(|_| Err(format!("{server} did not answer in time")))
    }
}

/// The server and the request's target. A base URL, which is for all signals, gets the path for traces.
fn parse_endpoint(endpoint: &str, is_base: bool) -> Option<(ServerUrl, String)> {
    let uri: Uri = endpoint.parse().ok()?;
    let server = format!("{}://{}", uri.scheme_str()?, uri.authority()?).parse().ok()?;
    let path = if is_base {
        format!("{}/v1/traces", uri.path().trim_end_matches('/'))
    } else {
        uri.path().to_owned()
    };
    Some((server, uri.query().map_or_else(|| path.clone(), |query| format!("{path}?{query}"))))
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
mod tests {
    use super::*;

    #[test]
    fn variables_name_the_collector() {
        const BASE: &str = "ENDPOINT=http://c:4318";
        // The variables without `OTEL_EXPORTER_OTLP_`, and a part of the request or the error.
        let cases: [(&[&str], &str); 13] = [
            (&[], "off"),
            (&["ENDPOINT= "], "off"),
            (&[BASE, "OTEL_SDK_DISABLED=TRUE"], "off"),
            (&[BASE, "OTEL_TRACES_EXPORTER=none"], "off"),
            (&[BASE], "POST /v1/traces HTTP/1.1\r\nHost: c:4318\r\n"),
            (&["ENDPOINT=\"https://c/otlp/\""], "POST /otlp/v1/traces HTTP/1.1\r\nHost: c:443\r\n"),
            (&[BASE, "TRACES_ENDPOINT=http://[::1]:1"], "POST / HTTP/1.1\r\nHost: [::1]:1\r\n"),
            (&["TRACES_ENDPOINT=http://c/in?a=1"], "POST /in?a=1 "),
            (
                &[BASE, "HEADERS=Authorization=Basic%20YQ==, x = 1,"],
                "\r\nAuthorization: Basic YQ==\r\nx: 1\r\n",
            ),
            (&[BASE, "HEADERS=x=1%0D%0Ay: 2"], "expected NAME=VALUE"),
            (&[BASE, "PROTOCOL=grpc"], "4318"),
            (&["ENDPOINT=c:4318"], "expected a URL"),
            (&["ENDPOINT=http://user:word@c"], "without user and password"),
        ];
        for (variables, expect) in cases {
            let variable = |name: &str| {
                let name = name.trim_start_matches("OTEL_EXPORTER_OTLP_");
                variables.iter().find_map(|set| Some(set.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
            };
            let found = match Collector::named_by(variable) {
                Ok(Some(collector)) => String::from_utf8(collector.request.encode().unwrap()).unwrap(),
                Ok(None) => "off".to_owned(),
                Err(error) => error,
            };
            assert!(found.contains(expect), "{variables:?}: {found}");
        }
    }
}
