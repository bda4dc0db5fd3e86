//! Registers this server as a seed for a cluster that is hosted on another server.
//!
//! The task retries until the other server accepts the registration. It then registers again
//! periodically, in case the operator has deleted the seed or the other server has lost its
//! registry.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::{Method, StatusCode};
use meetpoint_proto::vouch::Registration;
use meetpoint_proto::{JoinToken, NetworkType, PublicKey, SeedAddr};
use serde::Deserialize;
use serde_json::json;
use thiserror::Error;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::http_client::{Request, fetch};
use super::seed_identity::SeedIdentity;
use crate::types::seed_host::lookup;

/// The cluster that every server has.
const CLUSTER: &str = "default";
/// The time limit of both requests together.
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(10);
/// The first pause after a failure; each further one is twice as long.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The longest pause after a failure.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(5 * 60);
/// The time from a successful registration to the next one.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// Registers this server.
pub(crate) struct Registrar {
    /// The other server. Its seed name is not used.
    pub(crate) home: SeedAddr,
    /// This server's own seed.
    pub(crate) seed: SeedAddr,
    pub(crate) declared: Option<NetworkType>,
    pub(crate) token: JoinToken,
    pub(crate) seed_identity: Arc<SeedIdentity>,
}

/// Why this server is not registered.
#[derive(Debug, Error)]
enum Unregistered {
    #[error("failed to resolve the host name")]
    Unresolved,
    #[error("request timed out")]
    TimedOut,
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("unexpected status response (is this a Meetpoint server?): {0}")]
    Status(#[from] serde_json::Error),
    #[error("server responded with {status} {detail}")]
    Refused { status: StatusCode, detail: String },
}

/// The members of `/v1/status` that a registration needs.
#[derive(Deserialize)]
struct Status {
    seed_key: PublicKey,
    now_unix_ms: u64,
}

/// The member of a problem detail that is logged.
#[derive(Deserialize)]
struct Problem {
    code: String,
}

impl Registrar {
    /// Runs until `stop`.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let mut pause = MIN_RETRY_DELAY;
        loop {
            let tried = tokio::time::timeout(REGISTRATION_TIMEOUT, self.register());
            let Some(outcome) = stop.run_until_cancelled(tried).await else { return };
            let home = format!("{}:{}", self.home.host, self.home.port);
            let next = match outcome.unwrap_or(Err(Unregistered::TimedOut)) {
                Ok(()) => {
                    info!(%home, seed = %self.seed, "registered as a seed with the home server");
                    pause = MIN_RETRY_DELAY;
                    RENEWAL_INTERVAL
                }
                Err(error) => {
                    warn!(%home, seed = %self.seed, %error, "failed to register as a seed; will retry");
                    let now = pause;
                    pause = MAX_RETRY_DELAY.min(pause * 2);
                    now
                }
            };
            if stop.run_until_cancelled(tokio::time::sleep(next)).await.is_none() {
                return;
            }
        }
    }

    async fn register(&self) -> Result<(), Unregistered> {
        let ips = lookup(&self.home).await;
        let mut last = Unregistered::Unresolved;
        for ip in ips {
            match self.register_at(SocketAddr::new(ip, self.home.port)).await {
                Err(Unregistered::Io(error)) => last = error.into(),
                outcome => return outcome,
            }
        }
        Err(last)
    }

    async fn register_at(&self, at: SocketAddr) -> Result<(), Unregistered> {
        let (_, status) = fetch(at, Request::get("/v1/status".to_owned())).await?;
        let status: Status = serde_json::from_slice(&status)?;
        let registration = Registration {
            cluster: CLUSTER.to_owned(),
            audience: status.seed_key,
            seed: self.seed.clone(),
            declared: self.declared,
            public_key: self.seed_identity.public_key(),
            token: self.token.id(),
            issued_unix_ms: status.now_unix_ms,
        };
        let body = json!({
            "name": self.seed.name.as_str(),
            "host": self.seed.host.to_string(),
            "port": self.seed.port,
            "network_type": self.declared.map(NetworkType::as_str),
            "public_key": registration.public_key.to_string(),
            "token": registration.token.to_string(),
            "issued_unix_ms": registration.issued_unix_ms,
            "signature": registration.sign(&self.seed_identity.key).to_string(),
            "token_signature": registration.sign_by_token(&self.token.signing_key()).to_string(),
        });
        let path = format!("/v1/clusters/{CLUSTER}/seeds");
        let request = Request { method: Method::POST, path, body: body.to_string().into_bytes() };
        let (status, answer) = fetch(at, request).await?;
        if status.is_success() {
            return Ok(());
        }
        // The answer may come from any program. Only what looks like an error code is logged.
        let detail =
            serde_json::from_slice(&answer).map_or_else(|_| String::new(), |problem: Problem| problem.code);
        let is_code = detail.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
        Err(Unregistered::Refused { status, detail: if is_code { detail } else { String::new() } })
    }
}
