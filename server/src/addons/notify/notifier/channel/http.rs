//! Delivery by HTTP: webhooks, ntfy, Slack, Discord and Matrix.
//!
//! Redirects are not followed, because they would take token and notification to another host, or turn the request into a `GET`.

use std::time::{Duration, SystemTime};

use data_encoding::BASE64;
use hmac::{Hmac, KeyInit as _, Mac as _};
use meetpoint_io::ByteStream;
use meetpoint_io::dial::HttpConnection;
use meetpoint_io::http::{self, Method, Request, StatusCode};
use meetpoint_io::proxy::Proxy;
use meetpoint_proto::url::segment;
use rustls::pki_types::CertificateDer;
use serde_json::json;
use sha2::Sha256;
use tokio::time::timeout;
use url::{Position, Url};

use super::stream;
use crate::addons::notify::config::HttpFormat;
use crate::addons::notify::notifier::notification::Notification;
use crate::addons::notify::notifier::outbox::{Failure, Retry};
use crate::util::clock::UnixMs;

/// How long the body of a refusal may take. It only adds to the explanation.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);
const JSON: &str = "application/json";
/// Discord refuses a message of more than 2,000 characters. The rest is room for the code block.
const MAX_DISCORD_BYTES: usize = 1990;

/// A connection for one request.
pub(in crate::addons::notify::notifier) struct Connection<'a> {
    stream: Box<dyn ByteStream>,
    forwarder: Option<Proxy>,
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
    let HttpConnection { stream: tcp, forwarder } =
        stream::web(host, url.port_or_known_default().unwrap_or_default(), url.scheme() != "http").await?;
    let stream = match url.scheme() {
        "http" => tcp,
        _ => Box::new(stream::tls(tcp, host, roots).await?),
    };
    Ok(Connection { stream, forwarder, url, authorization, format })
}

impl Connection<'_> {
    pub(super) async fn send(self, notification: &Notification) -> Result<(), Failure> {
        let mut request = request(UnixMs::now(), self.url, self.format, notification)
            .header("User-Agent", concat!("meetpoint/", env!("CARGO_PKG_VERSION")))
            .via(self.forwarder.as_ref())
            .close();
        if let Some(authorization) = self.authorization {
            request = request.header("Authorization", authorization);
        }
        let response = http::send(self.stream, &request).await;
        let mut response = response.map_err(|error| Failure::new(format!("request failed: {error}")))?;
        if response.status.is_success() {
            return Ok(());
        }
        let wait = http::retry_after(&response.headers, SystemTime::now()).unwrap_or_default();
        let mut failure = refusal(self.format, response.status, wait);
        if let Some(proxy) = &self.forwarder {
            failure.reason = format!("{}; this response may come from the proxy {proxy}", failure.reason);
        }
        match timeout(BODY_TIMEOUT, response.chunk()).await {
            Ok(Ok(Some(body))) => Err(failure.answer(&String::from_utf8_lossy(&body))),
            _ => Err(failure),
        }
    }
}

fn refusal(format: &HttpFormat, status: StatusCode, retry_after: Duration) -> Failure {
    let (remedy, retry) = match status.as_u16() {
        300..400 => (" (redirects are not followed; use the final URL)", Retry::After(retry_after)),
        401 if matches!(format, HttpFormat::Matrix { .. }) => (
            " (access tokens copied from a Matrix client expire; get a long-lived token from the \
             homeserver's /_matrix/client/v3/login endpoint instead)",
            Retry::After(retry_after),
        ),
        401 | 403 => (" (check the token or password and its permissions)", Retry::After(retry_after)),
        407 => (" (check the username and password in the proxy URL)", Retry::After(retry_after)),
        410 => (" (the URL is no longer valid; configure a new one)", Retry::Never),
        404 | 405 => (" (check the URL)", Retry::After(retry_after)),
        400 | 413 | 422 => ("", Retry::Never),
        _ => ("", Retry::After(retry_after)),
    };
    Failure::new(format!("the receiver returned HTTP {status}{remedy}")).retry(retry)
}

/// The request in the format of a service.
fn request(now: UnixMs, url: &Url, format: &HttpFormat, notification: &Notification) -> Request {
    let Notification { id, title, text, is_problem, .. } = notification;
    let host = &url[Position::BeforeHost..Position::AfterPort];
    let post = Request::new(Method::POST, host, &url[Position::BeforePath..Position::AfterQuery]);
    let message = format!("{title}\n{text}");
    match format {
        // A code block keeps Discord from rendering the names of nodes as markup or links.
        HttpFormat::Webhook { .. } | HttpFormat::Slack if is_discord(url) => {
            let text = message[..message.floor_char_boundary(MAX_DISCORD_BYTES)].replace('`', "'");
            let body = json!({ "content": format!("```\n{text}\n```"), "allowed_mentions": { "parse": [] } });
            post.header("Content-Type", JSON).body(body.to_string())
        }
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

/// True for a webhook's URL as Discord shows it. With `/slack` at its end, Discord takes Slack's format instead.
fn is_discord(url: &Url) -> bool {
    let labels: Vec<&str> = url.domain().unwrap_or_default().split('.').collect();
    let segments: Vec<&str> = url.path().split_terminator('/').collect();
    matches!(labels[..], [.., "discord" | "discordapp", "com"])
        && matches!(segments[..], [.., "webhooks", _, _])
}

/// The symmetric signature of Standard Webhooks.
fn signature(key: &[u8], id: &str, timestamp: i64, body: &str) -> String {
    #[allow(clippy::expect_used, reason = "HMAC accepts keys of any length")]
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC accepts keys of any length");
    let mac = mac.chain_update(format!("{id}.{timestamp}.{body}"));
    format!("v1,{}", BASE64.encode(&mac.finalize().into_bytes()))
}

#[cfg(test)]
mod tests {
    use serde_json::Value;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;
    use crate::addons::notify::notifier::notification::Content;

    /// Sends a long, hostile text to a receiver that answers with `head`. Returns the request's body and the outcome.
    async fn exchange(url: &str, format: &HttpFormat, head: &str) -> (Value, Result<(), Failure>) {
        let mut notification = Notification::new("id".to_owned(), UnixMs(0), "server", Content::test());
        notification.text = "``` @everyone é".repeat(200);
        let (near, mut far) = duplex(1 << 16);
        far.write_all(format!("HTTP/1.1 {head}\r\nContent-Length: 0\r\n\r\n").as_bytes()).await.unwrap();
        let url = &url.parse().unwrap();
        let outcome =
            Connection { stream: Box::new(near), forwarder: None, url, authorization: None, format }
                .send(&notification)
                .await;
        let mut request = String::new();
        far.read_to_string(&mut request).await.unwrap();
        (serde_json::from_str(request.split_once("\r\n\r\n").unwrap().1).unwrap(), outcome)
    }

    #[tokio::test]
    async fn discord_gets_plain_text_in_its_own_format() {
        for (url, format) in [
            ("https://discord.com/api/webhooks/1/key", HttpFormat::Webhook { key: None }),
            ("https://ptb.discordapp.com/api/v10/webhooks/1/key/?thread_id=2", HttpFormat::Slack),
        ] {
            let (body, _) = exchange(url, &format, "200 OK").await;
            let content = body["content"].as_str().unwrap();
            assert!(content.starts_with("```\nTest notification") && content.len() <= 2000, "{content}");
            assert_eq!(content.matches("```").count(), 2);
            assert_eq!(body["allowed_mentions"], json!({ "parse": [] }));
        }
        for url in ["https://discord.com/api/webhooks/1/key/slack", "https://example.org/api/webhooks/1/key"]
        {
            assert!(exchange(url, &HttpFormat::Slack, "200 OK").await.0["text"].is_string(), "{url}");
        }
    }

    #[tokio::test]
    async fn refusal_decides_the_next_attempt_and_the_remedy() {
        const DATED: &str =
            "503 Busy\r\nDate: Thu, 01 Jan 2026 00:00:00 GMT\r\nRetry-After: Thu, 01 Jan 2026 00:10:00 GMT";
        let matrix = HttpFormat::Matrix { room: "!room".to_owned() };
        for (head, retry, part) in [
            (DATED, Retry::After(Duration::from_secs(600)), "503"),
            ("410 Gone", Retry::Never, "no longer valid"),
            ("401 Unauthorized", Retry::After(Duration::ZERO), "expire;"),
        ] {
            let failure = exchange("https://example.org", &matrix, head).await.1.unwrap_err();
            assert!(failure.reason.contains(part), "{failure:?}");
            assert_eq!(failure.clone().retry(retry), failure);
        }
    }
}
