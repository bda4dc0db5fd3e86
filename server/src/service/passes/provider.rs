//! Downloads JWK Sets and OIDC discovery documents.

use std::error::Error;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use meetpoint_io::dial::Dial;
use meetpoint_io::http::{self, Method, Request, Response};
use meetpoint_io::tls::client_config_trusting;
use rustls::CertificateError;
use rustls::pki_types::ServerName;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use url::{Host, Position, Url};

use super::keys;
use crate::store::issuers::{IssuerKey, KeySource};

/// Two consecutive requests fit into a node's handshake.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// This leaves room for 256 keys with their certificates.
const MAX_BODY_BYTES: usize = 1 << 20;
const MAX_URL_BYTES: usize = 2_048;
const DISCOVERY_PATH: &str = "/.well-known/openid-configuration";

/// What an issuer currently publishes.
pub(crate) struct Published {
    /// The `issuer` field of the discovery document, if one was read.
    pub(crate) issuer: Option<String>,
    pub(crate) jwks_url: String,
    pub(crate) keys: Vec<IssuerKey>,
}

/// The reason why keys could not be fetched.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct FetchError {
    pub(super) message: String,
    /// The delay that the provider requested.
    pub(super) retry_after: Option<Duration>,
}

impl FetchError {
    pub(super) fn new(url: &str, cause: impl Display) -> Self {
        Self { message: format!("{url}: {cause}"), retry_after: None }
    }
}

/// Validates the URL of a key source. Without TLS, anyone on the path could substitute keys.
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

/// Returns the URL of a discovery document, given either that URL or the provider's issuer URL.
pub(crate) fn discovery_url(text: &str) -> Result<Url, &'static str> {
    let mut url = parse_url(text)?;
    let base = url.path().trim_end_matches('/').trim_end_matches(DISCOVERY_PATH).trim_end_matches('/');
    let path = format!("{base}{DISCOVERY_PATH}");
    url.set_path(&path);
    Ok(url)
}

/// Checks that a discovery document belongs to the issuer that it describes (OIDC Discovery 1.0,
/// section 4.3).
pub(crate) fn check_discovered_issuer(oidc_url: &str, issuer: &str) -> Result<(), String> {
    if issuer.contains("{tenantid}") {
        return Err("this URL serves several tenants, each of which is a separate issuer; replace `common` \
                    or `organizations` with your tenant ID"
            .to_owned());
    }
    if discovery_url(issuer).is_ok_and(|own| Some(own.as_str()) == oidc_url.split('?').next()) {
        return Ok(());
    }
    Err(format!(
        "the discovery document belongs to the issuer {issuer:?}, which does not match the URL; use the \
         issuer as the URL, or set --issuer (`issuer`) to the `iss` claim of your tokens"
    ))
}

/// Fetches the keys. The discovery document is read every time, because `jwks_uri` can change.
pub(crate) async fn fetch(source: &KeySource) -> Result<Published, FetchError> {
    let (issuer, jwks_url) = match source {
        KeySource::Jwks(url) => (None, url.clone()),
        KeySource::Discovery(url) => {
            let document = get_json(url).await?;
            let (issuer, jwks_url) =
                read_discovery(url, &document).map_err(|why| FetchError::new(url, why))?;
            (Some(issuer), jwks_url.into())
        }
    };

    let keys = keys::from_jwks(&get_json(&jwks_url).await?).map_err(|why| FetchError::new(&jwks_url, why))?;
    Ok(Published { issuer, jwks_url, keys })
}

/// Returns the `issuer` and `jwks_uri` of the discovery document at `url`.
fn read_discovery(url: &str, document: &Value) -> Result<(String, Url), String> {
    let (issuer, jwks_uri) = document["issuer"].as_str().zip(document["jwks_uri"].as_str()).ok_or(
        "expected a discovery document with `issuer` and `jwks_uri`; for a JWK Set, use --jwks-url (`jwks_url`)",
    )?;

    // A remote provider must not direct requests to plain HTTP services on this machine.
    let jwks_url =
        parse_url(jwks_uri).ok().filter(|jwks| jwks.scheme() == "https" || url.starts_with("http:"));
    let jwks_url = jwks_url.ok_or_else(|| {
        format!(
            "`jwks_uri` must be an https:// URL, but is {jwks_uri:?}; if the provider is behind a proxy, \
             configure its public URL"
        )
    })?;
    Ok((issuer.to_owned(), jwks_url))
}

async fn get_json(url: &str) -> Result<Value, FetchError> {
    let response = timeout(REQUEST_TIMEOUT, get(url)).await.map_err(|_| {
        let hint = "if the server needs a proxy, set HTTPS_PROXY";
        FetchError::new(url, format!("request timed out after {REQUEST_TIMEOUT:?}; {hint}"))
    })?;
    let response = response.map_err(|error| FetchError::new(url, error))?;

    if !response.status.is_success() {
        let retry_after = http::retry_after(&response.headers, SystemTime::now());
        return Err(FetchError { retry_after, ..FetchError::new(url, explain_status(&response)) });
    }
    serde_json::from_str(response.text().trim_start_matches('\u{feff}'))
        .map_err(|_| FetchError::new(url, "the response is not valid JSON; check the URL"))
}

fn explain_status(response: &Response) -> String {
    let hint = match (response.status.as_u16(), response.headers.get("location")) {
        (300..=399, Some(target)) => &format!("redirects are not followed, and this one leads to {target:?}"),
        (401 | 403, _) => "allow the server to read this URL without logging in",
        (429, _) => "the provider is limiting the rate of requests",
        (500.., _) => "check that the provider is running",
        _ => "check the URL",
    };
    format!("the provider responded with {}; {hint}", response.status)
}

fn explain_tls(error: &io::Error) -> String {
    match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::Other(_),
        )) => "the provider's certificate was not issued by a trusted CA; add the CA certificate to the \
             server's trust store, or start the server with SSL_CERT_FILE set to a file that contains it"
            .to_owned(),
        _ => format!("TLS handshake failed: {error}"),
    }
}

async fn get(url: &str) -> Result<Response, Box<dyn Error + Send + Sync>> {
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

    if url.scheme() == "http" {
        let tcp = Dial::new(host, port).direct().await?;
        return Ok(exchange(tcp, &request).await?);
    }

    let config = tokio::task::spawn_blocking(|| client_config_trusting(Vec::new())).await??;
    let name = ServerName::try_from(host.to_owned())?;
    let tcp = Dial::new(host, port).connect(true).await?.stream;
    let tls =
        TlsConnector::from(Arc::new(config)).connect(name, tcp).await.map_err(|error| explain_tls(&error))?;
    Ok(exchange(tls, &request).await?)
}

/// Like [`http::exchange`], but treats EOF without `close_notify` as the end of the body. This is
/// safe because a truncated JSON object fails to parse.
async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: &Request,
) -> Result<Response, http::Error> {
    let mut response = http::send(stream, request).await?;
    let mut body = Vec::new();
    loop {
        match response.chunk().await {
            Ok(Some(data)) if body.len() + data.len() <= MAX_BODY_BYTES => body.extend_from_slice(&data),
            Ok(Some(_)) => return Err(http::Error::TooLong(MAX_BODY_BYTES)),
            Ok(None) => break,
            Err(http::Error::Io(error)) if error.kind() == ErrorKind::UnexpectedEof => break,
            Err(error) => return Err(error),
        }
    }
    Ok(Response { status: response.status, headers: response.headers, body })
}
