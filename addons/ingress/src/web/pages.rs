//! The responses of the ingress itself. They show no text of a visitor or a node.

use std::time::{Duration, SystemTime};

use hyper::header::{ACCEPT, CACHE_CONTROL, CONTENT_TYPE, LOCATION, RETRY_AFTER, WWW_AUTHENTICATE};
use hyper::{HeaderMap, Response, StatusCode};

use super::bodies::ResponseBody;
use crate::guard::{Denial, WRONG_PASSWORD_WINDOW};
use crate::route::Full;

const RETRY_AFTER_AWAY: Duration = Duration::from_secs(30);
const RETRY_AFTER_FULL: Duration = Duration::from_secs(5);
const HTML_HEAD: &str = "<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport content='width=device-width'>\
                         <meta name=color-scheme content='light dark'>\
                         <style>body{font:1.1rem/1.5 system-ui,sans-serif;max-width:36rem;margin:15vh auto;padding:0 1.5rem}</style>";

/// A response that no service has made.
#[derive(Debug)]
pub(super) enum Page {
    Moved(String),
    NoHost,
    NoVisitor,
    /// A proxy has ended TLS, and the server is not configured for that.
    UnknownProxy,
    Unknown,
    /// The name's TLS ends elsewhere, and the browser has used the connection of another name.
    Misdirected,
    Connect,
    Denied(Denial),
    Full(Full),
    Away(SystemTime),
    ServiceFailed,
}

pub(super) fn wants_html(request: &HeaderMap) -> bool {
    request.get(ACCEPT).is_some_and(|accept| accept.as_bytes().starts_with(b"text/html"))
}

impl Page {
    fn status_and_text(&self) -> (StatusCode, String) {
        let busy = StatusCode::SERVICE_UNAVAILABLE;
        let (status, text) = match self {
            Self::Moved(_) => (StatusCode::PERMANENT_REDIRECT, "This site uses HTTPS."),
            Self::NoHost => (StatusCode::BAD_REQUEST, "The request does not specify a host."),
            Self::NoVisitor => {
                (StatusCode::BAD_REQUEST, "The X-Forwarded-For header does not contain a valid address.")
            }
            Self::UnknownProxy => (
                StatusCode::BAD_GATEWAY,
                "A proxy in front of this server is terminating TLS. To allow this, start the \
                 server with --public-proxy http and --trusted-proxy.",
            ),
            Self::Unknown => (StatusCode::NOT_FOUND, "No site is published at this address."),
            Self::Misdirected => (
                StatusCode::MISDIRECTED_REQUEST,
                "This connection was opened for a different host name. Retry on a new connection.",
            ),
            Self::Connect => (StatusCode::METHOD_NOT_ALLOWED, "This server is not a forward proxy."),
            Self::Denied(Denial::PasswordNeeded) => {
                (StatusCode::UNAUTHORIZED, "This site requires a password. You can enter any user name.")
            }
            Self::Denied(Denial::LinkNeeded) => (
                StatusCode::FORBIDDEN,
                "This site requires a valid access link. If your link has expired or was revoked, ask \
                 for a new one.",
            ),
            Self::Denied(Denial::TooManyAttempts) => {
                (StatusCode::TOO_MANY_REQUESTS, "Too many incorrect passwords. Try again in a minute.")
            }
            Self::Full(Full::Visitor) => {
                (StatusCode::TOO_MANY_REQUESTS, "Too many concurrent requests from your IP address.")
            }
            Self::Full(Full::Offer) => (busy, "This site has reached the visitor limit set by its owner."),
            Self::Full(Full::Node) => (busy, "The machine hosting this site has reached its visitor limit."),
            Self::Full(Full::Ingress) => (busy, "The server has reached its visitor limit."),
            Self::ServiceFailed => (
                StatusCode::BAD_GATEWAY,
                "The machine hosting this site is online, but the service did not return a valid response.",
            ),
            Self::Away(since) => {
                let since = httpdate::fmt_http_date(*since);
                return (
                    busy,
                    format!("The machine hosting this site has been offline since {since}. Try again later."),
                );
            }
        };
        (status, text.to_owned())
    }

    pub(super) fn response(self, as_html: bool) -> Response<ResponseBody> {
        let (status, text) = self.status_and_text();
        let head = Response::builder().status(status).header(CACHE_CONTROL, "no-store");
        let head = match self {
            Self::Moved(url) => head.header(LOCATION, url.as_bytes()),
            Self::Denied(Denial::PasswordNeeded) => {
                head.header(WWW_AUTHENTICATE, r#"Basic realm="Visitors", charset="UTF-8""#)
            }
            Self::Denied(Denial::TooManyAttempts) => {
                head.header(RETRY_AFTER, WRONG_PASSWORD_WINDOW.as_secs())
            }
            Self::Full(_) => head.header(RETRY_AFTER, RETRY_AFTER_FULL.as_secs()),
            Self::Away(_) => head.header(RETRY_AFTER, RETRY_AFTER_AWAY.as_secs()),
            _ => head,
        };
        let title = status.canonical_reason().unwrap_or_default();
        let (kind, body) = match as_html {
            true => (
                "text/html",
                format!("{HTML_HEAD}<title>{title}</title><main><h1>{title}</h1><p>{text}</main>\n"),
            ),
            false => ("text/plain", format!("{text}\n")),
        };
        // Building the response fails only if a redirect's target is not a valid header value.
        head.header(CONTENT_TYPE, kind)
            .body(ResponseBody::text(body))
            .unwrap_or_else(|_| Self::NoHost.response(as_html))
    }
}
