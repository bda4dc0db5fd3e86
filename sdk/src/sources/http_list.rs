//! Server discovery from a list that is fetched over HTTP or HTTPS.

use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::shown::without_passwords;
use thiserror::Error;

use super::{Search, SeedSource, Seeds, SourceError, text};
use crate::network::http::{self, HttpError, Request};
use crate::server::stream::{self, OpenError, OpenOptions};
use crate::server::tls::Pins;
use crate::server::url::{ServerUrl, UrlError};

/// How often the list is fetched again.
const FETCH_INTERVAL: Duration = Duration::from_secs(60);

/// An error that occurred while creating an [`HttpList`] or fetching its list.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum HttpListError {
    /// The URL of the list is invalid.
    #[error("invalid server list URL {}: {source}", without_passwords(given))]
    Url {
        /// The string that could not be parsed.
        given: String,
        /// The reason why the URL is invalid.
        r#source: UrlError,
    },
    /// The connection could not be established.
    ///
    /// This includes attempts to use plain HTTP with another machine when that has not been
    /// allowed.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The request failed or timed out, or the response was not valid HTTP.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// The response had the given HTTP status instead of 200.
    #[error("request failed with HTTP {0}")]
    Status(u16),
}

/// A source that fetches a list of servers from a URL.
///
/// The list uses the same formats as a [`SeedFile`](super::SeedFile). It is fetched every minute by
/// default, and every 15 seconds while the node is disconnected.
///
/// With HTTPS, the web server's certificate must be trusted by the system's root certificates, or
/// match a fingerprint set with [`HttpList::fingerprint`]. The list may then include fingerprints
/// for the servers.
///
/// Plain HTTP is only allowed to the local machine, unless you enable [`HttpList::insecure_http`].
/// Fingerprints in a list that was fetched over plain HTTP are ignored.
#[derive(Debug, Clone)]
pub struct HttpList {
    server: ServerUrl,
    path: String,
    pins: Pins,
    insecure_http: bool,
    interval: Duration,
}

impl HttpList {
    /// Creates a source that fetches the list at `url`, which has the form
    /// `https://HOST[:PORT]/PATH`.
    ///
    /// # Errors
    ///
    /// Returns [`HttpListError::Url`] if `url` is not a valid `http` or `https` URL.
    pub fn new(url: &str) -> Result<Self, HttpListError> {
        let wrong = |source| HttpListError::Url { given: url.to_owned(), source };
        let after_scheme = url.find("://").map_or(0, |at| at + "://".len());
        let path_at = url[after_scheme..].find(['/', '?']).map_or(url.len(), |at| at + after_scheme);
        let (server, path) = url.split_at(path_at);
        let server = server.parse().map_err(wrong)?;
        let path = if path.starts_with('/') { path.to_owned() } else { format!("/{path}") };
        if path.chars().any(|c| !c.is_ascii_graphic()) {
            return Err(wrong(UrlError::new("path must contain only visible ASCII characters")));
        }
        let path = path.split('#').next().unwrap_or("/").to_owned();
        Ok(Self { server, path, pins: Pins::default(), insecure_http: false, interval: FETCH_INTERVAL })
    }

    /// Trusts a web server whose public key matches `fingerprint`.
    ///
    /// Use this if the web server's certificate is not issued by a public certificate authority.
    /// You can call this method several times to trust several keys.
    #[must_use]
    pub fn fingerprint(mut self, fingerprint: Fingerprint) -> Self {
        self.pins = self.pins.with(fingerprint);
        self
    }

    /// Sets whether plain HTTP is allowed if the web server is on another machine.
    ///
    /// The default is `false`. Plain HTTP to the local machine is always allowed.
    #[must_use]
    pub fn insecure_http(mut self, allow: bool) -> Self {
        self.insecure_http = allow;
        self
    }

    /// Sets how often the list is fetched. The default is once a minute.
    #[must_use]
    pub fn interval(mut self, interval: Duration) -> Self {
        self.interval = interval;
        self
    }

    async fn get(&self, seeds: &Seeds) -> Result<(Vec<u8>, bool), HttpListError> {
        let options = OpenOptions {
            server: self.server.clone(),
            tls_name: None,
            pins: self.pins.clone(),
            insecure_http: self.insecure_http,
            secrets: Arc::default(),
            egress: Arc::clone(seeds.egress()),
        };
        let (mut stream, is_secure) = stream::stream(&options).await?;
        let request = Request::get(self.server.authority(), &self.path).http_1_0();
        let request = request.header("Accept", "application/json").close();
        let answer = http::exchange(&mut stream, &request).await?;
        if answer.status == 200 {
            Ok((answer.body, is_secure))
        } else {
            Err(HttpListError::Status(answer.status.as_u16()))
        }
    }
}

impl SeedSource for HttpList {
    fn label(&self) -> String {
        format!("{}{}", self.server, self.path)
    }

    fn search<'a>(&'a self, seeds: &'a Seeds) -> Search<'a> {
        Box::pin(async move {
            loop {
                let (body, is_secure) = self.get(seeds).await.map_err(SourceError::new)?;
                for mut seed in text::any(&body).map_err(SourceError::new)? {
                    seed.fingerprint = seed.fingerprint.filter(|_| is_secure);
                    seeds.tell(seed).await;
                }
                seeds.pause(self.interval).await;
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_split_into_server_and_path() {
        for (url, expect) in [
            ("https://a.example", Some(("https://a.example:443", "/"))),
            ("https://a.example/seeds.json", Some(("https://a.example:443", "/seeds.json"))),
            ("http://127.0.0.1:99/a/b?c=d#e", Some(("http://127.0.0.1:99", "/a/b?c=d"))),
            ("https://[::1]:5?x", Some(("https://[::1]:5", "/?x"))),
            ("a.example/seeds", None),
            ("ftp://a.example/seeds", None),
            ("https://a.example/a b", None),
            ("https://a.example/a\r\nb", None),
            ("", None),
        ] {
            let found = HttpList::new(url).ok().map(|found| (found.server.to_string(), found.path));
            let expect = expect.map(|(server, path)| (server.to_owned(), path.to_owned()));
            assert_eq!(found, expect, "{url}");
        }
    }
}
