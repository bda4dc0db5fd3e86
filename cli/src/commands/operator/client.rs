//! A client for the server's REST API.
//!
//! It connects the same way the SDK does, with the same trusted certificates and the same
//! restrictions on plain HTTP.

use std::fmt::Display;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;

use meetpoint::{Pins, ServerStream, ServerUrl};
use meetpoint_io::http::{self, Method, Request, Response, StatusCode, StreamedResponse};
use meetpoint_io::text_file::read_secret;
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::shown::{secret_file, without_passwords};
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::Value;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::http::header::AUTHORIZATION;
use tokio_tungstenite::{WebSocketStream, client_async, tungstenite};

use super::answer::parse;
use super::problem::Problem;
use crate::args::ServerArgs;
use crate::commands::local_server::container::{self, AdminToken};
use crate::commands::local_server::{DEFAULT_SERVER, LocalServer, data_file, is_in_default_data};
use crate::exit::Failure;

/// Timeout of a call. The server's own limit is shorter.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Largest accepted response. Pages of lists are much smaller.
const MAX_ANSWER_BYTES: usize = 8 << 20;

/// The token that a call needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// No token.
    Public,
    /// The viewer token if configured, else the admin token.
    Read,
    /// The admin token.
    Change,
}

/// A server's address, with the token for calls to it.
pub(crate) struct Client {
    pub(crate) server: ServerUrl,
    pins: Pins,
    insecure_http: bool,
    token: Option<Token>,
}

/// A token, and where it was read.
struct Token {
    text: String,
    file: PathBuf,
}

/// A list, or one page of it. The items stay JSON, because `--json` prints them whole.
#[derive(Deserialize)]
struct Page {
    items: Vec<Value>,
    next: Option<String>,
}

impl Client {
    /// Reads the token that the call needs.
    pub(crate) fn new(args: &ServerArgs, access: Access) -> Result<Self, Failure> {
        let admin_token_file = data_file(&args.admin_token_file);
        let token_file = match (access, &args.viewer_token_file) {
            (Access::Public | Access::Read, Some(file)) => file,
            _ => &admin_token_file,
        };
        let local = if args.server.is_none() { LocalServer::find(token_file) } else { None };
        let url = args.server.clone().or_else(|| local.as_ref().map(LocalServer::url));
        let url = url.as_deref().unwrap_or(DEFAULT_SERVER);
        let server: ServerUrl = url.parse().map_err(|error| {
            Failure::usage(format!("invalid --server {}: {error}", without_passwords(url)))
        })?;

        let token = match (access, &args.viewer_token_file) {
            (Access::Public, _) => None,
            (Access::Read, Some(file)) => Some(read_token("--viewer-token-file", file)?),
            (Access::Read, None) | (Access::Change, _) => Some(admin_token(&args.admin_token_file)?),
        };

        let recorded = local.and_then(|local| local.pin());
        let pins = match args.fingerprint {
            Some(fingerprint) => Pins::of_server(&[fingerprint], None),
            // These are only found for an address of this machine, which is not a remote seed.
            None => own_fingerprint(&server, &admin_token_file).or(recorded).into_iter().collect(),
        };
        Ok(Self { server, pins, insecure_http: args.insecure_http, token })
    }

    /// Verifies the server using these pins, unless there are none.
    pub(crate) fn with_pins(self, pins: Pins) -> Self {
        if pins.is_empty() { self } else { Self { pins, ..self } }
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Value, Failure> {
        self.call(Method::GET, path, None).await
    }

    pub(crate) async fn post(&self, path: &str, body: &Value) -> Result<Value, Failure> {
        self.call(Method::POST, path, Some(body)).await
    }

    pub(crate) async fn put(&self, path: &str, body: &Value) -> Result<Value, Failure> {
        self.call(Method::PUT, path, Some(body)).await
    }

    /// Like `get`, but returns the unparsed body in the requested media type.
    pub(crate) async fn get_text(&self, path: &str, accept: &str) -> Result<String, Failure> {
        let response = self.open(Method::GET, path, &[("Accept", accept)], CALL_TIMEOUT).await?;
        let response = tokio::time::timeout(CALL_TIMEOUT, response.collect(MAX_ANSWER_BYTES)).await;
        let response = response.map_err(|_| self.late())?.map_err(|error| self.lost(error))?;
        Ok(String::from_utf8_lossy(&response.body).into_owned())
    }

    pub(crate) async fn delete(&self, path: &str) -> Result<(), Failure> {
        self.call(Method::DELETE, path, None).await.map(drop)
    }

    /// The items of a list that has no pages, as an array.
    pub(crate) async fn items(&self, path: &str) -> Result<Value, Failure> {
        items_of(&self.get(path).await?)
    }

    /// The items of all pages of a list, as an array.
    pub(crate) async fn list(&self, path: &str, limit: usize) -> Result<Value, Failure> {
        self.list_pages(path, limit, |_| {}).await
    }

    /// Like `list`, and shows each whole page to `inspect`.
    pub(crate) async fn list_pages(
        &self,
        path: &str,
        limit: usize,
        mut inspect: impl FnMut(&Value),
    ) -> Result<Value, Failure> {
        let mut items = Vec::new();
        let mut after = String::new();
        let separator = if path.contains('?') { '&' } else { '?' };
        loop {
            let page = self.get(&format!("{path}{separator}limit={limit}{after}")).await?;
            inspect(&page);
            let page: Page = parse(&page)?;
            items.extend(page.items);
            match page.next {
                Some(cursor) => after = format!("&after={}", segment(&cursor)),
                None => return Ok(items.into()),
            }
        }
    }

    /// Any other call.
    pub(crate) async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, Failure> {
        self.call_with_text(method, path, body.map(Value::to_string)).await
    }

    /// Like `call`, for a body that is already serialized.
    pub(crate) async fn call_with_text(
        &self,
        method: Method,
        path: &str,
        body: Option<String>,
    ) -> Result<Value, Failure> {
        let (status, value) = self.answer(method, path, body).await?;
        if status.is_success() { Ok(value) } else { Err(self.refused(status, &value)) }
    }

    /// Like `get`, with `None` for 404.
    pub(crate) async fn find(&self, path: &str) -> Result<Option<Value>, Failure> {
        match self.answer(Method::GET, path, None).await? {
            (StatusCode::NOT_FOUND, _) => Ok(None),
            (status, value) if status.is_success() => Ok(Some(value)),
            (status, value) => Err(self.refused(status, &value)),
        }
    }

    /// Opens a WebSocket.
    pub(crate) async fn upgrade(&self, path: &str) -> Result<WebSocketStream<ServerStream>, Failure> {
        // The scheme is for the library's own dialling, which is not used.
        let url = format!("ws://{}{path}", self.server.authority());
        let mut request = url.into_client_request().map_err(Failure::failed)?;
        if let Some(Token { text, .. }) = &self.token {
            let bearer = format!("Bearer {text}").parse().map_err(Failure::failed)?;
            request.headers_mut().insert(AUTHORIZATION, bearer);
        }
        let opened = tokio::time::timeout(CALL_TIMEOUT, client_async(request, self.connect().await?)).await;
        match opened.map_err(|_| self.late())? {
            Ok((socket, _)) => Ok(socket),
            Err(tungstenite::Error::Http(response)) => {
                let body = serde_json::from_slice(response.body().as_deref().unwrap_or_default());
                Err(self.refused(response.status(), &body.unwrap_or(Value::Null)))
            }
            Err(error) => Err(self.lost(error)),
        }
    }

    async fn answer(
        &self,
        method: Method,
        path: &str,
        body: Option<String>,
    ) -> Result<(StatusCode, Value), Failure> {
        let answer = tokio::time::timeout(CALL_TIMEOUT, self.exchange(method, path, body)).await;
        let Response { status, body: bytes, .. } = answer.map_err(|_| self.late())??;
        let value: Value = if bytes.is_empty() {
            Value::Null
        } else {
            let bad = |error| {
                let failure = Failure::failed(format!(
                    "the response from {} is not valid JSON ({status}): {error}",
                    self.server
                ));
                // A proxy has its own error page while the server restarts.
                if status.is_server_error() { failure.temporary() } else { failure }
            };
            serde_json::from_slice(&bytes).map_err(bad)?
        };
        Ok((status, value))
    }

    /// A call whose response body is read piece by piece. An error status is an error.
    pub(crate) async fn open(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        head_timeout: Duration,
    ) -> Result<StreamedResponse<ServerStream>, Failure> {
        let request = Request::new(method, self.server.authority(), path);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(name, value));
        let response =
            tokio::time::timeout(head_timeout, self.send(request)).await.map_err(|_| self.late())??;
        let status = response.status;
        if status.is_success() {
            return Ok(response);
        }
        let body = response.collect(MAX_ANSWER_BYTES).await.map(|response| response.body).unwrap_or_default();
        Err(self.refused(status, &serde_json::from_slice(&body).unwrap_or(Value::Null)))
    }

    async fn exchange(&self, method: Method, path: &str, body: Option<String>) -> Result<Response, Failure> {
        let request = Request::new(method, self.server.authority(), path)
            .header("Content-Type", "application/json")
            .body(body.unwrap_or_default());
        let response = self.send(request).await?.collect(MAX_ANSWER_BYTES).await;
        response
            .map_err(|error| Failure::failed(format!("the response was interrupted: {error}")).temporary())
    }

    /// Sends a request with the token, on a connection of its own.
    async fn send(&self, mut request: Request) -> Result<StreamedResponse<ServerStream>, Failure> {
        let stream = self.connect().await?;
        if let Some(Token { text, .. }) = &self.token {
            request = request.header("Authorization", format!("Bearer {text}"));
        }
        http::send(stream, &request).await.map_err(|error| match error {
            http::Error::InvalidRequest => Failure::failed(error),
            _ => self.lost(error),
        })
    }

    async fn connect(&self) -> Result<ServerStream, Failure> {
        let stream = meetpoint::open_pinned_stream(&self.server, &self.pins, self.insecure_http).await;
        stream.map_err(|error| {
            Failure::no_server(format!(
                "{error} (to use a different server, set --server or MEETPOINT_SERVER)"
            ))
        })
    }

    fn late(&self) -> Failure {
        Failure::no_server(format!(
            "timed out after {CALL_TIMEOUT:?} waiting for a response from {}",
            self.server
        ))
    }

    fn lost(&self, error: impl Display) -> Failure {
        Failure::failed(format!("lost connection to {}: {error}", self.server)).temporary()
    }

    /// The failure for an error status. A 401 often means that the token belongs to a second server on this machine.
    fn refused(&self, status: StatusCode, value: &Value) -> Failure {
        match &self.token {
            Some(Token { file, .. }) if status == StatusCode::UNAUTHORIZED => Failure::failed(format!(
                "{} rejected the token in {}; check that the token file is correct and that \
                 --server or MEETPOINT_SERVER points to the right server",
                self.server,
                file.display()
            )),
            _ => Problem::deserialize(value).unwrap_or_default().into_failure(status),
        }
    }
}

/// The items of an answer that is a list, as an array.
pub(crate) fn items_of(answer: &Value) -> Result<Value, Failure> {
    Ok(parse::<Page>(answer)?.items.into())
}

/// The certificate fingerprint of a server on this machine, from the join token beside the admin token in its data
/// directory. Only for https URLs.
fn own_fingerprint(server: &ServerUrl, admin_token_file: &Path) -> Option<Fingerprint> {
    if !server.to_string().starts_with("https:") || !(is_here(server) || is_at_own_address(server)) {
        return None;
    }
    let text = read_secret(&admin_token_file.with_file_name("join-token")).ok()?;
    text.parse::<meetpoint_proto::JoinToken>().ok()?.fingerprint()
}

/// Whether the URL names this machine: `localhost` or a loopback address.
pub(crate) fn is_here(server: &ServerUrl) -> bool {
    server.authority().starts_with("localhost:") || ip_of(server).is_some_and(|ip| ip.is_loopback())
}

/// Whether the URL has an address that this machine has: no other one can be bound.
fn is_at_own_address(server: &ServerUrl) -> bool {
    ip_of(server).is_some_and(|ip| UdpSocket::bind((ip, 0)).is_ok())
}

fn ip_of(server: &ServerUrl) -> Option<IpAddr> {
    server.authority().parse().ok().map(|addr: SocketAddr| addr.ip())
}

/// Reads the admin token. Unless `file` was set, the settings of this container's server come first.
fn admin_token(file: &Path) -> Result<Token, Failure> {
    let server = if is_in_default_data(file) { container::Server::find() } else { None };
    match server.and_then(|server| server.admin_token()) {
        Some(AdminToken::Value(secret)) => {
            Ok(Token { text: secret.reveal().to_owned(), file: "--admin-token".into() })
        }
        Some(AdminToken::File(file)) => read_token("--admin-token-file", &file),
        None => read_token("--admin-token-file", &data_file(file)),
    }
}

fn read_token(flag: &str, file: &Path) -> Result<Token, Failure> {
    let text = read_secret(file).map_err(|error| {
        Failure::usage(format!(
            "failed to read {flag} {}: {error}; the server stores its tokens as `admin-token` \
             and `viewer-token` in its data directory, and `serve --dev` prints their paths",
            secret_file(file)
        ))
    })?;
    Ok(Token { text, file: file.to_owned() })
}
