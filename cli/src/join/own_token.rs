//! Exchanges an invitation for a per-machine join token.
//!
//! The server supports this exchange for invitations created through the REST API and for join
//! tokens that require operator approval. With any other token, or with a server that doesn't
//! support the exchange, `meetpoint login` uses the token as is. In that case, an invalid token
//! isn't detected until the machine tries to join.

use std::time::Duration;

use meetpoint_io::http::{self, Method, Request, StatusCode};
use meetpoint_proto::JoinToken;
use meetpoint_proto::login::LoginRequest;
use meetpoint_proto::shown::is_unprintable;
use meetpoint_proto::url::segment;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::home_server::HomeServer;
use super::stored_login::Login;
use crate::exit::Failure;
use crate::output;

/// Timeout of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Time between two requests.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// How long requests are repeated that a server does not answer. A machine that waits for approval goes on without an end.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const MAX_ANSWER_BYTES: usize = 16 * 1024;

/// The server's answer to one request.
enum ExchangeOutcome {
    Granted,
    NoExchange,
    /// The machine waits for approval; the text says so.
    Pending(String),
    /// The request may succeed later.
    Unavailable(String),
    Refused(Failure),
}

/// The machine's own token; `None` if the login's token is not one that the server exchanges. Waits for the operator's approval if that is
/// needed.
pub(crate) async fn obtain(login: &Login, machine: &str) -> Result<Option<String>, Failure> {
    let given = login.join_token.as_deref().and_then(|token| token.parse::<JoinToken>().ok());
    let Some((fingerprint, given)) = given.and_then(|given| Some((given.fingerprint()?, given))) else {
        return Ok(None);
    };
    let Ok(Ok(server)) = timeout(REQUEST_TIMEOUT, HomeServer::find(login)).await else { return Ok(None) };
    let mut secret = [0; 16];
    getrandom::fill(&mut secret)
        .map_err(|error| Failure::failed(format!("failed to generate random bytes: {error}")))?;
    let own = if given.requires_host_proof() {
        JoinToken::mint_requiring_host_proof(secret, fingerprint)
    } else {
        JoinToken::mint(secret, fingerprint)
    };
    let signed = LoginRequest::new(machine.parse().map_err(Failure::usage)?, &given, &own);
    let request = request(&server, login.cluster.as_deref().unwrap_or("default"), &signed);
    let (give_up, mut is_waiting) = (Instant::now() + RETRY_TIMEOUT, false);
    loop {
        match ask(&server, &request).await {
            ExchangeOutcome::Granted => return Ok(Some(own.reveal().to_owned())),
            ExchangeOutcome::NoExchange => return Ok(None),
            ExchangeOutcome::Refused(failure) => return Err(failure),
            ExchangeOutcome::Pending(text) if !is_waiting => {
                output::warn(text);
                is_waiting = true;
            }
            ExchangeOutcome::Unavailable(why) if !is_waiting && Instant::now() >= give_up => {
                return Err(Failure::no_server(format!("failed to log in to {}: {why}", server.url)));
            }
            ExchangeOutcome::Pending(_) | ExchangeOutcome::Unavailable(_) => {}
        }
        sleep(RETRY_INTERVAL).await;
    }
}

fn request(server: &HomeServer, cluster: &str, signed: &LoginRequest) -> Request {
    let LoginRequest { machine, token, signature, own_token, own_key, own_signature } = signed;
    let body = json!({
        "machine": machine.as_str(), "token": token, "signature": signature,
        "own_token": own_token, "own_key": own_key, "own_signature": own_signature,
    });
    let path = format!("/v1/clusters/{}/logins", segment(cluster));
    let request = Request::new(Method::POST, server.url.authority(), path);
    request.header("Content-Type", "application/json").body(body.to_string()).close()
}

async fn ask(server: &HomeServer, request: &Request) -> ExchangeOutcome {
    let exchange = async {
        let stream = server.open().await.map_err(|failure| failure.message().to_owned())?;
        http::exchange(stream, request, MAX_ANSWER_BYTES).await.map_err(|error| error.to_string())
    };
    match timeout(REQUEST_TIMEOUT, exchange).await {
        Ok(Ok(response)) => {
            answer(response.status, &serde_json::from_slice(&response.body).unwrap_or_default())
        }
        Ok(Err(why)) => ExchangeOutcome::Unavailable(why),
        Err(_) => ExchangeOutcome::Unavailable("request timed out".to_owned()),
    }
}

fn answer(status: StatusCode, body: &Value) -> ExchangeOutcome {
    // Control characters from the server could manipulate the terminal.
    let detail = body["detail"].as_str().unwrap_or(status.as_str()).replace(is_unprintable, " ");
    match body["code"].as_str() {
        None if body["granted"] == true => ExchangeOutcome::Granted,
        Some("approval_pending") => ExchangeOutcome::Pending(detail),
        Some("node_removed") => {
            ExchangeOutcome::Refused(Failure::rejected("the operator denied this machine's request to join"))
        }
        Some("bad_token") => ExchangeOutcome::Refused(Failure::rejected(format!(
            "{detail}; ask the operator for a new invitation or join token"
        ))),
        Some("cluster_full" | "disk_full") => {
            ExchangeOutcome::Refused(Failure::failed(format!("the server rejected the login: {detail}")))
        }
        _ if status.is_server_error() || matches!(status.as_u16(), 408 | 429) => {
            ExchangeOutcome::Unavailable(detail)
        }
        _ => ExchangeOutcome::NoExchange,
    }
}
