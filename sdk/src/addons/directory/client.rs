//! The HTTP client for the block directory of the node's current server. It trusts the server as the control channel does.

use std::sync::Arc;

use data_encoding::HEXLOWER;
use ed25519_dalek::SigningKey;
use meetpoint_proto::directory::rarity::RareBlock;
use meetpoint_proto::directory::{Announcement, Batch, BlockId, Metadata, Signed};
use meetpoint_proto::url::segment;
use meetpoint_proto::{ClusterName, NodeId};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::sync::watch;
use web_time::{Duration, Instant};

use super::error::{DirectoryError, is_transient};
use super::queue::BatchOutcome;
use crate::clock;
use crate::network::http::{self, HttpError, Method, Request, Response};
use crate::server::signed_request;
use crate::server::stream::{self, OpenOptions, ServerStream};
use crate::server::url::ServerUrl;
pub(super) use clock::unix_ms;

/// The content type of JSON.
pub(super) const JSON: &str = "application/json";
/// Longest answer, in bytes: the ids of as many blocks as a sketch has room for. Most answers are short.
const MAX_ANSWER_LEN: usize = 8 << 20;
/// Most idle connections that are kept: one for the batches, and some for look-ups.
const MAX_IDLE: usize = 4;
/// A connection that has been idle for longer may have been forgotten by a NAT.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Age at which the signature for look-ups is renewed. The server accepts one for five minutes, by its own clock.
const RENEW_AFTER_MS: u64 = 60 * 1_000;
/// Page size for rare blocks: the server's maximum.
const RARE_PAGE: usize = 500;

/// The directory's entry for a block.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Block {
    /// The block's id.
    pub block_id: BlockId,
    /// A measure of the block's use: the number of uses, of which older ones count less.
    pub temperature: f64,
    /// The metadata that was announced with the block.
    pub metadata: Option<Metadata>,
    /// The present nodes that have the block, the nearest first.
    pub holders: Vec<Holder>,
}

/// A node that has a block.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Holder {
    /// The node's id.
    pub node_id: NodeId,
    /// The node's name.
    pub name: String,
    /// The time since which the node has the block, in milliseconds since 1970.
    pub since: u64,
    /// Whether the node has a control connection. If not, it does not use the SDK, and the SDK can't connect to it.
    #[serde(default = "yes")]
    pub connected: bool,
    /// The addresses at which the node claims to be reachable by other means: `host:port`.
    #[serde(default)]
    pub addresses: Vec<String>,
    /// The region that the node has announced.
    #[serde(default)]
    pub region: Option<String>,
}

/// Servers that omit `connected` know only connected nodes.
const fn yes() -> bool {
    true
}

/// A page of the blocks that too few present nodes have.
#[derive(Debug, Deserialize)]
pub(super) struct RarePage {
    pub(super) items: Vec<RareBlock>,
    /// The `after` of the next page.
    pub(super) next: Option<BlockId>,
}

/// Problem details (RFC 9457).
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Problem {
    code: String,
    detail: String,
    hint: String,
}

/// A batch with its cluster, as it is signed, so that it can't be replayed to another cluster.
#[derive(Serialize)]
struct Addressed<'a> {
    cluster: &'a str,
    #[serde(flatten)]
    batch: &'a Batch,
}

/// Sends requests to the directory, and keeps connections for the next ones.
pub(super) struct Client {
    server: watch::Receiver<Option<OpenOptions>>,
    key: SigningKey,
    pub(super) cluster: ClusterName,
    /// The URL path of the cluster's blocks.
    path: String,
    idle: Mutex<Vec<Idle>>,
    /// The authorization for look-ups, with the time in its signature.
    lookups: Mutex<Option<(u64, String)>>,
}

struct Idle {
    server: ServerUrl,
    since: Instant,
    stream: ServerStream,
}

impl Client {
    pub(super) fn new(
        server: watch::Receiver<Option<OpenOptions>>,
        key: SigningKey,
        cluster: ClusterName,
    ) -> Arc<Self> {
        let path = format!("/v1/clusters/{cluster}/blocks");
        Arc::new(Self { server, key, cluster, path, idle: Mutex::default(), lookups: Mutex::default() })
    }

    /// Sends a batch as soon as the node has a server.
    pub(super) async fn send(&self, batch: &Batch) -> BatchOutcome {
        // An error means that the node has ended, and then nobody waits for the answer.
        if self.server.clone().wait_for(Option::is_some).await.is_err() {
            return BatchOutcome::Away;
        }
        match self.report(batch).await {
            Ok(answer) => answer,
            Err(error) => {
                tracing::debug!(%error, "failed to send batch; will retry");
                BatchOutcome::Away
            }
        }
    }

    /// Posts a payload with this node's signature.
    async fn post(&self, path: &str, payload: String) -> Result<Response, DirectoryError> {
        let body = serde_json::to_string(&self.sign(payload)).map_err(|_| HttpError::BadAnswer)?;
        self.ask(|host| Request::new(Method::POST, host, path).header("Content-Type", JSON).body(body)).await
    }

    async fn report(&self, batch: &Batch) -> Result<BatchOutcome, DirectoryError> {
        let payload = Addressed { cluster: self.cluster.as_str(), batch };
        let payload = serde_json::to_string(&payload).map_err(|_| HttpError::BadAnswer)?;
        let answer = self.post(&self.path, payload).await?;
        Ok(match answer.status.as_u16() {
            200 => match serde_json::from_slice(&answer.body) {
                Ok(accepted) => BatchOutcome::Accepted(accepted),
                Err(error) => BatchOutcome::Failed(format!("failed to parse server response: {error}")),
            },
            status if is_transient(status) => BatchOutcome::Away,
            400 | 409 | 413 | 415 | 422 => BatchOutcome::Refused(refused(&answer).to_string()),
            _ => BatchOutcome::Failed(refused(&answer).to_string()),
        })
    }

    /// Announces this node to the directory.
    pub(super) async fn announce(&self, said: &Announcement) -> Result<(), DirectoryError> {
        let payload =
            json!({"type": "node:announce", "data": said, "cluster": self.cluster.as_str()}).to_string();
        let answer = self.post(&format!("/v1/clusters/{}/peers/announce", self.cluster), payload).await?;
        if answer.status == 200 { Ok(()) } else { Err(refused(&answer)) }
    }

    /// The directory's entry for a block; `None` if there is none.
    pub(super) async fn get(&self, id: &BlockId) -> Result<Option<Block>, DirectoryError> {
        let target = format!("{}/{}", self.path, segment(id.as_str()));
        let authorization = self.lookup_authorization();
        match content(
            &self.ask(|host| Request::get(host, target).header("Authorization", authorization)).await?,
        ) {
            Ok(block) => Ok(Some(block)),
            Err(DirectoryError::Refused { code, .. }) if code == "unknown_block" => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// A page of the blocks that too few present nodes have.
    pub(super) async fn rare(&self, after: Option<&BlockId>) -> Result<RarePage, DirectoryError> {
        let after = after.map(|id| format!("&after={}", segment(id.as_str()))).unwrap_or_default();
        self.read(format!("{}?limit={RARE_PAGE}{after}", self.path)).await
    }

    /// Sends a `GET` request that the node has signed.
    async fn read<T: DeserializeOwned>(&self, target: String) -> Result<T, DirectoryError> {
        let authorization = self.authorization(format!("GET {target}"));
        content(&self.ask(|host| Request::get(host, target).header("Authorization", authorization)).await?)
    }

    /// Asks for the differences between the node's blocks and the directory's. The node's signature covers the body.
    pub(super) async fn compare<T: DeserializeOwned>(
        &self,
        what: &str,
        content_type: &str,
        body: &[u8],
    ) -> Result<T, DirectoryError> {
        let target = format!("/v1/clusters/{}/sync/{what}", self.cluster);
        let authorization =
            self.authorization(format!("POST {target} {}", HEXLOWER.encode(&Sha256::digest(body))));
        let request = |host: &str| {
            Request::new(Method::POST, host, target)
                .header("Authorization", authorization)
                .header("Content-Type", content_type)
                .body(body.to_vec())
        };
        content(&self.ask(request).await?)
    }

    /// The authorization that all look-ups of a minute share: signing and verifying take longer than the look-up itself.
    fn lookup_authorization(&self) -> String {
        let mut lookups = self.lookups.lock();
        let now_ms = unix_ms();
        if let Some((signed_ms, header)) = &*lookups
            && now_ms.abs_diff(*signed_ms) < RENEW_AFTER_MS
        {
            return header.clone();
        }
        let header = self.authorization(format!("GET {}/*", self.path));
        *lookups = Some((now_ms, header.clone()));
        header
    }

    fn authorization(&self, request: String) -> String {
        signed_request::authorization(&self.sign(request))
    }

    fn sign(&self, payload: String) -> Signed {
        Signed::new(&self.key, unix_ms(), payload)
    }

    /// Sends a request to the current server. `request` builds it for that server's host.
    async fn ask(&self, request: impl FnOnce(&str) -> Request) -> Result<Response, DirectoryError> {
        let options = self.server.borrow().clone().ok_or(DirectoryError::NoServer)?;
        let request = request(&options.server.authority()).header("Accept", JSON);
        if let Some(mut stream) = self.take_idle(&options.server) {
            // The server may have closed the connection meanwhile. All requests can be repeated.
            match http::exchange_up_to(MAX_ANSWER_LEN, &mut stream, &request).await {
                Ok(answer) if answer.status != 408 => {
                    self.keep(options.server, stream);
                    return Ok(answer);
                }
                Ok(_) => tracing::trace!("idle directory connection timed out; reconnecting"),
                Err(error) => tracing::trace!(%error, "idle directory connection failed; reconnecting"),
            }
        }
        let (mut stream, _) = stream::stream(&options).await?;
        let answer = http::exchange_up_to(MAX_ANSWER_LEN, &mut stream, &request).await?;
        self.keep(options.server, stream);
        Ok(answer)
    }

    fn take_idle(&self, server: &ServerUrl) -> Option<ServerStream> {
        let mut idle = self.idle.lock();
        idle.retain(|idle| idle.server == *server && clock::since(idle.since) < IDLE_TIMEOUT);
        idle.pop().map(|idle| idle.stream)
    }

    fn keep(&self, server: ServerUrl, stream: ServerStream) {
        let mut idle = self.idle.lock();
        if idle.len() < MAX_IDLE {
            idle.push(Idle { server, since: clock::now(), stream });
        }
    }
}

fn content<T: DeserializeOwned>(answer: &Response) -> Result<T, DirectoryError> {
    match answer.status.as_u16() {
        200 => serde_json::from_slice(&answer.body).map_err(|_| HttpError::BadAnswer.into()),
        _ => Err(refused(answer)),
    }
}

fn refused(answer: &Response) -> DirectoryError {
    let Problem { code, detail, hint } = serde_json::from_slice(&answer.body).unwrap_or_default();
    let status = answer.status.as_u16();
    let code = if code.is_empty() { format!("HTTP {status}") } else { code };
    DirectoryError::Refused { status, code, detail, hint }
}
