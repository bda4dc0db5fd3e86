//! Discovery of servers from a list that is fetched by HTTP.

use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::shown::without_passwords;
use thiserror::Error;

use super::{Search, SeedSource, Seeds, SourceError, text};
use crate::network::http::{self, HttpError, Request};
use crate::server::stream::{self, OpenError, OpenOptions};
use crate::server::tls::{Pins, Roots};
use crate::server::url::{ServerUrl, UrlError};

/// How often the list is fetched again.
const FETCH_INTERVAL: Duration = Duration::from_secs(60);

/// Why a list can't be fetched.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum HttpListError {
    /// The text is not a valid URL.
    #[error("invalid server list URL {}: {source}", without_passwords(given))]
    Url {
        /// The text that was given.
        given: String,
        /// The fault in it.
        r#source: UrlError,
    },
    /// The connection failed. Plain HTTP to another machine is refused, as it is to a server.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// No usable response arrived.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// The response has this error status.
    #[error("request failed with HTTP {0}")]
    Status(u16),
}

/// A URL at which there is a list of servers: a JSON array, or lines as in a [`SeedFile`](super::SeedFile). It is fetched again
/// every minute, and every 15 seconds while the node has no server.
///
/// A list that was fetched by https may name fingerprints of servers; the certificate has to be valid under this machine's
/// roots, or of a known fingerprint. In a list that came by plain HTTP, which is allowed on this machine only unless the user
/// says so, fingerprints do not count.
#[derive(Debug, Clone)]
pub struct HttpList {
    server: ServerUrl,
    path: String,
    pins: Pins,
    insecure_http: bool,
    interval: Duration,
}

impl HttpList {
    /// A source for the list at this URL: `https://HOST[:PORT]/PATH`.
    ///
    /// # Errors
    /// [`HttpListError::Url`]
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

    /// Pins the web server's certificate, if no public authority vouches for it. May be called several times.
    #[must_use]
    pub fn fingerprint(mut self, fingerprint: Fingerprint) -> Self {
        self.pins = self.pins.with(fingerprint);
        self
    }

    /// Allows plain HTTP to another machine.
    #[must_use]
    pub fn insecure_http(mut self, allow: bool) -> Self {
        self.insecure_http = allow;
        self
    }

    /// Sets how often the list is fetched.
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
            roots: Roots::Native,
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
