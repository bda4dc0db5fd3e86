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
            Self::NoHost => (StatusCode::BAD_REQUEST, "The request names no host."),
            Self::NoVisitor => (StatusCode::BAD_REQUEST, "X-Forwarded-For names no valid address."),
            Self::UnknownProxy => (
                StatusCode::BAD_GATEWAY,
                "A proxy has ended TLS. The server needs --public-proxy http and --trusted-proxy for that.",
            ),
            Self::Unknown => (StatusCode::NOT_FOUND, "Nothing is published under this name."),
            Self::Misdirected => {
                (StatusCode::MISDIRECTED_REQUEST, "This name needs a connection of its own.")
            }
            Self::Connect => (StatusCode::METHOD_NOT_ALLOWED, "This server is no forward proxy."),
            Self::Denied(Denial::PasswordNeeded) => {
                (StatusCode::UNAUTHORIZED, "This site needs its password. The user name does not matter.")
            }
            Self::Denied(Denial::LinkNeeded) => (
                StatusCode::FORBIDDEN,
                "This site needs a valid link. If yours has ended, ask for a new one.",
            ),
            Self::Denied(Denial::TooManyAttempts) => {
                (StatusCode::TOO_MANY_REQUESTS, "Too many passwords were wrong. Try again in a minute.")
            }
            Self::Full(Full::Visitor) => {
                (StatusCode::TOO_MANY_REQUESTS, "Your address has too many open requests.")
            }
            Self::Full(Full::Offer) => (busy, "This site has as many visitors as its owner allows."),
            Self::Full(Full::Node) => {
                (busy, "This site's machine has as many visitors as the server allows it.")
            }
            Self::Full(Full::Ingress) => (busy, "The server has as many visitors as it can take."),
            Self::ServiceFailed => (
                StatusCode::BAD_GATEWAY,
                "This site's machine is online, but its service gives no valid answer.",
            ),
            Self::Away(since) => {
                let since = httpdate::fmt_http_date(*since);
                return (
                    busy,
                    format!("This site's machine has been offline since {since}. Try again later."),
                );
            }
        };
        (status, text.to_owned())
    }

    pub(super) fn response(self, as_html: bool) -> Response<ResponseBody> {
        let (status, text) = self.status_and_text();
        let head = Response::builder().status(status).header(CACHE_CONTROL, "no-store");
        let head = match self {
            Self::Moved(url) => head.header(LOCATION, url),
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
