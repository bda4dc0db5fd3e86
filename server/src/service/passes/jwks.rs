//! Fetches the public keys of issuers that are configured with a JWKS URL.
//!
//! The most recently fetched keys are stored in the registry, so they remain available during a
//! backend outage, even after a restart or a leader change.
//!
//! Fetches are rate limited. If a pass (JWT) is signed with an unknown key, verification waits for
//! the next fetch instead of failing immediately. Otherwise, an attacker could exhaust the rate
//! limit with forged passes and cause valid passes to be rejected after a key rotation.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use meetpoint_io::dial::Dial;
use meetpoint_io::http::{self, Method, Request};
use meetpoint_io::tls::client_config_trusting;
use rustls::pki_types::ServerName;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_rustls::TlsConnector;
use tracing::warn;
use url::{Host, Position, Url};

use super::keys;
use crate::service::{Service, ServiceError};
use crate::store::issuers::{self, IssuerKey};

/// The least time between two requests to one address.
const FETCH_INTERVAL: Duration = Duration::from_secs(2);
/// Two requests in a row fit into a node's handshake.
const FETCH_TIMEOUT: Duration = Duration::from_secs(4);
/// Passes that wait for one address. Further nodes try again.
const MAX_WAITING: usize = 128;
const MAX_BODY_BYTES: usize = 128 << 10;
const MAX_URL_BYTES: usize = 2_048;

/// A JWKS address, with the state of the requests to it.
pub(crate) struct Jwks {
    url: String,
    waiting: Semaphore,
    /// The start of the last request, and whether it has succeeded. Locked during a request.
    last: Mutex<Option<(Instant, bool)>>,
    error: parking_lot::Mutex<Option<String>>,
}

impl Jwks {
    pub(crate) fn new(url: &str) -> Self {
        Self {
            url: url.to_owned(),
            waiting: Semaphore::new(MAX_WAITING),
            last: Mutex::default(),
            error: parking_lot::Mutex::default(),
        }
    }

    /// Why the last request has failed.
    pub(crate) fn error(&self) -> Option<String> {
        self.error.lock().clone()
    }

    /// Records the outcome of a request, and logs the first failure in a row.
    fn note(&self, error: Option<String>) {
        let mut last = self.error.lock();
        if let (None, Some(error)) = (&*last, &error) {
            warn!(url = %self.url, %error, "failed to fetch issuer keys; continuing with cached keys");
        }
        *last = error;
    }
}

impl Service {
    /// Fetches all keys that are in use again, so that a withdrawn key ends.
    pub(crate) async fn refresh_all_keys(&self) {
        let known = self.issuers();
        let mut requests = Vec::new();
        for issuer in known.iter() {
            requests.extend(
                issuer
                    .jwks
                    .as_ref()
                    .filter(|_| !issuer.row.keys.is_empty())
                    .map(|jwks| self.refresh_keys(jwks)),
            );
        }
        join_all(requests).await;
    }

    /// Waits for a request that begins after this call. Concurrent callers share it.
    pub(super) async fn refresh_keys(&self, jwks: &Jwks) -> Result<(), ServiceError> {
        let asked = Instant::now();
        let _waiting = jwks.waiting.try_acquire().map_err(|_| ServiceError::KeysUnavailable)?;
        let mut last = jwks.last.lock().await;
        match *last {
            Some((begun, has_succeeded)) if begun > asked => {
                return has_succeeded.then_some(()).ok_or(ServiceError::KeysUnavailable);
            }
            Some((begun, _)) => sleep_until(begun + FETCH_INTERVAL).await,
            None => {}
        }
        // The request counts even if its caller goes away.
        let (_, has_succeeded) = last.insert((Instant::now(), false));
        let error = self.update_keys(jwks.url.clone()).await.err();
        *has_succeeded = error.is_none();
        jwks.note(error);
        has_succeeded.then_some(()).ok_or(ServiceError::KeysUnavailable)
    }

    async fn update_keys(&self, url: String) -> Result<(), String> {
        let fetched = timeout(FETCH_TIMEOUT, fetch(&url))
            .await
            .map_err(|_| format!("request timed out after {FETCH_TIMEOUT:?}"))?;
        let keys = fetched.map_err(|error| error.to_string())?;
        if self
            .issuers()
            .iter()
            .all(|known| known.row.jwks_url.as_ref() != Some(&url) || known.row.keys == keys)
        {
            return Ok(());
        }
        let work =
            self.store.write(move |tx| Box::pin(async move { issuers::set_fetched(tx, &url, &keys).await }));
        work.await.map_err(|error| error.to_string())
    }
}

/// Checks a JWKS address. Without TLS, anybody on the way could sign passes.
pub(crate) fn parse_url(text: &str) -> Result<Url, &'static str> {
    let is_allowed = |url: &Url| {
        let is_local = match url.host() {
            Some(Host::Ipv4(ip)) => ip.is_loopback(),
            Some(Host::Ipv6(ip)) => ip.is_loopback(),
            host => host == Some(Host::Domain("localhost")),
        };
        let is_protected = url.scheme() == "https" || (url.scheme() == "http" && is_local);
        is_protected && url.username().is_empty() && url.password().is_none() && text.len() <= MAX_URL_BYTES
    };
    Url::parse(text).ok().filter(is_allowed).ok_or(
        "expected an https:// URL without a username or password (http:// is allowed only for localhost)",
    )
}

async fn fetch(url: &str) -> Result<Vec<IssuerKey>, Box<dyn Error + Send + Sync>> {
    let url = parse_url(url)?;
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let port = url.port_or_known_default().unwrap_or_default();
    let request = Request::new(
        Method::GET,
        &url[Position::BeforeHost..Position::AfterPort],
        &url[Position::BeforePath..Position::AfterQuery],
    )
    .header("User-Agent", concat!("meetpoint/", env!("CARGO_PKG_VERSION")))
    .close();
    let response = if url.scheme() == "https" {
        let config = tokio::task::spawn_blocking(|| client_config_trusting(Vec::new())).await??;
        let name = ServerName::try_from(host.to_owned())?;
        let tcp = Dial::new(host, port).connect(true).await?.stream;
        let tls = TlsConnector::from(Arc::new(config)).connect(name, tcp).await?;
        http::exchange(tls, &request, MAX_BODY_BYTES).await?
    } else {
        let tcp = Dial::new(host, port).direct().await?;
        http::exchange(tcp, &request, MAX_BODY_BYTES).await?
    };
    if !response.status.is_success() {
        return Err(format!(
            "the backend responded with {}; check the URL (redirects are not followed)",
            response.status
        )
        .into());
    }
    Ok(keys::from_jwks(&serde_json::from_slice(&response.body).unwrap_or_default())?)
}
