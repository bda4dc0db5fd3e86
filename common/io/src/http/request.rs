//! A builder for HTTP/1 requests.

use std::fmt;

use super::{Bytes, Error, Method};
#[cfg(not(target_family = "wasm"))]
use crate::proxy::Proxy;

/// An HTTP/1 request. Headers are sent in the order and spelling given, because some routers depend on both.
#[derive(Clone)]
#[must_use]
pub struct Request {
    method: Method,
    target: String,
    version: &'static str,
    headers: Vec<(String, String)>,
    body: Bytes,
}

impl Request {
    /// An HTTP/1.1 request with a `Host` header and no body. `target` is the path with its query, percent-encoded.
    pub fn new(method: Method, host: impl fmt::Display, target: impl Into<String>) -> Self {
        let headers = vec![("Host".to_owned(), host.to_string())];
        Self { method, target: target.into(), version: "HTTP/1.1", headers, body: Bytes::new() }
    }

    /// A `GET` request; see [`new`](Self::new).
    pub fn get(host: impl fmt::Display, target: impl Into<String>) -> Self {
        Self::new(Method::GET, host, target)
    }

    /// Sends the request as HTTP/1.0.
    pub fn http_1_0(mut self) -> Self {
        self.version = "HTTP/1.0";
        self
    }

    /// Adds a header.
    pub fn header(mut self, name: &str, value: impl fmt::Display) -> Self {
        self.headers.push((name.to_owned(), value.to_string()));
        self
    }

    /// Adds `Connection: close`.
    pub fn close(self) -> Self {
        self.header("Connection", "close")
    }

    /// Sets the body and adds its `Content-Length`. Call it at most once.
    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        let len = self.body.len();
        self.header("Content-Length", len)
    }

    /// Addresses a plain HTTP request to the proxy that forwards it, if there is one (RFC 9112,
    /// section 3.2.2).
    #[cfg(not(target_family = "wasm"))]
    pub fn via(mut self, forwarder: Option<&Proxy>) -> Self {
        let Some(proxy) = forwarder else { return self };

        // `Host` is always the first header.
        self.target = format!("http://{}{}", self.headers[0].1, self.target);
        match proxy.authorization() {
            Some(value) => self.header("Proxy-Authorization", value),
            None => self,
        }
    }

    pub(super) fn method(&self) -> &Method {
        &self.method
    }

    /// The request as it is sent.
    ///
    /// # Errors
    /// [`Error::InvalidRequest`] if the target or a header has a character that would end it early, such as a line break.
    pub fn encode(&self) -> Result<Vec<u8>, Error> {
        let Self { method, target, version, headers, body } = self;
        let is_word =
            |text: &str| !text.is_empty() && !text.contains(|c: char| c == ' ' || c.is_ascii_control());
        if !is_word(target) {
            return Err(Error::InvalidRequest);
        }
        let mut head = format!("{method} {target} {version}\r\n");
        for (name, value) in headers {
            if !is_word(name)
                || name.contains(':')
                || value.contains(|c: char| c != '\t' && c.is_ascii_control())
            {
                return Err(Error::InvalidRequest);
            }
            head.extend([name.as_str(), ": ", value.as_str(), "\r\n"]);
        }
        head.push_str("\r\n");
        Ok([head.as_bytes(), &body[..]].concat())
    }
}

/// Headers and body are left out, because they may hold secrets.
impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request")
            .field("method", &self.method)
            .field("target", &self.target)
            .finish_non_exhaustive()
    }
}
