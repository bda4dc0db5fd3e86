//! Delivery by HTTP: webhooks, ntfy, Slack and Matrix.
//!
//! Redirects are not followed, because they would take token and notification to another host, or turn the request into a `GET`.

use std::time::Duration;

use data_encoding::BASE64;
use hmac::{Hmac, KeyInit as _, Mac as _};
use meetpoint_io::ByteStream;
use meetpoint_io::http::{self, Method, Request, StatusCode};
use meetpoint_proto::url::segment;
use rustls::pki_types::CertificateDer;
use serde_json::json;
use sha2::Sha256;
use tokio::time::timeout;
use url::{Position, Url};

use super::stream;
use crate::clock::UnixMs;
use crate::config::HttpFormat;
use crate::notify::notification::Notification;
use crate::notify::outbox::{Failure, Retry};

/// How long the body of a refusal may take. It only adds to the explanation.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);
const JSON: &str = "application/json";

/// A connection for one request.
pub(in crate::notify) struct Connection<'a> {
    stream: Box<dyn ByteStream>,
    url: &'a Url,
    authorization: Option<&'a str>,
    format: &'a HttpFormat,
}

pub(super) async fn connect<'a>(
    url: &'a Url,
    authorization: Option<&'a str>,
    format: &'a HttpFormat,
    roots: &[CertificateDer<'static>],
) -> Result<Connection<'a>, Failure> {
    let host = url.host_str().unwrap_or_default();
    let tcp =
        stream::web(host, url.port_or_known_default().unwrap_or_default(), url.scheme() != "http").await?;
    let stream = match url.scheme() {
        "http" => tcp,
        _ => Box::new(stream::tls(tcp, host, roots).await?),
    };
    Ok(Connection { stream, url, authorization, format })
}

impl Connection<'_> {
    pub(super) async fn send(self, notification: &Notification) -> Result<(), Failure> {
        let mut request = request(UnixMs::now(), self.url, self.format, notification)
            .header("User-Agent", concat!("meetpoint/", env!("CARGO_PKG_VERSION")))
            .close();
        if let Some(authorization) = self.authorization {
            request = request.header("Authorization", authorization);
        }
        let response = http::send(self.stream, &request).await;
        let mut response = response.map_err(|error| Failure::new(format!("the request failed: {error}")))?;
        if response.status.is_success() {
            return Ok(());
        }
        let wait_s = response.header("retry-after").and_then(|seconds| seconds.parse().ok());
        let failure = refusal(response.status, Duration::from_secs(wait_s.unwrap_or(0)));
        match timeout(BODY_TIMEOUT, response.chunk()).await {
            Ok(Ok(Some(body))) => Err(failure.answer(&String::from_utf8_lossy(&body))),
            _ => Err(failure),
        }
    }
}

fn refusal(status: StatusCode, retry_after: Duration) -> Failure {
    let (remedy, retry) = match status.as_u16() {
        300..400 => ("; give the URL that it redirects to", Retry::After(retry_after)),
        401 | 403 => ("; check the token or password, and its rights", Retry::After(retry_after)),
        404 | 405 | 410 => ("; check the URL", Retry::After(retry_after)),
        400 | 413 | 422 => ("", Retry::Never),
        _ => ("", Retry::After(retry_after)),
    };
    Failure::new(format!("the receiver answered {status}{remedy}")).retry(retry)
}

/// The request in the format of a service.
fn request(now: UnixMs, url: &Url, format: &HttpFormat, notification: &Notification) -> Request {
    let Notification { id, title, text, is_problem, .. } = notification;
    let host = &url[Position::BeforeHost..Position::AfterPort];
    let post = Request::new(Method::POST, host, &url[Position::BeforePath..Position::AfterQuery]);
    let message = format!("{title}\n{text}");
    match format {
        HttpFormat::Webhook { key } => {
            let (body, timestamp) = (notification.json(), now.0 / 1000);
            let mut post = post.header("webhook-id", id).header("webhook-timestamp", timestamp);
            if let Some(key) = key {
                post = post.header("webhook-signature", signature(key, id, timestamp, &body));
            }
            post.header("Content-Type", JSON).body(body)
        }
        // This form, unlike ntfy's JSON, needs no knowledge of which part of the path is the topic.
        HttpFormat::Ntfy => post
            .header("Title", title)
            .header("Priority", if *is_problem { "high" } else { "default" })
            .header("Tags", if *is_problem { "warning" } else { "white_check_mark" })
            .header("Content-Type", "text/plain; charset=utf-8")
            .body(text.clone()),
        HttpFormat::Slack => {
            let text = message.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
            let body = json!({ "text": text, "mrkdwn": false, "unfurl_links": false });
            post.header("Content-Type", JSON).body(body.to_string())
        }
        // The default push rules of Matrix keep `m.notice` silent. Empty mentions keep a name in the text from being one.
        HttpFormat::Matrix { room } => {
            let (base, room) = (url.path().trim_end_matches('/'), segment(room));
            let path = format!("{base}/_matrix/client/v3/rooms/{room}/send/m.room.message/{id}");
            let body = json!({ "msgtype": "m.text", "body": message, "m.mentions": {} });
            Request::new(Method::PUT, host, path).header("Content-Type", JSON).body(body.to_string())
        }
    }
}

/// The symmetric signature of Standard Webhooks.
fn signature(key: &[u8], id: &str, timestamp: i64, body: &str) -> String {
    #[allow(clippy::expect_used, reason = "HMAC takes keys of any length")]
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("a key of any length");
    let mac = mac.chain_update(format!("{id}.{timestamp}.{body}"));
    format!("v1,{}", BASE64.encode(&mac.finalize().into_bytes()))
}
